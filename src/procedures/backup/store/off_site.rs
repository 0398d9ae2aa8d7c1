//! Uploads and downloads off-site copies of backups.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use rustix::fs::OFlags;

use super::bucket::{Listing, ObjectBucket};
use super::take::digest;
use super::{BackupStore, disk_error, file_error, publish_backup, stored_sha256, unreadable};
use crate::base::directory::{self, Entry};
use crate::base::draft::DirDraft;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited, write_private};
use crate::base::join::join_all;
use crate::base::{clock, format};
use crate::cluster::host::OffSite;
use crate::etcd_files::off_site::{
    Deletions, DestinationRecord, Failed, OffSiteCopies, OffSiteRecord, SENT_FORMAT, SENT_SCHEMA,
};
use crate::etcd_files::{Manifest, StoredBackup};
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};
use crate::procedures::backup::off_site_retention::due;

/// The record of copies, in the directory of the cluster.
pub(super) const RECORD: &str = ".copies.json";
/// The lock of a process that sends copies.
pub(super) const LOCK: &str = ".copies.lock";

impl BackupStore {
    /// The copies at each place. All places are asked in parallel.
    pub(crate) async fn copies(&self, timeout: Duration) -> Vec<OffSiteCopies> {
        let asked = self.off_site.iter().map(|place| async move {
            let response = async { self.list_bucket(&self.bucket(place).await?).await };
            let listing = match tokio::time::timeout(timeout, response).await {
                Ok(response) => response.map_err(|error| error.message),
                Err(_) => Err(format!("no response within {} s", timeout.as_secs())),
            };
            let abandoned = listing.as_ref().map_or_default(|listing| listing.abandoned(clock::now()));
            OffSiteCopies { to: place.to.clone(), found: listing.map(|listing| listing.backup_list), abandoned }
        });
        join_all(asked).await
    }

    /// Sends the missing copies to each place, then removes those that its rules no longer keep. A place that fails does not stop the
    /// others. With `only`, no other copies are deleted.
    pub(super) async fn send(&self, only: Option<&Deletions>, watch: &dyn ProgressSink) -> Result<(), CallError> {
        self.create("copy the backups")?;
        let _lock = self.lock(watch).await?;
        let mut failed = None;
        for place in &self.off_site {
            let mut sent = sent(&self.dir);
            let known = sent.places.entry(place.to.clone()).or_default();
            let only = only.map(|only| only.get(&place.to).map_or(&[][..], Vec::as_slice));
            if let Err(error) = self.send_to(place, only, known, watch).await {
                known.failed = Some(Failed { at: clock::now(), why: error.message.clone() });
                failed.get_or_insert(error);
            }
            self.record(sent)?;
        }
        failed.map_or(Ok(()), Err)
    }

    /// Saves the record of copies. The caller holds the lock.
    fn record(&self, mut sent: OffSiteRecord) -> Result<(), CallError> {
        // Places that the inventory no longer names are forgotten.
        sent.places.retain(|to, _| self.off_site.iter().any(|place| place.to == *to));
        SENT_SCHEMA.clone_into(&mut sent.schema);
        let text = serde_json::to_vec_pretty(&sent).unwrap_or_default();
        write_private(&self.dir.join(RECORD), &text).map_err(|error| file_error("record the copies", &error))?;
        self.share_own_entries();
        Ok(())
    }

    /// Records that a place has this backup. A machine that has lost its backup store knows of no copies otherwise.
    async fn record_fetched(
        &self,
        place: &OffSite,
        manifest: &Manifest,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let _lock = self.lock(watch).await?;
        let mut sent = sent(&self.dir);
        let known = sent.places.entry(place.to.clone()).or_default();
        if !known.backups.contains(&manifest.name) {
            known.backups.push(manifest.name.clone());
        }
        known.newest = known.newest.max(Some(manifest.taken));
        self.record(sent)
    }

    /// Updates one place and its `record`. A backup that is damaged here does not stop the others, and nothing is deleted before all copies
    /// have arrived. `only` limits the deletions to these names.
    async fn send_to(
        &self,
        place: &OffSite,
        only: Option<&[String]>,
        record: &mut DestinationRecord,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let bucket = self.bucket(place).await?;
        let mut listing = self.list_bucket(&bucket).await?;
        let backup_list = self.list_protected()?;
        let now = clock::now();
        let due = due(&backup_list.backups, &listing.backup_list.backups, place.retention_rules(&self.keep), now);
        let mut expired = due.deletions(&listing.abandoned(now));

        let send = due.send.iter().filter_map(|name| backup_list.find(name));
        let mut result = self.upload_all(&bucket, send.collect(), &mut listing, watch).await;
        if result.is_ok() && !due.send.is_empty() && !expired.is_empty() {
            // A run may have begun during the uploads.
            let current = self.list_bucket(&bucket).await?.backup_list;
            expired.retain(|name| current.find(name).is_none_or(|copy| copy.protection.is_none()));
        }

        // An earlier attempt of the same run may have deleted some of them.
        let gone = only.unwrap_or_default().iter().filter(|name| !listing.owned.contains_key(*name));
        let mut deleted: Vec<String> = gone.filter(|name| !due.send.contains(name)).cloned().collect();
        for name in expired.iter().filter(|name| only.is_none_or(|only| only.contains(name))) {
            if result.is_err() {
                break;
            }
            let Some(copy) = listing.owned.get(name) else { continue };
            watch.line(&format!("deleting {name} from {}", place.to));
            result = bucket.delete_copy(copy).await;
            if result.is_ok() {
                listing.backup_list.backups.retain(|copy| copy.manifest.name != *name);
                deleted.push(name.clone());
            }
        }

        *record = DestinationRecord { deleted, ..DestinationRecord::of(&listing.backup_list.backups) };
        result
    }

    /// Uploads the backups and adds them to the listing. Returns the first error.
    async fn upload_all(
        &self,
        bucket: &ObjectBucket,
        backups: Vec<&StoredBackup>,
        listing: &mut Listing,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let mut refused = None;
        for backup in backups {
            let name = &backup.manifest.name;
            if listing.is_foreign(name) {
                let reason = format!(
                    "{name}/manifest.json exists and was not written by etcdops; move it, or change `copies.to`"
                );
                refused.get_or_insert(CallError::new(
                    Fault::Refused,
                    format!("copy backup {name}"),
                    bucket.url(),
                    reason,
                ));
                continue;
            }

            watch.line(&format!("copies {name} to {}", bucket.url()));
            match self.upload(bucket, backup, watch).await {
                Ok(manifest) => {
                    listing.backup_list.backups.retain(|copy| copy.manifest.name != *name);
                    listing.backup_list.backups.push(StoredBackup::new(manifest, String::new()));
                }
                Err(error) if error.fault == Fault::Refused => _ = refused.get_or_insert(error),
                Err(error) => return Err(error),
            }
        }

        refused.map_or(Ok(()), Err)
    }

    /// Sends an encrypted backup unchanged. One from before backups were encrypted is encrypted first, next to the others.
    async fn upload(
        &self,
        bucket: &ObjectBucket,
        backup: &StoredBackup,
        watch: &dyn ProgressSink,
    ) -> Result<Manifest, CallError> {
        let what = format!("copy backup {}", backup.manifest.name);
        let path = Path::new(&backup.path);
        if backup.manifest.encrypted.is_some() {
            bucket.put(path, &backup.manifest, watch).await?;
            return Ok(backup.manifest.clone());
        }

        let mut manifest = backup.manifest.clone();
        let found = digest(path).await?.map_err(|damage| unreadable(path, damage))?;
        if manifest.blake3.as_ref().is_some_and(|known| *known != found) {
            let reason = format!("its BLAKE3 is {found}, not the known one: it is damaged here, and was not copied");
            return Err(CallError::new(Fault::Refused, what, &backup.path, reason));
        }

        let name = format!("{}.copy", manifest.name);
        let draft = DirDraft::begin(&self.dir, &name).map_err(|error| file_error(&what, &error))?;
        let source = directory::open(path).map_err(|error| unreadable(path, error))?;
        tokio::task::block_in_place(|| self.store(&source, draft.dir(), &[], &mut manifest, &what, watch))?;
        if manifest.encrypted.is_none() {
            let reason = "backups are not encrypted, and copies leave this machine: set `backups.encrypt`";
            return Err(CallError::new(Fault::Refused, what, THIS_MACHINE, reason));
        }

        bucket.put(&draft.dir().join(&manifest.file), &manifest, watch).await?;
        Ok(manifest)
    }

    /// Downloads a backup from the first location with an intact copy, unless the local backup is intact.
    pub(super) async fn bring(&self, name: &str, watch: &dyn ProgressSink) -> Result<StoredBackup, CallError> {
        let what = format!("fetch backup {name}");
        if let Some(backup) = self.find_checked(name).await?
            && backup.manifest.damage.is_none()
        {
            return Ok(backup);
        }

        let mut failed = None;
        for place in &self.off_site {
            match self.bring_from(place, name, watch).await {
                Ok(Some(backup)) => {
                    // The record only informs `health`, and must not stop a recovery.
                    if let Err(error) = self.record_fetched(place, &backup.manifest, watch).await {
                        watch.line(&error.to_string());
                    }
                    return Ok(backup);
                }
                Ok(None) => {}
                Err(error) => _ = failed.get_or_insert(error),
            }
        }

        let missing =
            || CallError::new(Fault::Missing, what, "the copies", "the backup was not found in any off-site location");
        Err(failed.unwrap_or_else(missing))
    }

    async fn bring_from(
        &self,
        place: &OffSite,
        name: &str,
        watch: &dyn ProgressSink,
    ) -> Result<Option<StoredBackup>, CallError> {
        let what = format!("fetch backup {name}");
        let bucket = self.bucket(place).await?;
        let Some(copy) = bucket.find(name).await? else {
            return Ok(None);
        };

        let draft = self.begin_draft(name, &what)?;
        let path = draft.dir().join(&copy.manifest.file);
        let file = directory::create_new(&path);
        let file = file.map_err(|error| disk_error(&what, &path, &error))?;
        let digest = bucket.get(&copy, file, watch).await?;

        let manifest = copy.manifest;
        let known = stored_sha256(&manifest);
        if digest != *known {
            let reason = format!("the SHA-256 of the download is {digest}, not {known}: the copy is damaged");
            return Err(CallError::new(Fault::Refused, what, copy.path, reason));
        }

        self.remove_corrupt(name)?;
        publish_backup(draft, manifest, &what).map(Some)
    }

    /// Checks that the place can be read and written; returns the source of its credentials.
    pub async fn try_place(&self, place: &OffSite) -> Result<String, CallError> {
        let bucket = self.bucket(place).await?;
        bucket.list().await?;
        bucket.try_out().await?;
        Ok(bucket.access_from().to_owned())
    }

    /// Lists a bucket, and marks the copies that retention must keep.
    async fn list_bucket(&self, bucket: &ObjectBucket) -> Result<Listing, CallError> {
        let mut listing = bucket.list().await?;
        self.mark_protected(&mut listing.backup_list.backups, &listing.pins);
        Ok(listing)
    }

    pub(super) async fn bucket(&self, place: &OffSite) -> Result<ObjectBucket, CallError> {
        // The directory has the same name as in the backup store, so that a copy of it can be used as one.
        let own = self.dir.file_name().unwrap_or_default();
        ObjectBucket::open(place, &own.to_string_lossy()).await
    }

    /// Takes the lock: two processes would encrypt a backup twice, and mix the results.
    async fn lock(&self, watch: &dyn ProgressSink) -> Result<File, CallError> {
        let path = self.dir.join(LOCK);
        let failed = |error: std::io::Error| disk_error("copy the backups", &path, &error);
        let file = Entry::at(&path).and_then(|lock| lock.open(OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW));
        let file = file.map_err(failed)?;
        self.share_own_entries();
        while let Err(error) = file.try_lock() {
            match error {
                std::fs::TryLockError::WouldBlock => watch.line("waits for another etcdops that copies backups"),
                std::fs::TryLockError::Error(error) => return Err(failed(error)),
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
        Ok(file)
    }
}

/// The last known state of the copies. A record that cannot be read counts as empty: the places themselves have the facts.
pub fn sent(dir: &Path) -> OffSiteRecord {
    let text = read_limited(&dir.join(RECORD), MAX_TEXT_FILE_SIZE).unwrap_or_default();
    let found: OffSiteRecord = serde_json::from_slice(&text).unwrap_or_default();
    match format::parse_format_version(Some(&found.schema), SENT_FORMAT, None) {
        Ok(_) => found,
        Err(_) => OffSiteRecord::default(),
    }
}
