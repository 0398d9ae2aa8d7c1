//! Saves an old data directory as a backup, so that it can be deleted without a comparison.

use super::CleanupDecision;
use crate::base::duration::Span;
use crate::etcd_files::{Agreement, BackupSource};
use crate::op::backup_store::{DamagedData, Salvage};
use crate::op::{BackupStoreOp, BackupStoreResponse, Call, CallTarget, NoProgress, Reply};
use crate::transport::Transport;

const TIMEOUT: Span = Span::seconds(4 * 3600);

/// Stores the database with its WAL applied. Fails unless the new backup has every write.
pub async fn save_as_backup(decision: &CleanupDecision, name: &str, transport: &dyn Transport) -> Result<(), String> {
    let held = decision.data_dir.contents.as_ref().ok_or("it contains no database")?;
    let host = Some(decision.host.clone());
    let salvage = Salvage {
        name: name.to_owned(),
        from: vec![DamagedData {
            host: host.clone(),
            data: decision.data_dir.path.clone(),
            wal_dir: held.wal_dir.clone(),
        }],
        replay: true,
        etcd_hosts: vec![decision.host.clone()],
        // A suspect backup does not count as the newest one.
        source: BackupSource {
            cluster_id: held.cluster,
            member_id: held.member,
            host,
            version: None,
            agreement: Some(Agreement::Unknown),
            possibly_behind: false,
        },
        run: None,
        step: None,
    };

    let call = Call { to: CallTarget::BackupStore(BackupStoreOp::Salvage(salvage)), timeout: TIMEOUT };
    match transport.perform(&call, &NoProgress).await.map_err(|error| error.to_string())? {
        Reply::BackupStore(BackupStoreResponse::Found(Some(backup))) if backup.manifest.salvaged.is_none() => Ok(()),
        _ => Err(format!("no etcd could apply its WAL, so backup {name} may lack writes")),
    }
}
