//! Alarms of etcd: one line for each kind, regardless of the member that raised it.

use super::{Evidence, difference, name, space};
use crate::base::hint::etcdops;
use crate::base::humanize::and_list;
use crate::findings::problem::{Code, Problem, critical, notice};
use crate::observe::alarms::Alarm;

/// Names the members that raised this kind of alarm, if any did.
fn raised_by(evidence: &Evidence, kind: &str) -> Option<String> {
    let raised: Vec<&Alarm> = evidence.alarms.iter().filter(|alarm| alarm.kind == kind).collect();
    if raised.is_empty() {
        return None;
    }
    let members = raised.iter().filter_map(|alarm| {
        let id = alarm.raised_by?;
        let member = evidence.observed.by_id(id).map(name);
        Some(member.unwrap_or_else(|| format!("former member {id}")))
    });
    let mut members: Vec<String> = members.collect();
    members.sort();
    Some(if members.is_empty() {
        "raised for the whole cluster".to_owned()
    } else {
        format!("raised by {}", and_list(&members))
    })
}

/// The existing alarms, and a database that is full or nearly full.
pub(super) fn all(evidence: &Evidence) -> Vec<Problem> {
    let full = space::full(evidence, raised_by(evidence, "NOSPACE").as_deref());
    let mut found: Vec<Problem> = match full {
        Some(full) => vec![full],
        None => space::nearly_full(evidence).into_iter().collect(),
    };
    found.extend(difference::problem(evidence, raised_by(evidence, "CORRUPT").as_deref()));
    let mut others: Vec<&str> = evidence.alarms.iter().map(|alarm| alarm.kind.as_str()).collect();
    others.retain(|kind| !matches!(*kind, "NOSPACE" | "CORRUPT"));
    others.dedup();
    found.extend(others.into_iter().filter_map(|kind| {
        let by = raised_by(evidence, kind)?;
        Some(critical(
            Code::AlarmOther,
            format!("The {kind} alarm is active ({by})."),
            etcdops("logs").args(["--since", "1h"]),
        ))
    }));
    found
}

/// Reports that no responding member says whether there are alarms. etcd 3.3 cannot list them without writing to its WAL.
pub(super) fn unreported(evidence: &Evidence) -> Option<Problem> {
    let members = &evidence.observed.members;
    let responding = || members.iter().filter(|state| state.raft_term.is_some());
    if space::is_full(evidence) || responding().next().is_none() || responding().any(|state| state.alarms.is_some()) {
        return None;
    }
    Some(notice(
        Code::AlarmsUnknown,
        "Alarms were not checked, so the cluster may be refusing writes.",
        etcdops("health").arg("--try-write"),
    ))
}
