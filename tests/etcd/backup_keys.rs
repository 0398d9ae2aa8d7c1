//! Single keys out of backups, and what fills a database, read without any etcd.

use serde_json::{Value, json};

use crate::etcd::backups_boot::{cli_with, serving};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::terminal::Terminal;

pub fn add(cli: &Cli, etcds: &Etcds, name: &str) {
    let file = etcds.path(&format!("{name}.db")).to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &file]);
    let _ = cli.run(["backups", "add", &file]).code(0);
}

/// The words that a command shows on a terminal, with one space between them.
pub fn on_terminal(cli: &Cli, command: &str) -> String {
    let mut program = cli.command();
    program.args(command.split(' ')).env("TERM", "dumb");
    Terminal::with_columns(program, 80).read_to_end().split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn keys_are_listed_compared_and_printed_verbatim() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    for (key, value) in [
        ("/registry/namespaces/shop", "1"),
        ("/registry/pods/shop/web", "one"),
        ("/registry/pods/other/web", "one"),
        ("/app/\u{1b}[31mred", "\u{1b}]0;title\u{7}"),
        ("/app/gone", "1"),
    ] {
        etcds.control(0, &["put", key, value]);
    }
    add(&cli, &etcds, "old");
    etcds.control(0, &["put", "/registry/pods/shop/web", "two"]);
    etcds.control(0, &["put", "/registry/pods/shop/new", "1"]);
    etcds.control(0, &["del", "/app/gone"]);
    add(&cli, &etcds, "new");

    let keys = cli.run(["backups", "keys", "old", "--namespace", "shop"]).code(0).stdout;
    assert_eq!(keys, "/registry/namespaces/shop\n/registry/pods/shop/web\n");
    // What a terminal would obey is visible, and a program gets every byte.
    let keys = cli.run(["backups", "keys", "new", "--prefix", "/app/"]).code(0).stdout;
    assert_eq!(keys, "/app/\\x1b[31mred\n");
    for key in ["/app/\u{1b}[31mred", keys.trim_end()] {
        assert_eq!(cli.run(["backups", "get", key, "--from", "new"]).code(0).stdout, "\u{1b}]0;title\u{7}");
    }
    let missing = cli.run(["backups", "get", "/app/gone", "--from", "new"]).code(3).stderr;
    assert!(missing.contains("key /app/gone not found in backup new"), "{missing}");

    let difference = cli.run(["backups", "diff", "old", "new"]).code(0).stdout;
    let expected = "- /app/gone\n+ /registry/pods/shop/new\n~ /registry/pods/shop/web\n";
    assert_eq!(difference, expected);
}

#[test]
fn top_lists_the_largest_prefixes_first() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    let large = "x".repeat(5000);
    for number in 0..5 {
        etcds.control(0, &["put", &format!("/registry/events/{number}"), &large]);
        etcds.control(0, &["put", "/registry/leases/one", "short"]);
    }
    add(&cli, &etcds, "first");
    etcds.control(0, &["put", "/registry/events/new", &large]);
    add(&cli, &etcds, "second");
    let top = ["top", "--backup", "sec", "--compare", "first", "-o", "json"];
    let top: Value = serde_json::from_str(&cli.run(top).code(0).stdout).unwrap();
    let (events, leases) = (&top["prefixes"][0], &top["prefixes"][1]);
    assert_eq!((&events["prefix"], &events["keys"]), (&"/registry/events/".into(), &6.into()), "{top:#}");
    assert!(events["growth_bytes"].as_i64().unwrap() > 5000, "{top:#}");
    assert_eq!((&leases["keys"], &leases["old_revisions"]), (&1.into(), &4.into()), "{top:#}");
    assert_eq!(top["largest_keys"][0]["key"], "/registry/events/new", "{top:#}");
    let narrowed = cli.run(["top", "--backup", "first", "--prefix", "/registry/leases/"]).code(0).stdout;
    assert!(narrowed.lines().last().unwrap().starts_with("/registry/leases/one "), "{narrowed}");
    let live = cli.run(["--endpoints", &etcds.url(0), "top"]).code(0).stdout;
    assert!(live.lines().nth(1).unwrap().contains("/registry/events/"), "{live}");
}

#[test]
fn kubernetes_objects_are_found_by_name_and_described() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    add(&cli, &etcds, "old");
    let metadata = json!({"name": "pg", "namespace": "shop", "uid": "u-1", "labels": {"a": "\u{1b}[2J"}});
    let widget =
        json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata, "status": {}}).to_string();
    let encrypted = "k8s:enc:aescbc:v1:key1:ciphertext";
    for (key, value) in [
        ("/registry/example.com/widgets/shop/pg", widget.as_str()),
        ("/registry/example.com/gadgets/shop/a", "1"),
        ("/registry/example.org/gadgets/shop/a", "2"),
        ("/registry/secrets/shop/token", encrypted),
        ("/registry/services/specs/shop/front", "service"),
        ("/registry/services/endpoints/shop/front", "endpoints"),
        ("/registry/events/shop/started", "event"),
        ("service/front", "literal"),
    ] {
        etcds.control(0, &["put", key, value]);
    }
    add(&cli, &etcds, "new");
    let get = |words: &str| cli.run(["backups", "get", "--from", "new"].into_iter().chain(words.split(' ')));

    for (words, raw) in [
        ("widget/pg --namespace shop", widget.as_str()),
        ("secret/token -n shop", encrypted),
        ("service/front -n shop", "service"),
        ("service/front", "literal"),
        ("gadget.example.org/a -n shop", "2"),
    ] {
        let _ = get(words).code(0).stdout(raw).stderr("");
    }
    let yaml = "apiVersion: example.com/v1\nkind: Widget\nmetadata:\n  name: pg\n  namespace: shop\n  labels:\n    a: \"\\u001b[2J\"\n";
    let _ = get("widget/pg -n shop -o yaml").code(0).stdout(yaml);
    for (words, code, expected) in [
        ("/registry/services/shop/front", 3, "did you mean `/registry/services/specs/shop/front`?"),
        ("widget/pg", 3, "did you mean `/registry/example.com/widgets/shop/pg`?"),
        ("gadget/a -n shop", 2, "did you mean `/registry/example.org/gadgets/shop/a`?"),
        ("/registry/secrets/shop/token -n other", 2, "cannot use --namespace"),
        ("secret/token -n shop -o yaml", 3, "aescbc key key1"),
        ("service/front -o yaml", 3, "not a Kubernetes object"),
    ] {
        let _ = get(words).code(code).stdout("").stderr_contains(&[expected]);
    }
    let _ = cli.run(["backups", "list", "-o", "yaml"]).code(2).stdout("");

    let shown = on_terminal(&cli, "backups get widget/pg -n shop --from new");
    assert!(shown.starts_with("kind Widget (example.com/v1) name pg namespace shop UID u-1"), "{shown}");
    assert!(!shown.contains('\u{1b}'), "{shown:?}");
    let shown = on_terminal(&cli, "backups get secret/token -n shop --from new");
    assert!(shown.contains("name token namespace shop encrypted with provider aescbc, key key1"), "{shown}");

    let event = "+ /registry/events/shop/started";
    let shown = on_terminal(&cli, "backups diff old new");
    assert!(
        shown.contains("events 1 0 0") && shown.contains("+ /registry/secrets/") && !shown.contains(event),
        "{shown}"
    );
    let shown = on_terminal(&cli, "backups diff old new --prefix /registry/");
    assert!(shown.contains(event), "{shown}");
    let _ = cli.run(["backups", "diff", "old", "new"]).code(0).stdout_contains(&[event]);
}
