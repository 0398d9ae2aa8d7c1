//! Classifies the messages of etcd and systemd. The layers above branch on the result, and never on the text.

use crate::op::{CallError, Rejection};

/// The first matching row counts.
const MESSAGES: &[(&str, Rejection)] = &[
    ("required revision has been compacted", Rejection::Compacted),
    ("unhealthy cluster", Rejection::UnhealthyCluster),
    ("no leader", Rejection::Election),
    ("leader changed", Rejection::Election),
    ("not leader", Rejection::Election),
    ("too many requests", Rejection::Overloaded),
    ("request timed out", Rejection::Overloaded),
    ("too large", Rejection::RequestTooLarge),
    ("larger than max", Rejection::RequestTooLarge),
    ("too many operations", Rejection::RequestTooLarge),
    ("database space exceeded", Rejection::NoSpace),
    ("lease not found", Rejection::LeaseNotFound),
    ("member not found", Rejection::MemberNotFound),
    ("member ID already exist", Rejection::MemberExists),
    ("Peer URLs already exists", Rejection::MemberExists),
    ("in sync with leader", Rejection::LearnerNotReady),
    ("can only promote a learner member", Rejection::NotLearner),
    ("not supported for learner", Rejection::UnsupportedForLearner),
    ("downgrade job in progress", Rejection::DowngradeInProgress),
    ("etcdserver: user name not found", Rejection::UnknownUser),
    ("auth: user not found", Rejection::UnknownUser),
    ("etcdserver: permission denied", Rejection::PermissionDenied),
    ("auth: permission denied", Rejection::PermissionDenied),
    ("is destructive", Rejection::ShutdownInProgress),
];

/// Sets the error's `rejection` if its message is a known one.
pub fn classify(error: CallError) -> CallError {
    let known = MESSAGES.iter().find(|(fragment, _)| error.message.contains(fragment));
    let rejection = error.rejection.or(known.map(|(_, rejection)| *rejection));
    CallError { rejection, ..error }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Fault;

    #[test]
    fn classifies_whole_messages_of_etcd() {
        for (message, expected) in [
            ("etcdserver: mvcc: required revision has been compacted", Some(Rejection::Compacted)),
            (
                "etcdserver: can only promote a learner member which is in sync with leader",
                Some(Rejection::LearnerNotReady),
            ),
            ("etcdserver: can only promote a learner member", Some(Rejection::NotLearner)),
            ("etcdserver: requested lease not found", Some(Rejection::LeaseNotFound)),
            ("etcdserver: permission denied", Some(Rejection::PermissionDenied)),
            ("mkdir: permission denied", None),
        ] {
            assert_eq!(classify(CallError::new(Fault::Refused, "call", "etcd-1", message)).rejection, expected);
        }
    }
}
