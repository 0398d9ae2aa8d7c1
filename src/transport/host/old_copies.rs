//! Lists the old data directories that runs have left on a host.

use super::HostCall;
use crate::host::service::ServiceState;
use crate::op::CallError;
use crate::op::host::{HostAnswer, HostOp};

/// Lists the leftover data, and reads the content of each data directory in it.
pub(super) async fn with_content(request: &HostCall<'_>, op: &HostOp) -> Result<HostAnswer, CallError> {
    let answer = request.perform(op, None).await?;
    let HostAnswer::OldCopies(mut state) = answer else {
        return Ok(answer);
    };
    let logs: Vec<String> = state.copies.iter().map(|copy| copy.path.clone()).collect();
    for copy in state.copies.iter_mut().filter(|copy| copy.backup.is_none() && !copy.program) {
        let own_log = logs.iter().find(|log| **log != copy.path && ending(log) == ending(&copy.path));
        let place = ServiceState {
            exists: true,
            data_dir: Some(copy.path.clone()),
            data_dir_exists: true,
            wal_dir: own_log.cloned(),
            ..ServiceState::default()
        };
        let held = request.copy(place).await?;
        copy.holds = Some(held).filter(|held| held.there);
    }
    Ok(HostAnswer::OldCopies(state))
}

/// Data and log that were moved away together have names with the same ending.
fn ending(path: &str) -> Option<&str> {
    path.rsplit_once(".etcdops-").map(|(_, ending)| ending)
}
