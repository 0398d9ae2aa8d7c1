//! The actions `config.freeze` and `config.thaw`, which pause and resume configuration management.
//!
//! A freeze set by another tool is preserved. A freeze never expires, because an agent that resumes too early could
//! start a stopped or fenced etcd.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::host::FreezeCommands;
use crate::op::host::Command;
use crate::op::{self, Call, Observations};
use crate::step::effects::DependentEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Invocation, Output, Probe, ReleaseWhen, StepContext, not_yet, observation,
    unknown,
};

/// The note of a plan for hosts without `freeze` commands.
pub const NOT_CONFIGURED: &str =
    "configuration management is left alone: the inventory has no `freeze` commands for it";

/// Freezes configuration management with the inventory's `freeze` command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ConfigFreeze {
    /// The expected duration. The freeze ends when the steps inside succeed. If it lasts longer, the host reports it
    /// hourly but does not end it.
    pub at_most: Option<Span>,
}

pub const CONFIG_FREEZE: ActionKind = ActionKind::on_hosts::<ConfigFreeze>("config.freeze")
    .holdable()
    .with_outputs(&[Output::bool("frozen", "The host is frozen now.")]);

/// Thaws configuration management, unless it was already frozen before the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigThaw {}

pub const CONFIG_THAW: ActionKind = ActionKind::on_hosts::<ConfigThaw>("config.thaw")
    .with_outputs(&[Output::bool("frozen", "The host is still frozen.")]);

/// The maximum time in seconds to wait for the end of an agent's run.
const AGENT_RUN_TIMEOUT_SECS: u64 = 15 * 60;

fn freeze_commands<'a>(context: &StepContext<'a>) -> Option<&'a FreezeCommands> {
    context.host.and_then(|host| host.freeze.as_ref())
}

fn describe_action(context: &StepContext<'_>, verb: &str, more: &str) -> String {
    if freeze_commands(context).is_none() {
        return format!("{verb} configuration management (skipped: no `freeze` commands in the inventory)");
    }
    format!("{verb} configuration management{more}")
}

/// The state of configuration management on the host.
struct FreezeState {
    /// `None` if there is no `check` command or it failed.
    frozen: Option<bool>,
    /// Our last call on this host has succeeded.
    succeeded: bool,
    /// A run of the agent is active.
    busy: bool,
    /// The error of a failed query.
    error: Option<String>,
}

/// If `waits` is set, also checks whether the agent is running.
fn read_freeze_state(context: &StepContext<'_>, observations: &Observations, waits: bool) -> FreezeState {
    let host = context.host_name();
    let freeze = freeze_commands(context);
    let frozen =
        freeze.and_then(|freeze| freeze.check.as_ref()).map(|_| observations.query_host(host, op::FreezeCheck));
    let busy = freeze.filter(|_| waits).and_then(FreezeCommands::busy_command);
    let busy = busy
        .map(|busy| observations.query_host(host, op::RunQuery { command: Command::Script(busy), become_root: true }));
    let last = freeze.and_then(|_| observation::last_call(context, observations));
    let error = last.and_then(Result::err).or(busy.and_then(Result::err)).or(frozen.and_then(Result::err));
    FreezeState {
        frozen: frozen.and_then(Result::ok).copied(),
        succeeded: last.is_some() && observation::last_call_succeeded(context, observations),
        busy: matches!(busy, Some(Ok(ran)) if ran.code == 0),
        error: error.map(ToString::to_string),
    }
}

fn probe(context: &StepContext<'_>, observations: &Observations, want_frozen: bool) -> Probe {
    if freeze_commands(context).is_none() {
        return Ok(json!({ "frozen": false }));
    }
    let found = read_freeze_state(context, observations, want_frozen);
    let at_end = match (found.frozen, found.error) {
        (Some(frozen), _) if frozen == want_frozen => Some(frozen),
        // Another tool has frozen the host before this run: the freeze stays.
        (Some(true), _) if found.succeeded => Some(true),
        (None, None) if found.succeeded => Some(want_frozen),
        (None, Some(reason)) => return unknown(reason),
        _ => None,
    };
    match at_end {
        None if want_frozen => not_yet("not frozen"),
        None => not_yet("still frozen"),
        Some(true) if want_frozen && found.busy => {
            not_yet("frozen; a run of configuration management has not ended yet")
        }
        Some(frozen) => Ok(json!({ "frozen": frozen })),
    }
}

impl Action for ConfigFreeze {
    fn effects(&self) -> Effects {
        DependentEffect::Freezes { at_most: self.at_most }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("freeze configuration management")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let limit = self.at_most.map_or_default(|span| format!(", for at most {span}"));
        let waits = freeze_commands(context).is_some_and(|freeze| freeze.busy_command().is_some());
        let waits = if waits { ", and wait for its current run to finish" } else { "" };
        describe_action(context, "freeze", &format!("{limit}{waits}"))
    }

    fn skip_reason(&self, context: &StepContext<'_>) -> Option<&'static str> {
        freeze_commands(context).is_none().then_some(NOT_CONFIGURED)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        probe(context, observations, true)
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        // If the host is frozen already, the step only waits for the end of the agent's run.
        let now = read_freeze_state(context, observations, true);
        let frozen = now.frozen.unwrap_or(now.succeeded);
        (!frozen).then(|| observation::host_call(context, op::Freeze { warn_after: self.at_most }))
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        vec![observation::host_call(context, op::Freeze { warn_after: self.at_most })]
    }

    fn release_action(&self) -> Option<(ReleaseWhen, Invocation)> {
        let thaw = Invocation { name: "config.thaw".to_owned(), with: json!({}) };
        Some((ReleaseWhen::OnSuccess, thaw))
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(AGENT_RUN_TIMEOUT_SECS)
    }
}

impl Action for ConfigThaw {
    fn effects(&self) -> Effects {
        DependentEffect::Thaws.into()
    }

    fn brief(&self) -> Brief {
        Brief::Minor("thaw configuration management")
    }

    fn skip_reason(&self, context: &StepContext<'_>) -> Option<&'static str> {
        ConfigFreeze { at_most: None }.skip_reason(context)
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        describe_action(context, "thaw", ", unless it was frozen before")
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        probe(context, observations, false)
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        Some(observation::host_call(context, op::Thaw))
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
