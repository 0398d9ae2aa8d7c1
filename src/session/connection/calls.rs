//! Calls that commands make themselves, outside of a run.

use crate::backup_list::BackupList;
use crate::base::duration::Span;
use crate::op::{
    BackupStoreOp, BackupStoreResponse, Call, CallError, CallTarget, HostOp, NoProgress, ProgressSink, Reply,
};
use crate::transport::Transport;

/// Builds a host call that is not detached, so it stops when this process exits.
pub(crate) fn build_host_call(host: &str, op: impl Into<HostOp>, timeout: Span) -> Call {
    let to = CallTarget::Host { host: host.to_owned(), op: op.into(), tag: None };
    Call { to, timeout }
}

pub(crate) async fn fetch_backup_list(transport: &dyn Transport, timeout: Span) -> Result<BackupList, CallError> {
    match call_backup_store(transport, BackupStoreOp::List, timeout).await? {
        BackupStoreResponse::BackupList(found) => Ok(found),
        _ => Ok(BackupList::default()),
    }
}

pub(crate) async fn call_backup_store(
    transport: &dyn Transport,
    op: BackupStoreOp,
    timeout: Span,
) -> Result<BackupStoreResponse, CallError> {
    call_backup_store_with_progress(transport, op, timeout, &NoProgress).await
}

pub(crate) async fn call_backup_store_with_progress(
    transport: &dyn Transport,
    op: BackupStoreOp,
    timeout: Span,
    progress: &dyn ProgressSink,
) -> Result<BackupStoreResponse, CallError> {
    let call = Call { to: CallTarget::BackupStore(op), timeout };
    match transport.perform(&call, progress).await? {
        Reply::BackupStore(response) => Ok(response),
        _ => Ok(BackupStoreResponse::Done),
    }
}
