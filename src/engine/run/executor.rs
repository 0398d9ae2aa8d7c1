//! Executes one call of a step. First runs, retries and resumes all use the same loop.
//!
//! The loop waits for any earlier attempt that is still running, and then probes. Unless the action is already done, it
//! checks the guards, records the start and makes the call. It then probes until the action is done or times out.

mod doubt;
mod findings;
mod guards;
mod holding;
mod release;
mod reply;
mod revert;
mod wait;

use std::sync::Mutex;
use std::time::Duration;

use serde_json::Value;

use crate::engine::event::{CallEnd, EventKind};
use crate::engine::plan::types::{PlannedCall, PlannedStep};
use crate::engine::registry;
use crate::op::host::Tag;
use crate::op::{CHECK_CONNECTIONS_HINT, Call, CallError, CallTarget, Observations, Query};
use crate::step::{Action, Invocation, NotDone, Probe, StepContext, deferred};

use self::doubt::is_change_on_host;
use self::guards::{EarlyGuards, not_begun};
pub(super) use self::release::{give_back, hold_lost, probe};
use self::reply::check_exit_status;
pub(super) use self::revert::{ELECTION, find_start_hazard};
use self::wait::SILENCE;
use super::driver::{Driver, Halt};
use super::state::CallState;
use super::watchdog::{DeadEnd, Needs, Watchdog};

const SHORTEST_PAUSE: Duration = Duration::from_millis(50);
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
    refused: bool,
    /// The last call got no reply and may still be running on the host. An earlier process may have made it.
    unanswered: bool,
    pause: Duration,
    deadline: jiff::Timestamp,
    /// All calls made by this process, without tags.
    made: Vec<Call>,
    progress_shown: Mutex<Option<jiff::Timestamp>>,
    /// Since when the probe has been unable to determine the state.
    unknown_since: Option<jiff::Timestamp>,
    /// The call's output. Its `expect` conditions read it from here, because it is recorded only after they hold.
    output: Value,
    watchdog: Watchdog<'d, 'a, 'r>,
}

/// The result of one iteration of the loop.
enum Turn {
    Again,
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
        let action = registry::action(&Invocation { name: call.action.name.clone(), with })?;
        let deadline = driver.deadline(step.within.unwrap_or_else(|| action.default_timeout()));
        let unanswered = driver.recorder.with_state(|state| {
            let so_far = state.call(&step.path, call.host.as_deref());
            so_far.is_some_and(CallState::in_doubt)
        });
        Ok(Self {
            driver,
            step,
            call,
            action,
            last_call: None,
            failure: None,
            refused: false,
            unanswered,
            pause: SHORTEST_PAUSE,
            deadline,
            made: Vec::new(),
            progress_shown: Mutex::default(),
            unknown_since: None,
            output: Value::Null,
            watchdog: Watchdog::new(driver, step),
        })
    }

    /// Makes the call, and waits for its end and the step's expectations.
    pub(super) async fn carry_out(mut self) -> Result<CallEnd, Halt> {
        let mut end = self.run_to_end().await?;
        // Lost quorum may be the root cause, because it makes guards fail and new members exit.
        if let CallEnd::Failed { why: reason, hint } = &mut end
            && let Some(lost) = self.watchdog.explain_lost_quorum().await
        {
            *reason = format!("{}\n{reason}", lost.reason);
            *hint = Some(lost.hint);
        }
        Ok(end)
    }

    async fn run_to_end(&mut self) -> Result<CallEnd, Halt> {
        loop {
            if let Some(end) = self.drain().await? {
                return Ok(end);
            }
            if self.with_so_far(|so_far| so_far.reverting) {
                return Box::pin(self.revert()).await;
            }
            match self.turn().await? {
                Turn::Again => self.pause().await?,
                Turn::End(CallEnd::Done { output, already }) => {
                    if let Some(end) = Box::pin(self.keep_quorum()).await? {
                        return Ok(end);
                    }
                    let end = self.expectations(output, already).await?;
                    return self.check_member_list(end).await;
                }
                Turn::End(end) => return Ok(end),
            }
        }
    }

    fn context(&self) -> StepContext<'d> {
        let (attempts, last_attempt) = self.with_so_far(|so_far| (so_far.attempts, so_far.last_attempt()));
        StepContext { attempts, last_attempt, ..self.driver.plan.context(self.step, self.call) }
    }

    fn so_far(&self) -> CallState {
        self.with_so_far(CallState::clone)
    }

    fn with_so_far<T>(&self, read: impl FnOnce(&CallState) -> T) -> T {
        self.driver.recorder.with_state(|state| {
            let known = state.call(&self.step.path, self.call.host.as_deref());
            read(known.unwrap_or(&CallState::default()))
        })
    }

    /// Runs the probe. If the action is not done, also requests the queries for the next call, so that both use the
    /// same observations.
    fn ask(&self, before: Option<&Value>, observations: &Observations) -> Probe {
        let context = self.context();
        let probe = self.action.probe(&context, before, observations);
        if probe.is_err() {
            let _asked = (
                self.action.next_call(&context, observations),
                self.action.capture_before(&context, observations),
                self.service_to_start(observations),
            );
        }
        probe
    }

    async fn turn(&mut self) -> Result<Turn, Halt> {
        let so_far = self.so_far();
        if so_far.attempts == 0 && self.last_call.is_none() && self.holds_already().await? {
            return Ok(Turn::End(CallEnd::Done { output: Value::Null, already: true }));
        }
        let (probe, observations, early_guards) = self.probe_with_guards(&so_far).await?;
        if !matches!(probe, Err(NotDone::Unknown(_))) {
            self.unknown_since = None;
        }
        let turn = match probe {
            Ok(output) => {
                let already = so_far.attempts == 0 && self.action.risk() > crate::step::Risk::ReadOnly;
                Ok(Turn::End(CallEnd::Done { output, already }))
            }
            Err(NotDone::Conflict(reason)) => Ok(Turn::End(CallEnd::Failed { why: reason, hint: None })),
            Err(NotDone::Unknown(reason)) => Ok(self.unknown(reason, &so_far, &observations)),
            Err(NotDone::NotYet(saw)) => self.not_yet(saw, &so_far, &observations, early_guards).await,
        }?;
        // A call that was just made is probed first.
        if matches!(turn, Turn::Again) && !self.pause.is_zero() {
            return Ok(self.check_dead_end(&observations).await.map_or(turn, Turn::End));
        }
        Ok(turn)
    }

    /// Ends the call if its host has died, or if its probe depends on a cluster that has lost quorum.
    async fn check_dead_end(&mut self, observations: &Observations) -> Option<CallEnd> {
        let quorum = observations.has(&Query::Cluster) && self.step.keeps_quorum() && !self.step.gives_back();
        let host =
            self.call.host.clone().filter(|_| observations.all().any(|(query, _)| observations.has_failed(query)));
        let needs = Needs { host, quorum, ..Needs::default() };
        let DeadEnd { reason, hint } = self.watchdog.check(|_| needs).await?;
        let is_in_doubt = self.with_so_far(CallState::in_doubt) && !self.refused;
        Some(if is_in_doubt {
            CallEnd::InDoubt { why: reason }
        } else {
            CallEnd::Failed { why: reason, hint: Some(hint) }
        })
    }

    /// Retries an inconclusive probe for up to [`STALL_TIMEOUT`]. After that, the call is in doubt if it was started,
    /// and fails otherwise.
    fn unknown(&mut self, mut reason: String, so_far: &CallState, observations: &Observations) -> Turn {
        let now = self.driver.transport.now();
        let since = *self.unknown_since.get_or_insert(now);
        if self.has_time() {
            if now < later(since, SILENCE.0) {
                self.waiting(&reason);
                return Turn::Again;
            }
            reason = format!("no response for {SILENCE}: {reason}");
        }
        if so_far.in_doubt() {
            return Turn::End(CallEnd::InDoubt { why: reason });
        }
        let hint = self.action.unknown_state_hint(observations).unwrap_or_else(|| CHECK_CONNECTIONS_HINT.to_owned());
        Turn::End(CallEnd::Failed { why: reason, hint: Some(hint) })
    }

    async fn not_yet(
        &mut self,
        saw: String,
        so_far: &CallState,
        observations: &Observations,
        early_guards: Option<EarlyGuards<'d>>,
    ) -> Result<Turn, Halt> {
        if self.action.is_in_progress(&self.context(), observations) {
            return Ok(self.wait_for_effect(&saw));
        }
        if let Some(error) = self.failure.take() {
            return Ok(self.after_failure(&error, &saw, observations));
        }
        let doubt = self.action.settle_time().0;
        if self.last_call.is_none()
            && !self.refused
            && so_far.in_doubt()
            && so_far.started_at.is_some_and(|at| self.driver.transport.now() < later(at, doubt))
        {
            self.waiting(&format!("{saw}; an earlier attempt may still take effect"));
            return Ok(Turn::Again);
        }
        let next = self.action.next_call(&self.context(), observations);
        match next.filter(|next| self.last_call.as_ref() != Some(next)) {
            Some(call) if self.unanswered && is_change_on_host(&call) => {
                let reason = format!("{saw}; an earlier attempt may still be running on {}", self.place());
                Ok(self.unknown(reason, so_far, observations))
            }
            Some(call) => self.start(call, so_far, observations, early_guards).await,
            None => Ok(self.wait_for_effect(&saw)),
        }
    }

    /// Repeats the probe without a call, until the step's timeout.
    fn wait_for_effect(&self, saw: &str) -> Turn {
        if !self.has_time() {
            return Turn::End(CallEnd::Failed { why: format!("timed out (last state: {saw})"), hint: None });
        }
        self.waiting(saw);
        Turn::Again
    }

    async fn start(
        &mut self,
        call: Call,
        so_far: &CallState,
        observations: &Observations,
        early_guards: Option<EarlyGuards<'d>>,
    ) -> Result<Turn, Halt> {
        if self.stops_here() {
            return Err(Halt::Stop);
        }
        let mut refusal = self.check_settings(observations);
        if refusal.is_none() {
            refusal = self.check_data(observations).await?;
        }
        if refusal.is_none() {
            refusal = self.guards(early_guards).await?;
        }
        if let Some(refusal) = refusal {
            return Ok(Turn::End(not_begun(refusal)));
        }
        let attempt = so_far.last_attempt() + 1;
        let before = so_far.before.clone().unwrap_or_else(|| self.action.capture_before(&self.context(), observations));
        let (step, host) = (self.step.path.clone(), self.call.host.clone());
        self.driver.recorder.record(EventKind::CallStarted { step, host, attempt, before })?;
        if let Some(end) = self.record_on_hosts().await? {
            return Ok(Turn::End(end));
        }
        let tagged = self.tagged(call.clone(), attempt);
        // Retries do not extend the deadline, or they could go on forever. The deadline is reset after a new call
        // returns, because the call has its own timeout and must not shorten the wait for its effect.
        let is_new = !self.made.contains(&call);
        if is_new {
            self.made.push(call.clone());
            self.deadline = self.new_deadline();
        }
        self.last_call = Some(call);
        self.refused = false;
        self.pause = SHORTEST_PAUSE;
        let reply = self.driver.perform(&tagged, self).await;
        if is_new {
            self.deadline = self.new_deadline();
        }
        let is_checked = self.action.has_observable_effect(&self.context());
        match check_exit_status(reply, &tagged, &self.call.describe, &self.place()) {
            Ok(reply) => {
                if let Some(output) = self.action.output_from_reply(&reply).filter(|_| !is_checked) {
                    return Ok(Turn::End(CallEnd::Done { output, already: false }));
                }
            }
            Err(error) => {
                self.unanswered = error.maybe_done && is_change_on_host(&tagged);
                self.failure = Some(error);
            }
        }
        // Probe again immediately, because the probe decides the outcome, not the reply.
        self.pause = Duration::ZERO;
        Ok(Turn::Again)
    }

    /// Tags a change on a host, so that `wait_for_detached_call` can find it while it runs.
    fn tagged(&self, mut call: Call, attempt: u32) -> Call {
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
        self.driver.transport.now() < self.deadline
    }

    /// After the first Ctrl-C, calls that have not started are skipped unless they release a hold.
    fn stops_here(&self) -> bool {
        self.driver.interrupt.stop_after_this() && !self.step.gives_back() && self.so_far().attempts == 0
    }

    async fn pause(&mut self) -> Result<(), Halt> {
        if self.stops_here() {
            return Err(Halt::Stop);
        }
        let pause = self.pause;
        // Back off slowly, so that polling adds at most about a fifth to the wait.
        self.pause = (pause * 5 / 4).clamp(SHORTEST_PAUSE, MAX_POLL_INTERVAL);
        self.driver.transport.pause(pause).await;
        Ok(())
    }

    fn place(&self) -> String {
        self.call.host.clone().unwrap_or_else(|| self.driver.plan.cluster.name.clone())
    }

    fn waiting(&self, text: &str) {
        let (step, host) = (self.step.path.clone(), self.call.host.clone());
        self.driver.recorder.show(EventKind::Waiting { step, host, text: text.to_owned() });
    }
}

pub(super) fn later(at: jiff::Timestamp, by: Duration) -> jiff::Timestamp {
    let by = jiff::SignedDuration::try_from(by).unwrap_or(jiff::SignedDuration::MAX);
    at.checked_add(by).unwrap_or(jiff::Timestamp::MAX)
}
