//! A start compares the data of the members first.

use crate::support::lab::RealHosts;
use crate::support::past::Past;
use crate::support::sequence::Change::Stop;
use crate::support::sequence::Event::{On, Traffic, Write};
use crate::support::sequence::{Runner, Setup, Writes};

fn cluster(minor: u8, past: Past) -> Runner<RealHosts> {
    let setup = Setup { minor, past, ..Setup::THREE };
    Runner::new(setup, RealHosts::new(setup))
}

#[test]
fn the_only_real_data_is_not_started_beside_a_new_leader() {
    // With frequent Raft snapshots, the leader would send its whole database.
    let past = Past { has_raft_snapshots: true, ..Past::NONE };
    cluster(5, past).no_command_starts_the_only_real_data_beside_a_new_leader();
}

#[test]
fn a_stale_majority_is_not_started() {
    cluster(6, Past::NONE).a_stale_majority_is_not_started();
}

#[test]
fn the_cluster_from_before_a_restore_is_not_started() {
    cluster(6, Past::NONE).the_cluster_from_before_a_restore_is_not_started();
}

#[test]
fn a_member_that_only_lags_starts_without_a_backup() {
    let mut cluster = cluster(4, Past::ALL);
    cluster.given(&[Write(3), Traffic, On(vec![2], Stop), Traffic, Traffic, Write(2)]);

    cluster.expect(0, "start etcd-2", 0, "Data loss none");

    cluster.assert_serves_all_but(3, &Writes::new());
}
