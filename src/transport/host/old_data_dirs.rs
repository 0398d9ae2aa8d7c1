//! Lists the old data directories that runs have left on a host, and moves them off it.

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::data_dir::Scope;
use super::inspection::AGE_BEFORE_CHANGE;
use super::shell::Feed;
use super::transfer::relay;
use super::{HostCall, Hosts};
use crate::host::service::{ServiceState, StorageState, UnitState};
use crate::op::host::old_data_dirs::LeavingData;
use crate::op::host::{HostOp, HostResponse};
use crate::op::{CallError, DataDirState, NoProgress, ProgressSink};

/// The time limit for one pass over the data. A stalled download ends sooner.
const MOVE_TIMEOUT: Duration = Duration::from_secs(12 * 3600);

impl Hosts {
    /// Writes old data to `to`, a directory as an archive, and returns its SHA-256. Empty data has none.
    pub async fn download_old_data(
        &self,
        data: &LeavingData,
        to: impl Write + Send,
        watch: &dyn ProgressSink,
    ) -> Result<Option<String>, CallError> {
        let description = format!("download {}", data.path);
        let state = self.host_state(&data.host, &description)?;
        let queued = AtomicU64::new(0);
        let call = self.new_call(&state, description, MOVE_TIMEOUT, &queued, watch);

        let service = call.inspect_or_reuse(AGE_BEFORE_CHANGE).await?;
        Box::pin(relay::download_output(&call, data.pack_script(&service), to)).await
    }

    /// Deletes old data, unless it differs from the download that had this digest.
    pub async fn delete_downloaded_data(&self, data: &LeavingData, sha256: Option<&str>) -> Result<(), CallError> {
        let description = format!("delete {}", data.path);
        let state = self.host_state(&data.host, &description)?;
        let queued = AtomicU64::new(0);
        let call = self.new_call(&state, description, MOVE_TIMEOUT, &queued, &NoProgress);

        let service = call.inspect_or_reuse(AGE_BEFORE_CHANGE).await?;
        let script = call.scripts().build_step(&data.delete_script(&service, sha256), Feed::Bytes(Vec::new()));
        let deleted = call.run(script).await;
        // The free space in the last inspection is outdated.
        state.change_count.fetch_add(1, Ordering::Relaxed);
        deleted.map(drop)
    }
}

/// Lists the leftover data, and reads the content of each data directory in it.
pub(super) async fn list_with_contents(request: &HostCall<'_>, op: &HostOp) -> Result<HostResponse, CallError> {
    let response = request.perform(op, None).await?;
    let HostResponse::OldDataDirs(mut state) = response else {
        return Ok(response);
    };
    let paths: Vec<String> = state.entries.iter().map(|data_dir| data_dir.path.clone()).collect();
    for data_dir in state.entries.iter_mut().filter(|data_dir| data_dir.backup.is_none() && !data_dir.is_binary) {
        let own_wal = paths
            .iter()
            .find(|path| **path != data_dir.path && find_run_suffix(path) == find_run_suffix(&data_dir.path));
        let service = ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            storage: StorageState {
                data_dir: Some(data_dir.path.clone()),
                data_dir_exists: true,
                wal_dir: own_wal.cloned(),
                ..StorageState::default()
            },
            ..ServiceState::default()
        };
        let contents = match request.read_data_dir(service, Scope::WithSetAsideData).await {
            Ok(contents) => contents,
            Err(error) if error.is_connection_fault() => return Err(error),
            // One unreadable directory must not hide itself and the others.
            Err(error) => DataDirState { has_data: true, damage: vec![error.message], ..DataDirState::default() },
        };
        data_dir.contents = Some(contents).filter(|contents| contents.has_data);
    }
    Ok(HostResponse::OldDataDirs(state))
}

/// A data directory and a WAL that were moved aside together have the same suffix.
fn find_run_suffix(path: &str) -> Option<&str> {
    path.rsplit_once(".etcdops-").map(|(_, suffix)| suffix)
}
