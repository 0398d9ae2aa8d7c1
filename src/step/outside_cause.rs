//! The errors of a step whose cause lies outside its host. A recovery does not avoid a host because of them.
//!
//! A journal stores an error as text, so the code that reports it and the code that reads it share these phrases.

/// Followed by the members that have failed.
pub const NO_QUORUM: &str = "the cluster has no quorum because";

pub const NO_MEMBER_LIST: &str = "the member list was not checked, because no member responds";

pub const STOPPED_AFTER_START: &str = "etcd was stopped after it started";

pub fn is_named_in(error: &str) -> bool {
    [NO_QUORUM, NO_MEMBER_LIST, STOPPED_AFTER_START].iter().any(|phrase| error.contains(phrase))
}
