//! `--all`: many clusters, of which some are broken.

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, Port};
use crate::support::wait_until;

#[test]
fn every_cluster_has_its_line_and_the_worst_comes_first() {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    let dead = Port::take();
    let mut cli = Cli::new();
    let url = etcds.url(0);
    let inventory = format!(
        "clusters:\n  a: {{endpoints: ['{url}']}}\n  b: {{endpoints: ['http://127.0.0.1:{}']}}\n  c: {{endpoints: ['{url}'], tls: {{ca: missing.crt}}}}\n",
        dead.number
    );
    cli.write("etcdops.yaml", &inventory);
    wait_until("etcd serves", || cli.run(["health", "--cluster", "a"]).code == 0);

    let shown = cli.run(["health", "--all"]).code(12).stdout;
    let lines: Vec<&str> = shown.lines().collect();
    assert_eq!(lines[0], "3 clusters: 2 unknown, 1 healthy", "{shown}");
    let names: Vec<&str> = lines[3..6].iter().map(|line| &line[..1]).collect();
    assert_eq!(names, ["b", "c", "a"], "{shown}");
    assert!(lines.iter().all(|line| line.chars().count() <= 100), "{shown}");
    assert!(shown.contains("For details: etcdops --cluster b health"), "{shown}");
    assert!(shown.contains("missing.crt"), "{shown}");

    let document: Value = serde_json::from_str(&cli.run(["health", "--all", "-o", "json"]).stdout).unwrap();
    assert_eq!(document["schema"], "etcdops/fleet/v1");
    assert_eq!(document["clusters"][2]["verdict"], "healthy");
    assert_eq!(document["clusters"][0]["schema"], "etcdops/health/v1");

    let line = cli.run(["health", "--all", "-o", "nagios"]).code(3).stdout;
    assert!(line.starts_with("ETCD UNKNOWN - 3 clusters: b: unknown; c: unknown | clusters=3"), "{line}");
    let metrics = cli.run(["health", "--all", "--try-write", "-o", "prometheus"]).code(12).stdout;
    for metric in [
        "# TYPE etcdops_cluster_state gauge\n",
        "etcdops_cluster_state{cluster=\"a\"} 0\n",
        "etcdops_cluster_state{cluster=\"b\"} 3\n",
        "etcdops_cluster_checks_incomplete{cluster=\"a\"} 0\n",
        "etcdops_cluster_accepts_writes{cluster=\"a\"} 1\n",
    ] {
        assert!(metrics.contains(metric), "{metric}: {metrics}");
    }
    let _ = cli.run(["health", "--all", "--cluster", "a"]).code(2).stderr_contains(&["cannot combine --all"]);
    let _ = cli.run(["members", "-o", "prometheus"]).code(2).stderr_contains(&["only `health`"]);
    // With several clusters, etcdops alone shows them all.
    cli.set("COLUMNS", "60");
    let home = cli.run([""; 0]).code(12).stdout;
    assert!(home.starts_with("3 clusters") && home.lines().all(|line| line.chars().count() <= 60), "{home}");
}

#[test]
fn a_failing_cluster_does_not_stop_the_backups_of_the_others() {
    let (etcds, dead) = ([false, true].map(|secure| Etcds::start(DEFAULT_VERSION, 1, secure, &[])), Port::take());
    let (ca, cli) = (etcds[1].ca.as_ref().unwrap(), Cli::new());
    let (cert, key) = ca.client();
    let inventory = serde_json::json!({
        "defaults": {"backups": {"store": "store", "keep": {"last": 1}}, "runs": {"keep": 1}},
        "clusters": {
            "dead": {"endpoints": [format!("http://127.0.0.1:{}", dead.number)]},
            "prompt": {"endpoints": [etcds[0].url(0)], "auth": {"user": "root"}},
            "a": {"endpoints": [etcds[0].url(0)]},
            "b": {"endpoints": [etcds[1].url(0)], "tls": {"ca": ca.certificate, "cert": cert, "key": key}, "backups": {"keep": {"last": 5}}},
            "copy": {"endpoints": [etcds[0].url(0).replace("127.0.0.1", "localhost")]},
        },
    });
    cli.write("etcdops.yaml", &inventory.to_string());
    for (etcd, name) in etcds.iter().zip(["a", "b"]) {
        wait_until("etcd serves", || etcd.etcdctl(0, &["put", "owner", name]).status.success());
    }
    let _ = cli.run(["backup", "--all"]).code(3).stderr_contains(&["--yes"]);
    let _ = cli.run(["backup", "--all", "--plan"]).stdout_contains(&["==> a <==", "Back up b"]);
    assert!(!cli.work().join("store/a").exists());

    let _ = cli
        .run(["backup", "--all", "--yes", "--color", "always"])
        .code(3)
        .stdout_contains(&["\u{1b}[32m✓"])
        .stderr_contains(&["2 of 5 clusters: dead, prompt", "auth.password_file", "\u{1b}[31merror:"]);
    let names = cli.run(["backup", "--all", "--yes", "--quiet"]).code(3).stdout;
    for name in ["a", "b"] {
        let backup = names.lines().find_map(|line| line.strip_prefix(&format!("{name}\t"))).unwrap();
        assert_eq!(
            cli.run(["--cluster", name, "backups", "get", "owner", "--from", backup]).code(0).stdout.trim(),
            name
        );
    }
    let clusters = |command: &str, code| {
        let document = cli.run(format!("{command} --all -o json").split(' ')).code(code).stdout;
        serde_json::from_str::<Value>(&document).unwrap()["clusters"].as_array().unwrap().clone()
    };
    let count_backups = |cluster: &Value| cluster["output"][0]["backups"].as_array().unwrap().len();
    assert_eq!(clusters("backups list", 0).iter().map(count_backups).collect::<Vec<_>>(), [1, 2, 1, 0, 0]);
    assert_eq!(cli.run(["runs", "list", "--no-ssh"]).stdout.matches("Back up b").count(), 1);
    let checked = clusters("config check --no-ssh", 2);
    assert_eq!(
        checked.iter().map(|cluster| cluster["exit_code"].as_u64().unwrap()).collect::<Vec<_>>(),
        [0, 0, 0, 2, 2]
    );

    let table = cli.run(["health", "--all"]).code(12).stdout;
    let row = |name: &str| table.lines().find(|line| line.starts_with(&format!("{name} "))).unwrap();
    assert!(row("a").contains("Same cluster as copy") && row("copy").contains("Same cluster as a"), "{table}");
    assert!(row("b").trim_end().ends_with(" s") || row("b").trim_end().ends_with(" min"), "{table}");
}

#[test]
fn backups_through_two_local_ports_are_listed_by_cluster_id() {
    let (etcds, cli) = ([(); 2].map(|()| Etcds::start(DEFAULT_VERSION, 1, false, &[])), Cli::new());
    for etcd in &etcds {
        wait_until("etcd serves", || etcd.etcdctl(0, &["put", "a", "b"]).status.success());
        let _ = cli.run(["--endpoints", &etcd.url(0), "backup", "--no-ssh", "--yes"]).code(0);
    }
    let listed = cli.run(["--endpoints", &etcds[0].url(0), "backups", "list"]).stderr_contains(&["several clusters"]);
    assert_eq!(listed.stdout.matches("Cluster ID ").count(), 2, "{}", listed.stdout);
}
