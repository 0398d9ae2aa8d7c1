//! An action in a plan, together with its effects.

use std::ops::Deref;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::engine::registry;
use crate::step::actions::local_run::stored::{disable, to_stored_form};
use crate::step::{Effects, Invocation};

/// Only the invocation is stored and hashed. The effects are derived from it, so plans of every version have them, and
/// an edited plan cannot lie about them.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedAction {
    invocation: Invocation,
    effects: Effects,
}

impl PlannedAction {
    pub fn effects(&self) -> &Effects {
        &self.effects
    }
}

impl From<Invocation> for PlannedAction {
    fn from(invocation: Invocation) -> Self {
        Self { effects: registry::action_effects(&invocation), invocation }
    }
}

impl Deref for PlannedAction {
    type Target = Invocation;

    fn deref(&self) -> &Invocation {
        &self.invocation
    }
}

impl Serialize for PlannedAction {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.effects.runs_local_command() {
            return to_stored_form(&self.invocation).serialize(serializer);
        }
        self.invocation.serialize(serializer)
    }
}

/// A stored local command cannot run until `Plan::take_local_commands` has replaced it.
impl<'de> Deserialize<'de> for PlannedAction {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut invocation = Invocation::deserialize(deserializer)?;
        disable(&mut invocation, "the command was not taken from a runbook on this machine");
        Ok(invocation.into())
    }
}
