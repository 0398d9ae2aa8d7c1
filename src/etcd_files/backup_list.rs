//! The backups of one cluster in the backup store, and the choice of the one to restore by default.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::lineage::ClusterFilter;
use super::manifest::{Form, Manifest};
use crate::base::id::RunId;
use crate::cluster::member::Id;

/// A backup and its path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredBackup {
    #[serde(flatten)]
    pub manifest: Manifest,
    /// The file on the bastion.
    pub path: String,
    /// The reason why it cannot be decrypted here. Only set if this one backup was requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undecryptable: Option<String>,
    /// The backup is only expected, for a plan that is shown before it exists. Its keys can be neither read nor counted.
    #[serde(skip)]
    pub is_forecast: bool,
    #[serde(skip)]
    pub protection: Option<Protection>,
}

/// Why retention keeps a backup regardless of its rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protection {
    /// This unfinished run needs it.
    Pinned(RunId),
    /// Another process has selected it, for example for a plan that awaits confirmation.
    InUse,
    /// Its manifest names another cluster, so it does not count toward any rule either.
    OtherCluster,
}

impl StoredBackup {
    pub fn new(manifest: Manifest, path: String) -> Self {
        Self { manifest, path, undecryptable: None, is_forecast: false, protection: None }
    }
}

/// Everything that the backup store has of one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupList {
    /// The newest first.
    pub backups: Vec<StoredBackup>,
    /// Directories whose manifest cannot be read, with the reason.
    pub broken: Vec<(String, String)>,
}

impl Manifest {
    /// Whether it is the archive of a data directory whose database can be restored like a snapshot.
    pub fn is_cold(&self) -> bool {
        self.form == Form::DataDir && !self.is_v2_backup() && self.content.revision > 0
    }

    /// Whether it has holes, no history, no authentication, or only earlier revisions.
    fn is_incomplete(&self) -> bool {
        self.salvaged.is_some() || self.is_altered()
    }
}

impl BackupList {
    pub fn find(&self, name: &str) -> Option<&StoredBackup> {
        self.backups.iter().find(|backup| backup.manifest.name == name)
    }

    /// The backups without history snapshots and copies as of a revision, the newest first.
    pub fn regular(&self) -> impl DoubleEndedIterator<Item = &StoredBackup> {
        self.backups.iter().filter(|backup| backup.manifest.is_regular())
    }

    /// The newest verified backup of this cluster that can be restored; of any cluster if the ID is unknown because no member responds. A backup
    /// without a cluster ID is only chosen if no other matches, and one that is dated after `now` only if there is no other.
    pub fn newest_verified(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, Manifest::is_restorable)
    }

    /// Like `newest_verified`, but includes data directories. Their database is extracted before it is restored.
    pub fn newest_of_any_form(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, |manifest| manifest.is_restorable() || manifest.is_cold())
    }

    /// The backup whose age a monitor reports. It may be one that a restore only uses by name, such as an offline backup of etcd 3.4.
    pub fn newest_for_monitoring(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, |_| true)
    }

    /// The verified backup of this cluster with the highest revision that was taken before `time`. With the same settings a cluster that begins
    /// again without its data gets the same ID, so the newest backup may hold nothing.
    pub fn furthest(&self, whose: impl ClusterFilter, time: Timestamp) -> Option<&StoredBackup> {
        let fits = |manifest: &Manifest| manifest.taken < time && (manifest.is_restorable() || manifest.is_cold());
        let newest = self.newest(whose, time, fits)?;
        let id = newest.manifest.source.cluster_id;
        let is_intact = |manifest: &Manifest| manifest.is_good() && !manifest.is_incomplete() && !manifest.is_suspect();
        let same = self.regular().filter(|backup| id.is_some() && backup.manifest.source.cluster_id == id);
        let others = same.filter(|backup| fits(&backup.manifest) && is_intact(&backup.manifest));
        // The first of equal ones is the newest.
        std::iter::once(newest).chain(others).rev().max_by_key(|backup| backup.manifest.content.store_revision())
    }

    /// The backups that are newer than the chosen one, by the reason why a restore does not select them.
    pub fn newer_than(
        &self,
        chosen: &Manifest,
        whose: impl ClusterFilter,
        now: Timestamp,
    ) -> BTreeMap<&'static str, Vec<&str>> {
        let reason = |manifest: &Manifest| match manifest {
            _ if manifest.damage.is_some() => "damaged",
            _ if manifest.source.cluster_id.is_some_and(|id| !whose.includes(id)) => "of another cluster",
            _ if manifest.is_suspect() => "suspect",
            _ if !manifest.is_good() => "not verified",
            _ if manifest.is_incomplete() => "salvaged or converted",
            _ if manifest.is_ahead(now) => "dated in the future",
            _ if !manifest.is_restorable() && !manifest.is_cold() => "without v3 keys",
            _ if manifest.source.cluster_id.is_none() => "without a cluster ID",
            _ => "usable, but you chose an older one",
        };
        let mut found: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for StoredBackup { manifest, .. } in self.regular().filter(|backup| backup.manifest.taken > chosen.taken) {
            found.entry(reason(manifest)).or_default().push(&manifest.name);
        }
        for (name, _) in &self.broken {
            found.entry("unreadable, so its age is unknown").or_default().push(name);
        }
        found
    }

    /// The database that was extracted from this backup, if there is one.
    pub fn extracted_from(&self, name: &str) -> Option<&StoredBackup> {
        self.made_from(name, false)
    }

    /// The copy of this backup that was rewritten for every version of etcd, if there is one.
    pub fn rewritten_from(&self, name: &str) -> Option<&StoredBackup> {
        self.made_from(name, true)
    }

    /// The copy of this backup with authentication disabled, if there is one.
    pub fn without_auth_from(&self, name: &str) -> Option<&StoredBackup> {
        self.backups.iter().find(|backup| {
            let extracted = backup.manifest.extracted.as_ref();
            backup.manifest.is_good() && extracted.is_some_and(|made| made.auth_disabled && made.from == name)
        })
    }

    fn made_from(&self, name: &str, logical: bool) -> Option<&StoredBackup> {
        self.backups.iter().find(|backup| {
            let extracted = backup.manifest.extracted.as_ref();
            let is_from = extracted.is_some_and(|extracted| extracted.from == name && extracted.logical == logical);
            is_from && backup.manifest.is_good() && (logical || backup.manifest.rewound().is_none())
        })
    }

    /// The newest verified backup of this cluster with v2 data, which snapshots do not have.
    pub fn newest_v2(&self, whose: impl ClusterFilter, now: Timestamp) -> Option<&StoredBackup> {
        self.newest(whose, now, |manifest| manifest.is_v2_backup() && manifest.v2_data)
    }

    fn newest(
        &self,
        whose: impl ClusterFilter,
        now: Timestamp,
        fits: impl Fn(&Manifest) -> bool,
    ) -> Option<&StoredBackup> {
        let is_own = |id: Id| whose.includes(id);
        let good = self.regular().filter(|backup| {
            backup.manifest.is_good() && fits(&backup.manifest) && backup.manifest.source.cluster_id.is_none_or(is_own)
        });
        // A restore that opens the cluster to all clients must name its backup.
        let good = good.filter(|backup| !backup.manifest.has_auth_disabled());
        // Each of these is a reason to prefer any backup without it, the first one most. The first of equal ones is the newest.
        good.min_by_key(|StoredBackup { manifest, .. }| {
            (
                manifest.is_suspect(),
                manifest.is_incomplete(),
                manifest.is_ahead(now),
                manifest.source.cluster_id.is_none(),
            )
        })
    }
}

/// The live backups that a run takes before it applies the retention rules.
#[derive(Clone, Copy, Debug)]
pub struct Upcoming {
    pub count: usize,
    pub taken: Timestamp,
    pub cluster_id: Option<Id>,
    /// The current revision of the cluster, if it is known.
    pub revision: Option<u64>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd_files::Form;
    use crate::etcd_files::manifest::tests::sample;

    #[test]
    fn the_newest_verified_backup_of_the_cluster_is_found() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut other = sample("other", at(9));
        other.manifest.source.cluster_id = Some(Id(0x2b));
        let mut damaged = sample("damaged", at(8));
        damaged.manifest.damage = Some("page 3: …".to_owned());
        let mut cold = sample("cold", at(10));
        cold.manifest.form = Form::DataDir;
        let own = sample("own", at(7));
        let backup_list = BackupList { backups: vec![cold, other, damaged, own], broken: Vec::new() };
        let found = |id| backup_list.newest_verified(id, at(10)).map(|backup| backup.manifest.name.as_str());
        assert_eq!(found(Some(Id(0x1a))), Some("own"));
        assert_eq!(found(None), Some("other"));
        assert_eq!(found(Some(Id(0x3c))), None);
    }

    #[test]
    fn a_copy_with_authentication_disabled_is_never_the_default() {
        let now = Timestamp::from_second(9).unwrap();
        let mut copy = sample("b-no-auth", now);
        let extracted = copy.manifest.extracted.get_or_insert_default();
        (extracted.from, extracted.auth_disabled) = ("b".to_owned(), true);
        let backup_list = BackupList { backups: vec![copy], ..BackupList::default() };
        assert_eq!(backup_list.newest_of_any_form(None, now), None);
        assert_eq!(backup_list.without_auth_from("b"), backup_list.backups.first());
    }

    #[test]
    fn history_snapshots_and_earlier_revisions_are_never_the_default() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (mut history, mut rewound) = (sample("history", at(9)), sample("b-rev-7", at(8)));
        (history.manifest.how, history.manifest.content.revision) = (crate::etcd_files::How::History, 99);
        let extracted = rewound.manifest.extracted.get_or_insert_default();
        extracted.from = "b".to_owned();
        extracted.rewound = Some(crate::etcd_files::manifest::Rewound { revision: 7, source_revision: 9 });
        let mut backup_list =
            BackupList { backups: vec![history, rewound, sample("b", at(8))], ..BackupList::default() };
        assert_eq!(
            [backup_list.newest_verified(None, at(10)), backup_list.furthest(None, at(10))],
            [backup_list.find("b"); 2]
        );
        backup_list.backups.pop();
        assert_eq!([backup_list.newest_of_any_form(None, at(10)), backup_list.extracted_from("b")], [None; 2]);
    }

    #[test]
    fn a_backup_without_cluster_id_is_the_last_choice() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut foreign = sample("foreign", at(9));
        foreign.manifest.source.cluster_id = None;
        let own = sample("own", at(7));
        let mut backup_list = BackupList { backups: vec![foreign, own], broken: Vec::new() };
        let found = |backup_list: &BackupList, id| {
            backup_list.newest_verified(id, at(10)).map(|backup| backup.manifest.name.clone())
        };
        assert_eq!(found(&backup_list, Some(Id(0x1a))).as_deref(), Some("own"));
        assert_eq!(found(&backup_list, None).as_deref(), Some("own"));
        assert_eq!(found(&backup_list, Some(Id(0x2b))).as_deref(), Some("foreign"));
        backup_list.backups.pop();
        assert_eq!(found(&backup_list, Some(Id(0x1a))).as_deref(), Some("foreign"));
    }

    /// The data disk was not mounted, and etcd founded its cluster again, with the same ID.
    #[test]
    fn the_backup_from_before_a_cluster_began_again_is_found() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let reaching = |name: &str, second: i64, revision: u64| {
            let mut backup = sample(name, at(second));
            backup.manifest.content.revision = revision;
            backup
        };
        let mut foreign = reaching("foreign", 5, 900);
        foreign.manifest.source.cluster_id = Some(Id(0x2b));
        let backups = vec![reaching("empty", 9, 1), foreign, reaching("full", 4, 500), reaching("older", 3, 500)];
        let backup_list = BackupList { backups, broken: Vec::new() };
        let found = |time| backup_list.furthest(Some(Id(0x1a)), at(time)).map(|backup| backup.manifest.name.as_str());
        assert_eq!(found(10), Some("full"));
        assert_eq!(found(4), Some("older"));
        assert_eq!(found(3), None);
    }

    /// A clock was a year ahead when it was taken: it is not the newest for a year.
    #[test]
    fn a_backup_from_the_future_is_the_last_choice() {
        let at = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        let mut backup_list = BackupList {
            backups: vec![sample("ahead", at(525_600)), sample("askew", at(9)), sample("old", at(1))],
            broken: Vec::new(),
        };
        let found = |backup_list: &BackupList| {
            let found = backup_list.newest_verified(None, at(0)).unwrap();
            (found.manifest.name.clone(), found.manifest.age(at(0)))
        };
        assert_eq!(found(&backup_list).0, "askew", "the clocks of two machines differ a little");
        backup_list.backups.truncate(1);
        assert_eq!(found(&backup_list), ("ahead".to_owned(), "an unknown time".to_owned()));
        backup_list.backups.push(sample("old", at(1)));
        for backup in &mut backup_list.backups {
            backup.manifest.salvaged = Some(Box::default());
        }
        assert_eq!(found(&backup_list).0, "old", "they all have holes");
    }
}
