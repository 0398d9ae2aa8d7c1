//! Summarises a database: its last entry, members and alarms. Reads a few of its pages, or all of them.

use std::collections::VecDeque;
use std::time::Instant;

use super::bolt::{Bucket, Database, Visited};
use super::damage::Damage;
use super::leased::{LeaseScan, Leased};
use super::source::ReadAt;
use super::{crc, proto};

/// The prefix of the keys of Kubernetes.
pub(super) const KUBERNETES: &[u8] = b"/registry/";

/// The number of writes that a summary identifies.
const RECENT_WRITES: usize = 1024;
/// The bytes at each end of a write that its checksum covers.
const SAMPLE: usize = 192;

/// The revision of a write, its place in the transaction, and a checksum of its key and value.
pub type WriteDigest = (u64, u64, u32);

/// The part of a database that is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadingDepth {
    /// The small buckets, and one path of the tree of keys.
    Few,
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
    /// Its last writes, the oldest first. Only found if all pages are read.
    pub recent_writes: Vec<WriteDigest>,
}

/// Takes a key with its value; the error is the fault in them.
type KeyVisitor<'t> = &'t mut dyn FnMut(&[u8], &[u8]) -> Result<(), String>;

/// Reads a summary, and checks as many pages as `depth` says.
pub fn read<S: ReadAt + ?Sized>(source: &S, depth: ReadingDepth) -> Result<Summary, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.nothing_visited();
    let buckets = database.buckets(&mut visited)?;
    let find = |name: &str| buckets.iter().find(|bucket| bucket.name == name.as_bytes());
    let needed =
        |name: &str| find(name).ok_or_else(|| Damage::file(format!("not an etcd database: it has no bucket `{name}`")));
    let mut found =
        Summary { size: database.meta.size(), transaction: database.meta.transaction, ..Summary::default() };
    let first_number = |bytes: Option<Vec<u8>>| bytes.unwrap_or_default().get(..8).and_then(big_endian);
    let meta = needed("meta")?;
    found.applied_index = first_number(database.get(meta, b"consistent_index")?).unwrap_or_default();
    // A compaction may have dropped the last entry. Like etcd at its start, this uses the highest of these revisions.
    let revisions = [
        database.last_key(needed("key")?)?,
        database.get(meta, b"scheduledCompactRev")?,
        database.get(meta, b"finishedCompactRev")?,
    ];
    found.revision = revisions.into_iter().filter_map(first_number).max().unwrap_or_default();
    if let Some(auth) = find("auth") {
        found.auth = database.get(auth, b"authEnabled")? == Some(vec![1]);
    }
    if let Some(leases) = find("lease") {
        found.leased.unread = database.last_key(leases)?.is_some();
    }
    let mut scan = LeaseScan::default();
    let mut each = |name: &str, take: KeyVisitor<'_>| {
        let Some(bucket) = find(name) else { return Ok(()) };
        database.each(bucket, &mut visited, |page, key, value| {
            take(key, value).map_err(|reason| Damage::page(page, format!("bucket {name}: {reason}")))
        })
    };
    each("members", &mut |_, value| {
        let text = std::str::from_utf8(value).map_err(|error| error.to_string())?;
        found.members.push(text.to_owned());
        Ok(())
    })?;
    each("members_removed", &mut |key, _| {
        let id = std::str::from_utf8(key).ok().and_then(|text| u64::from_str_radix(text, 16).ok());
        found.removed.extend(id);
        Ok(())
    })?;
    each("alarm", &mut |key, _| {
        found.alarms.extend(alarm(key)?);
        scan.add(b"alarm", key, &[]);
        Ok(())
    })?;
    if let ReadingDepth::All(until) = depth {
        let read = ["members", "members_removed", "alarm"].map(str::as_bytes);
        let rest = buckets.iter().filter(|bucket| !read.contains(&bucket.name.as_slice()));
        found.fully_verified = read_rest(&database, rest, &mut visited, until, &mut found, &mut scan)?;
        if found.fully_verified {
            database.check_freelist(&mut visited)?;
            found.leased = scan.finish(&database, &buckets)?;
        }
    }
    Ok(found)
}

/// Reads and checks these buckets; `false`: there was not enough time.
fn read_rest<'b, S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
    buckets: impl Iterator<Item = &'b Bucket>,
    visited: &mut Visited,
    until: Instant,
    found: &mut Summary,
    scan: &mut LeaseScan,
) -> Result<bool, Damage> {
    let (mut late, mut last) = (false, 0);
    let mut recent = VecDeque::with_capacity(RECENT_WRITES + 1);
    for bucket in buckets {
        let keys = bucket.name == b"key";
        let read = database.each(bucket, visited, |page, key, value| {
            if page != last {
                last = page;
                late = Instant::now() > until;
            }
            if late {
                return Err(Damage::file("not read in time"));
            }
            scan.add(&bucket.name, key, value);
            if !keys {
                return Ok(());
            }
            if key.len() < 17 || key[8] != b'_' {
                return Err(Damage::page(page, format!("a key of {} bytes is not a revision", key.len())));
            }
            let user_key = proto::first_bytes(value, 1)
                .ok_or_else(|| Damage::page(page, "a value that is not a key of a client"))?;
            found.kubernetes |= user_key.starts_with(KUBERNETES);
            recent.extend(digest_write(key, value));
            if recent.len() > RECENT_WRITES {
                recent.pop_front();
            }
            Ok(())
        });
        if late {
            return Ok(false);
        }
        read?;
    }
    found.recent_writes = recent.into();
    Ok(true)
}

/// `None` for the empty entry that raises the revision in a restore.
fn digest_write(revision: &[u8], value: &[u8]) -> Option<WriteDigest> {
    let (head, rest) = value.split_at(value.len().min(SAMPLE));
    let checksum = crc::append(crc::append(0, head), &rest[rest.len().saturating_sub(SAMPLE)..]);
    (!value.is_empty()).then_some((big_endian(revision.get(..8)?)?, big_endian(revision.get(9..17)?)?, checksum))
}

pub(super) fn big_endian(bytes: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.try_into().ok()?))
}

/// The name of an alarm. It is stored as a key without value, which has the member and the kind.
pub(super) fn alarm(key: &[u8]) -> Result<Option<String>, String> {
    match proto::number(key, 2).ok_or("a key that is not an alarm")? {
        0 => Ok(None),
        1 => Ok(Some("NOSPACE".to_owned())),
        2 => Ok(Some("CORRUPT".to_owned())),
        other => Ok(Some(format!("ALARM-{other}"))),
    }
}
