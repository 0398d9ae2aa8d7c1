//! The runbook format: reported mistakes, and the embedded runbooks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::support::schema::validation_errors;
use etcdops::base::yaml::{SourceFile, render};
use etcdops::cluster::version::Version;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::engine::runbook::check::check_runbook;
use etcdops::engine::runbook::embedded::{EMBEDDED, PARTS};
use etcdops::engine::runbook::lint::lint_runbook;
use etcdops::engine::runbook::parse::parse_runbook;
use etcdops::engine::runbook::reference::{list_examples, list_pages};
use etcdops::engine::runbook::schema::json_schema;
use etcdops::engine::runbook::types::Runbook;
use proptest::prelude::*;
use serde_json::Value;

use crate::sim::safety::harness::Job;
use crate::support::cli::Cli;
use crate::world::World;

fn dir(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(name)
}

fn told(name: &str, text: &str) -> String {
    let source = SourceFile::new(name, text);
    let found = match parse_runbook(source.clone()) {
        Err(found) => found,
        Ok(document) => check_runbook(&document, &Catalogue::embedded()),
    };
    render(&found, &source, false, None)
}

fn yaml_files(dir: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = std::fs::read_dir(dir)
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "yaml"))
        .collect();
    files.sort();
    files
}

/// Each `tests/cli/runbooks/bad/NAME.yaml` is reported as in `NAME.txt`. `ETCDOPS_BLESS=1` writes the latter again.
#[test]
fn mistakes_are_told_to_the_letter() {
    let mut wrong = Vec::new();
    for path in yaml_files(&dir("tests/cli/runbooks/bad")) {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        let told = format!("{}\n", told(&name, &std::fs::read_to_string(&path).unwrap()));
        let expected = path.with_extension("txt");
        if std::env::var_os("ETCDOPS_BLESS").is_some() {
            etcdops::base::files::write_private(&expected, told.as_bytes()).unwrap();
        } else if std::fs::read_to_string(&expected).unwrap_or_default() != told {
            wrong.push(format!("{name} is told as:\n{told}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn only_what_can_be_given_back_is_held() {
    let text = "title: x\nsteps:\n  - id: a\n    hosts: etcd-1\n    hold: {service.start: {}}\n    steps: [{id: b, do: {wait: {}}}]\n";
    let told = told("held.yaml", text);
    assert!(told.contains("`service.start` cannot be used under `hold`"), "{told}");
    assert!(told.contains("help: expected one of: service.stop"), "{told}");
}

/// What an operator writes without having read the reference.
const FIRST_DRAFT: &str = r#"
title: Rolling restart
parameters:
  command: {type: text, default: uptime}
  space: {type: text, default: 2GiB}
requires:
  - disk: {of: "${{ cluster.hosts }}", free: 1GiB}
steps:
  - id: each
    for_each: ${{ cluster.hosts | sort(attribute='leads') }}
    hosts: ${{ item }}
    steps:
      - id: move
        when: ${{ host.leads }}
        do: {leader.move: {away_from: "${{ host }}"}}
      - id: restart
        guard: [{disk: {free: "${{ space }}"}}]
        do: {service.restart: {}}
      - id: after
        do: {host.run: {script: "${{ command }}"}}
"#;

#[test]
fn a_first_rolling_restart_passes_and_its_typos_are_explained() {
    assert_eq!(told("draft.yaml", FIRST_DRAFT), "");
    for (right, wrong, help) in [
        ("'leads'", "'is_leader'", "did you mean `leads`? Fields: name, "),
        ("host.leads", "host.leader", "did you mean `leads`? Fields: name, "),
        ("{service.restart: {}}", "service.restart", "write `{service.restart: {}}`"),
        ("uptime", "cluster.hsts", "did you mean `hosts`?"),
        ("1GiB", "1 gig", "invalid size `1 gig`"),
    ] {
        let told = told("draft.yaml", &FIRST_DRAFT.replace(right, wrong));
        assert!(told.contains(help) && told.matches("error:").count() == 1, "{wrong}: {told}");
    }
}

#[test]
fn the_reference_starts_with_an_index_and_covers_the_language() {
    let cli = Cli::new();
    let all = cli.run(["runbooks", "reference"]).code(0).stdout;
    let index: String = all.lines().take(40).collect();
    for word in ["Actions:", "service.restart", "Conditions:", "expressions", "filters", "variables"] {
        assert!(index.contains(word), "{word}: {index}");
    }
    let _ = cli
        .run(["runbooks", "reference", "host", "filters"])
        .code(0)
        .stdout_contains(&["leads: true or false", "selectattr:"]);
    let both: Value =
        serde_json::from_str(&cli.run(["runbooks", "reference", "member", "-o", "json"]).code(0).stdout).unwrap();
    assert_eq!(both["pages"][0]["sort"], "condition");
    assert_eq!(both["topics"][0]["sort"], "type");
}

#[test]
fn the_reference_starts_with_valid_examples() {
    let pages = list_pages();
    assert_eq!(pages[0].name, "host.run");
    for ((name, example), page) in list_examples().zip(&pages) {
        assert!(page.name == name && example.contains(&format!("{name}:")), "{name}");
        let text = format!("title: Example\nsteps:\n{example}");
        assert_eq!(told(name, &text), "");
        assert_eq!(lint_runbook(&parse_runbook(SourceFile::new(name, text)).unwrap()), []);
    }
    let shown = Cli::new().run(["runbooks", "reference", "at_once", "host.run"]).code(0);
    let _ = shown.stdout_contains(&["at_once: The number of hosts", "Example:", "affects: none"]);
}

#[test]
fn check_warns_about_likely_mistakes_without_failing() {
    let cli = Cli::new();
    for (step, expected) in [
        ("hosts: all, do: {service.inspect: {}}", "${{ cluster.hosts }}"),
        ("hosts: a, do: {service.restart: {}}", "leader.move"),
        (r#"hosts: a, hold: {service.stop: {fence: "${{ true }}"}}, steps: [{id: b, do: {wait: {}}}]"#, "leader.move"),
        ("hosts: a, do: {host.run: {script: reboot, affects: member_down}}", "leader.move"),
        ("hosts: a, do: {host.run: {script: 'echo é {{ host.name }}'}}", "write `${{ host.name }}`"),
        ("hosts: a, do: {host.run: {argv: [echo, '{{cluster.name}}']}}", "write `${{cluster.name}}`"),
        ("hosts: a, do: {host.run: {script: 'docker ps --format {{if .ID}}{{.Names}}{{end}} {{'}}", ""),
        ("hosts: [a, b], at_once: 1, do: {service.restart: {}}", ""),
        ("hosts: a, allow: [quorum_loss], do: {service.stop: {}}", ""),
    ] {
        cli.write("mine.yaml", &format!("title: Mine\nsteps:\n  - {{id: a, {step}}}\n"));
        let ran = cli.run(["runbooks", "check", "./mine.yaml"]).code(0).stderr_contains(&[expected]);
        assert_eq!(ran.stderr.contains("mine.yaml:3:"), !expected.is_empty(), "{step}: {ran:?}");
    }
}

#[test]
fn listed_titles_are_complete() {
    let listed: Value = serde_json::from_str(&Cli::new().run(["runbooks", "list", "-o", "json"]).stdout).unwrap();
    for row in listed["runbooks"].as_array().unwrap() {
        let title = row["title"].as_str().unwrap();
        let has_gap = title.split(' ').any(|word| ["", "FOR", "OF"].contains(&word));
        assert!(title.starts_with(char::is_uppercase) && !has_gap, "{title}");
    }
}

#[test]
fn the_embedded_runbooks_are_the_folder() {
    let mut files: Vec<String> = yaml_files(&dir("runbooks"))
        .iter()
        .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
        .collect();
    files.sort();
    let embedded: Vec<&str> = EMBEDDED.iter().map(|(name, _)| *name).collect();
    assert_eq!(embedded, files, "src/engine/runbook/embedded.rs lists runbooks/*.yaml in order");
}

#[test]
fn the_embedded_runbooks_have_no_mistake() {
    let mut wrong = Vec::new();
    for (name, text) in EMBEDDED.iter().chain(PARTS) {
        let told = told(&format!("{name}.yaml"), text);
        if !told.is_empty() {
            wrong.push(told);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The lines of a runbook's checks and steps that say something, without their indentation.
fn statements(text: &str) -> Vec<&str> {
    let lines = text.lines().skip_while(|line| !matches!(*line, "requires:" | "steps:")).map(str::trim);
    lines
        .filter(|line| !line.is_empty() && !line.starts_with('#') && !matches!(*line, "requires:" | "steps:" | "do:"))
        .collect()
}

#[test]
fn no_runbook_repeats_a_block_of_another() {
    const BLOCK: usize = 7;
    let all: Vec<(&str, Vec<&str>)> =
        EMBEDDED.iter().chain(PARTS).map(|(name, text)| (*name, statements(text))).collect();
    let mut observed = BTreeMap::new();
    for (name, lines) in &all {
        for block in lines.windows(BLOCK) {
            let first = *observed.entry(block).or_insert(name);
            assert_eq!(first, name, "make a file in runbooks/parts of:\n{}", block.join("\n"));
        }
    }
}

#[test]
fn runbooks_have_no_multiline_expression_and_no_question_with_conditions() {
    for (name, text) in EMBEDDED.iter().chain(PARTS) {
        for line in text.lines() {
            assert_eq!(
                line.matches("${{").count(),
                line.split("${{").skip(1).filter(|rest| rest.contains("}}")).count(),
                "{name}: {line}"
            );
        }
        let runbook: Runbook = serde_yaml::from_str(text).unwrap();
        for confirm in runbook.all_steps().iter().filter_map(|step| step.action.as_ref()?.get("confirm")) {
            let question = confirm["question"].as_str().unwrap();
            let mut expressions = question.split("${{").skip(1).filter_map(|rest| rest.split("}}").next());
            assert!(
                confirm.get("about").is_none() && !expressions.any(|one| one.contains(" if ")),
                "{name}: {confirm}"
            );
        }
    }
}

#[test]
fn a_part_is_included_but_not_run() {
    let mut catalogue = Catalogue::embedded();
    for (name, _) in PARTS {
        assert!(catalogue.find(name).unwrap_err().to_string().contains("cannot be used alone"), "{name}");
        assert!(catalogue.names().all(|listed| listed != *name));
        let is_included = EMBEDDED.iter().chain(PARTS).any(|(_, text)| text.contains(name));
        let is_added_by_planner = *name == "parts/save-before-start";
        assert!(is_included || is_added_by_planner, "nothing includes {name}");
    }
    assert!(told("x.yaml", "title: x\nrequires: [cluster: {quorum: true}]\nsteps: []").contains("has no steps"));
    let required =
        |part: &str| told("x.yaml", &format!("title: x\nrequires: [{part}]\nsteps: [{{id: a, do: {{wait: {{}}}}}}]"));
    assert_eq!(required("parts/replaceable: {backup: nightly}"), "");
    assert!(required("parts/replaceable: {}").contains("the parameter `backup` is missing"));
    assert!(required("parts/replacable: {}").contains("did you mean `parts/replaceable`?"));
    assert!(required("parts/await-member: {host: etcd-1}").contains("make it a step: `include: parts/await-member`"));
}

/// After a reboot the action sets again what the runbook's override has set.
#[test]
fn every_forced_start_has_the_settings_of_its_override() {
    let held = "hold: {service.override: {name: force-new-cluster, settings: \"";
    for (name, text) in EMBEDDED.iter().chain(PARTS) {
        let forced = text.matches("etcd.force_new_cluster:").count();
        let settings: Vec<&str> = text.split(held).skip(1).filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(settings.len(), forced, "{name}");
        for own in settings {
            assert_eq!(text.matches(&format!(" settings: {own}\n")).count(), 1, "{name}: {own}");
        }
    }
}

/// `ETCDOPS_BLESS=1` writes it again.
#[test]
fn the_schema_file_is_current() {
    let path = dir("runbooks/schema.json");
    let text = format!("{}\n", serde_json::to_string_pretty(&json_schema()).unwrap());
    if std::env::var_os("ETCDOPS_BLESS").is_some() {
        etcdops::base::files::write_private(&path, text.as_bytes()).unwrap();
    }
    let is_current = std::fs::read_to_string(&path).unwrap_or_default() == text;
    assert!(is_current, "write runbooks/schema.json again: ETCDOPS_BLESS=1 cargo test --test main schema_file");
}

#[test]
fn the_schema_accepts_the_embedded_runbooks_and_refuses_mistakes() {
    let right: Vec<&str> = EMBEDDED.iter().chain(PARTS).map(|(_, text)| *text).collect();
    for ((name, _), wrong) in EMBEDDED.iter().chain(PARTS).zip(validation_errors(&json_schema(), &right)) {
        assert_eq!(wrong, None, "{name}");
    }
    let wrong = [
        "title: x\nsteps: [{id: a}]",
        "title: x\nsteps: [{id: a, do: {service.stopp: {}}}]",
        "title: x\nsteps: [{id: a, do: {service.stop: {fence: maybe}}}]",
        "title: x\nsteps: [{id: a, hold: {service.start: {}}, steps: [{id: b, do: {wait: {}}}]}]",
        "title: x\nstep: []",
    ];
    for (text, found) in wrong.iter().zip(validation_errors(&json_schema(), &wrong)) {
        assert!(found.is_some(), "{text}");
    }
}

/// One change to a text: cut, doubled, moved, or with something put in.
fn mutated(text: &str, kind: u8, at: usize, length: usize, put: &str) -> String {
    let letters: Vec<char> = text.chars().collect();
    let at = at % (letters.len() + 1);
    let end = (at + length).min(letters.len());
    let part: String = letters[at..end].iter().collect();
    let head: String = letters[..at].iter().collect();
    let tail: String = letters[end..].iter().collect();
    match kind % 4 {
        0 => format!("{head}{tail}"),
        1 => format!("{head}{part}{part}{tail}"),
        2 => format!("{part}{head}{tail}"),
        _ => format!("{head}{put}{part}{tail}"),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_text_makes_the_checker_panic(
        which in 0..EMBEDDED.len(),
        changes in proptest::collection::vec((any::<u8>(), any::<usize>(), 0_usize..40, "[ -~\n\t\u{e9}]{0,6}|\\$\\{\\{|\\}\\}|steps\\.|: |- |\\[|\\{|&a|\\*a|!!x "), 1..6),
    ) {
        let mut text = EMBEDDED[which].1.to_owned();
        for (kind, at, length, put) in changes {
            text = mutated(&text, kind, at, length, &put);
        }
        let source = SourceFile::new("x.yaml", text);
        let found = match parse_runbook(source.clone()) {
            Err(found) => {
                prop_assert!(!found.is_empty());
                found
            }
            Ok(document) => check_runbook(&document, &Catalogue::embedded()),
        };
        for one in &found {
            prop_assert!(one.span.end <= source.text.len());
        }
        let _ = render(&found, &source, false, None);
    }
}

#[test]
fn includes_in_a_circle_are_shown_as_a_chain() {
    let cli = Cli::new();
    let own = cli.dir("config").join("etcdops/runbooks");
    std::fs::create_dir_all(&own).unwrap();
    let write = |name: &str, include: &str| {
        let text = format!("title: x\nsteps:\n  - {{id: a, include: {include}}}\n");
        etcdops::base::files::write_private(&own.join(name), text.as_bytes()).unwrap();
    };
    write("one.yaml", "two");
    write("two.yaml", "three");
    write("three.yaml", "one");
    let _ = cli.run(["runbooks", "check", "one"]).code(2).stdout_contains(&[
        "includes form a cycle",
        "one → two → three → one",
        "one.yaml:3:22",
        "1 error",
    ]);
}

#[test]
fn a_runbook_of_ones_own_is_begun_checked_and_wins() {
    let cli = Cli::new();
    let _ = cli
        .run(["runbooks", "new", "restart", "--from", "restart"])
        .code(0)
        .stdout("$ROOT/config/etcdops/runbooks/restart.yaml\n")
        .stderr_contains(&["overrides the built-in runbook", "etcdops runbooks check restart"]);
    let text = std::fs::read_to_string(cli.dir("config").join("etcdops/runbooks/restart.yaml")).unwrap();
    assert!(text.starts_with("# yaml-language-server: $schema=./schema.json\ntitle: Restart"), "{text}");
    // Editors read the schema next to it, which an older version may have written.
    let schema = cli.dir("config").join("etcdops/runbooks/schema.json");
    etcdops::base::files::replace(&schema, b"{}").unwrap();
    let _ = cli.run(["runbooks", "check", "restart"]).code(0).stdout("1 runbook checked, no errors\n");
    let current: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(schema).unwrap()).unwrap();
    assert_eq!(current, json_schema());
    let _ = cli.run(["runbooks", "list"]).code(0).stdout_contains(&["user (override)", "Stop etcd on HOSTS"]);
    let _ = cli
        .run(["runbooks", "show", "restart"])
        .code(0)
        .stderr_contains(&["overrides the built-in runbook"])
        .stdout_contains(&["leader.move"]);
    let _ = cli.run(["runbooks", "new", "restart"]).code(2).stderr_contains(&["already exists"]);
    let _ = cli
        .run(["runbooks", "new", "mine"])
        .code(0)
        .stderr_contains(&["etcdops runbooks check mine", "etcdops plan mine --set host=HOST"]);
    let _ = cli.run(["runbooks", "new", "../x"]).code(2).stderr_contains(&["invalid runbook name"]);
}

#[test]
fn runbooks_are_told_as_json_and_unknown_ones_with_the_nearest_name() {
    let cli = Cli::new();
    let ran = cli.run(["runbooks", "list", "-o", "json"]).code(0);
    let list: Value = serde_json::from_str(&ran.stdout).unwrap();
    assert_eq!(list["schema"], "etcdops/runbooks/v1");
    assert_eq!(list["runbooks"].as_array().unwrap().len(), EMBEDDED.len());
    let bad = cli.write("bad.yaml", "title: x\nsteps:\n  - {id: a, do: {service.stopp: {}}}\n");
    let ran = cli.run(["runbooks", "check", "-o", "json", bad.to_str().unwrap()]).code(2);
    let told: Value = serde_json::from_str(&ran.stdout).unwrap();
    let mistake = &told["runbooks"][0]["mistakes"][0];
    assert_eq!(mistake["line"], 3);
    assert_eq!(mistake["hint"], "did you mean `service.stop`?");
    let _ = cli
        .run(["runbooks", "show", "restrat"])
        .code(2)
        .stderr_contains(&["runbook `restrat` not found", "did you mean `restart`?"]);
    let _ = cli.run(["runbooks", "show", "/nowhere.yaml"]).code(2).stderr_contains(&["cannot read /nowhere.yaml"]);
    let _ = cli.run(["runbooks", "reference", "service.stop"]).code(0).stdout_contains(&[
        "fence: true or false",
        "Output:",
        "data_dir (internal): text. The data directory.",
    ]);
    let part = cli.run(["runbooks", "show", "parts/await-member"]).code(0).stderr_contains(&["host: …"]);
    assert!(!part.stderr.contains("--set"), "{}", part.stderr);
    let _ = cli
        .run(["runbooks", "new", "mine", "--from", "parts/await-member"])
        .code(2)
        .stderr_contains(&["include it in a runbook"]);
    let _ =
        cli.run(["runbooks", "reference", "service.stpo"]).code(2).stderr_contains(&["did you mean `service.stop`?"]);
    let ran = cli.run(["runbooks", "schema"]).code(0);
    assert!(ran.stdout.contains("action.service.stop"));
}

#[test]
fn no_line_of_an_embedded_runbook_is_too_long() {
    for (name, text) in EMBEDDED.iter().chain(PARTS) {
        assert_eq!(text.lines().find(|line| line.chars().count() > 150), None, "{name}: this line is too long");
    }
}

#[test]
fn a_confirm_that_looks_like_a_pause_gets_a_warning() {
    let cli = Cli::new();
    let confirm = "{id: ask, do: {confirm: {question: Has the technician finished?}}}";
    let held = format!("{{id: held, hosts: etcd-1, hold: {{service.stop: {{}}}}, steps: [{confirm}]}}");
    let change = "{id: change, hosts: etcd-1, do: {host.run: {script: 'true', affects: none}}}";

    for (steps, is_warned) in
        [(held, true), (format!("{change}, {confirm}"), true), (format!("{confirm}, {change}"), false)]
    {
        cli.write("ours.yaml", &format!("title: Ours\nsteps: [{steps}]\n"));
        let checked = cli.run(["runbooks", "check", "ours.yaml"]).code(0);
        let output = format!("{}{}", checked.stdout, checked.stderr);
        assert_eq!(output.contains("is asked before the run starts"), is_warned, "{output}");
    }
}

/// Plans a custom runbook on three members. It can include `BRIEFED` under any name.
fn plan_custom(text: &str) -> Plan {
    let (world, cluster) = World::of(Version::new(3, 5, 35), 3).build();
    let runbook: Runbook = serde_yaml::from_str(text).unwrap();
    let includes = |_: &str| Ok(serde_yaml::from_str::<Runbook>(BRIEFED).unwrap());
    let parameters = BTreeMap::new();

    let job = Job {
        name: "mine",
        runbook: &runbook,
        includes: &includes,
        cluster: &cluster,
        parameters: &parameters,
        dead: &[],
    };
    job.plan(&world, 1).unwrap()
}

const BRIEFED: &str = r#"title: Briefed
facts:
  members: {do: {members.compare: {}}}
  full:
    do:
      recovery.full:
        without: []
        sequence: {warnings: [From the fact., ""], advice: {text: From the fact, command: etcdops health}}
briefing: facts.full
steps:
  - {id: warn, do: {plan.warn: {text: From a step.}}}
  - {id: next, do: {plan.next_step: {text: From a step}}}
  - {id: result, do: {plan.result: {text: From a step}}}
  - {id: idle, do: {wait: {}}}
"#;

fn list_next_steps(plan: &Plan) -> Vec<&str> {
    plan.summary.next_steps.iter().map(|step| step.text.as_str()).collect()
}

#[test]
fn a_briefing_surrounds_the_declarations_of_the_steps() {
    assert_eq!(told("briefed.yaml", BRIEFED), "");
    let plan = plan_custom(BRIEFED);

    assert_eq!(plan.summary.warnings, ["From the fact.", "From a step."]);
    assert_eq!(list_next_steps(&plan), ["From a step", "From the fact"]);
    assert_eq!(plan.summary.next_steps[1].command.as_deref(), Some("etcdops health"));
    assert_eq!(plan.summary.result, Some(format!("Recovered {}", plan.cluster.name)));
    assert_eq!(plan.steps.len(), 1);
}

#[test]
fn an_included_briefing_applies_at_its_step_and_sets_no_result() {
    let plan = plan_custom(
        "title: Outer
steps:
  - {id: before, do: {plan.warn: {text: Before.}}}
  - {id: inner, include: briefed}
  - {id: after, do: {plan.next_step: {text: After}}}",
    );

    assert_eq!(plan.summary.warnings, ["Before.", "From the fact.", "From a step."]);
    assert_eq!(list_next_steps(&plan), ["From a step", "From the fact", "After"]);
    assert_eq!(plan.summary.result, None);
}

#[test]
fn a_briefing_can_name_a_fact_with_several_hosts() {
    let plan = plan_custom(
        r#"title: Loss
facts:
  each: {hosts: [etcd-1, etcd-2], do: {backup.salvage_sources: {hosts: [etcd-1]}}}
briefing: "${{ facts.each }}"
steps: [{id: idle, do: {wait: {}}}]"#,
    );
    assert!(plan.summary.data_loss.unwrap().contains("keys on unreadable pages"));
}

#[test]
fn an_invalid_briefing_is_reported_with_its_location() {
    for (briefing, message, help) in [
        ("facts.ful", "unknown fact `ful`", "did you mean `facts.full`?"),
        ("facts.members", "`members.compare` has no output for a briefing", "data_loss, diff, warnings"),
        ("facts.full.warnings", "expected a fact", "write `briefing: facts.NAME`"),
        ("full", "expected a fact", "write `briefing: facts.NAME`"),
    ] {
        let told = told("briefed.yaml", &BRIEFED.replace("facts.full", briefing));
        assert_eq!(told.matches("error:").count(), 1, "{told}");
        assert!(told.contains(message) && told.contains(help) && told.contains("briefed.yaml:9:11"), "{told}");
    }
}

#[test]
fn supplied_parameters_give_the_same_invocations_as_written_ones() {
    let omitted = "title: x
requires: [dead: {quorum: false}, disk: {of: [etcd-1], own: 1MiB}]
steps:
  - {id: dead, do: {recovery.dead: {}}}
  - {id: tell, do: {members.tell: {peer_urls: []}}}";
    let written = r#"title: x
requires:
  - dead: {hosts: "${{ run.dead }}", asked_from: "${{ inventory.alive }}", quorum: false}
  - disk: {of: [etcd-1], own: 1048576}
steps:
  - {id: dead, do: {recovery.dead: {copies_on: "${{ inventory.alive }}", known: "${{ cluster.known }}"}}}
  - {id: tell, do: {members.tell: {client_urls: "${{ cluster.client_urls }}", peer_urls: []}}}"#;
    assert_eq!(told("x.yaml", omitted), "");

    let [omitted, written] = [omitted, written].map(|text| {
        let plan = plan_custom(text);
        serde_json::to_string(&(plan.requires, plan.steps)).unwrap()
    });
    assert_eq!(omitted, written);
}

#[test]
fn only_supplied_parameters_may_be_omitted() {
    let told = told("x.yaml", "title: x\nsteps: [{id: a, do: {recovery.from_backup: {backup: nightly}}}]");
    assert!(told.contains("the parameter `members` is missing") && told.matches("error:").count() == 1, "{told}");

    let pages = list_pages();
    let tell = pages.iter().find(|page| page.name == "members.tell").unwrap();
    assert!(!tell.parameters[0].required && tell.parameters[0].doc.ends_with("Default: `cluster.client_urls`."));
}

/// Whether the line above the step with this ID is a comment.
fn has_comment(text: &str, id: &str) -> bool {
    let starts_step = |line: &str| {
        let rest = line.strip_prefix("- id: ").or_else(|| line.strip_prefix("- {id: "));
        rest.is_some_and(|rest| rest.split(',').next() == Some(id))
    };
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.windows(2).any(|pair| pair[0].starts_with('#') && starts_step(pair[1]))
}

#[test]
fn every_built_in_step_says_what_it_does() {
    let mut unexplained = Vec::new();
    for (name, text) in EMBEDDED.iter().chain(PARTS) {
        let runbook: Runbook = serde_yaml::from_str(text).unwrap();
        for step in runbook.all_steps() {
            if step.title.is_none() && step.phase.is_none() && !has_comment(text, &step.id) {
                unexplained.push(format!("{name}: {}", step.id));
            }
        }
    }
    assert!(unexplained.is_empty(), "add a title, or a comment above the step:\n{}", unexplained.join("\n"));
}
