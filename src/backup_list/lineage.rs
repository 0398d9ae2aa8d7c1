//! The IDs that a cluster has had. Every restore and every rebuild gives it a new one, and its earlier backups remain its own.

use std::collections::BTreeSet;

use super::BackupList;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{AcceptedState, LastKnownState};
use crate::etcd_files::manifest::{BackupMethod, Manifest};

/// Selects backups by the ID of their cluster.
pub trait ClusterFilter: Copy {
    fn includes(self, id: Id) -> bool;

    /// Whether the cluster was seen at the revision of this backup, and the operator has not abandoned those writes.
    fn has_reached(self, _backup: &Manifest) -> bool {
        false
    }

    /// Whether the operator has abandoned the last writes of this backup.
    fn has_abandoned(self, _backup: &Manifest) -> bool {
        false
    }
}

/// Exactly this ID. `None`: any ID.
impl ClusterFilter for Option<Id> {
    fn includes(self, id: Id) -> bool {
        self.is_none_or(|own| own == id)
    }
}

/// Any ID of the lineage. If the present ID is unknown, no backup can be ruled out.
impl ClusterFilter for &Lineage {
    fn includes(self, id: Id) -> bool {
        self.present.is_none() || self.clusters.contains(&id)
    }

    fn has_reached(self, backup: &Manifest) -> bool {
        let is_present = backup.source.cluster_id == self.present;
        is_present && backup.content.store_revision() <= self.revision && !self.has_abandoned(backup)
    }

    fn has_abandoned(self, backup: &Manifest) -> bool {
        // A file of another tool does not name its cluster.
        let id = backup.source.cluster_id.or(self.present);
        self.accepted.is_some_and(|state| state.abandons(id, backup.taken, backup.content.store_revision()))
    }
}

/// The cluster and member IDs of the inventory's cluster, now and earlier.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    present: Option<Id>,
    /// The highest revision that was seen under the present ID.
    revision: u64,
    accepted: Option<AcceptedState>,
    clusters: BTreeSet<Id>,
    members: BTreeSet<Id>,
}

impl Lineage {
    /// Collects the IDs under which the cluster was seen, under which it was backed up, and from which it was restored. The last two are in
    /// the backup store, so a machine without a record knows them too.
    pub fn of(store: &BackupList, cluster: &ClusterConfig, known: &LastKnownState) -> Self {
        let mut lineage = Self {
            present: known.cluster_id,
            revision: known.revision,
            accepted: known.accepted,
            clusters: known.earlier.clusters.iter().copied().chain(known.cluster_id).collect(),
            members: known
                .members
                .iter()
                .map(|member| member.id)
                .chain(known.earlier.members.iter().copied())
                .collect(),
        };

        let mut others: Vec<&Manifest> = store.backups.iter().map(|backup| &backup.manifest).collect();
        loop {
            let (own, rest): (Vec<_>, Vec<_>) = others.into_iter().partition(|manifest| {
                let mut ids = manifest.source.cluster_id.iter().chain(&manifest.restored_as);
                ids.any(|id| lineage.clusters.contains(id)) || was_taken_from(manifest, cluster, known)
            });
            if own.is_empty() {
                return lineage;
            }

            for manifest in own {
                lineage.clusters.extend(manifest.source.cluster_id);
                lineage.members.extend(manifest.content.members.iter().map(|member| member.id));
            }
            others = rest;
        }
    }

    /// Whether one of these is or was a member.
    pub fn has_any_member(&self, members: &[Member]) -> bool {
        members.iter().any(|member| self.members.contains(&member.id))
    }
}

/// Whether etcdops took the backup under this cluster's name, from members at this cluster's addresses. The name alone is not enough,
/// because two inventories may use the same name and backup store.
fn was_taken_from(manifest: &Manifest, cluster: &ClusterConfig, known: &LastKnownState) -> bool {
    let configured = cluster.hosts.iter().filter_map(|host| host.peer_url.as_ref());
    let urls: Vec<&String> = configured.chain(known.members.iter().flat_map(|member| &member.peer_urls)).collect();
    let is_own = |member: &Member| {
        member.peer_urls.iter().any(|url| urls.contains(&url))
            || urls.is_empty() && cluster.host_of_member(member).is_some()
    };
    manifest.how != BackupMethod::Added
        && manifest.cluster == cluster.name
        && manifest.content.members.iter().any(is_own)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup_list::StoredBackup;
    use crate::backup_list::samples::sample;
    use crate::cluster::inventory::ClusterEntry;

    fn member(id: u64, host: &str) -> Member {
        let peer_urls = vec![format!("http://{host}:2380")];
        Member { id: Id(id), name: "etcd-1".to_owned(), peer_urls, client_urls: Vec::new(), learner: false }
    }

    fn backup(id: u64, host: &str) -> StoredBackup {
        let mut backup = sample("b", Timestamp::UNIX_EPOCH);
        backup.manifest.source.cluster_id = Some(Id(id));
        backup.manifest.content.members = vec![member(id * 10, host)];
        backup
    }

    /// The cluster now has ID 9 and runs on the host `here`.
    fn lineage(backups: Vec<StoredBackup>) -> Lineage {
        let known =
            LastKnownState { cluster_id: Some(Id(9)), members: vec![member(90, "here")], ..LastKnownState::default() };
        Lineage::of(&BackupList { backups, broken: Vec::new() }, &ClusterEntry::empty("c").config, &known)
    }

    #[test]
    fn a_backup_that_was_taken_from_these_hosts_is_own_under_any_id() {
        assert!(lineage(vec![backup(1, "here")]).includes(Id(1)));
        assert!(!lineage(vec![backup(1, "elsewhere")]).includes(Id(1)));
        let (mut added, mut renamed) = (backup(1, "here"), backup(2, "here"));
        added.manifest.how = BackupMethod::Added;
        renamed.manifest.cluster = "staging".to_owned();
        let found = lineage(vec![added, renamed]);
        assert!(!found.includes(Id(1)) && !found.includes(Id(2)));
    }

    #[test]
    fn restores_on_other_hosts_are_followed_back() {
        let (mut first, mut second) = (backup(1, "old"), backup(2, "newer"));
        first.manifest.restored_as = vec![Id(2)];
        second.manifest.restored_as = vec![Id(9)];
        let found = lineage(vec![first, second, backup(3, "elsewhere")]);
        assert!(found.includes(Id(1)) && found.includes(Id(2)) && !found.includes(Id(3)));
        assert!(found.has_any_member(&[member(10, "old")]));
    }
}
