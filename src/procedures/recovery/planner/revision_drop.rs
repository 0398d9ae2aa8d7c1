//! A cluster that serves without its former data: its members started again with empty disks, or it was restored. The old data may still exist.

use super::Findings;
use crate::cluster::host::ClusterConfig;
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
        let recorded = record.and_then(|record| record.revision).unwrap_or_default();
        // After a rollback the cluster writes a log of its own, which may be longer than that of a stopped member.
        let is_ahead =
            |data_dir: &DataDirState| data_dir.committed() > index || !data_dir.running && data_dir.revision > now;
        let superseded = self.superseded(cluster);
        let current =
            self.find_unused_data_dirs(None).filter(|(host, _)| superseded.iter().all(|(old, _)| old != host));
        let further = current.filter(|(_, data_dir)| data_dir.cluster == observed.cluster_id && is_ahead(data_dir));
        let on_disk = further.map(|(_, data_dir)| data_dir.revision_after_replay()).max().unwrap_or_default();
        let highest = recorded.max(on_disk);
        (highest > now).then_some(RevisionDrop { now, highest })
    }

    /// Data directories that the cluster does not use: etcd is stopped, or runs without taking part in the cluster.
    ///
    /// After a drop, this includes a follower that still serves the revision that the leader has lost.
    pub(super) fn find_unused_data_dirs(
        &self,
        fallen: Option<RevisionDrop>,
    ) -> impl Iterator<Item = (&str, &DataDirState)> {
        let serves = move |host: &str| {
            let revision = self.evidence.observed.on_host(host).and_then(|state| state.revision);
            revision.is_some_and(|revision| fallen.is_none_or(|fallen| revision < fallen.highest))
        };
        let read = self.data_dirs.iter().filter_map(|(host, data_dir)| Some((host.as_str(), data_dir.as_ref().ok()?)));
        read.filter(move |(host, data_dir)| {
            data_dir.has_data && (!(data_dir.running && serves(host)) || self.is_past_log(data_dir))
        })
    }

    /// Members that have lost their WAL can bootstrap a new log next to their old database. They then skip all writes
    /// until that log has passed the database.
    pub(super) fn has_restarted_log(&self) -> bool {
        self.data_dirs.iter().any(|(_, data_dir)| data_dir.as_ref().is_ok_and(|data_dir| self.is_past_log(data_dir)))
    }

    fn is_past_log(&self, data_dir: &DataDirState) -> bool {
        let observed = &self.evidence.observed;
        let is_past = |index: u64| data_dir.consistent_index > index.max(data_dir.last_index);
        let leader = observed.leader.and_then(|id| observed.by_id(id)?.raft_index);
        data_dir.running
            && !data_dir.is_intact()
            && data_dir.cluster == observed.cluster_id
            && leader.is_some_and(is_past)
            && data_dir
                .member
                .and_then(|id| observed.by_id(id)?.raft_index)
                .is_some_and(|own| own <= data_dir.last_index + 1)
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
