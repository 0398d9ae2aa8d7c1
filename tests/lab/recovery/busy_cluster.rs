//! Accidents on clusters with authentication, thousands of writes and compactions.

use crate::support::lab::RealHosts;
use crate::support::past::{MANY_WRITES, Past};
use crate::support::sequence::Change::Stop;
use crate::support::sequence::Event::{On, Write};
use crate::support::sequence::{Runner, Setup, Testbed};

fn cluster(minor: u8, past: Past) -> Runner<RealHosts> {
    let setup = Setup { minor, past, ..Setup::THREE };
    Runner::new(setup, RealHosts::new(setup))
}

#[test]
fn a_restore_stops_if_the_network_heals() {
    let mut cluster = cluster(5, Past::ALL);
    cluster.a_restore_stops_if_the_network_heals("recover --from-backup");
    cluster.a_restore_stops_if_the_network_heals("recover --from-copy etcd-3");
}

#[test]
fn a_serving_cluster_is_restored_from_any_member() {
    cluster(5, Past { has_auth: true, ..Past::NONE }).a_serving_cluster_is_restored_from_any_member();
}

#[test]
fn an_abandoned_backup_does_not_replace_a_survivor() {
    cluster(5, Past { writes: MANY_WRITES, ..Past::NONE }).an_abandoned_backup_does_not_replace_a_survivor();
}

#[test]
fn writes_that_a_rolled_back_majority_lacks_are_saved() {
    cluster(4, Past::ALL).writes_that_a_rolled_back_majority_lacks_are_saved();
}

#[test]
fn a_member_that_was_down_for_long_is_replaced_and_its_space_is_freed() {
    cluster(6, Past { has_leases: false, ..Past::ALL })
        .a_member_that_was_down_for_long_is_replaced_and_its_space_is_freed();
}

#[test]
fn maintenance_commands_keep_the_other_keys() {
    cluster(5, Past::ALL).maintenance_commands_keep_the_other_keys();
}

#[test]
fn source_host_does_not_rejoin_the_cluster_restored_from_it() {
    cluster(5, Past::NONE).the_source_of_a_restore_does_not_rejoin_its_twin();
}

#[test]
fn logins_are_not_counted_as_writes() {
    let mut cluster = cluster(6, Past { has_auth: true, ..Past::NONE });
    cluster.given(&[Write(2)]);
    cluster.expect(0, "health", 0, "");
    cluster.given(&[On(vec![1, 2], Stop)]);
    cluster.expect(0, "health", 11, "no quorum");

    let listed = cluster.testbed.run(0, &["recover", "--plan"]).output;
    let revisions = listed.lines().filter_map(|line| line.split_once("  intact  ")).map(|(_, rest)| rest.trim());
    let revisions: Vec<&str> = revisions.collect();
    assert_eq!(revisions, [revisions[0]; 3], "{listed}");
}

#[test]
fn manual_restore_is_kept_if_its_other_hosts_are_dead() {
    cluster(6, Past { has_auth: true, ..Past::NONE }).a_manual_restore_stays_if_its_other_hosts_are_dead();
}

#[test]
fn unrelated_cluster_is_neither_accepted_nor_recovered() {
    let setup = Setup { lists_neighbor: true, ..Setup::THREE };
    Runner::new(setup, RealHosts::new(setup)).a_neighbor_is_neither_accepted_nor_recovered();
}
