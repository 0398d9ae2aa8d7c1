//! The backups that matter for a recovery, and what their revisions say about the cluster.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::{BackupList, Lineage, StoredBackup};
use crate::op::DataDirState;
use crate::procedures::backup::choice::{ClusterIdentity, doubt};

/// How a backup relates to the present cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupStanding {
    /// It is the newest backup of the present cluster.
    Current,
    /// It was taken before the cluster was bootstrapped again or rolled back under the same ID. Its revision does not count as seen, because the
    /// operator may have accepted that loss.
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
    /// Set if a WAL can be replayed onto it.
    pub base: Option<BackupBase>,
}

/// What the preview of a replay needs to know about a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupBase {
    index: u64,
    size: u64,
    has_auth: bool,
    has_kubernetes: bool,
    has_leases: bool,
}

impl BackupRevision {
    /// A backup that is not among the candidates.
    pub fn other(backup: &StoredBackup, known: &LastKnownState) -> Self {
        let manifest = &backup.manifest;
        let revision = manifest.content.store_revision();
        let is_abandoned =
            known.accepted.is_some_and(|state| state.abandons(manifest.source.cluster_id, manifest.taken, revision));

        Self {
            cluster: manifest.source.cluster_id,
            revision,
            standing: if is_abandoned { BackupStanding::Earlier } else { BackupStanding::Other },
            base: manifest.replay_index().map(|index| BackupBase {
                index,
                size: manifest.content.database_size,
                has_auth: manifest.content.auth,
                has_kubernetes: manifest.client_data().kubernetes,
                has_leases: manifest.client_data().leased,
            }),
        }
    }

    /// If no WAL can be replayed onto the newest, such as the result of a replay, this includes the last one that allows it.
    pub(super) fn newest_of_each_cluster(store: &BackupList, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let ids: BTreeSet<Id> = store.backups.iter().filter_map(|backup| backup.manifest.source.cluster_id).collect();
        let newest = ids.into_iter().filter_map(|id| store.newest_of_any_form(Some(id), now));

        let mut found = Vec::new();
        for newest in newest.map(|backup| Self::other(backup, known)) {
            found.push(newest);
            if newest.base.is_none() {
                found.extend(store.backups.iter().map(|backup| Self::other(backup, known)).find(|earlier| {
                    earlier.base.is_some() && earlier.cluster == newest.cluster && earlier.revision <= newest.revision
                }));
            }
        }
        found
    }

    pub(super) fn to_replay_base(self) -> Option<DataDirState> {
        let base = self.base?;
        Some(DataDirState {
            consistent_index: base.index,
            db_size: base.size,
            auth_enabled: base.has_auth,
            kubernetes: base.has_kubernetes,
            leased: Leased { unread: base.has_leases, ..Leased::default() },
            ..DataDirState::from_database(self.cluster, self.revision, Vec::new())
        })
    }
}

/// A verified backup that a recovery offers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupCandidate<'a> {
    pub kept: &'a StoredBackup,
    /// Why it may belong to another cluster.
    pub doubt: Option<String>,
    revision: BackupRevision,
}

impl<'a> BackupCandidate<'a> {
    /// The newest backup with v2 data, if there is one, and the newest snapshot of this cluster under any of its IDs. If the cluster has none, the
    /// newest of all. If the cluster may have been rolled back or bootstrapped again, also the last one and the one that goes furthest.
    pub fn all(store: &'a BackupList, cluster: &ClusterConfig, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let urls: Vec<String> = known.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let ids: Vec<Id> = known.members.iter().map(|member| member.id).collect();
        let lineage = Lineage::of(store, cluster, known);
        let identity =
            ClusterIdentity { id: known.cluster_id, peer_urls: &urls, members: &ids, lineage: Some(&lineage) };
        let find_newest =
            |lineage: &Lineage| store.newest_of_any_form(lineage, now).or_else(|| store.newest_of_any_form(None, now));
        let newest = find_newest(&lineage);
        let last = find_newest(&Lineage::of(store, cluster, &LastKnownState { revision: 0, ..known.clone() }));
        let revision = |kept: &StoredBackup| kept.manifest.content.store_revision();
        let same_id = newest.and_then(|newest| newest.manifest.source.cluster_id);
        let furthest = [known.cluster_id, same_id].into_iter().flatten().filter_map(|id| store.furthest(Some(id), now));
        let furthest =
            furthest.filter(|kept| kept.manifest.source.cluster_id.is_some()).max_by_key(|kept| revision(kept));
        let earlier = furthest.filter(|kept| last.is_some_and(|last| revision(kept) > revision(last)));
        let candidate = |kept: &'a StoredBackup| {
            // The revision of a backup from before a restore says nothing about the present cluster.
            let is_present = doubt(&kept.manifest, cluster, ClusterIdentity { lineage: None, ..identity }).is_none();
            let mut revision = BackupRevision::other(kept, known);
            if earlier == Some(kept) {
                revision.standing = BackupStanding::Earlier;
            } else if is_present && revision.standing == BackupStanding::Other {
                revision.standing = BackupStanding::Current;
            }
            Self { kept, doubt: doubt(&kept.manifest, cluster, identity), revision }
        };

        let mut offered = Vec::new();
        for backup in [store.newest_v2(&lineage, now), newest, last, earlier].into_iter().flatten() {
            if !offered.contains(&backup) {
                offered.push(backup);
            }
        }
        offered.into_iter().map(candidate).collect()
    }

    pub fn revision(&self) -> BackupRevision {
        self.revision
    }
}
