//! The digests of the last revisions that have arrived.

use std::collections::VecDeque;

use crate::backup_list::follower::Tail;
use crate::etcd_files::changes::Change;

/// Two histories can end with the same write, but hardly with this many. All must be uncompacted to be compared.
pub(super) const LENGTH: u64 = 32;

#[derive(Default)]
pub(super) struct RecentRevisions(VecDeque<(u64, blake3::Hash)>);

impl RecentRevisions {
    pub(super) fn push(&mut self, change: &Change) {
        let mut hasher = blake3::Hasher::new();
        for (key, value) in change.entries() {
            hasher.update(&key.encode()).update(value);
        }

        if self.0.len() as u64 == LENGTH {
            self.0.pop_front();
        }
        self.0.push_back((change.revision, hasher.finalize()));
    }

    /// Only one digest of all revisions is stored, because a short value could be guessed from its own.
    pub(super) fn to_tail(&self) -> Option<Tail> {
        let mut hasher = blake3::Hasher::new();
        for (_, digest) in &self.0 {
            hasher.update(digest.as_bytes());
        }
        Some(Tail { first: self.0.front()?.0, last: self.0.back()?.0, digest: hasher.finalize().to_hex().to_string() })
    }
}
