//! Checks the parameter declarations of a runbook.

use serde_json::{Value, json};

use super::Checker;
use crate::base::expr::Expr;
use crate::base::secret::SecretSource;
use crate::engine::runbook::document::child_pointer;
use crate::engine::runbook::scope::Type;
use crate::engine::runbook::types::{DefaultValue, Parameter, ParameterType};

impl Checker<'_> {
    pub(super) fn check_parameter(&mut self, name: &str, parameter: &Parameter) {
        let pointer = child_pointer("/parameters", name);
        self.check_declared_name(&pointer, name, "parameter");

        let is_choice = parameter.kind == ParameterType::Choice;
        if is_choice && parameter.values.is_empty() {
            self.report_key_error(
                &pointer,
                format!("the choice `{name}` has no values"),
                "list them: `values: [a, b]`",
            );
        }
        if !is_choice && !parameter.values.is_empty() {
            self.report_key_error(
                &child_pointer(&pointer, "values"),
                "only a choice has values",
                "write `type: choice`, or remove `values`",
            );
        }

        if let Some(fallback) = &parameter.fallback
            && !parameter.values.contains(fallback)
        {
            self.report_key_error(
                &child_pointer(&pointer, "fallback"),
                format!("the fallback `{fallback}` is not a value of the choice"),
                "write `type: choice`, and list it in `values`",
            );
        }

        if parameter.many && parameter.kind == ParameterType::Secret {
            self.report_key_error(
                &child_pointer(&pointer, "many"),
                "a secret cannot be a list",
                "declare one parameter per secret",
            );
        }
        if name == "host" && (parameter.many || parameter.kind != ParameterType::Host) {
            self.report_key_error(
                &pointer,
                "a parameter called `host` must be one host",
                "steps use `host` for their current host, so rename the parameter",
            );
        }

        match parameter.default_value(&self.runbook.parameters) {
            None => {}
            Some(DefaultValue::Value(value)) => {
                self.check_default_value(parameter, &value, &child_pointer(&pointer, "default"));
            }
            Some(DefaultValue::Expression(text)) => {
                self.check_parameter_expression(name, parameter, &text, &child_pointer(&pointer, "default"));
            }
        }
        if let Some(text) = &parameter.suggest {
            self.check_parameter_expression(name, parameter, text, &child_pointer(&pointer, "suggest"));
        }
    }

    fn check_default_value(&mut self, parameter: &Parameter, value: &Value, pointer: &str) {
        let items: Vec<&Value> = match value {
            Value::Array(items) if parameter.many => items.iter().collect(),
            one => vec![one],
        };

        for item in items {
            let fits = match parameter.kind {
                ParameterType::Number => item.is_number(),
                ParameterType::Bool => item.is_boolean(),
                ParameterType::Object => item.is_object(),
                ParameterType::Choice => {
                    item.as_str().is_some_and(|text| parameter.values.iter().any(|value| value == text))
                }
                ParameterType::Secret => item
                    .as_str()
                    .is_some_and(|text| matches!(text.parse(), Ok(SecretSource::Variable(_) | SecretSource::File(_)))),
                _ => item.is_string(),
            };

            if !fits && parameter.kind == ParameterType::Secret {
                let hint = "name its source instead: `env:NAME` or `file:PATH`";
                self.report_value_error(pointer, "a runbook must not contain a secret", hint);
            } else if !fits {
                let message = format!("{item} is not a value of the type `{}`", parameter.kind.name());
                self.diagnostics.push(self.file.at_value(pointer, message));
            }
        }
    }

    fn check_parameter_expression(&mut self, name: &str, parameter: &Parameter, text: &str, pointer: &str) {
        let mut scope = self.root_scope();
        scope.allows_facts = false;
        scope.allows_let = false;

        let before = self.diagnostics.len();
        let actual = scope.check_expression(pointer, text, &mut self.diagnostics);
        if self.diagnostics.len() > before && parameter.kind.is_text() {
            let literal = format!("for literal text, write \"'{text}'\"");
            for one in &mut self.diagnostics[before..] {
                one.hint = Some(match one.hint.take().filter(|_| !one.hint_is_generic) {
                    Some(hint) => format!("{hint} ({literal})"),
                    None => literal.clone(),
                });
            }
        }

        if Expr::parse(text).is_ok_and(|expr| expr.roots().any(|root| root == name)) {
            self.diagnostics.push(self.file.at_value(pointer, format!("the default of `{name}` refers to itself")));
        }

        let wanted = Type::from_parameter(parameter.kind, parameter.many);
        let fits = match (wanted, actual) {
            (_, Type::Any) | (Type::Host | Type::Member | Type::Backup, Type::Text) => true,
            (Type::List(item), Type::List(given)) => {
                item == given || *given == Type::Any || *item == Type::Any || *given == Type::Text
            }
            (wanted, actual) => wanted == actual,
        };
        if !fits {
            let message = format!("expected {} for `{name}`, found {}", wanted.description(), actual.description());
            self.diagnostics.push(self.file.at_value(pointer, message));
        }
    }
}

/// The JSON Schema for the value that an include passes to this parameter.
pub(super) fn parameter_schema(parameter: &Parameter) -> Value {
    let one = match parameter.kind {
        ParameterType::Number => json!({"type": "number"}),
        ParameterType::Bool => json!({"type": "boolean"}),
        ParameterType::Object => json!({"type": "object"}),
        ParameterType::Choice => json!({"type": "string", "enum": parameter.values}),
        ParameterType::Secret => json!({"type": "string", "format": "secret"}),
        _ => json!({"type": "string"}),
    };
    let mut schema = if parameter.many { json!({"type": "array", "items": one}) } else { one };
    if !parameter.help.is_empty() {
        schema["description"] = json!(parameter.help);
    }
    schema
}
