//! Sequences with one right result.

mod space;

use super::testbed::Simulation;
use crate::sim::hints::in_child;
use crate::support::sequence::Change::{Break, PowerOff, PowerOn, RollBack, Start, Stop, Wipe};
use crate::support::sequence::Event::{FollowAdvice, On, Run, Write};
use crate::support::sequence::{Invocation, Runner, Setup, Testbed, Writes};

/// Plays the case once for each variant.
pub(super) fn play<V: Copy>(setup: Setup, variants: &[V], case: impl Fn(&mut Runner<Simulation>, V)) {
    in_child(|home| {
        for variant in variants {
            case(&mut Runner::new(setup, Simulation::new(setup, home)), *variant);
        }
    });
}

#[test]
fn two_dead_hosts_rejoin_the_serving_history() {
    play(Setup::THREE, &[false, true], Runner::dead_hosts_rejoin_the_serving_history);
}

#[test]
fn three_dead_hosts_rejoin_the_serving_history() {
    play(Setup { members: 5, ..Setup::THREE }, &[false, true], Runner::dead_hosts_rejoin_the_serving_history);
}

#[test]
fn member_commands_save_the_writes_of_a_returned_host() {
    play(Setup::THREE, &["add-member etcd-1", "remove-member etcd-1"], |cluster, line| {
        let (context, old) = cluster.lose_majority(false);
        cluster.expect(0, "recover --full", 0, "");
        cluster.given(&[Write(3), On(context, PowerOn)]);
        cluster.expect(1, line, 0, "writes that only etcd-1 has (saved as a backup)");
        cluster.assert_serves_all_but(2, &old);
    });
}

#[test]
fn the_operator_chooses_between_unrecorded_histories() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.the_operator_chooses_between_unrecorded_histories());
}

#[test]
fn a_recovery_stops_if_quorum_returns() {
    play(
        Setup::THREE,
        &["recover --from-copy etcd-3", "recover --from-backup", "recover --from-backup --upload once"],
        Runner::a_recovery_stops_if_quorum_returns,
    );
}

#[test]
fn a_write_after_any_change_of_a_restore_is_served_afterwards() {
    play(Setup::THREE, &(1..=24).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[On(vec![1, 2], Stop)]);
        let (line, meanwhile) = ("recover --from-backup".to_owned(), vec![On(vec![1, 2], Start), Write(2)]);
        cluster.given(&[Run(Invocation { line, pause_at: Some(change), meanwhile, ..Invocation::default() })]);
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

#[test]
fn a_write_after_any_change_of_a_restore_with_joins_is_served_afterwards() {
    play(Setup::THREE, &(1..=32).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[On(vec![1, 2], Stop)]);
        let line = "recover --from-backup --upload once".to_owned();
        let meanwhile = vec![On(vec![1, 2, 3], Start), Write(2)];
        cluster.given(&[Run(Invocation { line, pause_at: Some(change), meanwhile, ..Invocation::default() })]);
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

#[test]
fn a_deliberate_restore_covers_the_writes_up_to_its_stop() {
    play(Setup::THREE, &["recover --from-backup"], |cluster, line| {
        let run =
            Invocation { line: line.to_owned(), pause_at: Some(1), meanwhile: vec![Write(4)], ..Invocation::default() };
        let lost = cluster.given(&[Write(1), Run(run)]);
        cluster.assert_last_outcome(0, "is serving");
        assert_eq!(lost.len(), 5);
        cluster.assert_serves_all_but(3, &lost);
    });
}

#[test]
fn manual_restore_is_not_undone() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_manual_restore_stays());
}

#[test]
fn manual_restore_is_kept_if_its_other_hosts_are_dead() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_manual_restore_stays_if_its_other_hosts_are_dead());
}

#[test]
fn unrelated_cluster_is_neither_accepted_nor_recovered() {
    let setup = Setup { lists_neighbor: true, ..Setup::THREE };
    play(setup, &[()], |cluster, ()| cluster.a_neighbor_is_neither_accepted_nor_recovered());
}

#[test]
fn a_mistyped_ssh_line_changes_nothing() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_mistyped_ssh_line_changes_nothing());
}

#[test]
fn rolled_back_disks_are_recommended_before_an_older_backup() {
    play(Setup::THREE, &["recover --full", "recover --force-new-cluster"], |cluster, line| {
        cluster.given(&[Write(5)]);
        cluster.testbed.image = cluster.testbed.world.fork();
        let lost = cluster.given(&[Write(5)]);
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![1, 2, 3], RollBack)]);
        cluster.expect(0, "recover", 3, "then take a backup. (recommended) loses: at least 5 revisions");
        cluster.expect(0, "recover --start", 3, "recommended now: etcdops recover --full");
        cluster.expect(0, line, 0, "5 revisions");
        cluster.assert_serves_all_but(3, &lost);
    });
}

#[test]
fn the_operator_decides_if_the_newest_backup_is_salvaged() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![1, 2, 3], Stop)]);
        cluster.expect(0, "recover --salvage etcd-2", 0, "Restored sim");
        cluster.given(&[On(vec![1, 2, 3], Wipe), FollowAdvice(0)]);
        assert!(cluster.transcript.ends_with("The operator must decide.\n"), "{}", cluster.transcript);
    });
}

#[test]
fn a_host_on_which_a_recovery_has_failed_is_the_source_of_the_next_one() {
    play(Setup::THREE, &[0, 1], |cluster, account| {
        cluster.given(&[Write(5), On(vec![2, 3], Wipe), On(vec![1], Break)]);
        cluster.expect(0, "recover --full", 1, "recommended now: etcdops recover --full");
        cluster.expect(account, "recover --full", 0, "abandons and fences etcd-1");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_host_that_a_guard_refuses_is_replaced() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![2, 3], Wipe)]);
        cluster.testbed.world.skew_clock("etcd-2", 3_600_000);
        cluster.expect(0, "recover", 3, "add etcd-3 and etcd-4, then take a backup. (recommended)");
        cluster.expect(0, "recover --full", 0, "abandons and fences etcd-2");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_survivor_that_no_host_reaches_is_only_the_source() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![1], Stop), On(vec![2, 3], Wipe)]);
        cluster.testbed.world.isolate_from_peers("etcd-1");
        cluster.expect(0, "recover", 3, "restore the data of etcd-1 on etcd-2, etcd-3 and etcd-4");
        cluster.expect(0, "recover --full", 0, "abandons and fences etcd-1");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_wrong_clock_on_this_machine_is_only_a_warning() {
    play(Setup::THREE, &[(-90_000, 2, "ahead of"), (28_800_000, 1, "behind")], |cluster, (skew, first, direction)| {
        cluster.given(&[On((first..=3).collect(), Wipe)]);
        for number in 1..=4 {
            cluster.testbed.world.skew_clock(&format!("etcd-{number}"), skew);
        }
        cluster.expect(0, "recover", 3, "(recommended)");
        cluster.expect(0, "recover --full", 0, &format!("{direction} the hosts"));
        assert_eq!(cluster.testbed.truth().serving, [1, 2, 3].into());
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_host_with_a_wrong_clock_is_found_although_this_machine_has_one_too() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![2, 3], Wipe)]);
        for (host, skew) in [("etcd-1", 90_000), ("etcd-2", 3_600_000), ("etcd-3", 90_000), ("etcd-4", 90_000)] {
            cluster.testbed.world.skew_clock(host, skew);
        }
        cluster.expect(0, "recover --full", 0, "abandons and fences etcd-2");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn an_abandoned_member_that_serves_leaves_after_its_successor_has_joined() {
    play(Setup { members: 1, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.expect(0, "recover --full --without etcd-9", 2, "not found in the inventory");
        cluster.expect(0, "recover --full --without etcd-1,etcd-2", 3, "nothing was changed");
        cluster.expect(0, "recover --full --without etcd-1", 0, "");
        cluster.given(&[On(vec![1], Start)]);
        assert_eq!(cluster.testbed.truth().serving, [2].into());
        cluster.assert_serves_all_but(1, &Writes::new());
    });
}

#[test]
fn single_methods_leave_out_an_abandoned_host() {
    play(Setup::THREE, &["--force-new-cluster", "--from-copy etcd-1", "--from-backup"], |cluster, method| {
        cluster.given(&[On(vec![2], Wipe), On(vec![1], Break)]);
        cluster.expect(0, &format!("recover {method} --without etcd-1"), 0, "");
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

/// `wiped` decides between a rebuild and a restore.
fn take_over_after_each_change(wiped: &[usize]) {
    let cases: Vec<(usize, bool)> = (1..=30).flat_map(|change| [(change, false), (change, true)]).collect();
    play(Setup::THREE, &cases, |cluster, (change, is_killed)| {
        let (line, meanwhile) = ("recover --full".to_owned(), vec![On(vec![2], PowerOff)]);
        let first = Invocation { line, pause_at: Some(change), meanwhile, is_killed, ..Invocation::default() };
        cluster.given(&[On(wiped.to_vec(), Wipe), Run(first)]);
        if matches!(cluster.last.code, Some(1 | 6)) {
            cluster.assert_last_outcome(cluster.last.code.unwrap(), "etcdops recover");
            assert!(!cluster.last.output.contains("remove-member"), "{}", cluster.transcript);
        }
        cluster.expect(change % 2, "recover --full", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
        cluster.given(&[FollowAdvice(0)]);
    });
}

#[test]
fn a_rebuild_is_taken_over_after_any_change() {
    take_over_after_each_change(&[2, 3]);
}

#[test]
fn a_restore_is_taken_over_after_any_change() {
    take_over_after_each_change(&[1, 2, 3]);
}

#[test]
fn a_refused_takeover_leaves_the_run_resumable() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let first = Invocation {
            line: "recover --full".to_owned(),
            pause_at: Some(4),
            is_killed: true,
            ..Invocation::default()
        };
        cluster.given(&[On(vec![2, 3], Wipe), Run(first)]);
        cluster.expect(0, "recover --full --dead etcd-1", 3, "--without");
        cluster.expect(0, "resume", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_recovery_after_which_writes_are_refused_does_not_succeed() {
    play(Setup::THREE, &[("NOSPACE", 0), ("CORRUPT", 10)], |cluster, (alarm, code)| {
        cluster.testbed.world.raise_alarm("etcd-1", alarm);
        cluster.given(&[On(vec![3], Stop)]);
        let ran = cluster.testbed.run(0, &["recover", "--full", "--yes"]);
        assert_eq!(ran.code, Some(code), "{}", ran.output);
        assert_eq!(cluster.testbed.run(0, &["alarms"]).output.contains(alarm), code != 0);
    });
}
