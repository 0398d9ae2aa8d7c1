//! The action `control_plane.stop`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::control_plane_start::{self, CALL_TIMEOUT};
use crate::op::{self, Call, Observations};
use crate::step::effects::DependentEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, Probe, ReleaseWhen, StepContext, not_yet, observation,
};

/// Stops the static pods of the Kubernetes API server, controller manager and scheduler. The host starts them again at
/// boot, and if the run has been silent for 2 minutes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ControlPlaneStop {}

pub const KIND: ActionKind = ActionKind::on_hosts::<ControlPlaneStop>("control_plane.stop").holdable();

/// How often the stop is repeated if a process appears again.
const MAX_REPEATS: u32 = 3;

impl Action for ControlPlaneStop {
    fn effects(&self) -> Effects {
        DependentEffect::StopsControlPlane.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("stop the Kubernetes control plane")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "stop the Kubernetes control plane".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let plane = observations.query_host(context.host_name(), op::InspectControlPlane { readyz: false })?;
        if plane.enabled || plane.held_by.as_deref() != Some(context.run.as_str()) {
            return not_yet("the control plane is not stopped");
        }
        if plane.running {
            return not_yet("the control plane is still running");
        }
        Ok(json!({}))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let stop = op::StopControlPlane { previous_stops: context.attempts.min(MAX_REPEATS) };
        Some(observation::slow_host_call(context, stop, CALL_TIMEOUT))
    }

    fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
        Some((ReleaseWhen::Always, Invocation { name: control_plane_start::KIND.name.to_owned(), with: json!({}) }))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
