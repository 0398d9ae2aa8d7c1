//! A change that reports success and does nothing. The run must not report success unless it reaches its usual end.

use super::super::Sweep;
use super::super::harness::{Fate, is_done, live_on};
use crate::world::{Ending as End, Mishap, When};

impl Sweep<'_> {
    /// `changes` are the numbers of the changes that the steps make.
    pub(in super::super) fn ignored_changes(&self, changes: &[usize]) {
        let one_in = if self.every == 1 || self.place == 0 { 1 } else { 4 };
        for &change in changes.iter().skip(self.place % one_in).step_by(one_in) {
            let (world, record) = self.before(|_, moment| moment.changes < change);
            world.inject(change, When::Before, Mishap::Ignored);
            let ending = live_on(&world, self.confirmation, &record, Fate::Peace);
            let what = format!("change {change} reports success and does nothing");
            if is_done(ending.as_ref()) {
                self.compare(&world, &record, &what);
                continue;
            }
            self.tally.case();
            let wrong = world.check_end(End::Unfinished, self.scenario.kept);
            if !wrong.is_empty() {
                self.tally.fail(self.scenario, &what, &wrong.join("; "), Some(&record));
            }
        }
    }
}
