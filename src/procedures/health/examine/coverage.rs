//! Says for every check where it passed and where it could not run. The failures are in the report already.

use crate::cluster::member::Member;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState};
use crate::cluster::version::table::V3_3;
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::host::service::ServiceState;
use crate::observe::Evidence;
use crate::op::comparison::{host_or_endpoint, is_started_voter};
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::health::writes;

/// A smaller database is far below any quota in practical use, and etcd is not asked for the quota.
const NEGLIGIBLE_SIZE: u64 = 1 << 20;

/// Completes the report, so that every check has at least one result.
pub(super) fn complete(
    health: &mut Health,
    evidence: &Evidence,
    hosts: &[(String, ServiceState)],
    gaps: &[(&str, &Gap)],
) {
    for &check in Check::ALL {
        let cluster_result = |outcome| vec![CheckResult::of_cluster(check, outcome)];
        let members = |outcome: &dyn Fn(&MemberState) -> Outcome| on_members(check, evidence, outcome);
        let results = match check {
            _ if let Some(gap) = find_version_gap(check, evidence) => cluster_result(Outcome::NotChecked(gap)),
            Check::Quorum if health.verdict == ClusterVerdict::NoQuorum => Vec::new(),
            Check::Quorum => cluster_result(passed_if(evidence.observed.quorum_verified, || no_read(evidence))),
            Check::Members | Check::Consistency | Check::Versions => members(&|_| Outcome::Passed),
            Check::DatabaseSize => members(&|state| database_size(evidence, state)),
            Check::Membership => cluster_result(passed_if(evidence.observed.member_list_known, || no_status(evidence))),
            Check::Alarms => cluster_result(alarms(evidence)),
            Check::Writes => cluster_result(writes::outcome(evidence, &health.writes)),
            Check::Hashes => hashes(evidence),
            Check::DataLoss => {
                cluster_result(passed_if(evidence.observed.read_revision.is_some(), || no_read(evidence)))
            }
            Check::PeerLinks | Check::Configuration | Check::DataFiles | Check::Certificates | Check::DiskSpace => {
                on_hosts(check, evidence, hosts, gaps)
            }
            Check::Runs => runs(evidence, hosts, gaps),
            Check::Backups => {
                cluster_result(Outcome::NotChecked(Gap::NotRequested("needs the records of this machine".to_owned())))
            }
        };

        health.report.add(results);
        if health.report.of(check).next().is_none() {
            health.report.add(cluster_result(Outcome::NotChecked(Gap::NotRequested("nothing to check".to_owned()))));
        }
    }
}

/// Why the members' version rules the check out.
fn find_version_gap(check: Check, evidence: &Evidence) -> Option<Gap> {
    let version = evidence.observed.lowest_version()?;
    let unsupported = || Gap::Unavailable(format!("not possible with etcd {version}"));
    match check {
        Check::Hashes if !version.can_hash_keys() => Some(unsupported()),
        _ if version.has_v3_api() => None,
        Check::Consistency | Check::DataLoss => Some(unsupported()),
        Check::Alarms | Check::DatabaseSize => Some(Gap::NotRequested("etcd 2 has no database".to_owned())),
        _ => None,
    }
}

fn passed_if(passed: bool, gap: impl FnOnce() -> Gap) -> Outcome {
    if passed { Outcome::Passed } else { Outcome::NotChecked(gap()) }
}

/// The rows of members. Without a member list, every endpoint may be a member.
fn members(evidence: &Evidence) -> impl Iterator<Item = &MemberState> {
    let observed = &evidence.observed;
    observed.members.iter().filter(|state| state.member.is_some() || !observed.member_list_known)
}

fn has_status(state: &MemberState) -> bool {
    state.raft_term.is_some()
}

fn is_denied(state: &MemberState) -> bool {
    state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Auth)
}

fn denied() -> Gap {
    Gap::Failed("etcd denied access".to_owned())
}

fn silent() -> Gap {
    Gap::Failed("no status from etcd".to_owned())
}

fn no_status(evidence: &Evidence) -> Gap {
    if members(evidence).any(is_denied) { denied() } else { silent() }
}

fn no_read(evidence: &Evidence) -> Gap {
    if evidence.read_denied {
        denied()
    } else if evidence.observed.quorum_verified {
        Gap::Unavailable("the etcd user has no read permission".to_owned())
    } else if members(evidence).any(has_status) {
        Gap::Failed("no linearizable read succeeded".to_owned())
    } else {
        no_status(evidence)
    }
}

/// A check of each member's status.
fn on_members(check: Check, evidence: &Evidence, outcome: &dyn Fn(&MemberState) -> Outcome) -> Vec<CheckResult> {
    if !members(evidence).any(has_status) {
        return vec![CheckResult::of_cluster(check, Outcome::NotChecked(no_status(evidence)))];
    }
    let result = |state: &MemberState| {
        let outcome = match (has_status(state), is_denied(state)) {
            // An unhealthy member has a problem, which may be reported for the cluster as a whole.
            _ if check == Check::Members && state.standing != MemberHealth::Healthy => return None,
            (true, _) => outcome(state),
            (false, _) if state.is_out_of_reach => {
                Outcome::NotChecked(Gap::Unavailable("unreachable from here".to_owned()))
            }
            (false, true) => Outcome::NotChecked(denied()),
            (false, false) => Outcome::NotChecked(silent()),
        };
        Some(CheckResult::of_host(check, &host_or_endpoint(state), outcome))
    };
    members(evidence).filter_map(result).collect()
}

fn database_size(evidence: &Evidence, state: &MemberState) -> Outcome {
    let is_known = state.db_size <= Some(NEGLIGIBLE_SIZE) || members(evidence).any(|other| other.db_quota.is_some());
    passed_if(is_known, || Gap::Unavailable("etcd did not report its quota".to_owned()))
}

/// Every member reports all alarms of the cluster.
fn alarms(evidence: &Evidence) -> Outcome {
    if !members(evidence).any(has_status) {
        return Outcome::NotChecked(no_status(evidence));
    }
    let reported = members(evidence).any(|state| state.alarms.is_some());
    let (major, minor) = evidence.observed.lowest_version().unwrap_or(V3_3).series();
    passed_if(reported, || Gap::Unavailable(format!("etcd {major}.{minor} needs --try-write")))
}

fn hashes(evidence: &Evidence) -> Vec<CheckResult> {
    let Some(compared) = &evidence.comparison else {
        let gap = match &evidence.routine_comparison {
            Some(Ok(equal)) => {
                return equal.iter().map(|place| CheckResult::of_host(Check::Hashes, place, Outcome::Passed)).collect();
            }
            Some(Err(reason)) => Gap::Unavailable((*reason).to_owned()),
            None => Gap::NotRequested("needs --deep".to_owned()),
        };
        return vec![CheckResult::of_cluster(Check::Hashes, Outcome::NotChecked(gap))];
    };
    // Learners report no hash.
    let voters: Vec<String> = members(evidence).filter(|state| is_started_voter(state)).map(host_or_endpoint).collect();
    let verified = compared.verified_among(&voters);
    let equal = verified.groups.iter().filter(|_| !compared.differs()).flat_map(|group| &group.names);
    let passed = equal.map(|place| CheckResult::of_host(Check::Hashes, place, Outcome::Passed));
    let unknown = verified.unknown.iter();
    let gap = |reason: &String| Outcome::NotChecked(Gap::Failed(reason.clone()));
    passed.chain(unknown.map(|(place, reason)| CheckResult::of_host(Check::Hashes, place, gap(reason)))).collect()
}

/// The same for the runs on the hosts. If all hosts are skipped, the other checks say so once.
fn runs(evidence: &Evidence, hosts: &[(String, ServiceState)], gaps: &[(&str, &Gap)]) -> Vec<CheckResult> {
    let mut results = on_hosts(Check::Runs, evidence, hosts, gaps);
    if let [CheckResult { hosts, outcome: Outcome::NotChecked(gap), .. }] = results.as_mut_slice()
        && hosts.is_empty()
    {
        hosts.extend(gaps.iter().map(|(host, _)| (*host).to_owned()));
        *gap = Gap::NotRequested(gap.reason().to_owned());
    }
    results
}

/// The gaps of a check on hosts. The check itself reports on the hosts that responded.
fn on_hosts(
    check: Check,
    evidence: &Evidence,
    hosts: &[(String, ServiceState)],
    gaps: &[(&str, &Gap)],
) -> Vec<CheckResult> {
    let observed = &evidence.observed;
    let not_listed = Gap::Unavailable("not in the inventory".to_owned());
    let first = gaps.first().map_or(&not_listed, |(_, gap)| *gap);
    if hosts.is_empty() && matches!(first, Gap::Unavailable(_)) && gaps.iter().all(|(_, gap)| *gap == first) {
        return vec![CheckResult::of_cluster(check, Outcome::NotChecked(first.clone()))];
    }
    let of_host = |(host, gap): &(&str, &Gap)| {
        let is_spare = observed.on_host(host).is_none() && observed.member_list_known;
        let gap = if is_spare { Gap::NotRequested(format!("spare host, {}", gap.reason())) } else { (*gap).clone() };
        CheckResult::of_host(check, host, Outcome::NotChecked(gap))
    };
    // A member that has never started runs on no host, so nothing is left unchecked.
    let started = observed.members.iter().filter(|state| state.member.as_ref().is_some_and(Member::has_started));
    let unknown_members = started.filter(|state| state.host.is_none());
    let of_unknown_member =
        |state| CheckResult::of_host(check, &host_or_endpoint(state), Outcome::NotChecked(not_listed.clone()));
    gaps.iter().map(of_host).chain(unknown_members.map(of_unknown_member)).collect()
}
