//! etcd's alarms, and whether the cluster accepts writes: concluded from what members report, without trying a write.

use serde::Serialize;

use super::Evidence;
use super::problems::space;
use super::verdict::ClusterVerdict;
use crate::cluster::member::Id;

/// An alarm as a member's status reports it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Alarm {
    /// `NOSPACE`, `CORRUPT`.
    pub kind: String,
    /// The member that raised it, which may have been removed since. `None`: etcd names no member, so the alarm is the cluster's.
    pub by: Option<Id>,
}

impl Alarm {
    /// Reads `memberID:N alarm:NOSPACE` or `alarm:NOSPACE`, with one blank or two.
    pub fn read(error: &str) -> Option<Self> {
        let field = |name: &str| error.split_whitespace().find_map(|word| word.strip_prefix(name));
        let by = field("memberID:").and_then(|number| number.parse().ok());
        Some(Self { kind: field("alarm:")?.to_owned(), by: by.filter(|id| *id != 0).map(Id) })
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_is_read_with_and_without_its_member() {
        let read = |error: &str| Alarm::read(error).map(|alarm| (alarm.kind, alarm.by));
        let nospace = |by| Some(("NOSPACE".to_owned(), by));
        assert_eq!(read("memberID:7 alarm:NOSPACE "), nospace(Some(Id(7))));
        assert_eq!(read("memberID:7  alarm:NOSPACE"), nospace(Some(Id(7))));
        assert_eq!(read("alarm:NOSPACE "), nospace(None));
        assert_eq!(read("memberID:0 alarm:NOSPACE"), nospace(None));
        assert_eq!(read("etcdserver: no leader"), None);
    }
}
