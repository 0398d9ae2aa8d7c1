//! Whether the cluster accepts writes, concluded from what members report, without trying a write.

use serde::Serialize;

use super::problems::space;
use super::verdict::ClusterVerdict;
use crate::observe::Evidence;

/// Whether the cluster would accept a write now.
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
    match verdict {
        ClusterVerdict::NoQuorum => return Writes::refused("no quorum"),
        ClusterVerdict::Unknown => return Writes::unknown("no member says"),
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => {}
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
    if !evidence.observed.quorum_proved {
        return Writes::unknown("no read through the quorum was answered");
    }
    if evidence.observed.members.iter().all(|seen| seen.alarms.is_none()) {
        return Writes::unknown("no member reports its alarms");
    }
    Writes { accepted: Some(true), reason: None }
}
