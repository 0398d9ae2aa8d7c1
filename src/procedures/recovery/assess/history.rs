//! What is known about a cluster apart from the data on its hosts.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::backups::{BackupCandidate, BackupRevision, BackupStanding};
use crate::backup_list::BackupList;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::{AcceptedState, LastKnownState};
use crate::op::data_dir::SetAsideData;

/// The last observed state of a cluster, and its backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The ID of the cluster that was last observed.
    pub(super) last_cluster: Option<Id>,
    pub(super) last_revision: u64,
    /// The IDs of the clusters that were observed before that one.
    earlier_clusters: Vec<Id>,
    /// A revision that the present cluster is known to have reached.
    reached: u64,
    pub(super) backups: Vec<BackupRevision>,
    /// The hosts that runs have left behind, with their members at that time.
    pub(super) retired: BTreeMap<String, Vec<Id>>,
    accepted: Option<AcceptedState>,
}

impl History {
    /// Uses only the last observed state.
    pub fn of(known: &LastKnownState) -> Self {
        Self {
            last_cluster: known.cluster_id,
            last_revision: known.revision,
            earlier_clusters: known.earlier.clusters.clone(),
            retired: known.placement.retired.clone(),
            accepted: known.accepted,
            ..Self::default()
        }
    }

    /// Uses the last observed state and the backup store.
    pub fn with_store(cluster: &ClusterConfig, known: &LastKnownState, store: &BackupList, now: Timestamp) -> Self {
        let candidates = BackupCandidate::all(store, cluster, known, now);
        let others = BackupRevision::newest_of_each_cluster(store, known, now);
        Self::of(known).with_backups(candidates.iter().map(BackupCandidate::revision).chain(others))
    }

    /// The history as a plan passes it to a guard: a revision that an earlier assessment has derived from all sources.
    pub fn summarized(last_cluster: Option<Id>, reached: u64) -> Self {
        Self { last_cluster, reached, ..Self::default() }
    }

    /// Adds what these backups show.
    #[must_use]
    pub fn with_backups(mut self, backups: impl IntoIterator<Item = BackupRevision>) -> Self {
        self.backups.extend(backups);
        self
    }

    /// Counts the data that a recovery has left behind again, because it may complete the quorum of the old data.
    #[must_use]
    pub fn for_put_back(self) -> Self {
        Self { retired: BTreeMap::new(), ..self }
    }

    /// Counts the data that a recovery has left behind on these hosts, because it is about to serve again.
    pub(super) fn for_start_of(mut self, hosts: &[String]) -> Self {
        self.retired.retain(|host, _| !hosts.contains(host));
        self
    }

    /// Whether `later` is the last observed cluster, and has taken the place of `earlier`. The order is unknown if the
    /// cluster has ever returned to that ID.
    pub(super) fn has_replaced(&self, later: Id, earlier: Id) -> bool {
        let is_current = self.last_cluster == Some(later) && !self.earlier_clusters.contains(&later);
        is_current && self.earlier_clusters.contains(&earlier)
    }

    /// The highest revision that certainly belongs to the present cluster.
    pub(super) fn current_revision(&self) -> u64 {
        let current = self.backups.iter().filter(|backup| backup.standing == BackupStanding::Current);
        current.map(|backup| backup.revision).fold(self.reached, u64::max)
    }

    /// Whether the operator has given up the writes of this directory.
    pub(super) fn has_abandoned(&self, old: &SetAsideData) -> bool {
        let modified = Timestamp::from_second(old.modified).unwrap_or(Timestamp::MAX);
        self.accepted.is_some_and(|state| state.abandons(old.cluster, modified, old.revision))
    }

    /// The revision of the newest backup with this cluster ID.
    pub(super) fn backup_revision(&self, cluster: Id) -> u64 {
        self.backups_of(Some(cluster)).map(|backup| backup.revision).max().unwrap_or_default()
    }

    /// The backups with this cluster ID, except for doubted ones and those from before a rollback or a new bootstrap.
    pub(super) fn backups_of(&self, cluster: Option<Id>) -> impl Iterator<Item = &BackupRevision> {
        self.backups.iter().filter(move |backup| {
            backup.cluster == cluster && matches!(backup.standing, BackupStanding::Current | BackupStanding::Other)
        })
    }
}
