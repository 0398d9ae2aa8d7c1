//! Each case runs on quiet and on busy clusters.

use super::testbed::Simulation;
use crate::sim::hints::in_child;
use crate::support::past::{MANY_WRITES, Past};
use crate::support::sequence::Event::{Traffic, Write};
use crate::support::sequence::{Runner, Setup, Testbed};

const PASTS: [Past; 4] =
    [Past::NONE, Past { writes: MANY_WRITES, ..Past::NONE }, Past { has_leases: false, ..Past::ALL }, Past::ALL];

fn play(pasts: &[Past], case: impl Fn(&mut Runner<Simulation>)) {
    in_child(|home| {
        for &past in pasts {
            let setup = Setup { past, ..Setup::THREE };
            case(&mut Runner::new(setup, Simulation::new(setup, home)));
        }
    });
}

#[test]
fn a_restore_stops_if_the_network_heals() {
    play(&PASTS, |cluster| {
        cluster.a_restore_stops_if_the_network_heals("recover --from-backup");
        cluster.a_restore_stops_if_the_network_heals("recover --from-copy etcd-3");
    });
}

#[test]
fn a_serving_cluster_is_restored_from_any_member() {
    play(&[Past::NONE, Past::ALL], Runner::a_serving_cluster_is_restored_from_any_member);
}

#[test]
fn an_abandoned_backup_does_not_replace_a_survivor() {
    play(&PASTS, Runner::an_abandoned_backup_does_not_replace_a_survivor);
}

#[test]
fn writes_that_a_rolled_back_majority_lacks_are_saved() {
    play(&PASTS, Runner::writes_that_a_rolled_back_majority_lacks_are_saved);
}

#[test]
fn a_member_that_was_down_for_long_is_replaced_and_its_space_is_freed() {
    play(&PASTS, Runner::a_member_that_was_down_for_long_is_replaced_and_its_space_is_freed);
}

#[test]
fn clean_saves_data_that_a_later_compaction_has_made_incomparable() {
    play(&[Past::ALL], |cluster| {
        cluster.given(&[Write(2), Traffic]);
        cluster.expect(0, "replace-member etcd-3 --no-backup", 0, "Data loss none");
        cluster.given(&[Traffic]);
        for host in ["etcd-1", "etcd-2", "etcd-3"] {
            cluster.testbed.world.purge_wal(host);
        }

        cluster.expect(0, "clean --all-hosts", 0, "Deleted 1 old copy");
        assert!(cluster.testbed.run(0, &["backups", "list"]).output.contains("-old-data"));
    });
}
