//! Read-only queries about a cluster: all members are asked in parallel, within one time limit, and an error ends only its own query.
//! All go through `Transport`, so that a simulated world can answer them.

pub mod alarms;
pub mod answers;
pub mod compare;
pub mod explained;
pub mod hashes;
pub mod known_runs;
pub mod losses;
pub mod peer_ports;
pub mod record;
mod routine;
pub mod rows;
#[cfg(test)]
pub(crate) mod sample;
pub mod separate;
pub mod services;
mod sides;
pub mod stores;
pub mod streams;
pub mod survey;
pub mod test_write;
pub mod together;
pub(crate) mod views;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};

use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Member;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{MemberSeen, Observed, Standing};
use crate::findings::Links;
use crate::host::service::ServiceSeen;
use crate::op::host::{HostOp, RecentLog};
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{Call, CallError, EtcdOp, Fault, Look, Observation, Query, To, Unwatched};
use crate::transport::{Transport, ask_host};

use self::alarms::Alarm;
use self::answers::Counted;
use self::compare::Comparison;
use self::losses::{LookResult, UnexplainedLoss};
use self::record::LastKnown;
use self::separate::SeparateCluster;

/// The extent of a look.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// For plans, probes and guards: each member has a short time to answer (at most `FIRST_PATIENCE`). If none does, all are asked once
    /// more, up to the time limit.
    Brief,
    /// All queries, up to the time limit. Silent members are asked again, and explained from their peer port and their unit.
    Thorough,
}

/// The time after which a member counts as silent and is explained from other sources.
pub const FIRST_PATIENCE: Duration = Duration::from_secs(3);

/// The observations about a cluster, beyond its members.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Evidence {
    pub observed: Observed,
    /// Units of hosts whose member is not healthy, if the host's shell could be used.
    pub services: BTreeMap<String, Result<ServiceSeen, CallError>>,
    /// The recent logs by host. They are searched only if a member runs and is not healthy.
    pub logs: BTreeMap<String, RecentLog>,
    /// The tested connections between members. Only an examination tests them.
    pub links: Links,
    /// `/v2/keys` is not empty: a v3 snapshot holds none of it. `None`: not asked or no answer.
    pub v2_data: Option<bool>,
    /// Endpoints whose port accepts connections and says nothing while the member's peer port is alive.
    pub mute: Vec<String>,
    /// Endpoints whose /health says that no read goes through the quorum.
    pub not_ready: Vec<String>,
    /// Endpoints that respond and have no leader, including those without a row in `observed`.
    pub leaderless: Vec<String>,
    /// etcd denied a read, which neither proves nor disproves the quorum.
    pub read_denied: bool,
    /// Why etcd rejected the login, if no member accepted it.
    pub login_failure: Option<String>,
    /// A user is configured, and etcd has authentication disabled.
    pub auth_disabled: bool,
    /// Endpoints that have refused a write for lack of space since their start, according to their metrics.
    pub refused_writes: Vec<String>,
    /// The result of `health --try-write`.
    pub tried_write: Option<Result<(), CallError>>,
    /// Member lists that differ from the one that was chosen: each with its endpoint.
    pub other_views: Vec<String>,
    /// All alarms of the cluster, of any member.
    pub alarms: Vec<Alarm>,
    /// The number of keys in each member's store, by endpoint, if counted.
    pub counts: BTreeMap<String, Counted>,
    /// The metrics by endpoint. Only `health` reads them.
    pub metrics: BTreeMap<String, Metrics>,
    /// Members that serve a cluster of their own.
    pub separate: Vec<SeparateCluster>,
    /// The hosts without a member that responded, and on which a new member can be added.
    pub spares: Vec<String>,
    /// The members at an earlier look, if none reports them now.
    pub remembered: Vec<Member>,
    /// The state before an unexplained loss.
    pub lost: Option<LastKnown>,
    /// The members' content, if there was a reason to compare it.
    pub compared: Option<Comparison>,
    /// Without such a reason: the members whose hashes are equal, or why the hashes were not compared.
    pub routine: Option<Result<Vec<String>, &'static str>>,
}

impl Evidence {
    /// The number of keys in the cluster, from the first member that counted them.
    pub fn keys(&self) -> Option<u64> {
        let mut members = self.observed.members.iter().filter(|seen| seen.member.is_some());
        members.find_map(|seen| Some(self.counts.get(&seen.endpoint)?.keys))
    }

    /// What is compared with the record of the cluster.
    pub fn look_result<'a>(&'a self, cluster: &'a ClusterConfig, now: jiff::Timestamp) -> LookResult<'a> {
        LookResult { cluster, observed: &self.observed, keys: self.keys(), now }
    }

    /// Takes the doubts and the unexplained losses from the record.
    pub fn apply_record(&mut self, record: &LastKnown, cluster: &ClusterConfig, now: jiff::Timestamp) {
        self.observed.doubt = record.doubt(&self.look_result(cluster, now));
        self.lost = Some(record.clone()).filter(|record| !record.findings.is_empty());
    }

    /// The unit on the host of a member, if it could be read.
    pub fn service_of(&self, seen: &MemberSeen) -> Option<&ServiceSeen> {
        self.services.get(seen.host.as_ref()?)?.as_ref().ok()
    }

    /// The unexplained losses since an earlier look.
    pub fn findings(&self) -> impl Iterator<Item = &UnexplainedLoss> {
        self.lost.iter().flat_map(|record| &record.findings)
    }

    /// If no member list is available: drops the silent hosts that had no member in the last known one, and returns its number of voters.
    pub fn recall(&mut self, cluster: &ClusterConfig, members: &[Member]) -> Option<usize> {
        if self.observed.member_list_known {
            return None;
        }
        if members.is_empty() {
            return self.drop_spares(cluster);
        }
        self.remembered = members.to_vec();
        let carried = |host: &String| {
            let mut hosts = members.iter().filter_map(|member| cluster.host_of_member(member));
            hosts.any(|known| known.name == *host)
        };
        let is_shown =
            |seen: &MemberSeen| seen.standing != Standing::Unreachable || seen.host.as_ref().is_none_or(carried);
        // All are kept if the inventory does not show which host has which member.
        if self.observed.members.iter().any(is_shown) {
            self.observed.members.retain(is_shown);
        }
        Some(members.iter().filter(|member| !member.learner).count())
    }

    /// Without any member list, a host outside `endpoints` that has no data is a spare, and not a member that has lost
    /// its data. Returns the number of the other rows if there was such a host.
    fn drop_spares(&mut self, cluster: &ClusterConfig) -> Option<usize> {
        let is_spare = |seen: &MemberSeen| {
            let is_listed = |url: &String| cluster.host_of_url(url).map(|host| &host.name) == seen.host.as_ref();
            let is_empty =
                |service: &ServiceSeen| !service.is_active() && (service.data_dir_empty || !service.data_dir_exists);
            !cluster.endpoints.iter().any(is_listed) && self.service_of(seen).is_some_and(is_empty)
        };
        let others: Vec<MemberSeen> = self.observed.members.iter().filter(|seen| !is_spare(seen)).cloned().collect();
        // Behind a load balancer, `endpoints` names no host.
        let names_hosts = cluster.endpoints.iter().all(|url| cluster.host_of_url(url).is_some());
        (names_hosts && !others.is_empty() && others.len() < self.observed.members.len()).then(|| {
            self.observed.members = others;
            self.observed.members.len()
        })
    }

    /// The observations for people and monitoring: while no member reports the list, the rows have the members that were there last.
    pub fn named(&self, cluster: &ClusterConfig) -> Observed {
        let mut observed = self.observed.clone();
        for seen in observed.members.iter_mut().filter(|seen| seen.member.is_none()) {
            let is_it = |member: &&Member| {
                let on = cluster.host_of_member(member).map(|host| &host.name);
                member.client_urls.contains(&seen.endpoint) || on.is_some() && on == seen.host.as_ref()
            };
            let mut known = self.remembered.iter().filter(is_it);
            // Several members on one machine cannot be told apart by its name.
            let found = known.next().filter(|_| known.next().is_none()).cloned();
            seen.member = found;
        }
        observed
    }
}

/// Asks every endpoint and member, all at once. Ends within `bound`, and as soon as everything has answered.
pub async fn observe(cluster: &ClusterConfig, transport: &dyn Transport, bound: Span, depth: Depth) -> Observed {
    observe_with_evidence(cluster, transport, bound, depth).await.observed
}

/// As `observe`, with what explains unhealthy members. Boxed, so that the future is not compiled again for each caller.
pub fn observe_with_evidence<'a>(
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    bound: Span,
    depth: Depth,
) -> LocalBoxFuture<'a, Evidence> {
    observe_with_metrics(cluster, transport, bound, depth, false)
}

/// The same. With `metrics`, each member is also asked for its metrics, at the same time as for its status.
pub fn observe_with_metrics<'a>(
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    bound: Span,
    depth: Depth,
    metrics: bool,
) -> LocalBoxFuture<'a, Evidence> {
    Box::pin(async move {
        let record = LastKnown::load(cluster, transport);
        let mut survey = survey::Survey::new(cluster, transport, bound, depth).with_metrics(metrics);
        survey.run().await;
        let mut evidence = rows::evidence(cluster, survey.into_answers());
        if evidence.observed.is_forked() {
            let mut again = survey::Survey::new(cluster, transport, bound.min(Span(FIRST_PATIENCE)), Depth::Brief);
            again.run().await;
            if rows::evidence(cluster, again.into_answers()).observed.is_forked() {
                sides::mark_fork(&mut evidence);
            } else {
                sides::dismiss_fork(&mut evidence);
            }
        }
        evidence.observed.recorded_revision = record.as_ref().and_then(|record| record.revision);
        if let Some(record) = record {
            evidence.observed.doubt = record.doubt(&evidence.look_result(cluster, transport.now()));
        }
        evidence
    })
}

/// Sends the same read-only request to several hosts in parallel. Returns the answer of each.
pub(crate) async fn ask_hosts<Q: Query + Clone>(
    hosts: &[&Host],
    query: Q,
    transport: &dyn Transport,
    timeout: Span,
) -> Vec<(String, Result<Q::Answer, CallError>)> {
    let asked = hosts
        .iter()
        .map(async |host| (host.name.clone(), ask_host(&host.name, query.clone(), transport, timeout).await));
    join_all(asked).await
}

/// The time limit for reading a data directory once the host answers. Every page of the database is read: 8 GiB take more than two minutes
/// on a slow disk.
pub(crate) const READING_BOUND: Span = Span(Duration::from_mins(5));

/// The time limit for looking at a file once the host answers: its digest is part of the answer, and a backup may have many gigabytes.
pub(crate) const HASHING_BOUND: Span = Span(Duration::from_mins(30));

/// Carries out one look; an error becomes `Observation::Blind`. Boxed, so that the future is not compiled again for each caller.
pub fn see<'a>(
    look: &'a Look,
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    bound: Span,
) -> LocalBoxFuture<'a, Observation> {
    Box::pin(async move {
        let to = match look {
            Look::Cluster => {
                return Observation::Cluster(Box::new(observe(cluster, transport, bound, Depth::Brief).await));
            }
            Look::Hashes { revision } => {
                let observed = observe(cluster, transport, bound, Depth::Brief).await;
                return Observation::Hashes(stores::all(&observed, *revision, transport, bound).await);
            }
            Look::Comparison => {
                return Observation::Comparison(Box::pin(compare::compare_voters(cluster, transport, bound)).await);
            }
            Look::Health { .. } => {
                let why = "only plans and runs can ask for the health checks";
                return Observation::Blind(CallError::new(Fault::Unsupported, "check the cluster", &cluster.name, why));
            }
            Look::Host { host, op } => To::Host { host: host.clone(), op: op.clone(), tag: None },
            Look::RootRole { endpoint } => To::Etcd { endpoint: endpoint.clone(), op: EtcdOp::CheckRootRole },
            Look::Http(request) => To::Http(request.clone()),
            Look::Bastion { command, .. } => To::Bastion { command: command.clone(), change: false },
            Look::Library(op) => To::Library(op.clone()),
        };
        let timeout = match look {
            Look::Host { op: HostOp::ReadCopy(_), .. } => READING_BOUND,
            Look::Bastion { patient: true, .. } | Look::Host { op: HostOp::Stat(_) | HostOp::ReadWholeCopy(_), .. } => {
                HASHING_BOUND
            }
            // The listener and the hosts that connect to it must run at the same time.
            Look::Host { op: HostOp::PeerListen(_) | HostOp::PeerReach(_), .. } => bound.max(HOST_LOOK_BOUND),
            _ => bound,
        };
        transport.perform(&Call { to, timeout }, &Unwatched).await.into()
    })
}
