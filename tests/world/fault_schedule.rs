//! Injects a fault at each change in turn, across many attempts of a run.

use std::collections::BTreeSet;

use super::World;
use super::fault::{InjectedFault, When};
use super::state::State;
use super::trace::{describe, describe_target};
use etcdops::op::Call;

/// The next fault, and the changes that have already had one. The same change on the same host counts once.
#[derive(Clone, Debug, Default)]
pub(super) struct FaultSchedule {
    next: Option<(When, InjectedFault)>,
    faulted: BTreeSet<(String, String)>,
}

impl World {
    /// Injects a fault at the next change that has not had one yet. etcdops is killed at the new change after that, so
    /// that no change is skipped.
    pub fn inject_at_next_new_change(&self, when: When, fault: InjectedFault) {
        self.state().fault_schedule.get_or_insert_default().next = Some((when, fault));
    }

    /// The number of distinct changes that have had a fault.
    pub fn faulted_change_count(&self) -> usize {
        self.state().fault_schedule.as_ref().map_or(0, |schedule| schedule.faulted.len())
    }
}

impl State {
    /// The fault to inject at this change, if any.
    pub(super) fn next_scheduled_fault(&mut self, call: &Call) -> Option<(When, InjectedFault)> {
        let schedule = self.fault_schedule.as_mut()?;
        let change = (describe(call), describe_target(call));
        if schedule.faulted.contains(&change) {
            return None;
        }
        match schedule.next.take() {
            Some(next) => {
                schedule.faulted.insert(change);
                Some(next)
            }
            None => Some((When::Before, InjectedFault::Killed)),
        }
    }
}
