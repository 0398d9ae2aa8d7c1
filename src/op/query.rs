//! Read-only queries made by probes, conditions and facts. The `observe` module executes each with one or more calls.

use super::HostQuery;
use super::backup_store::{BackupStoreOp, BackupStoreResponse};
use super::comparison::Comparison;
use super::error::CallError;
use super::etcd::EtcdResponse;
use super::host::{HostOp, HostResponse, RunOutput};
use super::http::{HttpRequest, HttpResponse};
use super::local::LocalCommand;
use super::v2::{V2Content, V2Op, V2Report, V2Sources};
use crate::base::duration::Span;
use crate::cluster::observed::Observed;
use crate::findings::{HealthSummary, Report};

#[derive(Clone, Debug, PartialEq)]
pub enum Query {
    /// The state of all members and endpoints.
    Cluster,
    /// One query to a host.
    Host {
        host: String,
        op: HostOp,
    },
    Http(HttpRequest),
    /// A command on the bastion; it must change nothing.
    Bastion {
        command: String,
        /// It reads large files, and may take longer.
        long_running: bool,
    },
    /// A command of a runbook that is declared read-only, on the bastion.
    Local {
        command: LocalCommand,
        timeout: Span,
    },
    /// The summary of every member's store at one revision (0: the latest that one of them reports).
    Hashes {
        revision: u64,
    },
    /// The voters, grouped by the data that they hold.
    Comparison,
    /// Fails if etcd denies the user the operations of the root role.
    RootRole {
        endpoint: String,
    },
    /// The size that the database would have without its key history.
    LiveSize {
        endpoint: String,
    },
    /// All health checks. Only these hosts are inspected.
    Health {
        hosts: Vec<String>,
    },
    /// The verdict of all health checks. Every host that is not dead is inspected.
    HealthSummary {
        dead: Vec<String>,
    },
    /// A read-only operation on the backup store.
    BackupStore(BackupStoreOp),
    /// The names of the v2 keys, users and roles.
    V2Content(V2Sources),
    /// A comparison of all v2 keys with their v3 copies.
    V2Report(Box<V2Op>),
}

/// The result of a query.
#[derive(Clone, Debug, PartialEq)]
pub enum Observation {
    Cluster(Box<Observed>),
    Etcd(Box<EtcdResponse>),
    Host(HostResponse),
    Http(HttpResponse),
    /// Each member's store state or error, by host or endpoint.
    Hashes(StoreStates),
    Comparison(Comparison),
    Health(Report),
    HealthSummary(HealthSummary),
    BackupStore(BackupStoreResponse),
    CommandOutput(RunOutput),
    V2Content(Box<V2Content>),
    V2Report(Box<V2Report>),
    Failed(CallError),
}

impl Query {
    /// A read-only operation on a host.
    pub fn on_host(host: &str, op: impl HostQuery) -> Self {
        Self::Host { host: host.to_owned(), op: op.into() }
    }

    /// The unit and process of a host.
    pub fn service(host: &str) -> Self {
        Self::on_host(host, super::InspectService)
    }

    /// Only the state of a host's unit.
    pub fn unit(host: &str) -> Self {
        Self::on_host(host, super::InspectUnit)
    }

    /// Finds an etcd binary on this machine.
    pub fn tool(name: &str) -> Self {
        Self::BackupStore(BackupStoreOp::Tool { name: name.to_owned() })
    }

    pub fn stat(host: &str, path: &str) -> Self {
        Self::on_host(host, super::Stat { path: path.to_owned() })
    }
}

/// The store of each member, by host or endpoint.
pub type StoreStates = Vec<(String, Result<StoreState, String>)>;

/// A summary of a member's own store, at the queried revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreState {
    /// etcd's hash of keys and values.
    pub hash: u32,
    pub keys: u64,
    /// The store's present revision.
    pub revision: u64,
    /// The revision up to which it is compacted: hashes can be compared only if this is equal.
    pub compacted: u64,
}

/// The default timeout of a host query.
pub const HOST_QUERY_TIMEOUT: Span = Span(std::time::Duration::from_secs(20));
