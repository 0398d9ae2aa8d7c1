//! The action `control_plane.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::op::host::inspect_control_plane::{ControlPlaneState, Readiness};
use crate::op::{self, Call, Observations, QueryResult};
use crate::step::effects::DependentEffect;
use crate::step::{Action, ActionKind, Effects, Output, Probe, SUMMARY_KEY, StepContext, not_yet, observation};

/// The timeout of a start or stop, which waits for kubelet and for the processes.
pub const CALL_TIMEOUT: Span = Span::seconds(90);

/// Starts the static pods that `control_plane.stop` has stopped, and restarts kubelet to reset their back-off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ControlPlaneStart {
    /// Wait for the API server's `/readyz`. Pods that this run has not started are restarted first, because they may
    /// have cached older data.
    pub ready: bool,
}

pub const KIND: ActionKind =
    ActionKind::on_hosts::<ControlPlaneStart>("control_plane.start").with_outputs(&[Output::SUMMARY]);

impl ControlPlaneStart {
    fn inspect<'s>(
        &self,
        context: &StepContext<'_>,
        observations: &'s Observations,
    ) -> QueryResult<'s, ControlPlaneState> {
        observations.query_host(context.host_name(), op::InspectControlPlane { readyz: self.ready })
    }

    /// Why a start is needed. A pod that still does not run after one start has another problem than its back-off.
    fn why_start(&self, context: &StepContext<'_>, plane: &ControlPlaneState, has_tried: bool) -> Option<String> {
        if plane.held_by.is_some() {
            return Some("the control plane is stopped".to_owned());
        }
        if self.ready && plane.started_by.as_deref() != Some(context.run.as_str()) {
            return Some("the control plane may have cached older data".to_owned());
        }
        if self.ready && !has_tried && !plane.missing.is_empty() {
            return Some(describe_missing_pods(plane));
        }
        None
    }

    fn start(&self, context: &StepContext<'_>) -> Call {
        observation::slow_host_call(context, op::StartControlPlane { fresh: self.ready }, CALL_TIMEOUT)
    }
}

fn describe_missing_pods(plane: &ControlPlaneState) -> String {
    format!("kubelet has not started {} yet", and_list(&plane.missing))
}

impl Action for ControlPlaneStart {
    fn effects(&self) -> Effects {
        DependentEffect::StartsControlPlane.into()
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        if self.ready { "wait for the Kubernetes API server" } else { "start the Kubernetes control plane" }.to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let plane = self.inspect(context, observations)?;
        if let Some(reason) = self.why_start(context, plane, before.is_some()) {
            return not_yet(reason);
        }

        let message = match plane.readiness.as_ref().filter(|_| self.ready) {
            Some(Readiness::NotReady(reason)) => return not_yet(reason.clone()),
            Some(Readiness::Unverified(reason)) => Some(format!("/readyz was not checked, because {reason}")),
            Some(Readiness::Ready) if !plane.missing.is_empty() => Some(describe_missing_pods(plane)),
            Some(Readiness::Ready) | None => None,
        };
        Ok(json!({ SUMMARY_KEY: message }))
    }

    /// The probe tells from this whether a start was tried.
    fn capture_before(&self, _context: &StepContext<'_>, _observations: &Observations) -> Value {
        json!({})
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let plane = self.inspect(context, observations).ok()?;
        self.why_start(context, plane, false).map(|_| self.start(context))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![self.start(context)]
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }
}
