//! Sends the brief queries that reach a host at the same moment as one request.
//!
//! Each query adds itself to the host's queue and yields once, so that the other queries of its round can do the same.
//! The first one that continues sends them all. The host runs them one after another, each in its own subshell. A query
//! that fails does not affect the others, but one that hangs makes them all time out.

use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::oneshot;

use super::HostCall;
use super::frame::Frame;
use super::request::generate_nonce;
use super::shell::{Feed, Payload};
use crate::base::timeouts::Instant;
use crate::op::{CallError, Fault};
use crate::transport::lock;

/// The bootstrap passes a script in the environment, whose size is limited.
const MAX_QUERIES: usize = 16;
/// Queries share a request only if they have about the same deadline, because the request has only one.
const DEADLINE_TOLERANCE: Duration = Duration::from_millis(250);

/// The queries that wait for a request to one host.
#[derive(Default)]
pub(super) struct Queue(Mutex<Vec<QueuedQuery>>);

struct QueuedQuery {
    description: String,
    script: String,
    deadline: Instant,
    reply: oneshot::Sender<Result<Frame, CallError>>,
}

impl Queue {
    /// Removes the queries that can share a request with this deadline.
    fn take_batch(&self, deadline: Instant) -> Vec<QueuedQuery> {
        let mut queue = lock(&self.0);
        queue.retain(|query| !query.reply.is_closed());

        let is_similar =
            |query: &mut QueuedQuery| query.deadline.max(deadline) - query.deadline.min(deadline) <= DEADLINE_TOLERANCE;
        queue.extract_if(.., is_similar).take(MAX_QUERIES).collect()
    }
}

impl HostCall<'_> {
    /// Like `run`, for a query that reads no input and waits for nothing.
    pub(super) async fn run_batched(&self, script: Result<Payload, String>) -> Result<Frame, CallError> {
        let script = script.map_err(|reason| self.not_sent_error(Fault::Unsupported, reason))?;
        let (reply, response) = oneshot::channel();
        let description = self.description.clone();
        let query = QueuedQuery { description, script: script.text.clone(), deadline: self.deadline, reply };
        lock(&self.state.queue.0).push(query);

        tokio::task::yield_now().await;
        self.send_batch(self.state.queue.take_batch(self.deadline)).await;

        // There is no response if the call that took this query was canceled.
        let Ok(response) = response.await else { return self.run(Ok(script)).await };
        let frame = response?;
        self.check_frame(&frame)?;
        Ok(frame)
    }

    /// Makes one request, and gives each query its response.
    async fn send_batch(&self, queries: Vec<QueuedQuery>) {
        if queries.is_empty() {
            return;
        }

        let descriptions: Vec<&str> = queries.iter().map(|query| query.description.as_str()).collect();
        let request = self.subquery(self.state, descriptions.join("; "));
        let boundary = generate_nonce();
        let response = request.exchange(Ok(join_scripts(&queries, &boundary))).await;

        for (index, query) in queries.into_iter().enumerate() {
            let part = match &response {
                Ok(frame) => request.extract_part(frame, index, &boundary),
                Err(error) => Err(error.clone()),
            };
            let _ = query.reply.send(part.map_err(|error| CallError { operation: query.description, ..error }));
        }
    }

    fn extract_part(&self, response: &Frame, index: usize, boundary: &str) -> Result<Frame, CallError> {
        let Some(part) = response.all_bytes("part").get(index) else {
            self.check_frame(response)?;
            return Err(self.error(Fault::InvalidResponse, "the response has no result for this query"));
        };
        Frame::parse(part, boundary).map_err(|error| self.error(Fault::InvalidResponse, error.to_string()))
    }
}

/// A script whose response has one record for each query, which holds the query's own records and exit status.
fn join_scripts(queries: &[QueuedQuery], boundary: &str) -> Payload {
    let mut text = String::new();
    for QueuedQuery { script, .. } in queries {
        text.push_str(&format!("printf 'part<{boundary}.\\n'\n(\n{script})\n"));
        text.push_str(&format!("printf '\\nend {boundary} %s\\n{boundary}.\\n' $?\n"));
    }
    Payload { text, feed: Feed::Lifeline, is_repeatable: true }
}
