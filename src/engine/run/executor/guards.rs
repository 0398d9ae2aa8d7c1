//! The checks right before a call. They cover the lock, the model, the step's guards, the findings of `health`, and the
//! data of an etcd that is about to start.

use futures_util::FutureExt;
use futures_util::future::{Either, LocalBoxFuture, ready, select};
use serde_json::json;

use super::CallExecutor;
use super::conditions::{CheckFailure, Conditions};
use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::plan::guarded::GuardedCall;
use crate::engine::plan::types::{HoldRole, PlannedCall};
use crate::engine::registry::{action_kind, is_acceptable};
use crate::engine::run::driver::{Driver, Halt};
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
    /// The model that the cluster must match, and the hosts whose member this step may have taken down already.
    model: Option<(&'d Model, Vec<String>)>,
    /// The call that health findings can block, and the query for those findings.
    health: Option<(GuardedCall<'d>, Query)>,
}

/// Guards whose queries ran together with the probe's, so that the cluster is queried only once. The lock check may
/// still be pending.
pub(super) struct PrefetchedGuards<'d> {
    guards: Guards<'d>,
    observations: Observations,
    lock_check: LocalBoxFuture<'d, Option<LockLost>>,
}

impl<'d> CallExecutor<'d, '_, '_> {
    /// Runs the probe. The first probe is nearly always followed by a call, so it also prefetches the guards' queries.
    pub(super) async fn probe_with_guards(
        &self,
        call_state: &CallState,
    ) -> Result<(Probe, Observations, Option<PrefetchedGuards<'d>>), Halt> {
        let ask = |observations: &Observations| self.probe_and_prefetch(call_state.before.as_ref(), observations);
        let begins = call_state.attempts == 0 && self.last_call.is_none() && self.action.risk() > Risk::ReadOnly;
        if !begins {
            let (probe, observations) = self.driver.observe(ask).await;
            return Ok((probe, observations, None));
        }
        let guards = self.collect_guards()?;
        let probed = Observations::required_queries(ask);
        let guarded = Observations::required_queries(|observations| self.find_failed_guard(&guards, observations));
        let queries = [&probed[..], &guarded].concat();
        let driver: &'d Driver<'_, '_> = self.driver;
        // The lock is read only before the first change. After that, copying the journal to the hosts verifies it.
        let first = !driver.recorder.with_state(|state| state.changes_began);
        let lost: LocalBoxFuture<'d, Option<LockLost>> =
            if first { Box::pin(driver.check_lock_once(&self.step.path)) } else { Box::pin(ready(None)) };
        let (mut observations, lock_check) = match select(Box::pin(driver.run_queries_cached(&queries)), lost).await {
            Either::Left((observations, lost)) => (observations, lost),
            Either::Right((lost, pending)) => (pending.await, ready(lost).boxed_local()),
        };
        let early = PrefetchedGuards {
            guards,
            observations: guarded.into_iter().zip(observations.split_off(probed.len())).collect(),
            lock_check,
        };
        let (probe, observations) = driver.observe_missing(probed.into_iter().zip(observations).collect(), ask).await;
        Ok((probe, observations, Some(early)))
    }

    /// Returns the guard that still fails after [`GUARD_TIMEOUT`], if any.
    pub(super) async fn wait_for_guards(
        &mut self,
        mut early: Option<PrefetchedGuards<'d>>,
    ) -> Result<Option<CheckFailure>, Halt> {
        let until = self.driver.deadline(GUARD_TIMEOUT);
        loop {
            let ((refusal, _), lost) = if let Some(PrefetchedGuards { guards, observations, lock_check }) = early.take()
            {
                tokio::join!(
                    self.driver
                        .observe_missing(observations, |observations| self.find_failed_guard(&guards, observations)),
                    lock_check
                )
            } else {
                let guards = self.collect_guards()?;
                tokio::join!(
                    self.driver.observe(|observations| self.find_failed_guard(&guards, observations)),
                    self.driver.check_lock()
                )
            };
            match lost {
                None => {}
                Some(LockLost::OtherRun(reason)) => return Ok(Some(reason.into())),
                Some(LockLost::Adopted(reason) | LockLost::Gone(reason)) => return Err(Halt::TakenOver(reason)),
            }
            let Some(refusal) = refusal else {
                return Ok(None);
            };
            if self.driver.transport.now() >= until {
                return Ok(Some(refusal));
            }
            self.show_waiting(&format!("waiting for a safety check: {}", refusal.message));
            self.pause().await?;
        }
    }

    /// Copies the start record to the hosts, which also verifies the lock. Returns `Some` if the call must not be made.
    pub(super) async fn record_on_hosts(&mut self) -> Result<Option<CallEnd>, Halt> {
        if self.driver.copy_journal(true).await {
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
        let has_quorum = self.step.model_before.as_ref().is_some_and(Model::has_quorum);
        let is_comparable = has_started && has_quorum && !self.is_unconditional_release();
        let expected = self.step.model_after.as_ref();
        let Some(model) = expected.filter(|model| is_comparable && !model.members.is_empty()) else {
            return Ok(end);
        };
        let until = self.driver.deadline(GUARD_TIMEOUT);
        loop {
            let observations = self.driver.run_queries_cached(&[Query::Cluster]).await;
            let Some(Observation::Cluster(observed)) = observations.first() else {
                return Ok(end);
            };
            // If the others have no quorum on their own, none of them may respond until this member serves.
            let is_silent = !observed.member_list_known && guard::mark_down(model, &[self.target_name()]).has_quorum();
            let silence =
                || is_silent.then(|| "the member list was not checked, because no member responds".to_owned());
            let Some(reason) = guard::describe_removed_members(model, observed).or_else(silence) else {
                return Ok(end);
            };
            if self.driver.transport.now() >= until {
                return Ok(CallEnd::Failed {
                    why: format!("etcd on {} started, but {reason}", self.target_name()),
                    hint: Some("do not start another member until you know the cause: etcdops health".to_owned()),
                    external: is_silent,
                });
            }
            self.show_waiting(&reason);
            self.pause().await?;
        }
    }

    /// The service on the host, if the call starts its member.
    pub(super) fn service_to_start<'s>(&self, observations: &'s Observations) -> Option<&'s ServiceState> {
        observations.service(self.call.host.as_deref().filter(|_| self.call.starts_member())?).ok()
    }

    /// Refuses to start etcd with unsafe settings. They may have changed since planning.
    pub(super) fn check_settings(&self, observations: &Observations) -> Option<CheckFailure> {
        let service = match observations.service(self.call.host.as_deref().filter(|_| self.call.starts_member())?) {
            Ok(service) => service,
            Err(error) => {
                return Some(format!("not checked: the configuration of {} ({error})", self.target_name()).into());
            }
        };
        // This action sets `force-new-cluster` on purpose.
        let own = self.call.effects().service == Some(ServiceEffect::StartsAlone);
        let around = next_start::known_cluster(observations.peek(&Query::Cluster), &self.target_name());
        let fault = next_start::find_start_blocker(service, &around, own)?;
        let accepted = self.driver.plan.accepted.iter().any(|name| name == NEXT_START);
        if accepted && fault.outcome != StartOutcome::Forces {
            return None;
        }
        Some(CheckFailure {
            message: fault.to_string(),
            hint: Some(format!("on {}: {}", self.target_name(), fault.remedy)),
        })
    }

    /// Whether etcd had data: the plan has required it, or this run has stopped or started that etcd before.
    fn had_data(&self) -> bool {
        let plan = self.driver.plan;
        let required = plan.requires.iter().any(|check| check.condition.name == BOOTSTRAP);
        let accepted = plan.accepted.iter().any(|name| name == BOOTSTRAP);
        !accepted && (required || self.step.releases_hold() || self.call_state().earlier_attempts > 0)
    }

    fn find_failed_guard(&self, guards: &Guards<'_>, observations: &Observations) -> Option<CheckFailure> {
        let own = guards.conditions.evaluate(&self.context(), observations, None);
        let begun = self.step.model_after.as_ref().filter(|_| self.call_state().attempts > 0);
        let is_between = |before: &Model, observed: &Observed| {
            begun.is_some_and(|after| guard::is_removal_in_progress(before, after, observed))
        };
        let differs = guards.model.as_ref().and_then(|(model, down)| match observations.cluster() {
            Ok(observed) if is_between(model, observed) => None,
            Ok(observed) => {
                guard::find_mismatch(model, observed, down).or_else(|| self.check_quorum_loss(model, observed))
            }
            Err(error) => Some(error.to_string()),
        });
        let health = guards.health.as_ref().filter(|(guarded, _)| !self.is_stopped_already(guarded, observations));
        // The health query is the most expensive, so it runs only once the other guards hold.
        let finding = || health.and_then(|(guarded, query)| self.find_blocking_concern(guarded, query, observations));
        let wrong = self.driver.find_target_mismatch((self.step, self.call), observations).map(CheckFailure::from);
        differs.map(CheckFailure::from).or(own.err()).or(wrong).or_else(finding)
    }

    /// Returns an error message if the call would cause an outage that the operator has not confirmed.
    fn check_quorum_loss(&self, model: &Model, observed: &Observed) -> Option<String> {
        let is_promised = self.call.takes_member_down && self.step.outage.is_none() && model.has_quorum();
        guard::check_quorum_loss(observed, self.call.host.as_deref().filter(|_| is_promised)?)
    }

    fn collect_guards(&self) -> Result<Guards<'d>, Halt> {
        let own = self.bind_conditions(&self.step_guards()?)?;
        Ok(Guards { conditions: Conditions(own), model: self.expected_model(), health: self.health_guard() })
    }

    /// Requires that an etcd which the plan has stopped is still stopped, because a reboot may have started it.
    fn stopped_service_guard(&self) -> Option<Invocation> {
        let host = self.call.host.as_ref()?;
        let changes_service = self.call.starts_member() || self.call.takes_member_down || self.step.releases_hold();
        let is_stopped = self.step.model_before.as_ref().is_some_and(|model| model.stopped.contains(host));
        // Not if a later step has already started etcd. That happens when a resume restores an override lost in a
        // reboot.
        let later = self.driver.plan.calls().skip_while(|(step, _)| step.path != self.step.path);
        let mut starts = later.filter(|(_, call)| call.host.as_ref() == Some(host) && call.starts_member());
        let is_started =
            self.driver.recorder.with_state(|state| starts.any(|(step, call)| state.is_call_started(&step.path, call)));
        let with = json!({ "on": host, "running": false });
        (is_stopped && !is_started && !changes_service).then(|| Invocation { name: "service".to_owned(), with })
    }

    /// The step's guards without those that the operator accepted when the plan was made.
    fn step_guards(&self) -> Result<Vec<Invocation>, Halt> {
        let accepted = &self.driver.plan.accepted;
        let mut kept: Vec<Invocation> = self.stopped_service_guard().into_iter().collect();
        for guard in &self.call.guard {
            let is_accepted = is_acceptable(&guard.name) && accepted.contains(&guard.name);
            if !is_accepted || !self.bind_condition(guard)?.can_override(&self.context(), &Observations::default()) {
                kept.push(guard.clone());
            }
        }
        Ok(kept)
    }

    /// Whether the step releases a hold even after a failure. The model does not apply then, because it assumes
    /// success.
    fn is_unconditional_release(&self) -> bool {
        matches!(self.step.hold, Some(HoldRole::Release { release_when: ReleaseWhen::Always, .. }))
            || self.step.releases_hold() && self.driver.recorder.with_state(State::has_reverted_stop)
    }

    /// The model that the cluster must match, and the hosts whose member may be down. Returns `None` if no model
    /// applies.
    fn expected_model(&self) -> Option<(&'d Model, Vec<String>)> {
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
            let hosts = model.members.iter().filter_map(|member| member.host.clone());
            return Some((model, hosts.collect()));
        }
        let down = self.driver.recorder.with_state(|state| {
            let was_called = |call: &&PlannedCall| {
                let call_state = state.call(&self.step.path, call.host.as_deref());
                call.takes_member_down && call_state.is_some_and(|call_state| call_state.last_attempt() > 0)
            };
            let called = self.step.calls.iter().filter(was_called);
            called.filter_map(|call| call.host.clone()).collect::<Vec<String>>()
        });
        // Once a confirmed outage has begun, there is no quorum to compare.
        if self.is_outage_confirmed(model) && !guard::mark_down(model, &down).has_quorum() {
            return None;
        }
        Some((model, down))
    }

    /// Whether all calls are on stopped hosts without a member, and therefore cannot affect the cluster.
    fn is_on_unused_hosts(&self, model: &Model) -> bool {
        let is_unused = |host: &String| model.on_host(host).is_none() && model.stopped.contains(host);
        self.step.calls.iter().all(|call| {
            let on_hosts = action_kind(&call.action.name).is_some_and(|kind| kind.on_hosts);
            on_hosts && !call.starts_member() && call.host.as_ref().is_some_and(is_unused)
        })
    }

    /// Returns `None` if the cluster matches the model, or if no model applies.
    pub(super) async fn find_model_mismatch(&self) -> Option<String> {
        let guards = Guards { conditions: Conditions::default(), model: Some(self.expected_model()?), health: None };
        let (refusal, _) = self.driver.observe(|observations| self.find_failed_guard(&guards, observations)).await;
        refusal.map(|refusal| refusal.message)
    }

    /// Whether the operator confirmed an outage that starts in this step or continues from an earlier one.
    fn is_outage_confirmed(&self, model: &Model) -> bool {
        let steps = self.driver.plan.steps.iter();
        let mut earlier = steps.take_while(|step| step.path != self.step.path);
        let still_lasts = self.call.takes_member_down && !model.has_quorum();
        self.step.outage.is_some() || still_lasts && earlier.any(|step| step.outage.is_some())
    }
}

pub(super) fn to_guard_failure(refusal: CheckFailure) -> CallEnd {
    CallEnd::failed(
        format!("a safety check failed before this step: {}", refusal.message),
        refusal.hint.or_else(|| Some("etcdops health".to_owned())),
    )
}
