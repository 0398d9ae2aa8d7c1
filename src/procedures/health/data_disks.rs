//! The disks of the members' data: nearly full, or with what a failed defragmentation has left there.

use super::next_start::{UnitOnHost, own_units, results};
use crate::base::size::format_bytes;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, Problem, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::host::service::{DiskState, ServiceState};
use crate::procedures::maintenance::steps::etcd_defragment::remove_left;

/// A disk with less free space than this, in percent, is nearly full.
const LEAST: u64 = 10;

/// With this many free bytes no disk is nearly full, however large it is.
const ENOUGH: u64 = 4 << 30;

/// The disk, if it is nearly full. A member that has ended because of it is explained elsewhere.
fn nearly_full(service: &ServiceState) -> Option<(&'static str, &DiskState)> {
    let disks = [("data", &service.storage.data_disk), ("WAL", &service.storage.wal_disk)].into_iter();
    let mut disks = disks.filter_map(|(name, disk)| Some((name, disk.as_ref().filter(|_| runs(service))?)));
    disks.find(|(_, disk)| disk.free < ENOUGH && disk.free < disk.total / 100 * LEAST)
}

fn runs(service: &ServiceState) -> bool {
    service.process.main_pid.is_some() || service.start_environment.runs_on.is_some()
}

/// Checks the data and WAL disks of each host.
pub fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let result = |unit: &UnitOnHost| {
        let (host, service) = unit;
        let unknown = || Outcome::NotChecked(Gap::Unavailable("the data directory was not found".to_owned()));
        let outcome = match problems(std::slice::from_ref(unit)).pop() {
            Some(problem) => Outcome::Failed(problem),
            None if !runs(service) => Outcome::NotChecked(Gap::NotRequested("etcd is stopped".to_owned())),
            None if service.storage.data_disk.is_none() => unknown(),
            None => Outcome::Passed,
        };
        CheckResult::of_host(Check::DiskSpace, host, outcome)
    };
    let full = results(Check::DiskSpace, observed, &own_units(cluster, observed, hosts));
    hosts.iter().map(result).chain(full).collect()
}

/// One problem for each host that has any.
fn problems(found: &[UnitOnHost]) -> Vec<Problem> {
    let about = |(host, service): &UnitOnHost| {
        let left = (!service.storage.defrag_leftovers.is_empty())
            .then(|| remove_left(host, &service.storage.defrag_leftovers));
        let Some((name, disk)) = nearly_full(service) else {
            let size = format_bytes(service.storage.defrag_leftovers.values().sum());
            return Some(warning(
                Code::DefragLeftover,
                format!("A failed defragmentation left {size} of temporary files on {host}."),
                left?,
            ));
        };
        let text = format!(
            "The {name} disk of {host} is nearly full, with {} of {} free. etcd exits when it cannot write its WAL.",
            format_bytes(disk.free),
            format_bytes(disk.total)
        );
        Some(warning(Code::DiskNearlyFull, text, left.unwrap_or_else(|| format!("Free disk space on {host}."))))
    };
    found.iter().filter_map(about).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ProcessState, StorageState};

    fn told(free: u64, total: u64, left: &[(&str, u64)], runs: bool) -> Option<(String, String)> {
        let service = ServiceState {
            process: ProcessState { main_pid: runs.then_some(7), ..ProcessState::default() },
            storage: StorageState {
                data_disk: Some(DiskState { free, total, device: None }),
                defrag_leftovers: left.iter().map(|(path, size)| ((*path).to_owned(), *size)).collect(),
                ..StorageState::default()
            },
            ..ServiceState::default()
        };
        let problems = problems(&[("etcd-2".to_owned(), service)]);
        problems.into_iter().next().map(|problem| (problem.text, problem.hint.to_string()))
    }

    #[test]
    fn disk_warning_depends_on_free_space() {
        let (text, hint) = told(22 << 20, 330 << 20, &[], true).unwrap();
        assert!(text.contains("nearly full, with 22 MiB of 330 MiB free"), "{text}");
        assert_eq!(hint, "Free disk space on etcd-2.");
        assert_eq!(told(100 << 20, 330 << 20, &[], true), None);
        assert_eq!(told(5 << 30, 1 << 40, &[], true), None);
        assert_eq!(told(0, 330 << 20, &[], false), None, "its end is explained elsewhere");
    }

    #[test]
    fn what_a_failed_defragmentation_has_left_comes_with_the_command_that_removes_it() {
        let path = "/var/lib/etcd/member/snap/db.tmp.473421858";
        for free in [0, 200 << 20] {
            let (text, hint) = told(free, 330 << 20, &[(path, 62 << 20)], true).unwrap();
            assert_eq!(text.contains("nearly full"), free == 0, "{text}");
            assert!(hint.contains("62 MiB") && hint.ends_with(&format!(": rm {path}")), "{hint}");
        }
    }
}
