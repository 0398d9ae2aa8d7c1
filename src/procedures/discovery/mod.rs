//! Discovers a cluster from one address or from a backup, and drafts its inventory.
//!
//! - Commands: `init`

pub(crate) mod access;
pub(crate) mod agents;
pub(crate) mod borrow;
pub(crate) mod defaults;
pub(crate) mod draft;
pub(crate) mod host_files;
pub(crate) mod hosts;
pub(crate) mod problems;
pub(crate) mod rebuild;
pub(crate) mod routes;
mod service;
pub(crate) mod stored;
pub(crate) mod tls_search;

use crate::base::files::FileError;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{Cause, Symptom};
use crate::host::service::identity::ServiceName;
use crate::host::service::{ActiveState, ServiceState};
use crate::op::CallError;
use crate::transport::Transport;
use crate::transport::tls::TlsError;

/// Connects to a drafted cluster with the operator's credentials.
pub(crate) trait Connect: Sync {
    fn connect(&self, cluster: &ClusterConfig) -> Result<Box<dyn Transport>, DiscoveryError>;
}

#[derive(Debug)]
pub(crate) enum DiscoveryError {
    /// The draft is not a valid inventory.
    Draft(String),
    Tls(TlsError),
    Host(CallError),
    File(FileError),
}

/// The host on which discovery starts, and its etcd service.
pub(crate) struct Seed {
    /// The SSH destination.
    pub(crate) host: String,
    pub(crate) service: Box<ServiceState>,
    /// The service's name, if it is not the default.
    pub(crate) unit: Option<ServiceName>,
}

/// Whether the host's etcd serves no clients on any route. An etcd that starts without a quorum accepts connections,
/// but does not respond. `cause`: why a query of it failed.
pub(crate) fn is_down(service: &ServiceState, cause: Option<&Cause>) -> bool {
    let is_silent = cause.is_some_and(|cause| cause.symptom == Some(Symptom::Silent));
    service.unit.exists && (!service.is_active() || service.unit.active == ActiveState::Activating || is_silent)
}
