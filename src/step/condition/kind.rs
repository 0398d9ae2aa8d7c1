//! How a condition is declared: its name and parameters.

use schemars::{JsonSchema, Schema};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::Condition;
use crate::step::kind::{description, parse_parameters};
use crate::step::supplied::build_schema;

/// The declaration of a condition that runbooks can use.
pub struct ConditionKind {
    pub name: &'static str,
    pub schema: fn() -> Schema,
    pub(crate) overridable: bool,
    pub(crate) host_parameter: Option<HostParameter>,
    pub(crate) build: fn(&Value) -> Result<Box<dyn Condition>, String>,
}

/// The parameter that selects the hosts to check.
#[derive(Clone, Copy)]
pub enum HostParameter {
    One(&'static str),
    List(&'static str),
}

impl HostParameter {
    pub(crate) fn name(self) -> &'static str {
        let (Self::One(name) | Self::List(name)) = self;
        name
    }
}

impl ConditionKind {
    pub const fn new<T: Condition + DeserializeOwned + JsonSchema + 'static>(name: &'static str) -> Self {
        Self {
            name,
            schema: build_schema::<T>,
            overridable: false,
            host_parameter: None,
            build: |with| parse_parameters::<T>(with).map(|condition| Box::new(condition) as Box<dyn Condition>),
        }
    }

    /// Lets `--accept` override the condition, unless [`Condition::can_override`] forbids that.
    #[must_use]
    pub const fn overridable(self) -> Self {
        Self { overridable: true, ..self }
    }

    /// Declares a host parameter that defaults to the step's host.
    #[must_use]
    pub const fn defaults_to_step_host(self, parameter: HostParameter) -> Self {
        Self { host_parameter: Some(parameter), ..self }
    }

    /// The description for the runbook reference.
    pub fn doc(&self) -> String {
        description(&(self.schema)())
    }
}
