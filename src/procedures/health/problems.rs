//! Everything that is not as it should be, each with the command to type.

mod advertised;
mod alarms;
pub(super) mod backup_store;
mod cause;
mod chains;
mod concerned;
mod difference;
mod etcdctl;
pub(super) mod groups;
pub mod limits;
pub(super) mod losses;
mod member;
mod membership;
mod moved;
mod names;
pub(super) mod no_quorum;
pub(super) mod pods;
mod proxy;
mod reach;
pub(super) mod separate;
mod sides;
pub(crate) mod space;

mod cluster_wide;
mod versions;

use super::verdict::{Circumstances, ClusterVerdict, Quorum};
use crate::base::hint::{Hint, etcdops};
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberState, Role};
use crate::findings::CheckResult;
use crate::findings::problem::{Code, Problem, Severity, warning};
use crate::observe::Evidence;
use crate::op::comparison::host_or_endpoint;

use self::advertised::advertised;
use self::cluster_wide::find_cluster_problem;
use self::groups::{UnhealthyGroup, groups};
use self::limits::certificates;
use self::member::{behind, member, stray};
use self::membership::{even, learners, unknown_to_inventory, views};
use self::names::host_or_name;
pub use self::names::{name, subject};
use self::versions::{limited_support, stale_store, versions};

/// A member this many raft entries behind the leader is behind: etcd itself refuses writes at 5000 unapplied ones.
const BEHIND: u64 = 5000;

/// A hint line that is completed with the name of the backup once the backup store has been read.
fn from_backup(name: Option<&str>) -> Hint {
    Hint::when("To restore a backup", etcdops("recover").arg("--from-backup").args(name))
}

/// Appends `fallback` as an alternative, or as a part of the step if the hint has no command yet.
fn add_fallback(hint: Hint, fallback: Hint) -> Hint {
    if hint.commands().next().is_some() { hint.otherwise(fallback) } else { hint.line(fallback) }
}

/// Whether SSH cannot connect to the member's host, so that no command can start etcd there.
fn is_ssh_down(evidence: &Evidence, state: &MemberState) -> bool {
    let service = state.host.as_ref().and_then(|host| evidence.services.get(host));
    matches!(service, Some(Err(error)) if error.is_unreachable())
}

/// The number of raft entries that the member is behind the leader, if it is large.
pub(super) fn lag(evidence: &Evidence, state: &MemberState) -> Option<u64> {
    let leader = evidence.observed.by_id(evidence.observed.leader?)?;
    let member = state.raft_applied_index.or(state.raft_index)?;
    let behind = leader.raft_index?.saturating_sub(member);
    (behind > BEHIND).then_some(behind)
}

/// Problems with alarms, and with members that do not report them.
pub fn of_alarms(evidence: &Evidence) -> Vec<Problem> {
    let mut found = alarms::all(evidence);
    found.extend(alarms::unreported(evidence));
    found
}

/// All problems, whatever their severity.
pub(super) fn all(
    evidence: &Evidence,
    cluster: &ClusterConfig,
    verdict: ClusterVerdict,
    quorum: Quorum,
    around: Circumstances,
) -> Vec<CheckResult> {
    let members = &evidence.observed.members;
    let placed = |problem: Problem| CheckResult::failed(concerned::hosts(evidence, problem.code), problem);
    if let Some(proxy) = proxy::hides_members(evidence) {
        // The proxy explains why the members are unknown, but not an alarm.
        let alarms = if evidence.alarms.is_empty() { Vec::new() } else { alarms::all(evidence) };
        return [proxy].into_iter().chain(alarms).map(placed).collect();
    }

    // A voter that is down costs more than a member that has never voted.
    let mut by_urgency: Vec<&MemberState> = members.iter().collect();
    by_urgency.stable_sort_by_key(|state| matches!(state.role, Some(Role::Learner | Role::Unstarted)));
    let unhealthy = by_urgency
        .into_iter()
        .filter(|state| !separate::is_reported(evidence, state) && !losses::is_reported(evidence, state))
        .filter(|state| !chains::prevents_connection(state))
        .filter_map(|state| Some((state, member(evidence, cluster, state, verdict, around)?)));
    let mut unhealthy = groups(evidence, unhealthy);

    let mut first = alarms::all(evidence);
    // A reason that refuses all writes comes first, unless there is no quorum: then only that counts.
    first.splice(..0, find_cluster_problem(evidence, cluster, verdict, quorum, &mut unhealthy));
    first.extend(losses::all(evidence, cluster));
    first.extend(separate::all(evidence, cluster));
    // Only the first problem has its step on the screen, and none of these warnings explains a broken member.
    let (urgent, warnings): (Vec<_>, Vec<_>) =
        first.into_iter().partition(|problem| problem.severity == Severity::Critical);
    let mut found: Vec<CheckResult> = urgent.into_iter().map(placed).collect();
    found.extend(chains::all(members, around.now));

    // A plugin's line has room for one problem: the reason for the verdict comes before a warning about the coming weeks.
    found.extend(unhealthy.iter().map(UnhealthyGroup::result));
    found.extend(warnings.into_iter().map(placed));
    let strays = members.iter().filter_map(|state| Some((state, stray(evidence, cluster, state)?)));
    found.extend(groups(evidence, strays).iter().map(UnhealthyGroup::result));
    let lagging = members.iter().filter_map(|state| Some((host_or_endpoint(state), behind(evidence, state)?)));
    found.extend(lagging.map(|(host, problem)| CheckResult::failed(vec![host], problem)));
    let unreachable = members.iter().filter_map(|state| Some((state, advertised(cluster, state)?)));
    found.extend(groups(evidence, unreachable).iter().map(UnhealthyGroup::result));
    found.extend(certificates(members, around.now));

    let mut last: Vec<Problem> = auth_disabled(evidence, cluster).into_iter().collect();
    if around.inventory && cluster.statefulset.is_none() {
        last.extend(unknown_to_inventory(cluster, members));
    }
    if matches!(verdict, ClusterVerdict::Healthy | ClusterVerdict::Degraded) {
        last.extend(alarms::unreported(evidence));
    }
    last.extend(versions(evidence));
    last.extend(limited_support(evidence));
    last.extend(stale_store(evidence));

    let has_quorum = verdict != ClusterVerdict::NoQuorum;
    // An estimated number of voters is not a reason to change it.
    let is_settled =
        evidence.observed.member_list_known && evidence.state_before_loss.is_none() && !evidence.observed.is_forked();
    if has_quorum && is_settled && !pods::has_pod_without_member(evidence, cluster) {
        last.extend(even(quorum));
    }
    if has_quorum {
        last.extend(learners(members));
    }
    if evidence.observed.etcd_2_version().is_none() {
        last.extend(old_data(evidence));
    }
    last.extend(views(evidence));
    last.extend(proxy::ignored(evidence));

    found.extend(last.into_iter().map(placed));
    found
}

fn auth_disabled(evidence: &Evidence, cluster: &ClusterConfig) -> Option<Problem> {
    evidence.auth_disabled.then(|| {
        warning(
            Code::AuthenticationDisabled,
            "Authentication is disabled, although an etcd user is configured. Every client can read and write all keys.",
            Hint::text(format!("To enable it: {}", etcdctl::command(evidence, cluster, "auth enable")))
                .line("If it is meant to be disabled, remove `auth:` from the inventory, or omit --user."),
        )
    })
}

fn old_data(evidence: &Evidence) -> Option<Problem> {
    let members = &evidence.observed.members;
    // The copy needs a stop, which matters least on a follower.
    let by_preference = |state: &&MemberState| (state.host.is_some(), state.role == Some(Role::Follower));
    let host = members.iter().max_by_key(by_preference);
    evidence.v2.describe_unsaved().map(|found| {
        let backup = etcdops("backup").arg("--offline");
        let backup = match host {
            Some(state) => backup.arg(host_or_name(state)),
            None => backup.placeholder("HOST"),
        };
        warning(
            Code::V2Data,
            format!("The cluster {found}. Snapshots include only the keys that the v2 API serves."),
            Hint::when("To back it up", backup)
                .line(Hint::when("Before you upgrade to etcd 3.6", etcdops("migrate-v2"))),
        )
    })
}
