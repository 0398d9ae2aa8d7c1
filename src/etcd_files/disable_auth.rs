//! Copies a database with authentication disabled. Keys with their history, leases, users and roles stay as they are.

use std::fs::File;
use std::io;

use super::bolt::{Database, Writer};
use super::damage::Damage;
use super::salvage::append_digest;
use super::source::ReadAt;

/// Writes a snapshot into the empty file `to`. It differs from `source` in the one value that `etcdctl auth disable` clears.
///
/// # Errors
/// `source` is corrupt, or `to` cannot be written.
pub fn disable_auth<S: ReadAt + ?Sized>(source: &S, to: File) -> Result<File, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let mut writer = Writer::new(to).map_err(|error| write_error(&error))?;
    for bucket in &buckets {
        database.walk_bucket(bucket, &mut visited, |_, key, value| {
            let is_switch = bucket.name == b"auth" && key == b"authEnabled";
            writer.put(key, if is_switch { &[0] } else { value }).map_err(|error| write_error(&error))
        })?;
        writer.end_bucket(&bucket.name).map_err(|error| write_error(&error))?;
    }
    writer.finish().and_then(append_digest).map_err(|error| write_error(&error))
}

fn write_error(error: &io::Error) -> Damage {
    Damage { page: None, reason: format!("failed to write the new database: {error}"), unreadable: true }
}
