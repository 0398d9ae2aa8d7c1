//! Writes a database as of an earlier revision into a snapshot that etcd can restore.

use std::fs::File;
use std::io;

use super::{EntrySummary, Keys, Selection, Sorted, Sorter, sort_error};
use crate::etcd_files::bolt::{Database, Writer};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::push_varint;
use crate::etcd_files::salvage::append_digest;
use crate::etcd_files::source::ReadAt;

/// The TTL in seconds of a lease that expired or was revoked after the revision. Its original TTL is not stored anywhere.
pub const REVIVED_LEASE_TTL: u64 = 60;

/// Writes `source`, which comes from [`super::DatabasePart::as_of`], into the empty file `to`.
///
/// Leases have no history. etcd never expires a key whose lease is missing, so each missing lease is recreated.
pub fn write_rewound<S: ReadAt + ?Sized>(source: &S, to: File) -> Result<File, Damage> {
    let mut needed = collect_leases_in_use(source)?;
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let mut writer = Writer::new(to).map_err(|error| write_error(&error))?;
    for bucket in &database.read_buckets(&mut visited)? {
        let has_leases = bucket.name == b"lease";
        database.walk_bucket(bucket, &mut visited, |_, key, value| {
            if has_leases {
                write_missing_leases(&mut needed, Some(key), &mut writer).map_err(|error| write_error(&error))?;
            }
            writer.put(key, value).map_err(|error| write_error(&error))
        })?;
        if has_leases {
            write_missing_leases(&mut needed, None, &mut writer).map_err(|error| write_error(&error))?;
        }
        writer.end_bucket(&bucket.name).map_err(|error| write_error(&error))?;
    }
    writer.finish().and_then(append_digest).map_err(|error| write_error(&error))
}

/// The lease of each leased key, as a key of the bucket `lease`.
fn collect_leases_in_use<S: ReadAt + ?Sized>(source: &S) -> Result<Sorted, Damage> {
    let mut keys = Keys::read_with(source, &Selection::default(), |stored| stored.lease)?;
    let mut leases = Sorter::default();
    while let Some((_, mark)) = keys.next_present()? {
        if mark.leased {
            let lease = mark.value;
            leases
                .push(&lease.to_be_bytes(), EntrySummary { value: lease, ..EntrySummary::default() })
                .map_err(|error| sort_error(&error))?;
        }
    }
    leases.into_sorted().map_err(|error| sort_error(&error))
}

/// Writes the needed leases that sort before the stored lease `next`, or all remaining ones.
fn write_missing_leases(needed: &mut Sorted, next: Option<&[u8]>, writer: &mut Writer) -> io::Result<()> {
    while needed.peek().is_some_and(|id| next.is_none_or(|next| id <= next))
        && let Some((id, mark)) = needed.next().transpose()?
    {
        if needed.peek() != Some(id.as_slice()) && next != Some(id.as_slice()) {
            let mut record = vec![0x08];
            push_varint(&mut record, mark.value);
            record.push(0x10);
            push_varint(&mut record, REVIVED_LEASE_TTL);
            writer.put(&id, &record)?;
        }
    }
    Ok(())
}

fn write_error(error: &io::Error) -> Damage {
    Damage { page: None, reason: format!("failed to write the new database: {error}"), unreadable: true }
}
