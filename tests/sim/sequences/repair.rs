//! `converge --repair`, from two accounts that share only the inventory and the backup store.

use std::time::Duration;

use serde_json::{Value, json};

use super::cases::play;
use super::testbed::Simulation;
use crate::support::sequence::Change::{
    Break, Crash, DamageWal, Disable, FillDisk, Heal, Isolate, PowerOff, PowerOn, Restore, Start, Stop, Wipe,
};
use crate::support::sequence::Event::{Mistype, On, RepairPass, Run, Write};
use crate::support::sequence::{Event, Invocation, Runner, Setup, Testbed, Writes};
use crate::world::LocalBehavior;

type Cluster = Runner<Simulation>;
type Cause = fn(&mut Cluster);

const PASS: &str = "converge --repair";
const NOW: &str = "converge --repair --after 0s";
const PERMISSIVE: &str = "converge --repair --replace-unreachable";
const PERMISSIVE_NOW: &str = "converge --repair --after 0s --replace-unreachable";
const REARM: &str = "converge --repair --rearm";

fn wait(cluster: &mut Cluster, minutes: u64) {
    cluster.testbed.world.advance(Duration::from_mins(minutes));
}

fn crash(cluster: &mut Cluster) {
    cluster.given(&[Write(2), On(vec![3], Crash), Write(2)]);
}

#[track_caller]
fn expect_no_change(cluster: &mut Cluster, account: usize, line: &str, code: i32, text: &str) {
    let world = cluster.testbed.world.clone();
    let before = (world.change_count(), world.backups());
    cluster.expect(account, line, code, text);
    assert_eq!((world.change_count(), world.backups()), before, "{}", cluster.transcript);
}

#[track_caller]
fn expect_repair(cluster: &mut Cluster, account: usize, line: &str, text: &str) {
    let backups = cluster.testbed.world.backups().len();
    cluster.expect(account, line, 0, text);
    cluster.assert_serves_all_but(3, &Writes::new());
    assert_eq!(cluster.testbed.world.backups().len(), backups + 1);
    println!("{}", cluster.last.output);
}

/// The last document that the command prints, and its exit code.
fn run_for_json(cluster: &mut Cluster, account: usize, line: &str) -> (Value, i32) {
    let argv: Vec<&str> = line.split(' ').chain(["-o", "json"]).collect();
    let outcome = cluster.testbed.run(account, &argv);
    let documents = serde_json::Deserializer::from_str(&outcome.output).into_iter::<Value>();
    (documents.map_while(Result::ok).last().expect(&outcome.output), outcome.code.unwrap())
}

fn is_stop_reported(cluster: &mut Cluster, account: usize) -> bool {
    let (health, _) = run_for_json(cluster, account, "health");
    health["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "repair-stopped")
}

#[test]
fn a_pass_on_a_healthy_cluster_is_silent_and_leaves_no_record() {
    play(Setup::THREE, &[()], |cluster, ()| {
        expect_no_change(cluster, 0, NOW, 0, "");
        assert_eq!(cluster.last.output, "");
        assert!(!cluster.testbed.run(0, &["runs", "list"]).output.contains("repair"));
        expect_no_change(cluster, 0, REARM, 0, "has not stopped");
    });
}

#[test]
fn a_crashed_member_is_restarted_after_the_delay() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let member = cluster.testbed.world.member_id("etcd-3");
        crash(cluster);
        wait(cluster, 28);
        expect_no_change(cluster, 0, PASS, 10, "etcd on etcd-3 has crashed");
        wait(cluster, 2);
        expect_no_change(cluster, 1, "converge --repair --plan", 7, "Restart the broken member on etcd-3");

        expect_repair(cluster, 1, PASS, "Restarted etcd on etcd-3");
        assert_eq!(cluster.testbed.world.member_id("etcd-3"), member);
        assert!(!is_stop_reported(cluster, 0));
    });
}

#[test]
fn a_member_without_usable_data_is_replaced_on_its_own_host() {
    play(Setup::THREE, &[Wipe, DamageWal], |cluster, fault| {
        let member = cluster.testbed.world.member_id("etcd-3");
        cluster.given(&[Write(2), On(vec![3], fault), On(vec![3], Start), Write(2)]);
        expect_repair(cluster, 0, NOW, "Replaced etcd-3 with a new member");
        assert_ne!(cluster.testbed.world.member_id("etcd-3"), member);
    });
}

#[test]
fn an_unreachable_host_is_replaced_only_by_policy_and_after_the_delay() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![3], PowerOff), Write(2)]);
        wait(cluster, 60);
        expect_no_change(cluster, 0, PERMISSIVE, 10, "down for 0 seconds");
        wait(cluster, 31);
        expect_no_change(cluster, 0, PASS, 10, "Only --replace-unreachable");
        // The other bastion has not seen it before.
        expect_no_change(cluster, 1, PERMISSIVE, 10, "down for 0 seconds");
        expect_repair(cluster, 0, PERMISSIVE, "Replaced etcd-3 with etcd-4");

        // The old host is not a spare.
        cluster.given(&[On(vec![3], PowerOn), On(vec![2], PowerOff), Write(1)]);
        expect_no_change(cluster, 0, PERMISSIVE_NOW, 10, "no unused spare host");
    });
}

#[test]
fn a_recovery_between_two_passes_restarts_the_wait() {
    play(Setup::THREE, &[()], |cluster, ()| {
        crash(cluster);
        expect_no_change(cluster, 0, PASS, 10, "has crashed");
        wait(cluster, 25);
        cluster.given(&[On(vec![3], Start)]);
        crash(cluster);
        wait(cluster, 10);
        expect_no_change(cluster, 0, PASS, 10, "down for 10 minutes");
    });
}

#[test]
fn a_host_clock_that_jumps_ahead_does_not_shorten_the_wait() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![3], PowerOff), Write(1)]);
        expect_no_change(cluster, 0, PERMISSIVE, 10, "is unreachable");
        cluster.testbed.world.skew_clock("etcd-1", 3_600_000);
        expect_no_change(cluster, 0, PERMISSIVE, 10, "is repaired after 30m");
        cluster.testbed.world.skew_clock("etcd-2", 3_600_000);
        expect_no_change(cluster, 0, PERMISSIVE, 10, "No host confirms the clock");
    });
}

#[test]
fn what_is_not_a_plain_breakage_is_left_alone() {
    let cases: [(Cause, i32, &str); 10] = [
        (|cluster| drop(cluster.given(&[On(vec![3], Stop)])), 10, "was stopped, and has not crashed"),
        (|cluster| drop(cluster.given(&[On(vec![3], Wipe)])), 10, "was stopped, and has not crashed"),
        (|cluster| cluster.expect(1, "stop etcd-3", 0, ""), 10, "was stopped by run"),
        (|cluster| cluster.testbed.world.fence("etcd-3"), 10, "is fenced"),
        (|cluster| drop(cluster.given(&[On(vec![3], Crash), On(vec![3], Disable)])), 10, "is disabled"),
        (|cluster| cluster.testbed.world.cut_from_bastion("etcd-3"), 10, "is still connected to etcd-1 and etcd-2"),
        (|cluster| drop(cluster.given(&[On(vec![3], Isolate)])), 10, "is running, but is not healthy"),
        (|cluster| drop(cluster.given(&[On(vec![3], FillDisk), On(vec![3], Start)])), 10, "etcd cannot run there"),
        (|cluster| drop(cluster.given(&[On(vec![3], Crash), Mistype(Some(3))])), 10, "etcd-3 is left alone"),
        (|cluster| drop(cluster.given(&[On(vec![2, 3], Crash)])), 11, "has no quorum"),
    ];
    play(Setup::THREE, &cases, |cluster, (cause, code, text)| {
        cause(cluster);
        expect_no_change(cluster, 0, PERMISSIVE_NOW, code, text);
    });
}

#[test]
fn a_stop_still_counts_after_the_host_is_powered_off() {
    play(Setup::THREE, &[false, true], |cluster, is_by_hand| {
        if is_by_hand {
            cluster.given(&[On(vec![3], Stop)]);
            expect_no_change(cluster, 0, PERMISSIVE_NOW, 10, "was stopped");
        } else {
            cluster.expect(1, "stop etcd-3", 0, "");
        }
        cluster.given(&[On(vec![3], PowerOff)]);
        expect_no_change(cluster, 0, PERMISSIVE_NOW, 10, "was stopped");

        // The boot ends the stop.
        cluster.given(&[On(vec![3], PowerOn)]);
        expect_no_change(cluster, 0, NOW, 0, "");
        crash(cluster);
        expect_repair(cluster, 0, NOW, "Restarted etcd on etcd-3");
    });
}

#[test]
fn a_member_with_writes_that_the_cluster_lacks_is_left_alone() {
    play(Setup::THREE, &[false, true], |cluster, is_damaged| {
        cluster.given(&[Write(5), On(vec![3], Crash), On(vec![3], Isolate)]);
        if is_damaged {
            cluster.testbed.world.damage_wal("etcd-3");
        }
        cluster.given(&[On(vec![1, 2], Restore), On(vec![1, 2], Start), Write(9), On(vec![3], Heal)]);
        expect_no_change(cluster, 0, NOW, 10, "etcd-3 is left alone. etcd on etcd-3 has crashed.");
        println!("{}", cluster.last.output);
    });
}

#[test]
fn one_pass_repairs_one_member() {
    play(Setup { members: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1], Wipe), On(vec![1], Start), On(vec![4], Crash), Write(2)]);
        cluster.expect(0, NOW, 0, "Restarted etcd on etcd-4");
        assert_eq!(cluster.testbed.truth().serving.len(), 4);
        cluster.expect(1, NOW, 0, "Replaced etcd-1");
        cluster.assert_serves_all_but(5, &Writes::new());
    });
}

#[test]
fn a_second_repair_of_a_host_within_a_day_stops_both_bastions_until_a_rearm() {
    play(Setup::THREE, &[()], |cluster, ()| {
        for account in [0, 1] {
            assert!(!is_stop_reported(cluster, account));
            crash(cluster);
            expect_repair(cluster, account, NOW, "Restarted etcd on etcd-3");
        }

        cluster.given(&[On(vec![2], Crash)]);
        for account in [0, 1] {
            expect_no_change(cluster, account, NOW, 3, "etcd-3 was repaired twice within a day");
            assert!(is_stop_reported(cluster, account));
        }
        println!("{}", cluster.last.output);

        cluster.expect(0, REARM, 0, "Re-armed automatic repair");
        println!("{}", cluster.last.output);
        assert!(!is_stop_reported(cluster, 1));
        expect_repair(cluster, 1, NOW, "Restarted etcd on etcd-2");
    });
}

#[test]
fn a_failed_repair_stops_both_bastions_until_a_rearm() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let settings = cluster.testbed.world.read_file("etcd-3", "/etc/default/etcd").unwrap();
        crash(cluster);
        cluster.testbed.apply(3, Break);
        cluster.expect(0, NOW, 1, "");

        cluster.testbed.world.write_file("etcd-3", "/etc/default/etcd", &settings);
        for account in [0, 1] {
            expect_no_change(cluster, account, NOW, 3, "did not complete the repair of etcd-3");
            assert!(is_stop_reported(cluster, account));
        }
        println!("{}", cluster.testbed.run(1, &["health"]).output);

        cluster.expect(1, REARM, 0, "");
        expect_repair(cluster, 0, NOW, "Restarted etcd on etcd-3");
        assert!(!is_stop_reported(cluster, 1));
    });
}

#[test]
fn a_repair_that_fails_before_its_first_change_is_tried_again_by_any_bastion() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.testbed.add_hook("before_run");
        cluster.testbed.world.set_local_behavior("hook", LocalBehavior::Fails);
        crash(cluster);
        for account in [0, 0, 1, 0] {
            cluster.expect(account, NOW, 1, "the next pass tries again");
            assert!(!is_stop_reported(cluster, 1));
        }

        cluster.testbed.world.set_local_behavior("hook", LocalBehavior::Prints(String::new()));
        expect_repair(cluster, 1, NOW, "Restarted etcd on etcd-3");
        assert_eq!(run_for_json(cluster, 0, "health").0["problems"], json!([]));
    });
}

#[test]
fn repairs_that_fail_after_their_backup_become_rare() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let fail_after_backup = |cluster: &mut Cluster| {
            cluster.given(&[pause_pass(1, vec![On(vec![3], Stop)])]);
            cluster.assert_last_outcome(1, "the next pass tries again");
            cluster.given(&[On(vec![3], Start)]);
            crash(cluster);
        };

        crash(cluster);
        fail_after_backup(cluster);
        fail_after_backup(cluster);
        expect_no_change(cluster, 0, NOW, 3, "2 attempts failed after their backup");

        wait(cluster, 16);
        fail_after_backup(cluster);
        wait(cluster, 16);
        expect_no_change(cluster, 1, NOW, 3, "3 attempts failed after their backup");

        wait(cluster, 15);
        expect_repair(cluster, 1, NOW, "Restarted etcd on etcd-3");
    });
}

#[test]
fn a_repair_that_is_killed_during_its_backup_is_tried_again() {
    play(Setup::THREE, &[()], |cluster, ()| {
        crash(cluster);
        let killed = Invocation { line: NOW.to_owned(), pause_at: Some(1), is_killed: true, ..Invocation::default() };
        cluster.given(&[Run(killed)]);
        expect_repair(cluster, 0, NOW, "Restarted etcd on etcd-3");
    });
}

fn pause_pass(at: usize, meanwhile: Vec<Event>) -> Event {
    Run(Invocation { line: NOW.to_owned(), pause_at: Some(at), meanwhile, ..Invocation::default() })
}

#[test]
fn a_second_bastion_does_nothing_at_any_step_of_a_repair() {
    play(Setup::THREE, &(1..=9).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[On(vec![3], Wipe), On(vec![3], Start), Write(1)]);
        cluster.given(&[pause_pass(change, vec![RepairPass { account: 1, replaces_unreachable: true }])]);

        cluster.assert_last_outcome(0, "Replaced etcd-3");
        cluster.assert_serves_all_but(3, &Writes::new());
        assert_eq!(cluster.testbed.world.backups().len(), 2, "{}", cluster.transcript);
    });
}

#[test]
fn a_member_that_is_stopped_or_recovers_during_the_backup_is_not_touched() {
    play(Setup::THREE, &[Stop, Start], |cluster, change| {
        crash(cluster);
        let starts = cluster.testbed.world.start_count("etcd-3") + u32::from(change == Start);
        cluster.given(&[pause_pass(1, vec![On(vec![3], change), Write(1)])]);

        cluster.assert_last_outcome(i32::from(change == Stop), "");
        assert_eq!(cluster.testbed.world.start_count("etcd-3"), starts, "{}", cluster.transcript);
        println!("{}", cluster.last.output);
    });
}

#[test]
fn an_unfinished_run_blocks_repairs() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let line = "restart etcd-1 etcd-2".to_owned();
        let killed = Invocation { account: 1, line, pause_at: Some(1), is_killed: true, ..Invocation::default() };
        cluster.given(&[Run(killed)]);
        crash(cluster);
        expect_no_change(cluster, 0, NOW, 10, "has not finished");

        cluster.expect(1, "runs abandon", 0, "");
        expect_repair(cluster, 0, NOW, "Restarted etcd on etcd-3");
    });
}

#[test]
fn no_flag_lets_a_repair_override_a_check() {
    play(Setup::THREE, &["--accept quorum", "--dead etcd-3", "--no-backup", "--members 5"], |cluster, flag| {
        cluster.given(&[On(vec![3], Crash)]);
        expect_no_change(cluster, 0, &format!("{NOW} {flag}"), 2, "cannot be used with");
    });
}

#[test]
fn json_has_the_outcome_and_the_reason() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let summarize = |cluster: &mut Cluster, line: &str| {
            let (report, code) = run_for_json(cluster, 0, line);
            json!([
                code,
                report["outcome"],
                report["members"][0]["status"],
                report["action"],
                report["run"].is_string()
            ])
        };
        assert_eq!(summarize(cluster, PASS), json!([0, "healthy", null, null, false]));

        crash(cluster);
        assert_eq!(summarize(cluster, PASS), json!([10, "waiting", "waiting", null, false]));
        assert_eq!(summarize(cluster, &format!("{NOW} --plan")), json!([7, "planned", "due", "restart", false]));
        assert_eq!(summarize(cluster, &format!("{NOW} --yes")), json!([0, "repaired", "due", "restart", true]));

        cluster.given(&[On(vec![3], Stop)]);
        assert_eq!(summarize(cluster, NOW), json!([10, "left-alone", "left-alone", null, false]));
        cluster.given(&[On(vec![2], Stop)]);
        assert_eq!(summarize(cluster, NOW), json!([11, "no-quorum", null, null, false]));
    });
}
