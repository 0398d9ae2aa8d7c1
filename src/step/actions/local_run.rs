//! The action `local.run`.
//!
//! A saved plan or a journal must never choose what runs on this machine. A runbook therefore writes the command
//! without expressions, and a stored call stays disabled until [`stored`] has rebuilt it from the local file.

pub mod literals;
pub mod stored;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use self::stored::StepSource;
use super::host_run::{OUTPUT, SecretValue, check_secrets, describe_secrets, output, script_text};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::base::sort::CollectMap;
use crate::cluster::model::Model;
use crate::op::local::LocalCommand;
use crate::op::{Call, CallTarget, Observations, Reply};
use crate::step::effects::OpaqueEffect;
use crate::step::{Action, ActionKind, Deferred, Effects, NotDone, Probe, Risk, StepContext, conflict, not_yet};

/// Runs a command on this machine, in the directory `/`. `resume` repeats an interrupted command, so it must be
/// idempotent. Only the values of `env` and `secrets` can contain expressions.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LocalRun {
    /// The command and its arguments, without shell expansion.
    #[serde(default)]
    pub argv: Vec<String>,
    /// A shell script, instead of `argv`.
    #[serde(default)]
    pub script: Option<String>,
    /// Environment variables, which pass values to the command.
    #[serde(default)]
    pub env: BTreeMap<String, Deferred<String>>,
    /// Environment variables that are set from `secret` parameters. They never appear in a plan, record or command
    /// line.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, SecretValue>")]
    pub secrets: BTreeMap<String, String>,
    /// Set `look` for a read-only command. It is run again whenever its output is needed.
    #[serde(default = "super::host_run::default_risk")]
    pub risk: Risk,
    /// Set by the catalogue.
    #[serde(default)]
    #[schemars(skip)]
    defined_in: Option<StepSource>,
    /// The variables whose values are written out in the runbook. Set by the catalogue.
    #[serde(default)]
    #[schemars(skip)]
    literal_env: Vec<String>,
    /// Why a stored call must not run.
    #[serde(default)]
    #[schemars(skip)]
    disabled: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<LocalRun>("local.run").with_outputs(OUTPUT);

pub fn is_local_run(action: &str) -> bool {
    action == KIND.name
}

impl LocalRun {
    /// A value that an earlier step provides is shown as a placeholder.
    fn build_command(&self) -> LocalCommand {
        let argv = match &self.script {
            Some(script) => vec!["sh".to_owned(), "-c".to_owned(), script.clone()],
            None => self.argv.clone(),
        };
        let env = self.env.iter().map(|(name, value)| (name.clone(), value.to_string())).collect_map();
        LocalCommand { argv, env, secrets: self.secrets.clone() }
    }

    fn has_all_values(&self) -> bool {
        self.env.values().all(|value| value.known().is_some())
    }

    fn describe_variables(&self) -> String {
        if self.env.is_empty() {
            return String::new();
        }

        // The description is stored too.
        let each = self.env.iter().map(|(name, value)| {
            if self.literal_env.contains(name) { name.clone() } else { format!("{name}={}", quote(&value.to_string())) }
        });
        format!(" (with {})", each.collect::<Vec<_>>().join(", "))
    }

    fn refuse_if_disabled(&self) -> Result<(), NotDone> {
        let Some(reason) = &self.disabled else { return Ok(()) };
        let hint = match &self.defined_in {
            Some(source) => Hint::after(
                Hint::repair("restore the step, then check it"),
                etcdops("runbooks check").arg(&source.runbook),
            ),
            None => Hint::when("list the runbooks on this machine", etcdops("runbooks list")),
        };
        Err(NotDone::Refused { reason: format!("cannot run the local command: {reason}"), hint })
    }
}

impl Action for LocalRun {
    fn effects(&self) -> Effects {
        OpaqueEffect::LocalCommand { text: script_text(self.script.as_ref(), &self.argv) }.into()
    }

    fn risk(&self) -> Risk {
        self.risk
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        let script = script_text(self.script.as_ref(), &self.argv);
        format!("run locally: {script}{}{}", self.describe_variables(), describe_secrets(&self.secrets))
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, _model: &mut Model) -> Result<(), String> {
        check_secrets(&self.secrets)?;
        if self.script.is_some() == self.argv.is_empty() {
            return Ok(());
        }
        Err("local.run needs exactly one of `argv` and `script`".to_owned())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        self.refuse_if_disabled()?;
        if self.risk > Risk::ReadOnly || !self.has_all_values() {
            return not_yet("not run yet");
        }

        match observations.local_command(self.build_command(), context.timeout) {
            Ok(ran) if ran.code == 0 => Ok(output(ran)),
            Ok(ran) => conflict(ran.failure_message()),
            // No connection is involved, so waiting would not help.
            Err(error) => conflict(error.to_string()),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        if self.disabled.is_some() || self.risk == Risk::ReadOnly {
            return None;
        }
        Some(context.call(CallTarget::Local { command: self.build_command(), change: true }))
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        match reply {
            Reply::CommandOutput(ran) if ran.code == 0 => Some(output(ran)),
            _ => None,
        }
    }

    fn is_repeatable(&self) -> bool {
        true
    }
}
