//! Actions and parameters that runbooks can no longer use, but that saved plans and journals contain.
//!
//! The registry consults this module when it builds an invocation. The check of runbooks, their schema and their
//! reference do not, so nothing here gets into a new plan.
//!
//! | Stored form | Stored by |
//! |---|---|
//! | `etcd.restore_for`, `file.carry` | A restore up to 0.3.0, if only some hosts had the restore tool |
//! | `file.put` with `tool`, `etcd.restore` with `lent: true` | A restore of 0.2.0 or 0.3.0, if no host had the tool |
//! | `etcd.restore` with `lent: false` | Every restore of a snapshot from 0.2.0 to 0.7.0 |
//! | `file.put` with `like`, which has no effect | Every restore of a snapshot up to 0.2.0 |
//! | `disk` with `helper` and `helping`, `restorable` with `helper` and `lent` | The checks of a restore up to 0.3.0 |
//! | `file.move`, `file.own` | Only the runbooks of users |
//!
//! The runbooks of users could store any of these up to 0.7.0. The operations that only these actions call are in
//! `op/host/retired.rs`.

mod etcd_restore_for;
mod file_carry;
mod file_move;
mod file_own;
mod lent_restore;
mod tool_upload;

use std::borrow::Cow;

use serde_json::Value;

use crate::step::{ActionKind, Invocation};

const ACTIONS: &[ActionKind] = &[etcd_restore_for::KIND, file_carry::KIND, file_move::KIND, file_own::KIND];

/// The kind that builds a stored action, if the action is retired or uses a retired feature.
pub fn find_action_kind(stored: &Invocation) -> Option<&'static ActionKind> {
    if lent_restore::matches(stored) {
        return Some(&lent_restore::KIND);
    }
    if tool_upload::matches(stored) {
        return Some(&tool_upload::KIND);
    }
    ACTIONS.iter().find(|kind| kind.name == stored.name)
}

/// The parameters of a stored action or condition, in the form that its type accepts. The stored form stays as it is,
/// because the confirmation in a journal is valid only for the hash of its plan.
pub fn upgrade_parameters(stored: &Invocation) -> Cow<'_, Value> {
    let retired = list_retired_parameters(stored);
    if !retired.iter().any(|name| stored.with.get(*name).is_some()) {
        return Cow::Borrowed(&stored.with);
    }

    let mut with = stored.with.clone();
    if let Some(parameters) = with.as_object_mut() {
        parameters.retain(|name, _| !retired.contains(&name.as_str()));
    }

    // Without `build`, `restorable` would refuse the hosts that get their tool or their data directory from elsewhere.
    let has_other_builder = stored.with["helper"].is_string() || stored.with["lent"] == true;
    if stored.name == "restorable" && has_other_builder {
        with["build"] = Value::Bool(true);
    }
    Cow::Owned(with)
}

fn list_retired_parameters(stored: &Invocation) -> &'static [&'static str] {
    match stored.name.as_str() {
        "etcd.restore" => &["lent"],
        "file.put" if tool_upload::matches(stored) => &["like"],
        "file.put" => &["like", "tool"],
        "disk" => &["helper", "helping"],
        "restorable" => &["helper", "lent"],
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn upgrade(name: &str, with: Value) -> Value {
        upgrade_parameters(&Invocation { name: name.to_owned(), with }).into_owned()
    }

    #[test]
    fn a_host_without_a_tool_stays_restorable_if_the_plan_provides_for_it() {
        let without_tool = json!({ "on": ["etcd-1"], "build": true });
        assert_eq!(upgrade("restorable", json!({ "on": ["etcd-1"], "helper": "etcd-2", "lent": false })), without_tool);
        assert_eq!(upgrade("restorable", json!({ "on": ["etcd-1"], "helper": null, "lent": true })), without_tool);

        let with_own_tool = json!({ "on": ["etcd-1"], "helper": null, "lent": false });
        assert_eq!(upgrade("restorable", with_own_tool), json!({ "on": ["etcd-1"] }));
    }

    #[test]
    fn a_parameter_of_the_same_name_stays_in_other_actions() {
        let with = json!({ "like": "etcd-1" });
        assert_eq!(upgrade("settings.inherit", with.clone()), with);
    }
}
