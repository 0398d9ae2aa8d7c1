//! Describes the checks that did not run.

use indexmap::IndexMap;

use super::verdict::{ClusterVerdict, Health};
use crate::base::humanize::and_list;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::problem::Code;
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::op::comparison::host_or_endpoint;

/// The checks that need SSH.
const ON_HOSTS: [Check; 5] =
    [Check::PeerLinks, Check::Configuration, Check::DataFiles, Check::Certificates, Check::DiskSpace];

/// The checks that were attempted and gave no result.
pub fn failed_to_run(health: &Health) -> Vec<Check> {
    let is_gap = |result: &CheckResult| matches!(result.outcome, Outcome::NotChecked(Gap::Failed(_)));
    Check::ALL.iter().copied().filter(|check| health.report.of(*check).any(is_gap)).collect()
}

/// Whether the problem only says that a check did not run. The report also has the gap itself.
pub const fn reports_gap(code: Code) -> bool {
    matches!(code, Code::AlarmsUnknown | Code::QuorumUnverified | Code::HostUnreachable)
}

/// One phrase for each reason, such as `disk space and configuration of etcd-3 (SSH timed out after 10s)`.
///
/// Checks that nobody requested are left out. So are gaps that are the obvious result of a reported problem.
pub fn phrases(health: &Health, observed: &Observed) -> Vec<String> {
    grouped(health, observed, |gap| !matches!(gap, Gap::NotRequested(_)))
}

/// The same, but only for the checks that were attempted.
pub fn failure_phrases(health: &Health, observed: &Observed) -> Vec<String> {
    grouped(health, observed, |gap| matches!(gap, Gap::Failed(_)))
}

/// The hosts on which checks did not run, and why. Checks with the same hosts and reason share a phrase.
#[derive(PartialEq, Eq, Hash)]
struct Group<'a> {
    reason: &'a str,
    hosts: Vec<&'a str>,
}

fn grouped(health: &Health, observed: &Observed, is_wanted: impl Fn(&Gap) -> bool) -> Vec<String> {
    let mut groups: IndexMap<Group<'_>, Vec<Check>> = IndexMap::new();
    for result in &health.report.results {
        let Outcome::NotChecked(gap) = &result.outcome else { continue };
        if !is_wanted(gap) {
            continue;
        }
        let Some(hosts) = unexplained_hosts(health, observed, result) else { continue };
        groups.entry(Group { reason: gap.reason(), hosts }).or_default().push(result.check);
    }
    groups.iter().map(|(group, checks)| group.phrase(checks)).collect()
}

/// The hosts of a gap, without those whose problem explains it. `None`: problems explain the whole gap.
fn unexplained_hosts<'a>(health: &Health, observed: &Observed, result: &'a CheckResult) -> Option<Vec<&'a str>> {
    let needs_ssh = ON_HOSTS.contains(&result.check) || result.check == Check::Runs;
    let is_down = matches!(health.verdict, ClusterVerdict::NoQuorum | ClusterVerdict::Unknown)
        && !health.has(Code::AuthenticationFailed);
    if is_down && !needs_ssh || result.check == Check::Alarms && health.has(Code::AlarmsUnknown) {
        return None;
    }
    let is_explained = |host: &str| {
        let standing =
            observed.members.iter().find(|state| host_or_endpoint(state) == host).map(|state| state.standing);
        health.verdict != ClusterVerdict::Healthy
            && (standing == Some(MemberHealth::Unreachable)
                || standing == Some(MemberHealth::Unhealthy) && !needs_ssh && result.check != Check::Hashes)
    };
    let hosts: Vec<&str> = result.hosts.iter().map(String::as_str).filter(|host| !is_explained(host)).collect();
    (result.hosts.is_empty() || !hosts.is_empty()).then_some(hosts)
}

impl Group<'_> {
    fn phrase(&self, checks: &[Check]) -> String {
        let reason = self.reason.trim_end_matches('.');
        if self.hosts.is_empty() && ON_HOSTS.iter().all(|check| checks.contains(check)) {
            return format!("hosts and peer connections ({reason})");
        }
        let subjects: Vec<&str> = checks.iter().map(|check| check.subject()).collect();
        let of = if self.hosts.is_empty() { String::new() } else { format!(" of {}", and_list(&self.hosts)) };
        format!("{}{of} ({reason})", and_list(&subjects))
    }
}
