//! Queries all endpoints of a cluster in parallel, and sends follow-up queries as responses arrive. One timeout covers
//! the whole survey.

mod destination;
mod enough;
mod follow;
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

use super::responses::{Counted, EndpointQuestion, EndpointResponses, Responses};
use super::{Depth, FIRST_ATTEMPT_TIMEOUT};
use crate::base::duration::{Span, format_elapsed};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::metrics::Metrics;
use crate::op::{Call, CallError, EtcdResponse, Fault, NoProgress, Reply, extract_response};
use crate::transport::{SUSPICIOUS, Transport};

/// The minimum time that a brief survey gives unresponsive members if the others have confirmed quorum.
const SILENT_WAIT: Duration = Duration::from_secs(1);

/// Replaces `SILENT_WAIT` for members that were already unresponsive before this survey.
const STILL_SILENT_WAIT: Duration = Duration::from_millis(20);

/// The minimum time to wait for a host without a member.
const SPARE_WAIT: Duration = Duration::from_millis(10);

/// A brief survey gives up on a member after this multiple of the highest latency so far.
const SLOWER: u32 = 8;

/// The delay before a member without a leader is queried again.
const PAUSE: Duration = Duration::from_millis(250);

struct Response {
    endpoint: usize,
    question: EndpointQuestion,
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
    asked: Timestamp,
    timeout: Duration,
    depth: Depth,
    /// Whether to fetch each endpoint's metrics along with its status.
    reads_metrics: bool,
    responses: Responses,
    /// The members of all lists that were reported.
    known: Vec<Member>,
    outstanding: BTreeSet<(usize, EndpointQuestion)>,
    asked_twice: BTreeSet<(usize, EndpointQuestion)>,
    services_asked: BTreeSet<String>,
    logs_asked: BTreeSet<String>,
    /// The query for v2 keys has not been sent yet, or has failed.
    asks_old_keys: bool,
    /// The IDs of the clusters whose leased keys have been queried.
    lease_queried_clusters: BTreeSet<u64>,
    /// Failed endpoints that may have no member. Their hosts are inspected only if a member is unhealthy.
    strays: Vec<usize>,
    pending: Pending<'a>,
    slowest: Duration,
    /// Each pending query through a proxy holds a clone. It gets its whole timeout, however fast direct members respond.
    delayed: Arc<()>,
}

impl<'a> Survey<'a> {
    pub fn new(cluster: &'a ClusterConfig, transport: &'a dyn Transport, timeout: Span, depth: Depth) -> Self {
        let started = transport.now();
        Self {
            cluster,
            transport,
            started,
            asked: started,
            timeout: timeout.0,
            depth,
            reads_metrics: false,
            responses: Responses::default(),
            known: Vec::new(),
            outstanding: BTreeSet::new(),
            asked_twice: BTreeSet::new(),
            services_asked: BTreeSet::new(),
            logs_asked: BTreeSet::new(),
            asks_old_keys: true,
            lease_queried_clusters: BTreeSet::new(),
            strays: Vec::new(),
            pending: FuturesUnordered::new(),
            slowest: Duration::ZERO,
            delayed: Arc::default(),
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
            self.ask_old_keys(0);
        }
        while let Some(response) = self.next().await {
            if response.reply.is_ok() {
                let took = Duration::from_secs_f64(response.took_ms.max(0.0) / 1000.0);
                self.slowest = self.slowest.max(took);
            }
            self.take(response);
            if self.settled() && !self.explain_strays() && !self.repeat_if_all_are_silent() {
                break;
            }
        }
        self.wait_for_spare_hosts().await;
        while self.awaits_other_side()
            && let Some(response) = self.pending.next().await
        {
            self.take(response);
        }
    }

    /// Waits for hosts without a member, because a separate cluster may run there. The wait is about as long as the
    /// slowest response so far.
    async fn wait_for_spare_hosts(&mut self) {
        if !self.spares_are_open() {
            return;
        }
        let mut end = self.transport.pause(self.slowest.clamp(SPARE_WAIT, SILENT_WAIT));
        while self.spares_are_open() {
            match select(self.pending.next(), end).await {
                Either::Left((Some(response), rest)) => {
                    self.take(response);
                    end = rest;
                }
                _ => return,
            }
        }
    }

    fn spares_are_open(&self) -> bool {
        self.outstanding.iter().any(|(endpoint, _)| {
            let place = &self.responses.endpoints[*endpoint];
            let is_spare = match self.depth {
                Depth::Thorough => !place.configured && place.expected.is_none(),
                Depth::Brief => self.member(*endpoint).is_none() && self.transport.silent_for(&place.url) < SUSPICIOUS,
            };
            is_spare && place.status_error().is_none()
        })
    }

    /// Returns `None` if no query is pending, or if a brief survey has given up on the unresponsive members.
    async fn next(&mut self) -> Option<Response> {
        if self.depth == Depth::Thorough || !self.only_the_silent_remain() {
            return self.pending.next().await;
        }
        let elapsed = self.transport.now().duration_since(self.asked).unsigned_abs();
        let silent_for = |(endpoint, _): &(usize, EndpointQuestion)| {
            self.transport.silent_for(&self.responses.endpoints[*endpoint].url)
        };
        let shortest = self.outstanding.iter().map(silent_for).min().unwrap_or_default();
        let were_silent = shortest >= SUSPICIOUS + elapsed;
        let min_wait = if were_silent { STILL_SILENT_WAIT } else { SILENT_WAIT };
        let enough = min_wait.max(self.slowest * SLOWER);
        let left = enough.saturating_sub(elapsed);
        if !left.is_zero()
            && let Either::Left((response, _)) = select(self.pending.next(), self.transport.pause(left)).await
        {
            return response;
        }
        if Arc::strong_count(&self.delayed) > 1 {
            return self.pending.next().await;
        }
        for (endpoint, question) in std::mem::take(&mut self.outstanding) {
            let place = &mut self.responses.endpoints[endpoint];
            if question == EndpointQuestion::Status && place.status.is_none() {
                let text = format!(
                    "no answer within {}, although other members responded",
                    format_elapsed(shortest.max(enough))
                );
                place.status = Some(Err(CallError::new(Fault::Timeout, "query the status", &place.url, text)));
            }
        }
        None
    }

    fn remaining(&self) -> Duration {
        let elapsed = self.transport.now().duration_since(self.started).unsigned_abs();
        self.timeout.saturating_sub(elapsed)
    }

    /// The timeout for queries that are optional or will be retried.
    fn short_timeout(&self) -> Duration {
        FIRST_ATTEMPT_TIMEOUT.min(self.timeout * 2 / 5)
    }

    fn add_endpoint(&mut self, url: &str, configured: bool, expected: Option<Id>) {
        let same = |known: &EndpointResponses| known.url.trim_end_matches('/') == url.trim_end_matches('/');
        if let Some(known) = self.responses.endpoints.iter_mut().find(|known| same(known)) {
            known.expected = known.expected.or(expected);
            return;
        }
        self.responses.endpoints.push(EndpointResponses::new(url, configured, expected));
        let index = self.responses.endpoints.len() - 1;
        for question in [EndpointQuestion::Status, EndpointQuestion::Members, EndpointQuestion::Read] {
            self.ask(index, question, self.short_timeout());
        }
        if self.reads_metrics {
            self.ask(index, EndpointQuestion::Quota, self.short_timeout());
        }
    }

    fn ask(&mut self, endpoint: usize, question: EndpointQuestion, timeout: Duration) {
        self.ask_after(Duration::ZERO, endpoint, question, timeout);
    }

    /// Retries a query after a delay, unless most of the time is used up.
    fn ask_later(&mut self, endpoint: usize, question: EndpointQuestion) {
        if self.remaining() >= self.timeout * 2 / 5 {
            self.ask_after(PAUSE, endpoint, question, self.short_timeout());
        }
    }

    fn ask_after(&mut self, pause: Duration, endpoint: usize, question: EndpointQuestion, timeout: Duration) {
        let Some(to) = self.destination(endpoint, question) else {
            return;
        };
        let timeout = timeout.min(self.remaining());
        if timeout.is_zero() || !self.outstanding.insert((endpoint, question)) {
            return;
        }
        let transport = self.transport;
        let login = transport.await_login(&to, self.remaining().saturating_sub(timeout + pause));
        let mut delayed = login.is_some().then(|| self.delayed.clone());
        self.pending.push(Box::pin(async move {
            if let Some(login) = login
                && !login.await
            {
                delayed = None;
            }
            if !pause.is_zero() {
                transport.pause(pause).await;
            }
            let call = Call { to, timeout: Span(timeout) };
            let before = transport.now();
            let reply = transport.perform(&call, &NoProgress).await;
            let took_ms = transport.now().duration_since(before).as_secs_f64() * 1000.0;
            drop(delayed);
            Response { endpoint, question, took_ms, reply }
        }));
    }

    /// Stores a response and sends any follow-up queries.
    fn take(&mut self, response: Response) {
        let Response { endpoint, question, took_ms, reply } = response;
        self.outstanding.remove(&(endpoint, question));
        let place = &mut self.responses.endpoints[endpoint];
        match question {
            EndpointQuestion::Status => {
                let status = reply.and_then(|reply| match reply {
                    Reply::Etcd(EtcdResponse::Status(status)) => Ok((status, took_ms)),
                    _ => Err(unexpected_response(&place.url)),
                });
                // If a retry fails, keep the earlier response.
                if status.is_ok() || place.status_ok().is_none() {
                    place.status = Some(status);
                    self.after_status(endpoint);
                }
            }
            EndpointQuestion::Members => {
                let members = reply.and_then(|reply| match reply {
                    Reply::Etcd(EtcdResponse::Members { cluster_id, members }) => Ok((cluster_id, members)),
                    _ => Err(unexpected_response(&place.url)),
                });
                place.members = Some(members);
                self.after_members(endpoint);
            }
            EndpointQuestion::Read => {
                let read = reply.and_then(|reply| match reply {
                    Reply::Etcd(response @ (EtcdResponse::Read { .. } | EtcdResponse::ReadDenied)) => Ok(response),
                    _ => Err(unexpected_response(&place.url)),
                });
                place.read = Some(read);
                self.after_read(endpoint);
            }
            EndpointQuestion::Keys => {
                if let Ok(Reply::Etcd(EtcdResponse::Counted { keys, revision })) = reply {
                    place.keys = Some(Counted { keys, revision });
                }
            }
            EndpointQuestion::Leases => {
                if let Ok(Reply::Etcd(EtcdResponse::Leased(leased))) = reply {
                    place.leased = Some(leased);
                }
            }
            EndpointQuestion::Service => self.take_service(endpoint, reply),
            EndpointQuestion::Log => self.take_log(endpoint, reply),
            _ => self.take_http(endpoint, question, reply),
        }
    }

    fn take_http(&mut self, endpoint: usize, question: EndpointQuestion, reply: Result<Reply, CallError>) {
        let place = &mut self.responses.endpoints[endpoint];
        let response = reply.and_then(|reply| match reply {
            Reply::Http(response) => Ok(response),
            _ => Err(unexpected_response(&place.url)),
        });
        match question {
            EndpointQuestion::Version => place.version = Some(response),
            EndpointQuestion::Live => {
                if response.is_ok_and(|response| response.status != 404) {
                    self.ask(endpoint, EndpointQuestion::Ready, self.timeout);
                }
            }
            EndpointQuestion::Ready => place.ready = Some(response),
            EndpointQuestion::PeerVersion => place.peer_version = Some(response),
            EndpointQuestion::Metrics => place.metrics = Some(response),
            EndpointQuestion::Quota => {
                if let Ok(response) = response {
                    place.quota = follow::quota(&response.body);
                    place.refused_writes = follow::refused_writes(&response.body);
                    place.started = follow::metric(&response.body, "process_start_time_seconds");
                    place.all_metrics = self.reads_metrics.then(|| Metrics::parse(&response.body));
                }
            }
            EndpointQuestion::PeerMembers => {
                let members = response.as_ref().ok().and_then(super::views::peer_members);
                place.peer_members = Some(response);
                self.learn(members.unwrap_or_default());
            }
            _ => {
                place.old_keys = Some(response);
                self.after_old_keys(endpoint);
            }
        }
    }

    fn take_service(&mut self, endpoint: usize, reply: Result<Reply, CallError>) {
        let Some(host) = self.host(endpoint).map(|host| host.name.clone()) else {
            return;
        };
        self.responses.services.insert(host, extract_response(reply));
        self.search_logs();
        let error = self.responses.endpoints[endpoint].status_error();
        if error.is_some_and(follow::is_timeout) {
            self.ask(endpoint, EndpointQuestion::Metrics, self.short_timeout());
        }
    }
}

fn unexpected_response(place: &str) -> CallError {
    CallError::new(Fault::InvalidResponse, "query etcd", place, "unexpected response type")
}
