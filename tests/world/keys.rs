//! Simulates restoring single keys from a backup. Each client write has its own key.

use std::collections::BTreeSet;

use super::World;
use super::data::Change;
use super::machine::refused;
use super::state::State;
use etcdops::op::keys::{CompareKeys, KeysCompared, KeysRestored, RestoreKeys};
use etcdops::op::{BackupStoreResponse, CallError, EtcdOp, Fault};

impl State {
    /// The keys of a backup that the member does not have.
    fn missing(&self, backup: &str, host: usize) -> Option<Vec<u64>> {
        let stored = self.backups.iter().find(|stored| stored.manifest.name == backup)?;
        let snapshot = self.snapshots.get(&stored.manifest.sha256)?;
        let process = self.hosts[host].process.as_ref()?;
        let writes = &self.data_dirs[process.data].applied.writes;
        let missing = snapshot.writes.iter().copied();
        Some(missing.filter(|number| writes.binary_search(number).is_err()).collect())
    }

    fn open_keys(&mut self, backup: &str, endpoint: &str) -> Result<(usize, Vec<u64>), CallError> {
        let what = "read keys";
        self.rpc(endpoint, &EtcdOp::LinearizableRead)?;
        let host = self.serving_host(endpoint, what)?;
        let missing = self.missing(backup, host);
        let missing = missing.ok_or_else(|| refused(Fault::Missing, what, "the library", "there is no such backup"))?;
        Ok((host, missing))
    }

    pub(super) fn compare_keys(&mut self, compare: &CompareKeys) -> Result<BackupStoreResponse, CallError> {
        let (host, missing) = self.open_keys(&compare.backup, &compare.endpoint)?;
        let process = self.hosts[host].process.as_ref();
        let revision = process.map_or(0, |process| self.data_dirs[process.data].applied.revision());
        // Some of them count as overwritten, so that a plan takes a backup first.
        let changed = missing.len() as u64 / 2;
        Ok(BackupStoreResponse::KeysCompared(Box::new(KeysCompared {
            revision,
            added: missing.len() as u64 - changed,
            changed,
            // The backup also has a key that no simulated client has written.
            in_backup: missing.len() as u64 + 1,
            unchanged: 1,
            list_digest: format!("{missing:?}"),
            ..KeysCompared::default()
        })))
    }

    /// Uses one transaction for each key, so quorum can be lost between two keys.
    pub(super) fn restore_keys(&mut self, restore: &RestoreKeys) -> Result<BackupStoreResponse, CallError> {
        let (host, missing) = self.open_keys(&restore.backup, &restore.endpoint)?;
        for number in &missing {
            if !self.propose(host, Change::Restore(*number)) {
                let reason = "etcdserver: request timed out";
                return Err(CallError::new(Fault::Timeout, "write keys", &restore.endpoint, reason));
            }
        }
        self.settle();
        Ok(BackupStoreResponse::KeysRestored(KeysRestored { written: missing.len() as u64, ..KeysRestored::default() }))
    }
}

impl World {
    /// Writes `count` keys, takes a backup, and deletes the keys.
    pub fn lose_keys(&self, count: usize, backup: &str) {
        let first = self.state().next_write + 1;
        let written = (0..count).filter(|_| self.write()).count();
        assert_eq!(written, count, "a write was rejected");
        self.take_backup(backup);

        let mut state = self.state();
        let last = state.next_write;
        let leads = |host: &usize| state.hosts[*host].process.as_ref().is_some_and(|process| process.leads);
        let leader = (0..state.hosts.len()).find(leads).unwrap_or_default();
        for number in first..=last {
            state.propose(leader, Change::Delete(number));
        }

        state.acknowledged.retain(|(number, _)| *number < first);
        state.settle();
    }

    /// Deletes the keys of these writes, if the host's member is the leader.
    pub fn delete_on_leader(&self, host: &str, writes: &BTreeSet<u64>) {
        self.with_host(host, |state, index| {
            if state.hosts[index].process.as_ref().is_some_and(|process| process.leads && process.joined) {
                for number in writes {
                    state.propose(index, Change::Delete(*number));
                }
            }
        });
    }

    /// The number of keys in this backup that the cluster does not have.
    pub fn missing_keys(&self, backup: &str) -> usize {
        let state = self.state();
        let leads = |host: &usize| state.hosts[*host].process.as_ref().is_some_and(|process| process.leads);
        let leader = (0..state.hosts.len()).find(leads);
        let missing = leader.and_then(|leader| state.missing(backup, leader));
        missing.map_or(usize::MAX, |missing| missing.len())
    }
}
