//! The recommendation after a second event.

use super::cases::play;
use crate::support::past::Past;
use crate::support::sequence::Change::{
    Break, DamageWal, ForceNewCluster, PowerOff, PowerOn, Restore, RestoreWithNewToken, RollBack, Start, Stop, Wipe,
};
use crate::support::sequence::Event::{FollowAdvice, On, Run, Write};
use crate::support::sequence::{Event, Invocation, Setup, Testbed, Writes};

const TWO: Setup = Setup { members: 2, ..Setup::THREE };

fn kill_after(line: &str, change: usize) -> Event {
    Run(Invocation { line: line.to_owned(), pause_at: Some(change), is_killed: true, ..Invocation::default() })
}

fn disturb_after(line: &str, change: usize, event: Event) -> Event {
    Run(Invocation { line: line.to_owned(), pause_at: Some(change), meanwhile: vec![event], ..Invocation::default() })
}

#[test]
fn all_dead_hosts_rejoin_a_cluster_that_has_moved_to_a_spare_host() {
    play(TWO, &[(Stop, 0), (Stop, 1), (Wipe, 0), (Wipe, 1)], |cluster, (change, account)| {
        cluster.given(&[On(vec![1, 2], change), On(vec![1, 2], PowerOff)]);
        cluster.expect(0, "recover --full", 0, "spare host etcd-3");
        cluster.given(&[Write(3), On(vec![1, 2], PowerOn), Write(0)]);
        for command in ["recover", "health"] {
            let output = cluster.testbed.run(account, &[command]).output;
            assert!(!output.contains("stop etcd-3"), "{change:?}: {output}");
        }
        cluster.given(&[FollowAdvice(account)]);
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

fn recover_from_a_forgotten_member(past: Past) {
    play(Setup { past, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2, 3], PowerOff)]);
        cluster.expect(0, "recover --full", 0, "spare host etcd-4");
        cluster.given(&[On(vec![1], RollBack), On(vec![1], Start), FollowAdvice(1)]);
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_member_that_the_others_have_forgotten_is_the_source() {
    recover_from_a_forgotten_member(Past::NONE);
}

#[test]
fn a_forgotten_member_is_the_source_although_its_status_requires_a_login() {
    recover_from_a_forgotten_member(Past { has_auth: true, ..Past::NONE });
}

#[test]
fn a_restore_onto_a_spare_host_is_taken_over_after_any_change() {
    play(Setup { members: 1, ..Setup::THREE }, &(1..=9).collect::<Vec<_>>(), |cluster, change| {
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![1], PowerOff), kill_after("recover --full", change)]);
        cluster.expect(0, "recover --full", 0, "");
        cluster.assert_serves_all_but(1, &Writes::new());
    });
}

#[test]
fn another_account_takes_over_a_recovery_that_has_locked_only_a_spare_host() {
    play(TWO, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1, 2], PowerOff), kill_after("recover --full", 1), On(vec![1, 2], PowerOn)]);
        cluster.given(&[On(vec![2], Stop), FollowAdvice(1)]);
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

#[test]
fn a_member_from_before_a_manual_restore_is_replaced_and_not_started() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1, 2, 3], Stop), On(vec![1, 2], Restore), On(vec![1, 2], Start), Write(20)]);
        cluster.given(&[FollowAdvice(0)]);
        cluster.assert_last_outcome(0, "Add etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_member_from_before_a_manual_restore_does_not_count_toward_quorum() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let all = || vec![1, 2, 3];
        cluster.given(&[On(all(), Restore), On(all(), Start), Write(20), On(vec![1], RollBack), On(vec![3], Wipe)]);
        cluster.given(&[FollowAdvice(0)]);
        cluster.assert_last_outcome(0, "Start etcd-2 as a single-member cluster");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_former_member_that_still_runs_is_fenced_before_a_start() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![3], Stop), On(vec![1], ForceNewCluster), On(vec![1], Stop), FollowAdvice(0)]);
        assert!(!cluster.transcript.contains("exit: Some(1)"), "{}", cluster.transcript);
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_failed_safety_check_blames_no_host() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[disturb_after("recover --from-backup", 1, On(vec![1, 2, 3], Stop))]);
        cluster.assert_last_outcome(1, "recommended now: etcdops recover --full");
        cluster.given(&[FollowAdvice(0)]);
        assert_eq!(Vec::from_iter(cluster.testbed.truth().serving), [1, 2, 3]);
    });
}

#[test]
fn a_member_that_somebody_stops_during_a_restore_is_not_blamed() {
    play(TWO, &(1..=20).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[disturb_after("recover --from-backup", change, On(vec![2], Stop))]);

        let plan = cluster.testbed.run(0, &["recover", "--plan"]).output;
        assert!(!plan.contains("has failed on"), "{}{plan}", cluster.transcript);

        cluster.given(&[FollowAdvice(0)]);
        assert_eq!(Vec::from_iter(cluster.testbed.truth().serving), [1, 2], "{}", cluster.transcript);
    });
}

#[test]
fn members_that_somebody_stops_before_a_resume_are_not_blamed() {
    let setup = Setup { members: 5, past: Past { has_auth: true, ..Past::NONE }, ..Setup::THREE };
    play(setup, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2, 3], Stop), kill_after("recover --start", 2), On(vec![1, 2, 3, 4, 5], Stop)]);
        cluster.expect(0, "resume", 1, "etcd was stopped after it started");

        cluster.given(&[FollowAdvice(0)]);
        assert_eq!(Vec::from_iter(cluster.testbed.truth().serving), [1, 2, 3, 4, 5], "{}", cluster.transcript);
    });
}

#[test]
fn no_start_is_recommended_while_the_serving_data_is_disputed() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2, 3], DamageWal)]);
        cluster.expect(0, "recover --force-new-cluster --then-restore", 0, "");
        cluster.given(&[On(vec![1, 2, 3], RollBack), On(vec![2, 3], Start), Write(0)]);

        let output = cluster.testbed.run(0, &["recover", "-o", "json"]).output;
        assert!(output.contains("\"recommended_command\": null"), "{output}");
    });
}

#[test]
fn a_member_that_somebody_starts_during_its_stop_is_not_blamed() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[disturb_after("recover --from-copy etcd-3", 1, On(vec![3], Start))]);
        cluster.assert_last_outcome(1, "failed to stop etcd");

        cluster.given(&[On(vec![3], Wipe), FollowAdvice(0)]);
        assert_eq!(Vec::from_iter(cluster.testbed.truth().serving), [1, 2, 3], "{}", cluster.transcript);
    });
}

#[test]
fn old_data_that_may_not_be_the_newest_is_not_recommended() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "health", 0, "");
        cluster.given(&[Write(1), On(vec![2, 3], PowerOff), On(vec![1], Wipe)]);
        cluster.expect(0, "recover --full", 0, "spare host etcd-4");
        cluster.given(&[On(vec![2, 3], PowerOn)]);
        cluster.expect(0, "remove-member etcd-1", 0, "");
        cluster.given(&[On(vec![2, 3], Stop), Write(0)]);

        let plan = cluster.testbed.run(0, &["recover", "--plan"]).output;
        assert!(plan.contains("recover --put-back") && plan.contains("--of-cluster"), "{plan}");
        cluster.given(&[FollowAdvice(0)]);
    });
}

#[test]
fn a_host_on_which_a_recovery_has_failed_is_avoided_for_an_hour() {
    play(Setup::THREE, &[(58, true), (61, false)], |cluster, (minutes, is_avoided)| {
        cluster.given(&[Write(5), On(vec![2, 3], Wipe), On(vec![1], Break)]);
        cluster.expect(0, "recover --full", 1, "");
        cluster.expect(0, "runs abandon", 0, "");

        cluster.testbed.world.advance(std::time::Duration::from_mins(minutes));

        let plan = cluster.testbed.run(0, &["recover", "--plan"]).output;
        assert_eq!(plan.contains("--without etcd-1"), is_avoided, "{plan}");
    });
}

#[test]
fn the_hint_does_not_declare_a_host_dead_that_has_come_back() {
    play(Setup { members: 1, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1], PowerOff), disturb_after("recover --full", 5, On(vec![1], PowerOn))]);
        cluster.assert_last_outcome(1, "etcdops recover");
        assert!(!cluster.last.output.contains("--dead"), "{}", cluster.transcript);
    });
}

#[test]
fn nothing_is_recommended_while_another_run_has_the_lock() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[kill_after("restart etcd-2", 1), On(vec![3], Wipe), Write(0)]);
        let output = cluster.testbed.run(1, &["recover", "-o", "json"]).output;
        assert!(output.contains("\"recommended_command\": null") && output.contains("etcdops resume"), "{output}");
    });
}

#[test]
fn a_broken_host_is_replaced_after_a_repair_by_hand() {
    play(Setup::THREE, &[ForceNewCluster, Restore], |cluster, change| {
        cluster.given(&[Write(2), On(vec![2], change), Write(0), On(vec![3], Break), FollowAdvice(0)]);
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn data_of_an_earlier_cluster_does_not_make_a_backup_the_best_option() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(1, "recover --from-backup", 0, "");
        cluster.given(&[Event::BackupTimer, Write(8), On(vec![1, 2], RollBack), On(vec![3], Stop), FollowAdvice(0)]);
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_database_with_the_writes_of_both_clusters_needs_no_choice() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![2], Wipe), On(vec![1, 3], RestoreWithNewToken), On(vec![1, 3], Start), Write(1)]);
        cluster.given(&[On(vec![1], RollBack)]);
        cluster.expect(0, "recover --full", 0, "database-etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_former_member_cannot_start_while_it_is_added_again() {
    play(Setup::THREE, &[1, 2], |cluster, change| {
        cluster.given(&[On(vec![3], ForceNewCluster), disturb_after("recover --full", change, On(vec![1, 2], Start))]);
        cluster.assert_last_outcome(0, "3 of 3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_member_that_responds_for_another_cluster_can_be_the_source() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2, 3], RestoreWithNewToken), On(vec![2, 3], Start), Write(1)]);
        cluster.given(&[On(vec![1], Wipe), On(vec![2], RollBack), On(vec![1, 2], Start), Write(0), On(vec![1], Stop)]);
        cluster.expect(0, "recover --full", 0, "database-etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}
