//! Internal names work in a user's runbook, but the checks name them, and the reference marks them.

use std::net::TcpListener;

use serde_json::{Value, json};

use crate::support::cli::Cli;

const ADVICE: &str = "Internal names can change in any release.";

/// One use of each kind.
const INTERNAL: &str = r#"title: Mine
facts:
  unit: {hosts: etcd-1, do: {service.inspect: {}}}
requires:
  - dead: {quorum: false}
  - parts/replaceable: {backup: nightly}
steps:
  - {id: prune, do: {backup.prune: {}}}
  - {id: take, do: {backup.take: {suspect: true}}}
  - {id: start, include: recover-start, with: {hosts: [etcd-1]}}
  - {id: copy, include: backup-offline, with: {host: etcd-1, keep_stopped: true}}
  - {id: field, do: {note: {text: "${{ cluster.known_id }}"}}}
  - {id: output, do: {note: {text: "${{ facts.unit.restore_into }}"}}}
"#;

/// The line and the message of each warning about `INTERNAL`.
const USES: [(usize, &str); 8] = [
    (5, "condition `dead` is internal"),
    (6, "part `parts/replaceable` is internal"),
    (8, "action `backup.prune` is internal"),
    (9, "parameter `suspect` of `backup.take` is internal"),
    (10, "runbook `recover-start` is internal"),
    (11, "parameter `keep_stopped` of `backup-offline` is internal"),
    (12, "field `known_id` of `cluster` is internal"),
    (13, "output `restore_into` of `service.inspect` is internal"),
];

const NOTE: &str = "title: Say hello\nsteps: [{id: say, do: {note: {text: hello}}}]\n";

fn write_personal_runbook(cli: &Cli, name: &str, text: &str) {
    cli.write(&format!("../config/etcdops/runbooks/{name}.yaml"), text);
}

fn run_json(cli: &Cli, line: &str) -> Value {
    let ran = cli.run(line.split(' ').chain(["-o", "json"]));
    serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
}

/// Asserts that the list has both public and internal items, and that the public ones come first.
#[track_caller]
fn assert_public_first(is_internal: &[bool]) {
    assert!(is_internal.is_sorted() && is_internal.contains(&false) && is_internal.contains(&true), "{is_internal:?}");
}

fn list_marks(items: &Value) -> Vec<bool> {
    items.as_array().unwrap().iter().map(|item| item["internal"].as_bool().unwrap()).collect()
}

#[test]
fn runbooks_check_names_each_use_and_advises_once() {
    let cli = Cli::new();
    cli.write("mine.yaml", INTERNAL);

    let ran = cli.run(["runbooks", "check", "mine.yaml"]).code(0).stdout("1 runbook checked, no errors\n");
    assert_eq!(ran.stderr.matches(ADVICE).count(), 1, "{}", ran.stderr);
    assert_eq!(ran.stderr.matches("warning:").count(), USES.len(), "{}", ran.stderr);
    let _ = ran.stderr_contains(&["mine.yaml:5:5: condition `dead` is internal"]);

    let checked = run_json(&cli, "runbooks check mine.yaml");
    let warnings = checked["runbooks"][0]["warnings"].as_array().unwrap();
    let found: Vec<Value> = warnings.iter().map(|warning| json!([warning["line"], warning["message"]])).collect();
    assert_eq!(json!(found), json!(USES));
}

#[test]
fn config_check_names_each_use_and_advises_once() {
    let cli = Cli::new();
    // The findings about runbooks need no etcd that responds.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", silent.local_addr().unwrap());
    cli.write("etcdops.yaml", &format!("clusters: {{lab: {{endpoints: ['{url}'], api: direct, timeout: 1s}}}}\n"));
    write_personal_runbook(&cli, "mine", INTERNAL);

    let checked = run_json(&cli, "config check --no-ssh");
    let findings = checked["findings"].as_array().unwrap();
    let findings: Vec<&Value> = findings.iter().filter(|finding| finding["what"] == "runbook").collect();
    assert_eq!(findings.len(), USES.len(), "{checked:#}");
    for (finding, (line, message)) in findings.into_iter().zip(USES) {
        let text = finding["text"].as_str().unwrap();
        assert!(text.contains(&format!("mine.yaml:{line}:")) && text.ends_with(message), "{text}");
        assert_eq!(finding["verdict"], "warning");
    }

    let shown = cli.run(["config", "check", "--no-ssh"]).stdout;
    assert_eq!(shown.matches(ADVICE).count(), 1, "{shown}");
}

#[test]
fn the_template_and_the_built_in_runbooks_get_no_warning() {
    let cli = Cli::new();
    let created = cli.run(["runbooks", "new", "mine"]).code(0);
    assert!(!created.stderr.contains("internal"), "{}", created.stderr);

    write_personal_runbook(&cli, "outer", "title: Outer\nsteps: [{id: a, include: mine, with: {host: etcd-1}}]\n");
    let checked = cli.run(["runbooks", "check"]).code(0);
    assert!(!checked.stderr.contains("internal"), "{}", checked.stderr);
}

#[test]
fn a_copy_with_internal_names_gets_a_warning() {
    let cli = Cli::new();
    cli.write("original.yaml", INTERNAL);
    let copied = cli.run(["runbooks", "new", "mine", "--from", "original.yaml"]).code(0);
    let _ = copied.stderr_contains(&["the copy has 8 uses of internal names", "etcdops runbooks check mine"]);
}

#[test]
fn an_override_of_an_internal_runbook_is_a_use_of_its_name() {
    let cli = Cli::new();
    write_personal_runbook(&cli, "recover-start", NOTE);
    write_personal_runbook(&cli, "move-leader", NOTE);

    let internal = cli.run(["runbooks", "check", "recover-start"]).code(0);
    let _ = internal.stderr_contains(&["recover-start.yaml:1:1: the overridden runbook `recover-start` is internal"]);
    let public = cli.run(["runbooks", "check", "move-leader"]).code(0);
    assert!(!public.stderr.contains("internal"), "{}", public.stderr);
}

#[test]
fn the_reference_shows_public_names_first() {
    let cli = Cli::new();
    assert_public_first(&list_marks(&run_json(&cli, "runbooks reference")["pages"]));

    let chosen = run_json(&cli, "runbooks reference backup.take host");
    assert_public_first(&list_marks(&chosen["pages"][0]["parameters"]));
    assert_public_first(&list_marks(&chosen["pages"][0]["output"]));
    assert_public_first(&list_marks(&chosen["topics"][0]["entries"]));

    let shown = cli.run(["runbooks", "reference", "backup.prune", "backup.take", "cluster"]).code(0);
    let _ = shown.stdout_contains(&["action (internal)", "purpose: ", "suspect (internal): ", "known (internal): "]);
}

#[test]
fn the_schema_shows_public_names_first() {
    let schema: Value = serde_json::from_str(&Cli::new().run(["runbooks", "schema"]).code(0).stdout).unwrap();
    let definitions = &schema["$defs"];
    let is_internal = |definition: &Value| definition["x-internal"] == true;

    for sort in ["action", "condition"] {
        let names = definitions[sort]["properties"].as_object().unwrap().keys();
        let marks: Vec<bool> = names.map(|name| is_internal(&definitions[format!("{sort}.{name}")])).collect();
        assert_public_first(&marks);
    }

    let parameters = definitions["action.backup.take"]["properties"].as_object().unwrap();
    assert_public_first(&parameters.values().map(is_internal).collect::<Vec<_>>());
    assert!(parameters["suspect"]["description"].as_str().unwrap().starts_with("Internal"));
}

#[test]
fn completion_offers_public_names_first() {
    let cli = Cli::new();
    for words in [&["run", ""][..], &["run", "backup-offline", "--set", ""]] {
        let output = cli.command().env("ETCDOPS_COMPLETE", "fish").args(["--", "etcdops"]).args(words).output();
        let offered = String::from_utf8(output.unwrap().stdout).unwrap();

        // Files have no help.
        let helps = offered.lines().filter_map(|line| line.split_once('\t'));
        let marks: Vec<bool> = helps.map(|(_, help)| help.starts_with("(internal)")).collect();
        assert_public_first(&marks);
    }
}

#[test]
fn show_marks_internal_runbooks_and_parameters() {
    let cli = Cli::new();
    let public = cli.run(["runbooks", "show", "backup-offline"]).code(0);
    let _ = public.stderr_contains(&["backup-offline (built in)", "host=… host", "keep_stopped=… (internal) bool"]);
    let _ = cli.run(["runbooks", "show", "recover-full"]).code(0).stderr_contains(&["(built in, internal)"]);

    let shown = run_json(&cli, "runbooks show backup-offline");
    assert_eq!(shown["internal"], false);
    let internal_parameters = shown["internal_parameters"].as_array().unwrap();
    assert!(internal_parameters.contains(&json!("keep_stopped")) && !internal_parameters.contains(&json!("host")));
}

#[test]
fn a_runbook_for_includes_is_public_but_not_listed() {
    let cli = Cli::new();
    assert!(!cli.run(["runbooks", "list"]).code(0).stdout.contains("join-member"));
    assert_eq!(run_json(&cli, "runbooks show join-member")["internal"], false);
}
