//! A recovery discards only the data that its plan named.

use crate::support::lab::RealHosts;
use crate::support::sequence::{Runner, Setup};

fn cluster(minor: u8) -> Runner<RealHosts> {
    let setup = Setup { minor, ..Setup::THREE };
    Runner::new(setup, RealHosts::new(setup))
}

#[test]
fn dead_hosts_rejoin_and_their_writes_are_in_a_backup() {
    let mut cluster = cluster(6);
    cluster.dead_hosts_rejoin_the_serving_history(false);
    let lab = &cluster.testbed.lab;
    let listed: serde_json::Value =
        serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
    let planned = lab.etcdops(&["clean", "--all-hosts", "--plan"]).expect_success();
    assert!(planned.contains("old-history-etcd-1 has all of its data"), "{planned}");

    let names = listed["backups"].as_array().unwrap().iter().map(|backup| backup["name"].as_str().unwrap());
    for saved in names.filter(|name| name.contains("old-history")) {
        assert!(lab.etcdops(&["backups", "keys", saved]).expect_success().contains("write-17-key"));
        lab.etcdops(&["backups", "remove", saved, "--yes"]).expect_success();
    }
    let cleaned = lab.etcdops(&["clean", "--all-hosts", "--yes"]);
    assert!(cleaned.stdout.contains("only copy"), "{cleaned:#?}");
    lab.exec("etcd-1", "grep -r -q write-17-key /var/lib/etcd/*.old");
}

#[test]
fn dead_hosts_that_serve_again_rejoin() {
    cluster(5).dead_hosts_rejoin_the_serving_history(true);
}

#[test]
fn the_operator_chooses_between_unrecorded_histories() {
    cluster(4).the_operator_chooses_between_unrecorded_histories();
}

#[test]
fn a_recovery_stops_if_quorum_returns() {
    let mut cluster = cluster(6);
    cluster.a_recovery_stops_if_quorum_returns("recover --from-copy etcd-3");
    cluster.a_recovery_stops_if_quorum_returns("recover --from-backup");
}

#[test]
fn manual_restore_is_not_undone() {
    cluster(6).a_manual_restore_stays();
}

#[test]
fn a_mistyped_ssh_line_changes_nothing() {
    cluster(5).a_mistyped_ssh_line_changes_nothing();
}
