//! Ends a wait that can no longer succeed, because a host, a unit or the quorum that it depends on is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

use super::driver::Driver;
use super::executor::{ELECTION_WAIT, add_duration};
use super::guard;
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::CollectMap;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::engine::plan::types::PlannedStep;
use crate::host::service::ServiceState;
use crate::op::{self, CallError, Observations};
use crate::step::condition::progress::WaitContext;

/// Most waits end before the first check.
const INTERVAL: Duration = Duration::from_secs(5);
/// How long a host must be unreachable to count as dead. Anything shorter may be a network outage.
const DEAD_AFTER: Duration = Duration::from_secs(30);
/// How long a unit must stay inactive to count as stopped. A timer or configuration management may still start it.
const STOPPED_AFTER: Duration = Duration::from_secs(15);
/// This many automatic restarts during one wait are a crash loop.
const LOOP_RESTARTS: u32 = 2;

/// What a wait depends on.
#[derive(Default, PartialEq)]
pub(super) struct Dependencies {
    /// A host that must respond.
    pub(super) host: Option<String>,
    /// The hosts on which etcd must run.
    pub(super) members: Vec<String>,
    /// The quorum, if the plan expects one.
    pub(super) quorum: bool,
}

/// Why a wait cannot succeed.
pub(super) struct DeadEnd {
    pub(super) reason: String,
    pub(super) hint: Hint,
}

/// The hosts whose failure has ended a wait of this process.
#[derive(Default)]
pub(super) struct FailedHosts(Mutex<BTreeSet<String>>);

impl FailedHosts {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether some hosts have failed, but none that the step targets.
    pub(super) fn are_unrelated_to(&self, step: &PlannedStep) -> bool {
        // The path has the item of each enclosing loop in brackets.
        let loop_items = step.path.split(['[', ']']).skip(1).step_by(2);
        let targets: Vec<&str> = step.calls.iter().filter_map(|call| call.host.as_deref()).chain(loop_items).collect();

        let failed = self.lock();
        !failed.is_empty() && !targets.is_empty() && targets.iter().all(|host| !failed.contains(*host))
    }
}

/// A host on which etcd does not run.
struct Failure {
    host: String,
    is_host_dead: bool,
    /// How long the failure must last to be certain.
    grace: Duration,
    reason: String,
    hint: Hint,
}

/// The result of one check of the hosts.
struct Inspection {
    failures: Vec<Failure>,
    /// The cluster lacks a leader that the wait needs.
    is_leaderless: bool,
}

/// The restart count of a unit at its first check.
struct RestartBaseline {
    count: u32,
    at: Timestamp,
}

/// Watches one wait.
pub(super) struct Watchdog<'d, 'a, 'r> {
    driver: &'d Driver<'a, 'r>,
    step: &'d PlannedStep,
    checked_at: Timestamp,
    has_reported_quorum_loss: bool,
    failed_since: BTreeMap<String, Timestamp>,
    restarts: BTreeMap<String, RestartBaseline>,
}

impl<'d, 'a, 'r> Watchdog<'d, 'a, 'r> {
    pub(super) fn new(driver: &'d Driver<'a, 'r>, step: &'d PlannedStep) -> Self {
        Self {
            driver,
            step,
            checked_at: driver.transport.timeout_clock(),
            has_reported_quorum_loss: false,
            failed_since: BTreeMap::new(),
            restarts: BTreeMap::new(),
        }
    }

    /// Checks the hosts if that is due. `needs` gets the cluster as the plan expects it after the step.
    pub(super) async fn check(&mut self, needs: impl FnOnce(&Model) -> Dependencies) -> Option<DeadEnd> {
        if self.driver.transport.timeout_clock() < add_duration(self.checked_at, INTERVAL) {
            return None;
        }

        let model = self.driver.plan.model_after(self.earlier_steps().count());
        let needs = needs(&model);
        if needs == Dependencies::default() {
            self.failed_since.clear();
            return None;
        }

        Box::pin(self.find_dead_end(&needs, &model, false)).await
    }

    /// After a step has failed, names the members that caused a loss of quorum, unless that was already reported.
    pub(super) async fn explain_lost_quorum(&mut self) -> Option<DeadEnd> {
        if self.has_reported_quorum_loss || self.step.releases_hold() || !self.step.keeps_quorum() {
            return None;
        }
        // A hook is planned without a model, and fails for reasons of its own.
        if self.driver.plan.hook_of_step(&self.step.path).is_some() {
            return None;
        }

        let model = self.driver.plan.model_after(self.earlier_steps().count());
        let needs = Dependencies { quorum: true, ..Dependencies::default() };
        Box::pin(self.find_dead_end(&needs, &model, true)).await
    }

    pub(super) fn has_reported_quorum_loss(&self) -> bool {
        self.has_reported_quorum_loss
    }

    fn earlier_steps(&self) -> impl Iterator<Item = &PlannedStep> {
        self.driver.plan.steps.iter().take(self.driver.plan.count_steps_before(&self.step.path))
    }

    /// With `has_waited`, every failure counts at once, because the step has already failed.
    async fn find_dead_end(&mut self, needs: &Dependencies, model: &Model, has_waited: bool) -> Option<DeadEnd> {
        let driver = self.driver;
        let began = driver.transport.timeout_clock();
        let (Inspection { failures, is_leaderless }, observations) =
            driver.observe(|observations| self.inspect_hosts(needs, model, observations)).await;
        self.record_check(&failures, &observations, began);

        let lost_voters = self.select_lost_voters(&failures, model, has_waited);
        let down: Vec<String> = lost_voters.iter().map(|failure| failure.host.clone()).collect();
        let is_quorum_lost = is_leaderless && !guard::mark_down(model, &down).has_quorum();

        let causes =
            if is_quorum_lost { lost_voters } else { self.select_lost_dependencies(&failures, needs, has_waited) };
        let hint = causes.first()?.hint.clone();

        let mut failed_hosts = driver.failed_hosts.lock();
        if is_quorum_lost {
            failed_hosts.clear();
        }
        failed_hosts.extend(causes.iter().map(|failure| failure.host.clone()));
        self.has_reported_quorum_loss = is_quorum_lost;

        let mut reason = causes.iter().map(|failure| failure.reason.as_str()).collect::<Vec<_>>().join(". ");
        if is_quorum_lost {
            reason = format!("the cluster has no quorum because {reason}");
        }
        Some(DeadEnd { reason, hint })
    }

    /// The voters that have been down for long enough to explain a missing leader.
    fn select_lost_voters<'f>(&self, failures: &'f [Failure], model: &Model, has_waited: bool) -> Vec<&'f Failure> {
        let mut lost = Vec::new();
        for failure in failures {
            // The members that the step itself stops or starts may still return.
            if self.step.service_hosts().any(|host| host == failure.host) {
                continue;
            }

            let is_voter = model.on_host(&failure.host).is_some_and(|member| !member.learner);
            if is_voter && (has_waited || self.has_lasted(failure, failure.grace.min(ELECTION_WAIT.0))) {
                lost.push(failure);
            }
        }
        lost
    }

    /// The lasting failures of the hosts and members that the wait depends on.
    fn select_lost_dependencies<'f>(
        &self,
        failures: &'f [Failure],
        needs: &Dependencies,
        has_waited: bool,
    ) -> Vec<&'f Failure> {
        let mut lost = Vec::new();
        for failure in failures {
            let is_needed_member = needs.members.contains(&failure.host);
            let is_needed_host = failure.is_host_dead && needs.host.as_ref() == Some(&failure.host);
            if (is_needed_member || is_needed_host) && (has_waited || self.has_lasted(failure, failure.grace)) {
                lost.push(failure);
            }
        }
        lost
    }

    fn has_lasted(&self, failure: &Failure, grace: Duration) -> bool {
        // A cleanup does not wait again for a host whose failure has already ended a wait.
        if self.step.releases_hold() && self.driver.failed_hosts.lock().contains(&failure.host) {
            return true;
        }
        self.failed_since.get(&failure.host).is_some_and(|since| self.checked_at >= add_duration(*since, grace))
    }

    fn record_check(&mut self, failures: &[Failure], observations: &Observations, began: Timestamp) {
        self.checked_at = self.driver.transport.timeout_clock();

        let since = |host: &String| self.failed_since.get(host).copied().unwrap_or(began);
        self.failed_since = failures.iter().map(|failure| (failure.host.clone(), since(&failure.host))).collect_map();

        for host in &self.driver.plan.cluster.hosts {
            if let Some(unit) = observations.peek::<ServiceState>(&op::Query::service(&host.name)) {
                self.restarts
                    .entry(host.name.clone())
                    .or_insert(RestartBaseline { count: unit.unit.restarts, at: began });
            }
        }
    }

    fn inspect_hosts(&self, needs: &Dependencies, model: &Model, observations: &Observations) -> Inspection {
        let observed = observations.cluster().ok();
        let has_no_leader = observed.is_some_and(|now| !now.quorum_verified && now.leader.is_none());
        let is_leaderless = needs.quorum && model.has_quorum() && has_no_leader;

        let mut hosts: BTreeSet<&String> = needs.members.iter().chain(&needs.host).collect();
        if is_leaderless {
            hosts.extend(model.voters().filter(|voter| voter.up).filter_map(|voter| voter.host.as_ref()));
        }

        let failures = hosts.into_iter().filter_map(|host| self.check_host(host, observed, observations)).collect();
        Inspection { failures, is_leaderless }
    }

    fn check_host(&self, host: &str, observed: Option<&Observed>, observations: &Observations) -> Option<Failure> {
        // A busy host may be too slow for an inspection, but not for reading its clock.
        match (observations.service(host), observations.query_host(host, op::Clock)) {
            (Ok(unit), _) => self.check_unit(host, unit, observations),
            (Err(_), Err(error)) => self.check_unreachable_host(host, error, observed?),
            (Err(_), Ok(_)) => None,
        }
    }

    fn check_unit(&self, host: &str, unit: &ServiceState, latest: &Observations) -> Option<Failure> {
        let is_healthy = latest.cluster().ok()?.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy);
        // A start never completes without a quorum, so its timeout is not a failure of this host.
        if is_healthy || unit.start_timed_out() {
            return None;
        }

        let grace = match unit.unit.active.as_str() {
            _ if self.is_crash_looping(host, unit) => Duration::ZERO,
            _ if unit.unit.has_job => return None,
            "failed" if unit.unit.sub == "failed" => Duration::ZERO,
            "failed" | "inactive" => STOPPED_AFTER,
            _ => return None,
        };

        let context = self.driver.plan.context(self.step, self.step.calls.first()?);
        let obstacle = WaitContext { context: &context, latest, periodic: latest }.exit_obstacle(host, unit);
        Some(Failure { host: host.to_owned(), is_host_dead: false, grace, reason: obstacle.text, hint: obstacle.hint })
    }

    fn is_crash_looping(&self, host: &str, unit: &ServiceState) -> bool {
        let Some(baseline) = self.restarts.get(host) else { return false };

        let has_restarted = unit.unit.restarts.saturating_sub(baseline.count) >= LOOP_RESTARTS;
        let has_had_time = self.driver.transport.timeout_clock() >= add_duration(baseline.at, STOPPED_AFTER);
        has_restarted && has_had_time && (unit.is_restarting() || unit.has_just_crashed())
    }

    fn check_unreachable_host(&self, host: &str, error: &CallError, observed: &Observed) -> Option<Failure> {
        if !error.is_unreachable() || observed.on_host(host).is_some_and(is_host_alive) {
            return None;
        }
        // If no host responds, the problem may be this machine's network.
        if !observed.members.iter().any(is_host_alive) {
            return None;
        }
        if self.may_be_rebooting(host) {
            return None;
        }

        Some(Failure {
            host: host.to_owned(),
            is_host_dead: true,
            grace: DEAD_AFTER,
            reason: format!("{host} is down or unreachable ({})", error.message),
            hint: Hint::text(format!("check the power and network of {host}")).and_run(etcdops("health")),
        })
    }

    /// Whether the step reboots the host, or a custom command may have done so.
    fn may_be_rebooting(&self, host: &str) -> bool {
        self.step.calls.iter().any(|call| call.effects().reboots() && call.host.as_deref() == Some(host))
            || self.earlier_steps().chain([self.step]).any(|step| self.driver.plan.is_opaque(step))
    }
}

/// Whether the member's state shows that its host responds.
fn is_host_alive(state: &MemberState) -> bool {
    // A member that has never started counts as unhealthy even without a response.
    let has_responded = state.standing != MemberHealth::Unreachable && state.role != Some(Role::Unstarted);
    has_responded || state.symptom().is_some()
}
