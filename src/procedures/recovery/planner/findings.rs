//! The survey of the members and hosts that a recovery is planned from.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join, join_all};

use super::{BackupFound, FailedAttempt, HostFault, Sequence, links};
use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, ServiceKind};
use crate::cluster::observed::LastKnownState;
use crate::cluster::runs::placement::Placement;
use crate::host::misplaced::{Homes, Misplaced, Wrong};
use crate::host::service::ServiceState;
use crate::observe::lookups::sample_data_dirs;
use crate::observe::record::LastKnown;
use crate::observe::{Depth, Evidence, HASH_FILE_TIMEOUT, READ_DATA_DIR_TIMEOUT, observe_with_evidence};
use crate::op::data_dir::DataDirState;
use crate::op::{self, CallError};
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
    /// The source and destination of each peer connection that the network blocks. Tested only if a running member is unhealthy.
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
    if observed.leader.is_none() || observed.quorum_verified || *read_denied || login_failure.is_some() {
        return found;
    }
    // A leader was lost or elected a moment ago.
    transport.pause(ELECTION).await;
    Box::pin(survey(cluster, dead, transport, timeout)).await
}

async fn survey(cluster: &ClusterConfig, dead: &[String], transport: &dyn Transport, timeout: Span) -> Findings {
    let read = cluster.hosts.iter().filter(|host| !dead.contains(&host.name)).map(async |host| {
        let copy = query_host(&host.name, op::ReadDataDir, transport, READ_DATA_DIR_TIMEOUT);
        // Both queries share one inspection of the host.
        let inspect = |timeout| query_host(&host.name, op::InspectService, transport, timeout);
        let (data_dir, mut service) = join(copy, inspect(timeout)).await;
        // Data of a slow host must not be judged without its service.
        if data_dir.is_ok() && service.is_err() {
            service = inspect(READ_DATA_DIR_TIMEOUT).await;
        }
        ((host.name.clone(), data_dir), service.ok().map(|service| (host.name.clone(), service)))
    });
    let members = observe_with_evidence(cluster, transport, timeout, Depth::Thorough);
    let (evidence, read) = join(members, join_all(read)).await;
    let (data_dirs, services): (Vec<_>, Vec<_>) = read.into_iter().unzip();
    let services = || services.iter().flatten();
    let pods = services().filter(|(_, service)| service.kind == ServiceKind::StaticPod);
    let before = LastKnownState::default();
    let homes = Homes::new(cluster, &evidence.observed, &before);
    let units = |name: &str| services().find(|(host, _)| host == name).map(|(_, service)| service);
    let misplaced = cluster.hosts.iter().filter_map(|host| homes.misplaced(host, &units));
    let wrong_services = misplaced.filter(|found| found.wrong != Wrong::Ssh && found.stop_outside.is_none()).collect();
    let mut found = Findings {
        wrong_services,
        services: services().cloned().collect(),
        cuts: links::cuts(cluster, &evidence.observed, transport, timeout).await,
        evidence,
        data_dirs,
        pod_hosts: pods.map(|(host, _)| host.clone()).collect(),
        has_fixed_settings: services().any(|(_, service)| service.kind == ServiceKind::StandaloneContainer),
        ..Findings::default()
    };
    if !found.evidence.observed.quorum_verified {
        found.verify_sources(cluster, transport).await;
    }

    let read = found.data_dirs.iter_mut().filter_map(|(host, data_dir)| Some((host.as_str(), data_dir.as_mut().ok()?)));
    sample_data_dirs(&mut read.collect::<Vec<_>>(), transport).await;
    found
}

impl Findings {
    /// Reads the unverified databases that a recovery would start from, the newest first, until one is intact.
    async fn verify_sources(&mut self, cluster: &ClusterConfig, transport: &dyn Transport) {
        let mut tried: Vec<String> = Vec::new();
        while let Some(host) =
            self.assess(cluster, History::default()).unverified_source().filter(|host| !tried.contains(host))
        {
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
        let before = LastKnownState {
            placement: self.placement.clone(),
            ..record.map(LastKnown::to_remembered).unwrap_or_default()
        };
        self.evidence.observed.or_last_known(&before)
    }

    /// Leaves out the spare hosts that another cluster uses. Returns the members' hosts that lead to another cluster.
    pub fn exclude_other_clusters(&mut self, cluster: &ClusterConfig, record: Option<&LastKnown>) -> Vec<String> {
        let footprint = Footprint { cluster, known: &self.known(record) };
        let mut misdirected = Vec::new();
        self.data_dirs.retain(|(name, data_dir)| {
            let Some(host) = cluster
                .host(name)
                .filter(|host| data_dir.as_ref().is_ok_and(|data_dir| footprint.excludes(host, data_dir)))
            else {
                return true;
            };
            misdirected.extend(footprint.has_host(host).then(|| name.clone()));
            footprint.has_host(host)
        });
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

    pub(super) fn data_dir_on(&self, host: &str) -> Option<&DataDirState> {
        self.data_dirs.iter().find(|(name, _)| name == host)?.1.as_ref().ok()
    }

    /// A wiped member may have bootstrapped a cluster of its own, which then responds in place of the real one. If that
    /// cluster has no keys, its responses are dropped.
    pub fn ignore_empty_cluster(&mut self, cluster: &ClusterConfig, record: Option<&LastKnown>) {
        let data_dirs = || self.data_dirs.iter().filter_map(|(host, data_dir)| Some((host, data_dir.as_ref().ok()?)));
        let on_disk = data_dirs()
            .filter(|(_, data_dir)| !data_dir.fenced)
            .map(|(_, data_dir)| (data_dir.cluster, data_dir.revision_after_replay(), &data_dir.members));
        let recorded = record.map(|record| (record.cluster_id, record.revision.unwrap_or_default(), &record.members));
        let known: Vec<_> =
            on_disk.chain(recorded).filter(|(_, revision, members)| *revision > 1 && members.len() > 1).collect();
        let is_stray = |(host, data_dir): &(&String, &DataDirState)| {
            let members = known.iter().filter(|(id, ..)| *id != data_dir.cluster).flat_map(|(.., members)| *members);
            let mut homes = members.filter_map(|member| cluster.host_of_member(member));
            data_dir.running && data_dir.is_blank() && data_dir.is_sole_voter() && homes.any(|home| home.name == **host)
        };
        let strays: Vec<_> = data_dirs().filter(is_stray).collect();
        let observed = &self.evidence.observed;
        if observed.read_revision <= Some(1)
            && strays.iter().any(|(_, data_dir)| data_dir.cluster == observed.cluster_id)
        {
            self.empty_clusters = strays.into_iter().map(|(host, _)| host.clone()).collect();
            self.evidence = Evidence::default();
        }
    }

    /// Whether the data that the sequence keeps has the alarm NOSPACE.
    pub(super) fn is_out_of_space(&self, sequence: &Sequence, backup: Option<&BackupFound>) -> bool {
        let source =
            sequence.source.as_ref().and_then(|host| self.data_dir_on(host)).or(backup.map(|backup| &backup.data));
        match source {
            Some(data) => data.alarms.iter().any(|alarm| alarm == NOSPACE),
            None => self.evidence.alarms.iter().any(|alarm| alarm.kind == NOSPACE),
        }
    }

    /// The hosts on which an interrupted recovery has left `force-new-cluster`, in an override or in the process.
    pub(super) fn list_forced_hosts(&self, dead: &[String]) -> Vec<String> {
        let is_forced = |service: &ServiceState| {
            let is_removed = service.at_next_start.get(FORCE) == Some(&None) && self.has_unfinished_recovery;
            service.overrides.contains_key(FORCE) || is_removed
        };
        let forced = self.services.iter().filter(|(host, service)| is_forced(service) && !dead.contains(host));
        forced.map(|(host, _)| host.clone()).collect()
    }
}
