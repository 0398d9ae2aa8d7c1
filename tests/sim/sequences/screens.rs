//! Screens that must not mislead in an incident.

use super::cases::play;
use super::testbed::Simulation;
use crate::support::sequence::Change::{PowerOff, Stop, Wipe};
use crate::support::sequence::Event::{On, Write};
use crate::support::sequence::{Runner, Setup, Writes};

#[track_caller]
fn assert_absent(cluster: &Runner<Simulation>, text: &str) {
    let output = cluster.last.output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!output.contains(text), "{}\nunexpected: {text}", cluster.transcript);
}

#[test]
fn a_refused_dead_flag_is_not_recommended_again() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![2, 3], Stop), On(vec![3], Wipe)]);
        cluster.expect(0, "recover --force-new-cluster etcd-1 --dead etcd-2", 3, "etcd-2 is not dead");
        cluster.assert_last_outcome(3, "recommended now: etcdops recover --full");
        assert_absent(cluster, "--dead etcd-2");
    });
}

#[test]
fn a_member_that_the_plan_stops_is_not_called_down() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "stop etcd-2 etcd-3", 3, "(1 of 3 voters up, 2 needed), because this plan also stops etcd-");
        assert_absent(cluster, "also down");

        cluster.given(&[On(vec![2], Stop)]);
        cluster.expect(0, "stop etcd-3", 3, "because etcd-2 is also down");
    });
}

#[test]
fn only_a_member_whose_host_is_gone_is_unreachable() {
    play(Setup { members: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2], Stop), On(vec![3], PowerOff)]);
        cluster.expect(0, "health", 10, "");

        let row = |host: &str| cluster.last.output.lines().find(|line| line.starts_with(host)).unwrap();
        assert!(row("etcd-2 ").contains("stopped") && row("etcd-3 ").contains("unreachable"), "{}", cluster.transcript);
    });
}

#[test]
fn a_recovery_does_not_promise_to_start_a_running_member() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![2, 3], Stop)]);
        cluster.expect(0, "recover", 0, "A full recovery will start etcd-2 and etcd-3, then take a backup.");
    });
}

#[test]
fn a_recovery_of_several_runs_shows_one_plan() {
    let methods = ["recover --from-copy etcd-1", "recover --force-new-cluster etcd-1 --then-restore"];
    play(Setup::THREE, &methods, |cluster, line| {
        cluster.given(&[Write(5), On(vec![2, 3], Wipe)]);
        cluster.expect(0, line, 0, "Restore");

        assert_eq!(cluster.last.output.matches("\n  Data loss ").count(), 1, "{}", cluster.transcript);
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}
