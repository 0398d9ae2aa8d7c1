//! The building blocks of runbooks. An action is what a step does, and a condition is what must hold. Both are pure: they
//! decide what to query, what the replies mean and which call to make, but never contact a host or etcd.
//!
//! This file defines `Action`. `actions` and `checks` hold the steps that do not belong to one procedure.

pub mod actions;
pub mod api_server;
pub mod checks;
pub mod condition;
pub mod deferred;
pub mod explain;
pub mod kind;
pub mod log_level;
pub mod majority;
pub mod membership;
pub mod observation;
mod output;
pub mod peer_links;
pub mod restoring;
pub mod sides;

use serde_json::Value;

use crate::base::duration::Span;
use crate::base::id::RunId;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member_lookup::Ambiguous;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::etcd_files::shelf::Upcoming;
use crate::host::service::ServiceSeen;
use crate::op::{Call, CallError, Observations, Reply, To};

pub use deferred::Deferred;
pub use kind::ActionKind;
use majority::DataRisk;
pub use output::{Output, OutputType, SAYS};

/// The possible effect of a step on the cluster.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    Look,
    Change,
    /// Data, quorum or a member is at stake: asked on its own.
    Destroy,
}

/// The context of an action or condition, in addition to its parameters.
#[derive(Clone, Copy, Debug)]
pub struct Site<'a> {
    pub cluster: &'a ClusterConfig,
    /// `None`: a step on the cluster as a whole.
    pub host: Option<&'a Host>,
    pub run: &'a RunId,
    /// The path of the step, with the names of its parents.
    pub step: &'a str,
    /// Hosts that the operator declared dead.
    pub dead: &'a [String],
    /// The timeout of each call.
    pub timeout: Span,
    /// The number of calls started for this step and host since its hold was last released.
    pub attempts: u32,
    /// The number of the last call within the whole run, by which it is found on its host.
    pub last_attempt: u32,
}

impl Site<'_> {
    /// The name of the step's host, or "" for a step on the whole cluster. `runbooks check` refuses such a step if its action needs a host.
    pub fn host_name(&self) -> &str {
        self.host.map_or("", |host| host.name.as_str())
    }

    /// A file of this name in the run's own folder on the host.
    pub fn own_file(&self, name: &str) -> Option<String> {
        Some(format!("{}/{}/files/{name}", self.host?.state_root(), self.run))
    }

    /// A call with the step's timeout.
    pub fn call(&self, to: To) -> Call {
        let timeout = self.timeout;
        Call { to, timeout }
    }
}

/// The result of a probe: the output if the goal is reached, or else why it is not.
pub type Probe = Result<Value, Undone>;

/// Why the goal of an action is not reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Undone {
    /// The call can be made. Describes the present state.
    NotYet(String),
    /// The call must not be made, for this reason.
    Conflict(String),
    /// The state is unknown, for this reason.
    Unknown(String),
}

/// A failed look leaves the state unknown.
impl From<String> for Undone {
    fn from(why: String) -> Self {
        Self::Unknown(why)
    }
}

impl From<&CallError> for Undone {
    fn from(error: &CallError) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// Nothing is changed if it is not clear which member is meant.
impl From<Ambiguous> for Undone {
    fn from(twice: Ambiguous) -> Self {
        Self::Conflict(twice.to_string())
    }
}

pub(crate) fn not_yet(saw: impl Into<String>) -> Probe {
    Err(Undone::NotYet(saw.into()))
}

pub(crate) fn conflict(why: impl Into<String>) -> Probe {
    Err(Undone::Conflict(why.into()))
}

pub(crate) fn unknown(why: impl Into<String>) -> Probe {
    Err(Undone::Unknown(why.into()))
}

/// The default of parameters that are usually true.
pub(crate) fn yes() -> bool {
    true
}

/// When a hold is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReleaseWhen {
    /// Also after a failure: a service stopped for a copy, a one-shot override.
    Always,
    /// Only after all steps inside have succeeded: freeze, fence.
    OnSuccess,
}

/// The result of [`Action::name_deletions`].
pub struct NamedDeletions {
    /// The parameters that replace those from the runbook.
    pub with: Value,
    /// Notes for the plan.
    pub notes: Vec<String>,
}

/// What a step does, with all parameters.
pub trait Action: Send + Sync {
    /// Looks, and actions that may destroy something, say so.
    fn risk(&self) -> Risk {
        Risk::Change
    }
    /// The planned change in one line, shown next to the host's name.
    fn describe(&self, site: &Site<'_>) -> String;
    /// For `Risk::Destroy`: what will be lost, for the consent prompt.
    fn loses(&self, _site: &Site<'_>) -> Option<String> {
        None
    }
    /// Why the inventory leaves nothing to do here, whatever the state of the host. A plan omits such a hold and reports this once.
    fn nothing_to_do(&self, _site: &Site<'_>) -> Option<&'static str> {
        None
    }
    /// The reason why a hold has nothing to do on a host with this service: it changes nothing there, and reverts nothing afterwards.
    fn already_holds(&self, _service: &ServiceSeen) -> Option<&'static str> {
        None
    }
    /// A note about later consequences in such a cluster, shown once in the plan.
    fn remark(&self, _model: &Model) -> Option<String> {
        None
    }
    /// For an action that deletes backups: its parameters with the names of these backups, so that the plan shows them and the run deletes
    /// no others.
    fn name_deletions(&self, _site: &Site<'_>, _upcoming: &Upcoming, _seen: &Observations) -> Option<NamedDeletions> {
        None
    }
    /// The effect on the model; an error refuses the plan with its reason.
    fn effect(&self, _site: &Site<'_>, _model: &mut Model) -> Result<(), String> {
        Ok(())
    }
    /// Refuses a change that could lose data while the members' data is in doubt. Every plan checks this, whatever its runbook requires.
    fn check_majority(&self, _site: &Site<'_>, _model: &Model, _seen: &Observations) -> Result<(), DataRisk> {
        Ok(())
    }
    /// Whether the goal is already reached. It asks `seen` for all that it needs, and so do `before` and `call`.
    /// `before` is the value of `before()` from the first start of this call, if there was one.
    fn probe(&self, site: &Site<'_>, before: Option<&Value>, seen: &Observations) -> Probe;
    /// Data to record before the first call, which the probe needs later to recognize its effect (such as an InvocationID).
    fn before(&self, _site: &Site<'_>, _seen: &Observations) -> Value {
        Value::Null
    }
    /// The next call, from the latest observations. `None`: only look again, as all actions do that change nothing. After a call the probe
    /// runs again: another call may follow (stop, then fence), but the same one is not repeated.
    fn call(&self, _site: &Site<'_>, _seen: &Observations) -> Option<Call> {
        None
    }
    /// The host has accepted an earlier call and is still completing it. Meanwhile only the probe is repeated: no call is made, and an error
    /// that the earlier call reported does not fail the step.
    fn is_under_way(&self, _site: &Site<'_>, _seen: &Observations) -> bool {
        false
    }
    /// The calls for a person to make, without any observations: for `--manual`.
    fn by_hand(&self, site: &Site<'_>) -> Vec<Call> {
        self.call(site, &Observations::default()).into_iter().collect()
    }
    /// The action that reverts this one at the end of a hold.
    fn release(&self) -> Option<(ReleaseWhen, Named)> {
        None
    }
    /// The output, if this reply alone proves success, because no look can show the effect.
    fn output_from_reply(&self, _reply: &Reply) -> Option<Value> {
        None
    }
    /// A look shows the effect here, so that no reply proves success.
    fn is_checked(&self, _site: &Site<'_>) -> bool {
        false
    }
    /// The call may be repeated without harm if its outcome is unknown.
    fn repeatable(&self) -> bool {
        false
    }
    /// The member on the step's host goes down meanwhile: an implicit guard then protects the quorum.
    fn takes_member_down(&self) -> bool {
        false
    }
    /// Whether its calls to this cluster need etcd's root role if authentication is enabled.
    fn needs_root_role(&self, _observed: &Observed) -> bool {
        false
    }
    /// It needs the quorum, but no particular member: it continues when one fails.
    fn needs_only_quorum(&self) -> bool {
        false
    }

    /// Whether it only saves or checks data that is already copied, so that it runs however the cluster has changed since the plan.
    fn ignores_cluster_state(&self) -> bool {
        false
    }
    /// After a call with an unknown outcome: for how long it may still take effect (a proposal may be in raft), although the probe says "not
    /// yet".
    fn may_take_effect_for(&self) -> Span {
        Span::seconds(0)
    }
    /// Whether the error is temporary, so that a retry can succeed ("unhealthy cluster" within 5 s of a restart).
    fn is_temporary(&self, _error: &CallError) -> bool {
        false
    }
    /// What a failed call has left behind, and the command that removes it. `seen`: what the probe has asked for after the call.
    fn left_behind(&self, _site: &Site<'_>, _error: &CallError, _seen: &Observations) -> Option<String> {
        None
    }
    /// The command that helps if the probe cannot see the state. `None`: the general one.
    fn instead(&self, _seen: &Observations) -> Option<String> {
        None
    }
    /// How long after the last start of a member this temporary error ends, if it depends on that.
    fn passes_after_start(&self, _error: &CallError) -> Option<Span> {
        None
    }
    /// The default time to wait after the call until the probe reports success.
    fn patience(&self) -> Span {
        Span::seconds(60)
    }
}

/// An action or condition by name, with its parameters as JSON, as in plans and journals.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Named {
    pub name: String,
    pub with: Value,
}
