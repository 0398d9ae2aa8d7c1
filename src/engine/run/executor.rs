//! Executes one call of a step. First runs, retries and resumes all use the same loop.
//!
//! The loop waits for any earlier attempt that is still running, and then probes. Unless the action is already done, it
//! checks the guards, records the start and makes the call. It then probes until the action is done or times out.

mod conditions;
mod findings;
mod guards;
mod manual_step;
mod release;
mod reply;
mod retry;
mod revert;
mod wait;

use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;

use crate::base::hint::Hint;
use crate::base::timeouts::{self, Freshness};
use crate::cluster::observed::Symptom;
use crate::engine::event::{CallEnd, EventKind};
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::registry;
use crate::op::host::Tag;
use crate::op::{Call, CallError, CallTarget, Observation, Observations, Query, Reply, check_connections_hint};
use crate::step::{Action, Invocation, NotDone, Probe, Risk, StepContext, deferred};

use self::conditions::CheckFailure;
use self::guards::{PrefetchedGuards, ProbeRound, to_guard_failure};
pub(super) use self::release::{detect_lost_hold, probe_call, release_hold};
use self::reply::check_exit_status;
use self::retry::is_change_on_host;
pub(super) use self::revert::{ELECTION_WAIT, find_start_hazard};
use self::wait::STALL_TIMEOUT;
use super::driver::{Driver, Halt, Preparation};
use super::state::CallState;
use super::watchdog::{DeadEnd, Dependencies, Watchdog};

const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct CallExecutor<'d, 'a, 'r> {
    driver: &'d Driver<'a, 'r>,
    step: &'d PlannedStep,
    call: &'d PlannedCall,
    action: Box<dyn Action>,
    /// The last call made by this process. It is not repeated before this is cleared.
    last_call: Option<Call>,
    /// The failure of the last call, until the probe has shown whether it took effect.
    failure: Option<CallError>,
    /// The last call was refused: it cannot take effect later.
    was_refused: bool,
    /// The last call got no reply and may still be running on the host. An earlier process may have made it.
    is_reply_lost: bool,
    /// The last call has succeeded, and the action's quick probe has been conclusive since.
    uses_quick_probe: bool,
    /// Held until this call records its start, waits or ends. The calls of a step then share one copy of the journal.
    preparation: Option<Preparation>,
    poll_interval: Duration,
    /// Covers the gate of the step, the probe and the guards.
    checks: Freshness,
    deadline: jiff::Timestamp,
    /// All calls made by this process, without tags.
    sent_calls: Vec<Call>,
    last_progress_at: Mutex<Option<jiff::Timestamp>>,
    /// Since when the probe has been unable to determine the state.
    unknown_since: Option<jiff::Timestamp>,
    /// The call's output. Its `expect` conditions read it from here, because it is recorded only after they hold.
    output: Value,
    watchdog: Watchdog<'d, 'a, 'r>,
}

/// The result of one iteration of the loop.
enum Flow {
    Continue,
    End(CallEnd),
}

impl<'d, 'a, 'r> CallExecutor<'d, 'a, 'r> {
    pub(super) fn new(
        driver: &'d Driver<'a, 'r>,
        step: &'d PlannedStep,
        call: &'d PlannedCall,
    ) -> Result<Self, String> {
        let with = driver
            .recorder
            .with_state(|state| deferred::resolve_slots(&call.action.with, &|slot| state.output(slot)))?;
        let action = registry::build_action(&Invocation { name: call.action.name.clone(), with })?;

        let deadline = driver.deadline(step.within.unwrap_or_else(|| action.default_timeout()));
        let is_reply_lost = driver.recorder.with_state(|state| {
            let call_state = state.call(&step.path, call.host.as_deref());
            call_state.is_some_and(CallState::is_in_doubt)
        });

        Ok(Self {
            driver,
            step,
            call,
            action,
            last_call: None,
            failure: None,
            was_refused: false,
            is_reply_lost,
            uses_quick_probe: false,
            preparation: None,
            poll_interval: MIN_POLL_INTERVAL,
            checks: Freshness::start(),
            deadline,
            sent_calls: Vec::new(),
            last_progress_at: Mutex::default(),
            unknown_since: None,
            output: Value::Null,
            watchdog: Watchdog::new(driver, step),
        })
    }

    /// Makes the call, and waits for its end and the step's expectations.
    pub(super) async fn execute(mut self, preparation: Preparation) -> Result<CallEnd, Halt> {
        self.preparation = Some(preparation);
        let mut end = self.run_to_end().await?;

        // Lost quorum may be the root cause, because it makes guards fail and new members exit.
        if let CallEnd::Failed { why: reason, hint, external } = &mut end {
            if let Some(lost) = self.watchdog.explain_lost_quorum().await {
                *reason = format!("{}\n{reason}", lost.reason);
                let own_repair = hint.take().filter(Hint::has_repair);
                *hint = Some(Hint::merge(own_repair.into_iter().chain([lost.hint])));
            }
            *external |= self.watchdog.has_reported_quorum_loss();
        }
        Ok(end)
    }

    async fn run_to_end(&mut self) -> Result<CallEnd, Halt> {
        if let Some(instruction) = self.call.effects().instruction() {
            return Box::pin(self.run_manual_step(instruction)).await;
        }

        loop {
            if let Some(end) = self.wait_for_detached_call().await? {
                return Ok(end);
            }
            if self.with_call_state(|call_state| call_state.reverting) {
                return Box::pin(self.revert()).await;
            }

            match self.poll_once().await? {
                Flow::Continue => self.pause().await?,
                Flow::End(CallEnd::Done { output, already }) => {
                    self.preparation = None;
                    if let Some(end) = Box::pin(self.revert_if_quorum_lost()).await? {
                        return Ok(end);
                    }
                    let end = self.wait_for_expectations(output, already).await?;
                    return self.check_member_list(end).await;
                }
                Flow::End(end) => return Ok(end),
            }
        }
    }

    fn context(&self) -> StepContext<'d> {
        let attempts = self.with_call_state(|call_state| call_state.attempts);
        let last_attempt = self.with_call_state(CallState::last_attempt);
        StepContext { attempts, last_attempt, ..self.driver.plan.context(self.step, self.call) }
    }

    fn call_state(&self) -> CallState {
        self.with_call_state(CallState::clone)
    }

    fn with_call_state<T>(&self, read: impl FnOnce(&CallState) -> T) -> T {
        self.driver.recorder.with_state(|state| {
            let known = state.call(&self.step.path, self.call.host.as_deref());
            read(known.unwrap_or(&CallState::default()))
        })
    }

    /// Runs the probe. If the action is not done, also requests the queries for the next call, so that both use the
    /// same observations.
    fn probe_and_prefetch(&self, before: Option<&Value>, observations: &Observations) -> Probe {
        let context = self.context();
        let probe = self.action.probe(&context, before, observations);
        if probe.is_err() {
            // Only the queries that these note are needed here.
            let _ = (
                self.action.next_call(&context, observations),
                self.action.capture_before(&context, observations),
                self.service_to_start(observations),
            );
        }
        probe
    }

    async fn poll_once(&mut self) -> Result<Flow, Halt> {
        let call_state = self.call_state();
        if self.is_before_first_call(&call_state) && self.is_already_done().await? {
            return Ok(Flow::End(CallEnd::Done { output: Value::Null, already: true }));
        }

        if let Some(flow) = self.poll_quickly(&call_state).await {
            return Ok(flow);
        }

        let ProbeRound { probe, observations, guards } = self.probe_with_guards(&call_state).await?;
        if !matches!(probe, Err(NotDone::Unknown(_))) {
            self.unknown_since = None;
        }

        let flow = match probe {
            Ok(output) => {
                let already = call_state.attempts == 0 && self.action.risk() > Risk::ReadOnly;
                Flow::End(CallEnd::Done { output, already })
            }
            Err(NotDone::Conflict(reason)) => Flow::End(CallEnd::failed(reason, None)),
            Err(NotDone::Interference(why)) => Flow::End(CallEnd::Failed { why, hint: None, external: true }),
            Err(NotDone::Refused { reason, hint }) => Flow::End(CallEnd::failed(reason, Some(hint))),
            Err(NotDone::Unknown(reason)) => self.handle_unknown(reason, &call_state, &observations),
            Err(NotDone::NotYet(saw)) => self.handle_not_yet(saw, &call_state, &observations, guards).await?,
        };

        // A call that was just made is probed first.
        let has_just_called = self.poll_interval.is_zero();
        if matches!(flow, Flow::Continue)
            && !has_just_called
            && let Some(end) = self.check_dead_end(&observations).await
        {
            return Ok(Flow::End(end));
        }
        Ok(flow)
    }

    /// Follows a successful call with the action's quick probe. Returns `None` if the full probe must decide.
    async fn poll_quickly(&mut self, call_state: &CallState) -> Option<Flow> {
        if !self.uses_quick_probe {
            return None;
        }

        let context = self.context();
        let before = call_state.before.as_ref();
        match self.driver.evaluate(|observations| self.action.quick_probe(&context, before, observations)).await {
            Some(Ok(output)) => Some(Flow::End(CallEnd::Done { output, already: false })),
            Some(Err(NotDone::NotYet(saw))) => Some(self.wait_for_effect(&saw)),
            _ => {
                self.uses_quick_probe = false;
                None
            }
        }
    }

    fn is_before_first_call(&self, call_state: &CallState) -> bool {
        call_state.attempts == 0 && self.last_call.is_none()
    }

    /// Ends the call if its host has died or rejects the login, or if its probe depends on a cluster that has lost quorum.
    async fn check_dead_end(&mut self, observations: &Observations) -> Option<CallEnd> {
        let quorum = observations.has(&Query::Cluster) && self.step.keeps_quorum() && !self.is_cleanup();
        let has_failed_query = observations.all().any(|(query, _)| observations.has_failed(query));
        let host = if has_failed_query { self.call.host.clone() } else { None };
        let needs = Dependencies { host, quorum, ..Dependencies::default() };

        let DeadEnd { reason, hint } = match self.find_lost_login(observations) {
            Some(dead_end) => dead_end,
            None => self.watchdog.check(|_| needs).await?,
        };
        let is_in_doubt = self.with_call_state(CallState::is_in_doubt) && !self.was_refused;
        Some(if is_in_doubt { CallEnd::InDoubt { why: reason } } else { CallEnd::failed(reason, Some(hint)) })
    }

    fn find_lost_login(&self, observations: &Observations) -> Option<DeadEnd> {
        observations.all().find_map(|observed| match observed {
            (Query::Host { host, .. }, Observation::Failed(error))
                if self.call.host.as_ref() == Some(host) && error.is_final_login_failure() =>
            {
                let reason = format!("failed to log in to {host}: {}", error.message);
                Some(DeadEnd { reason, hint: check_connections_hint() })
            }
            _ => None,
        })
    }

    /// Retries an inconclusive probe for up to [`STALL_TIMEOUT`]. After that, the call is in doubt if it was started,
    /// and fails otherwise.
    fn handle_unknown(&mut self, mut reason: String, call_state: &CallState, observations: &Observations) -> Flow {
        let now = self.driver.transport.timeout_clock();
        let since = *self.unknown_since.get_or_insert(now);
        if self.has_time() {
            if now < add_duration(since, STALL_TIMEOUT.0) {
                self.show_waiting(&reason);
                return Flow::Continue;
            }
            reason = format!("no response for {STALL_TIMEOUT}: {reason}");
        }

        if call_state.is_in_doubt() {
            return Flow::End(CallEnd::InDoubt { why: reason });
        }
        let hint = self.action.unknown_state_hint(observations).unwrap_or_else(check_connections_hint);
        Flow::End(CallEnd::failed(reason, Some(hint)))
    }

    async fn handle_not_yet(
        &mut self,
        saw: String,
        call_state: &CallState,
        observations: &Observations,
        prefetched: Option<PrefetchedGuards<'d>>,
    ) -> Result<Flow, Halt> {
        if self.action.is_in_progress(&self.context(), observations) {
            return Ok(self.wait_for_effect(&saw));
        }
        if let Some(error) = self.failure.take() {
            return Ok(self.handle_failure(&error, &saw, observations));
        }
        if self.may_earlier_attempt_take_effect(call_state) {
            self.show_waiting(&format!("{saw}; an earlier attempt may still take effect"));
            return Ok(Flow::Continue);
        }

        let Some(call) = self.action.next_call(&self.context(), observations) else {
            return Ok(self.wait_for_effect(&saw));
        };
        if self.last_call.as_ref() == Some(&call) {
            return Ok(self.wait_for_effect(&saw));
        }

        // Two changes on one host must never overlap.
        if self.is_reply_lost && is_change_on_host(&call) {
            let reason = format!("{saw}; an earlier attempt may still be running on {}", self.target_name());
            return Ok(self.handle_unknown(reason, call_state, observations));
        }

        self.start_call(call, call_state, observations, prefetched).await
    }

    /// Whether an attempt with an unknown outcome is still within the action's settle time. Another attempt could then
    /// make the change twice.
    fn may_earlier_attempt_take_effect(&self, call_state: &CallState) -> bool {
        if self.last_call.is_some() || self.was_refused || !call_state.is_in_doubt() {
            return false;
        }

        let settle_time = self.action.settle_time().0;
        call_state.started_at.is_some_and(|at| self.driver.transport.now() < add_duration(at, settle_time))
    }

    /// Repeats the probe without a call, until the step's timeout.
    fn wait_for_effect(&self, saw: &str) -> Flow {
        if !self.has_time() {
            return Flow::End(CallEnd::failed(format!("timed out (last state: {saw})"), None));
        }
        self.show_waiting(saw);
        Flow::Continue
    }

    /// Checks the guards, records the attempt and makes the call.
    async fn start_call(
        &mut self,
        call: Call,
        call_state: &CallState,
        observations: &Observations,
        prefetched: Option<PrefetchedGuards<'d>>,
    ) -> Result<Flow, Halt> {
        if self.should_stop() {
            return Err(Halt::Interrupted);
        }
        if let Some(refusal) = self.find_refusal(observations, prefetched).await? {
            return Ok(Flow::End(to_guard_failure(refusal)));
        }

        // A login can wait minutes for the operator, and another member may have failed in that time.
        timeouts::wait_until_running().await;
        if self.checks.is_lost() {
            self.checks = Freshness::start();
            return Ok(Box::pin(self.driver.check_loss(self.step)).await?.map_or(Flow::Continue, Flow::End));
        }

        let attempt = call_state.last_attempt() + 1;
        let before = match &call_state.before {
            Some(before) => before.clone(),
            None => self.action.capture_before(&self.context(), observations),
        };
        self.record_attempt(attempt, before)?;
        if let Some(end) = self.record_on_hosts().await? {
            return Ok(Flow::End(end));
        }

        Ok(self.send_call(call, attempt).await)
    }

    /// The first safety check that forbids the call.
    async fn find_refusal(
        &mut self,
        observations: &Observations,
        prefetched: Option<PrefetchedGuards<'d>>,
    ) -> Result<Option<CheckFailure>, Halt> {
        if let Some(refusal) = self.check_settings(observations) {
            return Ok(Some(refusal));
        }
        if let Some(refusal) = self.check_data(observations).await? {
            return Ok(Some(refusal));
        }
        self.wait_for_guards(prefetched).await
    }

    fn record_attempt(&self, attempt: u32, before: Value) -> Result<(), Halt> {
        let step = self.step.path.clone();
        let host = self.call.host.clone();
        Ok(self.driver.recorder.record(EventKind::CallStarted { step, host, attempt, before })?)
    }

    /// Makes a call whose attempt is already recorded.
    async fn send_call(&mut self, call: Call, attempt: u32) -> Flow {
        let tagged = self.add_tag(call.clone(), attempt);

        // Retries do not extend the deadline, or they could go on forever.
        let is_new = !self.sent_calls.contains(&call);
        if is_new {
            self.sent_calls.push(call.clone());
            self.deadline = self.new_deadline();
        }
        self.last_call = Some(call);
        self.was_refused = false;
        self.poll_interval = MIN_POLL_INTERVAL;

        let reply = self.perform_if_checks_hold(&tagged).await;
        // The call has its own timeout, and must not shorten the wait for its effect.
        if is_new {
            self.deadline = self.new_deadline();
        }

        let is_observable = self.action.has_observable_effect(&self.context());
        let reply = check_exit_status(reply, &tagged, &self.call.describe, &self.target_name());
        self.uses_quick_probe = reply.is_ok();
        match reply {
            Ok(reply) => {
                if !is_observable && let Some(output) = self.action.output_from_reply(&reply) {
                    return Flow::End(CallEnd::Done { output, already: false });
                }
            }
            Err(error) if error.symptom == Some(Symptom::ChecksOutdated) => {
                self.driver.recorder.withdraw_first_attempt(&self.step.path, self.call.host.as_deref());
                self.last_call = None;
                self.was_refused = true;
            }
            Err(error) => {
                self.is_reply_lost = error.maybe_done && is_change_on_host(&tagged);
                self.failure = Some(error);
            }
        }

        // Probe again immediately, because the probe decides the outcome, not the reply.
        self.poll_interval = Duration::ZERO;
        Flow::Continue
    }

    /// Copying the journal to the hosts may also have needed a login.
    async fn perform_if_checks_hold(&self, call: &Call) -> Result<Reply, CallError> {
        timeouts::wait_until_running().await;
        if self.checks.is_lost() {
            return Err(CallError::checks_outdated(&self.call.describe, &self.target_name()));
        }
        self.driver.perform(call, self).await
    }

    /// Tags a change on a host, so that `wait_for_detached_call` can find it while it runs.
    fn add_tag(&self, mut call: Call, attempt: u32) -> Call {
        if let CallTarget::Host { op, tag, .. } = &mut call.to
            && op.is_change()
        {
            *tag = Some(self.tag(attempt));
        }
        call
    }

    fn tag(&self, attempt: u32) -> Tag {
        Tag::new(&self.driver.plan.run, &self.step.path, self.call.host.as_deref(), attempt)
    }

    fn new_deadline(&self) -> jiff::Timestamp {
        self.driver.deadline(self.step.within.unwrap_or_else(|| self.action.default_timeout()))
    }

    fn has_time(&self) -> bool {
        self.driver.transport.timeout_clock() < self.deadline
    }

    /// After the first Ctrl-C, calls that have not started are skipped unless they clean up.
    fn should_stop(&self) -> bool {
        self.driver.interrupt.is_stop_requested() && !self.is_cleanup() && self.call_state().attempts == 0
    }

    fn is_cleanup(&self) -> bool {
        let hook = self.driver.plan.hook_of_step(&self.step.path);
        self.step.releases_hold() || hook.is_some_and(|hook| hook.point.is_after())
    }

    async fn pause(&mut self) -> Result<(), Halt> {
        if self.should_stop() {
            return Err(Halt::Interrupted);
        }

        self.preparation = None;
        let pause = self.poll_interval;
        // Back off slowly, so that polling adds at most about a fifth to the wait.
        self.poll_interval = (pause * 5 / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        self.driver.transport.pause(pause).await;
        Ok(())
    }

    fn target_name(&self) -> String {
        self.call.host.clone().unwrap_or_else(|| self.driver.plan.cluster.name.clone())
    }

    fn show_waiting(&self, text: &str) {
        let step = self.step.path.clone();
        let host = self.call.host.clone();
        self.driver.recorder.show(EventKind::Waiting { step, host, text: text.to_owned() });
    }
}

pub(super) fn add_duration(at: jiff::Timestamp, by: Duration) -> jiff::Timestamp {
    let by = jiff::SignedDuration::try_from(by).unwrap_or(jiff::SignedDuration::MAX);
    at.checked_add(by).unwrap_or(jiff::Timestamp::MAX)
}
