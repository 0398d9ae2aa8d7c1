//! The recommendation, on every combination of what three hosts can have.

use super::*;
use crate::host::service::{DiskState, ServiceState, StorageState, UnitState};

/// The data of this member in each state. The cluster has reached revision 30.
fn list_data_dirs(number: u64) -> Vec<Option<DataDirState>> {
    let at = |revision: u64| DataDirState {
        database_intact: true,
        consistent_index: revision,
        samples: samples_up_to(revision),
        ..member_data(number, revision, revision)
    };
    let without_wal = |revision| DataDirState {
        damage: vec!["log: crc mismatch".to_owned()],
        commit: 0,
        last_index: 0,
        ..at(revision)
    };
    let only_in_wal = DataDirState { commit: 30, last_index: 30, unapplied: 20, ..at(10) };
    let uncommitted = DataDirState { last_index: 31, unapplied: 1, ..at(30) };
    let destroyed = DataDirState { has_data: true, damage: vec!["database: page 7".to_owned()], ..empty() };
    let all = [at(30), at(20), at(10), only_in_wal, uncommitted, without_wal(30), without_wal(15), destroyed, empty()];
    all.into_iter().map(Some).chain([None]).collect()
}

/// `faulty`: a bit for each member's host on which etcd cannot run.
fn check(data_dirs: &[Option<DataDirState>], faulty: usize, backed_up: u64) {
    let mut cluster = cluster();
    let spare = |name: &str| Host { peer_url: Some(format!("http://{name}:2380")), ..Host::named(name) };
    cluster.hosts.extend(["etcd-4", "etcd-5", "etcd-6"].map(spare));
    let mut findings = found(&[data_dirs, &vec![Some(empty()); 3]].concat());
    let mut goal = Goal::default();
    for (at, (host, data_dir)) in findings.data_dirs.iter().enumerate() {
        if data_dir.is_err() {
            goal.dead.push(host.clone());
            continue;
        }
        findings.services.insert(
            host.clone(),
            ServiceState { unit: UnitState { exists: true, ..UnitState::default() }, ..ServiceState::default() },
        );
        findings
            .refused_hosts
            .extend((faulty >> at & 1 == 1).then(|| HostFault::new(host, Basis::Guard, "broken", "")));
    }
    let record = LastKnown {
        cluster_id: Some(Id(9)),
        revision: Some(30),
        members: member_data(1, 1, 1).members,
        ..LastKnown::default()
    };
    let mut backups = [backup(backed_up)];
    backups[0].data.samples = samples_up_to(backed_up);
    let planner =
        Planner { cluster: &cluster, findings: &findings, backups: &backups, record: Some(&record), goal: &goal };
    let (choices, sequence) = (planner.list_choices(), planner.plan_full());
    let context = || {
        let data: Vec<_> = data_dirs
            .iter()
            .map(|data_dir| {
                data_dir.as_ref().map(|data_dir| (data_dir.revision, data_dir.unapplied, data_dir.is_intact()))
            })
            .collect();
        format!("{data:?}, faulty {faulty:b}, backup {backed_up}\n{sequence:?}\n{choices:?}")
    };
    let best = choices.preferred().unwrap_or_else(|| panic!("{}", context()));
    assert!(choices.offered().all(|other| other.loss.size() >= best.loss.size()), "{}", context());

    let newest = data_dirs.iter().flatten().map(DataDirState::revision_after_replay).fold(backed_up, u64::max);
    let sequence = sequence.as_ref().unwrap_or_else(|_| panic!("{}", context()));
    let kept =
        sequence.source.as_ref().map_or(backed_up, |host| findings.data_dir_on(host).unwrap().revision_after_replay());
    assert_eq!((&best.method, kept, best.loss.revisions), (&Method::Full, newest, 30 - newest), "{}", context());
    let is_usable =
        |host: &String| findings.refused_hosts.iter().all(|fault| fault.host != *host) && !goal.dead.contains(host);
    assert_eq!(sequence.voters.iter().filter(|host| is_usable(host)).count(), 3, "{}", context());
}

#[test]
fn the_recommendation_keeps_the_newest_readable_data_and_uses_no_faulty_host() {
    let [first, second, third] = [1, 2, 3].map(list_data_dirs);
    for (at, one) in first.iter().enumerate() {
        for (next, two) in second.iter().enumerate().skip(at) {
            for three in &third[next..] {
                for (faulty, backed_up) in (0..8).flat_map(|faulty| [1, 12, 25].map(|revision| (faulty, revision))) {
                    check(&[one.clone(), two.clone(), three.clone()], faulty, backed_up);
                }
            }
        }
    }
}

#[test]
fn a_host_without_space_for_a_wal_file_gets_no_member() {
    let is_used = |free| {
        let mut findings = found(&[Some(member_data(1, 9, 9)), Some(member_data(2, 9, 9)), Some(empty())]);
        for (host, free) in [("etcd-1", 1 << 30), ("etcd-2", 1 << 30), ("etcd-3", free)] {
            let data_disk = Some(DiskState { free, total: 2 << 30, device: None });
            findings.services.insert(
                host.to_owned(),
                ServiceState {
                    unit: UnitState { exists: true, ..UnitState::default() },
                    storage: StorageState { data_disk, ..StorageState::default() },
                    ..ServiceState::default()
                },
            );
        }

        let planner =
            Planner { cluster: &cluster(), findings: &findings, backups: &[], record: None, goal: &Goal::default() };
        planner.plan_full().unwrap().join.contains(&"etcd-3".to_owned())
    };
    assert_eq!([63_999_999, 64_000_000].map(is_used), [false, true]);
}
