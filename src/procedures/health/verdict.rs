//! The conclusion from all observations.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

pub use super::alert::Alert;
use super::changes::AdvisedPutBack;
use super::problems;
use super::writes::{self, Writes, writes};
use crate::backup_list::BackupList;
use crate::backup_list::follower::RestorePoint;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::description::Difference;
use crate::cluster::host::ClusterConfig;
use crate::cluster::model::quorum_size;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Role};
use crate::findings::login::lost_password_hint;
use crate::findings::problem::{Code, Problem, Severity, critical};
use crate::findings::{CheckResult, Outcome, Report};
use crate::host::service::{ActiveState, ServiceState};
use crate::observe::Evidence;
use crate::observe::compare::Comparison;
use crate::op::host::PodState;
use crate::procedures::jobs::record::JobRecord;
use crate::procedures::recovery::rehearsal::Rehearsal;
use crate::step::explain::explain;

/// The state of the cluster as a whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClusterVerdict {
    /// Everything works; there may be warnings.
    Healthy,
    /// It works, but a member or an alarm reduces service or tolerance.
    Degraded,
    /// No linearizable read succeeded, and the reachable members have no quorum. The unreachable ones may have one.
    NoQuorum,
    /// No member could be queried, the login failed, or there is a leader but no read succeeds.
    #[default]
    Unknown,
}

impl ClusterVerdict {
    pub const fn word(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Degraded => "degraded",
            Self::NoQuorum => "no-quorum",
            Self::Unknown => "unknown",
        }
    }
}

/// Voters, counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Quorum {
    pub voters: usize,
    pub healthy: usize,
    pub needed: usize,
    /// How many more voters may fail; also 0 after the loss of the quorum.
    pub tolerates: usize,
}

/// Verdict, quorum and all problems, the most severe first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    pub verdict: ClusterVerdict,
    pub quorum: Quorum,
    pub writes: Writes,
    /// The headline instead of the verdict's word, if it is more important than the number of healthy members.
    pub alert: Option<Alert>,
    /// The result of every check.
    pub report: Report,
    /// The last rehearsal of a recovery, if there was one.
    pub rehearsed: Option<Rehearsal>,
    /// The scheduled jobs that have a record in the backup store.
    pub jobs: Vec<JobRecord>,
    /// The codes of problems that raise no alert. The report, the verdict and the guards of plans still have them.
    pub ignored: Vec<Code>,
    /// When the newest verified backup was taken.
    pub newest_backup: Option<Timestamp>,
    /// How far the changes of a follower go.
    pub restore_point: Option<RestorePoint>,
    /// For the endpoint of each member, when the first of its certificates expires.
    pub certificate_ends: BTreeMap<String, Timestamp>,
    /// The texts of the problems that an unfinished run explains.
    pub run_symptoms: Vec<String>,
    /// What has changed on the hosts that have a problem.
    pub differences: Vec<Difference>,
    /// The repairs in the hints that put such a change back.
    pub put_backs: Vec<AdvisedPutBack>,
}

impl Health {
    /// The state as monitoring output has it.
    pub fn state(&self) -> String {
        self.alert.as_ref().map_or_else(|| self.verdict.word().to_owned(), Alert::for_monitoring)
    }

    /// Whether the report has a problem with this code.
    pub fn has(&self, code: Code) -> bool {
        self.report.problems().any(|problem| problem.code == code)
    }

    /// Whether an unfinished run comes before all other problems.
    pub fn starts_with_unfinished_run(&self) -> bool {
        let first = self.alerting().next();
        first.is_some_and(|problem| problem.code == Code::RunUnfinished && problem.severity != Severity::Notice)
    }

    /// Whether the operator has to act now. Otherwise the problems are separate tasks, in any order.
    pub fn is_bad(&self) -> bool {
        self.verdict != ClusterVerdict::Healthy
            || self.alert.is_some()
            || self.starts_with_unfinished_run()
            || self.alerting().any(|problem| problem.severity == Severity::Critical)
    }

    /// A cluster that has a leader needs no recovery.
    pub fn may_need_recovery(&self) -> bool {
        let has_quorum = self.quorum.voters > 0 && self.quorum.healthy >= self.quorum.needed;
        self.verdict == ClusterVerdict::NoQuorum
            || self.verdict == ClusterVerdict::Unknown && !has_quorum && !self.has(Code::QuorumReadFailed)
    }

    /// Replaces the advice to take a snapshot if the cluster cannot provide one.
    pub fn defer_backups(&mut self) {
        if matches!(self.verdict, ClusterVerdict::Healthy | ClusterVerdict::Degraded) {
            return;
        }
        let needs_quorum = |problem: &&mut Problem| {
            matches!(problem.code, Code::BackupMissing | Code::BackupOld | Code::BackupLacksFiles)
        };
        for problem in self.problems_mut().filter(needs_quorum) {
            problem.hint = Hint::text("Take a backup once the cluster has quorum.");
        }
    }

    /// The problems that are not ignored, the most severe first.
    pub fn alerting(&self) -> impl Iterator<Item = &Problem> + Clone {
        self.report.problems().filter(|problem| !self.ignored.contains(&problem.code))
    }

    /// The same as a list.
    pub fn problems(&self) -> Vec<Problem> {
        self.alerting().cloned().collect()
    }

    pub fn ignored_problems(&self) -> Vec<&Problem> {
        self.report.problems().filter(|problem| self.ignored.contains(&problem.code)).collect()
    }

    /// The problems in the report, for changing their hints.
    pub fn problems_mut(&mut self) -> impl Iterator<Item = &mut Problem> {
        self.report.results.iter_mut().filter_map(|result| match &mut result.outcome {
            Outcome::Failed(problem) => Some(problem),
            Outcome::Passed | Outcome::NotChecked(_) => None,
        })
    }

    /// Adds problems of the cluster as a whole.
    pub fn add(&mut self, problems: Vec<Problem>) {
        self.report.add(problems.into_iter().map(|problem| CheckResult::failed(Vec::new(), problem)));
    }

    /// Adds a problem whose cure comes before all others of its severity.
    pub fn add_first(&mut self, problem: Problem) {
        self.report.add_first(CheckResult::failed(Vec::new(), problem));
    }

    /// Completes hints with the names of backups in the backup store.
    pub fn add_backup_hints(&mut self, evidence: &Evidence, backups: &BackupList) {
        problems::backup_store::complete(self, evidence, backups);
    }
}

/// The inputs of a verdict besides the observations.
#[derive(Clone, Copy, Debug)]
pub struct Circumstances {
    pub now: Timestamp,
    /// The hosts come from an inventory; otherwise they are only guessed from endpoints.
    pub inventory: bool,
    /// The number of voters in the last known member list.
    pub voters: Option<usize>,
}

/// Judges what etcd reports. The report has only problems, and `examine` completes it.
pub fn verdict(evidence: &Evidence, cluster: &ClusterConfig, around: Circumstances) -> Health {
    let quorum = count(evidence, cluster, around);
    let verdict = decide(evidence, cluster, quorum);
    let mut report = Report::default();
    report.add(problems::all(evidence, cluster, verdict, quorum, around));
    if let Some(reason) = &evidence.login_failure {
        report_failed_login(&mut report, reason);
    }
    // The problems are those of a cluster with a leader, so none of their hints leads to a recovery.
    let serves_nothing =
        verdict == ClusterVerdict::Degraded && !evidence.observed.quorum_verified && !evidence.read_denied;
    let is_unknown = serves_nothing || evidence.login_failure.is_some() && verdict != ClusterVerdict::NoQuorum;
    let verdict = if is_unknown { ClusterVerdict::Unknown } else { verdict };
    let quorum = Quorum { tolerates: if is_unknown { 0 } else { quorum.tolerates }, ..quorum };
    let writes = writes(evidence, verdict);
    Health { verdict, quorum, alert: alert(evidence, verdict, &writes), writes, report, ..Health::default() }
}

/// Replaces what the members report about denied access with its one cause.
fn report_failed_login(report: &mut Report, reason: &str) {
    let is_result = |code| matches!(code, Code::AuthenticationFailed | Code::QuorumUnverified);
    report.results.retain(|result| !matches!(&result.outcome, Outcome::Failed(problem) if is_result(problem.code)));
    let problem = critical(
        Code::AuthenticationFailed,
        format!("etcd rejected the login, so the state of the cluster is unknown. The error was: {reason}."),
        Hint::when("Check --user and --password-file. To see where they are set", etcdops("config show"))
            .otherwise(lost_password_hint()),
    );
    report.results.insert(0, CheckResult::failed(Vec::new(), problem));
}

fn alert(evidence: &Evidence, verdict: ClusterVerdict, writes: &Writes) -> Option<Alert> {
    if matches!(verdict, ClusterVerdict::NoQuorum | ClusterVerdict::Unknown) {
        return None;
    }
    if let Some(reason) = writes.refusal() {
        return Some(Alert::RefusesWrites(reason.to_owned()));
    }
    if let Some(split) = problems::separate::alert(evidence) {
        return Some(split);
    }
    let lost = problems::losses::alert(evidence);
    let differs = evidence.comparison.as_ref().is_some_and(Comparison::differs);
    lost.or(differs.then_some(Alert::DataDiffers))
}

/// The rows that count for the quorum: members that are not learners; without a member list, all endpoints that were asked.
pub(super) fn voters(evidence: &Evidence) -> impl Iterator<Item = &MemberState> {
    let known = evidence.observed.member_list_known;
    evidence
        .observed
        .members
        .iter()
        .filter(move |state| !known || state.member.as_ref().is_some_and(|member| !member.learner))
}

fn count(evidence: &Evidence, cluster: &ClusterConfig, around: Circumstances) -> Quorum {
    let rows = voters(evidence).count();
    // Without a present or earlier member list, the hosts of the inventory are the best estimate.
    let guess = || cluster.hosts.iter().filter(|host| host.client_url.is_some()).count();
    let voters_count =
        if evidence.observed.member_list_known { rows } else { around.voters.unwrap_or_else(|| rows.max(guess())) };
    let healthy =
        voters(evidence).filter(|state| state.standing == MemberHealth::Healthy || state.is_up_for_peers()).count();
    let needed = if voters_count == 0 { 0 } else { quorum_size(voters_count) };
    Quorum { voters: voters_count, healthy, needed, tolerates: healthy.saturating_sub(needed) }
}

fn decide(evidence: &Evidence, cluster: &ClusterConfig, quorum: Quorum) -> ClusterVerdict {
    let observed = &evidence.observed;
    let enough_claim = quorum.voters > 0 && quorum.healthy >= quorum.needed;
    if observed.quorum_verified || enough_claim && reads_were_denied(evidence) {
        return if impaired(evidence, cluster, quorum) { ClusterVerdict::Degraded } else { ClusterVerdict::Healthy };
    }
    let stopped = voters(evidence).filter(|state| cannot_vote(evidence, state)).count();
    // Too many members are known to be down for the others to form a majority, even if they still report a leader.
    let too_few_run = stopped > 0 && quorum.voters.saturating_sub(stopped) < quorum.needed;
    if !too_few_run && voters(evidence).any(|state| state.leader.is_some()) {
        // A member follows a leader, although no read from here succeeded: that is never a reason to recover.
        return ClusterVerdict::Degraded;
    }
    if too_few_run || voters(evidence).any(|state| answers_without_leader(evidence, state)) {
        return ClusterVerdict::NoQuorum;
    }
    ClusterVerdict::Unknown
}

/// Whether there is a leader, and quorum is unverified only because etcd denied the reads.
fn reads_were_denied(evidence: &Evidence) -> bool {
    evidence.read_denied && evidence.observed.leader.is_some()
}

/// Whether the member's responses show that it has no quorum: it knows no leader, or waits for one since its start.
pub(super) fn answers_without_leader(evidence: &Evidence, state: &MemberState) -> bool {
    let knows_no_leader = state.raft_term.is_some() && state.leader.is_none();
    knows_no_leader
        || evidence.stalled_endpoints.contains(&state.endpoint)
        || evidence.not_ready.contains(&state.endpoint)
        || is_starting(evidence, state)
}

/// Whether the member does not respond because it is still starting: its unit becomes active only once etcd has a
/// leader.
fn is_starting(evidence: &Evidence, state: &MemberState) -> bool {
    let is_silent = state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Timeout);
    let starts = |service: &ServiceState| {
        service.unit.active == ActiveState::Activating && service.process.main_pid.is_some() && !service.is_restarting()
    };
    evidence.service_of(state).is_some_and(|service| is_silent && starts(service) || service.start_timed_out())
}

/// Whether the host reports that etcd is stopped, or crashes at every start because its data is lost.
fn cannot_vote(evidence: &Evidence, state: &MemberState) -> bool {
    evidence.pod_of(state).is_some_and(PodState::is_stopped)
        || evidence.service_of(state).is_some_and(|service| {
            let crashes =
                state.standing == MemberHealth::Unreachable && (service.is_restarting() || service.has_just_crashed());
            service.is_verified_stopped()
                || crashes && explain(service, false).is_some_and(|reason| reason.reason.is_lost())
        })
}

/// Counts the voters whose host confirms that the unit is stopped.
pub(super) fn count_stopped_voters(evidence: &Evidence) -> usize {
    let is_stopped = |state: &&MemberState| evidence.service_of(state).is_some_and(ServiceState::is_verified_stopped);
    voters(evidence).filter(is_stopped).count()
}

/// Whether the member runs and is not expected to be reachable, as behind a load balancer.
pub fn is_unlisted_and_up(cluster: &ClusterConfig, state: &MemberState) -> bool {
    state.is_up_for_peers() && !cluster.lists_url(&state.endpoint)
}

fn impaired(evidence: &Evidence, cluster: &ClusterConfig, quorum: Quorum) -> bool {
    let observed = &evidence.observed;
    let refuses = !evidence.alarms.is_empty() || problems::space::is_full(evidence) || writes::has_failed(evidence);
    let behind = voters(evidence).any(|state| problems::lag(evidence, state).is_some());
    // Without a member list, endpoints that only demand a login do not count as unhealthy members.
    let unhealthy = voters(evidence).any(|state| {
        state.standing != MemberHealth::Healthy
            && !is_unlisted_and_up(cluster, state)
            && (observed.member_list_known || state.cause.as_ref().is_none_or(|cause| cause.kind != CauseKind::Auth))
    });
    let unstarted = voters(evidence).any(|state| state.role == Some(Role::Unstarted));
    let serves_twice = problems::separate::alert(evidence).is_some();
    let differs = evidence.comparison.as_ref().is_some_and(Comparison::differs);
    refuses
        || serves_twice
        || differs
        || observed.doubt.open_difference().is_some()
        || evidence.state_before_loss.is_some()
        || behind
        || unhealthy
        || unstarted
        || problems::pods::has_pod_without_member(evidence, cluster)
        || quorum.healthy < quorum.voters && observed.member_list_known
}

#[cfg(test)]
mod tests;
