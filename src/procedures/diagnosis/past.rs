//! Explains leader changes and restarts from the events in the members' logs.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use jiff::Timestamp;
use serde::Serialize;

use super::events::{Event, Kind};
use super::samples::{MemberSamples, Samples};
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::cluster::metrics::to_integer;

/// An event explains an election that follows within this many seconds.
const BEFORE: i64 = 15;
/// The old leader notices that it is alone only after the others have elected a new one.
const AFTER: i64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum What {
    LeaderChange,
    /// An election that the previous leader won.
    Reelection,
    Restart,
}

/// JSON output has these names in kebab case, so a released reason is never renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    Transfer,
    Stopped,
    OutOfMemory,
    Killed,
    Crashed,
    /// A restart without a shutdown in the log.
    Vanished,
    SlowFsync,
    /// A follower returned with a higher term.
    Disrupted,
    LostContact,
    Stalled,
    Unknown,
    /// The log of the old leader could not be read.
    NoLog,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Incident {
    pub at: Timestamp,
    pub what: What,
    pub reason: Reason,
    /// The member that the reason is about.
    pub member: String,
}

/// All incidents, the oldest first.
pub fn incidents(samples: &Samples) -> Vec<Incident> {
    let mut all = elections(samples);
    for member in &samples.members {
        let events = member.events.as_deref().unwrap_or_default();
        for attempt in events.split_inclusive(|event| event.kind == Kind::Restarted) {
            if let Some(start) = attempt.last().filter(|event| event.kind == Kind::Restarted) {
                let reason = exit(attempt.iter()).unwrap_or(Reason::Vanished);
                all.push(Incident { at: start.at, what: What::Restart, reason, member: member.name.clone() });
            }
        }
    }
    all.stable_sort_by_key(|incident| incident.at);
    all
}

/// Why a process ended. A stop that takes too long ends in a kill, and the OOM killer sends SIGKILL.
fn exit<'a>(events: impl Iterator<Item = &'a Event>) -> Option<Reason> {
    let logged: Vec<&Kind> = events.map(|event| &event.kind).collect();
    let reasons = [
        (Kind::OutOfMemory, Reason::OutOfMemory),
        (Kind::AskedToStop, Reason::Stopped),
        (Kind::Killed, Reason::Killed),
        (Kind::Crashed, Reason::Crashed),
    ];
    reasons.into_iter().find(|(kind, _)| logged.contains(&kind)).map(|(_, reason)| reason)
}

/// Elections are counted by term, because a member also logs one when it finds the same leader again.
fn elections(samples: &Samples) -> Vec<Incident> {
    let events = || samples.members.iter().flat_map(|member| member.events.iter().flatten());
    let mut terms: BTreeMap<u64, (Timestamp, Id)> = BTreeMap::new();
    for event in events() {
        if let Kind::Elected { leader, term, .. } = event.kind {
            let first = terms.entry(term).or_insert((event.at, leader));
            first.0 = first.0.min(event.at);
        }
    }

    let mut found = Vec::new();
    let mut last: Option<(u64, Id)> = None;
    for (&term, &(at, leader)) in &terms {
        // The leader before the first election in the logs is known only from the members that lost it.
        let deposed = events().find_map(|event| match event.kind {
            Kind::Elected { term: own, previous: Some(old), .. } if own == term => Some((term.saturating_sub(1), old)),
            Kind::LostLeader { leader: old, term: ended }
                if ended <= term && event.at <= at && (ended < term || old != leader) =>
            {
                Some((ended.min(term.saturating_sub(1)), old))
            }
            _ => None,
        });
        if let Some((old_term, old)) = last.or(deposed) {
            let what = if old == leader { What::Reelection } else { What::LeaderChange };
            let (reason, member) = explain(samples, old, at, term - old_term.min(term));
            found.push(Incident { at, what, reason, member });
        }
        last = Some((term, leader));
    }
    found
}

/// Why `old` had to be replaced at this time, `terms` after its own election.
fn explain(samples: &Samples, old: Id, at: Timestamp, terms: u64) -> (Reason, String) {
    let Some(leader) = samples.members.iter().find(|member| member.id == Some(old)) else {
        return (Reason::NoLog, format!("the former member {old}"));
    };

    let offset = |event: &Event| event.at.duration_since(at).as_secs();
    let events = leader.events.iter().flatten();
    let around =
        |kind: Kind| events.clone().any(|event| event.kind == kind && (-BEFORE..=AFTER).contains(&offset(event)));
    // An fsync is logged when it ends, which may be long after the election.
    let was_syncing = events.clone().any(|event| match event.kind {
        Kind::SlowFsync { seconds } => {
            offset(event) >= -AFTER && offset(event).max(0).unsigned_abs() <= to_integer(seconds) + 2
        }
        _ => false,
    });

    let campaigns = |member: &&MemberSamples| {
        let recent = member.events.iter().flatten().filter(|event| (-4 * BEFORE..=1).contains(&offset(event)));
        recent.filter(|event| event.kind == Kind::Campaigned).count()
    };
    let others = samples.members.iter().filter(|member| member.id != Some(old));
    let disruptor = others.max_by_key(campaigns).filter(|member| terms >= 2 && campaigns(member) >= 2);

    // etcd also transfers leadership when it is stopped.
    let transferred =
        since_it_led(leader, at).any(|event| event.kind == Kind::TransferredLeadership && offset(event) >= -AFTER);

    let reason = match exit(since_it_led(leader, at)) {
        Some(Reason::Stopped) => Reason::Stopped,
        _ if transferred => Reason::Transfer,
        Some(reason) => reason,
        None if leader.events.is_none() => Reason::NoLog,
        None if was_syncing => Reason::SlowFsync,
        None if around(Kind::SteppedDown) => Reason::LostContact,
        None if since_it_led(leader, at).any(|event| event.kind == Kind::Restarted) => Reason::Vanished,
        None if disruptor.is_some() => Reason::Disrupted,
        None if around(Kind::LateHeartbeat) => Reason::Stalled,
        None => Reason::Unknown,
    };
    (reason, disruptor.filter(|_| reason == Reason::Disrupted).unwrap_or(leader).name.clone())
}

/// The events of a member from its last election as leader until `at`.
fn since_it_led(member: &MemberSamples, at: Timestamp) -> impl Iterator<Item = &Event> {
    let events = member.events.as_deref().unwrap_or_default();
    let won = |event: &Event| {
        event.at < at && matches!(event.kind, Kind::Elected { leader, .. } if Some(leader) == member.id)
    };
    let start = events.iter().rposition(won).unwrap_or(0);
    events[start..].iter().filter(move |event| event.at.duration_since(at).as_secs() <= 1)
}

/// One sentence for each group of incidents with the same reason and member. `period`: as in `the last hour`.
pub fn sentences(incidents: &[Incident], period: &str) -> Vec<String> {
    let mut groups: IndexMap<_, (&Incident, Vec<Timestamp>)> = IndexMap::new();
    for incident in incidents {
        let key = (incident.what, incident.reason, &incident.member);
        let (_, times) = groups.entry(key).or_insert((incident, Vec::new()));
        times.push(incident.at);
    }
    groups.values().map(|(first, times)| sentence(first, times, period)).collect()
}

fn sentence(incident: &Incident, times: &[Timestamp], period: &str) -> String {
    let name = &incident.member;
    let often = match times.len() {
        1 => "once".to_owned(),
        2 => "twice".to_owned(),
        count => format!("{count} times"),
    };
    let happened = match incident.what {
        What::LeaderChange => "The leader changed".to_owned(),
        What::Reelection => "The leader was elected again".to_owned(),
        What::Restart => format!("{name} restarted"),
    };

    let subject = if incident.what == What::Restart { "it" } else { name.as_str() };
    let reason = match incident.reason {
        Reason::Transfer => format!("after a requested transfer from {name}"),
        Reason::Stopped => format!("after {subject} was stopped on request"),
        Reason::OutOfMemory => format!("after {subject} ran out of memory"),
        Reason::Killed => format!("after {subject} was killed with SIGKILL, as by the OOM killer"),
        Reason::Crashed => format!("after {subject} crashed"),
        Reason::Vanished => format!("after {subject} ended without logging a shutdown, as in a power loss"),
        Reason::SlowFsync => format!("after a slow fsync on {name}"),
        Reason::Disrupted => format!("after {name} had lost contact and forced an election"),
        Reason::LostContact => format!("after {name} lost contact with the other members"),
        Reason::Stalled => format!("after {name} sent heartbeats late, because of its disk, its CPU or a pause"),
        Reason::Unknown => {
            format!("for an unknown reason. {name} logged no cause, which is typical of a paused machine")
        }
        Reason::NoLog => format!("for an unknown reason. The log of {name} is not available"),
    };

    let shown: Vec<String> =
        times[times.len().saturating_sub(3)..].iter().map(|at| at.strftime("%T").to_string()).collect();
    let more = if times.len() > shown.len() { "last at " } else { "" };
    format!("{happened} {often} in {period}, {reason} ({more}{} UTC).", shown.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn elected(leader: u64, term: u64) -> Kind {
        Kind::Elected { leader: Id(leader), term, previous: None }
    }

    /// The incidents of three members whose first leader is etcd-1. Each event has its member and its second.
    fn found(events: &[(u64, i64, Kind)]) -> Vec<Incident> {
        let member = |number: u64| {
            let own =
                events.iter().filter(|(member, ..)| *member == number).map(|(_, second, kind)| (*second, kind.clone()));
            let all = std::iter::once((0, elected(1, 2))).chain(own);
            let events =
                all.map(|(second, kind)| Event { at: Timestamp::from_second(second).unwrap(), kind }).collect();
            MemberSamples {
                name: format!("etcd-{number}"),
                id: Some(Id(number)),
                events: Some(events),
                ..MemberSamples::default()
            }
        };
        incidents(&Samples { members: (1..=3).map(member).collect(), ..Samples::default() })
    }

    /// The explanation of an election of etcd-2 at second 100.
    fn reason(term: u64, events: &[(u64, i64, Kind)]) -> (Reason, String) {
        let all = found(&[events, &[(2, 100, elected(2, term))]].concat());
        let change = all.into_iter().find(|incident| incident.what == What::LeaderChange).unwrap();
        (change.reason, change.member)
    }

    #[test]
    fn the_first_election_and_finding_the_same_leader_again_are_no_changes() {
        let lost = Kind::LostLeader { leader: Id(1), term: 2 };
        assert_eq!(found(&[(3, 50, lost), (3, 60, elected(1, 2))]), []);
    }

    #[test]
    fn the_log_of_the_old_leader_explains_a_change() {
        for (events, expected) in [
            (vec![(1, 100, Kind::TransferredLeadership)], Reason::Transfer),
            (vec![(1, 99, Kind::AskedToStop), (1, 99, Kind::TransferredLeadership)], Reason::Stopped),
            (vec![(1, 98, Kind::OutOfMemory), (1, 98, Kind::Killed)], Reason::OutOfMemory),
            (vec![(1, 100, Kind::TransferredLeadership), (1, 101, Kind::Killed)], Reason::Transfer),
            (vec![(1, 100, Kind::Restarted)], Reason::Vanished),
            (vec![(1, 90, Kind::Restarted), (1, 92, elected(1, 2))], Reason::Unknown),
            (vec![(1, 98, Kind::Crashed)], Reason::Crashed),
            (vec![(1, 118, Kind::SlowFsync { seconds: 20.0 }), (1, 98, Kind::LateHeartbeat)], Reason::SlowFsync),
            (vec![(1, 200, Kind::SlowFsync { seconds: 2.0 })], Reason::Unknown),
            (vec![(1, 101, Kind::SteppedDown)], Reason::LostContact),
            (vec![(1, 98, Kind::LateHeartbeat)], Reason::Stalled),
            (vec![(3, 99, Kind::SlowFsync { seconds: 2.0 })], Reason::Unknown),
        ] {
            assert_eq!(reason(3, &events), (expected, "etcd-1".to_owned()), "{events:?}");
        }
    }

    #[test]
    fn a_follower_that_returns_with_a_higher_term_is_named() {
        let campaigns = [(3, 90, Kind::Campaigned), (3, 92, Kind::Campaigned), (3, 94, Kind::Campaigned)];
        assert_eq!(reason(7, &campaigns), (Reason::Disrupted, "etcd-3".to_owned()));
        assert_eq!(reason(3, &campaigns).0, Reason::Unknown, "with pre-vote, its campaigns raise no term");
    }

    #[test]
    fn restarts_are_grouped_by_what_ended_the_process() {
        let kills = (1..=5).flat_map(|round| [(2, round * 60, Kind::Killed), (2, round * 60 + 1, Kind::Restarted)]);
        let events: Vec<_> =
            kills.chain([(3, 400, Kind::AskedToStop), (3, 401, Kind::Restarted), (3, 500, Kind::Restarted)]).collect();
        assert_eq!(
            sentences(&found(&events), "the last hour"),
            [
                "etcd-2 restarted 5 times in the last hour, after it was killed with SIGKILL, as by the OOM killer (last at 00:03:01, 00:04:01, 00:05:01 UTC).",
                "etcd-3 restarted once in the last hour, after it was stopped on request (00:06:41 UTC).",
                "etcd-3 restarted once in the last hour, after it ended without logging a shutdown, as in a power loss (00:08:20 UTC).",
            ]
        );
    }
}
