//! The fixtures of release 0.6.0. Checks that do not affect each other share a lab, which saves its start.

use std::fs;

use super::transcript::{is_recording, program};
use super::{Release, fixture, lab_with_keys, left, recovery, text};
use crate::support::cli::Cli;
use crate::support::dns;
use crate::support::lab::{Finished, Lab};

const RELEASE: Release = Release("0.6.0");
const PAUSED: Release = Release("0.6.0/paused");

const SRV_NAME: &str = "_etcd-client-c1._tcp.example.test";

#[test]
fn the_inventory_and_the_runbooks_are_read_as_before() {
    let cli = Cli::new();
    cli.write("inspect.yaml", &text(&RELEASE.file("inspect.yaml")));
    PAUSED.put_journal(&cli.dir("state").join("etcdops"));
    RELEASE.assert_works_without_a_cluster(&cli);
}

#[test]
fn saved_plans_and_the_last_known_state_are_written_as_they_were_read() {
    recovery::round_trip_plans_and_state(RELEASE);
}

#[test]
fn a_pin_keeps_its_backup() {
    recovery::assert_pin_keeps_backup(RELEASE);
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_srv_records_are_used_if_the_lookup_fails() {
    let path = format!("etcdops/clusters/srv/{SRV_NAME}.json");
    let stored = fixture(&RELEASE.file("srv.json"));
    if is_recording() {
        let targets = [1, 2].map(|port| (0, 0, port, "localhost.".to_owned()));
        let cli = set_up_discovery([(SRV_NAME.to_owned(), targets.to_vec())].into()).await;
        Finished::from(cli.command_at(&program()).args(["config", "show"]).output().unwrap()).expect_success();
        fs::copy(cli.dir("state").join(&path), &stored).unwrap();
    }

    let cli = set_up_discovery(dns::Records::new()).await;
    let _ = cli.run(["config", "show"]).code(3);

    let target = cli.dir("state").join(path);
    fs::create_dir_all(target.parent().unwrap()).unwrap();
    fs::copy(stored, target).unwrap();
    let shown = cli.run(["config", "show", "-o", "json"]).code(0);
    let _ = shown.stdout_contains(&["http://localhost:1", "http://localhost:2", SRV_NAME]);
}

/// Returns a bastion whose inventory has `discovery_srv`, and whose resolver serves `records`.
async fn set_up_discovery(records: dns::Records) -> Cli {
    let resolver = dns::serve(records).await;
    let mut cli = Cli::new();
    cli.set("ETCDOPS_RESOLVER", &resolver.to_string());
    cli.write("etcdops.yaml", "clusters: {lab: {discovery_srv: {domain: example.test, name: c1}}}\n");
    cli
}

#[test]
fn on_hosts_paused_and_killed_runs_are_resumed_and_a_saved_plan_is_applied() {
    let lab = lab_with_keys();
    acknowledge_paused_run(&lab);
    RELEASE.resume_and_apply(&lab);
}

fn acknowledge_paused_run(lab: &Lab) {
    let run = PAUSED.run();
    PAUSED.put_journal(&lab.bastion().home().join(".local/state/etcdops"));
    PAUSED.put_host_files(lab);
    lab.exec("etcd-2", "echo before >/etc/inspection; touch /run/frozen");

    lab.etcdops(&["resume", &run, "--yes"]).assert_output(5, &["Inspect the disk of etcd-2."]);
    assert_eq!(lab.exec("etcd-2", "test -e /run/frozen && cat /etc/inspection"), "before\n");

    lab.etcdops(&["resume", &run, "--acknowledge", "frozen/inspect", "--yes"]).expect_success();
    assert_eq!(lab.exec("etcd-2", "cat /etc/inspection"), "before\nafter\n", "each step runs once");
    assert_eq!(left(lab), "");
}

#[test]
fn on_hosts_backups_key_lists_and_undo_records_are_used() {
    recovery::use_backup_store(RELEASE);
}

#[test]
fn on_hosts_a_saved_plan_of_a_recovery_is_applied() {
    recovery::apply_recovery_plan(RELEASE);
}

#[test]
fn on_hosts_run_summaries_are_listed_and_a_killed_recovery_is_resumed() {
    recovery::resume_recovery(RELEASE);
}
