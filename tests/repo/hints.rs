//! Advice stays data until it is printed, so that its wording cannot change what an operator is told to run.

use etcdops::base::hint::SUBCOMMANDS;

use super::sources::{self, Source};

/// The only modules that may turn text into a hint, with the function that each of them calls.
const PARSERS: [(&str, &str); 3] = [
    ("engine/run/driver/halt", "Hint::from_runbook"),
    ("step/checks/disk", "Hint::from_runbook"),
    ("engine/event/stored_hint", "Hint::from_old_journal"),
];

/// Modules whose text is a manual, an example or a file, and not advice.
const MANUALS: [&str; 8] = [
    "cli/examples",
    "cli/help",
    "cli/home",
    "commands/completions",
    "playground/certificates",
    "procedures/backup/store/bucket/owned",
    "ui/hostile",
    "ui/sample",
];

/// How advice starts that leaves the work of finding the repair to the operator.
const NOT_REPAIRS: [&str; 5] = ["check ", "compare ", "fix that", "fix it", "fix the cause"];

fn is_production_code(source: &Source) -> bool {
    !source.module.starts_with("base/hint") && !source.module.split('/').any(|name| name == "tests")
}

/// Whether the line has a string with a command where a step would be: at its start, or behind a colon.
fn has_command_as_text(line: &str) -> bool {
    line.match_indices("etcdops ").any(|(start, name)| {
        let is_step = ["\"", "\\n", ": "].iter().any(|before| line[..start].ends_with(before));
        let word = line[start + name.len()..].split(|letter: char| !letter.is_alphanumeric() && letter != '-').next();
        is_step && word.is_some_and(|word| SUBCOMMANDS.contains(&word))
    })
}

/// Whether the line has a string that only its first word would make an alternative.
fn has_alternative_as_text(line: &str) -> bool {
    let starts = [".line(\"", ".line(format!(\"", ".line(Hint::when(\"", "\\n"];
    starts.iter().any(|start| line.to_lowercase().contains(&format!("{}or ", start.to_lowercase())))
}

fn has_vague_repair(line: &str) -> bool {
    let text = line.split("Hint::repair(").nth(1).map(|rest| rest.trim_start_matches("format!(").to_lowercase());
    text.is_some_and(|text| NOT_REPAIRS.iter().any(|words| text.starts_with(&format!("\"{words}"))))
}

fn find_fault(module: &str, line: &str) -> Option<&'static str> {
    let is_allowed = |function: &str| PARSERS.contains(&(module, function));
    if PARSERS.iter().any(|(_, function)| line.contains(function) && !is_allowed(function)) {
        return Some("parses a hint");
    }
    if has_command_as_text(line) && !MANUALS.contains(&module) {
        return Some("has a command as text, instead of `etcdops(…)`");
    }
    if has_alternative_as_text(line) {
        return Some("has an alternative as text, instead of `.or(…)`");
    }
    has_vague_repair(line).then_some("names no concrete repair")
}

fn find_violations(source: &Source) -> Vec<String> {
    let code = source.text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().zip(1..).filter(|(line, _)| !line.trim_start().starts_with("//"));

    let mut violations = Vec::new();
    for (line, number) in lines {
        if let Some(fault) = find_fault(&source.module, line) {
            violations.push(format!("src/{}.rs:{number} {fault}: {}", source.module, line.trim()));
        }
    }
    violations
}

#[test]
fn advice_is_data() {
    let sources: Vec<Source> = sources::all().into_iter().filter(is_production_code).collect();
    assert!(sources.len() > 500);

    let violations: Vec<String> = sources.iter().flat_map(find_violations).collect();
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

#[test]
fn each_way_to_write_advice_as_text_is_found() {
    let faults = [
        "Hint::from_runbook(&reason)",
        ".hint(\"etcdops health\")",
        "format!(\"if it is gone: etcdops replace-member {host}\")",
        "hint.line(Hint::when(\"or wait\", health))",
        "Hint::repair(format!(\"Check the firewall of {host}\"))",
    ];
    let text = format!("{}\nHint::when(\"etcdops itself\", etcdops(\"health\"))", faults.join("\n"));
    assert_eq!(find_violations(&Source { module: "ui".to_owned(), text }).len(), faults.len());
}
