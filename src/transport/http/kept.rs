//! Keeps the connections on which metrics were read. Every verification of a run reads them again, and a new TLS
//! connection takes two more round trips than the request itself.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use reqwest::Client;

use crate::op::HttpRequest;
use crate::transport::lock;

/// A firewall may forget an idle connection without closing it, and a name may get another address.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

/// By URL.
#[derive(Default)]
pub(super) struct KeptClients(Mutex<HashMap<String, KeptClient>>);

struct KeptClient {
    client: Client,
    idle_since: Instant,
}

impl KeptClients {
    /// Removes the client, so that a connection on which a request fails or is canceled is not used again.
    pub(super) fn take(&self, request: &HttpRequest) -> Option<Client> {
        if !reads_metrics(request) {
            return None;
        }

        let kept = lock(&self.0).remove(&request.url)?;
        (kept.idle_since.elapsed() < MAX_IDLE_TIME).then_some(kept.client)
    }

    pub(super) fn keep(&self, request: &HttpRequest, client: Client) {
        if reads_metrics(request) {
            lock(&self.0).insert(request.url.clone(), KeptClient { client, idle_since: Instant::now() });
        }
    }
}

/// Other requests test whether a port accepts connections, or must not be sent twice.
fn reads_metrics(request: &HttpRequest) -> bool {
    request.method == "GET" && request.url.ends_with("/metrics") && request.cluster_tls && !request.change
}
