//! The serializable plan. Everything in it is resolved except the outputs of earlier steps.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::action::PlannedAction;
use super::hooks::PlannedHook;
use super::origin::Origin;
use super::summary::Summary;
use super::targets::Targets;
use crate::base::duration::Span;
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Id;
use crate::cluster::member_lookup;
use crate::cluster::model::Model;
use crate::engine::runbook::types::Allow;
use crate::procedures::recovery::assess::LossLimit;
use crate::step::{Effects, Invocation, ReleaseWhen, Risk, StepContext};

/// The format version of plans in files and journals. Version 2 omits the inventory's commands, and refers to secrets
/// by their source. Version 3 adds hooks.
pub const FORMAT: u32 = 3;
/// A plan without hooks keeps version 2, so that an earlier release can run it.
pub const SCHEMA: &str = "etcdops/plan/v2";
pub const SCHEMA_WITH_HOOKS: &str = "etcdops/plan/v3";
/// Ends the note about a step without hosts.
pub const NO_HOST_SUFFIX: &str = "is left out: it has no host";
/// Ends the note about a host that `--dead` names.
pub const DECLARED_DEAD_SUFFIX: &str = "is declared dead, so its steps are skipped.";

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    pub schema: String,
    /// The version of etcdops that made the plan.
    pub made_by: String,
    pub run: RunId,
    /// The runbook's name in the catalogue, or its path.
    pub runbook: String,
    /// Absent in plans before 0.6.0, so that they keep their hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    pub title: String,
    pub parameters: BTreeMap<String, Value>,
    pub cluster: ClusterConfig,
    pub baseline: Baseline,
    pub requires: Vec<CheckedCondition>,
    pub steps: Vec<PlannedStep>,
    /// The names of checks that `--accept` has overridden.
    pub accepted: Vec<String>,
    /// Hosts that `--dead` named.
    pub dead: Vec<String>,
    /// Notes shown with the plan and at the end of the run: what is left out, and what others must do.
    pub notes: Vec<String>,
    /// Omitted if empty, so that plans written by 0.2.0 keep their hash.
    #[serde(default, skip_serializing_if = "Summary::is_empty")]
    pub summary: Summary,
    /// Empty in plans before 0.5.0, like `loss`.
    #[serde(default, skip_serializing_if = "Targets::is_empty")]
    pub targets: Targets,
    /// The maximum data loss that the run may cause.
    #[serde(default, skip_serializing_if = "LossLimit::is_empty")]
    pub loss: LossLimit,
    /// In the order in which they run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<PlannedHook>,
}

/// The facts that must still hold when the run begins; any difference is drift.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Baseline {
    pub cluster_id: Option<Id>,
    pub model: Model,
    /// Member ID → alarms.
    pub alarms: BTreeMap<String, Vec<String>>,
    /// Host → identity of its unit and data directory (unit file, drop-ins, data directory).
    pub services: BTreeMap<String, String>,
}

/// The result of checking one entry of `requires`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckedCondition {
    pub condition: Invocation,
    pub text: String,
    pub saw: String,
    /// The condition failed, and `--accept` overrode it.
    pub accepted: bool,
}

/// One step of the plan; groups and includes are flattened into the path.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedStep {
    /// Identifies the step, for example `grow[etcd-2]/joined/add`.
    pub path: String,
    pub title: Option<String>,
    pub risk: Risk,
    pub calls: Vec<PlannedCall>,
    /// The maximum number of parallel calls; `None`: all.
    pub at_once: Option<u32>,
    /// How long to wait for the action to take effect, and for its `expect` conditions.
    pub within: Option<Span>,
    pub timeout: Option<Span>,
    pub hold: Option<HoldRole>,
    pub allow: Vec<Allow>,
    /// Describes an allowed loss of quorum during or after this step, which the operator must confirm.
    pub outage: Option<String>,
    /// Advice to show if the step fails and the cause cannot be fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub if_stuck: Option<String>,
    /// The model before this step, for steps that change something.
    pub model_before: Option<Model>,
    pub model_after: Option<Model>,
}

/// One call of a step: on one host, or on the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PlannedCall {
    pub host: Option<String>,
    pub action: PlannedAction,
    /// A description for the operator.
    pub describe: String,
    /// The member on the host is down during the call.
    pub takes_member_down: bool,
    /// What a destructive call loses.
    pub loses: Option<String>,
    pub guard: Vec<Invocation>,
    pub done_when: Vec<Invocation>,
    pub expect: Vec<Invocation>,
}

/// A call, with its step.
pub type StepCall<'p> = (&'p PlannedStep, &'p PlannedCall);

/// Marks a step that acquires or releases a hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HoldRole {
    /// `hold` is the path of the group.
    #[serde(rename = "take")]
    Acquire {
        hold: String,
        #[serde(rename = "give_back")]
        release_when: ReleaseWhen,
    },
    #[serde(rename = "give")]
    Release {
        hold: String,
        #[serde(rename = "give_back")]
        release_when: ReleaseWhen,
    },
}

/// The indexes of the steps that acquire and release a hold.
#[derive(Clone, Copy, Debug)]
pub struct Hold {
    pub acquire: usize,
    pub release: usize,
    pub release_when: ReleaseWhen,
}

impl Plan {
    /// Clears `loses` for each stop whose etcd is running again at the end of the plan.
    #[must_use]
    pub(super) fn without_temporary_losses(mut self) -> Self {
        let final_model = self.steps.iter().rev().find_map(|step| step.model_after.as_ref());
        let stopped_at_end = final_model.map_or_default(|model| model.stopped.clone());

        for call in self.steps.iter_mut().flat_map(|step| &mut step.calls) {
            let stays_stopped = call.host.as_ref().is_some_and(|host| stopped_at_end.contains(host));
            if call.effects().stops_etcd() && !stays_stopped {
                call.loses = None;
            }
        }
        self
    }

    /// The holds in release order, innermost first.
    pub fn holds(&self) -> impl Iterator<Item = Hold> {
        self.steps.iter().enumerate().filter_map(|(release, step)| {
            let Some(HoldRole::Release { hold, release_when }) = &step.hold else {
                return None;
            };
            let acquire = self.steps[..release].iter().position(|step| step.acquires_hold(hold))?;
            Some(Hold { acquire, release, release_when: *release_when })
        })
    }

    /// SHA-256 of the plan, without the run's name and the measured values of its requirements (free bytes, clocks).
    /// The same command and parameters give the same hash on the same cluster.
    pub fn hash(&self) -> String {
        let mut plan = self.clone();
        for check in plan.requires.iter_mut().filter(|check| !check.accepted) {
            check.saw.clear();
        }

        let text = serde_json::to_string(&plan).unwrap_or_default().replace(self.run.as_str(), "RUN");
        crate::base::hash::sha256_hex(text.as_bytes())
    }

    /// All calls, each with its step, in order.
    pub fn calls(&self) -> impl Iterator<Item = StepCall<'_>> {
        self.steps.iter().flat_map(PlannedStep::with_calls)
    }

    /// Whether the effects of any call satisfy the test.
    pub fn has_effect(&self, test: impl Fn(&Effects) -> bool) -> bool {
        self.calls().any(|(_, call)| test(call.effects()))
    }

    pub fn changes_anything(&self) -> bool {
        self.steps.iter().any(|step| step.risk > Risk::ReadOnly)
    }

    /// Whether the plan changes the cluster or a host, and therefore excludes other runs. A plan that only writes to
    /// the backup store takes no lock, so that a failed nightly backup blocks nothing.
    pub fn locks_hosts(&self) -> bool {
        let changes = self.steps.iter().filter(|step| step.risk > Risk::ReadOnly);
        changes.flat_map(|step| &step.calls).any(|call| !call.effects().is_confined_to_backup_store())
    }

    /// The context of a call that has not been made yet.
    pub fn context<'p>(&'p self, step: &'p PlannedStep, call: &PlannedCall) -> StepContext<'p> {
        StepContext {
            cluster: &self.cluster,
            host: call.host.as_deref().and_then(|name| self.cluster.host(name)),
            run: &self.run,
            step: &step.path,
            dead_hosts: &self.dead,
            timeout: step.timeout.unwrap_or(CALL_TIMEOUT),
            attempts: 0,
            last_attempt: 0,
        }
    }

    /// Replaces member IDs with the names that the members had during planning.
    pub fn replace_member_ids(&self, text: &str) -> String {
        member_lookup::replace_ids_with_names(&self.baseline.model.members, text)
    }

    /// The hosts that steps run on, in name order: the order in which locks are tried.
    pub fn hosts(&self) -> Vec<&str> {
        let mut hosts: Vec<&str> =
            self.steps.iter().flat_map(|step| &step.calls).filter_map(|call| call.host.as_deref()).collect();
        hosts.sort_unstable();
        hosts.dedup();
        hosts
    }
}

impl PlannedCall {
    pub fn effects(&self) -> &Effects {
        self.action.effects()
    }

    /// The conditions that are checked before and after the call.
    pub fn list_conditions(&self) -> impl Iterator<Item = &Invocation> {
        self.done_when.iter().chain(&self.guard).chain(&self.expect)
    }

    pub fn starts_member(&self) -> bool {
        self.effects().starts_member()
    }
}

impl PlannedStep {
    /// Whether the effects of any call satisfy the test.
    pub fn has_effect(&self, test: impl Fn(&Effects) -> bool) -> bool {
        self.calls.iter().any(|call| test(call.effects()))
    }

    /// False for a read-only step, which has no model.
    pub(super) fn has_quorum_before(&self) -> bool {
        self.model_before.as_ref().is_some_and(Model::has_quorum)
    }

    fn acquires_hold(&self, group: &str) -> bool {
        matches!(&self.hold, Some(HoldRole::Acquire { hold, .. }) if hold == group)
    }

    pub fn releases_hold(&self) -> bool {
        matches!(self.hold, Some(HoldRole::Release { .. }))
    }

    /// The calls, each together with this step.
    pub fn with_calls(&self) -> impl Iterator<Item = StepCall<'_>> {
        self.calls.iter().map(move |call| (self, call))
    }
}

/// The time limit of a call if its step has none.
pub const CALL_TIMEOUT: Span = Span(std::time::Duration::from_secs(30));
