//! An action in a plan, together with its effects.

use std::ops::Deref;

use serde::{Deserialize, Serialize, Serializer};

use crate::engine::registry;
use crate::step::{Effects, Invocation};

/// Only the invocation is stored and hashed. The effects are derived from it, so plans of every version have them, and
/// an edited plan cannot lie about them.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(from = "Invocation")]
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
        self.invocation.serialize(serializer)
    }
}
