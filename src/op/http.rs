//! One HTTP request from the bastion, with the cluster's TLS files.

use crate::cluster::member::Id;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    /// `GET`, `PUT`, …
    pub method: String,
    pub url: String,
    pub body: Option<String>,
    /// Use the cluster's CA and client certificate.
    pub cluster_tls: bool,
    /// The request changes something.
    pub change: bool,
    pub kind: RequestKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// Never carries credentials.
    Plain,
    /// Like `Plain`, but only the metrics of this member are accepted. A load balancer may choose another one.
    MetricsOf(Id),
    /// A request to etcd's v2 API. If it is denied, it is repeated as the etcd user.
    V2,
    /// Like `V2`, but the response is neither cut off nor redacted, and must not be printed. A body is a form.
    V2Data,
}

impl HttpRequest {
    /// A GET request to the client URL of a member.
    pub fn get(member: &str, path: &str) -> Self {
        Self {
            method: "GET".to_owned(),
            url: format!("{}{path}", member.trim_end_matches('/')),
            body: None,
            cluster_tls: true,
            change: false,
            kind: RequestKind::Plain,
        }
    }

    /// A request for the metrics of `member`, or of whichever member responds at `endpoint`.
    pub fn metrics(endpoint: &str, member: Option<Id>) -> Self {
        Self { kind: member.map_or(RequestKind::Plain, RequestKind::MetricsOf), ..Self::get(endpoint, "/metrics") }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// At most 64 KiB, 4 MiB of metrics, or 256 MiB for [`RequestKind::V2Data`].
    pub body: String,
}
