//! Uploads and downloads the chain of a backup.

use std::path::Path;

use super::bucket::ObjectBucket;
use super::chain::{list_change_files, read_intact};
use super::{BackupStore, file_error, refused};
use crate::backup_list::StoredBackup;
use crate::backup_list::chain::ChangeFile;
use crate::base::encryption::{Recipients, encrypt};
use crate::base::files::write_with_mode;
use crate::op::{CallError, ProgressSink};
use crate::procedures::backup::off_site_retention::list_longer_chains;

const SEND: &str = "copy the stored changes";

impl BackupStore {
    /// Uploads the change files that the copy lacks, and deletes those that they replace there. Returns whether the
    /// bucket has a copy of the backup.
    pub(super) async fn send_chain(&self, bucket: &ObjectBucket, name: &str) -> Result<bool, CallError> {
        let Some(mut copy) = bucket.list_changes(name).await? else { return Ok(false) };

        let dir = self.dir.join(name);
        let copied = copy.files();
        for file in list_change_files(&dir).needed.iter().filter(|file| !copied.covers(file)) {
            let Some(stored) = read_intact(&dir, file)? else { continue };
            let (file, stored) = if file.is_encrypted { (file.clone(), stored) } else { self.encrypt(file, &stored)? };
            bucket.put_changes(&mut copy, &file, stored).await?;
        }

        // Such files do no harm, and an Object Lock or a missing permission may forbid their deletion.
        let _ = bucket.delete_merged_changes(&copy).await;
        Ok(true)
    }

    /// Uploads each chain that goes further than its copy. Returns the first error.
    pub(super) async fn send_chains(
        &self,
        bucket: &ObjectBucket,
        local: &[StoredBackup],
        copies: &[StoredBackup],
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let mut result = Ok(());
        for name in list_longer_chains(local, copies) {
            watch.line(&format!("copying the changes of {name} to {}", bucket.url()));
            result = result.and(Box::pin(self.send_chain(bucket, &name)).await.map(drop));
        }
        result
    }

    /// For changes from before backups were encrypted.
    fn encrypt(&self, file: &ChangeFile, mut stored: &[u8]) -> Result<(ChangeFile, Vec<u8>), CallError> {
        let recipients = Recipients::read(&self.encryption.to).map_err(|reason| refused(SEND, reason))?;
        let encrypted = encrypt(&mut stored, Vec::new(), &recipients).map_err(|error| refused(SEND, error))?;
        Ok((ChangeFile::new(file.first..=file.last, file.last_write, &encrypted, true), encrypted))
    }

    /// Downloads the change files that a backup of the store lacks, from all locations. Returns the first error.
    pub(super) async fn bring_chain(&self, name: &str, watch: &dyn ProgressSink) -> Result<(), CallError> {
        self.verify_chain(name)?;

        let mut result = Ok(());
        for place in &self.off_site {
            let download = async { self.bring_chain_from(&self.bucket(place).await?, name, watch).await };
            result = result.and(Box::pin(download).await);
        }
        result
    }

    async fn bring_chain_from(
        &self,
        bucket: &ObjectBucket,
        name: &str,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let Some(copy) = bucket.list_changes(name).await? else { return Ok(()) };
        let copied = copy.files();
        let dir = self.dir.join(name);

        // The parts of a merged file are needed only if that one is corrupt.
        for files in [&copied.needed, &copied.merged] {
            let local = list_change_files(&dir);
            for file in files.iter().filter(|file| !local.covers(file)) {
                watch.line(&format!("fetching the changes of {name} up to revision {}", file.last));
                let Some(stored) = bucket.read_changes(name, file).await? else { continue };

                let mut file = file.clone();
                file.is_damaged = !file.matches(&stored);
                self.write_change_file(&dir, &file, &stored)?;
            }
        }
        Ok(())
    }

    pub(super) fn write_change_file(&self, dir: &Path, file: &ChangeFile, stored: &[u8]) -> Result<(), CallError> {
        write_with_mode(&dir.join(file.name()), stored, self.file_mode())
            .map_err(|error| file_error("store the changes", &error))
    }

    /// The directories of a shared store give their group to new files.
    pub(super) fn file_mode(&self) -> u32 {
        if self.group.is_some() { 0o660 } else { 0o600 }
    }
}
