//! Computes the hash that etcd's `HashKV` reports from a database. Unlike the hash of the file, it is the same on every member.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};

use super::bolt::{Bucket, Database};
use super::damage::Damage;
use super::key_value::Revision;
use super::keys::find_key_bucket;
use super::proto;
use super::source::ReadAt;

/// The hash at `revision`, as a member computes it that has compacted up to `compacted`. Entries that the compaction will drop are not hashed,
/// so its progress does not matter. `None`: nothing survives the compaction; versions of etcd then compute different hashes.
pub fn hash_kv<S: ReadAt + ?Sized>(source: &S, revision: u64, compacted: Option<u64>) -> Result<Option<u32>, Damage> {
    let database = Database::open(source)?;
    let (bucket, _) = find_key_bucket(&database)?;
    let compacted = compacted.unwrap_or(0);
    let kept = Kept::at(&database, &bucket, revision)?;
    if compacted > 0 && kept.latest.is_empty() {
        return Ok(None);
    }
    let mut crc = crc32c::crc32c(&bucket.name);
    each(&database, &bucket, |at, deleted, key, value| {
        let dropped = at.main <= compacted && !kept.has(at, value)?;
        let late_tombstone = at.main == compacted && deleted;
        if at.main <= revision && !dropped && !late_tombstone {
            crc = crc32c::crc32c_append(crc, key);
            crc = crc32c::crc32c_append(crc, value);
        }
        Ok(())
    })?;
    Ok(Some(crc))
}

/// The old revisions that survive a compaction: the last one of each key that is not deleted.
struct Kept {
    /// By the hash of the client's key.
    latest: HashMap<u64, Revision>,
    hasher: RandomState,
}

impl Kept {
    fn at<S: ReadAt + ?Sized>(database: &Database<'_, S>, bucket: &Bucket, revision: u64) -> Result<Self, Damage> {
        let mut kept = Self { latest: HashMap::new(), hasher: RandomState::new() };
        each(database, bucket, |at, deleted, _, value| {
            let hash = kept.hash(value)?;
            if at.main > revision {
                return Ok(());
            }
            if deleted {
                kept.latest.remove(&hash);
            } else {
                kept.latest.insert(hash, at);
            }
            Ok(())
        })?;
        Ok(kept)
    }

    fn has(&self, at: Revision, value: &[u8]) -> Result<bool, String> {
        Ok(self.latest.get(&self.hash(value)?) == Some(&at))
    }

    fn hash(&self, value: &[u8]) -> Result<u64, String> {
        let key = proto::first_bytes(value, 1).ok_or("a value that is not a client's key")?;
        Ok(self.hasher.hash_one(key))
    }
}

/// Visits all entries: the revision, whether it is a deletion, the key in the bucket and the value.
fn each<S: ReadAt + ?Sized>(
    database: &Database<'_, S>,
    bucket: &Bucket,
    mut visit: impl FnMut(Revision, bool, &[u8], &[u8]) -> Result<(), String>,
) -> Result<(), Damage> {
    let mut visited = database.nothing_visited();
    database.each(bucket, &mut visited, |page, key, value| {
        Revision::read(key)
            .ok_or_else(|| "a key that is not a revision".to_owned())
            .and_then(|(at, deleted)| visit(at, deleted, key, value))
            .map_err(|reason| Damage::page(page, reason))
    })
}
