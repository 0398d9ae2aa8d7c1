//! Read-only queries about a cluster.
//!
//! All members are queried in parallel under one timeout, and a failed query does not affect the others. All network
//! I/O goes through `Transport`, so tests can simulate the cluster.

pub mod alarms;
pub mod compare;
pub mod hashes;
pub mod known_runs;
pub mod last_healthy;
pub mod lookups;
pub mod loss_causes;
pub mod losses;
pub(crate) mod member_lists;
pub mod parallel;
pub mod peer_ports;
mod peer_watch;
mod reach;
pub mod record;
pub mod responses;
mod routine_comparison;
pub mod rows;
#[cfg(test)]
pub(crate) mod sample;
pub mod separate_clusters;
pub mod services;
mod sides;
pub mod slow_members;
pub mod stores;
pub mod streams;
pub mod survey;
pub mod test_write;
pub mod v2;

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Member;
use crate::cluster::member_hosts::MemberHosts;
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, ProcessDown, Role};
use crate::findings::Links;
use crate::host::service::{ActiveState, ServiceState};
use crate::host::sightings;
use crate::op::host::{HostOp, PodState, RecentLog};
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::v2::V2Content;
use crate::op::{Call, CallError, CallTarget, EtcdOp, Fault, HostQuery, NoProgress, Observation, Query};
use crate::transport::{Transport, query_host};

use self::alarms::Alarm;
use self::compare::Comparison;
use self::losses::{CurrentState, UnexplainedLoss};
use self::record::LastKnown;
use self::responses::KeyCount;
use self::separate_clusters::SeparateCluster;

/// How thoroughly a cluster is queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    /// For plans, probes and guards. Each member gets at most `FIRST_ATTEMPT_TIMEOUT` to respond. If none responds, all
    /// are retried with the remaining time.
    Brief,
    /// Sends all queries. Unresponsive members are retried, and diagnosed through their peer port and their service.
    Thorough,
}

/// A member that takes longer than this counts as unresponsive, unless it is known to be slow. See [`slow_members`].
pub const FIRST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// The observed state of a cluster, with the details needed to diagnose it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Evidence {
    pub observed: Observed,
    /// The service state by host, for unhealthy members. Empty without shell access.
    pub services: BTreeMap<String, Result<ServiceState, CallError>>,
    /// The same for the pods of a StatefulSet.
    pub pods: BTreeMap<String, PodState>,
    /// The recent logs by host. They are searched only if a member runs and is not healthy.
    pub logs: BTreeMap<String, RecentLog>,
    /// The results of connection tests between members. Only the health checks fill this in.
    pub links: Links,
    /// The v2 keys that one member lists. The health checks add hidden keys, users and roles.
    pub v2: Box<V2Content>,
    /// Endpoints that accept connections but never respond, although their peer or metrics port does.
    pub stalled_endpoints: Vec<String>,
    /// Endpoints whose /health reports that linearizable reads fail.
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
    pub test_write: Option<Result<(), CallError>>,
    /// Descriptions of the member lists that differ from the chosen one, with the endpoint that reported each.
    pub other_member_lists: Vec<String>,
    /// All alarms of the cluster, of any member.
    pub alarms: Vec<Alarm>,
    /// The number of keys in each member's store, by endpoint, if counted.
    pub key_counts: BTreeMap<String, KeyCount>,
    /// The metrics by endpoint. They are read only if they are needed.
    pub metrics: BTreeMap<String, Metrics>,
    /// When the survey received the last of them.
    pub metrics_read_at: Option<jiff::Timestamp>,
    /// Members that serve a cluster of their own.
    pub separate_clusters: Vec<SeparateCluster>,
    /// The hosts that a health check could not inspect.
    pub uninspected_hosts: Vec<String>,
    /// The last known member list. Set only if no endpoint reports a current one.
    pub last_known_members: Vec<Member>,
    /// The state before an unexplained loss.
    pub state_before_loss: Option<LastKnown>,
    /// The result of comparing the members' hashes, if it was requested or a difference was suspected.
    pub comparison: Option<Comparison>,
    /// The result of the routine hash comparison: the members that agree, or the reason why it was skipped.
    pub routine_comparison: Option<Result<Vec<String>, &'static str>>,
}

impl Evidence {
    /// The number of keys in the cluster, from the first member that counted them.
    pub fn key_count(&self) -> Option<u64> {
        let mut members = self.observed.members.iter().filter(|state| state.member.is_some());
        members.find_map(|state| Some(self.key_counts.get(&state.endpoint)?.keys))
    }

    /// The state to compare with the cluster's record.
    pub fn current_state<'a>(&'a self, cluster: &'a ClusterConfig, now: jiff::Timestamp) -> CurrentState<'a> {
        CurrentState { cluster, observed: &self.observed, keys: self.key_count(), now }
    }

    /// Copies suspected divergence and unexplained losses from the record.
    pub fn apply_record(&mut self, record: &LastKnown, cluster: &ClusterConfig, now: jiff::Timestamp) {
        self.observed.doubt = record.doubt(&self.current_state(cluster, now));
        self.state_before_loss = Some(record.clone()).filter(|record| !record.findings.is_empty());
    }

    /// The unit on the host of a member, if it could be read.
    pub fn service_of(&self, state: &MemberState) -> Option<&ServiceState> {
        self.services.get(state.host.as_ref()?)?.as_ref().ok()
    }

    pub fn pod_of(&self, state: &MemberState) -> Option<&PodState> {
        self.pods.get(state.host.as_ref()?)
    }

    /// Notes for each unreachable member whether its host or its pod shows that etcd does not run.
    pub fn mark_processes_down(&mut self) {
        let found: Vec<_> = self.observed.members.iter().map(|state| self.find_process_down(state)).collect();
        for (state, down) in self.observed.members.iter_mut().zip(found) {
            state.process_down = down;
        }
    }

    fn find_process_down(&self, state: &MemberState) -> Option<ProcessDown> {
        if state.standing != MemberHealth::Unreachable {
            return None;
        }
        if self.is_starting(state) {
            return Some(ProcessDown::Starting);
        }
        if state.has_connected_peers() {
            return None;
        }
        if self.pod_of(state).is_some_and(PodState::is_stopped) {
            return Some(ProcessDown::Stopped);
        }

        // If the unit does not exist, etcd may run under another name.
        let service = self.service_of(state).filter(|service| service.unit.exists)?;
        if service.is_restarting() {
            return Some(ProcessDown::Crashing);
        }
        (!service.is_active() && service.process.main_pid.is_none()).then_some(ProcessDown::Stopped)
    }

    /// etcd accepts clients only once the cluster has its name. A unit of `Type=notify` is activating until then.
    fn is_starting(&self, state: &MemberState) -> bool {
        let Some(service) = self.service_of(state) else { return false };
        if service.process.main_pid.is_none() || service.is_restarting() || service.has_just_crashed() {
            return false;
        }
        service.unit.active == ActiveState::Activating || state.role == Some(Role::Unstarted)
    }

    /// The hosts of the last known members.
    fn locate_last_known<'c>(&self, cluster: &'c ClusterConfig) -> MemberHosts<'c> {
        let services = self.services.iter().filter_map(|(host, service)| Some((host, service.as_ref().ok()?)));
        sightings::locate_members(cluster, &Vec::from_iter(&self.last_known_members), &self.observed, services)
    }

    pub fn last_known_member_on(&self, cluster: &ClusterConfig, host: &str) -> Option<&Member> {
        let hosts = self.locate_last_known(cluster);
        self.last_known_members.iter().find(|member| hosts.is_on(member, host))
    }

    /// The unexplained losses since an earlier look.
    pub fn unexplained_losses(&self) -> impl Iterator<Item = &UnexplainedLoss> {
        self.state_before_loss.iter().flat_map(|record| &record.findings)
    }

    /// Falls back to the last known member list if no endpoint reported one. Drops unreachable hosts that had no
    /// member, and returns the number of voters.
    pub fn apply_last_known_members(&mut self, cluster: &ClusterConfig, members: &[Member]) -> Option<usize> {
        if self.observed.member_list_known {
            return None;
        }
        if members.is_empty() {
            return self.drop_spares(cluster);
        }
        self.last_known_members = members.to_vec();
        let hosts = self.locate_last_known(cluster);
        let had_member = |host: &String| members.iter().any(|member| hosts.is_on(member, host));
        let is_shown = |state: &MemberState| {
            state.standing != MemberHealth::Unreachable || state.host.as_ref().is_none_or(had_member)
        };
        // All are kept if the inventory does not show which host has which member.
        if self.observed.members.iter().any(is_shown) {
            self.observed.members.retain(is_shown);
        }
        Some(members.iter().filter(|member| !member.learner).count())
    }

    /// Drops the rows of hosts that have no data and are not in `endpoints`. Without a member list, they are assumed to
    /// be spares rather than wiped members. Returns the number of remaining rows if any were dropped.
    fn drop_spares(&mut self, cluster: &ClusterConfig) -> Option<usize> {
        let is_spare = |state: &MemberState| {
            let is_listed = |url: &String| cluster.host_of_url(url).map(|host| &host.name) == state.host.as_ref();
            let is_empty = |service: &ServiceState| {
                !service.is_active() && (service.storage.data_dir_empty || !service.storage.data_dir_exists)
            };
            !cluster.endpoints.iter().any(is_listed) && self.service_of(state).is_some_and(is_empty)
        };
        let others: Vec<MemberState> = self.observed.members.iter().filter(|state| !is_spare(state)).cloned().collect();
        // Behind a load balancer, `endpoints` names no host.
        let names_hosts = cluster.endpoints.iter().all(|url| cluster.host_of_url(url).is_some());
        (names_hosts && !others.is_empty() && others.len() < self.observed.members.len()).then(|| {
            self.observed.members = others;
            self.observed.members.len()
        })
    }

    /// The observed state for display and monitoring. Rows without a member are filled in from the last known member
    /// list.
    pub fn with_last_known_members(&self, cluster: &ClusterConfig) -> Observed {
        let hosts = self.locate_last_known(cluster);
        let mut observed = self.observed.clone();
        for state in observed.members.iter_mut().filter(|state| state.member.is_none()) {
            let matches_row = |member: &&Member| {
                let on = hosts.host_of(member).map(|host| &host.name);
                member.client_urls.contains(&state.endpoint) || on.is_some() && on == state.host.as_ref()
            };
            let mut known = self.last_known_members.iter().filter(matches_row);
            // The host name is ambiguous if several members share a machine.
            let found = known.next().filter(|_| known.next().is_none()).cloned();
            state.member = found;
        }
        observed
    }
}

/// Queries all endpoints and members in parallel. Returns when all have responded or `timeout` expires.
pub async fn observe(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span, depth: Depth) -> Observed {
    observe_with_evidence(cluster, transport, timeout, depth).await.observed
}

/// Like [`observe`], but also returns diagnostic details. The future is boxed so that it is not compiled again for each
/// caller.
pub fn observe_with_evidence<'a>(
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    timeout: Span,
    depth: Depth,
) -> LocalBoxFuture<'a, Evidence> {
    observe_with_metrics(cluster, transport, timeout, depth, false)
}

/// Like [`observe_with_evidence`], but also fetches each member's metrics if `metrics` is set.
pub fn observe_with_metrics<'a>(
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    timeout: Span,
    depth: Depth,
    metrics: bool,
) -> LocalBoxFuture<'a, Evidence> {
    Box::pin(async move {
        let record = LastKnown::load(cluster, transport);
        let mut survey = survey::Survey::new(cluster, transport, timeout, depth).with_metrics(metrics);
        survey.run().await;
        let mut evidence = rows::build_evidence(cluster, survey.into_responses());

        if evidence.observed.is_forked() {
            let mut again =
                survey::Survey::new(cluster, transport, timeout.min(Span(FIRST_ATTEMPT_TIMEOUT)), Depth::Brief);
            again.run().await;
            if rows::build_evidence(cluster, again.into_responses()).observed.is_forked() {
                sides::mark_fork(&mut evidence);
            } else {
                sides::dismiss_fork(&mut evidence);
            }
        }

        Box::pin(reach::consult_peers(&mut evidence, cluster, transport, timeout)).await;
        evidence.mark_processes_down();
        evidence.observed.recorded_revision = record.as_ref().and_then(|record| record.revision);
        if let Some(record) = record {
            evidence.observed.doubt = record.doubt(&evidence.current_state(cluster, transport.now()));
        }
        evidence
    })
}

/// Sends a query to several hosts in parallel, and returns each host's result.
pub(crate) async fn query_hosts<Q: HostQuery + Clone>(
    hosts: &[&Host],
    query: Q,
    transport: &dyn Transport,
    timeout: Span,
) -> Vec<(String, Result<Q::Response, CallError>)> {
    let requests = hosts
        .iter()
        .map(async |host| (host.name.clone(), query_host(&host.name, query.clone(), transport, timeout).await));
    join_all(requests).await
}

/// The timeout for reading a data directory. Every database page is read, and 8 GiB take over two minutes on a slow
/// disk.
pub(crate) const READ_DATA_DIR_TIMEOUT: Span = Span(Duration::from_mins(5));

/// The timeout for queries that hash a file, which may be a backup of many gigabytes.
pub(crate) const HASH_FILE_TIMEOUT: Span = Span(Duration::from_mins(30));

/// Executes one query. An error becomes `Observation::Failed`. The future is boxed so that it is not compiled again for
/// each caller.
pub fn execute_query<'a>(
    query: &'a Query,
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    time_limit: Span,
) -> LocalBoxFuture<'a, Observation> {
    Box::pin(async move {
        let to = match query {
            Query::Cluster => {
                return Observation::Cluster(Box::new(observe(cluster, transport, time_limit, Depth::Brief).await));
            }
            Query::Hashes { revision } => {
                let observed = observe(cluster, transport, time_limit, Depth::Brief).await;
                return Observation::Hashes(stores::hash_members(&observed, *revision, transport, time_limit).await);
            }
            Query::Comparison => {
                return Observation::Comparison(
                    Box::pin(compare::compare_voters(cluster, transport, time_limit)).await,
                );
            }
            Query::V2Content(sources) => {
                return Observation::V2Content(Box::new(Box::pin(v2::find_content(sources, transport)).await));
            }
            Query::V2Report(op) => CallTarget::V2(op.clone()),
            Query::Health { .. } | Query::HealthSummary { .. } => {
                let reason = "only plans and runs can ask for the health checks";
                return Observation::Failed(CallError::new(
                    Fault::Unsupported,
                    "check the cluster",
                    &cluster.name,
                    reason,
                ));
            }
            Query::Host { host, op } => CallTarget::Host { host: host.clone(), op: op.clone(), tag: None },
            Query::RootRole { endpoint } => CallTarget::Etcd { endpoint: endpoint.clone(), op: EtcdOp::CheckRootRole },
            Query::LiveSize { endpoint } => CallTarget::Etcd { endpoint: endpoint.clone(), op: EtcdOp::MeasureKeys },
            Query::Http(request) => CallTarget::Http(request.clone()),
            Query::Bastion { command, .. } => CallTarget::Bastion { command: command.clone(), change: false },
            Query::Local { command, .. } => CallTarget::Local { command: command.clone(), change: false },
            Query::BackupStore(op) => CallTarget::BackupStore(op.clone()),
        };

        let timeout = match query {
            Query::Host {
                op:
                    HostOp::ReadDataDir(_) | HostOp::ReadCurrentData(_) | HostOp::SampleKeys(_) | HostOp::LookUpEntries(_),
                ..
            }
            | Query::Host { op: HostOp::EstimateUpload(_), .. }
            | Query::LiveSize { .. } => READ_DATA_DIR_TIMEOUT,
            Query::Local { timeout, .. } => *timeout,
            Query::V2Report(_) => crate::op::v2::READ_TIMEOUT,
            Query::Bastion { long_running: true, .. }
            | Query::Host { op: HostOp::Stat(_) | HostOp::VerifyDataDir(_), .. } => HASH_FILE_TIMEOUT,
            // The listener and the hosts that connect to it must run at the same time.
            Query::Host { op: HostOp::PeerListen(_) | HostOp::PeerReach(_), .. } => time_limit.max(HOST_QUERY_TIMEOUT),
            _ => time_limit,
        };
        transport.perform(&Call { to, timeout }, &NoProgress).await.into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ProcessState, UnitState};

    fn label(active: &str, main_pid: Option<u32>, role: Role) -> &'static str {
        let service = ServiceState {
            unit: UnitState { exists: true, active: active.into(), ..UnitState::default() },
            process: ProcessState { main_pid, ..ProcessState::default() },
            ..ServiceState::default()
        };
        let member = MemberState { host: Some("e1".to_owned()), role: Some(role), ..MemberState::unreachable("") };

        let mut evidence = Evidence::default();
        evidence.observed.members.push(member);
        evidence.services.insert("e1".to_owned(), Ok(service));
        evidence.mark_processes_down();
        evidence.observed.members[0].status_label()
    }

    #[test]
    fn a_member_that_is_joining_is_starting() {
        assert_eq!(label("activating", Some(7), Role::Learner), "starting");
        assert_eq!(label("active", Some(7), Role::Unstarted), "starting");
        assert_eq!(label("active", Some(7), Role::Follower), "unreachable");
        assert_eq!(label("inactive", None, Role::Unstarted), "stopped");
    }
}
