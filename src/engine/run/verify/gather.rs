//! The queries of the baseline and of a verification.

use super::judge::{self, ExpectedState, Issue};
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::ServiceKind;
use crate::cluster::observed::MemberState;
use crate::engine::plan::promises::{ExpectedData, InitialState, OnDiskState};
use crate::engine::plan::types::PlannedStep;
use crate::engine::run::driver::Driver;
use crate::observe::alarms::Alarm;
use crate::observe::streams::{self, LogAccess, Stream};
use crate::observe::{Depth, Evidence, compare, observe_with_metrics, stores};
use crate::op::comparison::Comparison;
use crate::op::host::inspect_control_plane::Readiness;
use crate::op::{
    self, Call, CallError, CallTarget, DataDirState, EtcdOp, EtcdResponse, NoProgress, Observations, Reply,
};
use crate::step::api_server::ApiServer;
use crate::transport::query_host;

const READYZ: op::InspectControlPlane = op::InspectControlPlane { readyz: true };
/// Kept short, because the cluster is down during the read. The revision is reported even if not every page was
/// checked.
const READ_TIMEOUT: Span = Span::seconds(10);

impl Driver<'_, '_> {
    /// Everything that a later verification compares with.
    pub(super) async fn read_initial_state(&self) -> InitialState {
        // A recovery promises nothing about the old cluster, whose members may take long to time out.
        let cluster = async {
            if self.promises.replacement.is_some() {
                InitialState::default()
            } else {
                self.read_initial_cluster().await
            }
        };
        let (mut before, api_servers) =
            tokio::join!(cluster, self.evaluate(|observations| self.api_servers(observations)));

        for (api_server, readiness) in api_servers {
            match readiness {
                Readiness::Ready => before.api_servers.push(api_server),
                Readiness::Unverified(_) => before.unknown_api_servers.push(api_server.host),
                Readiness::NotReady(_) => {}
            }
        }
        before
    }

    async fn read_initial_cluster(&self) -> InitialState {
        let (evidence, alarms) = self.cluster_and_alarms().await;
        let observed = &evidence.observed;
        let mut before = InitialState {
            revision: judge::common_revision(observed),
            alarms: alarms.as_deref().map(|alarms| list_alarm_kinds(alarms, &evidence)),
            ..InitialState::default()
        };
        if !self.promises.changes_members() {
            return before;
        }

        let (comparison, streams, failed_writes) = tokio::join!(
            self.compare_hashes(&evidence),
            self.read_peer_streams(&evidence, false),
            self.test_initial_writes(&evidence, alarms.as_deref())
        );
        before.hashes_agree = match comparison {
            Some(found) if found.differs() => Some(false),
            Some(found) if !found.unknown.is_empty() => None,
            _ => judge::is_serving(observed).then_some(true),
        };
        let down = streams.into_iter().filter(|stream| stream.state.is_down());
        before.links_down = down.map(|stream| (stream.from, stream.to)).collect();
        before.failed_writes = failed_writes;

        // After an outage, no other member can vouch for the data.
        let has_outage = !self.plan.steps.iter().all(PlannedStep::keeps_quorum);
        let needs_content =
            has_outage && self.promises.data == ExpectedData::Kept && before.hashes_agree != Some(false);
        if needs_content
            && let Some(member) = judge::healthy_voters(observed).next()
            && let Some(revision) = before.revision
        {
            self.read_initial_content(member, revision, &mut before).await;
        }
        before
    }

    /// The intact data directories on the hosts of this step. `None`: there are none, or they cannot be read.
    pub(super) async fn read_on_disk_state(&self, step: &PlannedStep) -> Option<OnDiskState> {
        let hosts = step.service_hosts().filter(|host| self.locked.hosts.iter().any(|locked| locked == host));
        let read =
            join_all(hosts.map(|host| query_host(host, op::ReadCurrentData, self.transport, READ_TIMEOUT))).await;
        let data_dirs: Vec<DataDirState> = read.into_iter().flatten().filter(DataDirState::is_intact).collect();

        let first_id = data_dirs.first()?.cluster;
        let cluster_id = if data_dirs.iter().all(|data_dir| data_dir.cluster == first_id) { first_id } else { None };

        // A database has only committed writes, so a plan that loses none must keep those of the newest one.
        let revisions = data_dirs.iter().map(|data_dir| data_dir.revision);
        let revision = if self.promises.data == ExpectedData::Kept { revisions.max()? } else { revisions.min()? };
        Some(OnDiskState { cluster_id, revision })
    }

    /// The API servers that use this cluster.
    fn api_servers(&self, observations: &Observations) -> Vec<(ApiServer, Readiness)> {
        if !self.promises.changes_members() {
            return Vec::new();
        }

        let cluster = &self.plan.cluster;
        let may_have_one =
            |name: &&String| cluster.host(name).is_some_and(|host| host.service.kind != ServiceKind::Process);
        let hosts = self.locked.hosts.iter().filter(may_have_one);
        // Wait for these responses, because a host without an API server need not be inspected.
        let planes = observations.try_evaluate(|_| observations.query_hosts(hosts, &READYZ)).unwrap_or_default();

        let mut found = Vec::new();
        for (host, plane) in planes {
            let readiness = match plane {
                Ok(plane) => plane.readiness.clone().unwrap_or(Readiness::ABSENT),
                Err(_) => Readiness::Unverified("the query failed"),
            };
            if readiness != Readiness::ABSENT
                && observations.service(host).is_ok()
                && let Some(api_server) = ApiServer::find_on_host(cluster, host, observations)
            {
                found.push((api_server, readiness));
            }
        }
        found
    }

    /// The members with their metrics, and the alarms if they are known.
    pub(super) async fn cluster_and_alarms(&self) -> (Evidence, Option<Vec<Alarm>>) {
        let cluster = &self.plan.cluster;
        let evidence = observe_with_metrics(cluster, self.transport, cluster.call_timeout, Depth::Brief, true).await;
        let alarms = self.read_alarms(&evidence).await;
        (evidence, alarms)
    }

    async fn read_alarms(&self, evidence: &Evidence) -> Option<Vec<Alarm>> {
        let observed = &evidence.observed;
        if observed.members.iter().any(|state| state.member.is_some() && state.alarms.is_some()) {
            return Some(evidence.alarms.clone());
        }

        // etcd 3.3 has no alarms in its status, so they must be listed through the quorum.
        if !observed.quorum_verified {
            return None;
        }
        let member = judge::healthy_voters(observed).next()?;
        let Ok(EtcdResponse::Alarms(listed)) = self.query_member(member, EtcdOp::AlarmList).await else {
            return None;
        };
        Some(listed.into_iter().map(|(by, kind)| Alarm { kind, raised_by: Some(by) }).collect())
    }

    pub(super) async fn data_issues(&self, expected: &ExpectedState<'_>, evidence: &Evidence) -> Vec<Issue> {
        if !expected.is_thorough {
            return Vec::new();
        }

        let mut issues = Vec::new();
        if let Some(comparison) = self.compare_hashes(evidence).await {
            issues.extend(expected.check_hashes(&comparison));
        }
        issues.extend(self.content_issues(expected, &evidence.observed).await);
        issues
    }

    pub(super) async fn link_issues(&self, expected: &ExpectedState<'_>, evidence: &Evidence) -> Vec<Issue> {
        if !expected.promises_links() {
            return Vec::new();
        }
        let streams = self.read_peer_streams(evidence, !expected.started.is_empty()).await;
        streams.iter().filter_map(|stream| expected.check_stream(stream)).collect()
    }

    pub(super) async fn client_issues(&self, expected: &ExpectedState<'_>) -> Vec<Issue> {
        self.evaluate(|observations| {
            let planes = observations.query_hosts(expected.api_servers(), &READYZ).into_iter();
            planes.filter_map(|(host, plane)| judge::check_api_server(host, plane)).collect()
        })
        .await
    }

    pub(super) async fn unit_issues(&self, expected: &ExpectedState<'_>) -> Vec<Issue> {
        self.evaluate(|observations| {
            let units = observations.query_hosts(&expected.started, &op::InspectUnit).into_iter();
            let with_dependents = observations.query_hosts(expected.list_hosts_with_dependents(), &op::InspectUnit);

            let of_etcd = units.filter_map(|(host, unit)| expected.check_unit(host, unit.ok()?));
            let of_dependents =
                with_dependents.into_iter().filter_map(|(host, unit)| judge::check_dependents(host, unit));
            of_etcd.chain(of_dependents).collect()
        })
        .await
    }

    async fn compare_hashes(&self, evidence: &Evidence) -> Option<Comparison> {
        compare::compare_healthy(evidence, &self.plan.cluster, self.transport, self.plan.cluster.call_timeout).await
    }

    async fn read_peer_streams(&self, evidence: &Evidence, always_read_logs: bool) -> Vec<Stream> {
        let logs = LogAccess { hosts: &self.locked.hosts, always: always_read_logs };
        streams::check_streams(evidence, logs, self.transport, self.plan.cluster.call_timeout).await
    }

    pub(super) async fn query_member(&self, member: &MemberState, op: EtcdOp) -> Result<EtcdResponse, CallError> {
        let timeout = stores::scaled_timeout(member, self.plan.cluster.call_timeout);
        let what = op.description();
        let endpoint = member.endpoint.clone();
        match self.perform(&Call { to: CallTarget::Etcd { endpoint, op }, timeout }, &NoProgress).await? {
            Reply::Etcd(response) => Ok(response),
            _ => Err(CallError::new(op::Fault::InvalidResponse, what, &member.endpoint, "unexpected reply")),
        }
    }
}

/// The kinds of these alarms, and NOSPACE if the next write would raise it.
fn list_alarm_kinds(alarms: &[Alarm], evidence: &Evidence) -> Vec<String> {
    let mut kinds: Vec<String> = alarms.iter().map(|alarm| alarm.kind.clone()).collect();
    if judge::find_members_over_quota(evidence).next().is_some() {
        kinds.push(judge::NOSPACE.to_owned());
    }
    kinds
}
