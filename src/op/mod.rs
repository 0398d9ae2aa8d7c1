//! Operations on hosts, etcd and the backup store, and their responses. This module does no I/O. `transport` executes
//! each [`Call`].

pub mod backup_store;
pub mod comparison;
pub mod data_dir;
pub mod error;
pub mod etcd;
pub mod host;
pub mod http;
pub mod keys;
pub mod local;
pub mod manual;
mod observations;
pub mod query;
pub mod response;
pub mod v2;

pub use backup_store::{BackupStoreOp, BackupStoreResponse};
pub use data_dir::{DataDirState, MemberRole};
pub use error::{ALLOW_FORWARDING_HINT, CallError, Fault, Rejection, THIS_MACHINE, check_connections_hint};
pub use etcd::{EtcdOp, EtcdResponse};
pub use host::all::*;
pub use host::{HostOp, HostQuery, HostResponse, Op, Tag};
pub use http::{HttpRequest, HttpResponse, RequestKind};
pub use observations::{Observations, QueryResult};
pub use query::{Observation, Query, StoreState, StoreStates};
pub use response::{Response, extract_response};

use crate::base::duration::Span;

/// A single query or change, with its target and timeout.
#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    pub to: CallTarget,
    pub timeout: Span,
}

/// The destination of a call, and the operation to run there.
#[derive(Clone, Debug, PartialEq)]
pub enum CallTarget {
    /// A host's shell. A change with a `tag` runs detached from this process, and the tag finds it again.
    Host { host: String, op: HostOp, tag: Option<Tag> },
    /// One RPC to one etcd endpoint (client URL), without fail-over to another.
    Etcd { endpoint: String, op: EtcdOp },
    /// One HTTP request from the bastion.
    Http(HttpRequest),
    /// The cluster's backup store on the bastion.
    BackupStore(BackupStoreOp),
    /// A task on the whole v2 store, which needs the shell and both APIs of one member.
    V2(Box<v2::V2Op>),
    /// A shell command of the inventory, on the bastion.
    Bastion { command: String, change: bool },
    /// A command of a runbook, on the bastion.
    Local { command: local::LocalCommand, change: bool },
}

impl CallTarget {
    /// Changes are recorded in the journal.
    pub fn is_change(&self) -> bool {
        match self {
            Self::Host { op, .. } => op.is_change(),
            Self::Etcd { op, .. } => op.is_change(),
            Self::Http(request) => request.change,
            Self::BackupStore(op) => op.is_change(),
            Self::V2(op) => op.task != v2::V2Task::Compare,
            Self::Bastion { change, .. } | Self::Local { change, .. } => *change,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Reply {
    Host(HostResponse),
    Etcd(EtcdResponse),
    Http(HttpResponse),
    BackupStore(BackupStoreResponse),
    V2(Box<v2::V2Report>),
    CommandOutput(host::RunOutput),
}

/// Receives the progress of a running call.
pub trait ProgressSink: Sync {
    /// `done` of `total` bytes, if the total is known.
    fn bytes(&self, done: u64, total: Option<u64>);
    /// A line that the host printed, or the reason for waiting.
    fn line(&self, text: &str);
}

/// Ignores all progress.
pub struct NoProgress;

impl ProgressSink for NoProgress {
    fn bytes(&self, _done: u64, _total: Option<u64>) {}
    fn line(&self, _text: &str) {}
}
