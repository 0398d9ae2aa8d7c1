//! The modules of `src` form layers. A module names only its own layer or a lower one, and pure code names no code that does I/O.

use std::collections::BTreeSet;
use std::path::Path;

use super::sources::{self, Source};

/// Lowest first.
const LAYERS: [&str; 43] = [
    "base",
    "cluster",
    "findings",
    "etcd_files",
    "backup_list",
    "host/systemd",
    "host/settings",
    "host/service",
    "host/inspection",
    "host/misplaced",
    "host/sightings",
    "op",
    "transport",
    "observe",
    "step",
    "procedures/jobs",
    "procedures/backup",
    "procedures/keys",
    "procedures/membership",
    "procedures/maintenance",
    "procedures/settings",
    "procedures/certs",
    "procedures/v2",
    "procedures/upgrade",
    "procedures/recovery",
    "procedures/repair",
    "procedures/health",
    "procedures/diagnosis",
    "procedures/discovery",
    "procedures/statefulset",
    "connect",
    "playground",
    "retired",
    "engine/registry",
    "engine/runbook",
    "engine/plan",
    "engine/event",
    "engine/run",
    "ui",
    "session",
    "commands",
    "cli",
    "main",
];

/// Modules that only group layers.
const GROUPS: [&str; 4] = ["", "host", "procedures", "engine"];

/// The modules at or above `transport` that decide without I/O. `*` matches any name.
const PURE: [&str; 35] = [
    "step",
    "procedures/*/steps",
    "procedures/*/checks",
    "procedures/settings",
    "procedures/recovery/assess",
    "procedures/diagnosis/events",
    "procedures/diagnosis/figures",
    "procedures/diagnosis/judge",
    "procedures/diagnosis/past",
    "procedures/diagnosis/samples",
    "procedures/jobs",
    "procedures/maintenance/scheduled_defrag",
    "procedures/backup/choice",
    "procedures/backup/follower_problems",
    "procedures/backup/naming",
    "procedures/backup/rebuild",
    "procedures/backup/retention",
    "procedures/backup/off_site_choice",
    "procedures/backup/space",
    "procedures/backup/off_site_retention",
    "procedures/repair/decision",
    "procedures/repair/examination",
    "procedures/repair/history",
    "procedures/repair/members",
    "procedures/repair/sightings",
    "procedures/keys/command",
    "procedures/certs/enable",
    "procedures/certs/expiry",
    "procedures/certs/inherit",
    "procedures/certs/key_pair",
    "retired",
    "engine/registry",
    "engine/runbook",
    "engine/plan",
    "engine/event",
];

fn is_within(path: &str, pattern: &str) -> bool {
    let mut names = path.split('/');
    pattern.split('/').all(|wanted| names.next().is_some_and(|name| wanted == "*" || wanted == name))
}

fn layer(path: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| is_within(path, layer))
}

fn is_pure(path: &str) -> bool {
    PURE.iter().any(|pattern| is_within(path, pattern))
}

/// Why `module` must not name `path`.
fn violation(module: &str, path: &str) -> Option<&'static str> {
    let Some(named) = layer(path) else { return Some("is not in a layer") };
    if Some(named) > layer(module) {
        return Some("is in a higher layer");
    }
    let command = |path: &str| Some(path.strip_prefix("commands/")?.split('/').next()?.to_owned());
    if command(module).zip(command(path)).is_some_and(|(own, other)| own != other) {
        return Some("is another command");
    }
    (is_pure(module) && !is_pure(path) && Some(named) >= layer("transport")).then_some("is not pure")
}

#[test]
fn modules_name_only_lower_layers_and_pure_code_stays_pure() {
    let sources = sources::all();
    for pattern in LAYERS.iter().chain(&PURE) {
        assert!(sources.iter().any(|source| is_within(&source.module, pattern)), "src/{pattern} does not exist");
    }
    let mut wrong = BTreeSet::new();
    for source in &sources {
        if !GROUPS.contains(&source.module.as_str()) && layer(&source.module).is_none() {
            wrong.insert(format!("{} is not in a layer", source.module));
        }
        for path in source.named_paths() {
            wrong.extend(
                violation(&source.module, &path)
                    .map(|reason| format!("{} names {path}, which {reason}", source.module)),
            );
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn each_kind_of_violation_is_found() {
    for (module, path, expected) in [
        ("engine/plan/build", "engine/run/Driver", Some("is in a higher layer")),
        ("procedures/backup/store", "procedures/health/verdict", Some("is in a higher layer")),
        ("procedures/certs/steps/a", "transport/Transport", Some("is not pure")),
        ("procedures/backup/steps/a", "procedures/backup/store/Library", Some("is not pure")),
        ("step/checks/a", "observe/Evidence", Some("is not pure")),
        ("commands/a/part", "commands/b/find", Some("is another command")),
        ("commands/a/part", "commands/a/find", None),
        ("commands/a", "procedures", Some("is not in a layer")),
        ("procedures/recovery/checks/a", "procedures/recovery/assess/Assessment", None),
        ("procedures/recovery/planner", "transport/Transport", None),
        ("step/actions/a", "op/Call", None),
    ] {
        assert_eq!(violation(module, path), expected, "{module} names {path}");
    }
}

#[test]
fn paths_are_found_however_they_are_written() {
    let text = "use crate::{op::Call, ui::{self, text as t}};\n// crate::cli\nuse super::super::run::*;\nfn f() -> crate::step::Site {}\n\
                mod tests {\n    use super::own;\n}\nuse super::types;";
    let source = Source { module: "engine/plan/build".to_owned(), text: text.to_owned() };
    let expected =
        ["op/Call", "ui", "ui/text", "engine/run", "step/Site", "engine/plan/build/own", "engine/plan/types"];
    assert_eq!(source.named_paths(), expected);
}

#[test]
fn the_architecture_page_lists_every_layer() {
    let page = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/development/architecture.md"))
        .unwrap();
    let tree: Vec<&str> =
        page.split("```").nth(1).unwrap().lines().filter_map(|line| line.split_whitespace().next()).collect();
    let mut listed = tree.iter().map(|name| name.trim_end_matches('/').trim_end_matches(".rs"));
    for layer in LAYERS.iter().rev() {
        let name = layer.rsplit('/').next().unwrap();
        assert!(
            listed.any(|found| found == name),
            "{layer} is missing from docs/development/architecture.md, or out of order"
        );
    }
}
