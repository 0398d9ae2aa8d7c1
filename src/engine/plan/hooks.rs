//! The hooks of a plan. They are stored next to its steps, not among them, so the promises, the downtime and the data
//! loss of a plan do not depend on its hooks.

pub(super) mod attach;

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::targets::Target;
use super::types::{Plan, PlannedCall, PlannedStep, StepCall};
use crate::cluster::hooks::HookPoint;
use crate::cluster::model::Model;
use crate::engine::registry::build_condition;
use crate::step::Effects;
use crate::step::effects::ChangeLevel;

/// One use of a hook in a plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedHook {
    /// Identifies this use, for example `hooks/3-drain[etcd-2]`. The paths of its steps begin with it.
    pub path: String,
    pub point: HookPoint,
    pub runbook: String,
    pub host: Option<String>,
    /// The steps of the plan that it runs before or after, as indexes.
    pub around: Range<usize>,
    /// The plan leaves the member stopped, so this `after_member_start` hook runs only if the stop did not happen.
    pub only_reverts: bool,
    /// A failure is only a warning, and the hook has a time limit.
    pub is_optional: bool,
    pub steps: Vec<PlannedStep>,
    /// The steps that replace `steps` for an outcome, if the runbook depends on it.
    pub steps_by_outcome: BTreeMap<HookOutcome, Vec<PlannedStep>>,
    /// The plan was read from a file or a host, so the name of the runbook says nothing about the steps.
    #[serde(skip)]
    pub is_untrusted: bool,
}

/// How the steps before an `after_` hook have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HookOutcome {
    Succeeded,
    Failed,
    Interrupted,
    Abandoned,
}

impl HookOutcome {
    pub const ALL: [Self; 4] = [Self::Succeeded, Self::Failed, Self::Interrupted, Self::Abandoned];

    pub fn name(self) -> &'static str {
        match self {
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Interrupted => "interrupted",
            Self::Abandoned => "abandoned",
        }
    }
}

impl PlannedHook {
    /// The index of the step that follows the hook.
    pub fn position(&self) -> usize {
        if self.point.is_after() { self.around.end } else { self.around.start }
    }

    /// `outcome` is `None` for a `before_` hook.
    pub fn steps_for(&self, outcome: Option<HookOutcome>) -> &[PlannedStep] {
        outcome.and_then(|outcome| self.steps_by_outcome.get(&outcome)).unwrap_or(&self.steps)
    }

    /// The steps for all outcomes.
    pub fn all_steps(&self) -> impl Iterator<Item = &PlannedStep> {
        self.steps.iter().chain(self.steps_by_outcome.values().flatten())
    }

    pub fn all_steps_mut(&mut self) -> impl Iterator<Item = &mut PlannedStep> {
        self.steps.iter_mut().chain(self.steps_by_outcome.values_mut().flatten())
    }

    pub fn has_step(&self, path: &str) -> bool {
        path.strip_prefix(&self.path).is_some_and(|rest| rest.starts_with('/'))
    }

    /// Whether one of the two hooks reverts the other, as `undrain` reverts `drain`.
    pub fn is_paired_with(&self, other: &Self) -> bool {
        self.point.counterpart() == Some(other.point) && self.host == other.host && self.around == other.around
    }

    /// For example, `hook drain for etcd-2`.
    pub fn label(&self) -> String {
        describe_hook(&self.runbook, self.host.as_deref())
    }

    /// What the steps of an untrusted hook do, so that the operator sees it before confirming.
    pub fn list_untrusted_calls(&self) -> Vec<String> {
        let mut described = Vec::new();
        for call in self.all_steps().filter(|_| self.is_untrusted).flat_map(|step| &step.calls) {
            let place = call.host.as_ref().map_or_default(|host| format!("{host}: "));
            let scripts = call.list_conditions().filter_map(|condition| build_condition(condition).ok()?.script());
            let own = (!call.effects().only_waits()).then(|| call.describe.clone());

            for text in own.into_iter().chain(scripts).map(|text| format!("{place}{text}")) {
                if !described.contains(&text) {
                    described.push(text);
                }
            }
        }
        described
    }
}

pub(super) fn describe_hook(runbook: &str, host: Option<&str>) -> String {
    match host {
        Some(host) => format!("hook {runbook} for {host}"),
        None => format!("hook {runbook}"),
    }
}

/// Whether the cluster is down before these steps, or they fence it as a recovery does. No hook may block them then.
pub fn involves_outage(model: &Model, steps: &[PlannedStep]) -> bool {
    let is_down = !model.has_quorum() && !model.is_quorum_unreachable();
    is_down || steps.iter().any(|step| step.fences_cluster() || step.has_effect(Effects::fences_side))
}

/// Fails if a hook may not make this call. `target` is the etcd on the call's host.
pub(super) fn check_hook_call(call: &PlannedCall, target: Option<&Target>) -> Result<(), String> {
    if let Some(reason) = call.effects().forbidden_in_hook() {
        return Err(format!("a hook may not {reason}"));
    }
    if target.is_some_and(|target| target.change_level(call) > ChangeLevel::Nothing) {
        return Err("a hook may not write to the data directory".to_owned());
    }
    Ok(())
}

impl Plan {
    pub fn hook(&self, path: &str) -> Option<&PlannedHook> {
        self.hooks.iter().find(|hook| hook.path == path)
    }

    /// The hook to which the step with this path belongs.
    pub fn hook_of_step(&self, path: &str) -> Option<&PlannedHook> {
        self.hooks.iter().find(|hook| hook.has_step(path))
    }

    /// The calls of all hooks, for all outcomes.
    pub fn hook_calls(&self) -> impl Iterator<Item = StepCall<'_>> {
        self.hooks.iter().flat_map(PlannedHook::all_steps).flat_map(PlannedStep::with_calls)
    }

    /// The number of steps of the plan that precede this step, which may belong to a hook.
    pub fn count_steps_before(&self, path: &str) -> usize {
        match self.hook_of_step(path) {
            Some(hook) => hook.position(),
            None => self.steps.iter().take_while(|step| step.path != path).count(),
        }
    }
}
