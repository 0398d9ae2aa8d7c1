//! Inspects the hosts in parallel, with one SSH round trip each. A host without a response has a reason instead.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use jiff::Timestamp;

use super::Request;
use crate::base::duration::Span;
use crate::base::sort::CollectMap;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::observed::{MemberHealth, Symptom};
use crate::findings::Gap;
use crate::host::service::ServiceState;
use crate::observe::{Depth, Evidence};
use crate::op::{self, CallError, Fault};
use crate::step::peer_links::urls_to_test;
use crate::transport::kubernetes::NO_SHELL;
use crate::transport::{Responsiveness, SILENCE_THRESHOLD, Transport, query_host};

/// How long a thorough examination waits for a host without a member.
const SPARE_WAIT: Duration = Duration::from_secs(2);

/// How long a brief examination waits for a host whose member does not respond.
const DOWN_WAIT: Duration = Duration::from_secs(1);

/// A host with its service, or with the reason why it was not inspected.
pub type HostResponse = (String, Result<ServiceState, Gap>);

/// The gap that a failed query to a host leaves. SSH may time out long before the time limit of the command.
pub fn host_gap(error: &CallError) -> Gap {
    match error.fault {
        Fault::Timeout | Fault::NoResponse => Gap::Failed("SSH timed out".to_owned()),
        Fault::Unsupported => Gap::Unavailable(error.message.clone()),
        _ => Gap::Failed(error.message.clone()),
    }
}

fn timed_out(limit: Duration) -> Gap {
    let seconds = format!("{:.1}", limit.as_secs_f64());
    Gap::Failed(format!("SSH timed out after {}s", seconds.trim_end_matches(".0")))
}

/// The inspection of all hosts of a cluster.
pub(super) struct Inspection<'a> {
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    request: Request<'a>,
    started: Timestamp,
    /// The hosts that are queried.
    wanted: Vec<&'a str>,
    /// The peer URLs of the member list that the queries are based on. `None`: no query was sent yet.
    peer_urls: Option<BTreeSet<String>>,
    pending: FuturesUnordered<LocalBoxFuture<'a, (&'a str, Result<ServiceState, CallError>)>>,
    /// The hosts on which SSH has given up before the time limit, because their etcd port was silent too.
    abandoned: Vec<&'a str>,
    responses: BTreeMap<String, Result<ServiceState, Gap>>,
}

impl<'a> Inspection<'a> {
    /// Opens the SSH connections, but sends nothing yet.
    pub(super) fn new(cluster: &'a ClusterConfig, transport: &'a dyn Transport, request: Request<'a>) -> Self {
        let reason_to_skip_all = if !request.inventory {
            Some("no inventory")
        } else if cluster.statefulset.is_some() {
            Some(NO_SHELL)
        } else if request.no_hosts.is_some() {
            request.no_hosts
        } else if !transport.can_reach_hosts() {
            Some("--no-ssh")
        } else {
            None
        };

        let mut responses = request.inspected.iter().cloned().collect_map();
        for host in &cluster.hosts {
            let reason = match reason_to_skip_all {
                Some(reason) => reason,
                None if request.dead.contains(&host.name) => "declared dead",
                None => continue,
            };
            responses.insert(host.name.clone(), Err(Gap::Unavailable(reason.to_owned())));
        }

        let names = cluster.hosts.iter().map(|host| host.name.as_str());
        let wanted: Vec<&str> = names.filter(|host| !responses.contains_key(*host)).collect();
        transport.preconnect(&wanted);

        let pending = FuturesUnordered::new();
        Self {
            cluster,
            transport,
            request,
            started: transport.timeout_clock(),
            wanted,
            peer_urls: None,
            pending,
            abandoned: Vec::new(),
            responses,
        }
    }

    fn elapsed(&self) -> Duration {
        self.transport.timeout_clock().duration_since(self.started).unsigned_abs()
    }

    /// Sends the queries. They are sent again only if `members` has new peer URLs and there is enough time left.
    pub(super) fn start(&mut self, members: &[Member]) {
        let peer_urls: BTreeSet<String> = members.iter().flat_map(|member| member.peer_urls.clone()).collect();
        let limit = self.request.limit;
        let remaining = limit.0.saturating_sub(self.elapsed());
        if self.peer_urls.as_ref().is_some_and(|sent| peer_urls.is_subset(sent) || remaining < limit.0 / 2) {
            return;
        }
        self.peer_urls = Some(peer_urls);
        self.pending.clear();
        self.abandoned.clear();
        for host in self.wanted.clone() {
            self.send(host, members);
        }
    }

    /// Inspects a host again if SSH has given up on it, and its member has responded since.
    pub(super) fn retry_abandoned(&mut self, members: &[Member], evidence: &Evidence) {
        for host in std::mem::take(&mut self.abandoned) {
            let responding = evidence.observed.on_host(host).filter(|state| state.raft_term.is_some());
            if let Some(state) = responding {
                self.transport.set_responsiveness(&state.endpoint, Responsiveness::Slow);
                self.send(host, members);
            }
        }
    }

    fn send(&mut self, host: &'a str, members: &[Member]) {
        let transport = self.transport;
        let timeout = Span(self.request.limit.0.saturating_sub(self.elapsed()));
        let query = op::InspectWithLinks {
            peer_urls: urls_to_test(self.cluster, members, host),
            for_upgrade: self.request.for_upgrade,
            leftovers: self.request.runs.is_some(),
        };

        self.responses.remove(host);
        self.pending.push(Box::pin(async move { (host, query_host(host, query, transport, timeout).await) }));
    }

    fn record(&mut self, host: &'a str, response: Result<ServiceState, CallError>) {
        let limit = self.request.limit.0;
        let is_timeout = matches!(&response, Err(error) if matches!(error.fault, Fault::Timeout | Fault::NoResponse));
        let has_expired = self.elapsed() >= limit / 10 * 9;
        if is_timeout && !has_expired {
            self.abandoned.push(host);
        }

        let gap = |error: CallError| if is_timeout && has_expired { timed_out(limit) } else { host_gap(&error) };
        self.responses.insert(host.to_owned(), response.map_err(gap));
    }

    /// Collects responses until `work` is done.
    pub(super) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            tokio::select! {
                biased;
                Some((host, response)) = self.pending.next() => {
                    self.record(host, response);
                }
                done = &mut work => return done,
            }
        }
    }

    /// The hosts that have not responded yet.
    pub(super) fn awaited(&self) -> Vec<String> {
        let open = self.wanted.iter().filter(|host| !self.responses.contains_key(**host));
        open.map(|host| (*host).to_owned()).collect()
    }

    /// Waits for the next response. Returns whether more responses are expected.
    pub(super) async fn advance(&mut self, evidence: &Evidence) -> bool {
        let awaited = self.awaited();
        if !awaited.is_empty() {
            let timeouts: Option<Vec<Duration>> =
                awaited.iter().map(|host| self.short_timeout(host, evidence)).collect();
            let timeout = timeouts.and_then(|timeouts| timeouts.into_iter().max());
            let left = timeout.map(|timeout| timeout.saturating_sub(self.elapsed()));
            let transport = self.transport;
            let response = tokio::select! {
                biased;
                response = self.pending.next() => response,
                () = transport.pause(left.unwrap_or_default()), if left.is_some() => None,
            };
            if let Some((host, response)) = response {
                self.record(host, response);
            } else {
                let gap = timed_out(timeout.unwrap_or(self.request.limit.0).max(DOWN_WAIT));
                self.responses.extend(awaited.into_iter().map(|host| (host, Err(gap.clone()))));
            }
        }
        !self.awaited().is_empty()
    }

    /// The timeout of a host that does not get the whole time limit.
    fn short_timeout(&self, host: &str, evidence: &Evidence) -> Option<Duration> {
        let is_brief = self.request.depth == Depth::Brief;
        let Some(state) = evidence.observed.on_host(host) else {
            return evidence.observed.member_list_known.then_some(if is_brief { Duration::ZERO } else { SPARE_WAIT });
        };
        // A host that refuses the connection is up.
        let is_down =
            state.standing == MemberHealth::Unreachable && state.symptom() != Some(Symptom::ConnectionRefused);
        let was_down = self.transport.silent_for(&state.endpoint) >= SILENCE_THRESHOLD + self.elapsed();
        (is_brief && is_down).then_some(if was_down { Duration::ZERO } else { DOWN_WAIT })
    }

    /// One response for each host, in the order of the inventory.
    pub(super) fn responses(&self) -> Vec<HostResponse> {
        let waiting = || Err(Gap::Unavailable("no response yet".to_owned()));
        let names = self.cluster.hosts.iter().map(|host| &host.name);
        names.map(|host| (host.clone(), self.responses.get(host).cloned().unwrap_or_else(waiting))).collect()
    }
}
