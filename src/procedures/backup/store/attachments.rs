//! Adds the description of the cluster and the host files to a backup, and reads them again.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use serde::Deserialize;

use super::check::{damaged_error, update_manifest};
use super::encrypted::describe_missing_key;
use super::intact_attachments::{Content, check_size_limit, read_local, read_off_site};
use super::{BackupStore, file_error, refused};
use crate::backup_list::StoredBackup;
use crate::backup_list::off_site::is_url;
use crate::base::encryption::{DecryptionError, PrivateKeys, Recipients, decrypt, encrypt};
use crate::base::files::write_private;
use crate::base::format::parse_format_version;
use crate::base::hash::sha256_hex;
use crate::base::secret::Secret;
use crate::base::size::format_bytes;
use crate::cluster::description::{CLUSTER_FORMAT, ClusterDescription};
use crate::cluster::host::OffSite;
use crate::etcd_files::host_files::{FileListing, HostFiles, MAX_SIZE};
use crate::etcd_files::manifest::attachments::{
    Attachment, Attachments, DESCRIPTION_FILE, HOST_FILES_FILE, SavedFiles,
};
use crate::op::{CallError, Fault};

impl BackupStore {
    /// Fails with `Fault::Missing` if the backup has no description, and with `Fault::InvalidResponse` if it is damaged
    /// or has a newer format.
    pub async fn read_description(&self, backup: &StoredBackup) -> Result<ClusterDescription, CallError> {
        let what = format!("read the description in backup {}", backup.manifest.name);
        let Some(expected) = &backup.manifest.attachments.description else {
            return Err(CallError::new(Fault::Missing, what, &backup.path, "it has no description of the cluster"));
        };

        let text = self.read_attachment(backup, DESCRIPTION_FILE, expected, &what).await?;
        parse_description(&text)
            .map_err(|reason| damaged_error(what, backup.path.clone(), format!("{DESCRIPTION_FILE}: {reason}")))
    }

    /// Decrypts the host files in memory. Fails like [`Self::read_description`], and with `Fault::Auth` if no private key
    /// opens them.
    pub async fn read_host_files(&self, backup: &StoredBackup) -> Result<HostFiles, CallError> {
        let what = format!("read the host files of backup {}", backup.manifest.name);
        let Some(saved) = &backup.manifest.attachments.files else {
            return Err(CallError::new(Fault::Missing, what, &backup.path, "it has no host files"));
        };

        let encrypted = self.read_attachment(backup, HOST_FILES_FILE, &saved.attachment, &what).await?;
        let damaged =
            |reason: String| damaged_error(what.clone(), backup.path.clone(), format!("{HOST_FILES_FILE}: {reason}"));

        let mut reasons = Vec::new();
        for keys in self.list_keys_for_host_files() {
            let reason = match keys.map(|keys| decrypt_archive(&encrypted, &keys)) {
                Ok(Ok(tar)) => return HostFiles::parse(tar.expose()).map_err(damaged),
                Ok(Err(error @ DecryptionError::Damaged(_))) => return Err(damaged(error.to_string())),
                Ok(Err(error)) => error.to_string(),
                Err(reason) => reason,
            };
            if !reasons.contains(&reason) {
                reasons.push(reason);
            }
        }

        let reason = describe_missing_key(&reasons.join("; "), &saved.to);
        Err(CallError::new(Fault::Auth, what, &backup.path, reason))
    }

    pub(super) async fn list_host_files(&self, backup: &StoredBackup) -> Result<FileListing, CallError> {
        let files = self.read_host_files(backup).await?;
        let cas = match self.read_description(backup).await {
            Ok(description) => description.list_cas(),
            // The description only identifies the CA keys. The other files are still of use.
            Err(error) if matches!(error.fault, Fault::Missing | Fault::InvalidResponse) => Vec::new(),
            Err(error) => return Err(error),
        };
        Ok(files.list(&cas))
    }

    /// Adds the attachments to a published backup. After an error, its manifest is unchanged.
    pub(super) fn attach(
        &self,
        name: &str,
        description: &ClusterDescription,
        files: Option<(&HostFiles, SavedFiles)>,
        unsaved: BTreeMap<String, String>,
    ) -> Result<(), CallError> {
        let what = format!("describe the cluster in backup {name}");
        self.kept(name, &what)?;
        let dir = self.dir.join(name);

        let mut text = serde_json::to_vec_pretty(description).map_err(|error| refused(&what, error))?;
        text.push(b'\n');
        let description = write_attachment(&dir, DESCRIPTION_FILE, &text, &what)?;
        let mut attachments = Attachments { description: Some(description), files: None, unsaved };

        if let Some((files, saved)) = files {
            attachments.files = Some(self.write_host_files(&dir, files, saved, &what)?);
        }

        // Other accounts must be able to read the files as soon as the manifest lists them.
        if let Some(group) = self.create(&what)? {
            group.share(&dir, 1).map_err(|error| file_error(&what, &error))?;
        }
        update_manifest(&self.dir, name, |stored| stored.attachments = attachments).map(drop)
    }

    /// Encrypts the host files in memory, writes them to `dir`, and returns the completed `saved`.
    fn write_host_files(
        &self,
        dir: &Path,
        files: &HostFiles,
        saved: SavedFiles,
        what: &str,
    ) -> Result<SavedFiles, CallError> {
        let to = if self.file_encryption.to.is_empty() { &self.encryption.to } else { &self.file_encryption.to };
        let not_encrypted = |reason: String| refused(what, format!("cannot encrypt the host files: {reason}"));
        let recipients = Recipients::read(to).map_err(not_encrypted)?;

        let tar = files.to_tar();
        if tar.expose().len() as u64 > MAX_SIZE {
            return Err(refused(what, format!("the host files are larger than {}", format_bytes(MAX_SIZE))));
        }
        let encrypted = encrypt(&mut tar.expose().as_slice(), Vec::new(), &recipients)
            .map_err(|error| not_encrypted(error.to_string()))?;

        let attachment = write_attachment(dir, HOST_FILES_FILE, &encrypted, what)?;
        Ok(SavedFiles { attachment, to: recipients.names().to_vec(), ..saved })
    }

    /// The keys of `backups.files` and those of the backups, or why they cannot be read.
    fn list_keys_for_host_files(&self) -> Vec<Result<Arc<PrivateKeys>, String>> {
        let usual = self.private_keys();
        let Some(path) = &self.file_encryption.identity else { return vec![usual] };

        let mut all = vec![PrivateKeys::read(path, None).map(Arc::new).map_err(|error| error.to_string())];
        if usual.is_ok() || self.encryption.identity.is_some() {
            all.push(usual);
        }
        all
    }

    async fn read_attachment(
        &self,
        backup: &StoredBackup,
        file: &str,
        expected: &Attachment,
        what: &str,
    ) -> Result<Vec<u8>, CallError> {
        let content = if is_url(&backup.path) {
            let Some((place, name)) = self.locate_copy(&backup.path) else {
                return Err(refused(what, format!("{} is not in `backups.copies`", backup.path)));
            };
            let bucket = Box::pin(self.bucket(place)).await?;
            read_off_site(&bucket, name, file, expected).await?
        } else {
            read_local(backup, file, expected)?
        };

        match content {
            Content::Intact(bytes) => Ok(bytes),
            Content::Damaged(reason) => Err(damaged_error(what.to_owned(), backup.path.clone(), reason)),
        }
    }

    /// Splits `PLACE/CLUSTER/BACKUP/FILE` into the place and the name of the copy. A previewed conversion has another name
    /// in its manifest.
    fn locate_copy<'u>(&self, url: &'u str) -> Option<(&OffSite, &'u str)> {
        let (dir, _file) = url.rsplit_once('/')?;
        let (cluster_dir, name) = dir.rsplit_once('/')?;
        let (to, _cluster) = cluster_dir.rsplit_once('/')?;
        let place = self.off_site.iter().find(|place| place.to == to)?;
        Some((place, name))
    }
}

fn write_attachment(dir: &Path, file: &str, content: &[u8], what: &str) -> Result<Attachment, CallError> {
    let size = content.len() as u64;
    check_size_limit(file, size).map_err(|reason| refused(what, reason))?;
    write_private(&dir.join(file), content).map_err(|error| file_error(what, &error))?;
    Ok(Attachment { size, sha256: sha256_hex(content) })
}

/// The field that the descriptions of every format have.
#[derive(Deserialize)]
struct DescriptionHeader {
    schema: String,
}

/// Leaves out the hosts that are described in a newer format.
fn parse_description(text: &[u8]) -> Result<ClusterDescription, String> {
    let header: DescriptionHeader = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    parse_format_version(Some(&header.schema), CLUSTER_FORMAT, None)?;

    let mut description: ClusterDescription = serde_json::from_slice(text).map_err(|error| error.to_string())?;
    description.hosts.retain(|_, host| host.has_known_format());
    Ok(description)
}

/// The archive is not compressed, so it is smaller than `encrypted`.
fn decrypt_archive(encrypted: &[u8], keys: &PrivateKeys) -> Result<Secret<Vec<u8>>, DecryptionError> {
    let mut tar = Vec::with_capacity(encrypted.len());
    decrypt(encrypted, keys)?.read_to_end(&mut tar).map_err(|error| DecryptionError::Damaged(error.to_string()))?;
    Ok(Secret::new(tar))
}

#[cfg(test)]
mod tests {
    use super::parse_description;

    #[test]
    fn a_newer_format_is_refused_before_its_content_is_parsed() {
        let reason = parse_description(br#"{"schema": "etcdops/cluster/v2", "inventory": 7}"#).unwrap_err();
        assert!(reason.contains("its format is 2"), "{reason}");
    }
}
