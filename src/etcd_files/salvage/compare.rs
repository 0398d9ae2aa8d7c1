//! Decides the comparisons of transactions, as far as the state of a key is known.

use super::request::{Compare, result, target};
use super::state::KeyState;

/// Whether a comparison is true. Several are as true as the least one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holds {
    No,
    ProbablyNot,
    Unknown,
    /// The client names what it has read, and nothing that is known contradicts it.
    Probably,
    Yes,
}

impl Holds {
    fn from_known(known: Option<bool>) -> Self {
        match known {
            Some(true) => Self::Yes,
            Some(false) => Self::No,
            None => Self::Unknown,
        }
    }
}

/// Like [`compare_leniently`], but assumes nothing about the revisions that clients name.
pub(super) fn compare_strictly(state: &KeyState, compare: &Compare) -> Holds {
    let is_certain = !state.is_doubtful() && evaluate_on_state(state, compare).is_some();
    match compare_leniently(state, compare) {
        Holds::Yes if !is_certain => Holds::Probably,
        Holds::No if !is_certain => Holds::ProbablyNot,
        holds => holds,
    }
}

pub(super) fn compare_leniently(state: &KeyState, compare: &Compare) -> Holds {
    if !compare.end.is_empty() || compare.version.min(compare.created).min(compare.modified) < 0 {
        return Holds::Unknown;
    }

    let is_with_zero = (compare.version, compare.created, compare.modified) == (0, 0, 0);
    // No number is less than 0.
    if compare.target < target::VALUE && compare.result == result::LESS && is_with_zero {
        return Holds::No;
    }

    let read = u64::try_from(compare.modified).unwrap_or_default();
    let is_equality = compare.result == result::EQUAL;
    let found = match compare.target {
        target::VERSION if is_equality && compare.version > 0 && state.version.is_none() => Holds::Probably,
        target::MODIFIED if state.modified.is_none() => evaluate_on_named_revision(state, compare.result, read),
        _ => Holds::from_known(evaluate_on_state(state, compare)),
    };
    if !state.is_doubtful() {
        return found;
    }

    // Whatever came of the uncertain request, the key has left this revision.
    let is_outdated = compare.target == target::MODIFIED && is_equality && read > 0 && state.earlier >= Some(read);
    match found {
        Holds::Yes => Holds::Probably,
        Holds::No if !is_outdated => Holds::ProbablyNot,
        found => found,
    }
}

fn evaluate_on_state(state: &KeyState, compare: &Compare) -> Option<bool> {
    use std::cmp::Ordering::{Equal, Greater, Less};
    let number = |number: i64| u64::try_from(number).unwrap_or_default();
    let ordering = match compare.target {
        target::VERSION => state.version.map(|own| own.cmp(&number(compare.version))),
        target::CREATED => state.created.map(|own| own.cmp(&number(compare.created))),
        target::MODIFIED => state.modified.map(|own| own.cmp(&number(compare.modified))),
        target::VALUE if state.exists == Some(false) => return Some(false),
        target::VALUE => state.value.as_ref().map(|own| own.as_slice().cmp(&compare.value)),
        target::LEASE => state.lease.map(|own| own.cmp(&compare.lease)),
        _ => None,
    };

    // A key that exists has a version and a creation above 0.
    let is_with_zero = compare.target < target::MODIFIED && (compare.version, compare.created) == (0, 0);
    let ordering = match ordering {
        Some(ordering) => ordering,
        None if is_with_zero && state.exists == Some(true) => Greater,
        None => return None,
    };

    Some(match compare.result {
        result::EQUAL => ordering == Equal,
        result::GREATER => ordering == Greater,
        result::LESS => ordering == Less,
        result::NOT_EQUAL => ordering != Equal,
        _ => return None,
    })
}

/// Compares if the revision of the last change is unknown. The client names a revision of the key that it has read: if that is later than the change
/// before the last one, it is the last one.
fn evaluate_on_named_revision(state: &KeyState, operator: i32, read: u64) -> Holds {
    match (operator, read) {
        (result::EQUAL, 0) => Holds::from_known(state.exists.map(|exists| !exists)),
        (result::EQUAL, read) if read <= state.after => Holds::No,
        (result::EQUAL, read) if state.earlier.is_some_and(|earlier| earlier < read) => Holds::Yes,
        (result::EQUAL, _) => Holds::Probably,
        (result::GREATER, 0) => Holds::from_known(state.exists),
        _ => Holds::Unknown,
    }
}
