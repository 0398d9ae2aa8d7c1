//! Adds to a report what has changed on the hosts that it has problems with.

use super::link_repairs;
use super::verdict::Health;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::description::Difference;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::problem::{Code, Problem, Severity};
use crate::findings::{CheckResult, Outcome};
use crate::host::service::ServiceState;
use crate::observe::last_healthy::InspectedHost;
use crate::step::peer_faults::{PeerFault, find_peer_faults};
use crate::step::put_back::PutBack;

/// One line of a hint, and the hosts on which it puts a change back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvisedPutBack {
    pub hosts: Vec<String>,
    pub repair: Hint,
}

/// The inspected hosts that have a member, or may have one.
pub fn classify_hosts<'a>(
    observed: &Observed,
    services: &[(&'a str, &'a ServiceState)],
    health: &Health,
) -> Vec<InspectedHost<'a>> {
    let mut hosts = Vec::new();
    for &(name, service) in services {
        let member = observed.on_host(name);
        if member.is_none() && (observed.member_list_known || service.changes.fenced) {
            continue;
        }

        let is_healthy = member.is_some_and(|state| state.standing == MemberHealth::Healthy);
        let has_problem = health.report.results.iter().any(|result| result.concerns(name) && is_malfunction(result));
        hosts.push(InspectedHost { name, service, is_healthy, is_affected: !is_healthy || has_problem });
    }
    hosts
}

/// Whether something does not work now, or would not after a restart. Other problems may last for months.
fn is_malfunction(result: &CheckResult) -> bool {
    let Outcome::Failed(problem) = &result.outcome else { return false };
    problem.severity == Severity::Critical
        || matches!(
            problem.code,
            Code::PeerLinkDown
                | Code::MemberIsolated
                | Code::PeerUrlWrong
                | Code::NextStartUnsafe
                | Code::DataFilesLost
                | Code::MemberRestarted
                | Code::MemberBehind
                | Code::FrequentElections
                | Code::FileDescriptorsLow
        )
}

/// Stores the differences, and advises putting them back where no measurement has found the cause.
pub fn apply(health: &mut Health, observed: &Observed, hosts: &[InspectedHost<'_>], differences: Vec<Difference>) {
    let mut repairs = Vec::new();
    for host in hosts {
        repairs.extend(PutBack::find(host.name, host.service, &differences).map(|repair| (host, repair)));
    }
    health.differences = differences;
    if repairs.is_empty() {
        return;
    }

    let services: Vec<_> = hosts.iter().map(|host| (host.name, host.service)).collect();
    let measured = find_peer_faults(observed, &services);
    repairs.retain(|(host, _)| !measured.iter().any(|fault| is_explained_by(fault, host.name)));

    // Members that run without a quorum are fine, unless there are enough of them to form one.
    let is_quorum_running = hosts.iter().filter(|host| !host.service.is_down()).count() >= health.quorum.needed;
    let is_quorum_reachable = hosts.len() >= health.quorum.needed;

    for result in &mut health.report.results {
        let Outcome::Failed(problem) = &mut result.outcome else { continue };
        let applies = |(host, repair): &&(&InspectedHost<'_>, PutBack)| match problem.code {
            Code::QuorumLost | Code::ClusterUnreachable if host.service.is_down() => is_quorum_reachable,
            Code::QuorumLost | Code::ClusterUnreachable => is_quorum_running,
            Code::RevisionDecreased | Code::ClusterIdChanged | Code::KeysLost | Code::SplitBrain => repair.hides_data,
            code => may_follow_from_change(code) && result.hosts.iter().any(|own| own == host.name),
        };
        let own: Vec<_> = repairs.iter().filter(applies).collect();
        health.put_backs.extend(advise_put_back(problem, &own));
    }
    link_repairs::allow_restarts(health, observed);
}

fn is_explained_by(fault: &PeerFault, host: &str) -> bool {
    fault.hosts.iter().chain(fault.list_resolvers()).any(|own| own == host)
}

fn may_follow_from_change(code: Code) -> bool {
    matches!(
        code,
        Code::MemberUnreachable
            | Code::MemberOutOfReach
            | Code::MemberUnhealthy
            | Code::MemberStopped
            | Code::MemberCannotStart
            | Code::MemberCrashLoop
            | Code::MemberDataLost
            | Code::TlsFailed
            | Code::PeerLinkDown
            | Code::MemberIsolated
    )
}

fn advise_put_back(problem: &mut Problem, repairs: &[&(&InspectedHost<'_>, PutBack)]) -> Vec<AdvisedPutBack> {
    let Some((_, first)) = repairs.first() else { return Vec::new() };

    let mut advised = Vec::new();
    for (index, (_, repair)) in repairs.iter().enumerate() {
        if repairs[..index].iter().all(|(_, earlier)| earlier != repair) {
            let alike = repairs.iter().filter(|(_, one)| one == repair);
            let hosts: Vec<String> = alike.map(|(host, _)| host.name.to_owned()).collect();
            advised.push(AdvisedPutBack { repair: repair.repair(&and_list(&hosts)), hosts });
        }
    }

    let to_start: Vec<&InspectedHost<'_>> =
        repairs.iter().filter(|(_, repair)| repair.needs_start).map(|(host, _)| *host).collect();
    let names = to_start.iter().map(|host| host.name);
    let next = if to_start.is_empty() {
        etcdops("health")
    } else if first.hides_data && problem.severity == Severity::Critical {
        etcdops("recover")
    } else if first.hides_data || to_start.iter().all(|host| host.service.is_down()) {
        etcdops("start").args(names)
    } else {
        etcdops("restart").args(names)
    };

    let put_back = advised.iter().map(|one| &one.repair).collect::<Hint>().then(next);
    let own = std::mem::take(&mut problem.hint);
    let is_guess = repairs.iter().any(|(_, repair)| repair.is_guess);
    problem.hint = if is_guess && own.has_repair() { own.or(put_back) } else { put_back.or(own) };
    advised
}
