//! A member has been down while its last keys were deleted and compacted.

use super::cases::play;
use super::testbed::Simulation;
use crate::support::past::Past;
use crate::support::sequence::Change::{RollBack, Start, Stop, Wipe};
use crate::support::sequence::Event::{On, Traffic, Write};
use crate::support::sequence::{Runner, Setup, Testbed, Writes};

const BUSY: Setup = Setup { past: Past::ALL, ..Setup::THREE };
const SAVED: &str = "any writes that only etcd-2 has (saved as a backup)";

/// etcd-2 stops, and the others continue in a later term.
fn leave_behind(cluster: &mut Runner<Simulation>) {
    cluster.given(&[Write(3), Traffic, On(vec![2], Stop), Traffic]);
    cluster.given(&[On(vec![1, 3], Stop), On(vec![1, 3], Start), Traffic, Write(2)]);
}

fn has_backup_of_etcd_2(cluster: &mut Runner<Simulation>) -> bool {
    cluster.testbed.run(0, &["backups", "list"]).output.contains("old-history-etcd-2")
}

#[test]
fn start_loses_nothing_if_another_wal_has_the_last_request() {
    play(BUSY, &["recover", "recover --start", "recover --full"], |cluster, line| {
        leave_behind(cluster);
        cluster.given(&[On(vec![3], Wipe)]);

        cluster.expect(0, line, 0, "Data loss none");

        cluster.assert_serves_all_but(2, &Writes::new());
        assert!(!has_backup_of_etcd_2(cluster));
    });
}

#[test]
fn data_is_backed_up_before_the_start_if_the_other_wal_was_purged() {
    play(BUSY, &["recover", "recover --start", "recover --full"], |cluster, line| {
        leave_behind(cluster);
        cluster.testbed.world.purge_wal("etcd-1");
        cluster.given(&[On(vec![3], Wipe)]);

        cluster.expect(0, line, 0, SAVED);

        cluster.assert_serves_all_but(2, &Writes::new());
        assert!(has_backup_of_etcd_2(cluster));
    });
}

#[test]
fn data_is_backed_up_if_the_member_already_waits_for_a_leader() {
    play(BUSY, &["recover", "recover --full"], |cluster, line| {
        leave_behind(cluster);
        cluster.testbed.world.purge_wal("etcd-1");
        cluster.given(&[On(vec![3], Wipe), On(vec![1], Stop), On(vec![2], Start)]);

        cluster.expect(0, line, 0, SAVED);

        cluster.assert_serves_all_but(2, &Writes::new());
        assert!(has_backup_of_etcd_2(cluster));
    });
}

#[test]
fn data_is_backed_up_before_the_member_rejoins_a_serving_cluster() {
    play(BUSY, &["recover --start", "recover --full"], |cluster, line| {
        leave_behind(cluster);
        cluster.testbed.world.purge_wal("etcd-1");
        cluster.testbed.world.purge_wal("etcd-3");

        cluster.expect(0, line, 0, SAVED);

        cluster.assert_serves_all_but(3, &Writes::new());
        assert!(has_backup_of_etcd_2(cluster));
    });
}

/// Both histories have the same cluster ID, voters and terms, and the second one has the longer log.
#[test]
fn reused_term_of_a_rolled_back_cluster_does_not_rule_out_data_loss() {
    play(BUSY, &[false, true], |cluster, is_purged| {
        let all = vec![1, 2, 3];
        cluster.given(&[On(all.clone(), Stop), On(all, Start)]);
        let only_on_etcd_2 = cluster.given(&[Write(3), On(vec![2], Stop)]);
        cluster.given(&[On(vec![1, 3], RollBack), On(vec![1, 3], Start), Traffic, Traffic]);
        if is_purged {
            cluster.testbed.world.purge_wal("etcd-1");
        }

        cluster.expect(1, "replace-member etcd-2", 0, "writes that only etcd-2 has (saved as a backup)");

        cluster.expect(1, "clean --all-hosts", 0, "");
        assert!(cluster.testbed.list_saved_writes().is_superset(&only_on_etcd_2), "{}", cluster.transcript);
    });
}
