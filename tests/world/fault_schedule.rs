//! Injects a fault at each change in turn, across many attempts of a run.

use std::collections::BTreeSet;

use super::World;
use super::fault::{Mishap, When};
use super::state::State;
use super::trace::{describe, place};
use etcdops::op::Call;

/// The next fault, and the changes at which it has struck. The same change on the same host counts once.
#[derive(Clone, Debug, Default)]
pub(super) struct News {
    next: Option<(When, Mishap)>,
    struck: BTreeSet<(String, String)>,
}

impl World {
    /// `mishap` happens at the next change at which none of these has happened yet. At the one after it the program is killed, so that each
    /// has its turn.
    pub fn strike_next(&self, when: When, mishap: Mishap) {
        self.state().news.get_or_insert_default().next = Some((when, mishap));
    }

    /// At how many changes such a thing has happened.
    pub fn struck(&self) -> usize {
        self.state().news.as_ref().map_or(0, |news| news.struck.len())
    }
}

impl State {
    /// The fault at this change.
    pub(super) fn news(&mut self, call: &Call) -> Option<(When, Mishap)> {
        let news = self.news.as_mut()?;
        let change = (describe(call), place(call));
        if news.struck.contains(&change) {
            return None;
        }
        match news.next.take() {
            Some(next) => {
                news.struck.insert(change);
                Some(next)
            }
            None => Some((When::Before, Mishap::Killed)),
        }
    }
}
