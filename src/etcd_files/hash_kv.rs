//! Computes the hash that etcd's `HashKV` reports from a database. Unlike the hash of the file, it is the same on every member.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use super::bolt::{Bucket, Database};
use super::damage::Damage;
use super::key_value::{Revision, RevisionKey};
use super::keys::find_key_bucket;
use super::proto;
use super::source::ReadAt;

/// The hash at `revision`, as a member computes it that has compacted up to `compacted`. Entries that the compaction will drop are not hashed,
/// so its progress does not matter. If nothing survives the compaction, there is no hash, because versions of etcd then
/// disagree.
pub fn compute_hash_kv<S: ReadAt + ?Sized>(
    source: &S,
    revision: u64,
    compacted: Option<u64>,
) -> Result<Option<u32>, Damage> {
    let database = Database::open(source)?;
    let (bucket, _) = find_key_bucket(&database)?;
    let compacted = compacted.unwrap_or(0);
    let survivors = CompactionSurvivors::read(&database, &bucket, revision)?;
    if compacted > 0 && survivors.latest.is_empty() {
        return Ok(None);
    }

    let mut crc = crc32c::crc32c(&bucket.name);
    for_each_revision(&database, &bucket, |RevisionKey { revision: written_at, deleted }, key, value| {
        let is_dropped = written_at.main <= compacted && !survivors.contains(written_at, value)?;
        let is_late_tombstone = written_at.main == compacted && deleted;
        if written_at.main <= revision && !is_dropped && !is_late_tombstone {
            crc = crc32c::crc32c_append(crc, key);
            crc = crc32c::crc32c_append(crc, value);
        }
        Ok(())
    })?;
    Ok(Some(crc))
}

/// The old revisions that survive a compaction: the last one of each key that is not deleted.
struct CompactionSurvivors {
    /// By the hash of the client's key.
    latest: HashMap<u64, Revision>,
    hasher: RandomState,
}

impl CompactionSurvivors {
    fn read<S: ReadAt + ?Sized>(database: &Database<'_, S>, bucket: &Bucket, revision: u64) -> Result<Self, Damage> {
        let mut survivors = Self { latest: HashMap::new(), hasher: RandomState::new() };
        for_each_revision(database, bucket, |RevisionKey { revision: written_at, deleted }, _, value| {
            let hash = survivors.hash_client_key(value)?;
            if written_at.main > revision {
                return Ok(());
            }
            if deleted {
                survivors.latest.remove(&hash);
            } else {
                survivors.latest.insert(hash, written_at);
            }
            Ok(())
        })?;
        Ok(survivors)
    }

    fn contains(&self, revision: Revision, value: &[u8]) -> Result<bool, String> {
        Ok(self.latest.get(&self.hash_client_key(value)?) == Some(&revision))
    }

    fn hash_client_key(&self, value: &[u8]) -> Result<u64, String> {
        let key = proto::read_bytes(value, 1).ok_or("a value that is not a client's key")?;
        Ok(self.hasher.hash_one(key))
    }
}

/// Visits all entries, each with its parsed key, its raw key and its value.
fn for_each_revision<S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
    bucket: &Bucket,
    mut visit: impl FnMut(RevisionKey, &[u8], &[u8]) -> Result<(), String>,
) -> Result<(), Damage> {
    let mut visited = database.new_visited_set();
    database.walk_bucket(bucket, &mut visited, |page, key, value| {
        RevisionKey::parse(key)
            .ok_or_else(|| "a key that is not a revision".to_owned())
            .and_then(|parsed| visit(parsed, key, value))
            .map_err(|reason| Damage::page(page, reason))
    })
}
