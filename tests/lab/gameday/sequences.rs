//! The sequences of the simulation on real hosts. A failed seed is shrunk there, because a lab takes minutes.

use super::for_each_seed;
use crate::support::follower::{ARGUMENTS, Follower};
use crate::support::lab::RealHosts;
use crate::support::sequence::{Runner, Sequence};

/// The follower's chain is one more source for `recover`, and one more reason for retention to keep a backup.
#[test]
fn no_command_breaks_a_rule_next_to_a_follower() {
    for_each_seed(|seed| {
        let Sequence { setup, events } = Sequence::draw(seed);
        let hosts = RealHosts::new(setup);
        let mut follower = Follower::spawn(&mut hosts.lab.other_bastion("follower").etcdops_command(&ARGUMENTS));
        follower.wait_for("Backed up");

        let mut runner = Runner::new(setup, hosts);
        runner.given(&events);
        println!("seed {seed}: {}", runner.transcript);
        assert!(!follower.output().contains("differ in"), "a chain was wrong");
    });
}

#[test]
fn no_command_breaks_a_rule() {
    for_each_seed(|seed| {
        let Sequence { setup, events } = Sequence::draw(seed);
        let mut runner = Runner::new(setup, RealHosts::new(setup));
        runner.given(&events);
        println!("seed {seed}: {}", runner.transcript);
    });
}
