//! The survey of the members and hosts that a recovery is planned from.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join;

use super::{BackupFound, FailedAttempt, HostFault, Sequence, links};
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::{ClusterConfig, Host, ServiceKind};
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::{LastKnownState, MemberHealth, Observed};
use crate::cluster::runs::placement::Placement;
use crate::cluster::version::Version;
use crate::host::misplaced::{Mismatch, Misplaced, PlacementCheck};
use crate::host::service::ServiceState;
use crate::observe::lookups::sample_data_dirs;
use crate::observe::record::LastKnown;
use crate::observe::{Depth, Evidence, HASH_FILE_TIMEOUT, READ_DATA_DIR_TIMEOUT, observe_with_evidence};
use crate::op::backup_store::LocalTool;
use crate::op::data_dir::DataDirState;
use crate::op::{self, BackupStoreOp, Call, CallError, CallTarget, Fault, NoProgress, extract_response};
use crate::procedures::recovery::assess::{Assessment, Footprint, History, LossLimit, UpTo};
use crate::step::explain::is_hung;
use crate::transport::{Transport, query_host};

const ELECTION: Duration = Duration::from_secs(3);
const NOSPACE: &str = "NOSPACE";
const FORCE: &str = "force-new-cluster";

/// A host, and the data directory on it.
type DataDirOnHost = (String, Result<DataDirState, CallError>);

/// The findings on the hosts and from the members.
#[derive(Debug, Default)]
pub struct Findings {
    pub evidence: Evidence,
    /// By host, in the inventory's order.
    pub data_dirs: Vec<DataDirOnHost>,
    /// The services of the hosts that responded.
    pub services: BTreeMap<String, ServiceState>,
    /// The source and destination of each peer connection that the network blocks. Tested only if a running member is
    /// unhealthy.
    pub cuts: BTreeSet<(String, String)>,
    /// The hosts on which etcd runs in a static pod.
    pub pod_hosts: Vec<String>,
    /// Some host has a container without a unit, which etcdops cannot start with other settings.
    pub has_fixed_settings: bool,
    /// The hosts on which a new cluster without keys responds in place of the real one.
    pub empty_clusters: Vec<String>,
    /// The hosts that the guards of a plan have refused.
    pub refused_hosts: Vec<HostFault>,
    /// The newest comes first.
    pub failed_attempts: Vec<FailedAttempt>,
    pub has_unfinished_recovery: bool,
    /// Hosts whose member belongs to another service. Their `data_dirs` are not the member's.
    pub wrong_services: Vec<Misplaced>,
    /// The version of the etcd binary on this machine, if a replay may need it.
    pub local_etcd: Option<Version>,
    /// From the recorded runs.
    pub placement: Placement,
}

/// Queries all data directories and members in parallel.
pub async fn find(cluster: &ClusterConfig, transport: &dyn Transport, timeout: Span) -> Findings {
    find_without(cluster, &[], transport, timeout).await
}

/// The same without the hosts that are declared dead, which would only delay the result.
pub async fn find_without(
    cluster: &ClusterConfig,
    dead: &[String],
    transport: &dyn Transport,
    timeout: Span,
) -> Findings {
    let found = survey(cluster, dead, transport, timeout).await;
    let Evidence { observed, read_denied, login_failure, .. } = &found.evidence;
    let is_access_denied = *read_denied || login_failure.is_some();
    let has_leader_without_quorum = observed.leader.is_some() && !observed.quorum_verified;
    if !has_leader_without_quorum || is_access_denied {
        return found;
    }

    // A leader was lost or elected a moment ago.
    transport.pause(ELECTION).await;
    Box::pin(survey(cluster, dead, transport, timeout)).await
}

/// Completes an examination with the data on the hosts that responded to it. It neither waits for the others again,
/// nor verifies whole databases.
pub async fn find_data(
    cluster: &ClusterConfig,
    evidence: &Evidence,
    transport: &dyn Transport,
    timeout: Span,
) -> Findings {
    let reports = cluster.hosts.iter().map(async |Host { name, .. }| {
        if !evidence.uninspected_hosts.contains(name) {
            return read_host(name, transport, timeout).await;
        }
        let error = match evidence.services.get(name) {
            Some(Err(error)) => error.clone(),
            _ => CallError::new(Fault::NoResponse, "inspect the service", name, "no response"),
        };
        HostReport { host: name.clone(), data_dir: Err(error), service: None }
    });

    let mut found = Findings::from_reports(cluster, evidence.clone(), join_all(reports).await);
    found.sample_keys(transport).await;
    found
}

/// What one host has reported.
struct HostReport {
    host: String,
    data_dir: Result<DataDirState, CallError>,
    service: Option<ServiceState>,
}

async fn survey(cluster: &ClusterConfig, dead: &[String], transport: &dyn Transport, timeout: Span) -> Findings {
    let hosts = cluster.hosts.iter().filter(|host| !dead.contains(&host.name));
    let read_hosts = hosts.map(|host| read_host(&host.name, transport, timeout));
    let observe_members = observe_with_evidence(cluster, transport, timeout, Depth::Thorough);
    let (evidence, reports) = join(observe_members, join_all(read_hosts)).await;

    let mut found = Findings::from_reports(cluster, evidence, reports);
    found.cuts = links::test(cluster, &found.evidence.observed, &mut found.services, transport, timeout).await;

    if !found.evidence.observed.quorum_verified {
        found.verify_sources(cluster, transport).await;
    }
    found.sample_keys(transport).await;

    if found.assess(cluster, History::default()).may_need_local_etcd() {
        found.local_etcd = find_local_etcd(transport, timeout).await;
    }
    found
}

async fn find_local_etcd(transport: &dyn Transport, timeout: Span) -> Option<Version> {
    let call = Call { to: CallTarget::BackupStore(BackupStoreOp::Tool { name: "etcd".to_owned() }), timeout };
    let found = extract_response::<Option<LocalTool>>(transport.perform(&call, &NoProgress).await);
    Some(found.ok()??.version)
}

async fn read_host(host: &str, transport: &dyn Transport, timeout: Span) -> HostReport {
    // Both queries share one inspection of the host.
    let read = query_host(host, op::ReadDataDir, transport, READ_DATA_DIR_TIMEOUT);
    let inspect = |timeout| query_host(host, op::InspectService, transport, timeout);
    let (data_dir, mut service) = join(read, inspect(timeout)).await;

    // Data of a slow host must not be judged without its service.
    if data_dir.is_ok() && service.is_err() {
        service = inspect(READ_DATA_DIR_TIMEOUT).await;
    }

    HostReport { host: host.to_owned(), data_dir, service: service.ok() }
}

/// The hosts whose member belongs to another service than the one that the inventory names.
fn find_wrong_services(
    cluster: &ClusterConfig,
    observed: &Observed,
    services: &BTreeMap<String, ServiceState>,
) -> Vec<Misplaced> {
    let nothing_known = LastKnownState::default();
    let homes = PlacementCheck::new(cluster, observed, &nothing_known);
    let service_on = |host: &str| services.get(host);

    let misplaced = cluster.hosts.iter().filter_map(|host| homes.find_misplaced(host, &service_on));
    misplaced.filter(|found| found.wrong != Mismatch::Ssh && found.stop_outside.is_none()).collect()
}

/// A cluster as a data directory or the record shows it.
struct ClusterTrace<'a> {
    id: Option<Id>,
    revision: u64,
    members: &'a [Member],
}

impl ClusterTrace<'_> {
    fn has_member_on(&self, host: &str, cluster: &ClusterConfig) -> bool {
        self.members.iter().filter_map(|member| cluster.host_of_member(member)).any(|found| found.name == host)
    }
}

impl Findings {
    fn from_reports(cluster: &ClusterConfig, evidence: Evidence, reports: Vec<HostReport>) -> Self {
        let mut found = Self { evidence, ..Self::default() };
        for report in reports {
            found.add_report(report);
        }
        found.wrong_services = find_wrong_services(cluster, &found.evidence.observed, &found.services);
        found
    }

    async fn sample_keys(&mut self, transport: &dyn Transport) {
        let data_dirs = self.data_dirs.iter_mut();
        let read = data_dirs.filter_map(|(host, data_dir)| Some((host.as_str(), data_dir.as_mut().ok()?)));
        sample_data_dirs(&mut read.collect::<Vec<_>>(), transport).await;
    }

    fn add_report(&mut self, HostReport { host, data_dir, service }: HostReport) {
        if let Some(service) = service {
            if service.kind == ServiceKind::StaticPod {
                self.pod_hosts.push(host.clone());
            }
            if service.kind == ServiceKind::StandaloneContainer {
                self.has_fixed_settings = true;
            }
            self.services.insert(host.clone(), service);
        }
        self.data_dirs.push((host, data_dir));
    }

    /// Reads the unverified databases that a recovery would start from, the newest first, until one is intact.
    async fn verify_sources(&mut self, cluster: &ClusterConfig, transport: &dyn Transport) {
        let mut tried: Vec<String> = Vec::new();
        loop {
            let Some(host) = self.assess(cluster, History::default()).unverified_source() else { return };
            if tried.contains(&host) {
                return;
            }

            let verified = query_host(&host, op::VerifyDataDir, transport, HASH_FILE_TIMEOUT).await;
            if let Some((_, Ok(data_dir))) = self.data_dirs.iter_mut().find(|(name, _)| *name == host) {
                match verified {
                    Ok(verified) => *data_dir = verified,
                    Err(error) => data_dir.notes.push(error.message),
                }
            }
            tried.push(host);
        }
    }

    /// Whether etcd runs on the host, but does not respond.
    pub(super) fn hangs(&self, host: &str) -> bool {
        let state = self.evidence.observed.on_host(host).zip(self.services.get(host));
        state.is_some_and(|(state, service)| is_hung(state, service))
    }

    /// The cluster's state according to the reachable members, or else the last recorded state.
    pub fn known(&self, record: Option<&LastKnown>) -> LastKnownState {
        let before =
            LastKnownState { placement: self.placement.clone(), ..record.map_or_default(LastKnown::to_remembered) };
        self.evidence.observed.merge_with_last_known(&before)
    }

    /// Leaves out the spare hosts that another cluster uses. Returns the members' hosts that lead to another cluster.
    pub fn exclude_other_clusters(&mut self, cluster: &ClusterConfig, record: Option<&LastKnown>) -> Vec<String> {
        let footprint = Footprint { cluster, known: &self.known(record) };

        let mut misdirected = Vec::new();
        let mut taken_spares = Vec::new();
        for (name, data_dir) in self.readable_data_dirs() {
            let Some(host) = cluster.host(name) else { continue };
            if !footprint.excludes(host, data_dir) {
                continue;
            }
            if footprint.has_host(host) {
                misdirected.push(name.to_owned());
            } else {
                taken_spares.push(name.to_owned());
            }
        }

        self.data_dirs.retain(|(name, _)| !taken_spares.contains(name));
        misdirected
    }

    /// The data as it was found. A plan that is chosen from these findings must not give up more.
    pub fn loss_limit(&self) -> LossLimit {
        let data_dirs: Vec<_> =
            self.data_dirs.iter().map(|(host, data_dir)| (host.as_str(), data_dir.as_ref().ok())).collect();
        LossLimit::of(&data_dirs, &self.evidence.observed, UpTo::Revision)
    }

    /// The hosts whose data a recorded recovery has superseded, with that data.
    pub fn superseded(&self, cluster: &ClusterConfig) -> Vec<(String, DataDirState)> {
        let assessment = self.assess(cluster, self.history(&[], None));
        assessment.superseded().map(|(host, data_dir)| (host.to_owned(), data_dir.clone())).collect()
    }

    /// Assesses the data directories that were found.
    pub fn assess<'a>(&'a self, cluster: &'a ClusterConfig, history: History) -> Assessment<'a> {
        Assessment::new(
            cluster,
            self.data_dirs.iter().map(|(host, data_dir)| (host.as_str(), data_dir.as_ref())),
            history,
        )
        .with_local_etcd(self.local_etcd)
    }

    pub(super) fn history(&self, backups: &[BackupFound], record: Option<&LastKnown>) -> History {
        let known = self.known(record);
        // The members that respond may have been bootstrapped again since the record was written.
        let cluster_id = record.and_then(|record| record.cluster_id).or(known.cluster_id);
        History::of(&LastKnownState { cluster_id, ..known }).with_backups(backups.iter().map(|backup| backup.revision))
    }

    /// Returns whether any of these hosts is new.
    pub fn add_refused_hosts(&mut self, faults: &[HostFault]) -> bool {
        let known = self.refused_hosts.len();
        for fault in faults {
            if self.refused_hosts.iter().all(|refused| refused.host != fault.host) {
                self.refused_hosts.push(fault.clone());
            }
        }
        self.refused_hosts.len() > known
    }

    /// The data directories that were read, each with its host.
    pub fn readable_data_dirs(&self) -> impl Iterator<Item = (&str, &DataDirState)> {
        self.data_dirs.iter().filter_map(|(host, data_dir)| Some((host.as_str(), data_dir.as_ref().ok()?)))
    }

    /// Whether this stopped member could not follow the serving members, which have all its writes. A manual restore
    /// of some members keeps their IDs, but starts a new log.
    pub(super) fn is_obsolete(&self, data_dir: &DataDirState) -> bool {
        let is_replaced_by =
            |kept: &DataDirState| data_dir.has_other_log_than(kept) && data_dir.relation_to(kept).proof().is_some();
        !data_dir.running && data_dir.is_intact() && self.serving_data_dirs().any(is_replaced_by)
    }

    /// Whether this is the data of a member that a removal or a recovery has left out of the serving cluster.
    pub(super) fn is_left_behind(&self, host: &str, data_dir: &DataDirState) -> bool {
        let was_retired = self.placement.retired.contains_key(host);
        let is_left_by =
            |kept: &DataDirState| kept.has_removed(data_dir) || was_retired && kept.is_separate_from(data_dir);
        self.serving_data_dirs().any(is_left_by)
    }

    fn serving_data_dirs(&self) -> impl Iterator<Item = &DataDirState> {
        let observed = &self.evidence.observed;
        let serves = |host: &str| {
            observed.quorum_verified && observed.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy)
        };
        self.readable_data_dirs().filter(move |(host, _)| serves(host)).map(|(_, data_dir)| data_dir)
    }

    pub(super) fn data_dir_on(&self, host: &str) -> Option<&DataDirState> {
        self.data_dirs.iter().find(|(name, _)| name == host)?.1.as_ref().ok()
    }

    /// A wiped member may have bootstrapped a cluster of its own, which then responds in place of the real one. If that
    /// cluster has no keys, its responses are dropped.
    pub fn ignore_empty_cluster(&mut self, cluster: &ClusterConfig, record: Option<&LastKnown>) {
        let real_clusters = self.list_real_clusters(record);

        let mut stray_hosts = Vec::new();
        let mut stray_ids = Vec::new();
        for (host, data_dir) in self.readable_data_dirs() {
            let runs_empty_cluster = data_dir.running && data_dir.is_blank() && data_dir.is_sole_voter();
            let had_other_member =
                real_clusters.iter().any(|real| real.id != data_dir.cluster && real.has_member_on(host, cluster));
            if runs_empty_cluster && had_other_member {
                stray_hosts.push(host.to_owned());
                stray_ids.push(data_dir.cluster);
            }
        }

        let observed = &self.evidence.observed;
        let has_seen_keys = observed.read_revision > Some(1);
        if !has_seen_keys && stray_ids.contains(&observed.cluster_id) {
            self.empty_clusters = stray_hosts;
            self.evidence = Evidence::default();
        }
    }

    /// The clusters with keys and several members, according to the hosts that are not fenced and to the record.
    fn list_real_clusters<'a>(&'a self, record: Option<&'a LastKnown>) -> Vec<ClusterTrace<'a>> {
        let mut traces = Vec::new();
        for (_, data_dir) in self.readable_data_dirs().filter(|(_, data_dir)| !data_dir.fenced) {
            let revision = data_dir.revision_after_replay();
            traces.push(ClusterTrace { id: data_dir.cluster, revision, members: &data_dir.members });
        }
        if let Some(record) = record {
            let revision = record.revision.unwrap_or_default();
            traces.push(ClusterTrace { id: record.cluster_id, revision, members: &record.members });
        }

        traces.retain(|trace| trace.revision > 1 && trace.members.len() > 1);
        traces
    }

    /// Whether the data that the sequence keeps has the alarm NOSPACE.
    pub(super) fn is_out_of_space(&self, sequence: &Sequence, backup: Option<&BackupFound>) -> bool {
        let on_source_host = sequence.source.as_ref().and_then(|host| self.data_dir_on(host));
        match on_source_host.or(backup.map(|backup| &backup.data)) {
            Some(data) => data.alarms_after_replay().into_iter().any(|alarm| alarm == NOSPACE),
            None => self.evidence.alarms.iter().any(|alarm| alarm.kind == NOSPACE),
        }
    }

    /// The hosts on which an interrupted recovery has left `force-new-cluster`, in an override or in the process.
    pub(super) fn list_forced_hosts(&self, dead: &[String]) -> Vec<String> {
        let forced = self.services.iter().filter(|(host, service)| self.is_forced(service) && !dead.contains(host));
        forced.map(|(host, _)| host.clone()).collect()
    }

    fn is_forced(&self, service: &ServiceState) -> bool {
        let is_only_in_process = service.at_next_start.get(FORCE) == Some(&None);
        service.changes.overrides.contains_key(FORCE) || (is_only_in_process && self.has_unfinished_recovery)
    }
}
