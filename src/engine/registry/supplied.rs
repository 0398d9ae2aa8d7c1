//! Adds the parameters that the planner supplies to an action or condition, before its expressions are evaluated.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::Schema;
use serde_json::Value;

use super::{ACTIONS, CONDITIONS};
use crate::step::supplied::find_expression;

struct Parameter {
    name: String,
    /// `None`: the planner does not supply it.
    expression: Option<String>,
}

/// The parameters of each action and condition, in the order of their declaration.
static PARAMETERS: LazyLock<BTreeMap<&str, Vec<Parameter>>> = LazyLock::new(|| {
    let actions = ACTIONS.iter().map(|kind| (kind.name, (kind.schema)()));
    let conditions = CONDITIONS.iter().map(|kind| (kind.name, (kind.schema)()));
    actions.chain(conditions).map(|(name, schema)| (name, list_parameters(&schema))).collect()
});

fn list_parameters(schema: &Schema) -> Vec<Parameter> {
    let mut parameters = Vec::new();
    for (name, property) in schema.get("properties").and_then(Value::as_object).into_iter().flatten() {
        parameters.push(Parameter { name: name.clone(), expression: find_expression(property).map(str::to_owned) });
    }
    parameters
}

/// Returns `with`, and an expression for each supplied parameter that it omits.
pub fn add_supplied_parameters(name: &str, with: &Value) -> Value {
    let mut with = with.clone();
    let (Some(parameters), Some(given)) = (PARAMETERS.get(name), with.as_object_mut()) else {
        return with;
    };

    for (index, parameter) in parameters.iter().enumerate() {
        let Some(expression) = &parameter.expression else { continue };
        if given.contains_key(&parameter.name) {
            continue;
        }

        // The hash of a plan depends on the order of the keys, so the parameter goes where it is declared.
        let later = &parameters[index + 1..];
        let position = given.keys().position(|key| later.iter().any(|parameter| parameter.name == *key));
        let template = format!("${{{{ {expression} }}}}");
        given.shift_insert(position.unwrap_or(given.len()), parameter.name.clone(), template.into());
    }
    with
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn omitted_parameters_are_added_in_the_declared_order() {
        let with = add_supplied_parameters("recovery.dead", &json!({"backup": "nightly"}));
        let expected = r#"{"copies_on":"${{ inventory.alive }}","backup":"nightly","known":"${{ cluster.known }}"}"#;
        assert_eq!(with.to_string(), expected);
    }

    #[test]
    fn given_parameters_stay_even_if_they_are_empty() {
        let given = json!({"peer_urls": [], "client_urls": null});
        assert_eq!(add_supplied_parameters("members.tell", &given).to_string(), given.to_string());
    }
}
