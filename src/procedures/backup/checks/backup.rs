//! The condition `backup`.

use serde::{Deserialize, Serialize};

use crate::backup_list::{BackupList, Lineage};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::member::Id;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::Manifest;
use crate::op::Observations;
use crate::procedures::backup::choice::{ClusterIdentity, doubt};
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};
use crate::step::{Deferred, StepContext};

/// Checks a backup in the backup store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupIs {
    /// The backup's name.
    pub is: Deferred<String>,
    /// The backup is verified.
    #[serde(default)]
    pub verified: bool,
    /// The backup is a snapshot or database, not an archive of a data directory.
    #[serde(default)]
    pub restorable: bool,
    /// The backup can restore v2 data.
    #[serde(default)]
    pub v2_backup: bool,
    /// The backup has this cluster ID. Leave it empty if the ID is unknown.
    #[serde(default)]
    pub of_cluster: Option<String>,
    /// For a backup without a cluster ID, one of its members is in the inventory or has one of these peer URLs.
    #[serde(default)]
    pub of_members: Option<Vec<String>>,
    /// For a backup without a cluster ID, one of its members has one of these IDs. A restore changes all member IDs.
    #[serde(default)]
    pub of_ids: Vec<String>,
    /// The last known state of the cluster: `cluster.known`. With it, backups from before a restore or rebuild count as this cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<serde_json::Value>")]
    pub known: Option<LastKnownState>,
}

pub const KIND: ConditionKind = ConditionKind::new::<BackupIs>("backup").overridable();

impl BackupIs {
    /// Only the cluster of the backup is checked.
    fn asks_only_whose(&self) -> bool {
        let asks_whose = self.of_cluster.is_some() || self.of_members.is_some();
        asks_whose && !self.verified && !self.restorable && !self.v2_backup
    }

    /// Why the backup may belong to another cluster.
    fn another_clusters(
        &self,
        context: &StepContext<'_>,
        manifest: &Manifest,
        backup_store: Option<&BackupList>,
    ) -> Option<String> {
        let id = self.of_cluster.as_ref().and_then(|id| id.parse().ok());
        let urls = self.of_members.as_deref();
        if manifest.source.cluster_id.is_none() && urls.is_none() {
            return None;
        }
        let members: Vec<Id> = self.of_ids.iter().filter_map(|id| id.parse().ok()).collect();
        let lineage =
            self.known.as_ref().zip(backup_store).map(|(known, store)| Lineage::of(store, context.cluster, known));
        let whose =
            ClusterIdentity { id, peer_urls: urls.unwrap_or_default(), members: &members, lineage: lineage.as_ref() };
        doubt(manifest, context.cluster, whose)
    }

    /// The command that helps when the backup is damaged.
    fn instead(&self, context: &StepContext<'_>, damaged: &Manifest, backup_store: Option<&BackupList>) -> Hint {
        if damaged.was_taken_damaged() {
            return Hint::when("to recover the readable data", etcdops("backups salvage").arg(&damaged.name));
        }
        if !context.cluster.backups.copies.is_empty() {
            return Hint::when("download an intact copy", etcdops("backups fetch").arg(&damaged.name));
        }
        // The newest comes first.
        let backup_store = backup_store.filter(|_| self.restorable);
        let mut all = backup_store.into_iter().flat_map(BackupList::regular).map(|backup| &backup.manifest);
        let earlier = all.find(|manifest| {
            let is_restorable = manifest.is_restorable() || manifest.is_cold();
            let is_same = manifest.source.cluster_id == damaged.source.cluster_id;
            manifest.is_good() && is_restorable && is_same && damaged.is_newer_than(manifest)
        });
        match earlier {
            Some(manifest) => {
                Hint::when("take the one before it", etcdops("recover").arg("--from-backup").arg(&manifest.name))
            }
            None => Hint::when("choose another one", etcdops("backups list")),
        }
    }
}

impl Condition for BackupIs {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mut text = format!("backup {}", self.is);
        text.push_str(if self.verified { " is verified" } else { " is there" });
        if self.restorable {
            text.push_str(" and can be restored");
        }
        if self.v2_backup {
            text.push_str(" and brings v2 data back");
        }
        match &self.of_cluster {
            Some(_) if self.known.is_some() => text.push_str(" and of this cluster"),
            Some(id) => text.push_str(&format!(" and of cluster {id}")),
            None if self.of_members.is_some() => text.push_str(" and of this cluster"),
            None => {}
        }
        text
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let name = self.is.known_text();
        let backup = if self.verified { observations.checked_backup(name) } else { observations.backup(name) };
        // For the hint and the lineage.
        let backup_store = if self.restorable || self.known.is_some() { observations.backup_list().ok() } else { None };

        let Some(backup) = backup? else {
            let saw = format!("there is no backup {name}");
            return refuse(saw, etcdops("backups list"));
        };
        let manifest = &backup.manifest;
        let name = &manifest.name;

        if let Some(damage) = &manifest.damage
            && !self.asks_only_whose()
        {
            return refuse(
                format!("backup {name} is damaged: {damage}"),
                self.instead(context, manifest, backup_store),
            );
        }
        if let Some(reason) = &backup.undecryptable
            && (self.restorable || self.v2_backup)
        {
            return refuse(
                format!("backup {name} cannot be decrypted here: {reason}"),
                "the same command with --identity FILE",
            );
        }

        if self.verified && manifest.verified.is_none() {
            return refuse(format!("backup {name} was never verified"), etcdops("backups verify").arg(name));
        }
        if self.restorable && !manifest.is_restorable() {
            return refuse(
                format!("backup {name} is an archive of a data directory, which no tool of etcd restores"),
                Hint::text("take the database out of it: ")
                    + etcdops("backups extract").arg(name)
                    + "; that becomes a backup to recover from",
            );
        }
        if self.v2_backup && manifest.forced_ids().is_none() {
            return refuse(
                format!("backup {name} holds nothing from which v2 data comes back"),
                etcdops("recover").arg("--from-backup").arg(name),
            );
        }

        if let Some(reason) = self.another_clusters(context, manifest, backup_store) {
            return refuse(reason, Hint::when("take one of this cluster", etcdops("backups list")));
        }

        Ok(format!("taken {}", rfc3339(manifest.taken)))
    }

    /// A backup of another cluster may be accepted, but never a damaged or unverified one.
    fn can_override(&self, _context: &StepContext<'_>, _observations: &Observations) -> bool {
        self.asks_only_whose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::op::{BackupStoreResponse, Observation};
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::with_context;

    #[test]
    fn a_backup_of_another_cluster_may_be_accepted_but_not_a_damaged_one() {
        let verified = BackupIs {
            is: Deferred::Known("b".to_owned()),
            verified: true,
            restorable: true,
            v2_backup: false,
            of_cluster: None,
            of_members: None,
            of_ids: Vec::new(),
            known: None,
        };
        let ours =
            BackupIs { of_cluster: Some("2b".to_owned()), verified: false, restorable: false, ..verified.clone() };
        let both = BackupIs { of_cluster: Some("2b".to_owned()), ..verified.clone() };
        let mut backup = sample("b", jiff::Timestamp::UNIX_EPOCH);
        backup.manifest.damage = Some("page 3".to_owned());
        let observations = [Observation::BackupStore(BackupStoreResponse::Found(Some(Box::new(backup))))];
        with_context(|context| {
            let acceptable =
                [&verified, &ours, &both].map(|condition| condition.can_override(context, &Observations::default()));
            assert_eq!(acceptable, [false, true, false]);
            let earlier = BackupList {
                backups: vec![sample("a", jiff::Timestamp::from_second(-9).unwrap())],
                broken: Vec::new(),
            };
            let seen_all =
                [observations[0].clone(), Observation::BackupStore(BackupStoreResponse::BackupList(earlier))];
            let Err(Unmet::Failed { detail, hint }) = verified.evaluate_with(context, &seen_all) else {
                panic!("damaged");
            };
            assert_eq!(detail, "backup b is damaged: page 3");
            let hint = hint.unwrap().to_string();
            assert!(hint.contains("etcdops recover --from-backup a"), "{hint}");
            let Err(Unmet::Failed { detail, .. }) = ours.evaluate_with(context, &observations) else {
                panic!("another cluster's");
            };
            assert!(detail.contains("is of cluster 1a"), "{detail}");
        });
    }

    #[test]
    fn a_backup_without_a_cluster_id_is_recognised_by_its_members() {
        let whose = BackupIs {
            is: Deferred::Known("b".to_owned()),
            verified: false,
            restorable: false,
            v2_backup: false,
            of_cluster: None,
            of_members: Some(Vec::new()),
            of_ids: Vec::new(),
            known: None,
        };
        let mut backup = sample("b", jiff::Timestamp::UNIX_EPOCH);
        backup.manifest.source.cluster_id = None;
        let observations = [Observation::BackupStore(BackupStoreResponse::Found(Some(Box::new(backup))))];
        with_context(|context| {
            assert!(whose.can_override(context, &Observations::default()));
            let Err(Unmet::Failed { detail, .. }) = whose.evaluate_with(context, &observations) else {
                panic!("a stranger's");
            };
            assert!(detail.contains("does not name its cluster"), "{detail}");
        });
    }
}
