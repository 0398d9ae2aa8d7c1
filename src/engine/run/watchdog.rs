//! Ends a wait that can no longer succeed, because a host, a unit or the quorum that it depends on is lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;

use super::driver::Driver;
use super::executor::{ELECTION_WAIT, add_duration};
use super::guard;
use crate::base::hint::etcdops;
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
    pub(super) hint: String,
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
        let items = step.path.split(['[', ']']).skip(1).step_by(2);
        let own: Vec<&str> = step.calls.iter().filter_map(|call| call.host.as_deref()).chain(items).collect();
        let failed = self.lock();
        !failed.is_empty() && !own.is_empty() && own.iter().all(|host| !failed.contains(*host))
    }
}

/// A host on which etcd does not run.
struct Failure {
    host: String,
    is_host_dead: bool,
    /// How long the failure must last to be certain.
    grace: Duration,
    reason: String,
    hint: String,
}

/// Watches one wait.
pub(super) struct Watchdog<'d, 'a, 'r> {
    driver: &'d Driver<'a, 'r>,
    step: &'d PlannedStep,
    checked_at: Timestamp,
    has_reported_quorum_loss: bool,
    failed_since: BTreeMap<String, Timestamp>,
    /// The restart count of each unit at its first check, and the time of that check.
    restarts: BTreeMap<String, (u32, Timestamp)>,
}

impl<'d, 'a, 'r> Watchdog<'d, 'a, 'r> {
    pub(super) fn new(driver: &'d Driver<'a, 'r>, step: &'d PlannedStep) -> Self {
        Self {
            driver,
            step,
            checked_at: driver.transport.now(),
            has_reported_quorum_loss: false,
            failed_since: BTreeMap::new(),
            restarts: BTreeMap::new(),
        }
    }

    /// Checks the hosts if that is due. `needs` gets the cluster as the plan expects it after the step.
    pub(super) async fn check(&mut self, needs: impl FnOnce(&Model) -> Dependencies) -> Option<DeadEnd> {
        if self.driver.transport.now() < add_duration(self.checked_at, INTERVAL) {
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
        let model = &self.driver.plan.model_after(self.earlier_steps().count());
        Box::pin(self.find_dead_end(&Dependencies { quorum: true, ..Dependencies::default() }, model, true)).await
    }

    pub(super) fn has_reported_quorum_loss(&self) -> bool {
        self.has_reported_quorum_loss
    }

    fn earlier_steps(&self) -> impl Iterator<Item = &PlannedStep> {
        self.driver.plan.steps.iter().take_while(|step| step.path != self.step.path)
    }

    async fn find_dead_end(&mut self, needs: &Dependencies, model: &Model, has_waited: bool) -> Option<DeadEnd> {
        let driver = self.driver;
        let began = driver.transport.now();
        let ((failures, is_leaderless), observations) =
            driver.observe(|observations| self.find_failures(needs, model, observations)).await;
        self.record_check(&failures, &observations, began);
        let mut failed_hosts = driver.failed_hosts.lock();
        let has_lasted = |failure: &Failure, grace: Duration| {
            has_waited
                || self.step.releases_hold() && failed_hosts.contains(&failure.host)
                || self
                    .failed_since
                    .get(&failure.host)
                    .is_some_and(|since| self.checked_at >= add_duration(*since, grace))
        };
        // The members that the step itself stops or starts may still return.
        let others = failures.iter().filter(|failure| self.step.service_hosts().all(|host| host != failure.host));
        let voters = others.filter(|failure| model.on_host(&failure.host).is_some_and(|member| !member.learner));
        let mut causes: Vec<_> =
            voters.filter(|failure| has_lasted(failure, failure.grace.min(ELECTION_WAIT.0))).collect();
        let down: Vec<String> = causes.iter().map(|failure| failure.host.clone()).collect();
        let is_quorum_lost = is_leaderless && !guard::mark_down(model, &down).has_quorum();
        if !is_quorum_lost {
            let is_needed = |failure: &&Failure| {
                needs.members.contains(&failure.host)
                    || failure.is_host_dead && needs.host.as_ref() == Some(&failure.host)
            };
            causes = failures.iter().filter(is_needed).filter(|failure| has_lasted(failure, failure.grace)).collect();
        }
        let hint = causes.first()?.hint.clone();
        if is_quorum_lost {
            failed_hosts.clear();
        }
        failed_hosts.extend(causes.iter().map(|failure| failure.host.clone()));
        self.has_reported_quorum_loss = is_quorum_lost;
        let reason = causes.iter().map(|failure| failure.reason.as_str()).collect::<Vec<_>>().join(". ");
        Some(DeadEnd {
            reason: if is_quorum_lost { format!("the cluster has no quorum because {reason}") } else { reason },
            hint,
        })
    }

    fn record_check(&mut self, failures: &[Failure], observations: &Observations, began: Timestamp) {
        self.checked_at = self.driver.transport.now();
        let since = |host: &String| self.failed_since.get(host).copied().unwrap_or(began);
        self.failed_since = failures.iter().map(|failure| (failure.host.clone(), since(&failure.host))).collect();
        for host in &self.driver.plan.cluster.hosts {
            if let Some(unit) = observations.peek::<ServiceState>(&op::Query::service(&host.name)) {
                self.restarts.entry(host.name.clone()).or_insert((unit.restarts, began));
            }
        }
    }

    /// The failed hosts, and whether the cluster lacks a leader that the wait needs.
    fn find_failures(&self, needs: &Dependencies, model: &Model, observations: &Observations) -> (Vec<Failure>, bool) {
        let observed = observations.cluster().ok();
        let is_leaderless = needs.quorum
            && model.has_quorum()
            && observed.is_some_and(|now| !now.quorum_verified && now.leader.is_none());
        let voters = model.voters().filter(|voter| is_leaderless && voter.up).filter_map(|voter| voter.host.as_ref());
        let hosts: BTreeSet<&String> = voters.chain(&needs.members).chain(&needs.host).collect();
        let failures = hosts.into_iter().filter_map(|host| {
            // A busy host may be too slow for an inspection, but not for reading its clock.
            match (observations.service(host), observations.query_host(host, op::Clock)) {
                (Ok(unit), _) => self.check_unit(host, unit, observations),
                (Err(_), Err(error)) => self.check_unreachable_host(host, error, observed?),
                (Err(_), Ok(_)) => None,
            }
        });
        (failures.collect(), is_leaderless)
    }

    fn check_unit(&self, host: &str, unit: &ServiceState, latest: &Observations) -> Option<Failure> {
        let has_looped = self.restarts.get(host).is_some_and(|(first, since)| {
            unit.restarts.saturating_sub(*first) >= LOOP_RESTARTS
                && self.driver.transport.now() >= add_duration(*since, STOPPED_AFTER)
        });
        let is_healthy = latest.cluster().ok()?.on_host(host).is_some_and(|row| row.standing == MemberHealth::Healthy);
        let grace = match unit.active.as_str() {
            _ if is_healthy || unit.start_timed_out() => return None,
            _ if has_looped && (unit.is_restarting() || unit.has_just_crashed()) => Duration::ZERO,
            _ if unit.has_job => return None,
            "failed" if unit.sub == "failed" => Duration::ZERO,
            "failed" | "inactive" => STOPPED_AFTER,
            _ => return None,
        };
        let context = self.driver.plan.context(self.step, self.step.calls.first()?);
        let obstacle = WaitContext { context: &context, latest, periodic: latest }.exit_obstacle(host, unit);
        Some(Failure { host: host.to_owned(), is_host_dead: false, grace, reason: obstacle.text, hint: obstacle.hint })
    }

    fn check_unreachable_host(&self, host: &str, error: &CallError, observed: &Observed) -> Option<Failure> {
        let is_alive = |row: &MemberState| {
            // A member that has never started counts as unhealthy even without a response.
            row.symptom().is_some() || row.standing != MemberHealth::Unreachable && row.role != Some(Role::Unstarted)
        };
        // If no host responds, the problem may be this machine's network.
        let is_dead = error.is_unreachable()
            && !observed.on_host(host).is_some_and(is_alive)
            && observed.members.iter().any(is_alive);
        (is_dead && !self.may_be_rebooting(host)).then(|| Failure {
            host: host.to_owned(),
            is_host_dead: true,
            grace: DEAD_AFTER,
            reason: format!("{host} is down or unreachable ({})", error.message),
            hint: format!("check the power and network of {host}, then run: {}", etcdops("health")),
        })
    }

    /// Whether the step reboots the host, or a custom command may have done so.
    fn may_be_rebooting(&self, host: &str) -> bool {
        self.step.calls.iter().any(|call| call.effects().reboots() && call.host.as_deref() == Some(host))
            || self.earlier_steps().chain([self.step]).any(|step| self.driver.plan.is_opaque(step))
    }
}
