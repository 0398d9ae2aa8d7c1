//! A run is adopted while its original process is still alive.

use crate::world::{InjectedFault, When, World};
use etcdops::engine::event::{CallEnd, EventKind};

use super::super::Sweep;
use super::super::harness::{Interruption, MemoryJournal, continue_run, is_done, run_or_resume};

impl Sweep<'_> {
    /// Another bastion adopts the run, makes a change or two, and is killed. The original process must change nothing
    /// more, and a resume on the new bastion must reach the expected state.
    pub(in super::super) fn check_adoptions_from_live_process(&self) {
        let hosts = self.scenario.cluster.hosts.len();
        for number in (1..self.checkpoints.len()).filter(|_| self.sample_next_case()) {
            let (world, original) = self.restore_checkpoint(|at, _| at <= number);
            let Some(copy) = world.journal_copy(&self.plan.run) else {
                continue;
            };

            let adopted = MemoryJournal::parse(copy.as_bytes());
            // Skip the changes that write its markers and its copies of the journal.
            let change = world.change_count() + 2 * hosts + 1 + number % 3;
            world.inject(change, When::Before, InjectedFault::Killed);
            let case =
                format!("adopted from a live process before record {number}, which continues at change {change}");
            if is_done(run_or_resume(&world, self.confirmation, &adopted, Interruption::None).as_ref()) {
                self.check_success(&world, &adopted, &case);
                continue;
            }

            world.clear_kill();
            let undisturbed = world.fork();
            let began = world.time();
            let calls_before = count_calls(&original);
            let result = continue_run(&world, self.confirmation, &original, Interruption::None);
            undisturbed.advance(world.time().checked_sub(began).unwrap());

            if calls_before != count_calls(&original)
                || self.observable_state(&world) != self.observable_state(&undisturbed)
            {
                self.tally.count_case();
                let text = format!("the original process continued: {result:?}");
                self.tally.fail(self.scenario, &case, &text, Some(&original));
                continue;
            }

            self.check_resume(&world, &adopted, &case);
        }
    }

    /// Everything that a run can change.
    fn observable_state(&self, world: &World) -> (String, Vec<String>, Option<String>) {
        (world.state_summary(), world.markers(), world.journal_copy(&self.plan.run))
    }
}

/// Counts the started calls, except for those that a safety check has rejected. A call is recorded before the hosts
/// confirm which process owns them.
fn count_calls(journal: &MemoryJournal) -> usize {
    let is_started = |kind: &EventKind| matches!(kind, EventKind::CallStarted { .. });
    let is_rejected = |kind: &EventKind| matches!(kind, EventKind::CallEnded { end: CallEnd::Failed { why: reason, .. }, .. } if reason.starts_with("a safety check failed"));
    let events = journal.events();
    let count = |predicate: &dyn Fn(&EventKind) -> bool| events.iter().filter(|event| predicate(&event.kind)).count();
    count(&is_started) - count(&is_rejected)
}
