//! Checks a data directory in place: reads all pages of its database and its log, and reports only a summary.
//!
//! This file and those that it uses need only the standard library, because `reader/main.rs` compiles them into the program that runs on
//! hosts.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::key_sample::{KeySample, WriteDigest};
use super::leased::{KeyList, Leased, Lock, Patroni};
use super::source::FileSource;
use super::summary::{self, ReadingDepth, Summary};
use super::wal::{
    Demand, EntryId, MemberChange, Position, ReplayedLog, SegmentName, SegmentReader, SnapshotRecord, V2Change,
    WalSample, WalSpan,
};

/// The number of bytes of a file that are read at a time.
const STRIDE: usize = 1 << 20;
/// The number of attempts to read a database that etcd may be changing.
const TRIES: usize = 4;

/// The files to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// The time limit for the pages of the database, in seconds.
    pub seconds: u64,
    /// etcd may be running.
    pub live: bool,
    /// The index that the newest raft snapshot covers; 0: there is none.
    pub covered: u64,
    /// Absolute path; empty: there is no database.
    pub database: String,
    /// Absolute path.
    pub log: String,
    /// The indexes of the entries to look up.
    pub indexes: Vec<u64>,
    /// Names of the log's segments from that snapshot on.
    pub segments: Vec<String>,
}

/// The summary of a data directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct Judged {
    /// `None`: there is no database, or it is damaged.
    pub database: Option<Summary>,
    pub database_damage: Option<String>,
    pub log: ReplayedLog,
    pub log_damage: Option<String>,
    /// The name of the WAL segment that `log_damage` is about.
    pub damaged_segment: Option<String>,
}

impl Task {
    /// Encodes the request as command-line arguments.
    pub fn to_argv(&self) -> Vec<String> {
        let mut argv = vec![
            self.seconds.to_string(),
            if self.live { "live" } else { "still" }.to_owned(),
            self.covered.to_string(),
            self.database.clone(),
            self.log.clone(),
            self.indexes.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
        ];
        argv.extend(self.segments.iter().cloned());
        argv
    }

    /// Parses the result of `to_argv`.
    pub fn from_argv(mut argv: impl Iterator<Item = String>) -> Option<Self> {
        Some(Self {
            seconds: argv.next()?.parse().ok()?,
            live: argv.next()? == "live",
            covered: argv.next()?.parse().ok()?,
            database: argv.next()?,
            log: argv.next()?,
            indexes: argv.next()?.split_terminator(',').map(|word| word.parse().ok()).collect::<Option<_>>()?,
            segments: argv.collect(),
        })
    }

    /// Reads the files. The database comes first, so that a running etcd can only make the log longer, never shorter than the database.
    pub fn run(&self) -> Judged {
        let mut found = Judged::default();
        if !self.database.is_empty() {
            match self.pages() {
                Ok(summary) => found.database = Some(summary),
                Err(reason) => found.database_damage = Some(reason),
            }
        }
        let applied = found.database.as_ref().map_or(0, |summary| summary.applied_index);
        let mut reader = SegmentReader::new(self.covered, applied).with_lookup(self.indexes.clone());
        let failed =
            self.segments.iter().find_map(|name| Some((name.clone(), self.read_segment(&mut reader, name).err()?)));
        (found.damaged_segment, found.log_damage) = failed.unzip();
        found.log = reader.finish();
        found
    }

    fn pages(&self) -> Result<Summary, String> {
        let path = Path::new(&self.database);
        let until = Instant::now() + Duration::from_secs(self.seconds);
        let wanted = AtomicBool::new(true);
        thread::scope(|scope| {
            scope.spawn(|| read_ahead(path, until, &wanted));
            let found = self.read_database(path, until);
            wanted.store(false, Ordering::Relaxed);
            found
        })
    }

    fn read_database(&self, path: &Path, until: Instant) -> Result<Summary, String> {
        let read = |depth| {
            let source = File::open(path).and_then(FileSource::new).map_err(|error| error.to_string())?;
            summary::read(&source, depth).map_err(|damage| damage.to_string())
        };
        if !self.live {
            return read(ReadingDepth::All(until));
        }
        let transaction = || Some(read(ReadingDepth::Few).ok()?.transaction);
        let before = transaction();
        let mut found = read(ReadingDepth::All(until));
        for _ in 1..TRIES {
            if found.is_ok() {
                return found;
            }
            found = read(ReadingDepth::All(until));
        }
        // A file that keeps changing cannot be read consistently.
        if found.is_err() && transaction() != before {
            return read(ReadingDepth::Sample);
        }
        found
    }

    fn read_segment(&self, reader: &mut SegmentReader, name: &str) -> Result<(), String> {
        let path = PathBuf::from(&self.log).join(name);
        let parsed: SegmentName = name.parse().map_err(|()| format!("{name} is not a segment"))?;
        let unreadable = |error: io::Error| format!("{name}: cannot be read: {error}");
        let mut file = File::open(&path).map_err(unreadable)?;
        let size = file.metadata().map_err(unreadable)?.len();
        reader.open(parsed, size, self.segments.last().is_some_and(|last| last == name));
        segment(reader, &mut file, unreadable)
    }
}

/// The reader's other task, which samples a database at earlier revisions.
pub struct Lookup {
    pub database: String,
    pub revisions: Vec<u64>,
}

impl Lookup {
    const COMMAND: &str = "lookup";

    pub fn to_argv(&self) -> Vec<String> {
        let mut argv = vec![Self::COMMAND.to_owned(), self.database.clone()];
        argv.extend(self.revisions.iter().map(u64::to_string));
        argv
    }

    pub fn from_argv(mut argv: impl Iterator<Item = String>) -> Option<Self> {
        argv.next().filter(|command| command == Self::COMMAND)?;
        Some(Self { database: argv.next()?, revisions: argv.map(|word| word.parse().ok()).collect::<Option<_>>()? })
    }

    /// Returns the samples as JSON, or `null` if the database cannot be read.
    pub fn run(&self) -> String {
        let samples =
            (0..TRIES).find_map(|_| summary::read_samples(&File::open(&self.database).ok()?, &self.revisions).ok());
        optional(samples, |samples| list(&samples, sample_json))
    }
}

fn segment(
    reader: &mut SegmentReader,
    file: &mut File,
    unreadable: impl Fn(io::Error) -> String,
) -> Result<(), String> {
    let mut buffer = vec![0; STRIDE];
    loop {
        let count = file.read(&mut buffer).map_err(&unreadable)?;
        if count == 0 {
            return reader.close().map_err(|broken| broken.to_string());
        }
        if reader.feed(&buffer[..count]).map_err(|broken| broken.to_string())? == Demand::Ended {
            return Ok(());
        }
    }
}

/// Reads the file sequentially, which is many times faster on a disk, so that its pages are in memory when the tree refers to them.
fn read_ahead(path: &Path, until: Instant, wanted: &AtomicBool) {
    let Ok(mut file) = File::open(path) else { return };
    let mut buffer = vec![0; STRIDE];
    let is_wanted = || wanted.load(Ordering::Relaxed) && Instant::now() < until;
    while is_wanted() && file.read(&mut buffer).is_ok_and(|count| count > 0) {}
}

/// A JSON object, written without a crate.
fn object(fields: &[(&str, &dyn Display)]) -> String {
    let fields: Vec<String> = fields.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", fields.join(","))
}

fn quoted(text: &str) -> String {
    let mut quoted = String::from("\"");
    for letter in text.chars() {
        match letter {
            '"' | '\\' => quoted.extend(['\\', letter]),
            letter if u32::from(letter) < 0x20 => quoted.push_str(&format!("\\u{:04x}", u32::from(letter))),
            letter => quoted.push(letter),
        }
    }
    quoted.push('"');
    quoted
}

fn optional<T>(value: Option<T>, text: impl Fn(T) -> String) -> String {
    value.map_or_else(|| "null".to_owned(), text)
}

fn list<'a, T: 'a>(values: impl IntoIterator<Item = &'a T>, text: impl Fn(&T) -> String) -> String {
    let values: Vec<String> = values.into_iter().map(text).collect();
    format!("[{}]", values.join(","))
}

impl Judged {
    /// One line of JSON, which serde can read.
    pub fn json(&self) -> String {
        object(&[
            ("database", &optional(self.database.as_ref(), summary_json)),
            ("database_damage", &optional(self.database_damage.as_deref(), quoted)),
            ("log", &log_json(&self.log)),
            ("log_damage", &optional(self.log_damage.as_deref(), quoted)),
            ("damaged_segment", &optional(self.damaged_segment.as_deref(), quoted)),
        ])
    }
}

fn summary_json(summary: &Summary) -> String {
    object(&[
        ("applied_index", &summary.applied_index),
        ("revision", &summary.revision),
        ("size", &summary.size),
        ("transaction", &summary.transaction),
        ("members", &list(&summary.members, |member| quoted(member))),
        ("removed", &list(&summary.removed, u64::to_string)),
        ("alarms", &list(&summary.alarms, |alarm| quoted(alarm))),
        ("auth", &summary.auth),
        ("cluster_version", &quoted(&summary.cluster_version)),
        ("whole", &summary.fully_verified),
        ("kubernetes", &summary.kubernetes),
        ("leased", &leased_json(&summary.leased)),
        ("sample", &optional(summary.sample.as_ref(), sample_json)),
    ])
}

fn sample_json(sample: &KeySample) -> String {
    // serde also reads a struct from the list of its fields.
    let write = |WriteDigest { revision, sub, key, created, version, checksum }: &WriteDigest| {
        format!("[{revision},{sub},{key},{created},{version},{checksum}]")
    };
    object(&[
        ("revision", &sample.revision),
        ("compacted", &sample.compacted),
        ("complete_after", &sample.complete_after),
        ("writes", &list(&sample.writes, write)),
    ])
}

fn pair_json((text, number): &(String, u64)) -> String {
    format!("[{},{number}]", quoted(text))
}

fn leased_json(leased: &Leased) -> String {
    object(&[
        ("unread", &leased.unread),
        ("leases", &list(&leased.leases, u64::to_string)),
        ("locks", &list(&leased.locks, lock_json)),
        ("patroni", &list(&leased.patroni, patroni_json)),
        ("with_locks", &key_list_json(&leased.with_locks)),
        ("others", &key_list_json(&leased.others)),
        ("alarms", &list(&leased.alarms, alarm_json)),
    ])
}

fn alarm_json((member, kind): &(u64, u64)) -> String {
    format!("[{member},{kind}]")
}

fn lock_json(Lock { key, lease, holder }: &Lock) -> String {
    object(&[("key", &quoted(key)), ("lease", lease), ("holder", &quoted(holder))])
}

fn patroni_json(Patroni { prefix, system, optime, ttl, values, .. }: &Patroni) -> String {
    let values: Vec<String> = values.iter().map(|(name, value)| format!("\"{name}\":{}", quoted(value))).collect();
    let values = format!("{{{}}}", values.join(","));
    object(&[("prefix", &quoted(prefix)), ("system", system), ("optime", optime), ("ttl", ttl), ("values", &values)])
}

fn key_list_json(KeyList { count, names }: &KeyList) -> String {
    object(&[("count", count), ("names", &list(names, pair_json))])
}

fn log_json(log: &ReplayedLog) -> String {
    let position = |at: Position| object(&[("term", &at.term), ("index", &at.index)]);
    let state = log.state;
    let unapplied = log.unapplied;
    object(&[
        ("identity", &optional(log.identity, |(member, cluster)| format!("[{member},{cluster}]"))),
        ("state", &object(&[("term", &state.term), ("vote", &state.vote), ("commit", &state.commit)])),
        ("last", &optional(log.last, position)),
        ("term_starts", &list(&log.term_starts, |start| position(*start))),
        ("first", &optional(log.first, |first| first.to_string())),
        ("snapshot", &optional(log.snapshot, position)),
        ("committed_snapshot", &optional(log.committed_snapshot.as_ref(), snapshot_json)),
        ("is_restored", &log.is_restored),
        ("v2_changes", &list(&log.v2_changes, v2_change_json)),
        ("read", &log.read),
        ("leased", &list(&log.leased, pair_json)),
        ("alarms", &list(&log.alarms, alarm_json)),
        ("last_request", &log.last_request),
        ("sample", &wal_sample_json(&log.sample)),
        ("end", &pair_json(&log.end)),
        ("crc", &log.crc),
        ("span", &optional(log.span.as_ref(), span_json)),
        ("changes", &list(&log.changes, member_change_json)),
        ("unapplied", &object(&[("committed", &unapplied.committed), ("uncertain", &unapplied.uncertain)])),
        ("torn", &optional(log.torn.as_ref(), pair_json)),
    ])
}

fn snapshot_json(SnapshotRecord { at, voters, learners }: &SnapshotRecord) -> String {
    object(&[
        ("at", &format!("[{},{}]", at.term, at.index)),
        ("voters", &list(voters, u64::to_string)),
        ("learners", &list(learners, u64::to_string)),
    ])
}

fn wal_sample_json(WalSample { entries, last_request }: &WalSample) -> String {
    let entry = |EntryId { term, index, request }: &EntryId| format!("[{term},{index},{request}]");
    object(&[("entries", &list(entries, entry)), ("last_request", &optional(last_request.as_ref(), entry))])
}

fn member_change_json(MemberChange { index, kind, member, context }: &MemberChange) -> String {
    object(&[("index", index), ("kind", kind), ("member", member), ("context", &quoted(context))])
}

fn span_json(WalSpan { after, writes }: &WalSpan) -> String {
    object(&[("after", after), ("writes", &list(writes, |(first, last)| format!("[{first},{last}]")))])
}

fn v2_change_json(V2Change { path, is_written, deletes_key, deletes_directory }: &V2Change) -> String {
    object(&[
        ("path", &list(path, u8::to_string)),
        ("is_written", is_written),
        ("deletes_key", deletes_key),
        ("deletes_directory", deletes_directory),
    ])
}
