//! States that few seeds reach.

use super::cases::play;
use crate::support::sequence::Change::{
    DamageWal, Disable, ForceNewCluster, PowerOff, PowerOn, RemoveMember, Restore, Start, Wipe,
};
use crate::support::sequence::Event::{BackupTimer, FollowAdvice, On, Run, Traffic, Write};
use crate::support::sequence::{Invocation, Setup, Testbed, Writes};

#[test]
fn a_member_whose_data_etcd_rejects_at_its_start_is_replaced() {
    play(Setup { members: 2, minor: 4, ..Setup::THREE }, &[()], |cluster, ()| {
        cluster.given(&[Write(5), On(vec![2], Restore), On(vec![1, 2], PowerOff), On(vec![1, 2], PowerOn)]);
        cluster.expect(0, "recover --start", 1, "the WAL belongs to another history");

        cluster.given(&[FollowAdvice(1)]);

        cluster.assert_serves_all_but(2, &Writes::new());
    });
}

/// After a power failure, force-new-cluster drops an entry from the WAL that the database keeps.
#[test]
fn a_new_member_that_diverges_fails_the_recovery() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![1], Disable), Write(5), On(vec![1, 2, 3], PowerOff)]);
        cluster.given(&[On(vec![1], PowerOn), On(vec![1], ForceNewCluster)]);

        cluster.given(&[FollowAdvice(1)]);

        cluster.assert_last_outcome(1, "the cluster is not as the plan promised");
        assert_eq!(cluster.testbed.truth().disks[&1], cluster.ledger);
    });
}

/// The interrupted run may have raised the revision in the survivor's database, and the next one has no reason to.
#[test]
fn all_members_get_a_revision_that_an_interrupted_recovery_has_raised() {
    play(Setup::THREE, &(1..=8).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[Write(2), On(vec![1, 2], Disable), On(vec![1, 2], PowerOff)]);

        let line = "recover --force-new-cluster".to_owned();
        cluster.given(&[Run(Invocation { line, pause_at: Some(change), is_killed: true, ..Invocation::default() })]);
        cluster.given(&[FollowAdvice(0)]);

        cluster.assert_serves_all_but(3, &Writes::new());
        let revisions = ["etcd-1", "etcd-2", "etcd-3"].map(|host| cluster.testbed.world.revision_on(host));
        assert!(revisions.iter().all(|revision| *revision == revisions[0]), "{revisions:?}\n{}", cluster.transcript);
    });
}

/// The backup has the later writes of members that bootstrapped again, and etcd-2 has the keys from before.
#[test]
fn the_operator_chooses_between_a_suspect_backup_and_an_older_history() {
    play(Setup::THREE, &[()], |cluster, ()| {
        cluster.given(&[On(vec![2], RemoveMember), On(vec![1, 3], Wipe), On(vec![1, 3], Start), Traffic]);
        cluster.given(&[On(vec![2, 3], DamageWal), BackupTimer, On(vec![1, 3], Wipe), On(vec![1, 3], Start)]);

        cluster.given(&[FollowAdvice(1)]);
        assert!(cluster.transcript.ends_with("The operator must decide.\n"), "{}", cluster.transcript);

        cluster.expect(1, "recover --from-copy etcd-2", 0, "at least 6 revisions");
        cluster.assert_serves_all_but(2, &Writes::new());
    });
}
