//! Creates a plan by alternating between the builder and the queries that it requests, until nothing is missing.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{Either, LocalBoxFuture, join_all, select};
use futures_util::stream::FuturesUnordered;

use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberState, Observed, Symptom};
use crate::cluster::proxy::USE_MEMBERS;
use crate::engine::plan::build::{Built, build, list_prefetch_queries};
use crate::engine::plan::drift;
use crate::engine::plan::request::{Refusal, Request};
use crate::engine::plan::types::{Baseline, Plan};
use crate::observe::parallel::query_in_parallel;
use crate::observe::peer_ports::listeners_to_restart;
use crate::observe::{self, Depth};
use crate::op::host::HostOp;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{ALLOW_FORWARDING_HINT, CallError, Fault, Observation, Observations, Query};
use crate::transport::Transport;

/// The maximum number of rounds: facts may depend on other facts, and each slow host may need a round of its own.
const MAX_ROUNDS: usize = 200;
/// How long a round waits for more responses after the first. This keeps slow hosts from delaying unrelated queries.
const BATCH_WINDOW: Duration = Duration::from_millis(250);

/// The timeout of the quick query that guesses which members are down.
const GUESS: Span = Span(Duration::from_millis(300));

/// An election takes one or two election timeouts (1 s by default). If there is no leader for longer, it is not an election.
const MAX_ELECTION_TIME: jiff::SignedDuration = jiff::SignedDuration::from_secs(6);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub type Prepared = Result<Box<Plan>, Vec<Refusal>>;

/// Runs queries in parallel until the plan is complete. The future is boxed, so that it is not compiled again in each
/// crate that awaits it.
pub fn prepare<'a>(request: &'a Request<'a>, transport: &'a dyn Transport) -> LocalBoxFuture<'a, Prepared> {
    Box::pin(async move {
        let mut known = Observations::default();
        let mut gathering = Gathering::new(request, transport);
        if request.runbook.works_on_hosts() {
            let hosts = request.cluster.hosts.iter().map(|host| host.name.as_str());
            let hosts: Vec<&str> = hosts.filter(|host| !request.is_dead(host)).collect();
            transport.expect(&hosts);
            gathering.ask(named_hosts(request));
            gathering.ask(list_prefetch_queries(request));
        }
        for _ in 0..MAX_ROUNDS {
            if let Some(refusal) = known.peek(&Query::Cluster).and_then(|observed| hidden_cluster(request, observed)) {
                return Err(vec![refusal]);
            }
            let missing = match build(request, &known) {
                Built::Plan(plan) => return Ok(plan),
                Built::Refused(refusals) => return Err(refusals),
                Built::Missing(missing) => missing,
            };
            gathering.ask(missing);
            gathering.ask_ahead(&known);
            if !gathering.wait_for_responses(&mut known).await {
                break;
            }
        }
        let reason = "planning does not finish because a fact depends on itself".to_owned();
        Err(vec![Refusal::at("", reason)])
    })
}

/// Refuses if a proxy or sshd hides the cluster or a requested member, which the planner would mistake for being down.
fn hidden_cluster(request: &Request<'_>, observed: &Observed) -> Option<Refusal> {
    let refusal = |reason: String, hint: &str| Refusal { hint: Some(hint.to_owned()), ..Refusal::at("", reason) };
    if let Some(proxy) = observed.hidden_by_proxy() {
        return Some(refusal(proxy, USE_MEMBERS));
    }
    let is_needed = |state: &&MemberState| {
        state.symptom() == Some(Symptom::ForwardingDisabled)
            && (!observed.member_list_known
                || request.parameter_values().any(|word| state.host.as_deref() == Some(word)))
    };
    let cause = observed.members.iter().find(is_needed)?.cause.as_ref()?;
    Some(refusal(cause.message.clone(), ALLOW_FORWARDING_HINT))
}

/// The service queries for hosts that the parameters name. They are always needed, so they can start before the cluster
/// responds.
fn named_hosts(request: &Request<'_>) -> Vec<Query> {
    let hosts =
        request.parameter_values().filter(|word| request.cluster.host(word).is_some() && !request.is_dead(word));
    hosts.map(Query::service).collect()
}

enum Gathered {
    For(Vec<(Query, Observation)>),
    /// A quick view of the cluster, in which slow members count as down.
    Guess(Box<Observed>),
}

/// Runs the queries for one plan.
struct Gathering<'a> {
    request: &'a Request<'a>,
    transport: &'a dyn Transport,
    time_limit: Span,
    asked: Vec<Query>,
    is_proving: bool,
    has_begun_guess: bool,
    guess: Option<Observation>,
    pending: FuturesUnordered<LocalBoxFuture<'a, Gathered>>,
}

impl<'a> Gathering<'a> {
    fn new(request: &'a Request<'a>, transport: &'a dyn Transport) -> Self {
        Self {
            request,
            transport,
            time_limit: time_limit(request.cluster),
            asked: Vec::new(),
            is_proving: false,
            has_begun_guess: false,
            guess: None,
            pending: FuturesUnordered::new(),
        }
    }

    /// Starts the queries that have not been started yet.
    ///
    /// Peer port tests start as one batch, because the listener and its clients must run at the same time. Batches
    /// never overlap, because a port has only one listener. A later batch restarts the listeners that it needs.
    fn ask(&mut self, queries: Vec<Query>) {
        let (cluster, transport, time_limit) = (self.request.cluster, self.transport, self.time_limit);
        let new = queries.into_iter().filter(|query| !self.asked.contains(query));
        let (peer_tests, single): (Vec<Query>, Vec<Query>) = new.partition(is_peer_test);
        self.asked.extend(single.iter().cloned());
        for query in single {
            self.pending.push(Box::pin(async move {
                let observation = see(&query, cluster, transport, time_limit).await;
                Gathered::For(vec![(query, observation)])
            }));
        }
        if peer_tests.is_empty() || self.is_proving {
            return;
        }
        self.is_proving = true;
        let with_listeners = [peer_tests.clone(), listeners_to_restart(&peer_tests, &self.asked)].concat();
        self.asked.extend(peer_tests.iter().cloned());
        self.pending.push(Box::pin(async move {
            let observations = query_in_parallel(&with_listeners, cluster, transport, time_limit).await;
            Gathered::For(peer_tests.into_iter().zip(observations).collect())
        }));
    }

    /// Assumes that slow hosts are down, and starts the queries that the plan would need in that case. The final plan
    /// uses only real responses.
    fn ask_ahead(&mut self, known: &Observations) {
        let late =
            |query: &&Query| matches!(query, Query::Host { op: HostOp::InspectService(_), .. }) && !known.has(query);
        let late: Vec<&Query> = self.asked.iter().filter(late).collect();
        if late.is_empty() {
            return;
        }
        let guess = match &self.guess {
            _ if known.has(&Query::Cluster) => None,
            Some(guess) => Some((Query::Cluster, guess.clone())),
            None => return self.begin_guess(known),
        };
        let down = late.into_iter().map(|query| {
            let error = CallError::new(Fault::Timeout, "inspect the unit", "the host", "no response yet");
            (query.clone(), Observation::Failed(error))
        });
        if let Built::Missing(missing) = build(self.request, &known.all().cloned().chain(down).chain(guess).collect()) {
            self.ask(missing);
        }
    }

    /// Does nothing before the first response, because no host can be called slow until then.
    fn begin_guess(&mut self, known: &Observations) {
        if !self.has_begun_guess && !known.is_empty() {
            self.has_begun_guess = true;
            let (cluster, transport) = (self.request.cluster, self.transport);
            self.pending.push(Box::pin(async move {
                Gathered::Guess(Box::new(observe::observe(cluster, transport, GUESS, Depth::Brief).await))
            }));
        }
    }

    /// Waits for one response, and for any others within `BATCH_WINDOW`. Returns false if no query is pending.
    async fn wait_for_responses(&mut self, known: &mut Observations) -> bool {
        let Some(first) = self.pending.next().await else {
            return false;
        };
        self.keep(first, known);
        let mut late = self.transport.pause(BATCH_WINDOW);
        loop {
            match select(self.pending.next(), late).await {
                Either::Left((Some(batch), pause)) => {
                    self.keep(batch, known);
                    late = pause;
                }
                Either::Left((None, _)) | Either::Right(_) => return true,
            }
        }
    }

    fn keep(&mut self, batch: Gathered, known: &mut Observations) {
        match batch {
            Gathered::For(result) => {
                for (query, observation) in result {
                    self.is_proving &= !is_peer_test(&query);
                    known.add(query, observation);
                }
            }
            Gathered::Guess(observed) => self.guess = Some(Observation::Cluster(observed)),
        }
    }
}

fn time_limit(cluster: &ClusterConfig) -> Span {
    Span(cluster.call_timeout.0.max(Duration::from_secs(5)))
}

/// Host queries get extra time in case the host is under load. A dead host fails earlier, on connect.
fn time_limit_of(query: &Query, time_limit: Span) -> Span {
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
async fn see(query: &Query, cluster: &ClusterConfig, transport: &dyn Transport, time_limit: Span) -> Observation {
    let until = transport.now().checked_add(MAX_ELECTION_TIME);
    loop {
        let observation = super::queries::see(query, cluster, transport, time_limit_of(query, time_limit)).await;
        let unsettled =
            matches!(&observation, Observation::Cluster(observed) if is_electing(observed) || is_behind(observed));
        if !unsettled || until.as_ref().is_ok_and(|until| transport.now() >= *until) {
            return observation;
        }
        transport.pause(POLL_INTERVAL).await;
    }
}

/// Whether a majority of voters responds, but a quorum read fails.
fn is_electing(observed: &Observed) -> bool {
    let model = observed.model();
    let responds = |id| observed.by_id(id).is_some_and(|state| state.raft_term.is_some());
    let answering = model.voters().filter(|voter| voter.id.is_some_and(responds)).count();
    !observed.quorum_verified && answering >= model.needed()
}

/// Whether a quorum read succeeded although too few voters responded in time.
fn is_behind(observed: &Observed) -> bool {
    observed.quorum_verified && !observed.model().has_quorum()
}

/// The differences between the plan's baseline and the cluster now.
pub async fn drifted(plan: &Plan, transport: &dyn Transport) -> Vec<String> {
    let hosts: Vec<String> = plan.baseline.services.keys().cloned().collect();
    let mut queries = vec![Query::Cluster];
    queries.extend(hosts.iter().map(|host| Query::service(host)));
    let limit = time_limit(&plan.cluster);
    let observations = join_all(queries.iter().map(|one| see(one, &plan.cluster, transport, limit))).await;
    let known: Observations = queries.into_iter().zip(observations).collect();
    let now = match known.cluster() {
        Ok(observed) => drift::baseline(observed, &known, &hosts),
        Err(_) => Baseline::default(),
    };
    drift::differences(&plan.baseline, &now)
}
