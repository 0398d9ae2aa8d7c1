//! Writes the last values of all keys into a new database that every version of etcd from 3.3 on can read.
//!
//! Keys with their revisions, leases, users and roles have the same format in all versions. Only two values in small buckets differ: the storage
//! version, which makes an older etcd refuse the data, and the cluster version. They and the history are left out.

use std::fs::File;
use std::io;

use super::{EntrySummary, Keys, Selection, Sorted, Sorter, sort_error};
use crate::etcd_files::bolt::{Database, Writer};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::{Revision, parse_main_revision};
use crate::etcd_files::salvage::{BUCKETS, append_digest};
use crate::etcd_files::source::ReadAt;

/// The small buckets that are kept. A restore replaces the members; here they show to which cluster the backup belongs.
const KEPT_BUCKETS: [&[u8]; 5] = [b"auth", b"authRoles", b"authUsers", b"lease", b"members"];

/// Writes a snapshot into the empty file `to`.
pub fn write_logical_copy<S: ReadAt + ?Sized>(source: &S, to: File) -> Result<File, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let find = |name: &[u8]| buckets.iter().find(|bucket| bucket.name == name);
    let keys = find(b"key").ok_or_else(|| Damage::file("it has no data of the v3 API"))?;
    let last = database.find_last_key(keys)?.unwrap_or_default();
    let mut latest = collect_latest_revisions(source)?;

    let mut writer = Writer::new(to).map_err(|error| write_error(&error))?;
    for name in BUCKETS {
        match find(name) {
            Some(bucket) if *name == b"key" => {
                database.walk_bucket(bucket, &mut visited, |_, key, value| {
                    let is_latest = latest.peek() == Some(key);
                    if is_latest {
                        latest.next().transpose().map_err(|error| sort_error(&error))?;
                    }
                    if is_latest || key == last {
                        writer.put(key, value).map_err(|error| write_error(&error))?;
                    }
                    Ok(())
                })?;
            }
            Some(bucket) if KEPT_BUCKETS.contains(name) => {
                database.walk_bucket(bucket, &mut visited, |_, key, value| {
                    writer.put(key, value).map_err(|error| write_error(&error))
                })?;
            }
            _ if *name == b"meta" => {
                let before = find(b"meta").map(|meta| database.get(meta, b"finishedCompactRev")).transpose()?;
                let before = before.flatten().unwrap_or_default();
                mark_compacted(&mut writer, &last, &before).map_err(|error| write_error(&error))?;
            }
            _ => {}
        }
        writer.end_bucket(name).map_err(|error| write_error(&error))?;
    }

    writer.finish().and_then(append_digest).map_err(|error| write_error(&error))
}

/// The revisions of the last values, in order.
fn collect_latest_revisions<S: ReadAt + ?Sized>(source: &S) -> Result<Sorted, Damage> {
    let mut keys = Keys::read(source, &Selection::default())?;
    let mut revisions = Sorter::default();
    while let Some((_, mark)) = keys.next_present()? {
        let written = revisions.push(&mark.revision.encode(), EntrySummary::default());
        written.map_err(|error| sort_error(&error))?;
    }
    revisions.into_sorted().map_err(|error| sort_error(&error))
}

/// Marks the history as compacted, so that clients that watch from an earlier revision read everything again. If a compaction has dropped the last
/// entry, its revision is the highest.
fn mark_compacted(writer: &mut Writer, last_key: &[u8], old_compaction: &[u8]) -> io::Result<()> {
    let before_last = parse_main_revision(last_key).saturating_sub(1);
    let compacted = Revision::first_of(before_last.max(parse_main_revision(old_compaction)));
    writer.put(b"finishedCompactRev", &compacted.encode())?;
    writer.put(b"scheduledCompactRev", &compacted.encode())
}

fn write_error(error: &io::Error) -> Damage {
    Damage { page: None, reason: format!("the new database cannot be written: {error}"), unreadable: true }
}
