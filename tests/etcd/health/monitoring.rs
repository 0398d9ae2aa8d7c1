//! Ignored problems, the Prometheus metrics, and the alert rules.

use std::fs::File;
use std::process::Command;

use serde_json::Value;

use super::{all_healthy, cluster_of, until};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

#[track_caller]
fn assert_succeeds(promtool: &mut Command) {
    let output = promtool.output().expect("promtool is missing: run tests/setup");
    let message = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&message));
}

#[test]
fn the_alert_rules_pass_their_tests() {
    let tests = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/etcd/health/alerts_test.yaml");
    assert_succeeds(Command::new("promtool").args(["test", "rules", tests]));
}

#[tokio::test]
async fn an_ignored_problem_stays_visible_and_raises_no_alert() {
    let (etcds, cli) = (Etcds::start(DEFAULT_VERSION, 1, true, &[]), Cli::new());
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let inventory = |more: &str| {
        let [ca, cert, key] = [&cluster.tls.ca, &cluster.tls.cert, &cluster.tls.key].map(|path| path.clone().unwrap());
        let tls = format!("{{ca: {}, cert: {}, key: {}}}", ca.display(), cert.display(), key.display());
        let entry = format!("endpoints: ['{}'], tls: {tls}, backups: {{store: store}}{more}", etcds.url(0));
        cli.write("etcdops.yaml", &format!("clusters:\n  c: {{{entry}}}\n"));
    };
    let health = |words: &[&str]| cli.run([&["health", "--no-ssh"], words].concat());
    inventory("");
    let _ = health(&["-o", "nagios"]).code(1).stdout_contains(&["no verified backup"]);
    let alerting = r#"etcdops_problem{cluster="c",code="backup-missing",severity="warning",ignored="false"} 1"#;
    let mut metrics = health(&["-o", "prometheus"]).stdout_contains(&[alerting]).stdout;
    let _ =
        health(&["-o", "nagios", "--ignore", "backup-missing"]).code(0).stdout_contains(&["ignored: backup-missing"]);
    let _ = health(&["--ignore", "backup-mising"]).code(2).stderr_contains(&["did you mean `backup-missing`"]);

    inventory(", health: {ignore: [backup-mising]}");
    let _ = health(&[]).code(2).stderr_contains(&["etcdops.yaml:2:", "did you mean `backup-missing`"]);
    inventory(", health: {ignore: [backup-missing]}");
    let _ = health(&[]).code(0).stdout_contains(&["ignored: backup-missing"]);
    let _ = health(&["-o", "prometheus"])
        .stdout_contains(&[r#"ignored="true"} 1"#, r#"etcdops_cluster_problems{cluster="c"} 0"#]);
    let document: Value = serde_json::from_str(&health(&["-o", "json"]).stdout).unwrap();
    assert_eq!(
        (document["problems"].as_array().unwrap().len(), &document["ignored"][0]["code"]),
        (0, &"backup-missing".into())
    );

    let before = jiff::Timestamp::now().as_second();
    let _ = cli.run(["backup", "--yes", "--scheduled", "1h"]).code(0);
    let text = health(&["-o", "prometheus"]).stdout;
    let value = |name: &str| -> i64 {
        let line = text.lines().find(|line| line.starts_with(name)).unwrap_or_else(|| panic!("{name}: {text}"));
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    assert!((before..=jiff::Timestamp::now().as_second()).contains(&value("etcdops_backup_newest_timestamp_seconds")));
    assert!(value("etcdops_member_certificate_expiry_timestamp_seconds") > before);
    for output in [&metrics, &text] {
        let file = File::open(cli.write("metrics.prom", output)).unwrap();
        assert_succeeds(Command::new("promtool").args(["check", "metrics"]).stdin(file));
    }
    metrics += &text;
    let rules = include_str!("../../../packaging/etcdops-alerts.yaml");
    let words = rules.split(|c: char| !c.is_ascii_lowercase() && c != '_');
    for name in words.filter(|word| word.starts_with("etcdops_")) {
        assert!(metrics.contains(&format!("# TYPE {name} ")), "the rules use {name}");
    }
}
