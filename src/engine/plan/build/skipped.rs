//! The notes about hosts and steps that are left out of a plan.

use super::Builder;
use crate::engine::plan::types::{DECLARED_DEAD_SUFFIX, NO_HOST_SUFFIX};
use crate::engine::registry::build_unbound_action;
use crate::engine::runbook::types::{SingleKeyMap, Step};

impl Builder<'_> {
    /// Notes that an unreachable host is left out of a step, and of the steps inside it.
    pub(super) fn note_unreachable(&mut self, host: &str, step: &Step) {
        if self.request.is_dead(host) {
            return self.note_dead(host);
        }

        let fenced = format!("{host} is unreachable and will not be fenced.");
        let skipped = format!("{host} is unreachable and will be skipped.");
        // One note for each host is enough, and a missing fence matters most.
        if fences_etcd(step) {
            self.notes.retain(|note| *note != skipped);
            self.note_once(&fenced);
        } else if !self.notes.contains(&fenced) {
            self.note_once(&skipped);
        }
    }

    pub(super) fn note_dead(&mut self, host: &str) {
        self.note_once(&format!("{host} {DECLARED_DEAD_SUFFIX}"));
    }

    /// Notes a step whose list of hosts is empty. The note names its action, if it has one.
    pub(super) fn note_without_hosts(&mut self, step: &Step) {
        if step.is_declaration() {
            return;
        }
        if let Some(action) = step.action.iter().flat_map(SingleKeyMap::keys).next() {
            self.note_once(&format!("a `{action}` step {NO_HOST_SUFFIX}"));
        }
    }
}

/// Whether the step, or a step inside it, fences etcd.
fn fences_etcd(step: &Step) -> bool {
    let entries = step.action.iter().chain(&step.hold).flatten();
    let mut actions = entries.filter_map(|(name, with)| build_unbound_action(name, with));
    actions.any(|action| action.effects().fences_member()) || step.steps.iter().any(fences_etcd)
}
