//! The checks right before a call. They cover the lock, the model, the step's guards, the findings of `health`, and the
//! data of an etcd that is about to start.

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, ready, select};
use serde_json::json;

use super::CallExecutor;
use super::conditions::{CheckFailure, Conditions};
use super::findings::HealthGuard;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::plan::types::HoldRole;
use crate::engine::registry::{is_acceptable, planned_action_kind};
use crate::engine::run::driver::{Driver, Halt, Reuse};
use crate::engine::run::guard;
use crate::engine::run::lock::LockLost;
use crate::engine::run::state::{CallState, State};
use crate::host::service::ServiceState;
use crate::host::settings::next_start::StartOutcome;
use crate::op::{Observation, Observations, Query};
use crate::step::checks::next_start::{self, NEXT_START};
use crate::step::effects::ServiceEffect;
use crate::step::explain::missing_data_dir;
use crate::step::{Invocation, Probe, ReleaseWhen, Risk};

/// The time limit for a guard to become true, for example after a leader change or the start of a member.
const GUARD_TIMEOUT: Span = Span::seconds(15);

/// The condition that keeps etcd from starting without data. `--accept` uses the same name.
const BOOTSTRAP: &str = "bootstrap";

pub(super) struct Guards<'d> {
    conditions: Conditions,
    model: Option<ExpectedModel<'d>>,
    health: Option<HealthGuard<'d>>,
}

/// The model that the cluster must match.
struct ExpectedModel<'d> {
    model: &'d Model,
    /// The hosts whose member may be down, usually because this step has already stopped it.
    may_be_down: Vec<String>,
}

/// Guards whose queries ran together with the probe's, so that the cluster is queried only once. The lock check may
/// still be pending.
pub(super) struct PrefetchedGuards<'d> {
    guards: Guards<'d>,
    observations: Observations,
    lock_check: LocalBoxFuture<'d, Option<LockLost>>,
}

/// The result of a probe, with everything that was queried for it.
pub(super) struct ProbeRound<'d> {
    pub(super) probe: Probe,
    pub(super) observations: Observations,
    pub(super) guards: Option<PrefetchedGuards<'d>>,
}

/// The result of evaluating the guards and the lock once.
struct GuardRound {
    refusal: Option<CheckFailure>,
    lost_lock: Option<LockLost>,
}

impl<'d> CallExecutor<'d, '_, '_> {
    /// Runs the probe. The first probe and the one before a retry are nearly always followed by a call, so they also
    /// prefetch the guards' queries.
    pub(super) async fn probe_with_guards(&self, call_state: &CallState) -> Result<ProbeRound<'d>, Halt> {
        let run_probe = |observations: &Observations| self.probe_and_prefetch(call_state.before.as_ref(), observations);

        let is_before_retry = self.was_refused && self.last_call.is_none();
        let is_before_call = self.is_before_first_call(call_state) || is_before_retry;
        let expects_change = is_before_call && self.action.risk() > Risk::ReadOnly;
        if !expects_change {
            let (probe, observations) = self.driver.observe(run_probe).await;
            return Ok(ProbeRound { probe, observations, guards: None });
        }

        let guards = self.collect_guards()?;
        let probe_queries = Observations::required_queries(run_probe);
        let guard_queries =
            Observations::required_queries(|observations| self.find_failed_guard(&guards, observations));
        let queries = [&probe_queries[..], &guard_queries].concat();

        // The lock check runs meanwhile, but the probe does not wait for it.
        let lock_check = self.start_lock_check();
        let (mut responses, lock_check) =
            match select(Box::pin(self.driver.run_queries_cached(&queries, Reuse::Services)), lock_check).await {
                Either::Left((responses, pending_check)) => (responses, pending_check),
                Either::Right((lost, pending_responses)) => (pending_responses.await, ready(lost).boxed_local()),
            };

        let guard_responses = responses.split_off(probe_queries.len());
        let prefetched = PrefetchedGuards {
            guards,
            observations: guard_queries.into_iter().zip(guard_responses).collect(),
            lock_check,
        };

        let known = probe_queries.into_iter().zip(responses).collect();
        let (probe, observations) = self.driver.observe_missing(known, run_probe).await;
        Ok(ProbeRound { probe, observations, guards: Some(prefetched) })
    }

    /// The lock is read only before the first change. After that, copying the journal to the hosts verifies it.
    fn start_lock_check(&self) -> LocalBoxFuture<'d, Option<LockLost>> {
        let driver: &'d Driver<'_, '_> = self.driver;
        if driver.recorder.with_state(|state| state.changes_began) {
            return Box::pin(ready(None));
        }
        Box::pin(driver.check_lock_once(&self.step.path))
    }

    /// Returns the guard that still fails after [`GUARD_TIMEOUT`], if any.
    pub(super) async fn wait_for_guards(
        &mut self,
        mut prefetched: Option<PrefetchedGuards<'d>>,
    ) -> Result<Option<CheckFailure>, Halt> {
        let until = self.driver.deadline(GUARD_TIMEOUT);
        loop {
            let round = match prefetched.take() {
                Some(prefetched) => self.check_prefetched_guards(prefetched).await,
                None => self.check_guards().await?,
            };

            match round.lost_lock {
                None => {}
                Some(LockLost::OtherRun(reason)) => return Ok(Some(reason.into())),
                Some(LockLost::Adopted(reason) | LockLost::Gone(reason)) => return Err(Halt::TakenOver(reason)),
            }
            let Some(refusal) = round.refusal else {
                return Ok(None);
            };

            if self.driver.transport.timeout_clock() >= until {
                return Ok(Some(refusal));
            }
            self.show_waiting(&format!("waiting for a safety check: {}", refusal.message));
            self.pause().await?;
        }
    }

    async fn check_guards(&self) -> Result<GuardRound, Halt> {
        let guards = self.collect_guards()?;
        let (refusal, lost_lock) = tokio::join!(
            self.driver.evaluate(|observations| self.find_failed_guard(&guards, observations)),
            self.driver.check_lock()
        );
        Ok(GuardRound { refusal, lost_lock })
    }

    async fn check_prefetched_guards(&self, prefetched: PrefetchedGuards<'d>) -> GuardRound {
        let PrefetchedGuards { guards, observations, lock_check } = prefetched;
        let ((refusal, _), lost_lock) = tokio::join!(
            self.driver.observe_missing(observations, |observations| self.find_failed_guard(&guards, observations)),
            lock_check
        );
        GuardRound { refusal, lost_lock }
    }

    /// Copies the start record to the hosts, which also verifies the lock. Returns `Some` if the call must not be made.
    pub(super) async fn record_on_hosts(&mut self) -> Result<Option<CallEnd>, Halt> {
        if let Some(preparation) = self.preparation.take() {
            self.driver.wait_for_other_starts(preparation).await;
        }
        if self.driver.copy_journal_before_change().await {
            return Ok(None);
        }

        // A host has failed since the guards were checked. Check them again, because it may be a voter.
        match self.wait_for_guards(None).await {
            Ok(refusal) => Ok(refusal.map(to_guard_failure)),
            Err(Halt::TakenOver(reason)) => {
                // The start is already recorded, so the call would be in doubt without an end record.
                self.driver.recorder.record(EventKind::CallEnded {
                    step: self.step.path.clone(),
                    host: self.call.host.clone(),
                    end: to_guard_failure(reason.clone().into()),
                })?;
                Err(Halt::TakenOver(reason))
            }
            Err(halt) => Err(halt),
        }
    }

    /// Refuses to start an etcd whose data has disappeared, for example because the host rebooted without its disk.
    pub(super) async fn check_data(&self, observations: &Observations) -> Result<Option<CheckFailure>, Halt> {
        let is_empty =
            self.service_to_start(observations).is_some_and(|service| missing_data_dir(service, false).is_some());
        if !is_empty || !self.had_data() {
            return Ok(None);
        }

        let bootstrap = Invocation { name: BOOTSTRAP.to_owned(), with: json!({ "none_on": [self.target_name()] }) };
        Ok(self.check_conditions(&[bootstrap]).await?.err())
    }

    /// After a start the member list must be as planned: an unnoticed setting may have removed other members.
    pub(super) async fn check_member_list(&mut self, end: CallEnd) -> Result<CallEnd, Halt> {
        let has_started = self.call.starts_member() && matches!(end, CallEnd::Done { already: false, .. });
        // Members do not respond until there is a quorum.
        let had_quorum = self.step.model_before.as_ref().is_some_and(Model::has_quorum);
        if !has_started || !had_quorum || self.is_unconditional_release() {
            return Ok(end);
        }
        let Some(model) = self.step.model_after.as_ref().filter(|model| !model.members.is_empty()) else {
            return Ok(end);
        };

        let until = self.driver.deadline(GUARD_TIMEOUT);
        loop {
            let observations = self.driver.run_queries_cached(&[Query::Cluster], Reuse::ServicesAndCluster).await;
            let Some(Observation::Cluster(observed)) = observations.first() else {
                return Ok(end);
            };

            // If the others have no quorum on their own, none of them may respond until this member serves.
            let is_silent = !observed.member_list_known && guard::mark_down(model, &[self.target_name()]).has_quorum();
            let reason = match guard::describe_removed_members(model, observed) {
                Some(reason) => reason,
                None if is_silent => "the member list was not checked, because no member responds".to_owned(),
                None => return Ok(end),
            };

            if self.driver.transport.timeout_clock() >= until {
                return Ok(CallEnd::Failed {
                    why: format!("etcd on {} started, but {reason}", self.target_name()),
                    hint: Some(Hint::when("do not start another member until you know the cause", etcdops("health"))),
                    external: is_silent,
                });
            }
            self.show_waiting(&reason);
            self.pause().await?;
        }
    }

    /// The call's host, if the call starts its member.
    fn host_to_start(&self) -> Option<&str> {
        if self.call.starts_member() { self.call.host.as_deref() } else { None }
    }

    /// The service on the host, if the call starts its member.
    pub(super) fn service_to_start<'s>(&self, observations: &'s Observations) -> Option<&'s ServiceState> {
        observations.service(self.host_to_start()?).ok()
    }

    /// Refuses to start etcd with unsafe settings. They may have changed since planning.
    pub(super) fn check_settings(&self, observations: &Observations) -> Option<CheckFailure> {
        let service = match observations.service(self.host_to_start()?) {
            Ok(service) => service,
            Err(error) => {
                return Some(format!("not checked: the configuration of {} ({error})", self.target_name()).into());
            }
        };

        // This action sets `force-new-cluster` on purpose.
        let forces_on_purpose = self.call.effects().service == Some(ServiceEffect::StartsAlone);
        let cluster = next_start::known_cluster(observations.peek(&Query::Cluster), &self.target_name());
        let blocker = next_start::find_start_blocker(service, &cluster, forces_on_purpose)?;

        // No override allows a start that would force a new cluster.
        if self.is_accepted(NEXT_START) && blocker.outcome != StartOutcome::Forces {
            return None;
        }

        Some(CheckFailure {
            message: blocker.to_string(),
            hint: Some(Hint::repair(format!("on {}: {}", self.target_name(), blocker.remedy))),
        })
    }

    /// Whether the operator has overridden this check with `--accept`.
    pub(super) fn is_accepted(&self, check: &str) -> bool {
        self.driver.plan.accepted.iter().any(|name| name == check)
    }

    /// Whether etcd had data: the plan has required it, or this run has stopped or started that etcd before.
    fn had_data(&self) -> bool {
        if self.is_accepted(BOOTSTRAP) {
            return false;
        }

        let is_required = self.driver.plan.requires.iter().any(|check| check.condition.name == BOOTSTRAP);
        is_required || self.step.releases_hold() || self.call_state().earlier_attempts > 0
    }

    fn find_failed_guard(&self, guards: &Guards<'_>, observations: &Observations) -> Option<CheckFailure> {
        // These are all evaluated before any return, so that their queries run in one round.
        let conditions = guards.conditions.evaluate(&self.context(), observations, None);
        let model_mismatch = guards.model.as_ref().and_then(|expected| self.compare_with_model(expected, observations));
        let health = guards.health.as_ref().filter(|guard| !self.is_stopped_already(guard, observations));
        let target_mismatch = self.driver.find_target_mismatch(self.step, self.call, observations);

        if let Some(mismatch) = model_mismatch {
            return Some(mismatch.into());
        }
        if let Err(failure) = conditions {
            return Some(failure);
        }
        if let Some(mismatch) = target_mismatch {
            return Some(mismatch.into());
        }

        // The health query is the most expensive, so it runs only once the other guards hold.
        self.find_blocking_concern(health?, observations)
    }

    /// Describes the difference from the model that forbids the call.
    fn compare_with_model(&self, expected: &ExpectedModel<'_>, observations: &Observations) -> Option<String> {
        let observed = match observations.cluster() {
            Ok(observed) => observed,
            Err(error) => return Some(error.to_string()),
        };

        // A call that removes several members must be able to continue after it has removed some of them.
        if let Some(after) = &self.step.model_after
            && self.call_state().attempts > 0
            && guard::is_removal_in_progress(expected.model, after, observed)
        {
            return None;
        }

        guard::find_mismatch(expected.model, observed, &expected.may_be_down)
            .or_else(|| self.check_quorum_loss(expected.model, observed))
    }

    /// Returns an error message if the call would cause an outage that the operator has not confirmed.
    fn check_quorum_loss(&self, model: &Model, observed: &Observed) -> Option<String> {
        let promises_quorum = self.step.outage.is_none() && model.has_quorum();
        if !self.call.takes_member_down || !promises_quorum {
            return None;
        }
        guard::check_quorum_loss(observed, self.call.host.as_deref()?)
    }

    fn collect_guards(&self) -> Result<Guards<'d>, Halt> {
        let conditions = Conditions(self.bind_conditions(&self.step_guards()?)?);
        Ok(Guards { conditions, model: self.expected_model(), health: self.health_guard() })
    }

    /// Requires that an etcd which the plan has stopped is still stopped, because a reboot may have started it.
    fn stopped_service_guard(&self) -> Option<Invocation> {
        let host = self.call.host.as_ref()?;

        let should_be_stopped = self.step.model_before.as_ref().is_some_and(|model| model.stopped.contains(host));
        let changes_service = self.call.starts_member() || self.call.takes_member_down || self.step.releases_hold();
        if !should_be_stopped || changes_service || self.has_later_step_started_member() {
            return None;
        }

        Some(Invocation { name: "service".to_owned(), with: json!({ "on": host, "running": false }) })
    }

    /// Whether this or a later step has already started etcd on the call's host. That happens when a resume restores an
    /// override that was lost in a reboot.
    fn has_later_step_started_member(&self) -> bool {
        let later = self.driver.plan.calls().skip_while(|(step, _)| step.path != self.step.path);
        let mut starts = later.filter(|(_, call)| call.host == self.call.host && call.starts_member());
        self.driver.recorder.with_state(|state| starts.any(|(step, call)| state.is_call_started(&step.path, call)))
    }

    /// The step's guards without those that the operator accepted when the plan was made.
    fn step_guards(&self) -> Result<Vec<Invocation>, Halt> {
        let mut kept: Vec<Invocation> = self.stopped_service_guard().into_iter().collect();
        for guard in &self.call.guard {
            if !self.is_overridden(guard)? {
                kept.push(guard.clone());
            }
        }
        Ok(kept)
    }

    fn is_overridden(&self, guard: &Invocation) -> Result<bool, Halt> {
        if !is_acceptable(&guard.name) || !self.is_accepted(&guard.name) {
            return Ok(false);
        }
        Ok(self.bind_condition(guard)?.can_override(&self.context(), &Observations::default()))
    }

    /// Whether the step releases a hold even after a failure. The model does not apply then, because it assumes
    /// success.
    fn is_unconditional_release(&self) -> bool {
        if matches!(self.step.hold, Some(HoldRole::Release { release_when: ReleaseWhen::Always, .. })) {
            return true;
        }
        self.step.releases_hold() && self.driver.recorder.with_state(State::has_reverted_stop)
    }

    /// Returns `None` if no model applies.
    fn expected_model(&self) -> Option<ExpectedModel<'d>> {
        if self.is_unconditional_release() || self.action.ignores_cluster_state() {
            return None;
        }
        // When a hold is reacquired, the steps inside it may already have changed the cluster.
        if self.call_state().earlier_attempts > 0 && !self.call.takes_member_down {
            return None;
        }

        let model = self.step.model_before.as_ref()?;
        if model.members.is_empty() || self.is_on_unused_hosts(model) {
            return None;
        }

        if self.action.needs_only_quorum() {
            let all_hosts = model.members.iter().filter_map(|member| member.host.clone()).collect();
            return Some(ExpectedModel { model, may_be_down: all_hosts });
        }

        // Once a confirmed outage has begun, there is no quorum to compare.
        let may_be_down = self.list_hosts_stopped_by_step();
        if self.is_outage_confirmed(model) && !guard::mark_down(model, &may_be_down).has_quorum() {
            return None;
        }
        Some(ExpectedModel { model, may_be_down })
    }

    /// The hosts on which a call of this step has tried to take the member down.
    fn list_hosts_stopped_by_step(&self) -> Vec<String> {
        self.driver.recorder.with_state(|state| {
            let stops = self.step.calls.iter().filter(|call| call.takes_member_down);
            let attempted = stops.filter(|call| state.was_ever_attempted(&self.step.path, call));
            attempted.filter_map(|call| call.host.clone()).collect()
        })
    }

    /// Whether all calls are on stopped hosts without a member, and therefore cannot affect the cluster.
    fn is_on_unused_hosts(&self, model: &Model) -> bool {
        let is_unused = |host: &String| model.on_host(host).is_none() && model.stopped.contains(host);
        self.step.calls.iter().all(|call| {
            let on_hosts = planned_action_kind(&call.action).is_some_and(|kind| kind.on_hosts);
            on_hosts && !call.starts_member() && call.host.as_ref().is_some_and(is_unused)
        })
    }

    /// Returns `None` if the cluster matches the model, or if no model applies.
    pub(super) async fn find_model_mismatch(&self) -> Option<String> {
        let guards = Guards { conditions: Conditions::default(), model: Some(self.expected_model()?), health: None };
        let refusal = self.driver.evaluate(|observations| self.find_failed_guard(&guards, observations)).await?;
        Some(refusal.message)
    }

    /// Whether the operator confirmed an outage that starts in this step or continues from an earlier one.
    fn is_outage_confirmed(&self, model: &Model) -> bool {
        if self.step.outage.is_some() {
            return true;
        }

        let stops_without_quorum = self.call.takes_member_down && !model.has_quorum();
        let mut earlier = self.driver.plan.steps.iter().take_while(|step| step.path != self.step.path);
        stops_without_quorum && earlier.any(|step| step.outage.is_some())
    }
}

pub(super) fn to_guard_failure(refusal: CheckFailure) -> CallEnd {
    CallEnd::failed(
        format!("a safety check failed before this step: {}", refusal.message),
        refusal.hint.or_else(|| Some(etcdops("health").into())),
    )
}
