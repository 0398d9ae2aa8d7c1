//! Keeps the connections on which metrics or v2 keys were transferred. Every verification of a run reads the metrics
//! again, and each v2 key needs its own request. A new TLS connection takes two more round trips than the request itself.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use reqwest::Client;

use crate::op::{HttpRequest, RequestKind};
use crate::transport::lock;

/// A firewall may forget an idle connection without closing it, and a name may get another address.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);

/// By [`choose_pool`].
#[derive(Default)]
pub(super) struct KeptClients(Mutex<HashMap<String, Vec<KeptClient>>>);

struct KeptClient {
    client: Client,
    idle_since: Instant,
}

impl KeptClients {
    /// Removes the client, so that a connection on which a request fails or is canceled is not used again.
    pub(super) fn take(&self, request: &HttpRequest) -> Option<Client> {
        let pool = choose_pool(request)?;
        let kept = lock(&self.0).get_mut(pool)?.pop()?;
        (kept.idle_since.elapsed() < MAX_IDLE_TIME).then_some(kept.client)
    }

    pub(super) fn keep(&self, request: &HttpRequest, client: Client) {
        if let Some(pool) = choose_pool(request) {
            lock(&self.0).entry(pool.to_owned()).or_default().push(KeptClient { client, idle_since: Instant::now() });
        }
    }
}

/// Returns `None` for the requests that test whether a port accepts connections, or that must not be sent twice.
fn choose_pool(request: &HttpRequest) -> Option<&str> {
    if request.kind == RequestKind::V2Data {
        return request.url.split_once("/v2/").map(|(endpoint, _)| endpoint);
    }

    let reads_metrics =
        request.method == "GET" && request.url.ends_with("/metrics") && request.cluster_tls && !request.change;
    reads_metrics.then_some(request.url.as_str())
}
