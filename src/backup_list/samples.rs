//! Backups for unit tests.

use jiff::Timestamp;

use super::StoredBackup;
use crate::cluster::host::Keep;
use crate::etcd_files::Agreement;
use crate::etcd_files::manifest::tests::sample_manifest;
use crate::etcd_files::suspect::tests::manifest_during_alarm;

/// A verified live backup.
pub(crate) fn sample(name: &str, taken: Timestamp) -> StoredBackup {
    StoredBackup::new(sample_manifest(name, taken), format!("/library/{name}/snapshot.db"))
}

pub(crate) fn during_alarm(name: &str, second: i64, agreement: Option<Agreement>) -> StoredBackup {
    StoredBackup::new(manifest_during_alarm(name, second, agreement), format!("/library/{name}/snapshot.db"))
}

pub(crate) fn keep_last(count: u32) -> Keep {
    Keep { last: Some(count), ..Keep::default() }
}
