//! Takes the samples: metrics before and after a window, probes and hosts during it, and the logs at its end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;

use super::events::{self, Event};
use super::figures::{CLIENT_IN, has_responded};
use super::samples::{MemberSamples, Outcome, Probe, Samples, Scrape, Source};
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Id;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{MemberState, Observed, Role};
use crate::host::service::WrongClock;
use crate::op::etcd::EndpointStatus;
use crate::op::host::sample::HostSample;
use crate::op::{self, Call, CallError, CallTarget, EtcdOp, EtcdResponse, Fault, HttpRequest, NoProgress, Reply};
use crate::procedures::health::problems::name;
use crate::transport::target::DialError;
use crate::transport::{Transport, query_host};

/// The pause between two probes of the same kind.
const INTERVAL: Duration = Duration::from_millis(200);

/// The timeout of each probe.
const TIMEOUT: Span = Span::seconds(3);

/// The metrics have about 200 kB, and must also arrive from a starved member or over a slow link.
const METRICS_TIMEOUT: Span = Span::seconds(6);

/// A path that etcd does not serve. `/version` would wait for the disk from 3.6 on, and `/health` writes in some versions.
const PING: &str = "/etcdops-ping";

/// From this rate in bytes per second on, the writes are watched for `WATCH` to find their prefix.
const MANY_WRITES: f64 = 1_048_576.0;
const WATCH: Duration = Duration::from_secs(2);

/// What to sample.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    pub window: Span,
    /// How far back to search the logs.
    pub logs: Span,
    /// The time that a host gets beyond the window.
    pub timeout: Span,
    /// The hosts come from an inventory. Otherwise they are guessed from endpoints, and are not asked.
    pub inventory: bool,
}

struct Sampler<'a> {
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    request: Request,
    began: Timestamp,
    peer_ports: Vec<u16>,
}

/// Samples every member of `observed`, or every endpoint if no member is known.
pub async fn collect(
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    observed: &Observed,
    request: Request,
) -> Samples {
    let knows_members = observed.members.iter().any(|state| state.member.is_some());
    let is_sampled =
        |state: &&MemberState| state.role != Some(Role::Unstarted) && state.member.is_some() == knows_members;
    let rows: Vec<&MemberState> = observed.members.iter().filter(is_sampled).collect();
    let peer_urls = rows.iter().flat_map(|state| &state.member).flat_map(|member| &member.peer_urls);
    let peer_ports: BTreeSet<u16> = peer_urls.filter_map(|url| Some(parse_url(url)?.port)).collect();

    let began = transport.now();
    let sampler = Sampler { cluster, transport, request, began, peer_ports: peer_ports.into_iter().collect() };

    // Connecting and logging in must not count as the latency of a probe.
    let first = rows.iter().map(async |state| {
        let (scrape, _) = tokio::join!(sampler.scrape(state), sampler.perform(etcd(state, EtcdOp::Status), TIMEOUT));
        scrape.ok()
    });
    let before = join_all(first).await;
    let results =
        join_all(rows.iter().zip(before).map(|(state, before)| Box::pin(sampler.member(state, before)))).await;
    let (members, statuses): (Vec<MemberSamples>, Vec<Option<EndpointStatus>>) = results.into_iter().unzip();

    // A blocked member still reports the leader of an old term.
    let latest =
        statuses.iter().flatten().filter(|status| status.leader.is_some()).max_by_key(|status| status.raft_term);
    let first_term = rows.iter().filter(|state| state.leader.is_some()).filter_map(|state| state.raft_term).max();

    let mut writers = rows.iter().zip(&members).filter(|(_, member)| member.rate(CLIENT_IN) >= Some(MANY_WRITES));
    let written_prefix = match writers.next() {
        Some((state, _)) => sampler.written_prefix(state).await,
        None => None,
    };

    let wrong_clocks = sampler.compare_clocks(&members).await;

    Samples {
        began,
        seconds: request.window.0.as_secs_f64(),
        log_seconds: request.logs.0.as_secs(),
        leader: latest.map_or(observed.leader, |status| status.leader),
        new_terms: latest.zip(first_term).map_or(0, |(status, first)| status.raft_term.saturating_sub(first)),
        members,
        written_prefix,
        wrong_clocks,
    }
}

fn etcd(state: &MemberState, op: EtcdOp) -> CallTarget {
    CallTarget::Etcd { endpoint: state.endpoint.clone(), op }
}

/// The probes of one kind, with the last reply and the last error.
#[derive(Default)]
struct Series {
    probes: Vec<Probe>,
    reply: Option<Reply>,
    error: Option<CallError>,
    /// The members that have reported their status.
    responders: BTreeSet<Id>,
}

impl Sampler<'_> {
    async fn perform(&self, to: CallTarget, timeout: Span) -> Result<Reply, CallError> {
        self.transport.perform(&Call { to, timeout }, &NoProgress).await
    }

    fn elapsed(&self, since: Timestamp) -> Duration {
        self.transport.now().duration_since(since).unsigned_abs()
    }

    /// An HTTP ping opens a new connection, which a load balancer may send to another member. At a URL that is not the
    /// member's own, a request on the existing gRPC connection replaces it.
    fn ping(&self, state: &MemberState) -> CallTarget {
        let owner = self.cluster.host_of_url(&state.endpoint).map(|host| &host.name);
        let is_own = state.member.as_ref().is_none_or(|member| member.client_urls.contains(&state.endpoint))
            || owner.is_some() && owner == state.host.as_ref();
        if is_own { CallTarget::Http(HttpRequest::get(&state.endpoint, PING)) } else { etcd(state, EtcdOp::MemberList) }
    }

    /// The samples of one member, and its last status.
    async fn member(&self, state: &MemberState, before: Option<Scrape>) -> (MemberSamples, Option<EndpointStatus>) {
        let learner = state.role == Some(Role::Learner);
        let window = async {
            let (pings, statuses, reads) = tokio::join!(
                self.probe(self.ping(state)),
                self.probe(etcd(state, EtcdOp::Status)),
                // A learner rejects linearizable reads.
                async {
                    if learner { Series::default() } else { self.probe(etcd(state, EtcdOp::LinearizableRead)).await }
                }
            );
            let peer_port = async { !has_responded(&pings.probes) && self.peer_port_responds(state).await };
            let (after, peer_port) = tokio::join!(self.scrape(state), peer_port);
            (pings, statuses, reads, after, peer_port)
        };
        let (observed, (on_host, events)) = tokio::join!(window, self.host(state));
        let (mut pings, mut statuses, mut reads, after, peer_port_responds) = observed;

        let other = state.id().and_then(|own| Some((own, *statuses.responders.iter().find(|id| **id != own)?)));
        let wrong_member = other.map(|(own, other)| DialError::wrong_member(own, other).message);
        if wrong_member.is_some() {
            (pings, statuses, reads) = Default::default();
        }

        let denied = reads.error.filter(|error| error.fault == Fault::Auth && !has_responded(&reads.probes));
        let no_access =
            statuses.error.filter(|error| state.is_out_of_reach || matches!(error.fault, Fault::Tls | Fault::Dns));
        let no_ss = on_host.as_ref().is_ok_and(|host| !host.lists_connections);
        let gaps = [
            (Source::Metrics, after.as_ref().err().cloned()),
            (Source::Reads, denied.map(|error| error.message)),
            (Source::Host, on_host.as_ref().err().cloned()),
            (Source::Connections, no_ss.then(|| "ss is not installed".to_owned())),
            (Source::Log, events.as_ref().err().cloned()),
        ];

        let status = match statuses.reply {
            Some(Reply::Etcd(EtcdResponse::Status(status))) => Some(status),
            _ => None,
        };
        let samples = MemberSamples {
            name: name(state),
            id: state.member.as_ref().map(|member| member.id),
            host: state.host.clone().filter(|_| self.request.inventory),
            version: state.version,
            learner,
            before,
            after: after.ok(),
            pings: pings.probes,
            statuses: statuses.probes,
            reads: reads.probes,
            peer_port_responds,
            on_host: on_host.ok(),
            events: events.ok(),
            no_access: no_access.map(|error| error.message).or(wrong_member),
            gaps: gaps.into_iter().filter_map(|(source, reason)| Some((source, reason?))).collect(),
        };
        (samples, status)
    }

    async fn scrape(&self, state: &MemberState) -> Result<Scrape, String> {
        match self.perform(CallTarget::Http(HttpRequest::metrics(&state.endpoint, state.id())), METRICS_TIMEOUT).await {
            Ok(Reply::Http(response)) if response.status == 200 => {
                Ok(Scrape { at: self.elapsed(self.began).as_secs_f64(), metrics: Metrics::parse(&response.body) })
            }
            Ok(_) => Err("the client port does not serve /metrics".to_owned()),
            Err(error) => Err(error.message),
        }
    }

    /// Repeats a request throughout the window, one at a time.
    async fn probe(&self, to: CallTarget) -> Series {
        let start = self.transport.now();
        let mut series = Series::default();
        loop {
            let sent = self.transport.now();
            let reply = self.perform(to.clone(), TIMEOUT).await;
            let ms = self.elapsed(sent).as_secs_f64() * 1000.0;

            let outcome = match &reply {
                Ok(_) => Outcome::Responded,
                Err(error) if error.fault == Fault::NoResponse => Outcome::TimedOut,
                // On an open connection, a timeout cannot be one of connecting.
                Err(error) if error.fault == Fault::Timeout && matches!(to, CallTarget::Etcd { .. }) => {
                    Outcome::TimedOut
                }
                Err(_) => Outcome::Failed,
            };
            series.probes.push(Probe { ms, outcome });

            if let Ok(Reply::Etcd(EtcdResponse::Status(status))) = &reply {
                series.responders.insert(Id(status.member_id));
            }
            match reply {
                Ok(reply) => series.reply = Some(reply),
                Err(error) => series.error = Some(error),
            }

            // A rejected login must not be repeated many times.
            let is_denied = series.error.as_ref().is_some_and(|error| error.fault == Fault::Auth);
            if is_denied || self.elapsed(start) + INTERVAL > self.request.window.0 {
                self.transport.pause(self.request.window.0.saturating_sub(self.elapsed(start))).await;
                return series;
            }
            self.transport.pause(INTERVAL).await;
        }
    }

    async fn peer_port_responds(&self, state: &MemberState) -> bool {
        let Some(url) = state.member.as_ref().and_then(|member| member.peer_urls.first()) else { return false };
        // A peer port that rejects the certificate of a client has responded too.
        let reply = self.perform(CallTarget::Http(HttpRequest::get(url, "/raft/probing")), TIMEOUT).await;
        reply.err().is_none_or(|error| error.fault == Fault::Tls)
    }

    /// The sample of the member's host, and then the events in its log.
    async fn host(&self, state: &MemberState) -> (Result<HostSample, String>, Result<Vec<Event>, String>) {
        let unseen = |reason: &str| (Err(reason.to_owned()), Err(reason.to_owned()));
        let host = match &state.host {
            _ if !self.request.inventory => return unseen("no inventory"),
            _ if !self.transport.can_reach_hosts() => return unseen("--no-ssh"),
            None => return unseen("the host is not in the inventory"),
            Some(host) => host,
        };

        let Request { window, logs, timeout, .. } = self.request;
        let client_port = parse_url(&state.endpoint).map_or(2379, |address| address.port);
        let query = op::Sample { length: window, client_port, peer_ports: self.peer_ports.clone() };
        let sample = query_host(host, query, self.transport, Span(window.0.saturating_add(timeout.0))).await;
        if let Err(error) = &sample
            && !matches!(error.fault, Fault::Missing | Fault::Unsupported)
        {
            return unseen(&error.message);
        }

        let within = logs.0.as_secs();
        let log = query_host(host, op::SearchEvents { within, texts: events::TEXTS }, self.transport, timeout).await;
        let now = self.transport.now().as_second();
        let events = log.map(|log| {
            let recent = log.lines.iter().filter(|line| line.age <= within);
            let events = recent.filter_map(|line| {
                let at = Timestamp::from_second(now.checked_sub_unsigned(line.age)?).ok()?;
                Some(Event { at, kind: events::parse(&line.text)? })
            });
            events.collect()
        });
        (sample.map_err(|error| error.message), events.map_err(|error| error.message))
    }

    /// Compares the clocks of the hosts that were sampled. The others have a gap already.
    async fn compare_clocks(&self, members: &[MemberSamples]) -> Vec<WrongClock> {
        let hosts =
            members.iter().filter(|member| member.on_host.is_some()).filter_map(|member| member.host.as_deref());
        let queries = hosts.map(async |host| {
            Some((host, query_host(host, op::Clock, self.transport, self.request.timeout).await.ok()?))
        });
        let clocks: Vec<_> = join_all(queries).await.into_iter().flatten().collect();
        WrongClock::find(&clocks.iter().map(|(host, clock)| (*host, clock)).collect::<Vec<_>>())
    }

    async fn written_prefix(&self, state: &MemberState) -> Option<String> {
        let reply = self.perform(etcd(state, EtcdOp::SampleWrites { length: WATCH }), Span(WATCH + TIMEOUT.0)).await;
        let Ok(Reply::Etcd(EtcdResponse::Writes(writes))) = reply else { return None };
        let mut totals: BTreeMap<String, u64> = BTreeMap::new();
        for (key, bytes) in writes {
            *totals.entry(events::prefix(&key)).or_default() += bytes;
        }
        totals.into_iter().max_by_key(|(_, bytes)| *bytes).map(|(prefix, _)| prefix)
    }
}
