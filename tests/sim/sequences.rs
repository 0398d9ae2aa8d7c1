//! Seeded sequences in the simulated world. `SEEDS` selects them, as in `make sequences`.

mod advice;
mod busy;
mod cases;
mod testbed;

use std::path::Path;

use self::testbed::Simulation;
use super::hints::in_child;
use crate::support::sequence::{Runner, Sequence, Violation, seeds};

const DEFAULT_SEEDS: &str = "1-120";

fn play(sequence: &Sequence, home: &Path) -> Result<String, Violation> {
    let mut runner = Runner::new(sequence.setup, Simulation::new(sequence.setup, home));
    runner.play(&sequence.events).map(|()| runner.transcript)
}

#[test]
fn no_command_breaks_a_rule() {
    in_child(|home| {
        let (seeds, mut failed, mut kinds) = (seeds(DEFAULT_SEEDS), Vec::new(), Vec::new());
        let mut undecided = 0;
        for seed in &seeds {
            let sequence = Sequence::draw(*seed);
            match play(&sequence, home) {
                Ok(transcript) if seeds.len() == 1 => println!("{transcript}"),
                Ok(transcript) => undecided += usize::from(transcript.ends_with("The operator must decide.\n")),
                Err(found) => {
                    println!("=== seed {seed}: {:?} by `{}`: {:.300}", found.rule, found.line, found.evidence);
                    failed.push(seed);
                    let kind = (found.rule, found.line.clone());
                    if !kinds.contains(&kind) {
                        kinds.push(kind);
                        let fails =
                            |shorter: &Sequence| play(shorter, home).is_err_and(|other| other.resembles(&found));
                        println!("{}", play(&sequence.shrink(fails), home).err().unwrap_or(found));
                    }
                }
            }
        }
        println!("{undecided} of {} sequences end with a decision of the operator", seeds.len());
        assert!(failed.is_empty(), "these seeds failed: {failed:?}");
    });
}
