//! Reads the facts about the keys of a backup that its manifest omits, because manifests are not encrypted.

use std::path::Path;
use std::time::{Duration, Instant};

use super::{BackupStore, unreadable};
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::summary::{self, ReadingDepth, WriteDigest};
use crate::etcd_files::{Damage, StoredBackup};
use crate::op::CallError;

impl BackupStore {
    pub(super) async fn leased_keys(&self, backup: &StoredBackup) -> Result<Leased, CallError> {
        self.read_database(backup, Leased::read).await
    }

    /// Empty if the database is too large to read within a minute.
    pub(super) async fn recent_writes(&self, backup: &StoredBackup) -> Result<Vec<WriteDigest>, CallError> {
        let read =
            |source: &DatabasePart| summary::read(source, ReadingDepth::All(Instant::now() + Duration::from_secs(60)));
        Ok(self.read_database(backup, read).await?.recent_writes)
    }

    async fn read_database<T: Send + 'static>(
        &self,
        kept: &StoredBackup,
        parse: fn(&DatabasePart) -> Result<T, Damage>,
    ) -> Result<T, CallError> {
        let (backup_store, backup) = (self.clone(), kept.clone());
        let read = move || {
            let plain = backup_store.plain(&backup)?;
            DatabasePart::open(plain.path())
                .and_then(|source| parse(&source))
                .map_err(|damage| unreadable(Path::new(&backup.path), damage))
        };
        tokio::task::spawn_blocking(read).await.map_err(|error| unreadable(Path::new(&kept.path), error))?
    }
}
