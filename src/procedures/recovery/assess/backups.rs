//! The backups that matter for a recovery, and what their revisions say about the cluster.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::{BackupList, Lineage, StoredBackup};
use crate::procedures::backup::choice::{ClusterIdentity, doubt};

/// How a backup relates to the present cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupStanding {
    /// It is the newest backup of the present cluster.
    Current,
    /// It was taken before the cluster was bootstrapped again under the same ID. Its revision does not count as seen, because the operator may
    /// have accepted that loss.
    Earlier,
    /// It is an older backup, is from before a restore, or may belong to another cluster.
    Other,
}

/// How far a backup goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupRevision {
    pub cluster: Option<Id>,
    pub revision: u64,
    pub standing: BackupStanding,
    /// The raft index from which a WAL can be replayed onto it.
    pub replay_index: Option<u64>,
}

impl BackupRevision {
    /// A backup that is not among the candidates.
    pub fn other(backup: &StoredBackup) -> Self {
        Self {
            cluster: backup.manifest.source.cluster_id,
            revision: backup.manifest.content.store_revision(),
            standing: BackupStanding::Other,
            replay_index: backup.manifest.replay_index(),
        }
    }

    pub(super) fn newest_of_each_cluster(store: &BackupList, now: Timestamp) -> Vec<Self> {
        let ids: BTreeSet<Id> = store.backups.iter().filter_map(|backup| backup.manifest.source.cluster_id).collect();
        ids.into_iter().filter_map(|id| store.newest_of_any_form(Some(id), now)).map(Self::other).collect()
    }
}

/// A verified backup that a recovery offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCandidate<'a> {
    pub kept: &'a StoredBackup,
    /// Why it may belong to another cluster.
    pub doubt: Option<String>,
    pub standing: BackupStanding,
}

impl<'a> BackupCandidate<'a> {
    /// The newest backup with v2 data, if there is one, and the newest snapshot of this cluster under any of its IDs. If the cluster has none, the
    /// newest of all. Also the one that goes furthest, if the newest was taken after the cluster was bootstrapped again without its data.
    pub fn all(store: &'a BackupList, cluster: &ClusterConfig, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let urls: Vec<String> = known.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let ids: Vec<Id> = known.members.iter().map(|member| member.id).collect();
        let lineage = Lineage::of(store, cluster, known);
        let identity =
            ClusterIdentity { id: known.cluster_id, peer_urls: &urls, members: &ids, lineage: Some(&lineage) };
        let newest = store.newest_of_any_form(&lineage, now).or_else(|| store.newest_of_any_form(None, now));
        let revision = |kept: &StoredBackup| kept.manifest.content.store_revision();
        let same_id = newest.and_then(|newest| newest.manifest.source.cluster_id);
        let furthest = [known.cluster_id, same_id].into_iter().flatten().filter_map(|id| store.furthest(Some(id), now));
        let furthest =
            furthest.filter(|kept| kept.manifest.source.cluster_id.is_some()).max_by_key(|kept| revision(kept));
        let earlier = furthest.filter(|kept| newest.is_some_and(|newest| revision(kept) > revision(newest)));
        let candidate = |kept: &'a StoredBackup| {
            // The revision of a backup from before a restore says nothing about the present cluster.
            let is_present = doubt(&kept.manifest, cluster, ClusterIdentity { lineage: None, ..identity }).is_none();
            let standing = if is_present { BackupStanding::Current } else { BackupStanding::Other };
            let standing = if earlier == Some(kept) { BackupStanding::Earlier } else { standing };
            Self { kept, doubt: doubt(&kept.manifest, cluster, identity), standing }
        };
        [store.newest_v2(&lineage, now), newest, earlier].into_iter().flatten().map(candidate).collect()
    }

    pub fn revision(&self) -> BackupRevision {
        BackupRevision { standing: self.standing, ..BackupRevision::other(self.kept) }
    }
}
