//! The revisions that can be read from a database or a backup.

use std::ops::RangeInclusive;

use crate::etcd_files::bolt::Database;
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::parse_main_revision;
use crate::etcd_files::manifest::Manifest;
use crate::etcd_files::source::ReadAt;

/// The revisions for which etcd would serve a read: from the compacted one to the last one.
pub fn read_revision_range<S: ReadAt + ?Sized>(source: &S) -> Result<RangeInclusive<u64>, Damage> {
    let database = Database::open(source)?;
    let main = |key: Option<Vec<u8>>| key.as_deref().map_or(0, parse_main_revision);
    let mut oldest = 1;
    let mut newest = 1;
    for bucket in &database.read_buckets(&mut database.new_visited_set())? {
        if bucket.name == b"key" {
            newest = main(database.find_last_key(bucket)?);
        } else if bucket.name == b"meta" {
            // A compaction takes effect when it is scheduled.
            for name in ["scheduledCompactRev", "finishedCompactRev"] {
                oldest = oldest.max(main(database.get(bucket, name.as_bytes())?));
            }
        }
    }
    Ok(oldest..=newest.max(oldest))
}

impl Manifest {
    /// Whether the file has only the last value of each key, although its compacted revision may be lower.
    pub fn lacks_history(&self) -> bool {
        let is_rewritten = self.extracted.as_ref().is_some_and(|made| made.logical || self.has_estimated_writes());
        is_rewritten || self.salvaged.is_some()
    }

    /// The revisions that can be read from the backup.
    pub fn revisions(&self) -> RangeInclusive<u64> {
        let newest = self.content.store_revision();
        let oldest = if self.lacks_history() { newest } else { self.content.compacted.unwrap_or(0).max(1) };
        oldest..=newest
    }
}
