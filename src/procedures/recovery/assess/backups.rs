//! The backups that matter for a recovery, and what their revisions say about the cluster.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::observed::Remembered;
use crate::etcd_files::{Shelf, StoredBackup};
use crate::procedures::backup::choice::{ClusterIdentity, doubt};

/// How a backup relates to the present cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupStanding {
    /// It is the newest backup of the present cluster.
    Current,
    /// It was taken before the cluster was bootstrapped again under the same ID. Its revision does not count as seen, because the operator may
    /// have accepted that loss.
    Earlier,
    /// It is an older backup, or it may belong to another cluster.
    Other,
}

/// How far a backup goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupRevision {
    pub cluster: Option<Id>,
    pub revision: u64,
    pub standing: BackupStanding,
}

impl BackupRevision {
    /// A backup that is not among the candidates.
    pub fn other(kept: &StoredBackup) -> Self {
        Self {
            cluster: kept.manifest.source.cluster_id,
            revision: kept.manifest.content.store_revision(),
            standing: BackupStanding::Other,
        }
    }

    pub(super) fn newest_of_each_cluster(store: &Shelf, now: Timestamp) -> Vec<Self> {
        let ids: BTreeSet<Id> = store.backups.iter().filter_map(|kept| kept.manifest.source.cluster_id).collect();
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
    /// The newest backup with v2 data, if there is one, and the newest snapshot of this cluster. If the cluster has none, as after a restore, the
    /// newest of all. Also the one that goes furthest, if the newest was taken after the cluster was bootstrapped again without its data.
    pub fn all(store: &'a Shelf, cluster: &ClusterConfig, known: &Remembered, now: Timestamp) -> Vec<Self> {
        let urls: Vec<String> = known.members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let ids: Vec<Id> = known.members.iter().map(|member| member.id).collect();
        let identity = ClusterIdentity { id: known.cluster_id, peer_urls: &urls, members: &ids };
        let newest = store.newest_of_any_form(known.cluster_id, now).or_else(|| store.newest_of_any_form(None, now));
        let revision = |kept: &StoredBackup| kept.manifest.content.store_revision();
        let furthest = newest.and_then(|newest| store.furthest(Some(newest.manifest.source.cluster_id?), now));
        let earlier = furthest.filter(|kept| newest.is_some_and(|newest| revision(kept) > revision(newest)));
        let candidate = |kept: &'a StoredBackup| {
            let doubt = doubt(&kept.manifest, cluster, identity);
            let standing = match doubt {
                _ if earlier == Some(kept) => BackupStanding::Earlier,
                None => BackupStanding::Current,
                Some(_) => BackupStanding::Other,
            };
            Self { kept, doubt, standing }
        };
        [store.newest_v2(known.cluster_id, now), newest, earlier].into_iter().flatten().map(candidate).collect()
    }

    pub fn revision(&self) -> BackupRevision {
        BackupRevision { standing: self.standing, ..BackupRevision::other(self.kept) }
    }
}
