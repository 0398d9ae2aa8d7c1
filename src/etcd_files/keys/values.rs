//! Reads single values of a backup by the revision of their last change. Each takes only a few pages.

use crate::etcd_files::bolt::{Bucket, Database};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::key_value::{KeyValue, Revision};
use crate::etcd_files::source::ReadAt;

pub struct KeyValues<'a, S: ?Sized> {
    database: Database<'a, S>,
    bucket: Bucket,
}

impl<'a, S: ReadAt + ?Sized> KeyValues<'a, S> {
    pub fn open(source: &'a S) -> Result<Self, Damage> {
        let database = Database::open(source)?;
        let (bucket, _) = super::find_key_bucket(&database)?;
        Ok(Self { database, bucket })
    }

    /// Reads the value that this key got at this revision. It is an error if the revision has another key: then the file was replaced.
    pub fn read_at_revision(&self, revision: Revision, key: &[u8]) -> Result<Vec<u8>, Damage> {
        let found = self.database.get(&self.bucket, &revision.encode())?;
        let stored = found.as_deref().and_then(KeyValue::decode);
        match stored.filter(|stored| stored.key == key) {
            Some(stored) => Ok(stored.value.to_vec()),
            None => Err(Damage::file(format!("it has no longer the key that it had at revision {}", revision.main))),
        }
    }
}
