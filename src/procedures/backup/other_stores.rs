//! Compares a cluster's backups with those that another inventory knows. Pure.

use jiff::Timestamp;

use crate::backup_list::{BackupList, Lineage, StoredBackup};
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::LastKnownState;

/// Whether two inventory entries have an address in common.
pub fn is_same_cluster(own: &ClusterConfig, other: &ClusterConfig) -> bool {
    // Through SSH, every cluster has its own loopback address.
    let identifies = |url: &str| own.name == other.name || parse_url(url).is_some_and(|address| !address.is_local());
    own.endpoints.iter().any(|url| other.endpoints.contains(url) && identifies(url))
        || own.discovery.is_some() && own.discovery == other.discovery
}

/// The backups that one inventory entry knows.
#[derive(Clone, Copy)]
pub struct KnownBackups<'a> {
    pub cluster: &'a ClusterConfig,
    pub backup_list: &'a BackupList,
}

/// The backup that a restore would select from `other`, if it is of the same cluster and newer than that from `own`.
pub fn find_newer<'a>(
    own: KnownBackups<'_>,
    other: KnownBackups<'a>,
    known: &LastKnownState,
    now: Timestamp,
) -> Option<&'a StoredBackup> {
    let selected = own.backup_list.default_for_restore(&Lineage::of(own.backup_list, own.cluster, known), now);
    let cluster_id = known.cluster_id.or_else(|| selected?.manifest.source.cluster_id);
    let is_same_entry = is_same_cluster(own.cluster, other.cluster);

    let candidate = if cluster_id.is_some() {
        // The addresses of an unrelated entry must not make its backups count as this cluster's.
        let addresses = if is_same_entry { other.cluster } else { own.cluster };
        let cluster = ClusterConfig { name: other.cluster.name.clone(), ..addresses.clone() };
        let both = BackupList {
            backups: [&own.backup_list.backups[..], &other.backup_list.backups].concat(),
            broken: Vec::new(),
        };
        let lineage = Lineage::of(&both, &cluster, &LastKnownState { cluster_id, ..known.clone() });
        let newest = other.backup_list.default_for_restore(&lineage, now);
        newest.filter(|backup| is_same_entry || backup.manifest.source.cluster_id.is_some())?
    } else {
        other
            .backup_list
            .default_for_restore(None, now)
            .filter(|_| is_same_entry || own.cluster.name == other.cluster.name)?
    };

    let is_newer = selected.is_none_or(|selected| candidate.manifest.is_newer_than(&selected.manifest));
    let is_known = own.backup_list.find(&candidate.manifest.name).is_some_and(|same| same.manifest.is_good());
    (is_newer && !is_known).then_some(candidate)
}
