//! Finds the objects that etcdops owns in a bucket, and deletes them. No other module deletes objects.
//!
//! A manifest of etcdops proves ownership of itself, of the file that it names, and of the attachments and change files,
//! whose names are reserved. Before the manifest exists, the upload marker does the same. Other objects in the same directory are never deleted.

use jiff::{SignedDuration, Timestamp};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use serde::{Deserialize, Serialize};

use super::ObjectBucket;
use super::changes::{CopyDirectory, list_file_names};
use crate::backup_list::chain::ChangeFile;
use crate::base::id::RunId;
use crate::base::ownership::{Kind, MARKER_FILE};
use crate::etcd_files::manifest::attachments::{DESCRIPTION_FILE, HOST_FILES_FILE};
use crate::op::{CallError, Fault};
use crate::procedures::backup::store::Pin;
use crate::procedures::backup::store::backup_list::{MANIFEST, is_name};

/// The format of upload markers.
const SCHEMA: &str = "etcdops/upload/v1";
/// An upload without a manifest counts as abandoned at this age. A younger one may still be running on another machine.
const ABANDONED: SignedDuration = SignedDuration::from_hours(48);

/// The fields that manifests and upload markers have in common.
#[derive(Serialize, Deserialize)]
struct Marker {
    schema: String,
    /// The name of the backup. A marker that was copied to another directory proves nothing there.
    name: String,
    file: String,
}

/// Proof that etcdops wrote the objects of one off-site copy.
#[derive(Debug)]
pub(in crate::procedures::backup::store) struct OwnedCopy {
    name: String,
    file: String,
    /// Those that exist. An older version may have dropped them from the manifest.
    attachments: Vec<&'static str>,
    change_files: Vec<String>,
    has_manifest: bool,
    has_upload_marker: bool,
    /// The last change to any object in the directory.
    modified: Timestamp,
}

impl OwnedCopy {
    /// Returns the proof if `content` marks the directory `name`, which contains `objects`.
    pub(super) fn claim(kind: Kind, content: &[u8], name: &str, objects: &[ObjectMeta]) -> Option<Self> {
        let marker: Marker = serde_json::from_slice(content).ok()?;
        if !kind.is_marker(content) || marker.name != name || !is_name(&marker.file) {
            return None;
        }
        let contains = |file: &str| objects.iter().any(|object| object.location.filename() == Some(file));
        let modified = objects.iter().map(|object| object.last_modified.timestamp()).max()?;
        Some(Self {
            name: marker.name,
            file: marker.file,
            attachments: [DESCRIPTION_FILE, HOST_FILES_FILE].into_iter().filter(|file| contains(file)).collect(),
            change_files: list_file_names(objects).filter_map(ChangeFile::parse).map(|file| file.name()).collect(),
            has_manifest: contains(MANIFEST),
            has_upload_marker: contains(MARKER_FILE),
            modified: Timestamp::from_second(modified).ok()?,
        })
    }

    /// Reports whether this is the remainder of an upload or a deletion that was interrupted long ago.
    pub(super) fn is_abandoned(&self, now: Timestamp) -> bool {
        !self.has_manifest && now.duration_since(self.modified) > ABANDONED
    }
}

impl ObjectBucket {
    /// Writes the marker for `file` of backup `name`. It stays until the copy is deleted.
    pub(super) async fn write_upload_marker(&self, name: &str, file: &str) -> Result<(), CallError> {
        let marker = Marker { schema: SCHEMA.to_owned(), name: name.to_owned(), file: file.to_owned() };
        let content = serde_json::to_vec(&marker).expect("a marker has only strings");
        let written = self.store.put(&self.path(&[name, MARKER_FILE])?, content.into()).await;
        written.map(drop).map_err(|error| self.failed(&format!("copy backup {name}"), &error))
    }

    /// Deletes the manifest first and the upload marker last. After an interruption the remains are not a backup, but are still owned.
    pub(in crate::procedures::backup::store) async fn delete_copy(&self, copy: &OwnedCopy) -> Result<(), CallError> {
        if !copy.has_upload_marker {
            // Older versions wrote no marker. A bucket that is over its quota rejects it, which must not prevent the deletion.
            let _ = self.write_upload_marker(&copy.name, &copy.file).await;
        }

        let mut files: Vec<&str> = Vec::new();
        if copy.has_manifest {
            files.push(MANIFEST);
        }
        files.extend_from_slice(&copy.attachments);
        files.extend(copy.change_files.iter().map(String::as_str));
        files.extend([copy.file.as_str(), MARKER_FILE]);

        for file in files {
            let deleted = self.delete_object(&self.path(&[&copy.name, file])?).await;
            deleted.map_err(|error| self.failed(&format!("delete copy {}", copy.name), &error))?;
        }
        Ok(())
    }

    /// Deletes the change files of a copy that are part of another one there.
    pub(in crate::procedures::backup::store) async fn delete_merged_changes(
        &self,
        copy: &CopyDirectory,
    ) -> Result<(), CallError> {
        let merged = copy.files().merged;
        if merged.is_empty() {
            return Ok(());
        }
        let manifest = self.read_small(&copy.name, MANIFEST).await?.unwrap_or_default();
        let Some(owned) = OwnedCopy::claim(Kind::Backup, &manifest, &copy.name, &copy.objects) else { return Ok(()) };

        for file in merged {
            let deleted = self.delete_object(&self.path(&[&owned.name, &file.name()])?).await;
            deleted.map_err(|error| self.failed("delete a merged change file", &error))?;
        }
        Ok(())
    }

    pub(in crate::procedures::backup::store) async fn read_pin(&self, run: &RunId) -> Result<Option<Pin>, CallError> {
        let name = Pin::file_name(run);
        let content = self.read_object(&self.path(&[&name])?, "read a pin").await?;
        Ok(content.and_then(|content| Pin::parse(&name, &content)))
    }

    pub(in crate::procedures::backup::store) async fn write_pin(&self, pin: &Pin) -> Result<(), CallError> {
        let written = self.store.put(&self.path(&[&Pin::file_name(&pin.run)])?, pin.to_json().into()).await;
        written.map(drop).map_err(|error| self.failed("pin copies", &error))
    }

    /// A pin is its own proof of ownership.
    pub(in crate::procedures::backup::store) async fn delete_pin(&self, run: &RunId) -> Result<(), CallError> {
        if self.read_pin(run).await?.is_none() {
            return Ok(());
        }
        let deleted = self.delete_object(&self.path(&[&Pin::file_name(run)])?).await;
        deleted.map_err(|error| self.failed("unpin copies", &error))
    }

    /// Writes a new object, reads it back and deletes it.
    pub(in crate::procedures::backup::store) async fn try_out(&self) -> Result<(), CallError> {
        let what = "write, read and remove a file";
        let unique = format!("{}-{}", std::process::id(), crate::base::clock::now().as_nanosecond());
        let path = self.path(&[&format!(".etcdops-check-{unique}")])?;
        let text: &[u8] = b"etcdops config check\n";
        let trial = async {
            self.store.put(&path, text.to_vec().into()).await?;
            let back = self.store.get(&path).await?.bytes().await?;
            self.delete_object(&path).await?;
            Ok(back == text)
        };
        match trial.await {
            Ok(true) => Ok(()),
            Ok(false) => {
                let reason = "what comes back is not what was written";
                Err(CallError::new(Fault::InvalidResponse, what, &self.shown, reason))
            }
            Err(error) => Err(self.failed(what, &error)),
        }
    }

    #[expect(clippy::disallowed_methods, reason = "this is the only function that deletes objects")]
    async fn delete_object(&self, path: &Path) -> object_store::Result<()> {
        match self.store.delete(path).await {
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            result => result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{OwnedCopy, SignedDuration, Timestamp};

    #[test]
    fn an_upload_is_abandoned_after_two_days() {
        let upload = OwnedCopy {
            name: "nightly".to_owned(),
            file: "snapshot.db.age".to_owned(),
            attachments: Vec::new(),
            change_files: Vec::new(),
            has_manifest: false,
            has_upload_marker: true,
            modified: Timestamp::UNIX_EPOCH,
        };

        let after = |hours| upload.is_abandoned(upload.modified + SignedDuration::from_hours(hours));
        assert_eq!([48, 49].map(after), [false, true]);
    }
}
