//! Warnings about a backup before it is chosen: it may belong to another cluster, or may have been taken after data was lost.

use crate::base::clock::rfc3339;
use crate::base::humanize::format_count;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};

use crate::backup_list::lineage::{ClusterFilter, Lineage};
use crate::backup_list::{BackupList, StoredBackup};
use crate::etcd_files::manifest::Manifest;

/// What is known about the cluster to which a backup should belong.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterIdentity<'a> {
    pub id: Option<Id>,
    pub peer_urls: &'a [String],
    /// IDs of its members. A restore changes them.
    pub members: &'a [Id],
    /// The IDs from before restores and rebuilds.
    pub lineage: Option<&'a Lineage>,
}

/// The reason to doubt that a backup belongs to this cluster. Either its cluster ID is not in the lineage; or it has none, and its
/// members are unknown to the inventory and the peer URLs, or none of them has ever been a member.
pub fn doubt(manifest: &Manifest, cluster: &ClusterConfig, whose: ClusterIdentity<'_>) -> Option<String> {
    let name = &manifest.name;
    if let Some(own) = manifest.source.cluster_id {
        let is_earlier = whose.lineage.is_some_and(|lineage| lineage.includes(own));
        let wanted = whose.id.filter(|wanted| *wanted != own && !is_earlier)?;
        return Some(format!(
            "backup {name} is of cluster {own} ({}), not {wanted} or a known predecessor",
            manifest.cluster
        ));
    }

    let members = &manifest.content.members;
    if whose.lineage.is_some_and(|lineage| lineage.has_any_member(members)) {
        return None;
    }

    let is_known_url = |url: &String| {
        cluster.hosts.iter().any(|host| host.peer_url.as_ref() == Some(url)) || whose.peer_urls.contains(url)
    };
    let has_known_member =
        members.iter().any(|member| cluster.host(&member.name).is_some() || member.peer_urls.iter().any(is_known_url));
    let is_member = |member: &Member| whose.members.contains(&member.id);
    if has_known_member && (whose.members.is_empty() || members.iter().any(is_member)) {
        return None;
    }

    let mut known: Vec<String> =
        members.iter().map(|member| format!("{} ({})", member.name, member.peer_urls.join(", "))).collect();
    known.sort();
    let reason = if known.is_empty() {
        "it names no member".to_owned()
    } else if has_known_member {
        format!("none of its member IDs is known in this cluster: {}", known.join(", "))
    } else {
        format!("this cluster knows none of its members: {}", known.join(", "))
    };
    Some(format!("backup {name} does not name its cluster, and {reason}"))
}

impl BackupList {
    /// A warning if a backup has over a fifth fewer keys than the verified one before it.
    pub fn key_loss_warning(&self, backup: &StoredBackup) -> Option<String> {
        let before = self.before(backup)?;
        let now = backup.manifest.content.keys;
        let then = before.manifest.content.keys;
        if u128::from(now) * 5 >= u128::from(then) * 4 {
            return None;
        }
        Some(format!(
            "it holds {}, and backup {} before it (taken {}) {}: more than a fifth is gone, possibly by accident",
            format_count(now, "key", "keys"),
            before.manifest.name,
            rfc3339(before.manifest.taken),
            format_count(then, "key", "keys")
        ))
    }

    /// The last verified backup of the same cluster that was taken before this one; the one that goes furthest, if this one goes less far: then
    /// the cluster began again without its data, and the last ones before are as empty.
    fn before(&self, backup: &StoredBackup) -> Option<&StoredBackup> {
        let own = backup.manifest.source.cluster_id;
        let is_older = |other: &StoredBackup| {
            other.manifest.source.cluster_id == own && backup.manifest.is_newer_than(&other.manifest)
        };
        let is_first = !self.backups.iter().any(is_older);
        let earlier = self.backups.iter().filter(|other| {
            // A cluster that was rebuilt without its data has a new ID and the same peer URLs.
            let is_rebuilt = is_first
                && other
                    .manifest
                    .content
                    .peer_urls()
                    .any(|url| backup.manifest.content.peer_urls().any(|own| own == url));
            let same = own.is_none() || other.manifest.source.cluster_id == own || is_rebuilt;
            same && other.manifest.is_good() && backup.manifest.is_newer_than(&other.manifest)
        });
        let reach = |backup: &StoredBackup| backup.manifest.content.store_revision();
        earlier.max_by_key(|other| (reach(other).saturating_sub(reach(backup)), other.manifest.taken))
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::backup_list::samples::sample;
    use crate::cluster::host::Host;

    fn holding(name: &str, second: i64, keys: u64) -> StoredBackup {
        let mut backup = sample(name, Timestamp::from_second(second).unwrap());
        backup.manifest.content.keys = keys;
        backup
    }

    fn member(name: &str, url: &str) -> Member {
        Member {
            id: Id(7),
            name: name.to_owned(),
            peer_urls: vec![url.to_owned()],
            client_urls: Vec::new(),
            learner: false,
        }
    }

    fn cluster() -> ClusterConfig {
        let hosts = (1..=3).map(|number| Host {
            peer_url: Some(format!("http://etcd-{number}:2380")),
            ..Host::named(&format!("etcd-{number}"))
        });
        ClusterConfig { hosts: hosts.collect(), ..crate::cluster::inventory::ClusterEntry::empty("c").config }
    }

    #[test]
    fn a_loss_of_more_than_a_fifth_of_the_keys_is_reported() {
        let told = |before: u64, now: u64| {
            let backup_list =
                BackupList { backups: vec![holding("new", 9, now), holding("old", 7, before)], broken: Vec::new() };
            assert_eq!(backup_list.key_loss_warning(&backup_list.backups[1]), None, "nothing is before it");
            backup_list.key_loss_warning(&backup_list.backups[0])
        };
        assert_eq!(told(100, 80), None);
        assert_eq!(told(0, 0), None);
        assert_eq!(told(80, 100), None);
        let message = told(1000, 799).unwrap();
        assert!(
            message.contains("799 keys, and backup old before it (taken 1970-01-01T00:00:07Z) 1,000 keys"),
            "{message}"
        );
    }

    #[test]
    fn an_empty_backup_is_compared_with_the_one_from_before_the_cluster_began_again() {
        let mut full = holding("full", 6, 1000);
        full.manifest.content.revision = 5000;
        let backup_list =
            BackupList { backups: vec![holding("new", 9, 0), holding("empty", 8, 0), full], broken: Vec::new() };
        let message = backup_list.key_loss_warning(&backup_list.backups[0]).unwrap();
        assert!(message.contains("backup full before it"), "{message}");
    }

    #[test]
    fn only_good_backups_of_the_same_cluster_are_compared() {
        let mut other = holding("other", 8, 1000);
        other.manifest.source.cluster_id = Some(Id(0x2b));
        let mut damaged = holding("damaged", 7, 1000);
        damaged.manifest.damage = Some("page 3".to_owned());
        let backup_list = BackupList {
            backups: vec![holding("new", 9, 10), other, damaged, holding("same", 6, 10)],
            broken: Vec::new(),
        };
        assert_eq!(backup_list.key_loss_warning(&backup_list.backups[0]), None);
    }

    #[test]
    fn a_backup_without_cluster_id_is_recognised_by_its_members() {
        let cluster = cluster();
        let backup = |id: Option<u64>, name: &str, url: &str| {
            let mut kept = holding("b", 9, 1);
            kept.manifest.source.cluster_id = id.map(Id);
            kept.manifest.content.members = vec![member(name, url)];
            kept.manifest
        };
        let observed = ["http://10.9.9.9:2380".to_owned()];
        let doubted = |manifest: &Manifest, id: Option<u64>| {
            let whose = ClusterIdentity { id: id.map(Id), peer_urls: &observed, ..ClusterIdentity::default() };
            doubt(manifest, &cluster, whose)
        };
        for (name, url) in
            [("etcd-2", "http://elsewhere:2380"), ("other", "http://etcd-3:2380"), ("other", "http://10.9.9.9:2380")]
        {
            assert_eq!(doubted(&backup(None, name, url), Some(1)), None, "{name} {url}");
        }
        let foreign = doubted(&backup(None, "other", "http://elsewhere:2380"), None).unwrap();
        assert!(foreign.contains("none of its members: other (http://elsewhere:2380)"), "{foreign}");
        let mut empty = backup(None, "", "");
        empty.content.members.clear();
        assert!(doubted(&empty, None).unwrap().contains("it names no member"));
        // Its ID decides, if it has one.
        let other = backup(Some(2), "etcd-2", "http://etcd-2:2380");
        assert!(doubted(&other, Some(1)).unwrap().contains("is of cluster 2 (c), not 1"));
        assert_eq!(doubted(&other, None), None);
        assert_eq!(doubted(&backup(Some(1), "other", "http://elsewhere:2380"), Some(1)), None);
    }

    /// Another cluster may use the same host names.
    #[test]
    fn a_backup_with_unknown_member_ids_is_doubted() {
        let cluster = cluster();
        let mut backup = holding("b", 9, 1);
        backup.manifest.source.cluster_id = None;
        backup.manifest.content.members = vec![member("etcd-2", "http://etcd-2:2380")];
        let doubted = |members: &[Id]| {
            let whose = ClusterIdentity { members, ..ClusterIdentity::default() };
            doubt(&backup.manifest, &cluster, whose)
        };
        assert_eq!(doubted(&[]), None, "no member was seen before");
        assert_eq!(doubted(&[Id(6), Id(7)]), None);
        let told = doubted(&[Id(6), Id(8)]).unwrap();
        assert!(told.contains("none of its member IDs is known in this cluster: etcd-2"), "{told}");
    }
}
