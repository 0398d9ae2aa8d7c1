//! Pins keep what an unfinished run needs, also while no process executes that run.
//!
//! A pin is the file `.pin-RUN` in the cluster's directory, where every account that prunes finds it. Each off-site
//! location gets a copy, because a machine with another backup store may prune there.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::bucket::ObjectBucket;
use super::{BackupStore, backup_list, disk_error, file_error, in_use, is_path, remove};
use crate::backup_list::Protection;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::directory;
use crate::base::files::{read_limited, write_with_mode};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::base::ownership::{self, Kind};
use crate::cluster::host::Keep;
use crate::etcd_files::Manifest;
use crate::op::{CallError, Fault};

const SCHEMA: &str = "etcdops/pin/v1";
pub(super) const PREFIX: &str = ".pin-";
/// An unreachable bucket must not delay a recovery for long.
const OFF_SITE_TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps the named backups, the backups that the run takes, and its key lists and undo record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pin {
    schema: String,
    pub run: RunId,
    /// The backups and undo records that the run reads.
    pub backups: BTreeSet<String>,
}

impl Pin {
    pub(super) fn file_name(run: &RunId) -> String {
        format!("{PREFIX}{run}")
    }

    /// Accepts a newer format that has the same fields, because ignoring a pin deletes data.
    pub(super) fn parse(file_name: &str, content: &[u8]) -> Option<Self> {
        let pin: Self = serde_json::from_slice(content).ok()?;
        (Kind::Pin.is_marker(content) && file_name == Self::file_name(&pin.run)).then_some(pin)
    }

    /// Stands in for a pin that cannot be read. That pin can only name backups that were taken before it was `written`.
    pub(super) fn covering_all_before(run: RunId, written: Timestamp, backup_list: &BackupList) -> Self {
        let older = backup_list.backups.iter().filter(|backup| backup.manifest.taken <= written);
        Self { schema: SCHEMA.to_owned(), run, backups: older.map(|backup| backup.manifest.name.clone()).collect() }
    }

    pub(super) fn to_json(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    pub(super) fn covers(&self, manifest: &Manifest) -> bool {
        self.backups.contains(&manifest.name) || manifest.run.as_ref() == Some(&self.run)
    }
}

impl BackupStore {
    pub fn pins(&self) -> Vec<Pin> {
        let read = |name: String| Pin::parse(&name, &read_limited(&self.dir.join(&name), backup_list::LONGEST).ok()?);
        directory::list_names(&self.dir).into_iter().filter(|name| name.starts_with(PREFIX)).filter_map(read).collect()
    }

    /// The unfinished run that needs this backup.
    pub fn pinned_by(&self, name: &str) -> Option<RunId> {
        self.find_pinning_run(&self.pins(), name)
    }

    pub(super) fn find_pinning_run(&self, pins: &[Pin], name: &str) -> Option<RunId> {
        if pins.is_empty() {
            return None;
        }

        let manifest = backup_list::stored_manifest(&self.dir, name).ok().flatten();
        let covers = |pin: &&Pin| manifest.as_ref().map_or(pin.backups.contains(name), |manifest| pin.covers(manifest));
        pins.iter().find(covers).map(|pin| pin.run.clone())
    }

    /// A pin for those of the names and paths that refer to backups from before the run.
    pub fn new_pin(&self, run: &RunId, references: &BTreeSet<String>) -> Pin {
        let find = |reference: &String| {
            if is_path(reference) {
                return backup_list::outside(Path::new(reference)).ok()?;
            }
            [&self.dir, &self.undo_records().dir]
                .into_iter()
                .find_map(|store| backup_list::find(store, reference).ok()?)
        };
        let found = references.iter().filter_map(find).map(|backup| backup.manifest);
        let backups = found.filter(|manifest| manifest.run.as_ref() != Some(run)).map(|manifest| manifest.name);
        Pin { schema: SCHEMA.to_owned(), run: run.clone(), backups: backups.collect() }
    }

    pub fn add_pin(&self, pin: &Pin) -> Result<(), CallError> {
        const WHAT: &str = "pin backups";
        // A deletion checks the pins under the exclusive lock, so it cannot miss this one.
        for name in &pin.backups {
            in_use::hold(&self.dir.join(name));
        }
        self.create(WHAT)?;
        // The directory restricts access. Every account that can prune must be able to read the pin.
        let written = write_with_mode(&self.dir.join(Pin::file_name(&pin.run)), &pin.to_json(), 0o644);
        written.map_err(|error| file_error(WHAT, &error))
    }

    pub fn remove_pin(&self, run: &RunId) -> Result<(), CallError> {
        let path = self.dir.join(Pin::file_name(run));
        ownership::delete(&path, Kind::Pin).map_err(|error| disk_error("unpin backups", &path, &error))
    }

    pub async fn add_pin_off_site(&self, pin: &Pin) -> Result<(), CallError> {
        self.in_each_bucket(async |bucket| bucket.write_pin(pin).await).await.into_iter().collect()
    }

    pub async fn remove_pin_off_site(&self, run: &RunId) -> Result<(), CallError> {
        self.in_each_bucket(async |bucket| bucket.delete_pin(run).await).await.into_iter().collect()
    }

    pub async fn find_pin_off_site(&self, run: &RunId) -> Option<Pin> {
        self.in_each_bucket(async |bucket| bucket.read_pin(run).await).await.into_iter().find_map(|pin| pin.ok()?)
    }

    async fn in_each_bucket<T>(
        &self,
        request: impl AsyncFn(&ObjectBucket) -> Result<T, CallError>,
    ) -> Vec<Result<T, CallError>> {
        let requests = self.off_site.iter().map(async |place| {
            let response = Box::pin(async { request(&self.bucket(place).await?).await });
            let timeout = |_| CallError::new(Fault::Timeout, "access the pins", &place.to, "timed out");
            tokio::time::timeout(OFF_SITE_TIMEOUT, response).await.map_err(timeout)?
        });
        join_all(requests).await
    }

    /// Lists the store, and marks every backup that the retention rules must not delete now.
    pub fn list_for_retention(&self) -> Result<BackupList, CallError> {
        let mut found = self.list_protected()?;
        if self.keep == Keep::default() {
            return Ok(found);
        }

        for backup in found.backups.iter_mut().filter(|backup| backup.protection.is_none()) {
            let directory = self.dir.join(&backup.manifest.name);
            if in_use::by_others(&directory) {
                backup.protection = Some(Protection::InUse);
            } else if remove::is_write_protected(&directory) {
                backup.protection = Some(Protection::WriteProtected);
            }
        }
        Ok(found)
    }

    /// Lists the store, and marks the backups that are pinned or belong to another cluster.
    pub fn list_protected(&self) -> Result<BackupList, CallError> {
        let mut found = backup_list::list(&self.dir)?;
        self.mark_protected(&mut found.backups, &[]);
        Ok(found)
    }

    pub(super) fn mark_protected(&self, backups: &mut [StoredBackup], off_site_pins: &[Pin]) {
        let pins = self.pins();
        for backup in backups {
            backup.protection = if backup.manifest.cluster == self.cluster {
                let pin = pins.iter().chain(off_site_pins).find(|pin| pin.covers(&backup.manifest));
                pin.map(|pin| Protection::Pinned(pin.run.clone()))
            } else {
                Some(Protection::OtherCluster)
            };
        }
    }
}
