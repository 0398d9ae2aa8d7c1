//! The layers above the registry know an action only by its effects, so that a new action cannot bypass a guard.

use etcdops::engine::registry::ACTIONS;

use super::sources::{self, Source};

const ABOVE_REGISTRY: [&str; 8] =
    ["engine/runbook", "engine/plan", "engine/event", "engine/run", "ui", "session", "commands", "cli"];

/// Other ways to recognize an action, or to read its parameters without their type.
const FORBIDDEN: [&str; 6] = [
    "action.with[",
    "action.with.get(",
    "action.with;",
    "action.name.as_str()",
    "action.name.starts_with(",
    "action.name == \"",
];

/// Keys of the inventory that are spelled like an action.
const INVENTORY_KEYS: [(&str, &str); 2] =
    [("commands/config/show", "\"clients.stop\""), ("commands/config/show", "\"clients.start\"")];

fn is_production_code_above_registry(source: &Source) -> bool {
    let is_test = source.module.split('/').any(|name| ["tests", "sample", "hostile"].contains(&name));
    !is_test && ABOVE_REGISTRY.iter().any(|layer| format!("{}/", source.module).starts_with(&format!("{layer}/")))
}

fn find_violations(source: &Source) -> Vec<String> {
    // Names without a dot, such as `note`, are ordinary words.
    let names = ACTIONS.iter().filter(|kind| kind.name.contains('.')).map(|kind| format!("\"{}\"", kind.name));
    let patterns: Vec<String> = names.chain(FORBIDDEN.map(str::to_owned)).collect();

    let code = source.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let mut violations = Vec::new();
    for (line, number) in code.lines().zip(1..) {
        let is_allowed = |pattern: &&String| INVENTORY_KEYS.contains(&(&source.module, pattern));
        let found = patterns.iter().filter(|pattern| line.contains(*pattern) && !is_allowed(pattern));
        let compares_kind = line.contains("action.name") && line.contains("KIND");
        if found.count() > 0 || compares_kind {
            violations.push(format!("src/{}.rs:{number}: {}", source.module, line.trim()));
        }
    }
    violations
}

#[test]
fn no_layer_above_the_registry_names_an_action() {
    let sources: Vec<Source> = sources::all().into_iter().filter(is_production_code_above_registry).collect();
    assert!(sources.len() > 200);

    let violations: Vec<String> = sources.iter().flat_map(find_violations).collect();
    assert!(violations.is_empty(), "use `call.effects()` instead:\n{}", violations.join("\n"));
}

#[test]
fn each_way_to_name_an_action_is_found() {
    let text =
        "matches!(name, \"etcd.swap\")\ncall.action.with[key]\ncall.action.name == swap::KIND.name\ncall.effects()";
    assert_eq!(find_violations(&Source { module: "ui".to_owned(), text: text.to_owned() }).len(), 3);
}
