//! The change files in the directory of an off-site copy.

use futures_util::TryStreamExt;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt};

use super::{IDLE_TIMEOUT, ObjectBucket};
use crate::backup_list::chain::{ChangeFile, ChangeFiles};
use crate::op::CallError;
use crate::procedures::backup::store::backup_list::MANIFEST;
use crate::procedures::backup::store::chain::MAX_FILE_SIZE;

/// The directory of one copy.
pub(in crate::procedures::backup::store) struct CopyDirectory {
    pub(super) name: String,
    pub(super) objects: Vec<ObjectMeta>,
    /// The names of the files that were uploaded since the listing.
    added: Vec<String>,
}

impl CopyDirectory {
    pub(in crate::procedures::backup::store) fn files(&self) -> ChangeFiles {
        ChangeFiles::from_names(list_file_names(&self.objects).chain(self.added.iter().map(String::as_str)))
    }
}

pub(super) fn list_file_names(objects: &[ObjectMeta]) -> impl Iterator<Item = &str> {
    objects.iter().filter_map(|object| object.location.filename())
}

impl ObjectBucket {
    /// `None`: the bucket has no complete copy of this backup.
    pub(in crate::procedures::backup::store) async fn list_changes(
        &self,
        name: &str,
    ) -> Result<Option<CopyDirectory>, CallError> {
        let what = format!("list the changes of copy {name}");
        let mut listing = self.store.list(Some(&self.path(&[name])?));

        let mut objects = Vec::new();
        loop {
            let next = async { listing.try_next().await.map_err(|error| self.failed(&what, &error)) };
            let Some(object) = self.limit_time(&what, IDLE_TIMEOUT, next).await? else { break };
            objects.push(object);
        }

        let is_complete = list_file_names(&objects).any(|file| file == MANIFEST);
        Ok(is_complete.then(|| CopyDirectory { name: name.to_owned(), objects, added: Vec::new() }))
    }

    pub(in crate::procedures::backup::store) async fn put_changes(
        &self,
        copy: &mut CopyDirectory,
        file: &ChangeFile,
        stored: Vec<u8>,
    ) -> Result<(), CallError> {
        let sent = self.transfers.put(&self.path(&[&copy.name, &file.name()])?, stored.into()).await;
        sent.map_err(|error| self.failed(&format!("copy the changes of backup {}", copy.name), &error))?;
        copy.added.push(file.name());
        Ok(())
    }

    /// `None`: a follower has merged and deleted the file.
    pub(in crate::procedures::backup::store) async fn read_changes(
        &self,
        name: &str,
        file: &ChangeFile,
    ) -> Result<Option<Vec<u8>>, CallError> {
        let what = format!("fetch the changes of backup {name}");
        self.read_limited(&self.path(&[name, &file.name()])?, MAX_FILE_SIZE, &what).await
    }
}
