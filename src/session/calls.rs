//! Calls that commands make themselves, outside of a run.

use crate::base::duration::Span;
use crate::etcd_files::Shelf;
use crate::op::{Call, CallError, HostOp, LibraryAnswer, LibraryOp, Reply, To, Unwatched, Watch};
use crate::transport::Transport;

/// Builds a host call that is not detached, so it stops when this process exits.
pub(crate) fn on_host(host: &str, op: impl Into<HostOp>, timeout: Span) -> Call {
    let to = To::Host { host: host.to_owned(), op: op.into(), tag: None };
    Call { to, timeout }
}

pub(crate) async fn shelf(transport: &dyn Transport, timeout: Span) -> Result<Shelf, CallError> {
    match library(transport, LibraryOp::List, timeout).await? {
        LibraryAnswer::Shelf(found) => Ok(found),
        _ => Ok(Shelf::default()),
    }
}

pub(crate) async fn library(
    transport: &dyn Transport,
    op: LibraryOp,
    timeout: Span,
) -> Result<LibraryAnswer, CallError> {
    watched_library(transport, op, timeout, &Unwatched).await
}

pub(crate) async fn watched_library(
    transport: &dyn Transport,
    op: LibraryOp,
    timeout: Span,
    watch: &dyn Watch,
) -> Result<LibraryAnswer, CallError> {
    let call = Call { to: To::Library(op), timeout };
    match transport.perform(&call, watch).await? {
        Reply::Library(answer) => Ok(answer),
        _ => Ok(LibraryAnswer::Done),
    }
}
