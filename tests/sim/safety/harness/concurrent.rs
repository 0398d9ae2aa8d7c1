//! Runs two etcdops processes at the same time, on two machines.

use std::time::Duration;

use crate::world::World;
use etcdops::engine::event::Operator;
use etcdops::engine::run::begin::{RunContext, begin_run};
use etcdops::engine::run::confirmation::Confirmation;
use etcdops::engine::run::driver::RunResult;
use etcdops::engine::run::interrupt::Interrupt;
use etcdops::transport::Transport;
use futures_util::future::join;

use super::{Interruption, JournalSink, MemoryJournal, NullRenderer};

/// The operators in [`run_concurrently`].
pub const OPERATORS: [&str; 2] = ["ann@one", "bob@two"];

/// Two operators each run a plan on their own machine. The second one starts after `delay`.
pub fn run_concurrently(
    world: &World,
    confirmations: &[Confirmation<'_>; 2],
    journals: &[MemoryJournal; 2],
    delay: Duration,
) -> Option<[RunResult; 2]> {
    let interrupts = [Interrupt::default(), Interrupt::default()];
    let context = |index: usize| RunContext {
        transport: world,
        journal: Box::new(JournalSink {
            journal: journals[index].clone(),
            interruption: Interruption::None,
            interrupt: &interrupts[index],
            observer: None,
        }),
        renderer: Box::new(NullRenderer),
        interrupt: &interrupts[index],
        operator: Operator {
            who: OPERATORS[index].to_owned(),
            machine: OPERATORS[index].to_owned(),
            pid: 1,
            pid_started: 1,
        },
    };

    let second = async {
        world.pause(delay).await;
        begin_run(&confirmations[1], context(1)).await
    };
    let (one, two) = world.drive(join(begin_run(&confirmations[0], context(0)), second))?;
    Some([one, two])
}
