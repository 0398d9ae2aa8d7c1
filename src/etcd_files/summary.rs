//! Summarises a database: its last entry, members and alarms. Reads a few of its pages, or all of them.

use std::time::Instant;

use super::bolt::{Bucket, Database, Visited};
use super::damage::Damage;
use super::key_sample::KeySample;
use super::leased::{LeaseScan, Leased};
use super::proto;
use super::source::ReadAt;

/// The prefix of the keys of Kubernetes.
pub(super) const KUBERNETES: &[u8] = b"/registry/";

/// The part of a database that is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadingDepth {
    /// The small buckets, and one path of the tree of keys.
    Few,
    /// Also the newest keys.
    Sample,
    /// Every page in use, until this time. Each page is checked.
    All(Instant),
}

/// The summary of a database.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct Summary {
    /// The last applied raft index.
    pub applied_index: u64,
    /// The store's revision.
    pub revision: u64,
    /// The members as etcd writes them, in JSON.
    pub members: Vec<String>,
    /// IDs of members that were removed.
    pub removed: Vec<u64>,
    /// `NOSPACE`, `CORRUPT`.
    pub alarms: Vec<String>,
    /// Auth is enabled.
    pub auth: bool,
    /// Such as `3.5.0`. Empty until the members have agreed on one.
    pub cluster_version: String,
    /// Bytes.
    pub size: u64,
    /// The transaction that was read.
    pub transaction: u64,
    /// Every page in use was read and is valid.
    #[cfg_attr(not(etcdops_reader), serde(rename = "whole"))]
    pub fully_verified: bool,
    /// It has keys of Kubernetes. Only found if all pages are read.
    pub kubernetes: bool,
    /// Its leased keys. Only found if all pages are read.
    pub leased: Leased,
    /// The sample at `revision`. It is not taken at [`ReadingDepth::Few`].
    pub sample: Option<KeySample>,
}

/// Takes a key with its value; the error is the fault in them.
type KeyVisitor<'t> = &'t mut dyn FnMut(&[u8], &[u8]) -> Result<(), String>;

/// Reads a summary, and checks as many pages as `depth` says.
pub fn read_summary<S: ReadAt + ?Sized>(source: &S, depth: ReadingDepth) -> Result<Summary, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let find = |name: &str| buckets.iter().find(|bucket| bucket.name == name.as_bytes());

    let mut found =
        Summary { size: database.meta.size(), transaction: database.meta.transaction, ..Summary::default() };
    let meta = require_bucket(&buckets, "meta")?;
    let keys = require_bucket(&buckets, "key")?;
    let compacted = read_compact_revision(&database, meta)?;
    found.applied_index = parse_leading_number(database.get(meta, b"consistent_index")?);
    // A compaction may have dropped the last entry. Like etcd at its start, this uses the highest of these revisions.
    found.revision = parse_leading_number(database.find_last_key(keys)?).max(compacted);
    if depth != ReadingDepth::Few {
        // This comes first, because a running etcd soon reuses the newest pages. The full read reports any damage.
        found.sample = KeySample::read(&database, keys, found.revision, compacted).ok();
    }

    if let Some(auth) = find("auth") {
        found.auth = database.get(auth, b"authEnabled")? == Some(vec![1]);
    }
    if let Some(cluster) = find("cluster") {
        let version = database.get(cluster, b"clusterVersion")?.unwrap_or_default();
        found.cluster_version = String::from_utf8_lossy(&version).into_owned();
    }
    if let Some(leases) = find("lease") {
        found.leased.unread = database.find_last_key(leases)?.is_some();
    }

    let mut scan = LeaseScan::default();
    let mut walk = |name: &str, visit: KeyVisitor<'_>| {
        let Some(bucket) = find(name) else { return Ok(()) };
        database.walk_bucket(bucket, &mut visited, |page, key, value| {
            visit(key, value).map_err(|reason| Damage::page(page, format!("bucket {name}: {reason}")))
        })
    };
    walk("members", &mut |_, value| {
        let text = std::str::from_utf8(value).map_err(|error| error.to_string())?;
        found.members.push(text.to_owned());
        Ok(())
    })?;
    walk("members_removed", &mut |key, _| {
        let id = std::str::from_utf8(key).ok().and_then(|text| u64::from_str_radix(text, 16).ok());
        found.removed.extend(id);
        Ok(())
    })?;
    walk("alarm", &mut |key, _| {
        found.alarms.extend(parse_alarm_key(key)?);
        scan.add(b"alarm", key, &[]);
        Ok(())
    })?;

    if let ReadingDepth::All(until) = depth {
        let read = ["members", "members_removed", "alarm"].map(str::as_bytes);
        let rest = buckets.iter().filter(|bucket| !read.contains(&bucket.name.as_slice()));
        let end = verify_buckets(&database, rest, &mut visited, until, &mut found, &mut scan)?;
        found.fully_verified = end == ScanEnd::Complete;
        if found.fully_verified {
            database.check_freelist(&mut visited)?;
            found.leased = scan.finish(&database, &buckets)?;
        }
    }
    Ok(found)
}

/// Whether etcd has created this database, but has never set up its key store or applied an entry.
pub fn is_unused<S: ReadAt + ?Sized>(source: &S) -> Result<bool, Damage> {
    let database = Database::open(source)?;

    for bucket in database.read_buckets(&mut database.new_visited_set())? {
        let is_used = match bucket.name.as_slice() {
            b"meta" => parse_leading_number(database.get(&bucket, b"consistent_index")?) > 0,
            b"cluster" | b"members" | b"members_removed" => false,
            _ => true,
        };
        if is_used {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Takes a sample at each of these revisions.
pub fn read_samples<S: ReadAt + ?Sized>(source: &S, revisions: &[u64]) -> Result<Vec<KeySample>, Damage> {
    let database = Database::open(source)?;
    let buckets = database.read_buckets(&mut database.new_visited_set())?;
    let keys = require_bucket(&buckets, "key")?;
    let compacted = read_compact_revision(&database, require_bucket(&buckets, "meta")?)?;

    revisions.iter().map(|revision| KeySample::read(&database, keys, *revision, compacted)).collect()
}

fn require_bucket<'b>(buckets: &'b [Bucket], name: &str) -> Result<&'b Bucket, Damage> {
    let found = buckets.iter().find(|bucket| bucket.name == name.as_bytes());
    found.ok_or_else(|| Damage::file(format!("not an etcd database: it has no bucket `{name}`")))
}

fn read_compact_revision<S: ReadAt + ?Sized>(database: &Database<'_, S>, meta: &Bucket) -> Result<u64, Damage> {
    let scheduled = parse_leading_number(database.get(meta, b"scheduledCompactRev")?);
    Ok(scheduled.max(parse_leading_number(database.get(meta, b"finishedCompactRev")?)))
}

fn parse_leading_number(bytes: Option<Vec<u8>>) -> u64 {
    bytes.unwrap_or_default().get(..8).and_then(parse_u64_be).unwrap_or_default()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ScanEnd {
    Complete,
    TimedOut,
}

fn verify_buckets<'b, S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
    buckets: impl Iterator<Item = &'b Bucket>,
    visited: &mut Visited,
    until: Instant,
    found: &mut Summary,
    scan: &mut LeaseScan,
) -> Result<ScanEnd, Damage> {
    let mut is_late = false;
    let mut last_page = 0;
    for bucket in buckets {
        let is_key_bucket = bucket.name == b"key";
        let read = database.walk_bucket(bucket, visited, |page, key, value| {
            if page != last_page {
                last_page = page;
                is_late = Instant::now() > until;
            }
            if is_late {
                return Err(Damage::file("not read in time"));
            }

            scan.add(&bucket.name, key, value);
            if !is_key_bucket {
                return Ok(());
            }
            if key.len() < 17 || key[8] != b'_' {
                return Err(Damage::page(page, format!("a key of {} bytes is not a revision", key.len())));
            }
            let user_key = proto::read_bytes(value, 1)
                .ok_or_else(|| Damage::page(page, "a value that is not a key of a client"))?;
            found.kubernetes |= user_key.starts_with(KUBERNETES);
            Ok(())
        });
        if is_late {
            return Ok(ScanEnd::TimedOut);
        }
        read?;
    }
    Ok(ScanEnd::Complete)
}

pub(super) fn parse_u64_be(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.try_into().ok()?))
}

/// The name of an alarm. It is stored as a key without value, which has the member and the kind.
pub(super) fn parse_alarm_key(key: &[u8]) -> Result<Option<String>, String> {
    Ok(alarm_name(proto::read_number(key, 2).ok_or("a key that is not an alarm")?))
}

/// The name of a kind of alarm. The kind 0 means no alarm.
pub fn alarm_name(kind: u64) -> Option<String> {
    match kind {
        0 => None,
        1 => Some("NOSPACE".to_owned()),
        2 => Some("CORRUPT".to_owned()),
        other => Some(format!("ALARM-{other}")),
    }
}
