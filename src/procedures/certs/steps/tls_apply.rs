//! The action `tls.apply`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::duration::Span;
use crate::base::hint::Hint;
use crate::op::{Call, CallError, Observations};
use crate::procedures::settings::steps::settings_apply::SettingsApply;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, StepContext};

/// Like `settings.apply`, for the URLs and TLS files that it refuses. Take the settings from `tls.compare`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsApply {
    /// The settings to set, as `NAME=VALUE`.
    pub set: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<TlsApply>("tls.apply");

impl TlsApply {
    fn as_settings(&self) -> SettingsApply {
        SettingsApply::structural(self.set.clone())
    }
}

impl Action for TlsApply {
    fn effects(&self) -> Effects {
        self.as_settings().effects()
    }

    fn brief(&self) -> Brief {
        self.as_settings().brief()
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        self.as_settings().describe(context)
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        self.as_settings().probe(context, before, observations)
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        self.as_settings().next_call(context, observations)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        self.as_settings().manual_calls(context)
    }

    fn describe_leftovers(
        &self,
        context: &StepContext<'_>,
        error: &CallError,
        observations: &Observations,
    ) -> Option<Hint> {
        self.as_settings().describe_leftovers(context, error, observations)
    }

    fn default_timeout(&self) -> Span {
        self.as_settings().default_timeout()
    }
}
