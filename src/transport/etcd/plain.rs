//! Plain HTTP requests over the connection that gRPC uses: with TLS etcd serves both on it, and another handshake would take longer
//! than the answer.

use std::time::Duration;

use http_body_util::BodyExt;
use tonic::body::Body;
use tonic::transport::Channel;
use tower::ServiceExt;
use tower_service::Service;
use url::Position;

use super::Etcd;
use crate::op::{CallError, HttpAnswer, HttpRequest};
use crate::transport::dial::{target_of, timeout_error};
use crate::transport::http::LONGEST_BODY;

impl Etcd {
    /// Sends the request over the endpoint's own connection. `None`: there is none, or it cannot be used for this; the request must
    /// then be sent by `Http`.
    pub async fn get(&self, request: &HttpRequest, bound: Duration) -> Option<Result<HttpAnswer, CallError>> {
        let is_plain = request.method == "GET" && request.body.is_none() && request.cluster_tls;
        let target = target_of(&request.url).ok()?;
        if !is_plain || !target.is_https {
            return None;
        }
        let link = self.existing_link(&target)?;
        let url = url::Url::parse(&request.url).ok()?;
        let path = url[Position::BeforePath..Position::AfterQuery].to_owned();
        match tokio::time::timeout(bound, ask(link.channel.clone(), path)).await {
            Ok(answer) => answer.map(Ok),
            Err(_) => {
                let late = timeout_error(&link.notes, bound);
                Some(Err(CallError::new(late.fault, "GET request", &request.url, late.message)))
            }
        }
    }
}

async fn ask(mut channel: Channel, path: String) -> Option<HttpAnswer> {
    let question = http::Request::get(path).body(Body::empty()).ok()?;
    let response = channel.ready().await.ok()?.call(question).await.ok()?;
    let kind = response.headers().get(http::header::CONTENT_TYPE);
    // A port that serves only gRPC (`--listen-client-http-urls`) refuses in its own way.
    if kind.is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc")) {
        return None;
    }
    let status = response.status().as_u16();
    let (mut incoming, mut body) = (response.into_body(), Vec::new());
    while body.len() < LONGEST_BODY
        && let Some(frame) = incoming.frame().await
    {
        body.extend_from_slice(frame.ok()?.data_ref().map_or(&[][..], |data| data));
    }
    body.truncate(LONGEST_BODY);
    let body = String::from_utf8_lossy(&body).into_owned();
    Some(HttpAnswer { status, body })
}
