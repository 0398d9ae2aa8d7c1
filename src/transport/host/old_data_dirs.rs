//! Lists the old data directories that runs have left on a host.

use super::HostCall;
use crate::host::service::{ServiceState, StorageState, UnitState};
use crate::op::CallError;
use crate::op::host::{HostOp, HostResponse};

/// Lists the leftover data, and reads the content of each data directory in it.
pub(super) async fn with_content(request: &HostCall<'_>, op: &HostOp) -> Result<HostResponse, CallError> {
    let response = request.perform(op, None).await?;
    let HostResponse::OldDataDirs(mut state) = response else {
        return Ok(response);
    };
    let logs: Vec<String> = state.entries.iter().map(|data_dir| data_dir.path.clone()).collect();
    for data_dir in state.entries.iter_mut().filter(|data_dir| data_dir.backup.is_none() && !data_dir.is_binary) {
        let own_log = logs.iter().find(|log| **log != data_dir.path && ending(log) == ending(&data_dir.path));
        let place = ServiceState {
            unit: UnitState { exists: true, ..UnitState::default() },
            storage: StorageState {
                data_dir: Some(data_dir.path.clone()),
                data_dir_exists: true,
                wal_dir: own_log.cloned(),
                ..StorageState::default()
            },
            ..ServiceState::default()
        };
        let held = request.read_data_dir(place, true).await?;
        data_dir.contents = Some(held).filter(|held| held.has_data);
    }
    Ok(HostResponse::OldDataDirs(state))
}

/// Data and log that were moved away together have names with the same ending.
fn ending(path: &str) -> Option<&str> {
    path.rsplit_once(".etcdops-").map(|(_, ending)| ending)
}
