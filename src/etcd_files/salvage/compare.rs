//! Decides the comparisons of transactions, as far as the state of a key is known.

use super::request::Compare;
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
    fn of(known: Option<bool>) -> Self {
        match known {
            Some(true) => Self::Yes,
            Some(false) => Self::No,
            None => Self::Unknown,
        }
    }
}

/// Like [`compared`], but assumes nothing about the revisions that clients name.
pub(super) fn compare_strictly(state: &KeyState, compare: &Compare) -> Holds {
    let is_certain = !state.is_doubtful() && by_state(state, compare).is_some();
    match compared(state, compare) {
        Holds::Yes if !is_certain => Holds::Probably,
        Holds::No if !is_certain => Holds::ProbablyNot,
        holds => holds,
    }
}

pub(super) fn compared(state: &KeyState, compare: &Compare) -> Holds {
    if !compare.end.is_empty() || compare.version.min(compare.created).min(compare.modified) < 0 {
        return Holds::Unknown;
    }
    // No number is less than 0.
    if compare.target < 3 && compare.result == 2 && (compare.version, compare.created, compare.modified) == (0, 0, 0) {
        return Holds::No;
    }
    let read = u64::try_from(compare.modified).unwrap_or_default();
    let found = match compare.target {
        0 if compare.result == 0 && compare.version > 0 && state.version.is_none() => Holds::Probably,
        2 if state.modified.is_none() => by_revision(state, compare.result, read),
        _ => Holds::of(by_state(state, compare)),
    };
    if !state.is_doubtful() {
        return found;
    }
    // Whatever came of the uncertain request, the key has left this revision.
    let is_outdated = (compare.target, compare.result) == (2, 0) && read > 0 && state.earlier >= Some(read);
    match found {
        Holds::Yes => Holds::Probably,
        Holds::No if !is_outdated => Holds::ProbablyNot,
        found => found,
    }
}

fn by_state(state: &KeyState, compare: &Compare) -> Option<bool> {
    use std::cmp::Ordering::{Equal, Greater, Less};
    let number = |number: i64| u64::try_from(number).unwrap_or_default();
    let ordering = match compare.target {
        0 => state.version.map(|own| own.cmp(&number(compare.version))),
        1 => state.created.map(|own| own.cmp(&number(compare.created))),
        2 => state.modified.map(|own| own.cmp(&number(compare.modified))),
        3 if state.exists == Some(false) => return Some(false),
        3 => state.value.as_ref().map(|own| own.as_slice().cmp(&compare.value)),
        4 => state.lease.map(|own| own.cmp(&compare.lease)),
        _ => None,
    };
    // A key that exists has a version and a creation above 0.
    let is_above_zero = compare.target < 2 && (compare.version, compare.created) == (0, 0);
    let ordering = ordering.or((is_above_zero && state.exists == Some(true)).then_some(Greater));
    Some(match compare.result {
        0 => ordering? == Equal,
        1 => ordering? == Greater,
        2 => ordering? == Less,
        3 => ordering? != Equal,
        _ => return None,
    })
}

/// Compares if the revision of the last change is unknown. The client names a revision of the key that it has read: if that is later than the change
/// before the last one, it is the last one.
fn by_revision(state: &KeyState, result: i32, read: u64) -> Holds {
    match (result, read) {
        (0, 0) => Holds::of(state.exists.map(|exists| !exists)),
        (0, read) if read <= state.after => Holds::No,
        (0, read) if state.earlier.is_some_and(|earlier| earlier < read) => Holds::Yes,
        (0, _) => Holds::Probably,
        (1, 0) => Holds::of(state.exists),
        _ => Holds::Unknown,
    }
}
