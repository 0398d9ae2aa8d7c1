//! What the follower of a cluster records in the backup store, for `health` and for its own next start.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{BackupList, StoredBackup};
use crate::cluster::member::Id;
use crate::etcd_files::BackupMethod;

const SCHEMA: &str = "etcdops/follower/v1";

/// Every account of the team can write the record, so its text is untrusted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerRecord {
    schema: String,
    pub process: FollowerProcess,
    /// The backups whose chains it extends, the newest last. An older one stays until the newest is off-site.
    pub bases: Vec<String>,
    pub position: Position,
    /// The chains have every write that was acknowledged before this time.
    pub confirmed: Timestamp,
    /// The state of the users when the newest base was taken.
    pub users: Users,
    /// By location.
    pub copies: BTreeMap<String, CopiedChanges>,
    /// Why it is not storing changes.
    pub error: Option<String>,
    /// The operator has ended it with Ctrl-C, so nobody expects it to run.
    pub is_ended: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FollowerProcess {
    pub machine: String,
    pub account: String,
    pub started: Timestamp,
    /// Its systemd service, if `--install-timer` has installed it.
    pub service: Option<String>,
    pub is_user_unit: bool,
}

/// The end of the stored changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    pub cluster_id: Option<Id>,
    pub revision: u64,
    /// `None`: the cluster had no history to read.
    pub tail: Option<Tail>,
}

/// The last revisions, by which the follower recognizes its history. `force-new-cluster` and a rollback use the same
/// numbers again, under the same cluster ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    pub first: u64,
    pub last: u64,
    pub digest: String,
}

/// Changes of users and roles make no revision, so a watch does not see them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Users {
    /// etcd's auth revision. `None`: the metrics cannot be read.
    pub revision: Option<u64>,
    /// A login has shown that authentication is disabled. Enabling it does not raise the auth revision.
    pub is_auth_disabled: bool,
}

/// The changes at one off-site location.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedChanges {
    /// The newest base that is there.
    pub base: Option<String>,
    pub revision: u64,
    /// Like [`FollowerRecord::confirmed`]. `None`: no base is there yet.
    pub confirmed: Option<Timestamp>,
    pub error: Option<String>,
}

/// Up to when a cluster can be restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct RestorePoint {
    pub time: Timestamp,
    pub revision: u64,
}

impl FollowerRecord {
    /// `None` if the file is damaged or has a newer format.
    pub fn parse(content: &[u8]) -> Option<Self> {
        serde_json::from_slice(content).ok().filter(|record: &Self| record.schema == SCHEMA)
    }

    pub fn to_json(&self) -> Vec<u8> {
        let record = Self { schema: SCHEMA.to_owned(), ..self.clone() };
        serde_json::to_vec_pretty(&record).expect("the record has text keys")
    }

    /// The record with which the next follower starts.
    #[must_use]
    pub fn continued_by(self, process: FollowerProcess) -> Self {
        Self { process, is_ended: false, error: None, ..self }
    }

    /// Notes that the chains have every write up to this time. So has each location that lacks none of their revisions.
    pub fn confirm(&mut self, time: Timestamp) {
        self.confirmed = time;
        self.error = None;
        for copied in self.copies.values_mut() {
            let has_base = copied.base.as_ref().is_some_and(|base| self.bases.contains(base));
            if has_base && copied.revision == self.position.revision {
                copied.confirmed = Some(time);
            }
        }
    }

    /// The last revision that was stored in the chain of this backup, or 0.
    pub fn known_end_of(&self, backup: &str) -> u64 {
        if self.bases.iter().any(|base| base == backup) { self.position.revision } else { 0 }
    }

    /// Up to when the chain of this backup is known to have every write.
    pub fn confirmed_for(&self, backup: &StoredBackup) -> Option<Timestamp> {
        let known_end = self.known_end_of(&backup.manifest.name);
        (known_end > 0 && backup.last_revision() >= known_end).then_some(self.confirmed)
    }

    /// The backup with the follower's chain.
    pub fn find_base<'s>(&self, store: &'s BackupList) -> Option<&'s StoredBackup> {
        let mut bases = self.bases.iter().rev().filter_map(|name| store.find(name));
        bases.find(|backup| backup.manifest.is_good() && backup.manifest.chain_mismatch.is_none())
    }

    /// How far the follower's chain goes, by the files that exist.
    pub fn find_restore_point(&self, store: &BackupList) -> Option<RestorePoint> {
        let base = self.find_base(store)?;
        let last_write = base.chain.as_ref().map_or(base.manifest.taken, |chain| chain.last_write);
        Some(RestorePoint { time: self.confirmed_for(base).unwrap_or(last_write), revision: base.last_revision() })
    }
}

impl BackupList {
    /// The snapshots that were taken from the cluster up to this time, the newest first.
    pub fn list_bases_before(&self, time: Timestamp) -> impl Iterator<Item = &StoredBackup> {
        self.backups.iter().filter(move |StoredBackup { manifest, .. }| {
            let is_snapshot = manifest.how == BackupMethod::Live && manifest.extracted.is_none();
            is_snapshot && manifest.is_good() && manifest.taken <= time
        })
    }

    /// Whether a backup and its chain are known to have every write up to this time.
    pub fn reaches(&self, backup: &StoredBackup, time: Timestamp, follower: Option<&FollowerRecord>) -> bool {
        let has_later_write = backup.chain.as_ref().is_some_and(|chain| chain.last_write >= time);
        let is_confirmed = follower.and_then(|record| record.confirmed_for(backup)).is_some_and(|until| until >= time);

        // Only the next backup counts. After a rollback, a later one could have the same revision by chance.
        let next = self.list_bases_before(Timestamp::MAX).filter(|other| other.manifest.taken >= time).last();
        let was_idle = next.is_some_and(|StoredBackup { manifest, .. }| {
            manifest.source.cluster_id == backup.manifest.source.cluster_id
                && manifest.content.store_revision() == backup.last_revision()
        });
        has_later_write || is_confirmed || was_idle
    }
}
