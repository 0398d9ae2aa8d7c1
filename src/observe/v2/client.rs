//! Requests for the values in the v2 store of one member. Errors contain neither keys nor values.

use std::time::Instant;

use futures_util::future::try_join_all;
use jiff::{SignedDuration, Timestamp};

use super::{PARALLEL_REQUESTS, send_request};
use crate::base::duration::Span;
use crate::etcd_files::v2_export::{SavedNode, SavedNodes};
use crate::etcd_files::wal::{V2Kind, V2Name};
use crate::op::v2::{ListedNode, build_request, is_not_found};
use crate::op::{CallError, Fault, HttpRequest, RequestKind};
use crate::transport::Transport;

#[derive(Clone, Copy)]
pub struct V2Client<'a> {
    pub transport: &'a dyn Transport,
    pub endpoint: &'a str,
    /// For each response.
    pub timeout: Span,
    /// The task and the member, for errors.
    pub operation: &'a str,
    pub member: &'a str,
}

impl V2Client<'_> {
    /// Lists the root and then each hidden name recursively. `add` also gets the time of the request.
    pub async fn list_all(
        self,
        hidden: Vec<V2Name>,
        mut add: impl FnMut(ListedNode, Instant) + Send,
    ) -> Result<(), CallError> {
        // In this order, each directory comes before its children.
        let roots = [vec![V2Name::new(V2Kind::Key, "")], hidden].concat();
        for names in roots.chunks(PARALLEL_REQUESTS) {
            let requested = Instant::now();
            for body in self.send_recursive("GET", names).await?.into_iter().flatten() {
                add(self.parse_node(body)?, requested);
            }
        }
        Ok(())
    }

    pub async fn read_nodes(self, hidden: Vec<V2Name>) -> Result<SavedNodes, CallError> {
        let mut nodes = SavedNodes::new();
        let now = self.transport.now();
        self.list_all(hidden, |node, _| flatten_into(&mut nodes, node, now)).await?;
        Ok(nodes)
    }

    /// Consumes the body, because it can be large.
    pub fn parse_node(self, body: String) -> Result<ListedNode, CallError> {
        // The parser's message may quote a value.
        let node = ListedNode::parse(&body);
        drop(body);
        node.map_err(|_| self.error(Fault::Refused, "the listing is invalid or nested too deeply"))
    }

    pub async fn send_recursive(self, method: &str, names: &[V2Name]) -> Result<Vec<Option<String>>, CallError> {
        let mut bodies = Vec::new();
        for names in names.chunks(PARALLEL_REQUESTS) {
            let responses = try_join_all(names.iter().map(|name| {
                let mut request = build_request(self.endpoint, name);
                request.url.push_str("?recursive=true");
                self.send(method, request)
            }));
            bodies.extend(responses.await?);
        }
        Ok(bodies)
    }

    /// Returns the body, or `None` if there was nothing to read, create or delete.
    pub async fn send(self, method: &str, request: HttpRequest) -> Result<Option<String>, CallError> {
        let url = request.url.clone();
        let request =
            HttpRequest { method: method.to_owned(), change: method != "GET", kind: RequestKind::V2Data, ..request };
        let response = send_request(request, self.transport, self.timeout).await.map_err(|error| CallError {
            operation: self.operation.to_owned(),
            target: self.member.to_owned(),
            message: error.message.replace(&url, self.endpoint),
            ..error
        })?;

        match response.status {
            200 | 201 => Ok(Some(response.body)),
            401 => Err(self.denied()),
            // Authentication is already disabled, or the key already exists.
            409 | 412 => Ok(None),
            _ if is_not_found(&response) => Ok(None),
            404 => Err(self.error(Fault::Unsupported, "the v2 API is disabled")),
            status => Err(self.error(Fault::InvalidResponse, format!("the v2 API responded with HTTP {status}"))),
        }
    }

    pub fn denied(self) -> CallError {
        self.error(Fault::Auth, "the v2 API denies access")
    }

    pub fn error(self, fault: Fault, reason: impl Into<String>) -> CallError {
        CallError::new(fault, self.operation, self.member, reason)
    }
}

fn flatten_into(nodes: &mut SavedNodes, node: ListedNode, now: Timestamp) {
    if node.key.len() > 1 {
        let ttl = SignedDuration::from_secs(node.ttl.max(0));
        let expires = node.expiration.map(|_| now.checked_add(ttl).unwrap_or(Timestamp::MAX));
        let value = (!node.dir).then(|| node.value.unwrap_or_default());
        nodes.insert(node.key, SavedNode { value, expires });
    }
    for child in node.nodes {
        flatten_into(nodes, child, now);
    }
}
