//! The condition `command`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::actions::host_run::{SecretValue, build_command, describe_secrets, script_text};
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, refuse_without_hint};

/// A read-only command on a host exits with the expected status and output.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CommandSucceeds {
    /// The host; default: the step's.
    #[serde(default)]
    pub on: Option<String>,
    /// The command and its arguments, without shell expansion.
    #[serde(default)]
    pub argv: Vec<String>,
    /// A shell script, instead of `argv`.
    #[serde(default)]
    pub script: Option<String>,
    /// Environment variables that are set from `secret` parameters.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, SecretValue>")]
    pub secrets: BTreeMap<String, String>,
    /// Run as root (default). With `false`, run as the SSH user.
    #[serde(default = "crate::step::default_true", rename = "become")]
    pub as_root: bool,
    /// The exit status (default 0).
    #[serde(default)]
    pub code: i32,
    /// The output contains this text.
    #[serde(default)]
    pub contains: Option<String>,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<CommandSucceeds>("command").defaults_to_step_host(HostParameter::One("on"));

impl CommandSucceeds {
    fn host<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        self.on.as_deref().unwrap_or_else(|| context.host_name())
    }
}

impl Condition for CommandSucceeds {
    fn script(&self) -> Option<String> {
        Some(script_text(self.script.as_ref(), &self.argv))
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let command = self.script.clone().unwrap_or_else(|| crate::base::quote::join(&self.argv));
        let with = self.contains.as_ref().map_or_default(|text| format!(" and says `{text}`"));
        format!(
            "`{}`{} on {} exits with status {}{with}",
            command.trim(),
            describe_secrets(&self.secrets),
            self.host(context),
            self.code
        )
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let command = build_command(self.script.as_ref(), &self.argv, &self.secrets);
        let ran = observations.query_host(self.host(context), op::RunQuery { command, become_root: self.as_root })?;
        let wanted = self.contains.as_ref();
        let found = wanted.is_none_or(|text| ran.stdout.contains(text.as_str()));
        let mut texts = [&ran.stdout, &ran.stderr].into_iter();
        let last = texts.find_map(|text| text.trim().lines().last());
        let last = last.map_or_default(|line| format!(": {line}"));
        let saw = format!("the command exited with status {}{last}", ran.code);
        if ran.code == self.code && found {
            return Ok(saw);
        }
        refuse_without_hint(saw)
    }
}
