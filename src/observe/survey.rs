//! Queries all endpoints of a cluster in parallel, and sends follow-up queries as responses arrive. One timeout covers
//! the whole survey.

mod completion;
mod destination;
mod follow_up;
mod logs;

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{Either, select};
use futures_util::stream::FuturesUnordered;
use jiff::Timestamp;

use super::responses::{EndpointQuery, EndpointResponses, KeyCount, Responses};
use super::{Depth, FIRST_ATTEMPT_TIMEOUT};
use crate::base::duration::{Span, format_elapsed};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::metrics::{Metrics, parse_member_id};
use crate::op::{Call, CallError, EtcdResponse, Fault, HostResponse, NoProgress, Reply, extract_response};
use crate::transport::{AwaitedLogin, Responsiveness, SILENCE_THRESHOLD, Transport};

/// The minimum time that a brief survey gives unresponsive members if the others have confirmed quorum. It includes
/// the time for which their ports have already ignored connections.
const SILENT_WAIT: Duration = Duration::from_secs(1);

/// Replaces `SILENT_WAIT` for members that were already unresponsive before this survey.
const STILL_SILENT_WAIT: Duration = Duration::from_millis(20);

/// The minimum time to wait for a host without a member.
const SPARE_WAIT: Duration = Duration::from_millis(10);

/// A brief survey gives up on a member after this multiple of the highest latency so far.
const LATENCY_FACTOR: u32 = 8;

/// The delay before a member without a leader is queried again.
const RETRY_DELAY: Duration = Duration::from_millis(250);

struct Response {
    endpoint: usize,
    query: EndpointQuery,
    took_ms: f64,
    reply: Result<Reply, CallError>,
}

type Pending<'a> = FuturesUnordered<Pin<Box<dyn Future<Output = Response> + Send + 'a>>>;

/// The pending queries and collected responses of one cluster check.
pub struct Survey<'a> {
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    started: Timestamp,
    /// When the current round of queries started. It is reset if all endpoints are retried.
    round_started: Timestamp,
    timeout: Duration,
    depth: Depth,
    /// Whether to fetch each endpoint's metrics along with its status.
    reads_metrics: bool,
    responses: Responses,
    /// The members of all lists that were reported.
    known_members: Vec<Member>,
    outstanding: BTreeSet<(usize, EndpointQuery)>,
    retried: BTreeSet<(usize, EndpointQuery)>,
    inspected_hosts: BTreeSet<String>,
    searched_hosts: BTreeSet<String>,
    /// The query for v2 keys has not been sent yet, or has failed.
    needs_v2_query: bool,
    /// The IDs of the clusters whose leased keys have been queried.
    lease_queried_clusters: BTreeSet<u64>,
    /// Failed endpoints that may have no member. Their hosts are inspected only if a member is unhealthy.
    possible_spares: Vec<usize>,
    pending: Pending<'a>,
    max_latency: Duration,
    /// Each pending query through a proxy holds a clone. It gets its whole timeout, however fast direct members respond.
    proxied_queries: Arc<()>,
}

impl<'a> Survey<'a> {
    pub fn new(cluster: &'a ClusterConfig, transport: &'a dyn Transport, timeout: Span, depth: Depth) -> Self {
        let started = transport.timeout_clock();
        Self {
            cluster,
            transport,
            started,
            round_started: started,
            timeout: timeout.0,
            depth,
            reads_metrics: false,
            responses: Responses::default(),
            known_members: Vec::new(),
            outstanding: BTreeSet::new(),
            retried: BTreeSet::new(),
            inspected_hosts: BTreeSet::new(),
            searched_hosts: BTreeSet::new(),
            needs_v2_query: true,
            lease_queried_clusters: BTreeSet::new(),
            possible_spares: Vec::new(),
            pending: FuturesUnordered::new(),
            max_latency: Duration::ZERO,
            proxied_queries: Arc::default(),
        }
    }

    #[must_use]
    pub fn with_metrics(self, reads_metrics: bool) -> Self {
        Self { reads_metrics, ..self }
    }

    pub fn into_responses(self) -> Responses {
        self.responses
    }

    /// Runs until all needed responses have arrived or the timeout expires.
    pub async fn run(&mut self) {
        for url in &self.cluster.endpoints {
            self.add_endpoint(url, true, None);
        }
        for host in &self.cluster.hosts {
            if let Some(url) = &host.client_url {
                self.add_endpoint(url, false, None);
            }
        }
        if self.depth == Depth::Thorough && !self.responses.endpoints.is_empty() {
            self.query_v2_keys(0);
        }

        while let Some(response) = self.next_response().await {
            // The metrics take long because of their size.
            if response.reply.is_ok() && response.query != EndpointQuery::Quota {
                let took = Duration::from_secs_f64(response.took_ms.max(0.0) / 1000.0);
                self.max_latency = self.max_latency.max(took);
            }
            self.handle_response(response);
            if self.is_complete() && !self.inspect_possible_spares() && !self.retry_if_all_timed_out() {
                break;
            }
        }

        self.wait_for_spare_hosts().await;
        while self.has_pending_split_brain_read()
            && let Some(response) = self.pending.next().await
        {
            self.handle_response(response);
        }
    }

    /// Waits for hosts without a member, because a separate cluster may run there. The wait is about as long as the
    /// slowest response so far.
    async fn wait_for_spare_hosts(&mut self) {
        if !self.has_pending_spares() {
            return;
        }
        let mut end = self.transport.pause(self.max_latency.clamp(SPARE_WAIT, SILENT_WAIT));
        while self.has_pending_spares() {
            match select(self.pending.next(), end).await {
                Either::Left((Some(response), rest)) => {
                    self.handle_response(response);
                    end = rest;
                }
                _ => return,
            }
        }
    }

    fn has_pending_spares(&self) -> bool {
        self.outstanding.iter().any(|(endpoint, _)| {
            let entry = &self.responses.endpoints[*endpoint];
            let is_spare = match self.depth {
                Depth::Thorough => !entry.configured && entry.expected_member.is_none(),
                Depth::Brief => {
                    self.member(*endpoint).is_none() && self.transport.silent_for(&entry.url) < SILENCE_THRESHOLD
                }
            };
            is_spare && entry.status_error().is_none()
        })
    }

    /// Returns `None` if no query is pending, or if a brief survey has given up on the unresponsive members.
    async fn next_response(&mut self) -> Option<Response> {
        if self.depth == Depth::Thorough || !self.only_unresponsive_remain() {
            return self.pending.next().await;
        }

        let elapsed = self.transport.timeout_clock().duration_since(self.round_started).unsigned_abs();
        let silent_for = |(endpoint, _): &(usize, EndpointQuery)| {
            self.transport.silent_for(&self.responses.endpoints[*endpoint].url)
        };
        let shortest = self.outstanding.iter().map(silent_for).min().unwrap_or_default();
        let silent_before = shortest.saturating_sub(elapsed);
        let were_silent = silent_before >= SILENCE_THRESHOLD;
        let min_wait = if were_silent { STILL_SILENT_WAIT } else { SILENT_WAIT.saturating_sub(silent_before) };
        let wait = min_wait.max(self.max_latency * LATENCY_FACTOR);
        let left = wait.saturating_sub(elapsed);

        if !left.is_zero()
            && let Either::Left((response, _)) = select(self.pending.next(), self.transport.pause(left)).await
        {
            return response;
        }
        if Arc::strong_count(&self.proxied_queries) > 1 {
            return self.pending.next().await;
        }

        for (endpoint, query) in std::mem::take(&mut self.outstanding) {
            let entry = &mut self.responses.endpoints[endpoint];
            if query == EndpointQuery::Status && entry.status.is_none() {
                let text = format!(
                    "no response within {}, although other members responded",
                    format_elapsed(shortest.max(wait))
                );
                entry.status = Some(Err(CallError::new(Fault::Timeout, "query the status", &entry.url, text)));
            }
        }
        None
    }

    fn remaining(&self) -> Duration {
        let elapsed = self.transport.timeout_clock().duration_since(self.started).unsigned_abs();
        self.timeout.saturating_sub(elapsed)
    }

    /// The timeout for queries that are optional or will be retried.
    fn short_timeout(&self) -> Duration {
        FIRST_ATTEMPT_TIMEOUT.min(self.timeout * 2 / 5)
    }

    fn is_slow(&self, endpoint: usize) -> bool {
        self.transport.responsiveness(&self.responses.endpoints[endpoint].url) == Responsiveness::Slow
    }

    fn add_endpoint(&mut self, url: &str, configured: bool, expected: Option<Id>) {
        let same = |known: &EndpointResponses| known.url.trim_end_matches('/') == url.trim_end_matches('/');
        if let Some(known) = self.responses.endpoints.iter_mut().find(|known| same(known)) {
            known.expected_member = known.expected_member.or(expected);
            return;
        }
        self.responses.endpoints.push(EndpointResponses::new(url, configured, expected));
        let index = self.responses.endpoints.len() - 1;
        for query in [EndpointQuery::Status, EndpointQuery::Members, EndpointQuery::Read] {
            self.send(index, query, self.short_timeout());
        }
        if self.reads_metrics {
            self.send(index, EndpointQuery::Quota, self.short_timeout());
        }
    }

    fn send(&mut self, endpoint: usize, query: EndpointQuery, timeout: Duration) {
        self.send_after(Duration::ZERO, endpoint, query, timeout);
    }

    /// Retries a query after a delay, unless most of the time is used up.
    fn retry_later(&mut self, endpoint: usize, query: EndpointQuery) {
        if self.remaining() >= self.timeout * 2 / 5 {
            self.send_after(RETRY_DELAY, endpoint, query, self.short_timeout());
        }
    }

    fn send_after(&mut self, pause: Duration, endpoint: usize, query: EndpointQuery, timeout: Duration) {
        let Some(to) = self.destination(endpoint, query) else {
            return;
        };

        // A read also hangs without a leader. It is retried with the whole timeout if there is one.
        let gets_whole_timeout = self.is_slow(endpoint) && query != EndpointQuery::Read;
        let timeout = if gets_whole_timeout { self.remaining() } else { timeout.min(self.remaining()) };
        if timeout.is_zero() || !self.outstanding.insert((endpoint, query)) {
            return;
        }

        let transport = self.transport;
        let login = transport.await_login(&to, self.remaining().saturating_sub(timeout + pause));
        let mut delayed = login.is_some().then(|| self.proxied_queries.clone());
        self.pending.push(Box::pin(async move {
            if let Some(login) = login
                && login.await == AwaitedLogin::Direct
            {
                delayed = None;
            }
            if !pause.is_zero() {
                transport.pause(pause).await;
            }

            let call = Call { to, timeout: Span(timeout) };
            let before = transport.timeout_clock();
            let reply = transport.perform(&call, &NoProgress).await;
            let took_ms = transport.timeout_clock().duration_since(before).as_secs_f64() * 1000.0;
            drop(delayed);
            Response { endpoint, query, took_ms, reply }
        }));
    }

    /// Stores a response and sends any follow-up queries.
    fn handle_response(&mut self, response: Response) {
        let Response { endpoint, query, took_ms, reply } = response;
        self.outstanding.remove(&(endpoint, query));
        let entry = &mut self.responses.endpoints[endpoint];
        match query {
            EndpointQuery::Status => {
                let status = reply.and_then(|reply| match reply {
                    Reply::Etcd(EtcdResponse::Status(status)) => Ok((status, took_ms)),
                    _ => Err(unexpected_response(&entry.url)),
                });
                // If a retry fails, keep the earlier response.
                if status.is_ok() || entry.status_ok().is_none() {
                    entry.status = Some(status);
                    self.after_status(endpoint);
                }
            }
            EndpointQuery::Members => {
                let members = reply.and_then(|reply| match reply {
                    Reply::Etcd(EtcdResponse::Members { cluster_id, members }) => Ok((cluster_id, members)),
                    _ => Err(unexpected_response(&entry.url)),
                });
                entry.members = Some(members);
                self.after_members(endpoint);
            }
            EndpointQuery::Read => {
                let read = reply.and_then(|reply| match reply {
                    Reply::Etcd(response @ (EtcdResponse::Read { .. } | EtcdResponse::ReadDenied)) => Ok(response),
                    _ => Err(unexpected_response(&entry.url)),
                });
                entry.read = Some(read);
                self.after_read(endpoint);
            }
            EndpointQuery::Keys => {
                if let Ok(Reply::Etcd(EtcdResponse::Counted { keys, revision })) = reply {
                    entry.keys = Some(KeyCount { keys, revision });
                }
            }
            EndpointQuery::Leases => {
                if let Ok(Reply::Etcd(EtcdResponse::Leased(leased))) = reply {
                    entry.leased = Some(leased);
                }
            }
            EndpointQuery::Service => self.handle_service(endpoint, reply),
            EndpointQuery::Log => self.handle_log(endpoint, reply),
            _ => self.handle_http(endpoint, query, reply),
        }
        self.replace_foreign_metrics(endpoint);
    }

    fn handle_http(&mut self, endpoint: usize, query: EndpointQuery, reply: Result<Reply, CallError>) {
        let entry = &mut self.responses.endpoints[endpoint];
        let response = reply.and_then(|reply| match reply {
            Reply::Http(response) => Ok(response),
            _ => Err(unexpected_response(&entry.url)),
        });
        match query {
            EndpointQuery::Version => entry.version = Some(response),
            EndpointQuery::Live => {
                if response.is_ok_and(|response| response.status != 404) {
                    self.send(endpoint, EndpointQuery::Ready, self.timeout);
                }
            }
            EndpointQuery::Ready => entry.ready = Some(response),
            EndpointQuery::PeerVersion => entry.peer_version = Some(response),
            EndpointQuery::Metrics => entry.metrics = Some(response),
            EndpointQuery::Quota => {
                if let Ok(response) = response {
                    entry.metrics_source = parse_member_id(&response.body);
                    entry.quota = follow_up::parse_quota(&response.body);
                    entry.refused_writes = follow_up::has_refused_writes(&response.body);
                    entry.started = follow_up::parse_metric(&response.body, "process_start_time_seconds");
                    entry.all_metrics = self.reads_metrics.then(|| Metrics::parse(&response.body));
                    entry.metrics_read_at = self.reads_metrics.then(|| self.transport.now());
                }
            }
            EndpointQuery::PeerMembers => {
                let members = response.as_ref().ok().and_then(super::member_lists::parse_peer_members);
                entry.peer_members = Some(response);
                self.add_members(members.unwrap_or_default());
            }
            _ => {
                entry.v2_keys = Some(response);
                self.after_v2_keys(endpoint);
            }
        }
    }

    fn handle_service(&mut self, endpoint: usize, reply: Result<Reply, CallError>) {
        let Some(host) = self.host(endpoint).map(|host| host.name.clone()) else {
            return;
        };
        if let Ok(Reply::Host(HostResponse::Pod(pod))) = reply {
            self.responses.pods.insert(host, pod);
            return;
        }
        self.responses.services.insert(host, extract_response(reply));
        self.search_logs();
        let error = self.responses.endpoints[endpoint].status_error();
        if error.is_some_and(follow_up::is_timeout) {
            self.send(endpoint, EndpointQuery::Metrics, self.short_timeout());
        }
    }
}

fn unexpected_response(entry: &str) -> CallError {
    CallError::new(Fault::InvalidResponse, "query etcd", entry, "unexpected response type")
}
