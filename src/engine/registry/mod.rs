//! Every action and condition by its name in runbooks.

mod actions;
mod conditions;
mod outputs;
mod supplied;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::Schema;
use serde_json::{Value, json};

use crate::base::size;
use crate::cluster::statefulset::{POD_IS_DOWN, RUNNING_POD};
use crate::cluster::version::table::{IS_TESTED, UNTESTED_VERSION};
use crate::findings::Override;
use crate::findings::login::{HAS_ROOT_ROLE, ROOT_ROLE};
use crate::host::misplaced::{IDENTITY, SAME_CLUSTER, SAME_SERVICE, SERVICE_MOVED};
use crate::host::service::requirements::{HAS_TOOLS, HOST_TOOLS};
use crate::retired;
use crate::step::actions::{file_put, file_write, host_run, http_request, local_run, messages};
use crate::step::api_server::endpoints::{API_SERVERS, KEEPS_A_MEMBER};
use crate::step::checks::command;
use crate::step::condition::Condition;
use crate::step::condition::kind::{ConditionKind, HostParameter};
use crate::step::effects::OpaqueEffect;
use crate::step::kind::ActionKind;
use crate::step::{Action, Effects, Invocation, Risk};

pub use actions::ACTIONS;
pub use conditions::CONDITIONS;
pub use outputs::list_outputs;
pub use supplied::add_supplied_parameters;

/// The kind of an action that runbooks can use.
pub fn action_kind(name: &str) -> Option<&'static ActionKind> {
    ACTIONS.iter().copied().find(|kind| kind.name == name)
}

/// The kind of an action in a plan. The plan of an earlier release may have one that runbooks can no longer use.
pub fn planned_action_kind(named: &Invocation) -> Option<&'static ActionKind> {
    retired::find_action_kind(named).or_else(|| action_kind(&named.name))
}

/// Builds an action from its name and bound parameters.
pub fn build_action(named: &Invocation) -> Result<Box<dyn Action>, String> {
    let kind = planned_action_kind(named).ok_or_else(|| format!("unknown action `{}`", named.name))?;
    let with = retired::upgrade_parameters(named);
    (kind.build)(&with).map_err(|reason| format!("{}: {reason}", named.name))
}

/// The effects of an action. They are unknown if it cannot be built, or if it changes something and declares nothing.
pub fn action_effects(named: &Invocation) -> Effects {
    let Ok(action) = build_action(named) else { return OpaqueEffect::Undeclared.into() };
    let effects = action.effects();
    if effects == Effects::NONE && action.risk() > Risk::ReadOnly {
        return OpaqueEffect::Undeclared.into();
    }
    effects
}

/// Builds an action as a runbook has written it. Expressions may have the wrong type, and then get their defaults.
pub fn build_unbound_action(name: &str, with: &Value) -> Option<Box<dyn Action>> {
    let mut named = Invocation { name: name.to_owned(), with: with.clone() };
    if let Ok(action) = build_action(&named) {
        return Some(action);
    }

    named.with.as_object_mut()?.retain(|_, value| is_literal(value));
    build_action(&named).ok()
}

/// Whether hooks commonly use the action. Only the plan can judge such a call if it depends on expressions.
pub fn is_meant_for_hooks(name: &str) -> bool {
    let kinds = [host_run::KIND, local_run::KIND, http_request::KIND, file_write::KIND, file_put::KIND, messages::NOTE];
    kinds.iter().any(|kind| kind.name == name)
}

/// The two parameters of which an action or condition requires exactly one.
pub fn exclusive_parameters(name: &str) -> Option<[&'static str; 2]> {
    [host_run::KIND.name, local_run::KIND.name, command::KIND.name].contains(&name).then_some(["argv", "script"])
}

/// Returns `None` if the action cannot be built from these parameters.
pub fn action_risk(name: &str, with: &Value) -> Option<Risk> {
    let named = Invocation { name: name.to_owned(), with: with.clone() };
    build_action(&named).ok().map(|action| action.risk())
}

/// Whether a value contains no expression.
pub fn is_literal(value: &Value) -> bool {
    match value {
        Value::String(text) => !text.contains("${{"),
        Value::Array(items) => items.iter().all(is_literal),
        Value::Object(fields) => fields.values().all(is_literal),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

pub fn is_acceptable(name: &str) -> bool {
    condition_kind(name).is_some_and(|kind| kind.overridable)
}

/// The names for `--accept`, with their description.
pub fn list_acceptable_checks() -> impl Iterator<Item = (&'static str, String)> {
    let conditions = CONDITIONS.iter().filter(|kind| kind.overridable).map(|kind| (kind.name, kind.doc()));
    let findings = Override::ALL.into_iter().filter(|guard| !is_acceptable(guard.name()));
    let findings = findings.map(|guard| (guard.name(), guard.requirement().to_owned()));
    let of_planner = [
        (SERVICE_MOVED, SAME_SERVICE),
        (ROOT_ROLE, HAS_ROOT_ROLE),
        (IDENTITY, SAME_CLUSTER),
        (HOST_TOOLS, HAS_TOOLS),
        (RUNNING_POD, POD_IS_DOWN),
        (API_SERVERS, KEEPS_A_MEMBER),
        (UNTESTED_VERSION, IS_TESTED),
    ];
    conditions.chain(findings).chain(of_planner.map(|(name, text)| (name, text.to_owned())))
}

pub fn condition_kind(name: &str) -> Option<&'static ConditionKind> {
    CONDITIONS.iter().find(|kind| kind.name == name)
}

/// The parameters of an action or condition that name hosts. A member in them is replaced by its host.
pub fn host_fields(name: &str) -> &'static [String] {
    static FIELDS: LazyLock<BTreeMap<&str, Vec<String>>> = LazyLock::new(|| {
        let actions = ACTIONS.iter().map(|kind| (kind.name, (kind.schema)()));
        let conditions = CONDITIONS.iter().map(|kind| (kind.name, (kind.schema)()));
        actions.chain(conditions).map(|(name, schema)| (name, marked_fields(&schema, HOST_MARK))).collect()
    });
    FIELDS.get(name).map_or(&[], Vec::as_slice)
}

/// The schema keyword that marks a parameter as a size in bytes.
pub const BYTES_MARK: &str = "x-bytes";

/// Replaces sizes such as `1GiB` with numbers in the parameters that count bytes.
pub fn convert_sizes(named: &mut Invocation) -> Result<(), String> {
    static FIELDS: LazyLock<BTreeMap<&str, Vec<String>>> = LazyLock::new(|| {
        let actions = ACTIONS.iter().map(|kind| (kind.name, (kind.schema)()));
        let conditions = CONDITIONS.iter().map(|kind| (kind.name, (kind.schema)()));
        actions.chain(conditions).map(|(name, schema)| (name, marked_fields(&schema, BYTES_MARK))).collect()
    });
    for field in FIELDS.get(named.name.as_str()).into_iter().flatten() {
        if let Some(text) = named.with.get(field).and_then(Value::as_str) {
            let bytes = size::parse(text).or_else(|| text.parse().ok());
            let bytes = bytes.ok_or_else(|| format!("{}: {}", named.name, size::invalid_size_message(text)))?;
            named.with[field] = bytes.into();
        }
    }
    Ok(())
}

fn marked_fields(schema: &Schema, mark: &str) -> Vec<String> {
    let properties = schema.get("properties").and_then(Value::as_object);
    let named = properties.into_iter().flatten();
    named.filter(|(_, of)| of.get(mark) == Some(&Value::Bool(true))).map(|(name, _)| name.clone()).collect()
}

/// The name of the condition's host parameter if it is unset, in which case it defaults to the step's host.
pub fn missing_host_parameter(name: &str, with: &Value) -> Option<&'static str> {
    unset_host_parameter(name, with).map(HostParameter::name)
}

fn unset_host_parameter(name: &str, with: &Value) -> Option<HostParameter> {
    // The member that is added has no host yet.
    let adds = name == "quorum" && with.get("survives").is_some_and(|change| change == "add");
    let parameter = condition_kind(name)?.host_parameter.filter(|_| !adds)?;
    with.get(parameter.name()).is_none_or(Value::is_null).then_some(parameter)
}

/// Sets the condition's host parameter if it is unset.
pub fn fill_host_parameter(named: &mut Invocation, host: &str) {
    match unset_host_parameter(&named.name, &named.with) {
        Some(HostParameter::One(name)) => named.with[name] = json!(host),
        Some(HostParameter::List(name)) => named.with[name] = json!([host]),
        None => {}
    }
}

/// The schema keyword that marks a parameter as one or more host names.
const HOST_MARK: &str = "x-host";

/// Builds a condition from its name and bound parameters.
pub fn build_condition(named: &Invocation) -> Result<Box<dyn Condition>, String> {
    let kind = condition_kind(&named.name).ok_or_else(|| format!("unknown condition `{}`", named.name))?;
    let with = retired::upgrade_parameters(named);
    (kind.build)(&with).map_err(|reason| format!("{}: {reason}", named.name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_parameters_match_the_reference() {
        let asks = |kind: &ConditionKind| {
            let schema = (kind.schema)().to_value();
            let parameters = schema["properties"].as_object().cloned().unwrap_or_default();
            let documented = parameters.into_iter().filter(|(_, parameter)| {
                let text = parameter["description"].as_str().unwrap_or_default();
                text.contains("efault: the step's")
            });
            documented.map(|(parameter, _)| (kind.name, parameter)).collect::<Vec<_>>()
        };
        let found: Vec<(&str, String)> = CONDITIONS.iter().flat_map(asks).collect();
        let known = CONDITIONS.iter().filter_map(|kind| Some((kind.name, kind.host_parameter?.name().to_owned())));
        assert_eq!(found, known.collect::<Vec<_>>());
    }

    /// Users' scripts depend on these names, and each new name lets operators turn off another safeguard.
    #[test]
    fn only_these_conditions_can_be_accepted() {
        let mut names: Vec<&str> = list_acceptable_checks().map(|(name, _)| name).collect();
        names.sort_unstable();
        assert_eq!(
            names.join(" "),
            "api_servers authentication backup bootstrap certificates clock data_files data_loss defrag_room disk encryption_key host_tools identity \
             listens members_listen next_boot next_start peers quorum quota room root_role running_pod service_address service_moved \
             strangers terminating untested_version v2_data version"
        );
    }

    #[test]
    fn filled_host_parameter_has_the_right_type() {
        for name in CONDITIONS.iter().filter(|kind| kind.host_parameter.is_some()).map(|kind| kind.name) {
            let with = match name {
                "command" => json!({ "script": "true" }),
                "listens" => json!({ "at": "http://10.0.0.1:2380" }),
                "quorum" => json!({ "survives": "stop" }),
                "quota" => json!({ "above": 1 }),
                _ => json!({}),
            };
            let mut named = Invocation { name: name.to_owned(), with };
            fill_host_parameter(&mut named, "etcd-1");
            assert!(named.with.to_string().contains("etcd-1"), "{named:?}");
            if let Err(reason) = build_condition(&named) {
                panic!("{reason}");
            }
        }
    }

    #[test]
    fn retired_conditions_of_stored_plans_are_built() {
        for (name, with) in [
            ("disk", json!({ "of": ["etcd-1"], "free": 2, "helper": "etcd-2", "helping": 1 })),
            ("disk", json!({ "of": ["etcd-1"], "free": 2, "helper": null, "helping": 1 })),
            ("restorable", json!({ "on": ["etcd-1"], "version": null, "bump": 0, "helper": "etcd-2" })),
            ("restorable", json!({ "on": ["etcd-1"], "version": null, "bump": 0, "helper": null, "lent": true })),
        ] {
            if let Err(reason) = build_condition(&Invocation { name: name.to_owned(), with }) {
                panic!("{reason}");
            }
        }
    }

    #[test]
    fn a_computed_number_becomes_text_where_text_is_wanted() {
        let named = |name: &str, with| Invocation { name: name.to_owned(), with };
        let built = |name: &str, with| build_action(&named(name, with)).map(drop);
        let settings = |value: Value| json!({ "settings": { "quota-backend-bytes": value } });
        assert_eq!(built("etcd.configure", settings(json!(4_294_967_296_u64))), Ok(()));
        assert_eq!(built("host.run", json!({ "argv": ["head", "-n", 3] })), Ok(()));
        assert!(built("etcd.configure", settings(json!([1]))).unwrap_err().contains("expected a string"));
        assert!(built("host.run", json!({ "argv": ["true"], "repeatable": 1 })).is_err());
    }
}
