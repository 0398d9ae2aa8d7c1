//! Whether the cluster accepts writes. Only a write that was tried counts as accepted.

use serde::Serialize;

use super::problems::space;
use super::verdict::ClusterVerdict;
use crate::base::hint::{Hint, etcdops};
use crate::findings::problem::{Code, critical};
use crate::findings::{Gap, Outcome};
use crate::observe::Evidence;
use crate::observe::test_write::{exceeds_limit, is_conclusive};

pub(super) const TEST_WRITE_FAILED: &str = "the test write failed";

/// Whether the cluster accepts writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Writes {
    /// `None`: not known.
    pub accepted: Option<bool>,
    /// Why not, or why it is not known.
    pub reason: Option<String>,
}

impl Writes {
    fn refused(reason: impl Into<String>) -> Self {
        Self { accepted: Some(false), reason: Some(reason.into()) }
    }

    fn unknown(reason: &str) -> Self {
        Self { accepted: None, reason: Some(reason.to_owned()) }
    }

    /// The reason, if all writes are refused although there is a quorum.
    pub fn refusal(&self) -> Option<&str> {
        self.reason.as_deref().filter(|_| self.accepted == Some(false))
    }
}

/// Concludes whether a write would be accepted.
pub(super) fn writes(evidence: &Evidence, verdict: ClusterVerdict) -> Writes {
    if verdict == ClusterVerdict::NoQuorum {
        return Writes::refused("no quorum");
    }
    let raised = |kind: &str| evidence.alarms.iter().any(|alarm| alarm.kind == kind);
    if raised("CORRUPT") {
        return Writes::refused("alarm CORRUPT");
    }
    if raised("NOSPACE") || space::is_full(evidence) {
        return Writes::refused("database full");
    }
    if let Some(alarm) = evidence.alarms.first() {
        return Writes::refused(format!("alarm {}", alarm.kind));
    }
    match &evidence.test_write {
        None => Writes::unknown("not tried"),
        Some(Ok(())) => Writes { accepted: Some(true), reason: None },
        Some(Err(error)) if is_conclusive(error) => Writes::refused(TEST_WRITE_FAILED),
        Some(Err(error)) => Writes::unknown(&error.message),
    }
}

pub(super) fn has_failed(evidence: &Evidence) -> bool {
    matches!(&evidence.test_write, Some(Err(error)) if is_conclusive(error))
}

/// The result of `Check::Writes`. An alarm that blocks writes is the result of another check.
pub(super) fn outcome(evidence: &Evidence, writes: &Writes) -> Outcome {
    match (&evidence.test_write, writes.refusal()) {
        (Some(Err(error)), _) if exceeds_limit(error) => Outcome::Failed(critical(
            Code::WriteFailed,
            format!("A test write of 4 KiB through {} failed: {}.", error.target, error.message),
            Hint::when("Check max-request-bytes", etcdops("settings")),
        )),
        (Some(Err(error)), _) if is_conclusive(error) => Outcome::Failed(critical(
            Code::WriteFailed,
            format!("A test write through {} failed: {}. The cause is unknown.", error.target, error.message),
            Hint::when("Look for slow disk writes or lost peers", etcdops("logs").args(["--since", "10m"])),
        )),
        (Some(Err(error)), _) => Outcome::NotChecked(Gap::Failed(error.message.clone())),
        (_, Some(reason)) => Outcome::NotChecked(Gap::NotRequested(reason.to_owned())),
        (Some(Ok(())), None) => Outcome::Passed,
        (None, None) => Outcome::NotChecked(Gap::NotRequested("needs --try-write".to_owned())),
    }
}
