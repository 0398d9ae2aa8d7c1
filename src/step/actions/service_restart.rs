//! The action `service.restart`. A restart is detected by a new systemd `InvocationID`, or by the PID and start time of
//! a plain process.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::service_start;
use crate::host::service::UnitStatus;
use crate::op::host::upgrade::SNAPSHOT_OVERRIDE;
use crate::op::{self, Call, Observations};
use crate::step::effects::ServiceEffect;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, conflict, not_yet, observation};

/// Restarts etcd on the host once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceRestart {}

pub const KIND: ActionKind = ActionKind::on_hosts::<ServiceRestart>("service.restart")
    .with_outputs(&[Output::text("invocation", "The ID of this start of the service.")]);

/// Whether systemd is still working on a restart that this step has requested.
pub(crate) fn is_being_restarted(context: &StepContext<'_>, observations: &Observations) -> bool {
    context.attempts > 0
        && observations.service(context.host_name()).is_ok_and(|service| service.unit_status().is_between_processes())
}

/// Whether a process runs that has replaced the invocation `first`.
fn is_restarted(status: &UnitStatus, first: &Value) -> bool {
    let invocation = status.unit.invocation.as_deref();
    let is_new = invocation.is_some() && invocation != first.as_str();

    // A reboot also changes the invocation, but does not put a prepared manifest in place.
    is_new && !status.has_pending_manifest && status.is_running()
}

fn describe_state(status: &UnitStatus) -> String {
    status.pod_state.clone().unwrap_or_else(|| format!("unit is {} ({})", status.unit.active, status.unit.sub))
}

impl Action for ServiceRestart {
    fn effects(&self) -> Effects {
        ServiceEffect::Restarts.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("restart etcd")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "restart etcd".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let service = observation::require_unit(context, observations)?;
        if service.changes.fenced {
            return conflict("etcd is fenced on this host, so a restart would leave it stopped");
        }
        let Some(first) = before.and_then(|before| before.get("invocation")) else {
            return not_yet("not restarted yet");
        };

        let status = service.unit_status();
        if is_restarted(&status, first) {
            return Ok(json!({ "invocation": status.unit.invocation }));
        }
        if !status.is_between_processes() {
            service_start::check_start_failure(context, observations, service, before)?;
        }
        not_yet(describe_state(&status))
    }

    fn quick_probe(
        &self,
        context: &StepContext<'_>,
        before: Option<&Value>,
        observations: &Observations,
    ) -> Option<Probe> {
        let first = before?.get("invocation")?;
        let status = observations.unit(context.host_name()).ok()?;
        if !status.unit.exists || status.fenced {
            return None;
        }

        if is_restarted(status, first) {
            return Some(Ok(json!({ "invocation": status.unit.invocation })));
        }
        status.is_between_processes().then(|| not_yet(describe_state(status)))
    }

    /// systemd restarts a unit after the call has returned. A second call would stop the new process.
    fn is_in_progress(&self, context: &StepContext<'_>, observations: &Observations) -> bool {
        is_being_restarted(context, observations)
    }

    fn capture_before(&self, context: &StepContext<'_>, observations: &Observations) -> Value {
        observations
            .service(context.host_name())
            .map_or(Value::Null, |service| json!({ "invocation": service.unit.invocation }))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        // An abandoned upgrade may have left this override, and nothing else removes it.
        Some(observation::host_call(context, op::RestartWithout { name: SNAPSHOT_OVERRIDE.to_owned() }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![observation::host_call(context, op::Restart)]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ServiceState, UnitState};
    use crate::op::Observation;
    use crate::op::host::HostResponse;
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn unit(active: &str, sub: &str, invocation: &str) -> [Observation; 1] {
        [Observation::Host(HostResponse::Service(Box::new(ServiceState {
            unit: UnitState {
                exists: true,
                active: active.into(),
                sub: sub.to_owned(),
                invocation: Some(invocation.to_owned()),
                ..UnitState::default()
            },
            ..ServiceState::default()
        })))]
    }

    #[test]
    fn a_restart_in_progress_is_not_requested_again() {
        let restart = ServiceRestart {};
        with_context(|context| {
            for (attempts, active, sub, waits) in [
                (1, "deactivating", "stop-sigterm", true),
                (1, "activating", "start-pre", true),
                (1, "activating", "auto-restart", false),
                (1, "active", "running", false),
                (1, "inactive", "dead", false),
                (0, "deactivating", "stop-sigterm", false),
            ] {
                let context = StepContext { attempts, ..*context };
                let observations: Observations =
                    restart.queries(&context).into_iter().zip(unit(active, sub, "old")).collect();
                assert_eq!(
                    restart.is_in_progress(&context, &observations),
                    waits,
                    "{active} ({sub}) after {attempts} calls"
                );
            }
        });
    }

    #[test]
    fn a_unit_with_a_queued_start_is_still_being_restarted() {
        for (active, sub) in [("inactive", "dead"), ("failed", "failed")] {
            let service = ServiceState {
                unit: UnitState { active: active.into(), sub: sub.to_owned(), ..UnitState::default() },
                ..ServiceState::default()
            };
            assert!(!service.unit_status().is_between_processes());
            let queued = ServiceState { unit: UnitState { has_job: true, ..service.unit.clone() }, ..service };
            assert!(queued.unit_status().is_between_processes());
        }
    }

    #[test]
    fn a_new_process_has_failed_only_once_its_unit_has_stopped() {
        let before = json!({ "invocation": "old" });
        with_context(|context| {
            let probe = |active, sub| ServiceRestart {}.probe_with(context, Some(&before), &unit(active, sub, "new"));
            assert!(matches!(probe("deactivating", "stop-sigterm"), Err(NotDone::NotYet(_))));
            assert!(matches!(probe("failed", "failed"), Err(NotDone::Conflict(_))));
        });
    }
}
