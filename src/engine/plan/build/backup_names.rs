//! Gives every backup of a plan a purpose, which becomes part of its name and is unique within the run.

use serde_json::{Value, json};

use super::Builder;
use crate::engine::plan::types::PlannedCall;
use crate::procedures::backup::naming;
use crate::step::Invocation;

impl Builder<'_> {
    /// Returns the action unchanged unless it creates a backup. `earlier` holds the calls of the current step so far.
    pub(super) fn name_backup(&self, mut named: Invocation, host: Option<&str>, earlier: &[PlannedCall]) -> Invocation {
        let Some(default) = naming::default_purpose(&named, host) else { return named };
        let calls = self.steps.iter().flat_map(|step| &step.calls).chain(earlier);
        let same_namespace = calls.filter(|call| naming::share_names(&call.action.name, &named.name));
        let used: Vec<&str> = same_namespace.filter_map(|call| read_purpose(&call.action)).collect();
        let unique = naming::unique_purpose(read_purpose(&named).unwrap_or_default(), &default, &used);
        if let Value::Object(with) = &mut named.with {
            with.insert("purpose".to_owned(), json!(unique));
        }
        named
    }
}

fn read_purpose(action: &Invocation) -> Option<&str> {
    action.with.get("purpose")?.as_str()
}
