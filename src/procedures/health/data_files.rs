//! Checks that each running member has its database and WAL on disk.

use super::next_start::{UnitOnHost, own_units, results};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::problem::{Code, Problem, critical};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::host::service::ServiceState;

/// Checks the data files on each host.
pub(super) fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let units = own_units(cluster, observed, hosts);
    let mut found = results(Check::DataFiles, observed, &units);
    let members = units.iter().filter(|(host, _)| !observed.member_list_known || observed.on_host(host).is_some());
    let lost: Vec<Lost<'_>> = members
        .filter_map(|(host, service)| Some(Lost { host, service, cause: service.describe_lost_files()? }))
        .collect();
    if !lost.is_empty() {
        let hosts = lost.iter().map(|one| one.host.to_owned()).collect();
        found.push(CheckResult::failed(hosts, problem(&lost, observed)));
    }
    for (host, service) in units {
        let is_healthy = observed.on_host(host).is_some_and(|state| state.standing == MemberHealth::Healthy);
        let gap = gap(service, is_healthy).filter(|_| lost.iter().all(|one| one.host != host));
        found.extend(gap.map(|gap| CheckResult::of_host(Check::DataFiles, host, Outcome::NotChecked(gap))));
    }
    found
}

/// Why the open files could not be compared with those on disk.
fn gap(service: &ServiceState, is_healthy: bool) -> Option<Gap> {
    let files = service.start_environment.needs.stored.as_ref().filter(|_| is_healthy && service.is_active())?;
    match &files.open {
        None => Some(Gap::Unavailable("the process that has the WAL open was not found".to_owned())),
        Some(_) if service.software.version.is_some_and(|version| !version.has_v3_api()) => None,
        Some(open) => (!open.db).then(|| Gap::Failed("etcd is replacing its database".to_owned())),
    }
}

struct Lost<'a> {
    host: &'a str,
    service: &'a ServiceState,
    cause: String,
}

fn problem(lost: &[Lost<'_>], observed: &Observed) -> Problem {
    let hosts: Vec<&str> = lost.iter().map(|one| one.host).collect();
    let causes = match lost {
        [first, rest @ ..] if rest.iter().all(|one| one.cause == first.cause) => first.cause.clone(),
        _ => lost.iter().map(|one| format!("on {}, {}", one.host, one.cause)).collect::<Vec<_>>().join("; "),
    };
    let (runs, it) = if hosts.len() == 1 { ("runs", "it") } else { ("run", "them") };
    let displaced = lost
        .iter()
        .filter_map(|one| Some((one.host, one.service.start_environment.needs.stored.as_ref()?.find_displaced()?)));
    let displaced: Vec<_> = displaced.collect();
    let state = if displaced.len() == lost.len() { "moved or hidden" } else { "deleted" };
    let text =
        format!("{} {runs} on {state} files: {causes}. Take a backup now, and do not restart {it}.", and_list(&hosts));

    let mut hint = Hint::from(etcdops("backup"));
    if observed.members.iter().filter(|state| state.member.is_some()).count() == 1 {
        hint = hint.line(Hint::after("Then restore that backup", etcdops("recover").arg("--from-backup")));
    } else {
        for host in &hosts {
            hint = hint.line(Hint::after("Then", etcdops("replace-member").arg(host)));
        }
    }
    for (host, file) in displaced {
        hint = hint.or_at_own_risk(Hint::repair(format!(
            "Or revert the move, mount or data-dir change on {host}. etcd has {} open.",
            file.path
        )));
    }

    critical(Code::DataFilesLost, text, hint)
}
