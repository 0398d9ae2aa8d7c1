//! A lost quorum, and what brings it back. Ways that lose nothing come first.

use super::groups::TroubledMembers;
use super::limits::has_expired;
use super::{and_list, host_or_name, is_ssh_down, moved, name, subject};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberSeen, Role, Standing, Symptom};
use crate::findings::problem::{Code, Problem, critical};
use crate::host::service::ServiceSeen;
use crate::observe::Evidence;
use crate::procedures::health::verdict::{Quorum, voters};
use crate::step::explain::{Reason, explain};

const QUORUM_LOST: &str = "Quorum is lost, so writes and linearizable reads fail.";

/// `ill`: why members are unhealthy. A single reason is moved into this problem.
pub(super) fn no_quorum(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    quorum: Quorum,
    ill: &mut Vec<TroubledMembers>,
) -> Problem {
    let text = QUORUM_LOST;
    // A recovery could not verify its result through a wrong endpoint.
    let is_unseen = ill.iter().any(|group| group.reason() == Some(Reason::EndpointWrong));
    if let Some(moved) = moved::problem(evidence, cluster, quorum).filter(|_| !is_unseen) {
        ill.retain(|group| !is_about_connections(group));
        return moved;
    }
    if let Some(explained) = failed_connections(evidence, quorum, ill) {
        return explained;
    }
    // They still have their data, so no recovery is proposed.
    let silent: Vec<&MemberSeen> = voters(evidence).filter(|seen| may_run(evidence, seen)).collect();
    if silent.len() >= quorum.needed && quorum.needed > 0 {
        let away: Vec<&MemberSeen> =
            silent.iter().copied().filter(|seen| !moved::accepts_and_is_silent(seen)).collect();
        if away.len() >= quorum.needed {
            return cut_off(evidence, quorum, &away);
        }
        let names: Vec<String> = silent.iter().map(|seen| host_or_name(seen)).collect();
        return critical(
            Code::QuorumLost,
            format!("{text} {} not respond. The cause is unknown.", subject(&names, "does", "do")),
            Hint::when("Check the logs", etcdops("logs").args(&names))
                .line(Hint::when("If etcd hangs, restart one host at a time", etcdops("restart").placeholder("HOST")))
                .line(if_gone(names.len())),
        );
    }
    let startable: Vec<&String> = startable(evidence).collect();
    let expired: Vec<String> = voters(evidence).filter(|seen| has_expired(seen)).map(host_or_name).collect();
    let hindered = down(evidence).any(|(_, reason)| matches!(reason, Reason::CannotStart | Reason::PeersUnreachable));
    let only = if ill.len() == 1 { ill.pop() } else { None };
    let text = only.as_ref().map_or_else(|| text.to_owned(), |group| format!("{text} {}", group.text()));
    let mut first = Vec::new();
    // Too few members are no reason to start them: `recover` shows what is left.
    if !startable.is_empty() && (hindered || comes_back(evidence, quorum)) {
        let start = etcdops("start").args(startable);
        first.push(match &only {
            // Its hint says what to do before the start.
            Some(group) if hindered => group.hint(),
            _ if hindered => Hint::when("Fix the problems below, then run", start),
            _ => start.into(),
        });
    }
    if !expired.is_empty() {
        first.push(etcdops("certs renew").args(expired).into());
    }
    if first.is_empty() {
        // A service in a crash loop counts as active, so it is not among the stopped ones.
        let has_moved = evidence.services.values().flatten().any(|service| service.lost_listen_address().is_some());
        let repair = only.filter(|group| has_moved && group.reason() == Some(Reason::CannotStart));
        first.push(repair.map_or_else(|| recover(evidence, quorum), |group| group.hint()));
    }
    critical(Code::QuorumLost, text, first.into_iter().collect::<Hint>())
}

fn is_about_connections(group: &TroubledMembers) -> bool {
    matches!(group.reason(), Some(Reason::LinkFails | Reason::PeerUrlWrong | Reason::EndpointWrong))
}

/// The problem if enough voters run, and it is known why connections to them fail. That cause is moved out of `ill`.
fn failed_connections(evidence: &Evidence, quorum: Quorum, ill: &mut Vec<TroubledMembers>) -> Option<Problem> {
    let runs = |seen: &&MemberSeen| evidence.service_of(seen).is_some_and(ServiceSeen::is_active);
    if voters(evidence).filter(runs).count() < quorum.needed || voters(evidence).any(has_expired) {
        return None;
    }
    // Members that cannot be queried from here may have quorum.
    let unseen = ill.iter().position(|group| group.reason() == Some(Reason::EndpointWrong));
    let group = ill.remove(unseen.or_else(|| ill.iter().position(is_about_connections))?);
    // Both ends report the same link.
    ill.retain(|other| other.reason() != Some(Reason::LinkFails));
    Some(if unseen.is_some() {
        critical(Code::MajorityUnreachable, format!("Quorum cannot be verified. {}", group.text()), group.hint())
    } else {
        critical(Code::QuorumLost, format!("{QUORUM_LOST} {}", group.text()), group.hint().line(if_not_fixable()))
    })
}

fn if_not_fixable() -> Hint {
    Hint::when("If the cause cannot be fixed", etcdops("recover"))
}

/// The hosts whose unit is not active, each with the reason that its member's own problem gives.
fn down(evidence: &Evidence) -> impl Iterator<Item = (&String, Reason)> {
    evidence.services.iter().filter_map(|(host, service)| {
        let service = service.as_ref().ok().filter(|service| service.exists && !service.is_active())?;
        Some((host, explain(service, evidence.observed.is_new_on(host))?.reason))
    })
}

/// Hosts whose etcd is stopped and still has its data.
fn startable(evidence: &Evidence) -> impl Iterator<Item = &String> {
    down(evidence).filter(|(_, reason)| !reason.is_lost() && *reason != Reason::Fenced).map(|(host, _)| host)
}

/// Whether enough members wait for a leader or can be started, so that the quorum comes back without the others.
pub(super) fn comes_back(evidence: &Evidence, quorum: Quorum) -> bool {
    let stopped: Vec<&String> = startable(evidence).collect();
    let returns = |seen: &&MemberSeen| {
        moved::runs_without_leader(evidence, seen) || seen.host.as_ref().is_some_and(|host| stopped.contains(&host))
    };
    voters(evidence).filter(returns).count() >= quorum.needed
}

/// The last resort for this number of members that do not respond.
fn if_gone(members: usize) -> Hint {
    Hint::when(if members == 1 { "If it is gone for good" } else { "If they are gone for good" }, etcdops("recover"))
}

/// Only a minority answers. The others (`away`) cannot be reached from here: they may be off or still booting, or serve.
fn cut_off(evidence: &Evidence, quorum: Quorum, away: &[&MemberSeen]) -> Problem {
    let names: Vec<String> = away.iter().map(|seen| name(seen)).collect();
    let waiting = voters(evidence).filter(|seen| moved::runs_without_leader(evidence, seen)).count();
    let missing = quorum.needed.saturating_sub(waiting);
    let runs = |seen: &&MemberSeen| evidence.service_of(seen).is_some_and(ServiceSeen::is_active);
    if away.iter().all(runs) {
        return critical(
            Code::MajorityUnreachable,
            format!(
                "etcd is running on {}, but is unreachable from here. The cluster may have quorum there.",
                and_list(&names)
            ),
            Hint::text("Check the firewalls and routes to these hosts.")
                .line(Hint::text("Run `") + etcdops("health") + "` on another machine."),
        );
    }
    let text = if away.iter().all(|seen| is_ssh_down(evidence, seen)) {
        format!("{} neither to etcd requests nor to SSH.", subject(&names, "responds", "respond"))
    } else {
        format!("{} not respond to etcd requests.", subject(&names, "does", "do"))
    };
    let (they_are, they, which) = match (names.len(), missing) {
        (1, _) => ("it is", "it", "it".to_owned()),
        (_, ..=1) => ("they are", "they", "one of them".to_owned()),
        _ => ("they are", "they", format!("{missing} of them")),
    };
    let mut hint = Hint::text(format!("If {they_are} powered off, start {which}. No data is lost."))
        .line(format!("If {they} may only be unreachable from here, check from another machine."));
    let may_start = away.iter().filter(|seen| !is_ssh_down(evidence, seen) && !runs(seen));
    let hosts: Vec<&str> = may_start.filter_map(|seen| seen.host.as_deref()).collect();
    if !hosts.is_empty() {
        hint = hint.line(Hint::when("If only etcd is stopped", etcdops("start").args(hosts)));
    }
    critical(Code::MajorityUnreachable, text, hint.line(if_gone(names.len())))
}

/// The hint if nothing is stopped. If enough members run, they only fail to find each other, and a recovery would lose their data.
fn recover(evidence: &Evidence, quorum: Quorum) -> Hint {
    let waiting = voters(evidence).filter(|seen| moved::runs_without_leader(evidence, seen));
    let waiting: Vec<String> = waiting.map(host_or_name).collect();
    if waiting.len() < quorum.needed {
        return etcdops("recover").into();
    }
    Hint::when("Enough members run, but they elect no leader. Check their logs", etcdops("logs").args(waiting))
        .line("The cause is unknown. Check the firewall between the peer ports too.")
        .line(if_not_fixable())
}

/// Whether the member may run: it does not answer, and nothing proves that it is stopped.
pub(super) fn may_run(evidence: &Evidence, seen: &MemberSeen) -> bool {
    let stopped = evidence.service_of(seen).is_some_and(|service| !service.is_active());
    let refused = seen.symptom() == Some(Symptom::ConnectionRefused);
    seen.standing == Standing::Unreachable
        && !has_expired(seen)
        && seen.role != Some(Role::Unstarted)
        && !stopped
        && !refused
        && !moved::runs_without_leader(evidence, seen)
}
