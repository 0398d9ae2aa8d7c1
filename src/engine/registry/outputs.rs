//! The output fields of each action.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use schemars::Schema;
use serde_json::Value;

use super::ACTIONS;
use crate::step::{ActionKind, Output, OutputDeclaration};

/// The schema of each fact's output struct, by the name of the fact.
static SCHEMAS: LazyLock<BTreeMap<&str, Schema>> = LazyLock::new(|| {
    let mut schemas = BTreeMap::new();
    for kind in ACTIONS.iter() {
        if let OutputDeclaration::Derived(build_schema) = kind.output {
            schemas.insert(kind.name, build_schema());
        }
    }
    schemas
});

/// The fields that expressions can read from the output of this action.
pub fn list_outputs(kind: &ActionKind) -> Vec<Output> {
    if let OutputDeclaration::Listed(fields) = kind.output {
        return fields.to_vec();
    }

    let fields = SCHEMAS.get(kind.name).and_then(|schema| schema.get("properties")).and_then(Value::as_object);
    fields.into_iter().flatten().map(|(name, field)| Output::from_schema(name, field)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::registry::action_kind;
    use crate::step::OutputType;

    #[test]
    fn every_fact_has_documented_outputs() {
        for name in SCHEMAS.keys() {
            let outputs = list_outputs(action_kind(name).unwrap());
            assert!(!outputs.is_empty(), "{name}");
            for output in outputs {
                assert!(!output.doc.is_empty(), "{name} does not describe `{}`", output.name);
            }
        }
    }

    #[test]
    fn derived_outputs_have_the_types_of_their_fields() {
        let outputs = list_outputs(action_kind("service.inspect").unwrap());
        let type_of = |name: &str| outputs.iter().find(|output| output.name == name).unwrap().value_type;
        assert_eq!(type_of("data_dir"), OutputType::Text);
        assert_eq!(type_of("wal_dir"), OutputType::Text);
        assert_eq!(type_of("max_learners"), OutputType::Number);
        assert_eq!(type_of("active"), OutputType::Bool);
        assert_eq!(type_of("overrides"), OutputType::List);
    }
}
