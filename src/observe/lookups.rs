//! Takes the samples at earlier revisions and Raft indexes that a comparison of histories needs.
//!
//! A failed lookup is not an error. Without its sample the comparison gives no proof, so the data is kept.

use super::READ_DATA_DIR_TIMEOUT;
use crate::backup_list::StoredBackup;
use crate::base::join::join_all;
use crate::etcd_files::key_sample::KeySample;
use crate::op::{BackupStoreOp, Call, CallTarget, DataDirState, NoProgress, extract_response};
use crate::transport::{Transport, query_host};

/// Makes these data directories, each given with its host, comparable with each other.
pub async fn sample_data_dirs(data_dirs: &mut [(&str, &mut DataDirState)], transport: &dyn Transport) {
    sample_keys(data_dirs, transport).await;
    look_up_entries(data_dirs, transport).await;
}

async fn sample_keys(data_dirs: &mut [(&str, &mut DataDirState)], transport: &dyn Transport) {
    let lookups = data_dirs.iter().map(async |(host, data_dir)| {
        let lookup = data_dir.plan_lookup(data_dirs.iter().map(|(_, other)| &**other))?;
        query_host(host, lookup, transport, READ_DATA_DIR_TIMEOUT).await.ok()
    });
    let results = join_all(lookups).await;

    for ((_, data_dir), samples) in data_dirs.iter_mut().zip(results) {
        data_dir.samples.extend(samples.unwrap_or_default());
    }
}

async fn look_up_entries(data_dirs: &mut [(&str, &mut DataDirState)], transport: &dyn Transport) {
    let lookups = data_dirs.iter().map(async |(host, data_dir)| {
        let lookup = data_dir.plan_entry_lookup(data_dirs.iter().map(|(_, other)| &**other))?;
        query_host(host, lookup, transport, READ_DATA_DIR_TIMEOUT).await.ok()
    });
    let results = join_all(lookups).await;

    for ((_, data_dir), entries) in data_dirs.iter_mut().zip(results) {
        data_dir.looked_up_entries.extend(entries.unwrap_or_default());
    }
}

/// The samples that make a backup comparable with these data directories.
pub async fn sample_backup(
    backup: &StoredBackup,
    data_dirs: &[&DataDirState],
    transport: &dyn Transport,
) -> Vec<KeySample> {
    let Some(op) = BackupStoreOp::sample_for(backup, data_dirs.iter().copied()) else { return Vec::new() };
    let call = Call { to: CallTarget::BackupStore(op), timeout: READ_DATA_DIR_TIMEOUT };
    extract_response::<Box<[KeySample]>>(transport.perform(&call, &NoProgress).await).unwrap_or_default().into()
}
