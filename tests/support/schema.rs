//! Checks YAML documents against a JSON Schema.

use serde_json::Value;

/// The first error in each document according to Python's `jsonschema`, an independent validator.
pub fn validation_errors(schema: &Value, documents: &[&str]) -> Vec<Option<String>> {
    const CHECK: &str = "import json, jsonschema, sys
asked = json.load(sys.stdin)
checker = jsonschema.Draft202012Validator(asked['schema'])
first = lambda document: next((f'{error.json_path}: {error.message}' for error in checker.iter_errors(document)), None)
print(json.dumps([first(document) for document in asked['documents']]))";

    let parsed = |text: &&str| serde_yaml::from_str::<Value>(text).unwrap();
    let documents: Vec<Value> = documents.iter().map(parsed).collect();
    let request = serde_json::json!({"schema": schema, "documents": documents});

    let assertion = assert_cmd::Command::new("/usr/bin/python3")
        .args(["-c", CHECK])
        .write_stdin(request.to_string())
        .assert()
        .success();
    serde_json::from_slice(&assertion.get_output().stdout).unwrap()
}
