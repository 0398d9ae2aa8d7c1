//! etcd 2, which has no gRPC API. The queries of a health check go to its HTTP API instead.

mod gate;

use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use self::gate::{Etcd2Gate, Sighting};
use super::dial::{SharedNotes, with_notes};
use super::http::{FullResponse, Http};
use crate::base::printable::escape_line;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::Symptom;
use crate::cluster::version::Version;
use crate::op::etcd::{EndpointStatus, TEST_WRITE_BYTES};
use crate::op::{CallError, EtcdOp, EtcdResponse, Fault, HttpRequest, RequestKind};

/// The key of reads and test writes. It need not exist.
const PROBE_KEY: &str = "/v2/keys/health";

/// An endpoint that has reported a release of etcd 2.
pub(super) struct Etcd2<'a> {
    http: &'a Http,
    endpoint: &'a str,
    timeout: Duration,
    pub(super) version: Version,
}

/// The response to `/version`.
#[derive(Deserialize)]
struct Versions {
    /// etcd 2.0 uses the other name.
    #[serde(alias = "releaseVersion")]
    etcdserver: Version,
}

#[derive(Deserialize)]
struct Identity {
    id: Id,
}

#[derive(Deserialize)]
struct ListedMembers {
    members: Vec<ListedMember>,
}

#[derive(Deserialize)]
struct ListedMember {
    id: Id,
    name: String,
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "clientURLs")]
    client_urls: Option<Vec<String>>,
}

impl From<ListedMember> for Member {
    fn from(listed: ListedMember) -> Self {
        let escape = |urls: Option<Vec<String>>| urls.iter().flatten().map(|url| escape_line(url)).collect();
        Self {
            id: listed.id,
            name: escape_line(&listed.name),
            peer_urls: escape(listed.peer_urls),
            client_urls: escape(listed.client_urls),
            learner: false,
        }
    }
}

/// Whether this is how a gRPC call to etcd 2 fails.
pub(super) fn may_be_etcd2(endpoint: &str, op: &EtcdOp, error: &CallError) -> bool {
    // The first bytes of a TLS connection are not kept. Calls that run in parallel with the rejected one only see it close.
    let has_http_equivalent = matches!(
        op,
        EtcdOp::Status | EtcdOp::MemberList | EtcdOp::LinearizableRead | EtcdOp::TestWrite | EtcdOp::AlarmList
    );
    let is_tls_connection_lost = error.fault == Fault::ConnectionLost && endpoint.starts_with("https:");
    error.symptom == Some(Symptom::NotEtcd) || is_tls_connection_lost && has_http_equivalent
}

impl<'a> Etcd2<'a> {
    /// Succeeds if the endpoint reports a version of etcd 2.
    pub(super) async fn detect(http: &'a Http, endpoint: &'a str, timeout: Duration) -> Option<Self> {
        // If this fails too, the error of the gRPC call describes the server.
        let response = http.perform(&HttpRequest::get(endpoint, "/version"), timeout).await.ok()?;
        let version = serde_json::from_str::<Versions>(&response.body).ok()?.etcdserver;
        (version.major == 2).then_some(Self { http, endpoint, timeout, version })
    }

    /// `notes` are those of the rejected gRPC connection, which has seen the certificate.
    pub(super) async fn perform(&self, op: &EtcdOp, notes: &SharedNotes) -> Result<EtcdResponse, CallError> {
        let response = match op {
            EtcdOp::Status => self.query_status(notes).await,
            EtcdOp::MemberList => self.list_members().await,
            EtcdOp::LinearizableRead => self.read_through_quorum().await,
            EtcdOp::TestWrite => self.send_test_write().await,
            // Alarms came with etcd 3.
            EtcdOp::AlarmList => Ok(EtcdResponse::Alarms(Vec::new())),
            _ => Err(self.error(Fault::Unsupported, format!("etcd {} has no v3 API", self.version))),
        };
        response.map_err(|error| CallError {
            operation: op.description().to_owned(),
            target: self.endpoint.to_owned(),
            ..error
        })
    }

    async fn query_status(&self, notes: &SharedNotes) -> Result<EtcdResponse, CallError> {
        // The statistics keep naming a leader that is gone. Only a successful read has the Raft position.
        let (stats, leader, root) = tokio::try_join!(
            self.send("GET", "/v2/stats/self", &[200]),
            self.send("GET", "/v2/members/leader", &[200, 503]),
            self.send("HEAD", "/v2/keys/", &[200]),
        )?;
        let has_leader = leader.response.status == 200;

        Ok(EtcdResponse::Status(EndpointStatus {
            cluster_id: self.read_cluster_id(&root)?.0,
            member_id: self.parse_body::<Identity>(&stats)?.id.0,
            version: Some(self.version),
            leader: if has_leader { Some(self.parse_body::<Identity>(&leader)?.id) } else { None },
            raft_term: self.parse_header(&root, "X-Raft-Term")?,
            raft_index: self.parse_header(&root, "X-Raft-Index")?,
            revision: self.parse_header(&root, "X-Etcd-Index")?,
            errors: Some(Vec::new()),
            certificate_not_after: with_notes(notes, |notes| notes.certificate_not_after),
            trusted_ca: with_notes(notes, |notes| notes.trusted_ca.clone()),
            ..EndpointStatus::default()
        }))
    }

    async fn list_members(&self) -> Result<EtcdResponse, CallError> {
        let full = self.send("GET", "/v2/members", &[200]).await?;
        let members = self.parse_body::<ListedMembers>(&full)?.members.into_iter().map(Member::from).collect();
        Ok(EtcdResponse::Members { cluster_id: self.read_cluster_id(&full)?, members })
    }

    async fn read_through_quorum(&self) -> Result<EtcdResponse, CallError> {
        let full = self.send("GET", &format!("{PROBE_KEY}?quorum=true"), &[200, 404]).await?;
        let revision = self.parse_header(&full, "X-Etcd-Index")?;
        Ok(EtcdResponse::Read { cluster_id: self.read_cluster_id(&full)?, revision, auth_disabled: false })
    }

    /// A compare-and-swap with an index that no key has. etcd compares only after Raft has committed the request.
    async fn send_test_write(&self) -> Result<EtcdResponse, CallError> {
        let path = format!("{PROBE_KEY}?prevIndex={}&value={}", i64::MAX, ".".repeat(TEST_WRITE_BYTES));
        // The key is a directory, is missing, or has another index.
        self.send("PUT", &path, &[403, 404, 412]).await?;
        Ok(EtcdResponse::Done)
    }

    /// Fails unless the response has one of the `expected` status codes.
    async fn send(&self, method: &str, path: &str, expected: &[u16]) -> Result<FullResponse, CallError> {
        let request =
            HttpRequest { method: method.to_owned(), kind: RequestKind::V2, ..HttpRequest::get(self.endpoint, path) };
        let full = self.http.perform_with_headers(&request, self.timeout).await?;

        match full.response.status {
            status if expected.contains(&status) => Ok(full),
            401 => Err(self.error(Fault::Auth, "permission denied: use --user with a user that may read `/`")),
            // etcd 2.0 does not say that it has given up waiting for Raft.
            status @ 500.. => Err(self.error(Fault::Timeout, format!("HTTP status {status}"))),
            status => Err(self.error(Fault::Refused, format!("HTTP status {status}"))),
        }
    }

    fn parse_body<T: DeserializeOwned>(&self, full: &FullResponse) -> Result<T, CallError> {
        serde_json::from_str(&full.response.body)
            .map_err(|error| self.error(Fault::InvalidResponse, format!("invalid response: {error}")))
    }

    fn parse_header<T: std::str::FromStr>(&self, full: &FullResponse, name: &str) -> Result<T, CallError> {
        let value = full.headers.get(name).and_then(|value| value.to_str().ok()?.parse().ok());
        value.ok_or_else(|| self.error(Fault::InvalidResponse, format!("the response has no valid {name}")))
    }

    fn read_cluster_id(&self, full: &FullResponse) -> Result<Id, CallError> {
        self.parse_header(full, "X-Etcd-Cluster-Id")
    }

    fn error(&self, fault: Fault, message: impl Into<String>) -> CallError {
        CallError::new(fault, "query etcd", self.endpoint, message)
    }
}
