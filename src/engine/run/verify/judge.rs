//! Compares the observed cluster with the plan's promises. It does no I/O and does not diagnose causes.

use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::cluster::member::Id;
use crate::cluster::metrics::to_integer;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Symptom};
use crate::engine::plan::promises::{
    Checkpoint, ContentDigest, ExpectedData, InitialState, Promise, Promises, UnmetPromise,
};
use crate::engine::plan::types::{Plan, PlannedCall, PlannedStep};
use crate::host::service::{Dependents, UnitStatus};
use crate::observe::Evidence;
use crate::observe::alarms::Alarm;
use crate::observe::streams::{Stream, StreamState};
use crate::op::QueryResult;
use crate::op::comparison::{Comparison, host_or_endpoint, is_started_voter};
use crate::op::host::inspect_control_plane::{ControlPlaneState, Readiness};
use crate::step::Effects;
use crate::step::effects::{ClusterEffect, DependentEffect};
use crate::step::membership::{is_healthy_voter, same_urls};

pub(super) const NOSPACE: &str = "NOSPACE";
pub(super) const NO_DOWNTIME: &str = "no downtime";

pub(super) const NO_GRACE: Span = Span::seconds(0);
/// For a query that may have raced with a write or a compaction. It also covers etcd's default dial timeout.
pub(super) const RETRY_GRACE: Span = Span::seconds(3);
/// Covers the dial timeout that follows from an election timeout of 5 s.
const DIAL_GRACE: Span = Span::seconds(10);
/// For elections and reconnections.
pub(super) const SETTLE_GRACE: Span = Span::seconds(30);
/// For a member that loads a large database, and for kubelet's longest back-off.
const START_GRACE: Span = Span::seconds(330);

/// What an issue means if it outlasts its timeout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    Broken,
    Unverified,
    /// A transient state that does not break the promise.
    Settling,
}

/// A reason why a promise does not count as kept.
#[derive(Clone, Debug)]
pub(super) struct Issue {
    pub(super) promise: Promise,
    pub(super) severity: Severity,
    pub(super) found: String,
    pub(super) timeout: Span,
    /// The members that may be at fault, by host.
    pub(super) suspects: Vec<String>,
    /// The suspect keeps the whole cluster from accepting writes.
    pub(super) blocks_writes: bool,
}

impl Issue {
    pub(super) fn broken(promise: Promise, timeout: Span, found: String) -> Self {
        Self { promise, severity: Severity::Broken, found, timeout, suspects: Vec::new(), blocks_writes: false }
    }

    pub(super) fn unverified(promise: Promise, timeout: Span, found: String) -> Self {
        Self { severity: Severity::Unverified, ..Self::broken(promise, timeout, found) }
    }

    pub(super) fn with_suspect(mut self, suspect: &str) -> Self {
        self.suspects.push(suspect.to_owned());
        self
    }

    pub(super) fn is_broken(&self) -> bool {
        self.severity == Severity::Broken
    }
}

/// The cluster as the plan promises it at one checkpoint.
pub(super) struct ExpectedState<'p> {
    plan: &'p Plan,
    promises: &'p Promises,
    checkpoint: &'p Checkpoint,
    pub(super) before: &'p InitialState,
    model: Model,
    /// The hosts on which the last change has started etcd.
    pub(super) started: Vec<&'p str>,
    /// The hashes and the peer connections are also compared.
    pub(super) is_thorough: bool,
}

impl<'p> ExpectedState<'p> {
    pub(super) fn at_checkpoint(
        plan: &'p Plan,
        promises: &'p Promises,
        checkpoint: &'p Checkpoint,
        before: &'p InitialState,
    ) -> Self {
        let model =
            if promises.data == ExpectedData::Swapped { Model::default() } else { plan.model_after(checkpoint.after) };

        let calls = checkpoint.change.iter().flat_map(|change| &plan.steps[*change].calls);
        let started = calls.filter(|call| call.starts_member()).filter_map(|call| call.host.as_deref()).collect();

        Self { plan, promises, checkpoint, before, model, started, is_thorough: checkpoint.change.is_some() }
    }

    /// The step after which the checkpoint is due.
    pub(super) fn step(&self) -> &'p PlannedStep {
        &self.plan.steps[self.checkpoint.after]
    }

    pub(super) fn path(&self) -> &'p str {
        &self.step().path
    }

    /// The step that has changed a member since the last checkpoint.
    pub(super) fn change(&self) -> Option<&'p PlannedStep> {
        self.checkpoint.change.map(|change| &self.plan.steps[change])
    }

    /// Whether the plan expects no quorum, so that there is nothing to verify. If its members are unknown, a start
    /// may have restored the quorum.
    pub(super) fn is_down(&self) -> bool {
        if self.model.members.is_empty() { self.started.is_empty() } else { !self.must_serve() }
    }

    fn must_serve(&self) -> bool {
        // Restarting a member to release a hold, as after an offline backup, cannot restore a missing quorum.
        let mut lasting = self.plan.steps.iter().filter(|step| !step.releases_hold());
        let starts_member = lasting.any(|step| step.calls.iter().any(PlannedCall::starts_member));
        let expects_quorum = self.model.has_quorum() && (self.plan.baseline.model.has_quorum() || starts_member);

        let keeps_unreachable_quorum = self.model.is_quorum_unreachable() && self.model.stopped.is_empty();
        expects_quorum || keeps_unreachable_quorum
    }

    /// Whether a later step has such an effect.
    fn is_followed_by(&self, test: fn(&Effects) -> bool) -> bool {
        self.plan.steps[self.checkpoint.after + 1..].iter().any(|step| step.has_effect(test))
    }

    pub(super) fn to_unmet_promise(&self, issue: &Issue) -> UnmetPromise {
        let promised = match (issue.promise, self.promises.data) {
            (Promise::Data, ExpectedData::Kept) => "no data loss",
            (Promise::Data, ExpectedData::Reduced) => "no further data loss",
            (Promise::Data, ExpectedData::Recovered { .. } | ExpectedData::Swapped) => {
                "the recovered data on every member"
            }
            (Promise::Data, ExpectedData::Bootstrapped) => "the same data on every member",
            (Promise::Availability, _) if self.plan.steps.iter().all(PlannedStep::keeps_quorum) => NO_DOWNTIME,
            (Promise::Availability, _) => "an end of the downtime",
            (Promise::Quorum, _) => &self.model.quorum_summary(),
            (Promise::Clients, _) if self.plan.summary.dependents.is_empty() => "ready API servers",
            (Promise::Clients, _) => "running clients",
        };
        UnmetPromise { promise: issue.promise, promised: promised.to_owned(), found: issue.found.clone() }
    }

    /// Checks the status of the members. A started member must have applied `target_index`.
    pub(super) fn check_cluster(
        &self,
        evidence: &Evidence,
        alarms: Option<&[Alarm]>,
        target_index: Option<u64>,
    ) -> Vec<Issue> {
        let observed = &evidence.observed;
        let foreign_members = self.check_cluster_ids(observed);
        if !foreign_members.is_empty() {
            return foreign_members;
        }

        if !is_serving(observed) {
            if !self.must_serve() {
                return Vec::new();
            }
            let timeout = if self.started.is_empty() { SETTLE_GRACE } else { START_GRACE };
            let found = if observed.member_list_known { "The cluster has no leader." } else { "No member responds." };
            return vec![Issue::broken(Promise::Availability, timeout, found.to_owned())];
        }

        // `check_cluster_ids` misses members whose host is unknown.
        if let (Some(found), Some(promised)) = (observed.cluster_id, self.cluster_id())
            && found != promised
        {
            let found = format!("The cluster ID is {found} instead of {promised}.");
            return vec![Issue::broken(Promise::Data, SETTLE_GRACE, found)];
        }

        let mut issues = self.check_members(observed, target_index);
        issues.extend(self.check_revision(observed));
        issues.extend(self.check_alarms(evidence, alarms));
        for host in &self.before.unknown_api_servers {
            issues.push(Issue::unverified(Promise::Clients, NO_GRACE, format!("/readyz cannot be queried on {host}.")));
        }
        issues
    }

    fn cluster_id(&self) -> Option<Id> {
        let planned = match self.promises.data {
            ExpectedData::Kept | ExpectedData::Reduced => self.plan.baseline.cluster_id,
            ExpectedData::Recovered { cluster_id, .. } => cluster_id,
            ExpectedData::Bootstrapped | ExpectedData::Swapped => None,
        };
        planned.or_else(|| self.before.on_disk?.cluster_id)
    }

    /// The members that serve another cluster than the promised one.
    pub(super) fn check_cluster_ids(&self, observed: &Observed) -> Vec<Issue> {
        let Some(promised) = self.cluster_id() else { return Vec::new() };

        let mut issues = Vec::new();
        for state in &observed.members {
            let (Some(host), Some(found)) = (state.host.as_deref(), state.cluster_id) else { continue };
            let should_be_up = self.model.on_host(host).is_some_and(|member| member.up);
            if should_be_up && found != promised {
                let found = format!("{host} serves cluster {found} instead of {promised}.");
                issues.push(Issue::broken(Promise::Data, NO_GRACE, found).with_suspect(host));
            }
        }
        issues
    }

    fn check_members(&self, observed: &Observed, target_index: Option<u64>) -> Vec<Issue> {
        if self.model.members.is_empty() {
            return Vec::new();
        }
        if !observed.member_list_known {
            let found = "No member returns the member list.".to_owned();
            return vec![Issue::unverified(Promise::Quorum, RETRY_GRACE, found)];
        }

        let up = self.model.members.iter().filter(|member| member.up);
        let mut issues: Vec<Issue> =
            up.filter_map(|member| self.check_member(member, observed, target_index)).collect();

        let voters = observed.model().voter_count();
        if voters != self.model.voter_count() {
            issues.push(Issue::broken(Promise::Quorum, SETTLE_GRACE, format!("The number of voters is {voters}.")));
        }
        issues
    }

    fn check_member(&self, planned: &ModelMember, observed: &Observed, target_index: Option<u64>) -> Option<Issue> {
        let name = planned.host.as_deref().unwrap_or(&planned.name);
        let broken = |timeout: Span, found: String| Issue::broken(Promise::Quorum, timeout, found).with_suspect(name);

        let Some(state) = find_member_state(planned, observed) else {
            return Some(broken(SETTLE_GRACE, format!("{name} is not a member.")));
        };

        // A load balancer may lead to another member than it did during planning.
        let is_started = self.started.contains(&name);
        if state.is_up_for_peers() && !is_started && !self.model.out_of_reach.is_empty() {
            return None;
        }

        if state.standing != MemberHealth::Healthy {
            let may_be_loading = is_started && state.symptom() != Some(Symptom::ConnectionRefused);
            let timeout = if may_be_loading { START_GRACE } else { SETTLE_GRACE };
            let cause = state.cause.as_ref().map_or_default(|cause| format!(" ({})", cause.message));
            return Some(broken(timeout, format!("{name} is not healthy{cause}.")));
        }

        let applied = state.raft_applied_index.or(state.raft_index)?;
        let target_index = target_index?;
        if is_started && applied < target_index {
            return Some(broken(START_GRACE, format!("{name} has applied {applied} of {target_index} entries.")));
        }
        None
    }

    /// The issue if a started member serves, but its unit does not become active.
    pub(super) fn check_unit(&self, host: &str, unit: &UnitStatus) -> Option<Issue> {
        if !self.model.on_host(host)?.up || !unit.awaits_readiness() {
            return None;
        }

        let found =
            format!("The unit on {host} is still activating, because systemd is not notified that etcd is ready.");
        // A recovery continues, because the member serves and the cluster still needs the others.
        let is_recovery = self.promises.replacement.is_some() || !self.plan.baseline.model.has_quorum();
        Some(if is_recovery {
            Issue::unverified(Promise::Quorum, RETRY_GRACE, found)
        } else {
            Issue::broken(Promise::Quorum, SETTLE_GRACE, found)
        })
    }

    /// The hosts whose dependent units must run. Until the last step, a unit may still be waiting for etcd.
    pub(super) fn list_hosts_with_dependents(&self) -> Vec<&'p str> {
        if self.checkpoint.after + 1 < self.plan.steps.len() {
            return Vec::new();
        }

        let hosts = self.plan.summary.dependents.iter().map(|dependents| dependents.host.as_str());
        hosts
            .filter(|host| self.model.members.is_empty() || self.model.on_host(host).is_some_and(|one| one.up))
            .collect()
    }

    /// Checks that no healthy voter is behind the revision that the plan promises.
    fn check_revision(&self, observed: &Observed) -> Option<Issue> {
        let unverified = |found: &str| Some(Issue::unverified(Promise::Data, NO_GRACE, found.to_owned()));

        let on_disk = self.before.on_disk.map(|data| data.revision);
        let floor = match self.promises.data {
            ExpectedData::Kept | ExpectedData::Swapped => self.before.revision.max(on_disk),
            ExpectedData::Recovered { .. } if self.cluster_id().is_none() => {
                return unverified("The plan does not determine the cluster ID.");
            }
            ExpectedData::Recovered { revision, .. } => revision.max(self.before.revision).max(on_disk),
            ExpectedData::Reduced if self.promises.cold_start.is_some() => on_disk,
            ExpectedData::Reduced | ExpectedData::Bootstrapped => return None,
        };

        let revisions = healthy_voters(observed).filter_map(|state| Some((state.revision?, host_or_endpoint(state))));
        let Some((found, member)) = revisions.min() else {
            return unverified("No member reports its revision.");
        };

        if let Some(floor) = floor
            && found < floor
        {
            // Wait for a lagging member to catch up. If the whole cluster is behind, fail now, before new writes hide
            // the loss.
            let is_cluster_behind =
                observed.read_revision.is_some_and(|read| read < floor) && observed.highest_revision() < Some(floor);
            let timeout = if is_cluster_behind { NO_GRACE } else { SETTLE_GRACE };
            let found = format!("{member} is at revision {found} instead of {floor} or later.");
            return Some(Issue::broken(Promise::Data, timeout, found).with_suspect(&member));
        }

        // The data directories may have lost writes while the cluster was down.
        let was_down = self.promises.data == ExpectedData::Kept && self.before.revision.is_none();
        if was_down
            && let Some(recorded) = observed.recorded_revision
            && observed.highest_revision() < Some(recorded)
        {
            return unverified(&format!(
                "{member} is at revision {found}, but the cluster was last seen at {recorded}."
            ));
        }

        if floor.is_none() {
            return unverified("The revision before the run is unknown.");
        }
        if self.cluster_id().is_none() {
            return unverified("The cluster ID before the run is unknown.");
        }
        None
    }

    fn check_alarms(&self, evidence: &Evidence, alarms: Option<&[Alarm]>) -> Vec<Issue> {
        if self.is_followed_by(Effects::disarms_alarm) {
            return Vec::new();
        }
        let Some(alarms) = alarms else {
            let found = "No member reports its alarms.".to_owned();
            return vec![Issue::unverified(Promise::Availability, RETRY_GRACE, found)];
        };

        let mut issues = Vec::new();
        for Alarm { kind, raised_by } in alarms {
            if self.is_new_alarm(kind) || self.disarms(kind) {
                let state = raised_by.and_then(|id| evidence.observed.by_id(id));
                let member = state.map_or_else(|| "etcd".to_owned(), host_or_endpoint);
                let found = format!("{member} raised the alarm {kind}, which stops all writes.");
                issues.push(self.to_alarm_issue(&member, kind, found));
            }
        }

        if self.is_new_alarm(NOSPACE) {
            for OverQuota { member, size, quota } in find_members_over_quota(evidence) {
                let size = format_bytes(size);
                let quota = format_bytes(quota);
                let found = format!("The database of {member} ({size}) exceeds its quota of {quota}.");
                issues.push(self.to_alarm_issue(&member, NOSPACE, found));
            }
        }
        issues
    }

    fn is_new_alarm(&self, kind: &str) -> bool {
        self.before.alarms.iter().flatten().all(|known| known != kind)
    }

    fn to_alarm_issue(&self, member: &str, kind: &str, found: String) -> Issue {
        // An alarm is stored with the data, so it may be older than the run.
        let has_baseline = self.before.alarms.is_some()
            || matches!(self.promises.data, ExpectedData::Recovered { .. } | ExpectedData::Bootstrapped);

        Issue {
            severity: if has_baseline { Severity::Broken } else { Severity::Unverified },
            blocks_writes: kind == NOSPACE,
            ..Issue::broken(Promise::Availability, NO_GRACE, found).with_suspect(member)
        }
    }

    /// Whether the plan disarms this kind of alarm for all members.
    fn disarms(&self, kind: &str) -> bool {
        self.plan.has_effect(|effects| match effects.cluster {
            Some(ClusterEffect::DisarmsAlarm { alarm, of_all_members }) => {
                of_all_members && alarm.eq_ignore_ascii_case(kind)
            }
            _ => false,
        })
    }

    /// Whether this host's member was down before the run, so that its data is not part of the baseline.
    fn was_down(&self, host: &str) -> bool {
        if self.promises.replacement.is_some() {
            return false;
        }
        let baseline = &self.plan.baseline.model;
        if baseline.members.is_empty() {
            return true;
        }

        let id = self.model.on_host(host).and_then(|member| member.id);
        baseline.on_host(host).is_some_and(|member| member.id == id && !member.up && !member.name.is_empty())
    }

    /// Whether the plan only stops members. That cannot change the data of the others, but can reveal a difference.
    fn only_stops(&self) -> bool {
        let changes = self.plan.steps.iter().filter(|step| self.plan.changes_member(step));
        changes.flat_map(|step| &step.calls).all(|call| call.effects().stops_etcd())
    }

    pub(super) fn check_hashes(&self, comparison: &Comparison) -> Option<Issue> {
        if comparison.differs() {
            let groups: Vec<String> = comparison.groups.iter().map(|group| and_list(&group.names)).collect();
            let differ = format!("The data on {} differs from the data on {}", groups[1..].join(", "), groups[0]);
            if self.is_new_difference(comparison) {
                return Some(Issue::broken(Promise::Data, DIAL_GRACE, format!("{differ}.")));
            }
            let compare = etcdops("health").arg("--deep");
            let older = format!("{differ}, probably since before the run. To compare them: {compare}");
            return Some(Issue::unverified(Promise::Data, RETRY_GRACE, older));
        }

        let (member, reason) = match comparison.unknown.first() {
            Some((member, reason)) => (member, reason.as_str()),
            None => (comparison.matched_by_count.first()?, "it has another compact revision"),
        };
        let timeout = if self.before.hashes_agree.is_some() { RETRY_GRACE } else { NO_GRACE };
        Some(Issue::unverified(Promise::Data, timeout, format!("The hash of {member} was not compared ({reason}).")))
    }

    /// Whether this run may have caused the members' data to differ.
    fn is_new_difference(&self, comparison: &Comparison) -> bool {
        if self.before.hashes_agree == Some(false) || self.only_stops() {
            return false;
        }

        // The data of a member that was down may have differed all along.
        let in_baseline = comparison.groups.iter().filter(|group| group.names.iter().any(|host| !self.was_down(host)));
        in_baseline.count() > 1
    }

    /// The data that every voter must have.
    pub(super) fn content(&self) -> Option<ContentDigest> {
        match self.promises.data {
            ExpectedData::Recovered { revision, keys, .. } => {
                Some(ContentDigest { revision: revision?, keys: keys?, hash: None })
            }
            _ => self.before.content,
        }
    }

    /// Whether peer links are verified. A cluster that was down or is replaced has no baseline for them.
    pub(super) fn promises_links(&self) -> bool {
        self.is_thorough && self.promises.replacement.is_none() && self.plan.baseline.model.has_quorum()
    }

    pub(super) fn check_stream(&self, Stream { from, to, state }: &Stream) -> Option<Issue> {
        if self.before.links_down.iter().any(|(source, destination)| source == from && destination == to) {
            return None;
        }

        let is_new = self.started.iter().any(|host| host == from || host == to);
        let settling = |timeout: Span| Issue {
            severity: Severity::Settling,
            ..Issue::broken(Promise::Quorum, timeout, format!("etcd on {from} is connecting to {to}."))
        };

        match state {
            StreamState::Established => None,
            StreamState::Active => is_new.then(|| settling(RETRY_GRACE)),
            StreamState::Dialing => Some(settling(DIAL_GRACE)),
            StreamState::Inactive | StreamState::Failing => {
                let found = format!("etcd on {from} cannot connect to the peer URL of {to}.");
                Some(Issue::broken(Promise::Quorum, SETTLE_GRACE, found).with_suspect(from).with_suspect(to))
            }
            StreamState::Unknown => is_new.then(|| {
                let found = format!("Neither the metrics nor the log of {from} show its peer connections.");
                Issue::unverified(Promise::Quorum, RETRY_GRACE, found)
            }),
        }
    }

    /// The hosts of the API servers that were ready before, and that the plan does not keep down.
    pub(super) fn api_servers(&self) -> Vec<&'p str> {
        if self.is_followed_by(|effects| effects.dependents == Some(DependentEffect::StartsControlPlane)) {
            return Vec::new();
        }

        let up: Vec<String> =
            self.model.voters().filter(|voter| voter.up).filter_map(|voter| voter.host.clone()).collect();
        self.before.api_servers.iter().filter(|api| api.is_served_by(&up)).map(|api| api.host.as_str()).collect()
    }
}

/// A member that the plan adds has no ID yet, so it is found by its peer URLs.
fn find_member_state<'o>(planned: &ModelMember, observed: &'o Observed) -> Option<&'o MemberState> {
    if let Some(id) = planned.id {
        return observed.by_id(id);
    }
    observed
        .members
        .iter()
        .find(|state| state.member.as_ref().is_some_and(|found| same_urls(&found.peer_urls, &planned.peer_urls)))
}

/// Falls back to the members' status, because the credentials may not allow a quorum read.
pub(super) fn is_serving(observed: &Observed) -> bool {
    observed.quorum_verified || (observed.leader.is_some() && observed.model().has_quorum())
}

pub(super) fn healthy_voters(observed: &Observed) -> impl Iterator<Item = &MemberState> {
    observed.members.iter().filter(|state| is_healthy_voter(state))
}

/// A revision that all healthy voters have reached. Without quorum, all responding voters count.
pub(super) fn common_revision(observed: &Observed) -> Option<u64> {
    if let Some(revision) = healthy_voters(observed).filter_map(|state| state.revision).min() {
        return Some(revision);
    }
    observed.members.iter().filter(|state| is_started_voter(state)).filter_map(|state| state.revision).min()
}

/// A member that raises NOSPACE at the next write.
pub(super) struct OverQuota {
    member: String,
    size: u64,
    quota: u64,
}

pub(super) fn find_members_over_quota(evidence: &Evidence) -> impl Iterator<Item = OverQuota> {
    let members = evidence.observed.members.iter().filter(|state| state.member.is_some());
    members.filter_map(|state| check_quota(evidence, state))
}

fn check_quota(evidence: &Evidence, state: &MemberState) -> Option<OverQuota> {
    let metrics = evidence.metrics.get(&state.endpoint);
    let metric = metrics.and_then(|metrics| metrics.value("etcd_server_quota_backend_bytes"));
    let quota = metric.map(to_integer).or(state.db_quota)?;
    let size = state.db_size?;

    (quota > 0 && size >= quota).then(|| OverQuota { member: host_or_endpoint(state), size, quota })
}

/// The issue if a unit that was stopped together with etcd does not run again.
pub(super) fn check_dependents(host: &str, status: QueryResult<'_, UnitStatus>) -> Option<Issue> {
    let Ok(status) = status else {
        let found = format!("The units that depend on etcd cannot be queried on {host}.");
        return Some(Issue::unverified(Promise::Clients, RETRY_GRACE, found));
    };

    let Dependents { waiting, running, .. } = &status.unit.dependents;
    let unit = waiting.first().filter(|_| status.is_running())?;
    let timeout = if running.contains(unit) { START_GRACE } else { RETRY_GRACE };
    let found = format!("{unit} on {host} has not started again. `systemctl status {unit}` there shows why.");
    Some(Issue::broken(Promise::Clients, timeout, found))
}

pub(super) fn check_api_server(host: &str, plane: QueryResult<'_, ControlPlaneState>) -> Option<Issue> {
    let unverified = |reason: &str| {
        Issue::unverified(Promise::Clients, SETTLE_GRACE, format!("/readyz was not checked on {host} ({reason})."))
    };
    let broken =
        |reason: &str| Issue::broken(Promise::Clients, START_GRACE, format!("On {host}, {reason}.")).with_suspect(host);

    match plane.map(|plane| plane.readiness.as_ref().unwrap_or(&Readiness::ABSENT)) {
        Ok(Readiness::Ready) => None,
        Ok(Readiness::NotReady(reason)) => Some(broken(reason)),
        Ok(absent @ Readiness::Unverified(reason)) if *absent == Readiness::ABSENT => Some(broken(reason)),
        Ok(Readiness::Unverified(reason)) => Some(unverified(reason)),
        Err(error) => Some(unverified(&error.message)),
    }
}
