//! Checks a data directory in place: reads all pages of its database and its log, and reports only a summary.
//!
//! This file and those that it uses need only the standard library, because `reader/main.rs` compiles them into the binary that runs on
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
const CHUNK_SIZE: usize = 1 << 20;
/// The number of attempts to read a database that etcd may be changing.
const MAX_ATTEMPTS: usize = 4;

/// The files to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataDirCheck {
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
pub struct DataDirReport {
    /// `None`: there is no database, or it is damaged.
    pub database: Option<Summary>,
    pub database_damage: Option<String>,
    pub log: ReplayedLog,
    pub log_damage: Option<String>,
    /// The name of the WAL segment that `log_damage` is about.
    pub damaged_segment: Option<String>,
}

impl DataDirCheck {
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
    pub fn run(&self) -> DataDirReport {
        let mut found = DataDirReport::default();
        if !self.database.is_empty() {
            match self.check_database() {
                Ok(summary) => found.database = Some(summary),
                Err(reason) => found.database_damage = Some(reason),
            }
        }

        let applied = found.database.as_ref().map_or(0, |summary| summary.applied_index);
        let mut reader = SegmentReader::new(self.covered, applied).with_lookup(self.indexes.clone());
        for name in &self.segments {
            if let Err(reason) = self.read_segment(&mut reader, name) {
                found.damaged_segment = Some(name.clone());
                found.log_damage = Some(reason);
                break;
            }
        }
        found.log = reader.finish();
        found
    }

    fn check_database(&self) -> Result<Summary, String> {
        let path = Path::new(&self.database);
        let until = Instant::now() + Duration::from_secs(self.seconds);
        let is_reading = AtomicBool::new(true);
        thread::scope(|scope| {
            scope.spawn(|| read_ahead(path, until, &is_reading));
            let found = self.read_database(path, until);
            is_reading.store(false, Ordering::Relaxed);
            found
        })
    }

    fn read_database(&self, path: &Path, until: Instant) -> Result<Summary, String> {
        let read = |depth| {
            let source = File::open(path).and_then(FileSource::new).map_err(|error| error.to_string())?;
            summary::read_summary(&source, depth).map_err(|damage| damage.to_string())
        };
        if !self.live {
            return read(ReadingDepth::All(until));
        }

        let read_transaction = || Some(read(ReadingDepth::Few).ok()?.transaction);
        let before = read_transaction();
        let mut found = read(ReadingDepth::All(until));
        for _ in 1..MAX_ATTEMPTS {
            if found.is_ok() {
                return found;
            }
            found = read(ReadingDepth::All(until));
        }
        // A file that keeps changing cannot be read consistently.
        if found.is_err() && read_transaction() != before {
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
        feed_segment(reader, &mut file, unreadable)
    }
}

/// The reader's other task, which samples a database at earlier revisions.
pub struct SampleLookup {
    pub database: String,
    pub revisions: Vec<u64>,
}

impl SampleLookup {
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
        let samples = (0..MAX_ATTEMPTS)
            .find_map(|_| summary::read_samples(&File::open(&self.database).ok()?, &self.revisions).ok());
        option_json(samples, |samples| array_json(&samples, sample_json))
    }
}

fn feed_segment(
    reader: &mut SegmentReader,
    file: &mut File,
    unreadable: impl Fn(io::Error) -> String,
) -> Result<(), String> {
    let mut buffer = vec![0; CHUNK_SIZE];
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
fn read_ahead(path: &Path, until: Instant, is_reading: &AtomicBool) {
    let Ok(mut file) = File::open(path) else { return };
    let mut buffer = vec![0; CHUNK_SIZE];
    let is_wanted = || is_reading.load(Ordering::Relaxed) && Instant::now() < until;
    while is_wanted() && file.read(&mut buffer).is_ok_and(|count| count > 0) {}
}

// The reader has no crates, so it writes its JSON by hand.

fn object_json(fields: &[(&str, &dyn Display)]) -> String {
    let fields: Vec<String> = fields.iter().map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", fields.join(","))
}

fn string_json(text: &str) -> String {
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

fn option_json<T>(value: Option<T>, to_json: impl Fn(T) -> String) -> String {
    value.map_or_else(|| "null".to_owned(), to_json)
}

fn array_json<'a, T: 'a>(values: impl IntoIterator<Item = &'a T>, to_json: impl Fn(&T) -> String) -> String {
    let values: Vec<String> = values.into_iter().map(to_json).collect();
    format!("[{}]", values.join(","))
}

impl DataDirReport {
    /// One line of JSON, which serde can read.
    pub fn to_json(&self) -> String {
        object_json(&[
            ("database", &option_json(self.database.as_ref(), summary_json)),
            ("database_damage", &option_json(self.database_damage.as_deref(), string_json)),
            ("log", &log_json(&self.log)),
            ("log_damage", &option_json(self.log_damage.as_deref(), string_json)),
            ("damaged_segment", &option_json(self.damaged_segment.as_deref(), string_json)),
        ])
    }
}

fn summary_json(summary: &Summary) -> String {
    object_json(&[
        ("applied_index", &summary.applied_index),
        ("revision", &summary.revision),
        ("size", &summary.size),
        ("transaction", &summary.transaction),
        ("members", &array_json(&summary.members, |member| string_json(member))),
        ("removed", &array_json(&summary.removed, u64::to_string)),
        ("alarms", &array_json(&summary.alarms, |alarm| string_json(alarm))),
        ("auth", &summary.auth),
        ("cluster_version", &string_json(&summary.cluster_version)),
        ("whole", &summary.fully_verified),
        ("kubernetes", &summary.kubernetes),
        ("leased", &leased_json(&summary.leased)),
        ("sample", &option_json(summary.sample.as_ref(), sample_json)),
    ])
}

fn sample_json(sample: &KeySample) -> String {
    // serde also reads a struct from the list of its fields.
    let write = |WriteDigest { revision, sub, key, created, version, checksum }: &WriteDigest| {
        format!("[{revision},{sub},{key},{created},{version},{checksum}]")
    };
    object_json(&[
        ("revision", &sample.revision),
        ("compacted", &sample.compacted),
        ("complete_after", &sample.complete_after),
        ("writes", &array_json(&sample.writes, write)),
    ])
}

fn pair_json((text, number): &(String, u64)) -> String {
    format!("[{},{number}]", string_json(text))
}

fn leased_json(leased: &Leased) -> String {
    object_json(&[
        ("unread", &leased.unread),
        ("leases", &array_json(&leased.leases, u64::to_string)),
        ("locks", &array_json(&leased.locks, lock_json)),
        ("patroni", &array_json(&leased.patroni, patroni_json)),
        ("with_locks", &key_list_json(&leased.with_locks)),
        ("others", &key_list_json(&leased.others)),
        ("alarms", &array_json(&leased.alarms, alarm_json)),
    ])
}

fn alarm_json((member, kind): &(u64, u64)) -> String {
    format!("[{member},{kind}]")
}

fn lock_json(Lock { key, lease, holder }: &Lock) -> String {
    object_json(&[("key", &string_json(key)), ("lease", lease), ("holder", &string_json(holder))])
}

fn patroni_json(Patroni { prefix, system, optime, ttl, values, .. }: &Patroni) -> String {
    let values: Vec<String> = values.iter().map(|(name, value)| format!("\"{name}\":{}", string_json(value))).collect();
    let values = format!("{{{}}}", values.join(","));
    object_json(&[
        ("prefix", &string_json(prefix)),
        ("system", system),
        ("optime", optime),
        ("ttl", ttl),
        ("values", &values),
    ])
}

fn key_list_json(KeyList { count, names }: &KeyList) -> String {
    object_json(&[("count", count), ("names", &array_json(names, pair_json))])
}

fn log_json(log: &ReplayedLog) -> String {
    let position = |at: Position| object_json(&[("term", &at.term), ("index", &at.index)]);
    let state = log.state;
    let unapplied = log.unapplied;
    object_json(&[
        ("identity", &option_json(log.identity, |(member, cluster)| format!("[{member},{cluster}]"))),
        ("state", &object_json(&[("term", &state.term), ("vote", &state.vote), ("commit", &state.commit)])),
        ("last", &option_json(log.last, position)),
        ("term_starts", &array_json(&log.term_starts, |start| position(*start))),
        ("first", &option_json(log.first, |first| first.to_string())),
        ("snapshot", &option_json(log.snapshot, position)),
        ("committed_snapshot", &option_json(log.committed_snapshot.as_ref(), snapshot_json)),
        ("is_restored", &log.is_restored),
        ("v2_changes", &array_json(&log.v2_changes, v2_change_json)),
        ("read", &log.read),
        ("leased", &array_json(&log.leased, pair_json)),
        ("alarms", &array_json(&log.alarms, alarm_json)),
        ("last_request", &log.last_request),
        ("sample", &wal_sample_json(&log.sample)),
        ("end", &pair_json(&log.end)),
        ("crc", &log.crc),
        ("span", &option_json(log.span.as_ref(), span_json)),
        ("changes", &array_json(&log.changes, member_change_json)),
        ("unapplied", &object_json(&[("committed", &unapplied.committed), ("uncertain", &unapplied.uncertain)])),
        ("torn", &option_json(log.torn.as_ref(), pair_json)),
    ])
}

fn snapshot_json(SnapshotRecord { at, voters, learners }: &SnapshotRecord) -> String {
    object_json(&[
        ("at", &format!("[{},{}]", at.term, at.index)),
        ("voters", &array_json(voters, u64::to_string)),
        ("learners", &array_json(learners, u64::to_string)),
    ])
}

fn wal_sample_json(WalSample { entries, last_request }: &WalSample) -> String {
    let entry = |EntryId { term, index, request }: &EntryId| format!("[{term},{index},{request}]");
    object_json(&[
        ("entries", &array_json(entries, entry)),
        ("last_request", &option_json(last_request.as_ref(), entry)),
    ])
}

fn member_change_json(MemberChange { index, kind, member, context }: &MemberChange) -> String {
    object_json(&[("index", index), ("kind", kind), ("member", member), ("context", &string_json(context))])
}

fn span_json(WalSpan { after, writes }: &WalSpan) -> String {
    object_json(&[("after", after), ("writes", &array_json(writes, |(first, last)| format!("[{first},{last}]")))])
}

fn v2_change_json(V2Change { path, is_written, deletes_key, deletes_directory }: &V2Change) -> String {
    object_json(&[
        ("path", &array_json(path, u8::to_string)),
        ("is_written", is_written),
        ("deletes_key", deletes_key),
        ("deletes_directory", deletes_directory),
    ])
}
