//! The building blocks of runbooks. An action is what a step does, and a condition is what must hold. Both are pure: they
//! decide what to query, what the replies mean and which call to make, but never contact a host or etcd.
//!
//! This file defines `Action`. `actions` and `checks` hold the steps that do not belong to one procedure.

pub mod actions;
pub mod api_server;
pub mod briefing;
pub mod checks;
pub mod condition;
pub mod deferred;
pub mod described;
pub mod effects;
pub mod explain;
mod fact;
pub mod kind;
pub mod log_level;
pub mod majority;
pub mod membership;
pub mod observation;
mod output;
pub mod peer_faults;
pub mod peer_links;
pub mod put_back;
pub mod sides;
pub mod snapshot_restore;
pub mod supplied;

use serde_json::Value;

use crate::backup_list::Upcoming;
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member_lookup::Ambiguous;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberState, Observed};
use crate::host::service::ServiceState;
use crate::op::{Call, CallError, CallTarget, Observations, Reply};

pub use deferred::Deferred;
pub use effects::Effects;
pub use fact::Fact;
pub use kind::ActionKind;
use majority::DataRisk;
pub use output::{Output, OutputDeclaration, OutputType, SUMMARY_KEY};

/// The possible effect of a step on the cluster.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum Risk {
    #[serde(rename = "look")]
    ReadOnly,
    Change,
    /// May lose data, quorum or a member. Requires a separate confirmation.
    Destroy,
}

/// The context of an action or condition, in addition to its parameters.
#[derive(Clone, Copy, Debug)]
pub struct StepContext<'a> {
    pub cluster: &'a ClusterConfig,
    /// `None`: a step on the cluster as a whole.
    pub host: Option<&'a Host>,
    pub run: &'a RunId,
    /// The path of the step, with the names of its parents.
    pub step: &'a str,
    /// Hosts that the operator declared dead.
    pub dead_hosts: &'a [String],
    /// The timeout of each call.
    pub timeout: Span,
    /// The number of calls started for this step and host since its hold was last released.
    pub attempts: u32,
    /// The run-wide sequence number of the last call, which identifies it on the host.
    pub last_attempt: u32,
}

impl StepContext<'_> {
    /// The name of the step's host, or "" for a step on the whole cluster. `runbooks check` refuses such a step if its action needs a host.
    pub fn host_name(&self) -> &str {
        self.host.map_or("", |host| host.name.as_str())
    }

    /// The path of `name` in this run's directory on the host.
    pub fn run_file_path(&self, name: &str) -> Option<String> {
        Some(format!("{}/{}/files/{name}", self.host?.state_root(), self.run))
    }

    /// A call with the step's timeout.
    pub fn call(&self, to: CallTarget) -> Call {
        let timeout = self.timeout;
        Call { to, timeout }
    }
}

/// The result of a probe: the output if the goal is reached, or else why it is not.
pub type Probe = Result<Value, NotDone>;

/// Why the goal of an action is not reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotDone {
    /// The call can be made. Describes the present state.
    NotYet(String),
    /// The call must not be made, for this reason.
    Conflict(String),
    /// Like `Conflict`, but the host is not at fault, so a recovery does not avoid it.
    Interference(String),
    /// Like `Conflict`, with advice.
    Refused { reason: String, hint: Hint },
    /// The state is unknown, for this reason.
    Unknown(String),
}

/// A failed query leaves the state unknown.
impl From<String> for NotDone {
    fn from(reason: String) -> Self {
        Self::Unknown(reason)
    }
}

impl From<&CallError> for NotDone {
    fn from(error: &CallError) -> Self {
        Self::Unknown(error.to_string())
    }
}

/// Nothing is changed if it is not clear which member is meant.
impl From<Ambiguous> for NotDone {
    fn from(ambiguous: Ambiguous) -> Self {
        Self::Conflict(ambiguous.to_string())
    }
}

/// Why an action cannot be applied to the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Infeasible {
    pub reason: String,
    /// `None` selects the planner's default hint.
    pub hint: Option<Hint>,
}

impl From<String> for Infeasible {
    fn from(reason: String) -> Self {
        Self { reason, hint: None }
    }
}

pub(crate) fn not_yet(state: impl Into<String>) -> Probe {
    Err(NotDone::NotYet(state.into()))
}

pub(crate) fn conflict(reason: impl Into<String>) -> Probe {
    Err(NotDone::Conflict(reason.into()))
}

pub(crate) fn unknown(reason: impl Into<String>) -> Probe {
    Err(NotDone::Unknown(reason.into()))
}

/// The hint for a failure that `resume` cannot fix. A hint that begins by abandoning the run replaces the usual advice to
/// resume.
pub(crate) fn start_over_hint(run: &RunId) -> Hint {
    Hint::when("this run cannot continue, so abandon it", etcdops("runs abandon").arg(run))
}

/// A serde default.
pub(crate) fn default_true() -> bool {
    true
}

/// When a hold is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReleaseWhen {
    /// Even after a failure. Used for temporary stops and one-shot overrides.
    Always,
    /// Only after all steps inside have succeeded: freeze, fence.
    OnSuccess,
}

/// The result of [`Action::resolve_deletions`].
pub struct NamedDeletions {
    /// The parameters that replace those from the runbook.
    pub with: Value,
    /// Notes for the plan.
    pub notes: Vec<String>,
}

/// How the short plan names a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Brief {
    /// By the title of its step, or else by its description.
    Title,
    /// By its description, because a title would be about a whole group or would hide names.
    Description,
    Text(String),
    /// It only prepares, checks or reverts another step, and is shown only if there are no other changes.
    Minor(&'static str),
}

impl Brief {
    pub(crate) fn text(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

/// What a step does, with all parameters.
pub trait Action: Send + Sync {
    /// Everything that the action changes. Guards, promises and summaries are derived from this.
    fn effects(&self) -> Effects;
    /// Read-only and destructive actions must override this.
    fn risk(&self) -> Risk {
        Risk::Change
    }
    /// The planned change in one line, shown next to the host's name.
    fn describe(&self, context: &StepContext<'_>) -> String;
    /// The change in a few words, for a plan without phases.
    fn brief(&self) -> Brief {
        Brief::Title
    }
    /// Describes what a `Risk::Destroy` action will lose, for the confirmation prompt.
    fn describe_loss(&self, _context: &StepContext<'_>) -> Option<String> {
        None
    }
    /// Why the inventory makes this action a no-op, regardless of host state. The plan omits such a hold and shows the
    /// reason once.
    fn skip_reason(&self, _context: &StepContext<'_>) -> Option<&'static str> {
        None
    }
    /// Why this hold is unnecessary given the service's state. It is then neither applied nor reverted on that host.
    fn hold_skip_reason(&self, _service: &ServiceState) -> Option<&'static str> {
        None
    }
    /// A note about later consequences for this cluster, shown once in the plan.
    fn plan_note(&self, _model: &Model) -> Option<String> {
        None
    }
    /// A side effect on the step's host that the plan must show.
    fn plan_warning(&self, _context: &StepContext<'_>, _observations: &Observations) -> Option<String> {
        None
    }
    /// For an action that deletes backups: its parameters with the names of these backups, so that the plan shows them and the run deletes
    /// no others.
    fn resolve_deletions(
        &self,
        _context: &StepContext<'_>,
        _upcoming: &Upcoming,
        _observations: &Observations,
    ) -> Option<NamedDeletions> {
        None
    }
    /// Runs before [`Self::apply_to_model`], for an action that has advice if it rejects the plan.
    fn check_model(&self, _context: &StepContext<'_>, _model: &Model) -> Result<(), Infeasible> {
        Ok(())
    }

    /// Simulates the action during planning. An error rejects the plan.
    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        Ok(())
    }
    /// Refuses a change that could lose data while the members' data is in doubt. Every plan checks this, whatever its runbook requires.
    fn check_majority(
        &self,
        _context: &StepContext<'_>,
        _model: &Model,
        _observations: &Observations,
    ) -> Result<(), DataRisk> {
        Ok(())
    }
    /// Checks whether the goal is already reached. Like `capture_before` and `next_call`, it makes all queries through
    /// `observations`. `before` is the result of `capture_before`, once a call has been started.
    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe;
    /// Data to record before the first call, which the probe needs later to recognize its effect (such as an InvocationID).
    fn capture_before(&self, _context: &StepContext<'_>, _observations: &Observations) -> Value {
        Value::Null
    }
    /// Returns the next call, or `None` to only probe again. The probe runs after each call. A different call may
    /// follow (stop, then fence), but the same call is not repeated. A query that has failed may be ignored here and in
    /// `capture_before` if the probe makes it too, because the step then never gets this far.
    fn next_call(&self, _context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        None
    }
    /// A cheaper probe for the wait after a successful call. It agrees with `probe`, but returns only that the action is
    /// done or still in progress. In any other state it returns `None`, and `probe` takes over.
    fn quick_probe(
        &self,
        _context: &StepContext<'_>,
        _before: Option<&Value>,
        _observations: &Observations,
    ) -> Option<Probe> {
        None
    }
    /// The host has accepted an earlier call and is still completing it. Meanwhile only the probe is repeated: no call is made, and an error
    /// that the earlier call reported does not fail the step.
    fn is_in_progress(&self, _context: &StepContext<'_>, _observations: &Observations) -> bool {
        false
    }
    /// The calls that `--manual` prints. No observations are available.
    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.next_call(context, &Observations::default()).into_iter().collect()
    }
    /// The action that reverts this one at the end of a hold.
    fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
        None
    }
    /// Derives the output from a successful reply, for actions whose effect cannot be queried.
    fn output_from_reply(&self, _reply: &Reply) -> Option<Value> {
        None
    }
    /// Whether a query can verify the effect, in which case a reply alone does not count as success.
    fn has_observable_effect(&self, _context: &StepContext<'_>) -> bool {
        false
    }
    /// The call may be repeated without harm if its outcome is unknown.
    fn is_repeatable(&self) -> bool {
        false
    }
    /// Whether its calls to this cluster need etcd's root role if authentication is enabled.
    fn needs_root_role(&self, _observed: &Observed) -> bool {
        false
    }
    /// The members whose own client port the action needs. A plan is refused if one of them is unreachable.
    fn required_members<'o>(&self, _observed: &'o Observed) -> Vec<&'o MemberState> {
        Vec::new()
    }
    /// Whether the action can continue after any member fails, as long as there is quorum.
    fn needs_only_quorum(&self) -> bool {
        false
    }

    /// Whether it only saves or checks data that is already copied, so that it runs however the cluster has changed since the plan.
    fn ignores_cluster_state(&self) -> bool {
        false
    }
    /// How long a call with an unknown outcome may still take effect, for example as a pending Raft proposal.
    fn settle_time(&self) -> Span {
        Span::seconds(0)
    }
    /// Whether the error is temporary, so that a retry can succeed ("unhealthy cluster" within 5 s of a restart).
    fn is_temporary(&self, _error: &CallError) -> bool {
        false
    }
    /// Describes what a failed call left behind and the command that removes it. The observations are from the probe
    /// after the call.
    fn describe_leftovers(
        &self,
        _context: &StepContext<'_>,
        _error: &CallError,
        _observations: &Observations,
    ) -> Option<Hint> {
        None
    }
    /// A command to suggest if the probe cannot determine the state. `None` selects the default hint.
    fn unknown_state_hint(&self, _observations: &Observations) -> Option<Hint> {
        None
    }
    /// For a temporary error caused by a recent member start, how long after that start it clears.
    fn retry_delay_after_start(&self, _error: &CallError) -> Option<Span> {
        None
    }
    /// The default time to wait after the call until the probe reports success.
    fn default_timeout(&self) -> Span {
        Span::seconds(60)
    }
}

/// An action or condition by name, with its parameters as JSON, as in plans and journals.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Invocation {
    pub name: String,
    pub with: Value,
}
