//! Sequences with one right result.

use super::testbed::Simulation;
use crate::sim::hints::in_child;
use crate::support::sequence::Change::{PowerOn, Start, Stop};
use crate::support::sequence::Event::{On, Run, Write};
use crate::support::sequence::{Invocation, Runner, Setup, Writes};

/// Plays the case once for each variant.
fn play<V: Copy>(setup: Setup, variants: &[V], case: impl Fn(&mut Runner<Simulation>, V)) {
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
        let (site, old) = cluster.lose_majority(false);
        cluster.expect(0, "recover --full", 0, "");
        cluster.given(&[Write(3), On(site, PowerOn)]);
        cluster.expect(1, line, 0, "writes that only etcd-1 has (saved as a backup)");
        cluster.serves_all_but(2, &old);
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
        &["recover --from-copy etcd-3", "recover --from-backup"],
        Runner::a_recovery_stops_if_quorum_returns,
    );
}

#[test]
fn a_write_after_any_change_of_a_restore_is_served_afterwards() {
    play(Setup::THREE, &(1..=24).collect::<Vec<_>>(), |cluster, change| {
        cluster.given(&[On(vec![1, 2], Stop)]);
        let (line, meanwhile) = ("recover --from-backup".to_owned(), vec![On(vec![1, 2], Start), Write(2)]);
        cluster.given(&[Run(Invocation { line, pause_at: Some(change), meanwhile, ..Invocation::default() })]);
        cluster.serves_all_but(2, &Writes::new());
    });
}

#[test]
fn a_deliberate_restore_covers_the_writes_up_to_its_stop() {
    play(Setup::THREE, &["recover --from-backup"], |cluster, line| {
        let run =
            Invocation { line: line.to_owned(), pause_at: Some(1), meanwhile: vec![Write(4)], ..Invocation::default() };
        let lost = cluster.given(&[Write(1), Run(run)]);
        cluster.ended_with(0, "is serving");
        assert_eq!(lost.len(), 5);
        cluster.serves_all_but(3, &lost);
    });
}

#[test]
fn a_manual_restore_stays() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_manual_restore_stays());
}

#[test]
fn a_mistyped_ssh_line_changes_nothing() {
    play(Setup::THREE, &[()], |cluster, ()| cluster.a_mistyped_ssh_line_changes_nothing());
}
