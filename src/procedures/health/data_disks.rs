//! The disks of the members' data: full, nearly full, or with temporary files that etcd has left there.

use super::next_start::{UnitOnHost, own_units};
use crate::base::humanize::and_list;
use crate::base::size::format_bytes;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, warning};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::host::service::{Repair, RepairAdvice, ServiceState, Volume, suggest_deleting_leftovers};
use crate::step::explain::find_repair_of_member;

/// Fewer bytes from snapshot transfers are not worth an alert.
const MIN_SNAPSHOT_LEFTOVERS: u64 = 1 << 20;

/// Checks the data and WAL disks of each host.
pub fn check(cluster: &ClusterConfig, observed: &Observed, hosts: &[UnitOnHost]) -> Vec<CheckResult> {
    let mut results = Vec::new();
    let mut nearly_full = Vec::new();
    for (host, service) in hosts {
        let volumes = service.list_volumes();
        let not_checked = |gap| CheckResult::of_host(Check::DiskSpace, host, Outcome::NotChecked(gap));

        if let Some(reason) = find_reason_to_skip(host, service, observed) {
            results.push(not_checked(Gap::NotRequested(reason.to_owned())));
        } else if let Some(volume) = volumes.iter().find(|volume| volume.is_nearly_full()) {
            nearly_full.push((host.as_str(), volume.clone()));
        } else if let Some(volume) = volumes.iter().find(|volume| has_notable_leftovers(service, volume)) {
            results.push(report_leftovers(host, service, volume));
        } else if service.storage.data_disk.is_some() {
            results.push(CheckResult::of_host(Check::DiskSpace, host, Outcome::Passed));
        } else if service.is_down() {
            results.push(not_checked(Gap::NotRequested("etcd is stopped".to_owned())));
        } else {
            results.push(not_checked(Gap::Unavailable("the data directory was not found".to_owned())));
        }
    }

    let mut problems = report_nearly_full(&nearly_full);
    problems.extend(report_unsafe_restarts(&own_units(cluster, observed, hosts)));
    [problems, results].concat()
}

fn find_reason_to_skip(host: &str, service: &ServiceState, observed: &Observed) -> Option<&'static str> {
    if !service.is_down() {
        return None;
    }
    if observed.on_host(host).is_none() {
        return Some("etcd is stopped");
    }
    matches!(find_repair_of_member(service), Some(Repair::Disk(_)))
        .then_some("the member's problem names the full disk")
}

/// One problem for the data disks, and one for the WAL disks.
fn report_nearly_full(volumes: &[(&str, Volume)]) -> Vec<CheckResult> {
    let mut results = Vec::new();
    for name in ["data", "WAL"] {
        let named = volumes.iter().filter(|(_, volume)| volume.name == name);
        let repairs: Vec<(&str, Repair)> = named.map(|(host, volume)| (*host, Repair::Disk(volume.clone()))).collect();
        let advice = RepairAdvice::combine(&repairs);
        let subject = match advice.hosts.as_slice() {
            [] => continue,
            [host] => format!("disk of {host} is"),
            hosts => format!("disks of {} are", and_list(hosts)),
        };

        let facts = advice.facts.join(" ");
        let text = format!("The {name} {subject} nearly full. {facts} etcd exits when it cannot write its WAL.");
        let problem = warning(Code::DiskNearlyFull, text, advice.hint(None));
        results.push(CheckResult::failed(advice.hosts, problem));
    }
    results
}

/// The members that still run on a full disk.
fn report_unsafe_restarts(units: &[&UnitOnHost]) -> Vec<CheckResult> {
    let running = units.iter().filter(|(_, service)| !service.is_down());
    let full = running.filter_map(|(host, service)| Some((host.as_str(), Repair::Disk(service.find_full_volume()?))));

    let mut results = Vec::new();
    for advice in RepairAdvice::group(&full.collect::<Vec<_>>()) {
        let text = format!("Restarting etcd on {} is unsafe: {}.", and_list(&advice.hosts), advice.cause);
        let problem = warning(Code::NextStartUnsafe, text, advice.hint(None));
        results.push(CheckResult { check: Check::DiskSpace, ..CheckResult::failed(advice.hosts, problem) });
    }
    results
}

fn has_notable_leftovers(service: &ServiceState, volume: &Volume) -> bool {
    let has_failed_defragmentation = !volume.leftovers.is_empty() && !service.storage.defrag_leftovers.is_empty();
    has_failed_defragmentation || volume.leftover_bytes() >= MIN_SNAPSHOT_LEFTOVERS
}

fn report_leftovers(host: &str, service: &ServiceState, volume: &Volume) -> CheckResult {
    let size = format_bytes(volume.leftover_bytes());
    let (code, cause) = if service.storage.snapshot_leftovers.is_empty() {
        (Code::DefragLeftover, "A failed defragmentation")
    } else {
        (Code::SnapshotLeftover, "Interrupted snapshot transfers")
    };

    let text = format!("{cause} left {size} of temporary files on {host}. etcd does not need them.");
    let hint = suggest_deleting_leftovers(&[(host, volume)]);
    CheckResult::failed(vec![host.to_owned()], warning(code, text, hint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::findings::Report;
    use crate::host::service::{DiskState, DiskUsage, Inodes, ProcessState, StorageState};

    const MIB: u64 = 1 << 20;
    const SNAP: &str = "/var/lib/etcd/member/snap";

    fn disk(free: u64) -> StorageState {
        StorageState {
            data_disk: Some(DiskState { free: free * MIB, total: 400 * MIB, device: None }),
            data_usage: DiskUsage { database: 10 * MIB, wal: 122 * MIB, ..DiskUsage::default() },
            ..StorageState::default()
        }
    }

    /// The text and the hint of each problem of running members with this storage.
    fn report(storages: &[StorageState]) -> Vec<(String, String)> {
        let process = ProcessState { main_pid: Some(7), ..ProcessState::default() };
        let service = |storage: &StorageState| ServiceState {
            process: process.clone(),
            storage: storage.clone(),
            ..ServiceState::default()
        };
        let hosts: Vec<UnitOnHost> =
            (1..).zip(storages).map(|(number, storage)| (format!("e{number}"), service(storage))).collect();

        let results = check(&ClusterEntry::empty("lab").config, &Observed::default(), &hosts);
        let report = Report { results, ..Report::default() };
        report.problems().map(|problem| (problem.text.clone(), problem.hint.to_string())).collect()
    }

    #[test]
    fn nearly_full_disks_are_one_problem_that_says_what_uses_the_space() {
        let found = report(&[disk(22), disk(100), disk(30)]);
        let [(text, hint)] = found.as_slice() else { panic!("{found:?}") };
        assert!(
            text.contains(
                "e1, the disk has 22 MiB of 400 MiB free, and holds other files (246 MiB) and the WAL (122 MiB)"
            ),
            "{text}"
        );
        assert_eq!(hint, "Free disk space on e1, e3 (other files use at least 238 MiB)");

        let large =
            StorageState { data_disk: Some(DiskState { free: 5 << 30, total: 1 << 40, device: None }), ..disk(0) };
        assert_eq!(report(&[large]), []);
    }

    #[test]
    fn the_hint_releases_what_uses_the_space() {
        let with_usage = |usage| StorageState { data_usage: usage, ..disk(20) };
        let leftovers = [(format!("{SNAP}/tmp42"), 90 * MIB), (format!("{SNAP}/00000000000000a1.snap.db"), 80 * MIB)];
        let cases = [
            (
                with_usage(DiskUsage { old_data: 192 * MIB, ..disk(0).data_usage }),
                "Release the old data (192 MiB): etcdops clean e1 --old-data-to backups".to_owned(),
            ),
            (
                StorageState { snapshot_leftovers: leftovers.into(), ..disk(20) },
                format!("Delete etcd's leftovers on e1 with `cd {SNAP} && rm -- tmp42 00000000000000a1.snap.db`"),
            ),
            (
                with_usage(DiskUsage { wal: 370 * MIB, ..disk(0).data_usage }),
                "Enlarge the disk of e1 (etcd needs all files on it)\nDo not delete WAL files.".to_owned(),
            ),
            (
                with_usage(DiskUsage { inodes: Some(Inodes { free: 0, total: 9000 }), ..disk(0).data_usage }),
                "Free inodes on e1".to_owned(),
            ),
        ];

        for (storage, expected) in cases {
            let found = report(&[storage]);
            assert!(found[0].1.starts_with(&expected), "{found:?}");
        }
    }

    #[test]
    fn leftovers_are_reported_before_the_disk_fills() {
        let path = format!("{SNAP}/db.tmp.473421858");
        let found = report(&[StorageState { defrag_leftovers: [(path.clone(), 62 * MIB)].into(), ..disk(200) }]);
        let [(text, hint)] = found.as_slice() else { panic!("{found:?}") };
        assert!(text.starts_with("A failed defragmentation left 62 MiB"), "{text}");
        assert!(hint.ends_with(&format!("`rm {path}`")), "{hint}");
    }
}
