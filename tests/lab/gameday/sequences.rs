//! The sequences of the simulation on real hosts. A failed seed is shrunk there, because a lab takes minutes.

use super::for_each_seed;
use crate::support::lab::RealHosts;
use crate::support::sequence::{Runner, Sequence};

#[test]
fn no_command_breaks_a_rule() {
    for_each_seed(|seed| {
        let Sequence { setup, events } = Sequence::draw(seed);
        let mut runner = Runner::new(setup, RealHosts::new(setup));
        runner.given(&events);
        println!("seed {seed}: {}", runner.transcript);
    });
}
