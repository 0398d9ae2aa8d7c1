//! Decides whether the default of a parameter is a plain value or an expression.

use std::collections::BTreeMap;

use serde_json::Value;

use super::scope::ROOTS;
use super::types::{DefaultValue, Parameter, ParameterType};
use crate::base::duration::Span;
use crate::base::expr::{Expr, strip_delimiters};
use crate::base::size;
use crate::base::suggest::closest_match;

impl Parameter {
    /// The default. `declared` holds all parameters of the runbook, including this one.
    pub fn default_value(&self, declared: &BTreeMap<String, Self>) -> Option<DefaultValue> {
        let Some(Value::String(text)) = &self.default else {
            return self.default.clone().map(DefaultValue::Value);
        };

        let is_plain = match self.kind {
            ParameterType::Number => match size::parse(text) {
                Some(bytes) => return Some(DefaultValue::Value(bytes.into())),
                None => false,
            },
            ParameterType::Duration => text.parse::<Span>().is_ok(),
            ParameterType::Choice => self.values.contains(text),
            ParameterType::Secret => true,
            ParameterType::Text
            | ParameterType::Path
            | ParameterType::Url
            | ParameterType::Host
            | ParameterType::Member => {
                let others = declared.iter().filter(|(_, other)| !std::ptr::eq(*other, self));
                let others: Vec<&str> = others.map(|(name, _)| name.as_str()).collect();
                !is_expression(text, &others) && !resembles_expression(text, &others)
            }
            ParameterType::Bool | ParameterType::Backup | ParameterType::Object => false,
        };

        Some(if is_plain {
            DefaultValue::Value(Value::String(text.clone()))
        } else {
            DefaultValue::Expression(strip_delimiters(text).0.to_owned())
        })
    }
}

/// Whether the text parses and reads only variables that a default can see.
fn is_expression(text: &str, parameters: &[&str]) -> bool {
    let is_known = |name: &str| parameters.contains(&name) || ROOTS.iter().any(|root| root.name == name);
    Expr::parse(text).is_ok_and(|expr| expr.roots().all(is_known))
}

/// Whether the author probably meant an expression, so that a typo is reported and does not become the value.
fn resembles_expression(text: &str, parameters: &[&str]) -> bool {
    let text = text.trim();
    if text.contains("${{") || text.starts_with(['\'', '(']) {
        return true;
    }
    let (first, rest) = text.split_at(text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len()));
    if rest.is_empty() {
        return closest_match(first, parameters.iter().copied()).is_some();
    }
    let continues =
        rest.starts_with(['.', '[']) || [" |", "|", " ~ ", " if ", " or "].iter().any(|next| rest.starts_with(next));
    let variables = ROOTS.iter().map(|root| root.name).chain(["facts", "steps", "host"]);
    let mut names: Vec<&str> = parameters.to_vec();
    for name in variables {
        names.push(name);
    }
    continues && closest_match(first, names).is_some()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn default_of(kind: &str, text: &str) -> DefaultValue {
        let declared = json!({"command": {"type": kind, "default": text}, "target": {"type": "host"}});
        let declared: BTreeMap<String, Parameter> = serde_json::from_value(declared).unwrap();
        declared["command"].default_value(&declared).unwrap()
    }

    #[test]
    fn plain_text_is_taken_literally() {
        let texts = [
            "uptime",
            "command",
            "df -h /var",
            "/var/lib/etcd",
            "https://example.org/",
            "cluster-a",
            "ps ax | head",
            "1GiB",
            "",
        ];
        for text in texts {
            assert_eq!(default_of("text", text), DefaultValue::Value(text.into()), "{text}");
        }
        assert_eq!(default_of("host", "etcd-1"), DefaultValue::Value("etcd-1".into()));
        assert_eq!(default_of("number", "2KiB"), DefaultValue::Value(2048.into()));
    }

    #[test]
    fn expressions_and_their_typos_stay_expressions() {
        let valid = [
            "none",
            "'uptime'",
            "\"uptime\"",
            "[]",
            "1 + 2",
            "target",
            "cluster.name ~ '-x'",
            "not cluster.has_quorum",
        ];
        let typos =
            ["cluster.hsts", "clustr.name", "traget", "target.nme", "cluster.name | uper", "'open", "facts.disk.free"];
        for text in valid.into_iter().chain(typos) {
            assert_eq!(default_of("text", text), DefaultValue::Expression(text.to_owned()), "{text}");
        }
        assert_eq!(default_of("text", "${{ cluster.name }}"), DefaultValue::Expression("cluster.name".to_owned()));
    }
}
