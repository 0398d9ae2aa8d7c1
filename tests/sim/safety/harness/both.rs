//! Two lives of the program at the same time, on two machines.

use std::time::Duration;

use crate::world::World;
use etcdops::engine::event::Operator;
use etcdops::engine::run::begin::{RunContext, begin_run};
use etcdops::engine::run::confirmation::Confirmation;
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::run::interrupt::Interrupt;
use etcdops::transport::Transport;
use futures_util::future::join;

use super::{Fate, Record, Silent, Sink};

/// The operators who each run a plan, in [`both`].
pub const OPERATORS: [&str; 2] = ["ann@one", "bob@two"];

/// Two operators on machines of their own carry out a plan each; the second one begins later.
pub fn both(
    world: &World,
    consents: &[Confirmation<'_>; 2],
    records: &[Record; 2],
    later: Duration,
) -> Option<[RunResult; 2]> {
    let interrupts = [Interrupt::default(), Interrupt::default()];
    let means = |place: usize| RunContext {
        transport: world,
        journal: Box::new(Sink {
            record: records[place].clone(),
            fate: Fate::Peace,
            interrupt: &interrupts[place],
            witness: None,
        }),
        renderer: Box::new(Silent),
        interrupt: &interrupts[place],
        operator: Operator {
            who: OPERATORS[place].to_owned(),
            machine: OPERATORS[place].to_owned(),
            pid: 1,
            pid_started: 1,
        },
    };
    let second = async {
        world.pause(later).await;
        begin_run(&consents[1], means(1)).await
    };
    let (one, two) = world.drive(join(begin_run(&consents[0], means(0)), second))?;
    Some([one, two])
}
