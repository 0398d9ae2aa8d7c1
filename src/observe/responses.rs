//! The raw responses that a survey collects from each endpoint.

use std::collections::BTreeMap;

use crate::cluster::member::{Id, Member};
use crate::cluster::metrics::Metrics;
use crate::cluster::proxy::is_proxy_list;
use crate::host::service::ServiceState;
use crate::op::etcd::{EndpointStatus, LeasedCount, MemberList};
use crate::op::host::{PodState, RecentLog};
use crate::op::{CallError, EtcdResponse, HttpResponse};

/// A query to an endpoint or to its host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum EndpointQuery {
    Status,
    Members,
    /// A linearizable read.
    Read,
    /// GET /version on the client port: needs no credentials.
    Version,
    /// GET /livez on the client port. `Ready` is sent only if this path exists, because in older versions /health
    /// writes to the WAL.
    Live,
    /// GET /health on the client port. It verifies quorum without credentials, and reports a missing leader
    /// immediately.
    Ready,
    /// GET /version on the peer port.
    PeerVersion,
    /// GET /members on the peer port.
    PeerMembers,
    /// HEAD /metrics on the metrics listener, which does not wait for a quorum.
    Metrics,
    /// GET /metrics on the client port: up to 3.5 the only source of the quota, and in all versions the only source of the start time.
    Quota,
    /// GET /v2/keys, a plain read.
    V2Keys,
    /// The number of keys in the member's own store.
    Keys,
    /// The number of keys that have a lease.
    Leases,
    /// Inspects the etcd service on the host, or the pod.
    Service,
    /// Searches the host's recent log for known messages.
    Log,
}

/// All responses from one client URL.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct EndpointResponses {
    pub url: String,
    /// The operator named it; otherwise it comes from the member list or a host's `client_url`.
    pub configured: bool,
    /// The member that has this URL, according to the member list.
    pub expected_member: Option<Id>,
    /// With the response time in milliseconds.
    pub status: Option<Result<(EndpointStatus, f64), CallError>>,
    pub members: Option<Result<(Id, MemberList), CallError>>,
    pub read: Option<Result<EtcdResponse, CallError>>,
    pub version: Option<Result<HttpResponse, CallError>>,
    pub ready: Option<Result<HttpResponse, CallError>>,
    pub peer_version: Option<Result<HttpResponse, CallError>>,
    pub peer_members: Option<Result<HttpResponse, CallError>>,
    pub metrics: Option<Result<HttpResponse, CallError>>,
    /// The member that the metrics below came from.
    pub metrics_source: Option<Id>,
    /// In bytes, from the metrics.
    pub quota: Option<u64>,
    /// Its metrics count writes that were refused for lack of space.
    pub refused_writes: bool,
    /// The start of its process, in seconds since the epoch, from the metrics.
    pub started: Option<f64>,
    /// All metrics, if the survey reads them.
    pub all_metrics: Option<Metrics>,
    pub metrics_read_at: Option<jiff::Timestamp>,
    pub v2_keys: Option<Result<HttpResponse, CallError>>,
    pub keys: Option<KeyCount>,
    pub leased: Option<LeasedCount>,
}

/// The number of keys in one member's store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyCount {
    pub keys: u64,
    /// The revision at which they were counted.
    pub revision: u64,
}

impl EndpointResponses {
    pub fn new(url: &str, configured: bool, expected_member: Option<Id>) -> Self {
        Self { url: url.to_owned(), configured, expected_member, ..Self::default() }
    }

    pub fn status_ok(&self) -> Option<&EndpointStatus> {
        Some(&self.status.as_ref()?.as_ref().ok()?.0)
    }

    pub fn status_error(&self) -> Option<&CallError> {
        self.status.as_ref()?.as_ref().err()
    }

    /// The member list that this endpoint reported.
    pub fn member_list(&self) -> Option<&[Member]> {
        Some(&self.members.as_ref()?.as_ref().ok()?.1)
    }

    /// Whether a grpc-proxy responds at this endpoint.
    pub fn is_proxy(&self) -> bool {
        matches!(&self.members, Some(Ok((id, members))) if is_proxy_list(*id, members))
    }

    /// Whether a linearizable read reached quorum.
    pub fn confirms_quorum(&self) -> bool {
        matches!(self.read, Some(Ok(EtcdResponse::Read { .. } | EtcdResponse::ReadDenied)))
            || matches!(&self.ready, Some(Ok(response)) if response.status == 200)
    }
}

/// Everything that a survey collected.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Responses {
    pub endpoints: Vec<EndpointResponses>,
    pub services: BTreeMap<String, Result<ServiceState, CallError>>,
    pub pods: BTreeMap<String, PodState>,
    pub logs: BTreeMap<String, RecentLog>,
}
