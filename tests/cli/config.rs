//! `etcdops config`, and what every command says about wrong settings.

use std::os::unix::fs::PermissionsExt;

use crate::support::cli::Cli;
use crate::support::schema::validation_errors;

const ONE: &str = "\
clusters:
  tools-k8s:
    endpoints: [http://127.0.0.1:1]
    ssh: {local: true, become: none}
    service: {kind: process, process_dir: nowhere}
";

/// Every form of every key that has several.
const FORMS: &str = "\
defaults: {api: ssh, tools: /opt/etcd, ssh: {user: ops}, backups: {copies: s3://all}}
clusters:
  a:
    discovery_srv: {domain: example.org, name: a}
    api: auto
    timeout: 9s
    auth: {user: root, password_file: password}
    want: {members: 5, version: 3.6}
    freeze: {on: 'true', off: 'true'}
    backups:
      encrypt: {to: [keys.txt], identity: key.txt}
      copies: [s3://first, {to: s3://second, keep: {daily: 7}, instance_role: true}]
    hosts:
      plain:
      short: {ssh: ops@10.0.0.2}
      long: {ssh: {destination: 10.0.0.3, port: 2222, become: none}, service: {kind: static-pod}}
  b:
    discovery_srv: example.org
    want: {version: 3.6.16}
    backups: {encrypt: {to: keys.txt}, copies: s3://only}
  c: {discovery_srv: example.org, api: null, tools: null, ssh: {user: null}, backups: {copies: null}}
";

#[test]
fn the_schema_and_the_reader_agree() {
    let printed = Cli::new().run(["config", "schema"]).code(0).stdout;
    let schema = serde_json::from_str(&printed).unwrap();
    let changes = [
        ("api: auto", "api: tunnel"),
        ("timeout:", "timeuot:"),
        ("members: 5", "members: five"),
        ("daily: 7", "daily: -7"),
        ("{ssh: ops@10.0.0.2}", "{tools: /opt}"),
        ("api: auto", "ssh: {destination: a}"),
        ("kind: static-pod", "kind: pod"),
        ("clusters:", "cluster:"),
    ];
    let wrong = changes.map(|(from, to)| FORMS.replace(from, to));
    let right = [ONE, FORMS, include_str!("../released/etcdops.yaml")];
    let all: Vec<&str> = right.into_iter().chain(wrong.iter().map(String::as_str)).collect();
    for (text, mistake) in all.iter().zip(validation_errors(&schema, &all)) {
        let read =
            etcdops::cluster::inventory::Inventory::load(&etcdops::base::yaml::SourceFile::new("etcdops.yaml", *text));
        let is_right = right.contains(text);
        assert_eq!((mistake.is_none(), read.is_ok()), (is_right, is_right), "{text}\n{mistake:?}\n{:?}", read.err());
    }
}

#[test]
fn an_invalid_entry_fails_only_its_cluster() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", &format!("{ONE}  typo:\n    endpoints: [http://127.0.0.1:2]\n    bakups: {{}}\n"));

    let _ = cli.run(["--cluster", "tools-k8s", "backups", "list"]).code(0).stderr_contains(&["invalid entry typo"]);
    let _ = cli.run(["--cluster", "typo", "backups", "list"]).code(2).stderr_contains(&["did you mean `backups`?"]);
    let all = cli.run(["backups", "list", "--all", "-o", "json"]).code(2).stdout;
    let all: serde_json::Value = serde_json::from_str(&all).unwrap();
    assert_eq!([0, 1].map(|index| all["clusters"][index]["exit_code"].clone()), [0, 2]);
    let _ = cli.run(["health", "--all"]).code(12).stdout_contains(&["the entry typo in etcdops.yaml"]);

    // Neither the only valid entry nor a cluster without settings takes its place.
    for flags in [&[][..], &["--endpoints", "http://127.0.0.1:2"]] {
        let _ = cli.run([flags, &["backup", "--yes"]].concat()).code(2).stderr_contains(&["unknown key `bakups`"]);
    }

    // These lines may belong to the valid entry.
    for lines in ["  backups: {store: elsewhere}\n", "backups: {store: elsewhere}\n", "defaults: {bakups: {}}\n"] {
        cli.write("etcdops.yaml", &format!("{ONE}{lines}"));
        let _ = cli.run(["--cluster", "tools-k8s", "backups", "list"]).code(2).stderr_contains(&["the inventory"]);
    }
}

#[test]
fn an_empty_key_removes_its_default_with_a_warning_except_for_backups() {
    let cli = Cli::new();
    let defaults = "defaults: {auth: {user: alice}, tls: {ca: /alice}, ssh: {user: alice}, backups: {store: alice}}";
    let write = |lines: &str| {
        cli.write("etcdops.yaml", &format!("{defaults}\nclusters:\n  c:\n    endpoints: ['a:2379']\n{lines}"))
    };

    write("    auth:\n    tls:\n    ssh:\n    backups: null\n");
    let shown = cli.run(["config", "show"]).code(0).stderr_contains(&["`auth` has no value", "`tls` has", "`ssh` has"]);
    assert!(!shown.stdout.contains("alice"), "{}", shown.stdout);

    write("    backups:\n");
    let _ = cli.run(["config", "show"]).code(2).stderr_contains(&["`backups` has no value"]);
}

#[test]
fn inventories_are_looked_for_in_order() {
    let mut cli = Cli::new();
    let named = |name: &str| ONE.replace("tools-k8s", name);
    cli.run(["config", "show"]).code(2).stderr_contains(&["no cluster is configured", "./etcdops.yaml", "--endpoints"]);
    cli.write("../config/etcdops/etcdops.yaml", &named("of-the-user"));
    cli.run(["config", "show"]).code(0).stdout_contains(&["cluster of-the-user"]);
    cli.write("etcdops.yaml", &named("of-the-folder"));
    cli.run(["config", "show"]).code(0).stdout_contains(&["cluster of-the-folder (etcdops.yaml)"]);
    cli.write("variable.yaml", &named("of-the-variable"));
    cli.write("flag.yaml", &named("of-the-flag"));
    cli.set("ETCDOPS_CONFIG", "variable.yaml");
    cli.run(["config", "show"]).code(0).stdout_contains(&["cluster of-the-variable"]);
    cli.run(["config", "show", "--config", "flag.yaml"]).code(0).stdout_contains(&["cluster of-the-flag"]);
    cli.run(["config", "show", "--config", "none.yaml"])
        .code(2)
        .stderr_contains(&["cannot read the inventory none.yaml", "check the path in --config"]);
}

#[test]
fn an_inventory_that_others_may_have_planted_is_used_only_by_name() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", ONE);
    let mode = |mode: u32| std::fs::set_permissions(cli.work(), std::fs::Permissions::from_mode(mode)).unwrap();
    mode(0o1777);
    cli.run(["config", "show"]).code(2).stderr_contains(&[
        "cannot trust the inventory",
        "is world-writable",
        "--config ./etcdops.yaml",
    ]);
    cli.run(["config", "show", "--config", "./etcdops.yaml"]).code(0).stdout_contains(&["cluster tools-k8s"]);
    mode(0o775);
    cli.run(["config", "show"]).code(0).stdout_contains(&["cluster tools-k8s"]);
}

#[test]
fn every_mistake_of_a_file_is_shown_with_its_line_and_a_hint() {
    let cli = Cli::new();
    cli.write(
        "etcdops.yaml",
        "clusters:\n  c:\n    endpoints: [https://a]\n    datadir: /x\n    hosts:\n      b: {ssh: -oProxyCommand=x}\n",
    );
    cli.run(["config", "show"]).code(2).stdout("").stderr_contains(&[
        "etcdops.yaml:3:17",
        "write for example `https://a:2379`",
        "etcdops.yaml:4:5",
        "did you mean `data_dir`?",
        "etcdops.yaml:6:16",
        "begins with `-`",
        "has 3 errors",
    ]);
    for (text, part) in [
        ("", "the file is empty"),
        ("clusters:\n\tc: {}\n", "a tab is used for indentation; YAML needs spaces"),
        ("clusters: {c: {api: ssh, api: direct}}", "the key `api` appears twice"),
    ] {
        cli.write("etcdops.yaml", text);
        cli.run(["config", "show"]).code(2).stderr_contains(&[part]);
    }
}

#[test]
fn an_unknown_cluster_is_told_with_the_nearest_name() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", ONE);
    cli.run(["config", "show", "--cluster", "tool-k8s"]).code(2).stderr_contains(&[
        "cluster `tool-k8s` not found",
        "clusters in ./etcdops.yaml: tools-k8s",
        "did you mean `--cluster tools-k8s`?",
    ]);
}

#[test]
fn secrets_are_refused_where_others_can_read_them() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", ONE);
    let refused = cli.run(["config", "show", "--user", "root:hunter2"]).code(2);
    assert!(!refused.stderr.contains("hunter2"), "{}", refused.stderr);
    let _ = refused.stderr_contains(&["cannot take a password in --user", "--password-file"]);
    let password = cli.write("password", "hunter2\n");
    std::fs::set_permissions(&password, std::fs::Permissions::from_mode(0o644)).unwrap();
    let words = ["--user", "root", "--password-file", "password", "--timeout", "2s"];
    cli.run(["config", "check"].into_iter().chain(words))
        .code(2)
        .stdout_contains(&["readable by other users", "chmod 600"]);
    std::fs::set_permissions(&password, std::fs::Permissions::from_mode(0o600)).unwrap();
    let shown = cli.run(["config", "show"].into_iter().chain(words)).code(0);
    assert!(!shown.stdout.contains("hunter2"));
    let _ = shown.stdout_contains(&["auth.password_file", "--password-file"]);
}

#[test]
fn a_wrong_key_file_is_found_before_anything_is_asked() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", ONE);
    cli.write("not-a-key", "hello\n");
    let words = ["config", "check", "--cert", "not-a-key", "--key", "none", "--timeout", "1s"];
    cli.run(words).code(2).stdout_contains(&["the certificate not-a-key contains no certificate"]);
}

#[test]
fn documents_name_their_schema() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", ONE);
    let shown = cli.run(["config", "show", "-o", "json"]).code(0);
    let document: serde_json::Value = serde_json::from_str(&shown.stdout).unwrap();
    assert_eq!(document["schema"], "etcdops/config/v1");
    assert_eq!(document["cluster"], "tools-k8s");
    let checked = cli.run(["config", "check", "-o", "json", "--timeout", "2s"]).code(2);
    let document: serde_json::Value = serde_json::from_str(&checked.stdout).unwrap();
    assert_eq!((&document["schema"], &document["ok"]), (&"etcdops/config-check/v1".into(), &false.into()));
}
