//! Every command that starts a member compares its data first.

use super::cases::play;
use super::testbed::Simulation;
use crate::support::past::Past;
use crate::support::sequence::Change::{
    DamageWal, Disable, PowerOff, PowerOn, RestoreWithNewToken, RollBack, Start, Stop, Wipe,
};
use crate::support::sequence::Event::{Mistype, On, Run, Traffic, Write};
use crate::support::sequence::{Invocation, Runner, Setup, Testbed, Writes};

const BUSY: Setup = Setup { past: Past::ALL, ..Setup::THREE };
const START_ALL: &str = "start etcd-1 etcd-2 etcd-3";
const STALE: &str = "lack entries that were committed";

fn has_saved_data(cluster: &mut Runner<Simulation>) -> bool {
    cluster.testbed.run(0, &["backups", "list"]).output.contains("old-history")
}

/// etcd-2 stops, and the others compact its last keys and purge their WALs.
fn leave_behind_without_proof(cluster: &mut Runner<Simulation>) {
    cluster.given(&[Write(3), Traffic, On(vec![2], Stop), Traffic, Traffic, Write(2)]);
    cluster.testbed.world.purge_wal("etcd-1");
    cluster.testbed.world.purge_wal("etcd-3");
}

#[test]
fn the_only_real_data_is_not_started_beside_a_new_leader() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.no_command_starts_the_only_real_data_beside_a_new_leader());
}

#[test]
fn a_stale_majority_is_not_started() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_stale_majority_is_not_started());
}

#[test]
fn the_cluster_from_before_a_restore_is_not_started() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.the_cluster_from_before_a_restore_is_not_started());
}

#[test]
fn a_rolled_back_member_that_responds_does_not_make_its_cluster_the_current_one() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1, 2, 3], RestoreWithNewToken), On(vec![1, 2, 3], Start), Write(4)]);
        cluster.testbed.run(0, &["health", "--accept-state"]);
        cluster.given(&[On(vec![1, 2, 3], Stop), On(vec![1, 2], RollBack), On(vec![1], Start)]);
        cluster.testbed.run(0, &["health"]);

        cluster.expect(0, "start etcd-2", 3, "without the writes of another cluster on etcd-3");
    });
}

#[test]
fn a_recovery_names_the_writes_of_another_cluster() {
    let variants = [("run recover-start --set hosts=etcd-1,etcd-2", Stop), ("recover --start", DamageWal)];
    play(Setup::THREE, &variants, |cluster, (line, change)| {
        cluster.roll_two_members_back_past_a_restore();
        cluster.given(&[On(vec![3], change)]);

        cluster.expect(1, line, 0, "Data loss the writes of another history on etcd-3");
    });
}

#[test]
fn a_fence_allows_the_start_but_the_plan_still_names_the_writes_behind_it() {
    play(Setup::THREE, &["start etcd-1 etcd-2", "run recover-start --set hosts=etcd-1,etcd-2"], |cluster, line| {
        cluster.roll_two_members_back_past_a_restore();
        cluster.testbed.world.fence("etcd-3");

        cluster.expect(1, line, 0, "Data loss the writes of another history on etcd-3");
    });
}

#[test]
fn data_of_a_cluster_that_was_given_up_does_not_prevent_a_start() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let lost = cluster.given(&[Write(4)]);
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![1, 2, 3], Stop), On(vec![1, 2], RestoreWithNewToken), On(vec![1, 2], Start), Write(2)]);
        cluster.testbed.run(0, &["health", "--accept-state"]);
        cluster.given(&[On(vec![1, 2], Stop)]);

        cluster.expect(0, "start etcd-1 etcd-2", 0, "Data loss none");

        cluster.assert_serves_all_but(2, &lost);
    });
}

#[test]
fn the_operator_can_start_the_cluster_that_has_a_quorum() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "health", 0, "");
        let lost = cluster.given(&[Write(4), On(vec![1, 2, 3], Stop), On(vec![1, 2], RestoreWithNewToken)]);

        // Nothing shows which side is newer, so the operator chooses.
        let chosen = "start etcd-1 etcd-2 --accept data_loss";
        cluster.expect(1, START_ALL, 3, chosen);
        cluster.expect(1, chosen, 0, "the writes of another history on etcd-3");
        cluster.assert_serves_all_but(2, &lost);
    });
}

#[test]
fn a_recorded_recovery_shows_which_cluster_is_current() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "health", 0, "");
        cluster.given(&[Write(4), On(vec![1, 2, 3], Stop), On(vec![1, 2], Wipe), On(vec![3], PowerOff)]);
        cluster.expect(0, "recover --from-backup --hosts etcd-1,etcd-2", 0, "");
        cluster.given(&[Write(2), On(vec![1, 2], Stop), On(vec![3], PowerOn), On(vec![3], Stop)]);

        cluster.expect(0, "start etcd-1 etcd-2", 0, "Data loss none");
    });
}

#[test]
fn a_spare_host_of_another_cluster_does_not_prevent_a_start() {
    play(Setup { lists_neighbor: true, ..Setup::THREE }, &[0, 1], |cluster, account| {
        cluster.given(&[Write(4), On(vec![Setup::THREE.neighbor()], Stop)]);
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![1, 2, 3], Stop)]);

        cluster.expect(account, START_ALL, 0, "Data loss none");

        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn a_mistyped_host_does_not_stand_in_for_the_leader() {
    play(Setup::THREE, &[1, 2], |cluster, mistyped| {
        let real = cluster.bootstrap_two_members_again();
        cluster.given(&[Mistype(Some(mistyped))]);

        cluster.expect(1, "reboot etcd-3", 3, "the leader would overwrite writes that exist only on etcd-3");

        assert_eq!(cluster.testbed.truth().disks[&3], real);
    });
}

#[test]
fn a_mistyped_voter_makes_the_loss_unknown() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.expect(0, "health", 0, "");
        cluster.given(&[Write(4), On(vec![1, 2, 3], Stop), On(vec![1, 2], RollBack), Mistype(Some(3))]);

        let plan = cluster.testbed.run(0, &["start", "etcd-1", "etcd-2", "--plan"]).output;

        assert!(plan.contains("unknown, because the data on etcd-3 could not be read"), "{plan}");
    });
}

#[test]
fn a_declared_loss_does_not_hide_an_unknown_one() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![1, 2], Stop), On(vec![3], PowerOff)]);
        let directory = tempfile::tempdir().unwrap();
        let runbook = directory.path().join("wake.yaml");
        let steps = "  - {id: impact, do: {plan.impact: {data_loss: none}}}
  - {id: wake, hosts: [etcd-1, etcd-2], do: {service.start: {}}}";
        std::fs::write(&runbook, format!("title: Wake\nsteps:\n{steps}\n")).unwrap();

        let line = format!("run {}", runbook.display());
        cluster.expect(0, &line, 0, "otherwise unknown, because the data on etcd-3 could not be read");
    });
}

#[test]
fn a_waiting_member_counts_toward_a_stale_majority() {
    play(Setup::THREE, &["start etcd-2", "start etcd-2 etcd-3", "recover --start"], |cluster, line| {
        cluster.given(&[On(vec![1], Stop), Write(7), On(vec![2, 3], Stop), On(vec![2], RollBack)]);
        cluster.expect(0, "start etcd-1", 0, "Data loss none");

        cluster.expect(0, line, 3, STALE);
    });
}

#[test]
fn a_member_that_has_bootstrapped_again_counts_toward_a_stale_majority() {
    play(Setup::THREE, &["start etcd-2 etcd-3", "recover --start"], |cluster, line| {
        cluster.given(&[On(vec![2], Stop), Write(7), On(vec![3], Stop), On(vec![1], Wipe), On(vec![1], Start)]);

        cluster.expect(0, line, 3, STALE);
    });
}

#[test]
fn accepting_a_bootstrap_does_not_accept_the_loss_of_other_data() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(2), On(vec![3], Stop), On(vec![1, 2], Wipe)]);

        cluster.expect(0, "start etcd-1 etcd-2 etcd-3 --accept bootstrap", 3, STALE);
    });
}

#[test]
fn an_accepted_loss_is_named() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let lost = cluster.given(&[Write(5)]);
        cluster.expect(0, "health", 0, "");
        cluster.given(&[On(vec![1, 2, 3], RollBack)]);

        cluster.expect(0, START_ALL, 3, "it may have been wiped or rolled back");
        cluster.expect(0, &format!("{START_ALL} --accept data_loss"), 0, "Data loss at least 5 revisions");

        cluster.assert_serves_all_but(3, &lost);
    });
}

#[test]
fn an_unread_voter_makes_the_loss_unknown() {
    play(Setup::THREE, &["start etcd-1 etcd-2", "recover"], |cluster, line| {
        cluster.given(&[Write(2), On(vec![1, 2], Stop), On(vec![3], PowerOff)]);

        let plan = cluster.testbed.run(0, &format!("{line} --plan").split(' ').collect::<Vec<_>>()).output;

        assert!(!plan.contains("Data loss  none"), "{plan}");
        assert!(line == "recover" || plan.contains("unknown, because the data on etcd-3 could not be read"), "{plan}");
    });
}

#[test]
fn a_member_that_only_lags_starts_without_a_backup() {
    play(BUSY, &["start etcd-2", "restart etcd-2", "reboot etcd-2"], |cluster, line| {
        cluster.given(&[Write(3), Traffic, On(vec![2], Stop), Traffic, Write(2)]);

        cluster.expect(0, line, 0, "Data loss none");

        cluster.testbed.settle();
        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(!has_saved_data(cluster));
    });
}

#[test]
fn data_that_cannot_be_compared_is_saved_first() {
    play(BUSY, &["start etcd-2", "restart etcd-2", "reboot etcd-2"], |cluster, line| {
        leave_behind_without_proof(cluster);

        cluster.expect(0, line, 0, "any writes that only etcd-2 has (saved as a backup)");

        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(has_saved_data(cluster));
    });
}

#[test]
fn a_waiting_member_is_saved_and_started_again() {
    play(BUSY, &[()], |cluster, ()| {
        leave_behind_without_proof(cluster);
        cluster.given(&[On(vec![1, 3], Stop), On(vec![2], Start)]);

        cluster.expect(0, "start etcd-1", 0, "any writes that only etcd-2 has (saved as a backup)");

        cluster.assert_serves_all_but(2, &Writes::new());
        assert!(has_saved_data(cluster));
    });
}

#[test]
fn accepting_the_loss_skips_the_backup() {
    play(BUSY, &[()], |cluster, ()| {
        leave_behind_without_proof(cluster);

        cluster.expect(0, "start etcd-2 --accept data_loss", 0, "exist only on etcd-2 (cannot be compared)");

        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(!has_saved_data(cluster));
    });
}

#[test]
fn a_reboot_that_does_not_start_etcd_is_allowed() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let real = cluster.bootstrap_two_members_again();
        cluster.given(&[On(vec![3], Disable)]);

        cluster.expect(1, "reboot etcd-3", 0, "Data loss none");

        assert_eq!(cluster.testbed.truth().disks[&3], real);
    });
}

#[test]
fn a_custom_runbook_gets_the_same_comparison() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.bootstrap_two_members_again();
        let directory = tempfile::tempdir().unwrap();
        let runbook = directory.path().join("wake.yaml");
        std::fs::write(&runbook, "title: Wake\nsteps:\n  - {id: wake, hosts: etcd-3, do: {service.start: {}}}\n")
            .unwrap();

        cluster.expect(1, &format!("run {}", runbook.display()), 3, "writes that exist only on etcd-3");
    });
}

#[test]
fn a_resumed_run_compares_the_data_again() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![1, 2, 3], Stop)]);
        let line = START_ALL.to_owned();
        cluster.given(&[Run(Invocation { line, pause_at: Some(1), is_killed: true, ..Invocation::default() })]);
        cluster.given(&[On(vec![1], Stop), On(vec![1, 2], RollBack)]);

        cluster.given(&[Run(Invocation { line: "resume".to_owned(), ..Invocation::default() })]);

        assert!(cluster.last.code != Some(0) && cluster.last.output.contains("lack entries"), "{}", cluster.transcript);
        assert!(cluster.testbed.truth().serving.is_empty());
    });
}

#[test]
fn a_saved_plan_compares_the_data_again() {
    play(Setup::THREE, &[()], |cluster, ()| {
        let directory = tempfile::tempdir().unwrap();
        let plan = directory.path().join("start.json");
        cluster.given(&[Write(5), On(vec![1, 2, 3], Stop)]);
        let saved =
            cluster.testbed.run(0, &["start", "etcd-1", "etcd-2", "etcd-3", "--plan-out", plan.to_str().unwrap()]);
        assert_eq!(saved.code, Some(0), "{}", saved.output);
        cluster.given(&[On(vec![1, 2], RollBack)]);

        let applied = cluster.testbed.run(0, &["apply", plan.to_str().unwrap(), "--yes"]);

        assert!(applied.code != Some(0) && applied.output.contains("lack entries"), "{}", applied.output);
        assert!(cluster.testbed.truth().serving.is_empty());
    });
}
