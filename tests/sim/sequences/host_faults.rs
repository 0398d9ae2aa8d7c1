//! The advice for faults that only the operator can repair.

use super::cases::play;
use crate::support::repair::{Repair, read_repairs};
use crate::support::sequence::Change::{
    DamageWal, Downgrade, FillDisk, ForceNewCluster, PowerOff, PowerOn, Restore, SkewClock, Start, Upgrade, Wipe,
};
use crate::support::sequence::Event::{FollowAdvice, On, Run, Write};
use crate::support::sequence::{Event, Invocation, Setup, Testbed, Writes};

/// Follows the advice after these faults, which must ask for this repair and lead to three members with all writes.
fn assert_repaired(faults: &[Event], repair: &str) {
    play(Setup { minor: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(faults);

        cluster.given(&[FollowAdvice(0)]);

        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(cluster.transcript.contains(&format!("The operator repairs {repair}")), "{}", cluster.transcript);
    });
}

#[test]
fn advice_repairs_a_cluster_whose_disks_are_all_full() {
    assert_repaired(&[Write(2), On(vec![1, 2, 3], FillDisk), On(vec![1, 2, 3], Start)], "etcd-1: FreeDisk");
}

#[test]
fn advice_repairs_a_cluster_whose_binaries_are_all_too_old() {
    assert_repaired(&[Write(2), On(vec![1, 2, 3], Downgrade), On(vec![1, 2, 3], Start)], "etcd-1: Install(5)");
}

#[test]
fn advice_upgrades_the_other_hosts_if_only_the_upgraded_member_survives() {
    assert_repaired(&[On(vec![1], Upgrade), On(vec![1], Start), Write(2), On(vec![2, 3], Wipe)], "etcd-2: Install(6)");
}

#[test]
fn a_restore_uses_the_spare_host_instead_of_one_with_a_wrong_clock() {
    play(Setup { minor: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2], SkewClock), On(vec![1, 2, 3], Wipe), FollowAdvice(0)]);

        cluster.assert_last_outcome(0, "the clock of etcd-2 is 7 minutes ahead");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn hosts_without_a_member_need_the_version_of_the_cluster() {
    let recover = Run(Invocation { line: "recover --full".to_owned(), ..Invocation::default() });
    let faults = [On(vec![2, 3], PowerOff), recover, On(vec![2, 3], PowerOn), On(vec![2, 3], Upgrade)];
    assert_repaired(&faults, "etcd-2: Install(5)");
}

#[test]
fn data_that_a_join_replaces_needs_no_matching_binary() {
    play(Setup { minor: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1, 2, 3, 4], Downgrade), On(vec![1], Wipe), On(vec![2, 3], PowerOff)]);
        cluster.expect(0, "recover --full", 0, "");

        cluster.given(&[FollowAdvice(0)]);

        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(!cluster.transcript.contains("The operator repairs"), "{}", cluster.transcript);
    });
}

#[test]
fn hosts_without_a_member_need_disk_space() {
    let recover = Run(Invocation { line: "recover --full".to_owned(), ..Invocation::default() });
    let faults = [On(vec![2, 3], PowerOff), recover, On(vec![2, 3], PowerOn), On(vec![2, 3], FillDisk)];
    assert_repaired(&faults, "etcd-2: FreeDisk");
}

#[test]
fn hosts_without_a_member_need_a_correct_clock() {
    assert_repaired(&[On(vec![1], ForceNewCluster), On(vec![2, 3], SkewClock), Write(1)], "etcd-2: SetClock");
}

#[test]
fn a_plan_is_refused_if_its_run_could_not_lock_a_full_host() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![3], FillDisk)]);

        let plan = cluster.testbed.run(0, &["remove-member", "etcd-3", "--plan"]);

        assert_eq!(plan.code, Some(3), "{}", plan.output);
        assert_eq!(read_repairs(&plan.output), [(3, Repair::FreeDisk)], "{}", plan.output);
    });
}

#[test]
fn a_full_host_with_corrupt_data_is_repaired_before_it_is_fenced() {
    assert_repaired(&[Write(2), On(vec![3], DamageWal), On(vec![3], FillDisk), On(vec![3], Start)], "etcd-3: FreeDisk");
}

#[test]
fn old_data_is_not_put_back_under_a_binary_that_cannot_read_it() {
    play(Setup { minor: 5, ..Setup::THREE }, &[()], |cluster, ()| {
        let all = || vec![1, 2, 3];
        cluster.given(&[Write(2), On(all(), Downgrade), On(all(), Restore)]);

        cluster.expect(0, "recover --put-back", 3, "Install etcd 3.5 on etcd-1, etcd-2, etcd-3");

        for number in all() {
            cluster.testbed.repair(number, Repair::Install(5));
        }
        cluster.expect(0, "recover --put-back", 0, "");
        cluster.assert_serves_all_but(3, &Writes::new());
    });
}

#[test]
fn only_the_named_hosts_are_repaired() {
    let advice = "The disk of etcd-3 is full. Install etcd 3.6 on etcd-1,\n etcd-2, then run: etcdops start etcd-4\n\
                  Synchronize the clock of etcd-4 (7m ahead) and etcd-5 (1s behind). Check etcd-1.\n\
                  On etcd-6: install etcd 3.5. It has failed on etcd-7.";
    let expected = [
        (1, Repair::Install(6)),
        (2, Repair::Install(6)),
        (4, Repair::SetClock),
        (5, Repair::SetClock),
        (6, Repair::Install(5)),
    ];
    assert_eq!(read_repairs(advice), expected);
}
