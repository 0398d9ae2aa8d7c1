//! A change reports success and does nothing. The run must not report success unless it reaches the expected state.

use super::super::Sweep;
use super::super::harness::{Interruption, continue_run, is_done};
use crate::world::{InjectedFault, RunStatus, When};

impl Sweep<'_> {
    /// `changes` are the numbers of the changes that the steps make.
    pub(in super::super) fn check_ignored_changes(&self, changes: &[usize]) {
        let interval = if self.sample_interval == 1 || self.scenario_index == 0 { 1 } else { 4 };
        for &change in changes.iter().skip(self.scenario_index % interval).step_by(interval) {
            let (world, journal) = self.restore_checkpoint(|_, checkpoint| checkpoint.changes < change);
            world.inject(change, When::Before, InjectedFault::Ignored);
            let result = continue_run(&world, self.confirmation, &journal, Interruption::None);
            let case = format!("change {change} reports success and does nothing");

            if is_done(result.as_ref()) {
                self.check_success(&world, &journal, &case);
                continue;
            }

            self.tally.count_case();
            let violations = world.check_final_state(RunStatus::Unfinished, self.scenario.kept_overrides);
            if !violations.is_empty() {
                self.tally.fail(self.scenario, &case, &violations.join("; "), Some(&journal));
            }
        }
    }
}
