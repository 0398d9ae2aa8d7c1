//! Lists the old data directories that runs have left on a host.

use super::HostCall;
use crate::host::service::ServiceSeen;
use crate::op::CallError;
use crate::op::host::{HostAnswer, HostOp};

/// Lists the leftover data, and reads the content of each data directory in it.
pub(super) async fn with_content(request: &HostCall<'_>, op: &HostOp) -> Result<HostAnswer, CallError> {
    let answer = request.perform(op, None).await?;
    let HostAnswer::OldCopies(mut seen) = answer else {
        return Ok(answer);
    };
    let logs: Vec<String> = seen.copies.iter().map(|copy| copy.path.clone()).collect();
    for copy in seen.copies.iter_mut().filter(|copy| copy.backup.is_none() && !copy.program) {
        let own_log = logs.iter().find(|log| **log != copy.path && ending(log) == ending(&copy.path));
        let place = ServiceSeen {
            exists: true,
            data_dir: Some(copy.path.clone()),
            data_dir_exists: true,
            wal_dir: own_log.cloned(),
            ..ServiceSeen::default()
        };
        let held = request.copy(place).await?;
        copy.holds = Some(held).filter(|held| held.there);
    }
    Ok(HostAnswer::OldCopies(seen))
}

/// Data and log that were moved away together have names with the same ending.
fn ending(path: &str) -> Option<&str> {
    path.rsplit_once(".etcdops-").map(|(_, ending)| ending)
}
