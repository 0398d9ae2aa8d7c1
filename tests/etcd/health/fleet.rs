//! `health --all`: many clusters, of which some are ill.

use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{Etcds, Port, USUAL};
use crate::support::wait_until;

#[test]
fn every_cluster_has_its_line_and_the_worst_comes_first() {
    let etcds = Etcds::start(USUAL, 1, false, &[]);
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
