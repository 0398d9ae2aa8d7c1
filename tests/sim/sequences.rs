//! Seeded sequences in the simulated world. `SEEDS` selects them, as in `make sequences`.

mod advice;
mod busy;
mod cases;
mod host_faults;
mod lagging;
mod rare_states;
mod repair;
mod screens;
mod starts;
mod testbed;

use std::path::Path;

use self::testbed::Simulation;
use super::hints::in_child;
use crate::support::sequence::{Runner, Sequence, Violation, seeds};

const DEFAULT_SEEDS: u64 = 120;

/// A command that is always refused tests nothing, so each of these must succeed in some of the default seeds.
const DATA_COMMANDS: [&str; 22] = [
    "recover --full",
    "recover --from-backup",
    "recover --from-backup --logical",
    "recover --from-backup OLDEST --revision",
    "recover --from-backup --old-data-to",
    "recover --from-backup --upload once",
    "recover --from-copy",
    "recover --force-new-cluster",
    "recover --force-new-cluster --then-restore",
    "start",
    "restart",
    "reboot",
    "replace-member",
    "remove-member",
    "converge --members",
    "converge --repair",
    "clean",
    "defrag --compact",
    "restore-keys",
    "migrate-v2 --drop",
    "backups remove",
    "backups prune",
];

fn play(sequence: &Sequence, home: &Path) -> Result<Runner<Simulation>, Violation> {
    let mut runner = Runner::new(sequence.setup, Simulation::new(sequence.setup, home));
    runner.play(&sequence.events).map(|()| runner)
}

#[test]
fn no_command_breaks_a_rule() {
    in_child(|home| {
        let seeds = seeds(&format!("1-{DEFAULT_SEEDS}"));
        let (mut failed, mut kinds) = (Vec::new(), Vec::new());
        let mut undecided = 0;
        let mut succeeded = Vec::new();
        for seed in &seeds {
            let sequence = Sequence::draw(*seed);
            match play(&sequence, home) {
                Ok(runner) if seeds.len() == 1 => println!("{}", runner.transcript),
                Ok(runner) => {
                    undecided += usize::from(runner.transcript.contains("The operator must decide.\n"));
                    succeeded.extend(runner.succeeded);
                }
                Err(found) => {
                    if seeds.len() == 1 {
                        println!("{found}");
                    }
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

        let has_default_seeds = (1..=DEFAULT_SEEDS).all(|seed| seeds.contains(&seed));
        for command in DATA_COMMANDS {
            let count = succeeded.iter().filter(|line| line.starts_with(command)).count();
            println!("`{command}` succeeded {count} times");
            assert!(count > 0 || !has_default_seeds, "`{command}` never succeeded");
        }
    });
}
