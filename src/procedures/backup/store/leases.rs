//! Reads the leased keys of a backup. Its manifest does not name them, because manifests are not encrypted.

use std::path::Path;

use super::{Library, unreadable};
use crate::etcd_files::bolt::Database;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::leased::{LeaseScan, Leased};
use crate::etcd_files::{Damage, StoredBackup};
use crate::op::CallError;

impl Library {
    pub(super) async fn leased_keys(&self, kept: &StoredBackup) -> Result<Leased, CallError> {
        let (library, backup) = (self.clone(), kept.clone());
        let read = move || {
            let plain = library.plain(&backup)?;
            scan(plain.path()).map_err(|damage| unreadable(Path::new(&backup.path), damage))
        };
        tokio::task::spawn_blocking(read).await.map_err(|error| unreadable(Path::new(&kept.path), error))?
    }
}

fn scan(path: &Path) -> Result<Leased, Damage> {
    let source = DatabasePart::open(path)?;
    let database = Database::open(&source)?;
    let mut visited = database.nothing_visited();
    let mut scan = LeaseScan::default();
    for bucket in &database.buckets(&mut visited)? {
        database.each(bucket, &mut visited, |_, key, value| {
            scan.add(&bucket.name, key, value);
            Ok(())
        })?;
    }
    Ok(scan.finish())
}
