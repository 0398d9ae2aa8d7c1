//! The most recently changed keys of a database as of one revision. Two databases are compared by their samples at the
//! same revision, however far apart they are.

use std::collections::HashSet;
use std::ops::ControlFlow;

use super::bolt::{Bucket, Database};
use super::crc;
use super::damage::Damage;
use super::key_value::{KeyValue, Revision, RevisionKey};
use super::source::ReadAt;

pub const MAX_KEYS: usize = 1024;
/// Limits the work on a long history of a few keys.
const MAX_SCANNED_BYTES: usize = 64 << 20;

/// The last change of one key, without its name or value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct WriteDigest {
    pub revision: u64,
    /// Its position in its transaction.
    pub sub: u64,
    /// A checksum of the key.
    pub key: u32,
    /// The revision at which the key was created, or 0 for a deletion.
    pub created: u64,
    pub version: u64,
    /// A checksum of the whole entry.
    pub checksum: u32,
}

impl WriteDigest {
    pub fn is_deletion(&self) -> bool {
        self.created == 0
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(not(etcdops_reader), derive(serde::Deserialize))]
pub struct KeySample {
    /// Later writes are left out.
    pub revision: u64,
    /// The compact revision of the database. Writes that were overwritten up to there may be missing.
    pub compacted: u64,
    /// Every key that was changed after this revision is listed. 0: all keys are.
    pub complete_after: u64,
    /// The newest first.
    pub writes: Vec<WriteDigest>,
}

impl KeySample {
    /// The write that has the same place in the history as this one.
    pub fn find_counterpart(&self, write: &WriteDigest) -> Option<&WriteDigest> {
        let found = self.writes.binary_search_by(|own| (write.revision, write.sub).cmp(&(own.revision, own.sub)));
        found.ok().map(|at| &self.writes[at])
    }

    pub fn find_key(&self, key: u32) -> Option<&WriteDigest> {
        self.writes.iter().find(|write| write.key == key)
    }

    pub(super) fn read<S: ReadAt + ?Sized>(
        database: &Database<'_, S>,
        keys: &Bucket,
        revision: u64,
        compacted: u64,
    ) -> Result<Self, Damage> {
        let mut sample = Self { revision, compacted, ..Self::default() };
        let mut seen = HashSet::new();
        let mut scanned = 0;

        let end = Revision::first_of(revision.saturating_add(1)).encode();
        database.walk_bucket_backwards(keys, &end, &mut |position, entry| {
            let (Some(RevisionKey { revision: at, .. }), Some(stored)) =
                (RevisionKey::parse(position), KeyValue::decode(entry))
            else {
                return Err(Damage::file("the bucket `key` has an invalid entry"));
            };
            if sample.writes.len() == MAX_KEYS || scanned > MAX_SCANNED_BYTES {
                sample.complete_after = at.main;
                return Ok(ControlFlow::Break(()));
            }

            scanned += entry.len();
            // The entry that raises the revision in a restore has no key.
            if !stored.key.is_empty() && !seen.contains(stored.key) {
                seen.insert(stored.key.to_vec());
                sample.writes.push(WriteDigest {
                    revision: at.main,
                    sub: at.sub,
                    key: crc::append(0, stored.key),
                    created: stored.created,
                    version: stored.version,
                    checksum: crc::append(0, entry),
                });
            }
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(sample)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::etcd_files::bolt::Writer;
    use crate::etcd_files::summary::read_samples;

    /// The sample of a history that is the same in all tests, with one key for each write.
    pub(crate) fn samples_up_to(revision: u64) -> Vec<KeySample> {
        let write = |revision| WriteDigest { revision, created: revision, ..WriteDigest::default() };
        vec![KeySample {
            revision,
            writes: (2..=revision).rev().take(MAX_KEYS).map(write).collect(),
            ..KeySample::default()
        }]
    }

    /// Samples a database whose writes begin at revision 2, and go to `keys` keys in turn.
    fn sample(count: u64, keys: u64, value: &[u8], revision: u64) -> KeySample {
        let mut writer = Writer::new(tempfile::tempfile().unwrap()).unwrap();
        for modified in 2..count + 2 {
            let key = (modified % keys).to_string();
            let stored = KeyValue { key: key.as_bytes(), created: 2, modified, version: 1, value, lease: 0 };
            writer.put(&Revision::first_of(modified).encode(), &stored.encode()).unwrap();
        }
        writer.end_bucket(b"key").unwrap();
        writer.end_bucket(b"meta").unwrap();
        read_samples(&writer.finish().unwrap(), &[revision]).unwrap().remove(0)
    }

    #[test]
    fn an_old_revision_has_the_same_sample_after_any_number_of_writes() {
        for later in [0, 1, 30_000] {
            assert_eq!(sample(500 + later, 300, b"x", 501), sample(500, 300, b"x", 501));
        }
    }

    #[test]
    fn a_sample_that_hits_a_limit_records_the_revision() {
        let limit = MAX_KEYS as u64;
        assert_eq!(sample(limit, limit, b"x", limit + 1).complete_after, 0);
        assert_eq!(sample(limit + 1, limit + 1, b"x", limit + 2).complete_after, 2);

        let large = vec![0; MAX_SCANNED_BYTES / 8];
        assert_eq!(sample(8, 1, &large, 9).complete_after, 0);
        assert_eq!(sample(9, 1, &large, 10).complete_after, 2);
    }

    #[test]
    fn the_checksum_covers_the_middle_of_a_large_value() {
        let mut changed = [0; 4000];
        changed[2000] = 1;
        assert_ne!(sample(1, 1, &changed, 2), sample(1, 1, &[0; 4000], 2));
    }
}
