//! Simulates the part of the Raft log that is still in the WAL, and the IDs of its requests.

use etcdops::etcd_files::wal::{EntryId, WalSample};
use etcdops::op::{Fault, LookUpEntries};

use super::World;
use super::data::{Change, MemberData};
use super::disk::HostError;
use super::state::State;

impl World {
    /// Takes a Raft snapshot, and deletes the WAL segments before it.
    pub fn purge_wal(&self, host: &str) {
        self.with_host(host, |state, index| {
            let data = state.current_data(index).expect("the host has data");
            state.data_dirs[data].purge_wal();
        });
    }
}

impl State {
    pub(super) fn look_up_entries(&self, host: usize, op: &LookUpEntries) -> Result<Vec<EntryId>, HostError> {
        let data = self.hosts[host].files.get(&op.data_dir).and_then(|entry| entry.data);
        let data = data.ok_or_else(|| (Fault::Missing, format!("{} does not exist", op.data_dir)))?;
        if self.damaged.contains(&data) {
            return Err((Fault::InvalidResponse, "failed to read the WAL: crc mismatch".to_owned()));
        }

        Ok(self.data_dirs[data].list_wal_entries().filter(|entry| op.indexes.contains(&entry.index)).collect())
    }
}

impl MemberData {
    /// The segment with the last entry stays.
    pub(super) fn purge_wal(&mut self) {
        self.raft_snapshot = self.commit;
        self.sends_snapshot = true;
        self.purged = self.purged.max(self.commit.saturating_sub(1));
    }

    pub(super) fn sample_wal(&self) -> WalSample {
        let mut sample = WalSample::default();
        for entry in self.list_wal_entries().filter(|entry| entry.request != 0) {
            if sample.last_request.is_none_or(|last| last.term != entry.term) {
                sample.entries.push(entry);
            }
            sample.last_request = Some(entry);
        }
        sample
    }

    fn list_wal_entries(&self) -> impl Iterator<Item = EntryId> {
        self.entries.iter().zip(1..).skip(self.purged).map(|(entry, index)| {
            // The writes of term 1 stand for the database of a restore.
            let request = if entry.term == 1 { 0 } else { entry.change.request_id() };
            EntryId { term: entry.term, index, request }
        })
    }
}

impl Change {
    /// Writes and bursts have numbers that no other history uses. 0: it is not a request to the v3 store.
    fn request_id(&self) -> u64 {
        match self {
            Self::Write(number) => *number,
            Self::Burst(burst) => burst.id,
            Self::Delete(number) => (1 << 32) + number,
            Self::Restore(number) => (2 << 32) + number,
            Self::Revoke(id) => *id,
            _ => 0,
        }
    }
}
