//! Whether the members can open new connections to each other. Open connections hide a fault until the next restart.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::findings::problem::{Code, Severity, warning};
use crate::findings::{Check, CheckResult, Gap, Links, Outcome, Report};
use crate::host::service::{LinkFault, PeerReply, ServiceState};
use crate::observe::streams::{Stream, StreamState};
use crate::step::peer_links::{
    BrokenLink, LinkDiagnosis, LinkTests, diagnose, distinct_values, member_label, peer_urls, responsive_members,
};
use crate::transport::kubernetes::NO_SHELL;

/// A member that started less than this many seconds ago may still be connecting.
const CONNECTING_SECONDS: u64 = 10;

/// Marks each link as failed that the probe can use, but etcd itself cannot.
pub fn overrule_probes(observed: &Observed, hosts: &mut [(String, ServiceState)], streams: &[Stream]) {
    for Stream { from, to, .. } in streams.iter().filter(|stream| stream.state == StreamState::Failing) {
        let mut ends = hosts.iter().filter(|(host, _)| host == from || host == to);
        if ends.any(|(_, service)| service.process.age.is_some_and(|age| age < CONNECTING_SECONDS)) {
            continue;
        }
        let urls = responsive_members(observed).find(|state| member_label(state) == to).map_or_default(peer_urls);
        let probed =
            hosts.iter_mut().filter(|(host, _)| host == from).flat_map(|(_, service)| &mut service.network.peer_links);
        for link in probed.filter(|link| urls.contains(&link.url)) {
            if link.reply == PeerReply::Connected
                || observed.cluster_id.is_some_and(|id| link.reply == PeerReply::Etcd(id))
            {
                link.reply = PeerReply::Failed(LinkFault::OnlyForEtcd);
            }
        }
    }
}

/// Adds the error of each host that could not be inspected to the links that it should have tested.
pub fn add_host_errors(links: &mut Links, gaps: &[(&str, &Gap)]) {
    for ((from, _), outcome) in &mut links.tested {
        let gap = gaps.iter().find(|(host, _)| host == from);
        if let (Outcome::NotChecked(Gap::Failed(reason)), Some((_, Gap::Failed(error)))) = (outcome, gap) {
            *reason = format!("{reason}: {error}");
        }
    }
}

/// The tested links, and one problem for each cause of failures. `hosts` are those that responded.
pub fn check(
    cluster: &ClusterConfig,
    observed: &Observed,
    hosts: &[(String, ServiceState)],
) -> (Links, Vec<CheckResult>) {
    let tested = LinkTests { observed, hosts };
    // A member that has just stopped refuses connections, and is reported as stopped.
    let has_stopped = |state: &&MemberState| {
        state.standing != MemberHealth::Healthy
            && tested.service(member_label(state)).is_some_and(|service| service.process.main_pid.is_none())
    };
    let members: Vec<&MemberState> = responsive_members(observed).filter(|state| !has_stopped(state)).collect();

    let mut links = Links::default();
    let mut broken = Vec::new();
    let mut results = Vec::new();
    for from in &members {
        for to in members.iter().filter(|to| member_label(to) != member_label(from)) {
            let outcome = match tested.check_link(from, to) {
                _ if cluster.statefulset.is_some() => Outcome::NotChecked(Gap::Unavailable(NO_SHELL.to_owned())),
                Outcome::Passed => Outcome::Passed,
                Outcome::Failed(link) => {
                    let cause = link.fault.summary().to_owned();
                    broken.push(link);
                    Outcome::Failed(cause)
                }
                Outcome::NotChecked(gap) => {
                    let result =
                        CheckResult::of_host(Check::PeerLinks, member_label(from), Outcome::NotChecked(gap.clone()));
                    // The caller reports the hosts that did not respond.
                    if tested.service(member_label(from)).is_some() && !results.contains(&result) {
                        results.push(result);
                    }
                    Outcome::NotChecked(gap)
                }
            };
            links.tested.insert((member_label(from).to_owned(), member_label(to).to_owned()), outcome);
        }
    }

    let survey = Survey { observed, links: &links, broken: &broken };
    results.extend(by_cause(&broken).iter().map(|group| survey.result(group)));

    let is_reported = |host: &String| results.iter().any(|result: &CheckResult| result.hosts.contains(host));
    let passed: Vec<String> = hosts.iter().map(|(host, _)| host.clone()).filter(|host| !is_reported(host)).collect();
    if !passed.is_empty() {
        results.push(CheckResult { check: Check::PeerLinks, hosts: passed, outcome: Outcome::Passed });
    }
    (links, results)
}

/// Keeps one problem for each cause. A broken link replaces the problem that only says that a member has no leader, and
/// gives way to the wrong setting or certificate that breaks it.
pub fn drop_symptoms(observed: &Observed, report: &mut Report) {
    let cut_off = responsive_members(observed).filter(|state| is_cut_off(observed, &report.links, state));
    let cut_off: Vec<String> = cut_off.map(|state| member_label(state).to_owned()).collect();
    let hosts_with = |check: Check, codes: &[Code]| -> Vec<String> {
        let found = report.of(check).filter(|result| code(result).is_some_and(|code| codes.contains(&code)));
        found.flat_map(|result| result.hosts.clone()).collect()
    };
    let wrong_url = hosts_with(Check::Configuration, &[Code::PeerUrlWrong]);
    let wrong_certificate = hosts_with(Check::Certificates, &[Code::CertificateExpired, Code::NextStartUnsafe]);
    report.results.retain(|result| {
        let explained = match code(result) {
            Some(Code::MemberUnhealthy) => &cut_off,
            // The sides of a split are not meant to reach each other.
            Some(Code::PeerLinkDown) if observed.is_forked() => return false,
            Some(Code::PeerLinkDown) => &wrong_url,
            Some(Code::MemberIsolated) => &wrong_certificate,
            _ => return true,
        };
        result.hosts.is_empty() || !result.hosts.iter().all(|host| explained.contains(host))
    });
}

/// Puts first the measured causes that keep a member from serving. Without a connection to test, no check has them yet.
pub fn promote_measured_causes(observed: &Observed, hosts: &[(String, ServiceState)], report: &mut Report) {
    let is_unhealthy =
        |host: &String| observed.on_host(host).is_none_or(|state| state.standing != MemberHealth::Healthy);
    if !hosts.iter().any(|(host, _)| is_unhealthy(host)) {
        return;
    }

    let faults = LinkTests { observed, hosts }.find_faults();
    for fault in faults.into_iter().rev().filter(|fault| fault.hosts.iter().any(is_unhealthy)) {
        let is_same = |result: &CheckResult| {
            result.check == Check::PeerLinks
                && matches!(&result.outcome, Outcome::Failed(problem) if problem.hint == fault.hint)
        };
        let tested: Vec<CheckResult> = report.results.extract_if(.., |result| is_same(result)).collect();
        let mut result = tested.into_iter().next().unwrap_or_else(|| {
            CheckResult::failed(fault.hosts.clone(), warning(Code::PeerLinkDown, fault.sentence(), fault.hint.clone()))
        });

        // The cause of an outage comes before the outage.
        let breaks_quorum = observed.members.len().saturating_sub(fault.hosts.len()) <= observed.members.len() / 2;
        if let Outcome::Failed(problem) = &mut result.outcome
            && breaks_quorum
            && !observed.quorum_verified
        {
            problem.severity = Severity::Critical;
        }
        report.add_first(result);
    }
}

fn code(result: &CheckResult) -> Option<Code> {
    match &result.outcome {
        Outcome::Failed(problem) => Some(problem.code),
        Outcome::Passed | Outcome::NotChecked(_) => None,
    }
}

/// Whether a broken link to the leader explains why this member is unhealthy.
fn is_cut_off(observed: &Observed, links: &Links, state: &MemberState) -> bool {
    let leader = observed.leader.and_then(|leader| observed.by_id(leader));
    let is_cut =
        |leader: &MemberState| matches!(links.between(member_label(state), member_label(leader)), Outcome::Failed(_));
    state.standing != MemberHealth::Healthy && state.leader.is_none() && leader.is_some_and(is_cut)
}

/// Faults of one family on links of one member are taken to have one cause.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family<'a> {
    Network,
    Names,
    Certificates,
    /// A comparison of the hosts has found the cause that has this text.
    Measured(&'a str),
    /// What responds at the peer URL of this member.
    Listener(&'a str),
}

fn family(link: &BrokenLink) -> Family<'_> {
    match link.fault {
        _ if let Some(measured) = &link.measured => Family::Measured(&measured.text),
        LinkFault::TimedOut
        | LinkFault::Refused
        | LinkFault::NoRoute
        | LinkFault::Silent
        | LinkFault::LargePackets
        | LinkFault::OnlyForEtcd => Family::Network,
        LinkFault::Unresolved => Family::Names,
        _ if link.fault.is_of_certificate() => Family::Certificates,
        _ => Family::Listener(&link.to),
    }
}

/// Groups the links of each family: all of them if no link between their members works, otherwise by the member that
/// has the most.
fn by_cause(broken: &[BrokenLink]) -> Vec<Vec<&BrokenLink>> {
    let mut families: BTreeMap<Family<'_>, Vec<&BrokenLink>> = BTreeMap::new();
    for link in broken {
        families.entry(family(link)).or_default().push(link);
    }
    let mut groups = Vec::new();
    for mut left in families.into_values() {
        while let Some(hub) = hub(&left) {
            let all = is_complete(&left);
            let (group, rest): (Vec<_>, Vec<_>) =
                left.into_iter().partition(|link| all || link.from == hub || link.to == hub);
            groups.push(group);
            left = rest;
        }
    }
    groups
}

fn members<'a>(links: &[&'a BrokenLink]) -> Vec<&'a str> {
    let all: BTreeSet<&str> = links.iter().copied().flat_map(|link| [link.from.as_str(), link.to.as_str()]).collect();
    all.into_iter().collect()
}

/// The member with the most links.
fn hub<'a>(links: &[&'a BrokenLink]) -> Option<&'a str> {
    let count = |member: &&str| links.iter().filter(|link| link.from == *member || link.to == *member).count();
    members(links).into_iter().max_by_key(count)
}

fn is_complete(links: &[&BrokenLink]) -> bool {
    let count = members(links).len();
    links.len() == count * count.saturating_sub(1)
}

/// Who cannot reach whom, as a sentence.
fn headline(links: &[&BrokenLink]) -> String {
    let ports: BTreeSet<u16> = links.iter().filter_map(|link| Some(parse_url(&link.url)?.port)).collect();
    let port = match ports.first() {
        Some(port) if ports.len() == 1 => format!("on port {port}"),
        _ => "on their peer ports".to_owned(),
    };
    if is_complete(links) {
        return format!("{} cannot reach each other {port}.", and_list(&members(links)));
    }
    let hub = hub(links).unwrap_or_default();
    let (outgoing, incoming): (Vec<&BrokenLink>, Vec<&BrokenLink>) =
        links.iter().copied().partition(|link| link.from == hub);
    let to = and_list(&distinct_values(&outgoing, |link| &link.to));
    let from = and_list(&distinct_values(&incoming, |link| &link.from));
    match (outgoing.is_empty(), incoming.is_empty()) {
        (true, _) => format!("{from} cannot reach {hub} {port}."),
        (_, true) => format!("{hub} cannot reach {to} {port}."),
        _ if to == from => format!("{hub} is cut off from {to} {port}."),
        _ => format!("{hub} cannot reach {to} {port}, and {from} cannot reach {hub}."),
    }
}

/// All results, from which the consequences of one cause follow.
struct Survey<'a> {
    observed: &'a Observed,
    links: &'a Links,
    broken: &'a [BrokenLink],
}

impl Survey<'_> {
    fn result(&self, group: &[&BrokenLink]) -> CheckResult {
        let involved = members(group);
        let rows = || responsive_members(self.observed).filter(|state| involved.contains(&member_label(state)));
        let isolated: Vec<&str> = rows().filter(|state| self.cannot_rejoin(state)).map(member_label).collect();
        let leaderless: Vec<&str> =
            rows().filter(|state| is_cut_off(self.observed, self.links, state)).map(member_label).collect();

        let LinkDiagnosis { cause, hint } = diagnose(group);
        let mut sentences = vec![headline(group)];
        sentences.extend(cause);
        if !leaderless.is_empty() {
            sentences.push(format!("This leaves {} without a leader.", and_list(&leaderless)));
        }
        if !isolated.is_empty() {
            sentences.push(format!("{} would not rejoin after a restart.", and_list(&isolated)));
        }
        let cuts_a_pair =
            group.iter().any(|link| matches!(self.links.between(&link.from, &link.to), Outcome::Failed(_)));
        if !cuts_a_pair && isolated.is_empty() && group.iter().all(|link| link.fault != LinkFault::LargePackets) {
            sentences.push("Elections and snapshots can fail even if the opposite direction works.".to_owned());
        }
        sentences.extend(self.quorum_risk());

        let (code, hosts) = match group.first().map(|link| family(link)) {
            _ if !isolated.is_empty() => (Code::MemberIsolated, isolated),
            Some(Family::Listener(member)) => (Code::PeerLinkDown, vec![member]),
            _ => (Code::PeerLinkDown, involved),
        };
        CheckResult {
            check: Check::PeerLinks,
            hosts: hosts.iter().map(ToString::to_string).collect(),
            outcome: Outcome::Failed(warning(code, sentences.join(" "), hint)),
        }
    }

    /// Whether a healthy member depends on connections that it could not open again. etcd reads its CA file only when it
    /// starts, so a wrong file also breaks the incoming connections that still work.
    fn cannot_rejoin(&self, state: &MemberState) -> bool {
        let own = member_label(state);
        let distrusts = |other: &str| {
            self.broken.iter().any(|link| link.from == own && link.to == other && link.fault == LinkFault::Untrusted)
        };
        let is_lost = |other: &str| distrusts(other) || matches!(self.links.between(own, other), Outcome::Failed(_));
        let others: Vec<&str> = self.voters_up().into_iter().filter(|other| *other != own).collect();

        state.standing == MemberHealth::Healthy && !others.is_empty() && others.into_iter().all(is_lost)
    }

    fn voters_up(&self) -> Vec<&str> {
        let is_voter = |state: &&MemberState| state.member.as_ref().is_some_and(|member| !member.learner);
        responsive_members(self.observed)
            .filter(is_voter)
            .filter(|state| state.standing == MemberHealth::Healthy)
            .map(member_label)
            .collect()
    }

    /// How the links reduce the tolerance, if they do.
    fn quorum_risk(&self) -> Option<String> {
        let up = self.voters_up();
        let needed = self.observed.model().quorum_size();
        let tolerance = self.links.tolerance(&up, needed).at_most;
        if tolerance >= up.len().saturating_sub(needed) {
            return None;
        }
        let is_essential =
            |voter: &&str| matches!(self.links.quorum_without(&up, &[*voter], needed), Outcome::Failed(_));
        let essential: Vec<&str> = up.iter().copied().filter(is_essential).collect();
        Some(match essential.len() {
            0 => format!("The cluster can lose quorum if {} members stop.", tolerance + 1),
            count if count == up.len() => "The cluster can lose quorum if any member stops.".to_owned(),
            _ => format!("The cluster loses quorum if {} stops.", essential.join(" or ")),
        })
    }
}
