//! The action `service.stop`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::host::service::ServiceState;
use crate::op::host::HostOp;
use crate::op::{self, Call, Observations};
use crate::step::effects::ServiceEffect;
use crate::step::explain::describe_kill;
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, Output, Probe, ReleaseWhen, SUMMARY_KEY, StepContext, not_yet,
    observation,
};

/// Stops etcd and verifies that the unit is inactive, its directories are unused and its ports are closed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServiceStop {
    /// Also fence the host, so that neither a reboot nor configuration management can start etcd.
    pub fence: bool,
    /// Also disable the unit at boot.
    pub disable: bool,
    /// Inside a hold, set a timer on the host that starts etcd after this time. Time spent in `backup.copy` does not
    /// count.
    pub start_again_after: Option<Span>,
    /// With `fence`, stop this member after the others. A leader that stops together with its followers waits up to 7
    /// s for them.
    pub last: bool,
    /// Neither the end of the hold nor `start_again_after` starts etcd again. Use it if etcd cannot or must not start.
    pub keep_stopped: bool,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<ServiceStop>("service.stop").shows_output().holdable().with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::text("data_dir", "The data directory."), Output::bool("fenced", "The host is fenced."), Output::SUMMARY];

const FREEZE_ADVICE: &str = "If that was configuration management, set `freeze` in the inventory";

/// Why a step that needs a stopped etcd cannot continue, or `None` if etcd is stopped.
pub fn explain_if_not_stopped(service: &ServiceState) -> Option<String> {
    let reason = service.not_stopped_reason()?;
    if !service.is_active() {
        return Some(reason);
    }
    Some(format!("{reason}, so something has started etcd. {FREEZE_ADVICE}"))
}

impl ServiceStop {
    /// The time after which the host starts etcd again.
    fn restart_delay(&self) -> Option<Span> {
        self.start_again_after.filter(|_| !self.keep_stopped)
    }

    fn stop(&self) -> HostOp {
        op::Stop { disable: self.disable, start_again: self.restart_delay() }.into()
    }

    /// A masked unit can be stopped and fenced, but not started again.
    fn accepts_mask(&self, service: &ServiceState) -> bool {
        service.unit.masked.is_some() && (self.keep_stopped || self.fence)
    }

    fn must_disable(&self, service: &ServiceState) -> bool {
        self.disable && service.unit.enabled == Some(true)
    }

    /// Whether the timer of an earlier temporary stop would undo this permanent stop. A fence blocks such a timer.
    fn would_restart(&self, service: &ServiceState) -> bool {
        service.changes.restart_timer_armed && self.restart_delay().is_none() && !self.fence
    }

    /// This step has not armed its own timer yet. The timer of an earlier stop could start etcd too early.
    fn must_arm_timer(&self, context: &StepContext<'_>) -> bool {
        self.restart_delay().is_some() && !self.fence && context.attempts == 0
    }

    fn fence(&self) -> HostOp {
        op::Fence { last: self.last }.into()
    }
}

impl Action for ServiceStop {
    fn effects(&self) -> Effects {
        let start_again_after = self.restart_delay().filter(|_| !self.fence);
        ServiceEffect::Stops {
            fence: self.fence,
            disable: self.disable,
            keep_stopped: self.keep_stopped,
            start_again_after,
        }
        .into()
    }

    fn brief(&self) -> Brief {
        Brief::text(if self.fence { "stop and fence etcd" } else { "stop etcd" })
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        if let Some(after) = self.restart_delay().filter(|_| !self.fence) {
            return format!("stop etcd (if this machine is lost, the host starts it again after {after})");
        }
        match (self.fence, self.disable) {
            (true, true) => "stop, fence and disable etcd".to_owned(),
            (true, false) => "stop and fence etcd".to_owned(),
            (false, true) => "stop and disable etcd".to_owned(),
            (false, false) if self.keep_stopped => "stop etcd and leave it stopped".to_owned(),
            (false, false) => "stop etcd".to_owned(),
        }
    }

    fn describe_loss(&self, context: &StepContext<'_>) -> Option<String> {
        Some(format!("etcd on {} no longer serves", context.host_name()))
    }

    /// An etcd that was stopped before stays stopped: the end of this hold must not start it.
    fn hold_skip_reason(&self, service: &ServiceState) -> Option<&'static str> {
        let stays = if self.fence { service.changes.fenced } else { !service.changes.restart_timer_armed };
        let has_unit = service.unit.exists || self.accepts_mask(service);
        (has_unit && service.is_verified_stopped() && stays).then_some("etcd is already stopped and stays stopped")
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        if let Some(member) = model.on_host_mut(context.host_name()) {
            member.up = false;
        }
        model.stopped.insert(context.host_name().to_owned());
        Ok(())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observations.service(context.host_name())?;
        if !self.accepts_mask(service) {
            observation::require_unit(context, observations)?;
        }

        if let Some(reason) = service.not_stopped_reason() {
            if !self.fence && service.is_active() && observation::last_call_succeeded(context, observations) {
                return not_yet(format!("etcd was stopped, but something has started it again. {FREEZE_ADVICE}"));
            }
            return not_yet(reason);
        }

        if self.fence && !service.changes.fenced {
            return not_yet("stopped, not fenced yet");
        }
        if self.must_disable(service) {
            return not_yet("stopped, but still enabled at boot");
        }
        if self.would_restart(service) {
            return not_yet("stopped, but the host is about to restart it");
        }
        if self.must_arm_timer(context) {
            return not_yet("stopped, but not yet for as long as this step needs");
        }

        let was_stopped_before = before.is_some_and(|before| before["running"] == false);
        let killed = describe_kill(service).filter(|_| context.attempts > 0 && !was_stopped_before);
        Ok(json!({ "data_dir": service.storage.data_dir, "fenced": service.changes.fenced, SUMMARY_KEY: killed }))
    }

    /// The state to which a reverted stop returns.
    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        let service =
            observations.service(context.host_name()).ok().filter(|service| self.fence || self.must_disable(service));
        service.map_or(
            Value::Null,
            |service| json!({ "enabled": self.must_disable(service), "running": service.is_active() }),
        )
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let service = observations.service(context.host_name()).ok()?;
        // The fence is in place before the stop: otherwise a tool that ignores the freeze could start etcd in between.
        if service.is_active() && (!self.fence || self.disable) {
            return Some(observation::host_call(context, self.stop()));
        }
        if self.fence && (!service.changes.fenced || service.is_active()) {
            return Some(observation::host_call(context, self.fence()));
        }
        // etcd is stopped already: a removed member exits on its own, and an earlier step or another tool may have stopped it temporarily.
        let must_stop = self.must_disable(service) || self.would_restart(service) || self.must_arm_timer(context);
        must_stop.then(|| observation::host_call(context, self.stop()))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let stop = observation::host_call(context, self.stop());
        let fence = observation::host_call(context, self.fence());
        if self.fence { vec![stop, fence] } else { vec![stop] }
    }

    fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
        let (name, with) = if self.keep_stopped {
            ("note", json!({ "text": "etcd is left stopped" }))
        } else {
            ("service.start", json!({ "unfence": self.fence }))
        };
        // Lifting the fence after a failure would let a stale member return.
        let when = if self.fence { ReleaseWhen::OnSuccess } else { ReleaseWhen::Always };
        Some((when, Invocation { name: name.to_owned(), with }))
    }

    fn default_timeout(&self) -> Span {
        // A leader may wait for a transfer of leadership to members that are stopping as well.
        Span::seconds(90)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::ServiceStop;
    use crate::base::duration::Span;
    use crate::host::service::{ActiveState, ChangesState, ProcessState, ServiceState, UnitState};
    use crate::op::host::{HostOp, HostResponse};

    use crate::op::{self, CallTarget, Observation};
    use crate::step::membership::tests::{ActionTestExt, with_context};
    use crate::step::{NotDone, SUMMARY_KEY, StepContext};

    #[test]
    fn already_stopped_unit_is_still_disabled() {
        let stop = ServiceStop { fence: true, disable: true, ..ServiceStop::default() };
        let seen = |enabled| {
            [Observation::Host(HostResponse::Service(Box::new(ServiceState {
                unit: UnitState { exists: true, active: ActiveState::Inactive, enabled, ..UnitState::default() },
                changes: ChangesState { fenced: true, ..ChangesState::default() },
                ..ServiceState::default()
            })))]
        };
        with_context(|context| {
            let enabled = seen(Some(true));
            assert!(matches!(stop.probe_with(context, None, &enabled), Err(NotDone::NotYet(_))));
            let call = stop.call_with(context, &enabled).map(|call| call.to);
            let disables = |to: &CallTarget| {
                matches!(to, CallTarget::Host { op: HostOp::Stop(op::Stop { disable: true, .. }), .. })
            };
            assert!(call.as_ref().is_some_and(disables), "{call:?}");
            // A disabled unit, or one that cannot be enabled, needs no further call.
            for enabled in [Some(false), None] {
                assert!(stop.probe_with(context, None, &seen(enabled)).is_ok());
            }
        });
    }

    #[test]
    fn a_kill_is_reported_only_if_etcd_ran_before_the_step() {
        let stop = ServiceStop { fence: true, ..ServiceStop::default() };
        let observations = [Observation::Host(HostResponse::Service(Box::new(ServiceState {
            unit: UnitState { exists: true, active: ActiveState::Failed, ..UnitState::default() },
            process: ProcessState { exit_status: Some(137), ..ProcessState::default() },
            changes: ChangesState { fenced: true, ..ChangesState::default() },
            ..ServiceState::default()
        })))];

        for (was_running, summary) in [(true, json!("etcd was killed")), (false, json!(null))] {
            let before = json!({ "enabled": false, "running": was_running });
            with_context(|context| {
                let called = StepContext { attempts: 1, ..*context };
                let output = stop.probe_with(&called, Some(&before), &observations).unwrap();
                assert_eq!(output[SUMMARY_KEY], summary);
            });
        }
    }

    #[test]
    fn a_running_etcd_leads_to_the_advice_to_freeze() {
        let in_state = |active: &str| ServiceState {
            unit: UnitState { exists: true, active: active.into(), ..UnitState::default() },
            ..ServiceState::default()
        };

        assert!(super::explain_if_not_stopped(&in_state("active")).unwrap().contains("set `freeze`"));
        let mut stopping = in_state("deactivating");
        stopping.process.main_pid = Some(7);
        assert!(!super::explain_if_not_stopped(&stopping).unwrap().contains("set `freeze`"));
        assert_eq!(super::explain_if_not_stopped(&in_state("inactive")), None);
    }

    #[test]
    fn pending_restart_timer_requires_another_stop() {
        let observations = [Observation::Host(HostResponse::Service(Box::new(ServiceState {
            unit: UnitState { exists: true, active: ActiveState::Inactive, ..UnitState::default() },
            changes: ChangesState { restart_timer_armed: true, ..ChangesState::default() },
            ..ServiceState::default()
        })))];
        let lasting = ServiceStop::default();
        with_context(|context| {
            assert!(matches!(lasting.probe_with(context, None, &observations), Err(NotDone::NotYet(_))));
            assert!(lasting.call_with(context, &observations).is_some());
        });
    }

    #[test]
    fn a_temporary_stop_always_arms_its_own_timer() {
        let stop = ServiceStop { start_again_after: Some(Span::seconds(60)), ..ServiceStop::default() };
        for restart_timer_armed in [true, false] {
            let observations = [Observation::Host(HostResponse::Service(Box::new(ServiceState {
                unit: UnitState { exists: true, active: ActiveState::Inactive, ..UnitState::default() },
                changes: ChangesState { restart_timer_armed, ..ChangesState::default() },
                ..ServiceState::default()
            })))];
            with_context(|context| {
                assert!(matches!(stop.probe_with(context, None, &observations), Err(NotDone::NotYet(_))));
                let call = stop.call_with(context, &observations).map(|call| call.to);
                let arms = |to: &CallTarget| matches!(to, CallTarget::Host { op, .. } if *op == stop.stop());
                assert!(call.as_ref().is_some_and(arms), "{call:?}");
                let called = StepContext { attempts: 1, ..*context };
                assert!(stop.probe_with(&called, None, &observations).is_ok());
            });
        }
    }
}
