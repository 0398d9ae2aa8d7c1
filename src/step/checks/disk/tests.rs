//! The free space, the needed space, and the data that leaves first.

use super::*;
use crate::host::service::{ServiceState, StorageState};
use crate::op::host::HostResponse;
use crate::op::{self, BackupStoreOp, BackupStoreResponse, HostOp, Observation, Query};
use crate::step::condition::tests::ConditionTestExt;
use crate::step::membership::tests::with_context;

fn has(free: u64, device: Option<&str>) -> Observation {
    Observation::Host(HostResponse::Disk(DiskState { free, total: 1 << 40, device: device.map(str::to_owned) }))
}

fn needs(free: f64) -> DiskSpace {
    DiskSpace {
        of: vec!["etcd-1".to_owned(), "etcd-2".to_owned()],
        free,
        log: 0.0,
        senders: Vec::new(),
        own: 0.0,
        programs: 0.0,
        backup_store: 0.0,
        path: None,
        found: Vec::new(),
        leaving: Vec::new(),
        kept_on: None,
        kept_in: None,
        kept_in_backups: false,
        command: None,
        hint: None,
    }
}

#[test]
fn the_fullest_disk_decides() {
    with_context(|context| {
        let disk = needs(2048.0);
        let has = |free| has(free, None);
        assert_eq!(disk.queries(context).len(), 2);
        assert!(disk.evaluate_with(context, &[has(4096), has(2048)]).is_ok());
        let not = disk.evaluate_with(context, &[has(4096), has(1000)]);
        assert!(matches!(not, Err(Unmet::Failed { detail, .. }) if detail.contains("etcd-2")));
        let not = disk.evaluate_with(context, &[has(40), has(1000)]);
        assert!(
            matches!(not, Err(Unmet::Failed { detail, .. }) if detail.contains("etcd-1") && detail.contains("etcd-2"))
        );
        assert!(matches!(disk.evaluate_with(context, &[]), Err(Unmet::Unknown(_))));
    });
}

#[test]
fn a_member_that_replays_the_whole_wal_needs_space_for_the_writes_in_its_wal_and_in_its_database() {
    with_context(|context| {
        let disk =
            DiskSpace { of: vec!["etcd-1".to_owned()], log: 100.0, senders: vec!["etcd-2".to_owned()], ..needs(50.0) };
        let fits = |raft_snapshot, free| {
            let storage = StorageState { data_size: Some(400), raft_snapshot, ..StorageState::default() };
            let sender = Box::new(ServiceState { storage, ..ServiceState::default() });
            disk.evaluate_with(context, &[Observation::Host(HostResponse::Service(sender)), has(free, None)]).is_ok()
        };

        assert_eq!([fits(None, 649), fits(None, 650)], [false, true]);
        assert_eq!([fits(Some(100_001), 149), fits(Some(100_001), 150)], [false, true]);
    });
}

#[test]
fn bastion_needs_space_for_backups() {
    with_context(|context| {
        let disk = DiskSpace { backup_store: 5000.0, ..needs(1000.0) };
        assert_eq!(disk.queries(context).last(), Some(&Query::BackupStore(BackupStoreOp::FreeSpace)));
        let judged = |free_space| {
            let observations = [
                has(4096, None),
                has(4096, None),
                Observation::BackupStore(BackupStoreResponse::FreeSpace(free_space)),
            ];
            disk.evaluate_with(context, &observations)
        };
        assert!(judged(5000).is_ok());
        assert!(matches!(judged(4999), Err(Unmet::Failed { detail, .. }) if detail.contains("this machine")));
    });
}

#[test]
fn needs_on_the_same_file_system_are_summed() {
    with_context(|context| {
        let disk = DiskSpace {
            of: vec!["etcd-1".to_owned()],
            log: 500.0,
            own: 300.0,
            found: vec![HostPaths {
                host: "etcd-1".to_owned(),
                data_dir: Some("/srv/data".to_owned()),
                wal_dir: Some("/srv/log".to_owned()),
                program_dir: None,
            }],
            ..needs(1000.0)
        };
        let paths: Vec<String> = disk
            .queries(context)
            .into_iter()
            .map(|query| match query {
                Query::Host { op: HostOp::Disk(op::Disk { path }), .. } => path,
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(paths, ["/srv/data", "/srv/log", "/var/lib/etcdops"]);
        let apart = [has(1000, Some("1")), has(500, Some("2")), has(300, Some("3"))];
        assert!(disk.evaluate_with(context, &apart).is_ok());
        let together = [has(1499, Some("1")), has(1499, Some("1")), has(300, Some("3"))];
        let Err(Unmet::Failed { detail, .. }) = disk.evaluate_with(context, &together) else {
            panic!("1500 are needed");
        };
        assert_eq!(detail, "etcd-1 has only 1.5 KiB free for /srv/data and /srv/log, 1.5 KiB needed");
        let beside = DiskSpace { found: Vec::new(), ..disk };
        let beside = beside.list_wanted_space(context, "etcd-1", &Leaving::new());
        assert!(beside.len() == 2 && (beside[0].bytes - 1500.0).abs() < 1.0, "no log of its own: {}", beside[0].bytes);
    });
}

#[test]
fn binaries_need_space_where_they_are_installed() {
    with_context(|context| {
        let found =
            HostPaths { host: "etcd-1".to_owned(), program_dir: Some("/opt/bin".to_owned()), ..HostPaths::default() };
        let disk = DiskSpace {
            of: vec!["etcd-1".to_owned()],
            own: 300.0,
            programs: 200.0,
            found: vec![found],
            ..needs(100.0)
        };
        let judge = |free: [u64; 3], devices: [&str; 3]| {
            let observations: Vec<_> =
                free.iter().zip(devices).map(|(free, device)| has(*free, Some(device))).collect();
            disk.evaluate_with(context, &observations)
        };
        assert!(judge([100, 200, 300], ["1", "2", "3"]).is_ok());
        let Err(Unmet::Failed { detail, .. }) = judge([100, 199, 300], ["1", "2", "3"]) else {
            panic!("200 are needed");
        };
        assert_eq!(detail, "etcd-1 has only 199 B free for /opt/bin, 200 B needed");
        assert!(judge([600; 3], ["1"; 3]).is_ok());
        assert!(judge([599; 3], ["1"; 3]).is_err(), "etcd's own disk has to keep its margin");
    });
}

#[test]
fn moved_data_frees_its_source_and_needs_space_at_its_destination() {
    let old = |archive_size: u64, data_used: u64| {
        Observation::Host(HostResponse::OldData(OldDataState {
            has_data: true,
            archive_size,
            data_used,
            ..OldDataState::default()
        }))
    };
    let found = |host: &str| HostPaths {
        host: host.to_owned(),
        data_dir: Some("/srv/data".to_owned()),
        ..HostPaths::default()
    };
    let disk = DiskSpace {
        found: vec![found("etcd-1"), found("etcd-2")],
        leaving: vec!["etcd-1".to_owned(), "etcd-2".to_owned()],
        kept_on: Some("etcd-3".to_owned()),
        kept_in: Some("/srv/old".to_owned()),
        hint: Some("or so".to_owned()),
        ..needs(1000.0)
    };
    with_context(|context| {
        assert_eq!(disk.queries(context).len(), 5, "what leaves, their disks, and that of the keeper");
        let judge = |disk: &DiskSpace, one: u64, free_space: u64| {
            let responses = [old(700, 600), old(700, 600), has(one, None), has(400, None), has(free_space, None)];
            disk.evaluate_with(context, &responses)
        };
        assert!(judge(&disk, 400, 1400).is_ok());
        for (one, free_space, fragment) in
            [(399, 1400, "etcd-1 has only 399 B free"), (400, 1399, "etcd-3 has only 1.4 KiB free for /srv/old")]
        {
            let Err(Unmet::Failed { detail, hint }) = judge(&disk, one, free_space) else {
                panic!("{fragment}: it passed");
            };
            assert!(
                detail.contains(fragment) && hint.is_some_and(|hint| hint.to_string().ends_with("or so")),
                "{detail}"
            );
        }
        // A host that keeps the old data and is restored itself needs space for both.
        let both = DiskSpace {
            of: vec!["etcd-1".to_owned(), "etcd-3".to_owned()],
            leaving: vec!["etcd-1".to_owned()],
            found: vec![found("etcd-1"), found("etcd-3")],
            ..disk.clone()
        };
        let responses =
            |free_space| [old(700, 600), has(400, None), has(free_space, Some("1")), has(free_space, Some("1"))];
        assert!(both.evaluate_with(context, &responses(1700)).is_ok());
        assert!(matches!(both.evaluate_with(context, &responses(1699)), Err(Unmet::Failed { .. })));
    });
}
