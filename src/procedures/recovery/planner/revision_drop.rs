//! A cluster that serves without its former data: its members started again with empty disks, or it was restored. The
//! old data may still exist.

use super::Findings;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::observe::record::LastKnown;
use crate::op::data_dir::DataDirState;

/// The size of the loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionDrop {
    pub now: u64,
    pub highest: u64,
}

impl Findings {
    /// The cluster is serving, but an earlier observation or a stopped member's data has a higher revision.
    pub fn revision_drop(&self, cluster: &ClusterConfig, record: Option<&LastKnown>) -> Option<RevisionDrop> {
        let observed = &self.evidence.observed;
        let leader = observed.by_id(observed.leader?)?;
        let now = leader.revision?;
        let index = leader.raft_index?;
        if !observed.quorum_verified {
            return None;
        }

        let record = record.filter(|record| record.cluster_id == observed.cluster_id);
        let mut highest = record.and_then(|record| record.revision).unwrap_or_default();

        let superseded = self.superseded(cluster);
        for (host, data_dir) in self.find_unused_data_dirs(None) {
            let is_superseded = superseded.iter().any(|(old, _)| old == host);
            if is_superseded || data_dir.cluster != observed.cluster_id {
                continue;
            }

            // After a rollback the cluster writes a log of its own, which may be longer than that of a stopped member.
            let has_later_entries = data_dir.committed() > index;
            let has_later_revision = !data_dir.running && data_dir.revision > now;
            if has_later_entries || has_later_revision {
                highest = highest.max(data_dir.revision_after_replay());
            }
        }

        (highest > now).then_some(RevisionDrop { now, highest })
    }

    /// Data directories that the cluster does not use: etcd is stopped, or runs without taking part in the cluster.
    ///
    /// After a drop, this includes a follower that still serves the revision that the leader has lost.
    pub(super) fn find_unused_data_dirs(
        &self,
        revision_drop: Option<RevisionDrop>,
    ) -> impl Iterator<Item = (&str, &DataDirState)> {
        self.readable_data_dirs()
            .filter(move |(host, data_dir)| data_dir.has_data && !self.is_in_use(host, data_dir, revision_drop))
    }

    fn is_in_use(&self, host: &str, data_dir: &DataDirState, revision_drop: Option<RevisionDrop>) -> bool {
        let Some(served) = self.evidence.observed.on_host(host).and_then(|state| state.revision) else { return false };

        let serves_lost_revision = revision_drop.is_some_and(|lost| served >= lost.highest);
        data_dir.running && !serves_lost_revision && !self.is_past_log(data_dir)
    }

    /// Members that have lost their WAL can bootstrap a new log next to their old database. They then skip all writes
    /// until that log has passed the database.
    pub(super) fn has_restarted_log(&self) -> bool {
        self.readable_data_dirs().any(|(_, data_dir)| self.is_past_log(data_dir))
    }

    /// Whether the database of a running member is ahead of both its own log and that of the leader.
    fn is_past_log(&self, data_dir: &DataDirState) -> bool {
        let observed = &self.evidence.observed;
        if !data_dir.running || data_dir.is_intact() || data_dir.cluster != observed.cluster_id {
            return false;
        }

        let raft_index_of = |member: Option<Id>| observed.by_id(member?)?.raft_index;
        let (Some(leader_index), Some(own_index)) = (raft_index_of(observed.leader), raft_index_of(data_dir.member))
        else {
            return false;
        };

        let is_database_ahead = data_dir.consistent_index > leader_index.max(data_dir.last_index);
        let runs_on_this_log = own_index <= data_dir.last_index + 1;
        is_database_ahead && runs_on_this_log
    }

    /// The revision that a recovery must exceed: that of the leader, unless the cluster skips writes.
    pub(super) fn served_revision(&self) -> u64 {
        if self.has_restarted_log() {
            return 1;
        }

        let observed = &self.evidence.observed;
        let leader = observed.leader.and_then(|id| observed.by_id(id)?.revision);
        leader.or(observed.read_revision).unwrap_or_default()
    }
}
