//! Reads the leased keys of a backup. Its manifest does not name them, because manifests are not encrypted.

use std::path::Path;

use super::{Library, unreadable};
use crate::etcd_files::StoredBackup;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::leased::Leased;
use crate::op::CallError;

impl Library {
    pub(super) async fn leased_keys(&self, kept: &StoredBackup) -> Result<Leased, CallError> {
        let (library, backup) = (self.clone(), kept.clone());
        let read = move || {
            let plain = library.plain(&backup)?;
            DatabasePart::open(plain.path())
                .and_then(|source| Leased::read(&source))
                .map_err(|damage| unreadable(Path::new(&backup.path), damage))
        };
        tokio::task::spawn_blocking(read).await.map_err(|error| unreadable(Path::new(&kept.path), error))?
    }
}
