//! What changed between two checks of `health --watch`.

use jiff::Timestamp;

use super::alert::Alert;
use super::problems::name;
use super::summary::predicate;
use super::verdict::Health;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, ProcessDown};

/// The number of events that are kept.
const KEPT: usize = 20;

/// A change, and when it was noticed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub at: Timestamp,
    pub text: String,
}

/// The latest events, oldest first, and the state to compare the next check with.
#[derive(Debug, Default)]
pub struct Events {
    pub list: Vec<Event>,
    before: Option<(Observed, String)>,
}

impl Events {
    /// Records how this check differs from the previous one.
    pub fn record(&mut self, cluster: &str, observed: &Observed, health: &Health, at: Timestamp) {
        let state = health.alert.as_ref().map_or_else(|| predicate(health.verdict).to_owned(), Alert::predicate);
        if let Some((before, state_before)) = &self.before {
            let mut changes = member_changes(before, observed);
            if observed.leader != before.leader {
                let leader = observed.leader.and_then(|id| observed.by_id(id));
                changes.extend(leader.map(|state| format!("{} became the leader", name(state))));
            }
            if state != *state_before {
                changes.push(format!("{cluster} {state}"));
            }
            self.list.extend(changes.into_iter().map(|text| Event { at, text }));
            self.list.drain(..self.list.len().saturating_sub(KEPT));
        }
        self.before = Some((observed.clone(), state));
    }
}

/// The row of the same member, or of the same endpoint if no member is known there.
pub fn same_member<'a>(observed: &'a Observed, state: &MemberState) -> Option<&'a MemberState> {
    observed.members.iter().find(|other| match (&other.member, &state.member) {
        (Some(one), Some(other)) => one.id == other.id,
        _ => other.endpoint == state.endpoint,
    })
}

fn member_changes(before: &Observed, now: &Observed) -> Vec<String> {
    let lists_known = before.member_list_known && now.member_list_known;
    let change = |state: &MemberState| match same_member(before, state) {
        None => (lists_known && state.member.is_some()).then_some("was added"),
        Some(earlier) if earlier.standing == state.standing => None,
        Some(_) => Some(match state.standing {
            MemberHealth::Healthy => "is up",
            MemberHealth::Unhealthy => "is unhealthy",
            MemberHealth::Unreachable if state.process_down == Some(ProcessDown::Starting) => "is starting",
            MemberHealth::Unreachable if state.process_down.is_some() => "is down",
            MemberHealth::Unreachable => "is unreachable",
        }),
    };
    let is_removed = |state: &&MemberState| lists_known && state.member.is_some() && same_member(now, state).is_none();
    let removed = before.members.iter().filter(is_removed).map(|state| format!("{} was removed", name(state)));
    removed.chain(now.members.iter().filter_map(|state| Some(format!("{} {}", name(state), change(state)?)))).collect()
}
