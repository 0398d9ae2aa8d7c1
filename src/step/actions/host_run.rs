//! The action `host.run`. The host stores the command's status and output under a tag, so they can be read later.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::secret::{SecretSource, is_variable_name};
use crate::cluster::model::Model;
use crate::op::host::{Command, DetachedState, RunOutput};
use crate::op::{self, Call, Observations};
use crate::step::effects::{OpaqueEffect, ServiceEffect};
use crate::step::{
    Action, ActionKind, Effects, Output, Probe, Risk, StepContext, conflict, not_yet, observation, unknown,
};

/// Runs a command on the host. Declare its risk, whether it is repeatable, and its effect on the member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HostRun {
    /// The command and its arguments, without shell expansion.
    #[serde(default)]
    pub argv: Vec<String>,
    /// A shell script, instead of `argv`. Insert values with `${{ value | quote }}`.
    #[serde(default)]
    pub script: Option<String>,
    /// Environment variables that are set from `secret` parameters. They never appear in a plan, record or command
    /// line.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, SecretValue>")]
    pub secrets: BTreeMap<String, String>,
    /// Run as root (default). With `false`, run as the SSH user.
    #[serde(default = "crate::step::default_true", rename = "become")]
    pub as_root: bool,
    /// Set `look` for a read-only command. It is run again whenever its output is needed.
    #[serde(default = "default_risk")]
    pub risk: Risk,
    /// The command is safe to run twice.
    #[serde(default)]
    pub repeatable: bool,
    /// Set `member_down` if the command can stop or restart etcd, so that quorum is checked. The plan warns if a
    /// command that makes changes runs on a voter without this parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub affects: Option<Affects>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<HostRun>("host.run").with_outputs(OUTPUT);

pub(super) const OUTPUT: &[Output] = &[
    Output::number("code", "The exit status."),
    Output::text("stdout", "Standard output, without trailing whitespace."),
    Output::text("stderr", "Standard error, without trailing whitespace."),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Affects {
    None,
    /// The member goes down while it runs.
    MemberDown,
}

/// The schema's description of a secret: only a parameter of that type provides one.
#[derive(schemars::JsonSchema)]
#[schemars(transparent, extend("format" = "secret"))]
#[expect(dead_code, reason = "only its schema is used")]
pub struct SecretValue(String);

/// Lists the source of each secret variable, without its value.
pub fn describe_secrets(secrets: &BTreeMap<String, String>) -> String {
    if secrets.is_empty() {
        return String::new();
    }
    let each = secrets.iter().map(|(name, source)| format!("${name} from {source}"));
    format!(" (with {})", each.collect::<Vec<_>>().join(", "))
}

/// Checks the names of the variables, and the sources of their values.
pub(super) fn check_secrets(secrets: &BTreeMap<String, String>) -> Result<(), String> {
    match secrets.iter().find(|(name, from)| !is_variable_name(name) || from.parse::<SecretSource>().is_err()) {
        Some((name, _)) if !is_variable_name(name) => {
            Err(format!("`{name}` cannot name a variable: only letters, digits and _"))
        }
        Some((name, _)) => {
            Err(format!("`{name}` gets no secret: write `${{{{ NAME }}}}` with a parameter of the type `secret`"))
        }
        None => Ok(()),
    }
}

pub(super) fn default_risk() -> Risk {
    Risk::Change
}

/// The command of an action or condition with these parameters.
pub fn build_command(script: Option<&String>, argv: &[String], secrets: &BTreeMap<String, String>) -> Command {
    let command = script.map_or_else(|| Command::Argv(argv.to_vec()), |script| Command::Script(script.clone()));
    command.with_secrets(secrets)
}

/// The same command, for display.
pub fn script_text(script: Option<&String>, argv: &[String]) -> String {
    script.map_or_else(|| crate::base::quote::join(argv), |script| script.trim().to_owned())
}

impl HostRun {
    fn command(&self) -> Command {
        build_command(self.script.as_ref(), &self.argv, &self.secrets)
    }
}

pub(super) fn output(ran: &RunOutput) -> Value {
    json!({ "code": ran.code, "stdout": ran.stdout.trim_end(), "stderr": ran.stderr.trim_end() })
}

impl Action for HostRun {
    fn effects(&self) -> Effects {
        Effects {
            service: (self.affects == Some(Affects::MemberDown)).then_some(ServiceEffect::MayStop),
            opaque: Some(OpaqueEffect::Script {
                text: script_text(self.script.as_ref(), &self.argv),
                declares_downtime: self.affects.is_some(),
            }),
            ..Effects::NONE
        }
    }

    fn risk(&self) -> Risk {
        self.risk
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("run: {}{}", script_text(self.script.as_ref(), &self.argv), describe_secrets(&self.secrets))
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        check_secrets(&self.secrets)?;
        if self.script.is_some() == self.argv.is_empty() {
            return Ok(());
        }
        Err("host.run needs exactly one of `argv` and `script`".to_owned())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        if self.risk == Risk::ReadOnly {
            let ran = observations
                .query_host(context.host_name(), op::RunQuery { command: self.command(), become_root: self.as_root })?;
            return if ran.code == 0 { Ok(output(ran)) } else { conflict(ran.failure_message()) };
        }
        match observation::last_call(context, observations) {
            None => not_yet("not run yet"),
            Some(state) => self.probe_detached(state?),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        (self.risk > Risk::ReadOnly)
            .then(|| observation::host_call(context, op::Run { command: self.command(), become_root: self.as_root }))
    }

    fn is_repeatable(&self) -> bool {
        self.repeatable
    }
}

impl HostRun {
    fn probe_detached(&self, state: &DetachedState) -> Probe {
        match state {
            DetachedState::Ended(ran) if ran.code == 0 => Ok(output(ran)),
            DetachedState::Ended(ran) => not_yet(ran.failure_message()),
            DetachedState::Absent => not_yet("it was never started"),
            DetachedState::Running { seconds } => unknown(format!("running for {seconds} s")),
            DetachedState::Vanished if self.repeatable => not_yet("the command was interrupted"),
            DetachedState::Vanished => unknown("the command was interrupted and may be partly done"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::{HostResponse, Observation};
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, with_context};

    fn parsed(with: Value) -> HostRun {
        serde_json::from_value(with).unwrap()
    }

    #[test]
    fn risk_defaults_to_change() {
        assert_eq!(parsed(json!({ "argv": ["true"] })).risk(), Risk::Change);
        let query = parsed(json!({ "script": "cat /proc/uptime", "risk": "look" }));
        with_context(|context| assert_eq!((query.queries(context).len(), query.call_with(context, &[])), (1, None)));
        assert!(serde_json::from_value::<HostRun>(json!({ "argv": ["x"], "sudo": true })).is_err());
    }

    #[test]
    fn the_reason_of_a_failure_is_reported_with_the_last_line() {
        let stderr =
            "tar: /backups/a.tar: Cannot open: No such file or directory\ntar: Error is not recoverable: exiting now\n";
        let ran = RunOutput { code: 2, stdout: "begins\n".to_owned(), stderr: stderr.to_owned() };
        crate::step::membership::tests::with_context(|context| {
            let observations = [Observation::Host(HostResponse::CommandOutput(ran.clone()))];
            let Err(NotDone::Conflict(reason)) =
                parsed(json!({ "argv": ["x"], "risk": "look" })).probe_with(context, None, &observations)
            else {
                panic!()
            };
            assert_eq!(reason, format!("the command exited with status 2:\nbegins\n{}", stderr.trim_end()));
        });
    }

    #[test]
    fn interrupted_command_is_retried_only_if_repeatable() {
        let once = parsed(json!({ "argv": ["x"] }));
        assert!(matches!(once.probe_detached(&DetachedState::Vanished), Err(NotDone::Unknown(_))));
        let again = parsed(json!({ "argv": ["x"], "repeatable": true }));
        assert!(matches!(again.probe_detached(&DetachedState::Vanished), Err(NotDone::NotYet(_))));
    }
}
