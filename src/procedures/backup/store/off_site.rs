//! Uploads and downloads off-site copies of backups.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

use rustix::fs::OFlags;

use super::backup_list::is_name;
use super::bucket::{IDLE_TIMEOUT, Listing, ObjectBucket, is_outage};
use super::intact_attachments::IntactAttachments;
use super::take::digest;
use super::{BackupStore, disk_error, file_error, publish_backup, stored_sha256, unreadable};
use crate::backup_list::StoredBackup;
use crate::backup_list::off_site::{
    Deletions, DestinationRecord, Failed, OffSiteCopies, OffSiteRecord, SENT_FORMAT, SENT_SCHEMA,
};
use crate::base::directory::{self, Entry};
use crate::base::draft::DirDraft;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited, write_private};
use crate::base::join::join_all;
use crate::base::{clock, format};
use crate::cluster::host::OffSite;
use crate::etcd_files::{BackupMethod, Manifest};
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};
use crate::procedures::backup::off_site_retention::due;

/// The record of copies, in the directory of the cluster.
pub(super) const RECORD: &str = ".copies.json";
/// The lock of a process that sends copies.
pub(super) const LOCK: &str = ".copies.lock";
/// The number of copies that are deleted in parallel.
const DELETIONS_AT_ONCE: usize = 16;

/// What became of an expired copy.
enum Deletion {
    Done,
    /// The copy stays, because it cannot be read for this reason.
    Skipped(String),
}

impl BackupStore {
    /// The copies at each place. All places are asked in parallel. `timeout` applies to each response.
    pub(crate) async fn copies(&self, timeout: Duration) -> Vec<OffSiteCopies> {
        let asked = self.off_site.iter().map(|place| async move {
            let to = place.to.clone();
            let listing = async { self.list_bucket(&self.open_within(place, timeout).await?, timeout).await };
            match Box::pin(listing).await {
                Ok(listing) => {
                    let abandoned = listing.abandoned(clock::now());
                    OffSiteCopies { to, found: Ok(listing.backup_list), abandoned, unusable: listing.unusable }
                }
                Err(error) => {
                    OffSiteCopies { to, found: Err(error.message), abandoned: Vec::new(), unusable: Vec::new() }
                }
            }
        });
        join_all(asked).await
    }

    /// The first usable copy with this name, without a listing. `timeout` applies to each response.
    pub(crate) async fn find_copy(&self, name: &str, timeout: Duration) -> Result<Option<StoredBackup>, CallError> {
        if !is_name(name) {
            return Ok(None);
        }

        let mut failed = None;
        for place in &self.off_site {
            match Box::pin(async { self.open_within(place, timeout).await?.find(name, timeout).await }).await {
                Ok(Some(copy)) => return Ok(Some(copy)),
                Ok(None) => {}
                Err(error) => _ = failed.get_or_insert(error),
            }
        }
        failed.map_or(Ok(None), Err)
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
            if let Err(error) = Box::pin(self.send_to(place, only, known, watch)).await {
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
        let mut listing = self.list_bucket(&bucket, IDLE_TIMEOUT).await?;
        let local = self.list_protected()?.backups;
        let now = clock::now();
        let rules = place.retention_rules(&self.keep);
        let due = due(&local, &listing.backup_list.backups, &listing.unusable, rules, now);
        let mut expired = due.deletions(&listing.abandoned(now));
        if let Some(only) = only {
            let allowed: BTreeSet<&String> = only.iter().collect();
            expired.retain(|name| allowed.contains(name));
        }

        let missing: BTreeSet<&String> = due.send.iter().collect();
        let send = local.iter().filter(|backup| missing.contains(&backup.manifest.name));
        let mut result = Box::pin(self.upload_all(&bucket, send.collect(), &mut listing, watch)).await;
        if result.is_ok() {
            result = Box::pin(self.send_chains(&bucket, &local, &listing.backup_list.backups, watch)).await;
        }
        if result.is_ok() && !missing.is_empty() && !expired.is_empty() {
            // A run may have begun during the uploads.
            let current = self.list_bucket(&bucket, IDLE_TIMEOUT).await?.backup_list.backups;
            let protected = current.iter().filter(|copy| copy.protection.is_some());
            let protected: BTreeSet<&String> = protected.map(|copy| &copy.manifest.name).collect();
            expired.retain(|name| !protected.contains(name));
        }

        // An earlier attempt of the same run may have deleted some of them.
        let unusable = listing.unusable.iter().map(|copy| &copy.name);
        let present: BTreeSet<&String> = listing.owned.keys().chain(unusable).chain(&due.send).collect();
        let mut deleted: Vec<String> =
            only.unwrap_or_default().iter().filter(|name| !present.contains(name)).cloned().collect();
        if result.is_ok() {
            result = Box::pin(delete_expired(&bucket, &expired, &mut listing, &mut deleted, watch)).await;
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
        let newest = backups.first().map(|backup| &backup.manifest.name);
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
            match Box::pin(self.upload(bucket, backup, watch)).await {
                Ok(manifest) => {
                    listing.backup_list.backups.retain(|copy| copy.manifest.name != *name);
                    listing.backup_list.backups.push(StoredBackup::new(manifest, String::new()));
                }
                Err(error) if error.fault == Fault::Refused => _ = refused.get_or_insert(error),
                Err(error) => return Err(error),
            }
        }

        if let Some(error) = refused {
            return Err(error);
        }
        // Listings tolerate unreadable copies, so nothing else would report a key that can write but not read.
        if let Some(name) = newest {
            bucket.find(name, IDLE_TIMEOUT).await?;
        }
        Ok(())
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

        let attachments = IntactAttachments::read(backup)?;
        attachments.report_damage(&backup.manifest.name, watch);
        let mut manifest = Manifest { attachments: attachments.listed, ..backup.manifest.clone() };
        if manifest.encrypted.is_some() {
            bucket.put(path, attachments.files, &manifest, watch).await?;
            return Ok(manifest);
        }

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

        bucket.put(&draft.dir().join(&manifest.file), attachments.files, &manifest, watch).await?;
        Ok(manifest)
    }

    /// Downloads a backup and its chain, as far as they are missing or corrupt here.
    pub(super) async fn bring(&self, name: &str, watch: &dyn ProgressSink) -> Result<StoredBackup, CallError> {
        let backup = Box::pin(self.bring_file(name, watch)).await?;
        if backup.manifest.how != BackupMethod::Live || backup.manifest.extracted.is_some() {
            return Ok(backup);
        }

        // The backup is of use without its chain. A restore that needs the changes refuses if they are missing.
        if let Err(error) = Box::pin(self.bring_chain(name, watch)).await {
            watch.line(&error.to_string());
        }
        self.kept(name, &format!("fetch backup {name}"))
    }

    /// Downloads a backup from the first location with an intact copy, unless the local backup is intact.
    async fn bring_file(&self, name: &str, watch: &dyn ProgressSink) -> Result<StoredBackup, CallError> {
        let what = format!("fetch backup {name}");
        if let Some(backup) = self.find_checked(name).await?
            && backup.manifest.damage.is_none()
        {
            return Ok(backup);
        }

        let mut failed = None;
        for place in &self.off_site {
            match Box::pin(self.bring_from(place, name, watch)).await {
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
        let Some(copy) = bucket.find(name, IDLE_TIMEOUT).await? else {
            return Ok(None);
        };

        let draft = self.begin_draft(name, &what)?;
        let path = draft.dir().join(&copy.manifest.file);
        let file = directory::create_new(&path);
        let file = file.map_err(|error| disk_error(&what, &path, &error))?;
        let digest = bucket.get(&copy, file, watch).await?;

        let known = stored_sha256(&copy.manifest);
        if digest != *known {
            let reason = format!("the SHA-256 of the download is {digest}, not {known}: the copy is damaged");
            return Err(CallError::new(Fault::Refused, what, copy.path, reason));
        }

        let intact = Box::pin(IntactAttachments::download(&bucket, &copy)).await?;
        intact.report_damage(name, watch);
        let attachments = intact.write_to(draft.dir(), &what)?;
        let manifest = Manifest { attachments, ..copy.manifest };

        self.remove_corrupt(name)?;
        publish_backup(draft, manifest, &what).map(Some)
    }

    /// Checks that the place can be read and written; returns the source of its credentials.
    pub async fn try_place(&self, place: &OffSite) -> Result<String, CallError> {
        let bucket = self.bucket(place).await?;
        bucket.try_listing(IDLE_TIMEOUT).await?;
        bucket.try_out().await?;
        Ok(bucket.access_from().to_owned())
    }

    /// Lists a bucket, and marks the copies that retention must keep.
    async fn list_bucket(&self, bucket: &ObjectBucket, timeout: Duration) -> Result<Listing, CallError> {
        let mut listing = Box::pin(bucket.list(timeout)).await?;
        self.mark_protected(&mut listing.backup_list.backups, &listing.pins);
        Ok(listing)
    }

    async fn open_within(&self, place: &OffSite, timeout: Duration) -> Result<ObjectBucket, CallError> {
        tokio::time::timeout(timeout, Box::pin(self.bucket(place))).await.unwrap_or_else(|_| {
            let reason = format!("no credentials within {} s", timeout.as_secs());
            Err(CallError::new(Fault::Timeout, "use the copies", &place.to, reason))
        })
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

/// Moves the expired copies from the listing to `deleted`. One that cannot be deleted, for example because of an Object
/// Lock, does not stop the others. Returns the first error.
async fn delete_expired(
    bucket: &ObjectBucket,
    expired: &[String],
    listing: &mut Listing,
    deleted: &mut Vec<String>,
    watch: &dyn ProgressSink,
) -> Result<(), CallError> {
    let mut unreadable = BTreeMap::new();
    let mut failed = None;
    for batch in expired.chunks(DELETIONS_AT_ONCE) {
        let deletions = batch.iter().map(|name| Box::pin(delete_if_readable(bucket, listing, name, watch)));
        let results = join_all(deletions).await;
        let is_server_down = results.iter().all(|result| result.as_ref().is_err_and(is_outage));

        for (name, result) in batch.iter().zip(results) {
            match result {
                Ok(Deletion::Done) => deleted.push(name.clone()),
                Ok(Deletion::Skipped(reason)) => {
                    watch.line(&format!("keeping {name} in {}: {reason}", bucket.url()));
                    unreadable.insert(name.clone(), reason);
                }
                Err(error) => _ = failed.get_or_insert(error),
            }
        }
        if is_server_down {
            break;
        }
    }

    bucket.remember_unreadable(&unreadable);
    let lost: BTreeSet<&String> = deleted.iter().chain(unreadable.keys()).collect();
    listing.backup_list.backups.retain(|copy| !lost.contains(&copy.manifest.name));
    failed.map_or(Ok(()), Err)
}

async fn delete_if_readable(
    bucket: &ObjectBucket,
    listing: &Listing,
    name: &str,
    watch: &dyn ProgressSink,
) -> Result<Deletion, CallError> {
    let Some(copy) = listing.owned.get(name) else {
        return Ok(Deletion::Skipped("etcdops did not write it".to_owned()));
    };

    // The listing may have its manifest from the cache, and someone may have archived or locked the copy since then.
    match bucket.find(name, IDLE_TIMEOUT).await {
        Ok(_) => {}
        Err(error) if is_outage(&error) => return Err(error),
        Err(error) => return Ok(Deletion::Skipped(error.message)),
    }

    watch.line(&format!("deleting {name} from {}", bucket.url()));
    bucket.delete_copy(copy).await.map(|()| Deletion::Done)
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
