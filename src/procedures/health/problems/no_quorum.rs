//! A lost quorum. Only the recovery planner reads the members' data, so the hints leave the next step to it.

use super::groups::UnhealthyGroup;
use super::limits::has_expired;
use super::{host_or_name, is_ssh_down, moved, name, subject};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{MemberHealth, MemberState, Role, Symptom};
use crate::findings::problem::{Code, Problem, critical};
use crate::host::service::{LinkFault, PeerLinkState, PeerReply, ServiceState};
use crate::observe::Evidence;
use crate::procedures::health::verdict::{Quorum, answers_without_leader, voters};
use crate::step::explain::Reason;

pub(in crate::procedures::health) const QUORUM_LOST: &str = "Quorum is lost, so writes and linearizable reads fail.";

/// `unhealthy`: why members are unhealthy. A single reason is moved into this problem.
pub(super) fn no_quorum(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    quorum: Quorum,
    unhealthy: &mut Vec<UnhealthyGroup>,
) -> Problem {
    // A recovery could not verify its result through a wrong endpoint.
    let is_unseen = unhealthy.iter().any(|group| group.reason() == Some(Reason::EndpointWrong));
    if let Some(moved) = moved::problem(evidence, cluster, quorum)
        && !is_unseen
    {
        unhealthy.retain(|group| !is_about_connections(group));
        return moved;
    }
    if let Some(explained) =
        blocked_ports(evidence, cluster, unhealthy).or_else(|| failed_connections(evidence, quorum, unhealthy))
    {
        return explained;
    }

    let silent: Vec<&MemberState> = voters(evidence).filter(|state| may_run(evidence, state)).collect();
    let away: Vec<&MemberState> = silent.iter().copied().filter(|state| !moved::accepts_and_is_silent(state)).collect();
    if away.len() >= quorum.needed && quorum.needed > 0 {
        return cut_off(evidence, quorum, &away);
    }

    let only = if unhealthy.len() == 1 { unhealthy.pop() } else { None };
    let mut sentences = vec![QUORUM_LOST.to_owned()];
    if let Some(group) = &only {
        sentences.push(group.text());
    }
    let names: Vec<String> = silent.iter().map(|state| name(state)).collect();
    if !names.is_empty() {
        sentences.push(format!("{} not respond.", subject(&names, "does", "do")));
    }
    let hung: Vec<String> = voters(evidence).filter(|state| may_hang(evidence, state)).map(name).collect();
    if !hung.is_empty() {
        sentences.push(format!("etcd runs on {}, but does not respond. It may hang.", and_list(&hung)));
    }
    let text = sentences.join(" ");

    let expired: Vec<String> = voters(evidence).filter(|state| has_expired(state)).map(host_or_name).collect();
    if !expired.is_empty() {
        return critical(Code::QuorumLost, text, etcdops("certs renew").args(expired));
    }

    let waiting: Vec<String> = waiting(evidence).map(host_or_name).collect();
    let hint = match only.filter(|group| matches!(group.reason(), Some(Reason::CannotStart | Reason::PeersUnreachable)))
    {
        // No recovery can start etcd before this cause is fixed.
        Some(group) => group.hint(),
        None if waiting.len() >= quorum.needed => {
            Hint::when("Enough members run, but they elect no leader. Check their logs", etcdops("logs").args(waiting))
                .line("The cause is unknown. Check the firewall between the peer ports too.")
                .otherwise(if_not_fixable())
        }
        None => Hint::from(etcdops("recover"))
            .otherwise(Hint::when("To go on to full strength in one run", etcdops("recover").arg("--full"))),
    };
    critical(Code::QuorumLost, text, hint)
}

/// A member's hint, with `recover` in place of the commands that need quorum or that presume intact data.
pub(super) fn without_quorum(hint: &Hint) -> Hint {
    let is_premature =
        |name: &str| matches!(name, "start" | "restart" | "add-member" | "remove-member" | "replace-member");
    let hint = hint
        .map(str::to_owned, |command| if is_premature(command.name()) { etcdops("recover") } else { command.clone() });
    // A later line could only repeat that command under another condition.
    let is_last = |line: &Hint| line.commands().any(|command| command.name_and_args() == ["recover"]);
    let count = hint.lines().position(|line| is_last(&line)).map_or(usize::MAX, |at| at + 1);
    hint.lines().take(count).collect()
}

fn waiting(evidence: &Evidence) -> impl Iterator<Item = &MemberState> {
    voters(evidence).filter(|state| answers_without_leader(evidence, state))
}

fn may_hang(evidence: &Evidence, state: &MemberState) -> bool {
    moved::runs_without_leader(evidence, state) && !answers_without_leader(evidence, state)
}

/// The advice for `count` hosts that do not respond, of which `missing` are enough for a quorum.
fn power_on(count: usize, missing: usize) -> String {
    match (count, missing) {
        (1, _) => "If it is powered off, start it.".to_owned(),
        (_, ..=1) => "If they are powered off, start one of them.".to_owned(),
        _ => format!("If they are powered off, start {missing} of them."),
    }
}

fn is_about_connections(group: &UnhealthyGroup) -> bool {
    matches!(group.reason(), Some(Reason::LinkFails | Reason::PeerUrlWrong | Reason::EndpointWrong))
}

/// The problem if etcd runs on all voters, and the network blocks the peer ports of so many that no leader is elected.
fn blocked_ports(evidence: &Evidence, cluster: &ClusterConfig, unhealthy: &mut Vec<UnhealthyGroup>) -> Option<Problem> {
    let runs =
        |state: &MemberState| evidence.service_of(state).is_some_and(|service| service.process.main_pid.is_some());
    if !voters(evidence).all(runs) || unhealthy.iter().any(|group| group.reason() != Some(Reason::LinkFails)) {
        return None;
    }
    let blocked: Vec<String> =
        voters(evidence).filter(|state| is_peer_port_blocked(evidence, cluster, state)).map(host_or_name).collect();
    if blocked.len() * 2 < voters(evidence).count().max(1) {
        return None;
    }
    unhealthy.clear();
    let hosts = and_list(&blocked);
    Some(critical(
        Code::QuorumLost,
        format!("{QUORUM_LOST} etcd is running, but its peer port is blocked on {hosts}."),
        Hint::repair(format!("Open the peer port in the firewall of {hosts}"))
            .and_run(etcdops("health"))
            .line("If the port is open, check the routes between the hosts, and listen-peer-urls."),
    ))
}

/// Whether etcd listens on its peer port, and the probes of all other members fail to connect to it.
fn is_peer_port_blocked(evidence: &Evidence, cluster: &ClusterConfig, state: &MemberState) -> bool {
    let leads_here = |link: &&PeerLinkState| match &state.member {
        Some(member) => member.peer_urls.contains(&link.url),
        None => cluster.host_of_url(&link.url).map(|host| &host.name) == state.host.as_ref(),
    };
    let is_blocked = |link: &PeerLinkState| {
        let listener = evidence.service_of(state).zip(parse_url(&link.url));
        matches!(link.reply, PeerReply::Failed(LinkFault::Refused | LinkFault::NoRoute | LinkFault::TimedOut))
            && listener.is_some_and(|(service, url)| service.network.ports_open.contains(&url.port))
    };
    let probes = evidence.services.values().flatten().flat_map(|service| &service.network.peer_links);
    let mut probes = probes.filter(leads_here).peekable();
    probes.peek().is_some() && probes.all(is_blocked)
}

/// The problem if enough voters run, and it is known why connections to them fail. That cause is moved out of
/// `unhealthy`.
fn failed_connections(evidence: &Evidence, quorum: Quorum, unhealthy: &mut Vec<UnhealthyGroup>) -> Option<Problem> {
    let runs = |state: &&MemberState| evidence.service_of(state).is_some_and(ServiceState::is_active);
    if voters(evidence).filter(runs).count() < quorum.needed || voters(evidence).any(has_expired) {
        return None;
    }
    // Members that cannot be queried from here may have quorum.
    let unseen = unhealthy.iter().position(|group| group.reason() == Some(Reason::EndpointWrong));
    let group = unhealthy.remove(unseen.or_else(|| unhealthy.iter().position(is_about_connections))?);
    // Both ends report the same link.
    unhealthy.retain(|other| other.reason() != Some(Reason::LinkFails));
    Some(if unseen.is_some() {
        critical(Code::MajorityUnreachable, format!("Quorum cannot be verified. {}", group.text()), group.hint())
    } else {
        critical(
            Code::QuorumLost,
            format!("{QUORUM_LOST} {}", group.text()),
            super::add_fallback(group.hint(), if_not_fixable()),
        )
    })
}

fn if_not_fixable() -> Hint {
    Hint::when("If the cause cannot be fixed", etcdops("recover"))
}

/// The last resort for this number of members that do not respond.
fn if_gone(members: usize) -> Hint {
    Hint::when(if members == 1 { "If it is gone for good" } else { "If they are gone for good" }, etcdops("recover"))
}

/// Only a minority responds. The others (`away`) cannot be reached from here: they may be off or still booting, or
/// serve.
fn cut_off(evidence: &Evidence, quorum: Quorum, away: &[&MemberState]) -> Problem {
    let names: Vec<String> = away.iter().map(|state| name(state)).collect();
    let missing = quorum.needed.saturating_sub(waiting(evidence).count());

    let runs = |state: &&MemberState| evidence.service_of(state).is_some_and(ServiceState::is_active);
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

    let text = if away.iter().all(|state| is_ssh_down(evidence, state)) {
        format!("{} neither to etcd requests nor to SSH.", subject(&names, "responds", "respond"))
    } else {
        format!("{} not respond to etcd requests.", subject(&names, "does", "do"))
    };
    let they = if names.len() == 1 { "it" } else { "they" };
    let hint = Hint::text(power_on(names.len(), missing))
        .line(format!("If {they} may only be unreachable from here, check from another machine."));
    critical(Code::MajorityUnreachable, text, hint.line(if_gone(names.len())))
}

/// Whether the member may run: it does not respond, and nothing proves that it is stopped.
pub(super) fn may_run(evidence: &Evidence, state: &MemberState) -> bool {
    let stopped = evidence.service_of(state).is_some_and(|service| !service.is_active());
    let refused = state.symptom() == Some(Symptom::ConnectionRefused);
    state.standing == MemberHealth::Unreachable
        && !has_expired(state)
        && state.role != Some(Role::Unstarted)
        && !stopped
        && !refused
        && !moved::runs_without_leader(evidence, state)
}
