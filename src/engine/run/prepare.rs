//! Creates a plan by alternating between the builder and the queries that it requests, until nothing is missing.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{Either, LocalBoxFuture, select};
use futures_util::stream::FuturesUnordered;

use crate::base::duration::Span;
use crate::base::hint::Hint;
use crate::base::join::join_all;
use crate::base::timeouts::observe_after_logins;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberState, Observed, Symptom};
use crate::cluster::proxy::USE_MEMBERS;
use crate::engine::plan::build::{BuildResult, build_plan, list_prefetch_queries};
use crate::engine::plan::drift;
use crate::engine::plan::request::{Refusal, Request};
use crate::engine::plan::types::{Baseline, Plan};
use crate::observe::parallel::query_in_parallel;
use crate::observe::peer_ports::listeners_to_restart;
use crate::observe::{self, Depth};
use crate::op::host::HostOp;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{ALLOW_FORWARDING_HINT, CallError, Fault, Observation, Observations, Query, check_connections_hint};
use crate::transport::Transport;

/// The maximum number of rounds: facts may depend on other facts, and each slow host may need a round of its own.
const MAX_ROUNDS: usize = 200;
/// How long a round waits for more responses after the first. This keeps slow hosts from delaying unrelated queries.
const BATCH_WINDOW: Duration = Duration::from_millis(250);

/// The timeout of the quick query that guesses which members are down.
const GUESS_TIMEOUT: Span = Span(Duration::from_millis(300));

/// An election takes one or two election timeouts (1 s by default). If there is no leader for longer, it is not an election.
const MAX_ELECTION_TIME: jiff::SignedDuration = jiff::SignedDuration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub type PlanResult = Result<Box<Plan>, Vec<Refusal>>;

/// Runs queries in parallel until the plan is complete. The future is boxed, so that it is not compiled again in each
/// crate that awaits it.
pub fn prepare_plan<'a>(request: &'a Request<'a>, transport: &'a dyn Transport) -> LocalBoxFuture<'a, PlanResult> {
    Box::pin(observe_after_logins(move || query_and_build(request, transport)))
}

async fn query_and_build(request: &Request<'_>, transport: &dyn Transport) -> PlanResult {
    let mut known = Observations::default();
    let mut scheduler = QueryScheduler::new(request, transport);
    if request.runbook.works_on_hosts() {
        let hosts = request.cluster.hosts.iter().map(|host| host.name.as_str());
        let hosts: Vec<&str> = hosts.filter(|host| !request.is_dead(host)).collect();
        transport.preconnect(&hosts);
        scheduler.start_queries(list_named_host_queries(request));
        scheduler.start_queries(list_prefetch_queries(request));
    }

    for _ in 0..MAX_ROUNDS {
        if let Some(observed) = known.peek(&Query::Cluster)
            && let Some(refusal) = refuse_hidden_cluster(request, observed)
        {
            return Err(vec![refusal]);
        }

        let missing = match build_plan(request, &known) {
            BuildResult::Plan(plan) => return Ok(plan),
            BuildResult::Refused(refusals) => return Err(refusals),
            BuildResult::Missing(missing) => missing,
        };

        scheduler.start_queries(missing);
        scheduler.start_speculative_queries(&known);
        if !scheduler.wait_for_responses(&mut known).await {
            break;
        }
    }

    let reason = "planning does not finish because a fact depends on itself".to_owned();
    Err(vec![Refusal::at("", reason)])
}

/// Refuses if a proxy or sshd hides the cluster or a requested member, which the planner would mistake for being down.
fn refuse_hidden_cluster(request: &Request<'_>, observed: &Observed) -> Option<Refusal> {
    let refusal = |reason: String, hint: Hint| Refusal { hint: Some(hint), ..Refusal::at("", reason) };
    if let Some(proxy) = observed.describe_hiding_proxy() {
        return Some(refusal(proxy, USE_MEMBERS.into()));
    }

    let has_no_login = |state: &MemberState| state.symptom().is_some_and(Symptom::is_failed_login);
    if !observed.member_list_known && request.dead.is_empty() && observed.members.iter().all(has_no_login) {
        return Some(refusal(observed.members.first()?.cause.as_ref()?.message.clone(), check_connections_hint()));
    }

    let is_blocked = |state: &MemberState| state.symptom() == Some(Symptom::ForwardingDisabled);
    let is_requested = |state: &MemberState| request.parameter_values().any(|word| state.host.as_deref() == Some(word));
    let hidden = observed
        .members
        .iter()
        .find(|state| is_blocked(state) && (!observed.member_list_known || is_requested(state)))?;
    let cause = hidden.cause.as_ref()?;
    Some(refusal(cause.message.clone(), Hint::repair(ALLOW_FORWARDING_HINT)))
}

/// The service queries for hosts that the parameters name. They are always needed, so they can start before the cluster
/// responds.
fn list_named_host_queries(request: &Request<'_>) -> Vec<Query> {
    let hosts =
        request.parameter_values().filter(|word| request.cluster.host(word).is_some() && !request.is_dead(word));
    hosts.map(Query::service).collect()
}

enum QueryBatch {
    Results(Vec<(Query, Observation)>),
    /// A quick view of the cluster, in which slow members count as down.
    Guess(Box<Observed>),
}

/// Runs the queries for one plan.
struct QueryScheduler<'a> {
    request: &'a Request<'a>,
    transport: &'a dyn Transport,
    time_limit: Span,
    started: Vec<Query>,
    is_testing_peers: bool,
    has_begun_guess: bool,
    guess: Option<Observation>,
    pending: FuturesUnordered<LocalBoxFuture<'a, QueryBatch>>,
}

impl<'a> QueryScheduler<'a> {
    fn new(request: &'a Request<'a>, transport: &'a dyn Transport) -> Self {
        Self {
            request,
            transport,
            time_limit: base_timeout(request.cluster),
            started: Vec::new(),
            is_testing_peers: false,
            has_begun_guess: false,
            guess: None,
            pending: FuturesUnordered::new(),
        }
    }

    /// Starts the queries that have not been started yet.
    fn start_queries(&mut self, queries: Vec<Query>) {
        for query in &queries {
            if let Query::Host { host, .. } = query {
                self.transport.require_login(host);
            }
        }

        let new = queries.into_iter().filter(|query| !self.started.contains(query));
        let (peer_tests, others): (Vec<Query>, Vec<Query>) = new.partition(is_peer_test);

        for query in others {
            self.start_query(query);
        }
        self.start_peer_tests(peer_tests);
    }

    fn start_query(&mut self, query: Query) {
        let cluster = self.request.cluster;
        let transport = self.transport;
        let time_limit = self.time_limit;

        self.started.push(query.clone());
        self.pending.push(Box::pin(async move {
            let observation = query_until_stable(&query, cluster, transport, time_limit).await;
            QueryBatch::Results(vec![(query, observation)])
        }));
    }

    /// Peer port tests start as one batch, because the listener and its clients must run at the same time. Batches
    /// never overlap, because a port has only one listener. A later batch restarts the listeners that it needs.
    fn start_peer_tests(&mut self, peer_tests: Vec<Query>) {
        if peer_tests.is_empty() || self.is_testing_peers {
            return;
        }

        let cluster = self.request.cluster;
        let transport = self.transport;
        let time_limit = self.time_limit;
        let with_listeners = [peer_tests.clone(), listeners_to_restart(&peer_tests, &self.started)].concat();

        self.is_testing_peers = true;
        self.started.extend(peer_tests.iter().cloned());
        self.pending.push(Box::pin(async move {
            let observations = query_in_parallel(&with_listeners, cluster, transport, time_limit).await;
            QueryBatch::Results(peer_tests.into_iter().zip(observations).collect())
        }));
    }

    /// Assumes that slow hosts are down, and starts the queries that the plan would need in that case. The final plan
    /// uses only real responses.
    fn start_speculative_queries(&mut self, known: &Observations) {
        let is_late =
            |query: &&Query| matches!(query, Query::Host { op: HostOp::InspectService(_), .. }) && !known.has(query);
        let late: Vec<&Query> = self.started.iter().filter(is_late).collect();
        // Without quorum, the cluster query waits seconds for a dead host.
        let waits_for_dead_host = !self.request.dead.is_empty() && !known.has(&Query::Cluster);
        if late.is_empty() && !waits_for_dead_host {
            return;
        }

        let guess = match &self.guess {
            _ if known.has(&Query::Cluster) => None,
            Some(guess) => Some((Query::Cluster, guess.clone())),
            None => return self.begin_guess(known),
        };
        let timeouts = late.into_iter().map(|query| {
            let error = CallError::new(Fault::Timeout, "inspect the unit", "the host", "no response yet");
            (query.clone(), Observation::Failed(error))
        });
        let assumed: Observations = known.all().cloned().chain(timeouts).chain(guess).collect();

        if let BuildResult::Missing(missing) = build_plan(self.request, &assumed) {
            self.start_queries(missing);
        }
    }

    /// Does nothing before the first response, because no host can be called slow until then.
    fn begin_guess(&mut self, known: &Observations) {
        if self.has_begun_guess || known.is_empty() {
            return;
        }

        let cluster = self.request.cluster;
        let transport = self.transport;
        self.has_begun_guess = true;
        self.pending.push(Box::pin(async move {
            QueryBatch::Guess(Box::new(observe::observe(cluster, transport, GUESS_TIMEOUT, Depth::Brief).await))
        }));
    }

    /// Waits for one response, and for any others within `BATCH_WINDOW`. Returns false if no query is pending.
    async fn wait_for_responses(&mut self, known: &mut Observations) -> bool {
        let Some(first) = self.pending.next().await else {
            return false;
        };
        self.store_batch(first, known);

        let mut window = self.transport.pause(BATCH_WINDOW);
        loop {
            match select(self.pending.next(), window).await {
                Either::Left((Some(batch), rest_of_window)) => {
                    self.store_batch(batch, known);
                    window = rest_of_window;
                }
                Either::Left((None, _)) | Either::Right(_) => return true,
            }
        }
    }

    fn store_batch(&mut self, batch: QueryBatch, known: &mut Observations) {
        match batch {
            QueryBatch::Results(result) => {
                for (query, observation) in result {
                    if is_peer_test(&query) {
                        self.is_testing_peers = false;
                    }
                    known.add(query, observation);
                }
            }
            QueryBatch::Guess(observed) => self.guess = Some(Observation::Cluster(observed)),
        }
    }
}

fn base_timeout(cluster: &ClusterConfig) -> Span {
    Span(cluster.call_timeout.0.max(Duration::from_secs(5)))
}

/// Host queries get extra time in case the host is under load. A dead host fails earlier, on connect.
fn query_timeout(query: &Query, time_limit: Span) -> Span {
    match query {
        Query::Host { .. } => time_limit.max(HOST_QUERY_TIMEOUT),
        _ => time_limit,
    }
}

fn is_peer_test(query: &Query) -> bool {
    let Query::Host { op, .. } = query else { return false };
    matches!(op, HostOp::PeerListen(_) | HostOp::PeerReach(_))
}

/// Repeats the query during an election or while voters are slow, so that a transient state does not lead to a
/// recovery.
async fn query_until_stable(
    query: &Query,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    time_limit: Span,
) -> Observation {
    let until = transport.timeout_clock().checked_add(MAX_ELECTION_TIME);
    loop {
        let observation =
            super::queries::dispatch_query(query, cluster, transport, query_timeout(query, time_limit)).await;

        let is_transient = match &observation {
            Observation::Cluster(observed) => is_electing(observed) || has_slow_voters(observed),
            _ => false,
        };
        if !is_transient || until.as_ref().is_ok_and(|until| transport.timeout_clock() >= *until) {
            return observation;
        }
        transport.pause(POLL_INTERVAL).await;
    }
}

/// Whether a majority of voters responds, but a quorum read fails.
fn is_electing(observed: &Observed) -> bool {
    let model = observed.model();
    let responds = |id| observed.by_id(id).is_some_and(|state| state.raft_term.is_some());
    let responding = model.voters().filter(|voter| voter.id.is_some_and(responds)).count();
    !observed.quorum_verified && responding >= model.quorum_size()
}

/// Whether a quorum read succeeded although too few voters responded in time.
fn has_slow_voters(observed: &Observed) -> bool {
    observed.quorum_verified && !observed.model().has_quorum()
}

/// The differences between the plan's baseline and the cluster now.
pub async fn detect_drift(plan: &Plan, transport: &dyn Transport) -> Vec<String> {
    let hosts: Vec<String> = plan.baseline.services.keys().cloned().collect();
    let mut queries = vec![Query::Cluster];
    queries.extend(hosts.iter().map(|host| Query::service(host)));

    let limit = base_timeout(&plan.cluster);
    let observations =
        join_all(queries.iter().map(|one| query_until_stable(one, &plan.cluster, transport, limit))).await;
    let known: Observations = queries.into_iter().zip(observations).collect();

    let now = match known.cluster() {
        Ok(observed) => drift::capture_baseline(observed, &known, &hosts),
        Err(_) => Baseline::default(),
    };
    drift::find_differences(&plan.baseline, &now)
}
