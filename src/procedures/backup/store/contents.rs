//! Reads the facts about the keys of a backup that its manifest omits, because manifests are not encrypted.

use std::path::Path;

use super::{BackupStore, unreadable};
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::summary::read_samples;
use crate::etcd_files::{Damage, StoredBackup};
use crate::op::CallError;

impl BackupStore {
    pub(super) async fn leased_keys(&self, backup: &StoredBackup) -> Result<Leased, CallError> {
        self.read_database(backup, Leased::read).await
    }

    pub(super) async fn sample_keys(
        &self,
        backup: &StoredBackup,
        revisions: Vec<u64>,
    ) -> Result<Vec<KeySample>, CallError> {
        self.read_database(backup, move |source| read_samples(source, &revisions)).await
    }

    async fn read_database<T: Send + 'static>(
        &self,
        kept: &StoredBackup,
        parse: impl FnOnce(&DatabasePart) -> Result<T, Damage> + Send + 'static,
    ) -> Result<T, CallError> {
        let backup_store = self.clone();
        let backup = kept.clone();
        let read = move || {
            let plain = backup_store.plain(&backup)?;
            DatabasePart::open(plain.path())
                .and_then(|source| parse(&source))
                .map_err(|damage| unreadable(Path::new(&backup.path), damage))
        };
        tokio::task::spawn_blocking(read).await.map_err(|error| unreadable(Path::new(&kept.path), error))?
    }
}
