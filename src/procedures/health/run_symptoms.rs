//! Separates the problems that an unfinished run has caused from those that keep it from finishing.

use crate::cluster::observed::{MemberHealth, Role};
use crate::cluster::runs::summary::{Effect, RunSummary};
use crate::findings::problem::Code;
use crate::findings::{CheckResult, Outcome};
use crate::observe::Evidence;

/// Whether the problem is a state that the run passes through, and that ends with it.
pub fn is_symptom(result: &CheckResult, run: &RunSummary, evidence: &Evidence) -> bool {
    let Outcome::Failed(problem) = &result.outcome else { return false };
    let is_on_own_hosts = result.hosts.iter().all(|host| run.hosts.contains(host));

    match problem.code {
        Code::MemberStopped
        | Code::MemberFenced
        | Code::MemberUnreachable
        | Code::MemberUnhealthy
        | Code::MemberDataLost
        | Code::MemberRemoved
        | Code::MemberUnstarted => {
            !result.hosts.is_empty() && result.hosts.iter().all(|host| is_held_down(host, run, evidence))
        }
        Code::QuorumLost | Code::ClusterUnreachable => has_only_held_members_down(run, evidence),
        Code::LearnerNotPromoted => is_on_own_hosts && !run.kind().only_starts,
        Code::EvenVoterCount => has_changed_members(run),
        Code::StrayEndpoint => result.hosts.iter().all(|host| has_removed_member_of(host, run)),
        Code::ServiceNotEnabled => result.hosts.iter().all(|host| run.changes.joined.contains(host)),
        Code::HostFenced | Code::HostFrozen | Code::OverrideActive => is_on_own_hosts && !run.progress.left.is_empty(),
        Code::VersionsDiffer | Code::DowngradeInProgress => matches!(run.runbook.as_str(), "upgrade" | "converge"),
        Code::SettingsDiffer => run.runbook == "change-settings",
        _ => false,
    }
}

/// Whether the problem is a fault that has to be repaired before the run can finish.
pub fn is_obstacle(result: &CheckResult, run: &RunSummary) -> bool {
    let Outcome::Failed(problem) = &result.outcome else { return false };

    let keeps_member_down = matches!(
        problem.code,
        Code::MemberCannotStart
            | Code::ClockBreaksTls
            | Code::MemberCrashLoop
            | Code::PeerLinkDown
            | Code::TlsFailed
            | Code::QuorumLost
    );
    // A recovery continues with a member that serves, whatever systemd says about its unit.
    let fails_verification = problem.code == Code::ServiceNotReady && !run.is_recovery();

    let is_needed = |host: &String| run.hosts.contains(host) || run.needed_hosts.contains(host);
    (keeps_member_down || fails_verification) && (result.hosts.is_empty() || result.hosts.iter().any(is_needed))
}

fn has_changed_members(run: &RunSummary) -> bool {
    let has_removed = run.changes.effects.iter().any(|effect| matches!(effect, Effect::RemovesMember(_)));
    has_removed || run.rewrites_history() || !run.changes.joined.is_empty()
}

/// `place` is a host, or an endpoint without one. A recovery removes the members of hosts on which it has no step.
fn has_removed_member_of(place: &String, run: &RunSummary) -> bool {
    let is_unfenced = run.changes.unfenced.iter().any(|left| left.host == *place);
    run.rewrites_history() || has_changed_members(run) && (run.hosts.contains(place) || is_unfenced)
}

/// Whether the run has stopped the member on this host, or has yet to bring it into the cluster.
fn is_held_down(host: &String, run: &RunSummary, evidence: &Evidence) -> bool {
    // Without a response from the host, it may have failed as well.
    let Some(Ok(service)) = evidence.services.get(host).filter(|_| run.hosts.contains(host)) else { return false };

    let role = evidence.observed.on_host(host).and_then(|state| state.role);
    let is_joining = matches!(role, Some(Role::Learner | Role::Unstarted)) && !run.kind().only_starts;
    let is_stopped_by_run = service.changes.fenced || service.changes.restart_timer_armed;
    is_joining || is_stopped_by_run && !run.progress.left.is_empty()
}

fn has_only_held_members_down(run: &RunSummary, evidence: &Evidence) -> bool {
    let members = evidence.observed.members.iter();
    let mut down = members.filter(|state| state.standing == MemberHealth::Unreachable).peekable();
    down.peek().is_some() && down.all(|state| state.host.as_ref().is_some_and(|host| is_held_down(host, run, evidence)))
}
