//! Where etcd's data and log are, in any form of the unit.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};

use super::super::frame::Frame;
use super::*;
use crate::base::hash::sha256_hex;
use crate::base::quote::quote;
use crate::host::inspection::parse_service;
use crate::host::service::ServiceState;
use crate::op;

/// The inspection of an etcd with these flags.
async fn inspect_service(world: &World, flags: &[String]) -> ServiceState {
    write(world.path("argv"), format!("sleep\n{}\n", flags.join("\n")));
    match world.ask(op::InspectService.into()).await.unwrap() {
        HostResponse::Service(service) => *service,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_trailing_slash_is_not_part_of_a_dirs_name() {
    let world = World::new();
    let (data, log) = (world.path("data"), world.path("log"));
    fs::create_dir_all(format!("{data}/member")).unwrap();
    fs::create_dir(&log).unwrap();
    let found = inspect_service(&world, &[format!("--data-dir={data}//"), format!("--wal-dir={log}/")]).await;
    assert!(found.storage.data_dir_exists && !found.storage.data_dir_empty, "{found:?}");
    assert_eq!((found.storage.data_dir, found.storage.wal_dir), (Some(data), Some(log)));
}

#[tokio::test]
async fn a_log_configured_at_its_default_place_is_part_of_the_data() {
    let world = World::new();
    let data = world.path("data");
    for (log, inside) in [("member/wal", None), ("wal", Some("wal"))] {
        let flags = [format!("--data-dir={data}"), format!("--wal-dir={data}/{log}")];
        let found = inspect_service(&world, &flags).await;
        assert_eq!(found.nested_wal_dir(), inside);
        assert_eq!(found.storage.wal_dir.is_some(), inside.is_some());
        // After a change the service is inspected again.
        world.change(run("true"), log.rsplit('/').next().unwrap()).await.unwrap();
    }
}

#[tokio::test]
async fn what_a_failed_defragmentation_has_left_is_found_and_one_that_runs_is_not_taken_for_it() {
    let world = World::new();
    let snap = world.path("data/member/snap");
    fs::create_dir_all(&snap).unwrap();
    let (left, written) = (format!("{snap}/db.tmp.1"), format!("{snap}/db.tmp.2"));
    write(&left, "half a database");
    let open = fs::File::create(&written).unwrap();
    let found = inspect_service(&world, &[format!("--data-dir={}", world.path("data"))]).await;
    assert_eq!(found.storage.defrag_leftovers, [(left, 15)].into());
    let disk = found.storage.data_disk.unwrap();
    assert!(disk.free <= disk.total && disk.total > 1 << 20, "{disk:?}");
    drop(open);
}

#[tokio::test]
async fn a_link_to_the_data_is_followed_and_leads_to_a_dir_when_the_data_is_moved_aside() {
    let world = World::new();
    let (link, data) = (world.path("link"), world.path("disk/etcd"));
    fs::create_dir_all(format!("{data}/member")).unwrap();
    symlink(&data, &link).unwrap();
    let flags = [format!("--data-dir={link}/"), format!("--wal-dir={link}/wal")];
    let found = inspect_service(&world, &flags).await;
    assert!(found.storage.data_dir_exists && !found.storage.data_dir_empty, "{found:?}");
    assert_eq!(found.nested_wal_dir(), Some("wal"));
    assert_eq!((found.storage.data_dir.as_ref(), found.storage.data_dir_link.as_ref()), (Some(&data), Some(&link)));

    let to = format!("{data}.old");
    let aside = op::MoveAside { path: data.clone(), to: to.clone() };
    world.change(aside.into(), "aside").await.unwrap();
    assert!(fs::metadata(format!("{to}/member")).unwrap().is_dir());
    assert_eq!(fs::read_dir(&link).unwrap().count(), 0, "etcd begins in what the link leads to");

    fs::remove_dir(&data).unwrap();
    let reason = inspect_service(&world, &flags).await.storage.create_data_error.unwrap();
    assert!(reason.contains("which does not exist"), "{reason}");
}

/// A unit with this working directory, or with write access only there, does not start without it.
#[tokio::test]
async fn data_that_is_moved_aside_leaves_an_empty_dir_of_the_same_mode() {
    let world = World::new();
    let (data, to) = (world.path("data"), world.path("old"));
    fs::create_dir_all(format!("{data}/member")).unwrap();
    assert!(inspect_service(&world, &[format!("--data-dir={data}")]).await.storage.data_dir_exists);
    fs::set_permissions(&data, fs::Permissions::from_mode(0o750)).unwrap();
    let aside = op::MoveAside { path: data.clone(), to: to.clone() };
    world.change(aside.into(), "aside").await.unwrap();
    assert!(fs::exists(format!("{to}/member")).unwrap());
    assert_eq!(fs::read_dir(&data).unwrap().count(), 0);
    assert_eq!(fs::metadata(&data).unwrap().permissions().mode() & 0o777, 0o750);
}

#[tokio::test]
async fn an_unknown_data_directory_is_not_taken_for_an_empty_one() {
    let world = World::new();
    for flags in ["60", "--data-dir=default.etcd"] {
        write(world.path("argv"), format!("sleep\n{flags}\n"));
        let error = world.ask(op::ReadDataDir.into()).await.unwrap_err();
        assert!(error.message.contains("name it with `data_dir:`"), "{error}");
    }
}

#[tokio::test]
async fn the_log_is_searched_only_for_a_start_or_an_upgrade() {
    let client: &[u8] = b"\x10\x02\x18\x11\x22\x28\x08\x81\x01\x12\x04QGET\x1a\x07/health\0";
    let own: &[u8] = b"\x10\x02\x18\x11\x22\x28\x08\x81\x01\x12\x03PUT\x1a\x0a/0/version\0";
    let found = || Some("QGET /health".to_owned());
    for (version, request, query, expected) in [
        ("3.5.35", client, HostOp::from(op::InspectService), [None, None]),
        ("3.5.35", client, op::InspectForUpgrade.into(), [None, found()]),
        ("3.6.16", client, op::InspectService.into(), [found(), found()]),
        ("3.5.35", own, op::InspectForUpgrade.into(), [None, None]),
        ("3.6.16", own, op::InspectForUpgrade.into(), [None, Some("PUT /0/version".to_owned())]),
    ] {
        let world = World::new();
        let (etcd, data) = (world.path("etcd"), world.path("data"));
        write(world.path("script"), format!("#!/bin/sh\necho 'etcd Version: {version}'\n"));
        // By another process: a child of another test could inherit the open file, and the kernel would not run it then.
        let install = format!("install {} {}", quote(&world.path("script")), quote(&etcd));
        world.change(run(&install), "install").await.unwrap();
        fs::create_dir_all(format!("{data}/member/wal")).unwrap();
        write(format!("{data}/member/wal/0-0.wal"), request);
        write(world.path("argv"), format!("{etcd}\n--data-dir={data}\n"));
        let HostResponse::Service(service) = world.ask(query).await.unwrap() else { panic!("no service") };
        assert_eq!(
            [service.start_environment.v2_request, service.start_environment.v2_before_upgrade],
            expected,
            "{version}"
        );
    }
}

/// The output of systemd 252 for a masked unit.
#[test]
fn a_masked_unit_is_neither_missing_nor_without_data() {
    let shown = "LoadState=masked\nActiveState=inactive\nUnitFileState=masked\nNames=etcd.service\n";
    let records = format!("show:{}\n{shown}\nend x 0\n", shown.len());
    let frame = Frame::parse(records.as_bytes(), "x").unwrap();
    let service = parse_service(&Host::named("h"), &frame);
    assert!(!service.unit.exists);
    let (fault, hidden) = service.unknown_data_reason().unwrap();
    assert_eq!(fault, Fault::Masked);
    for reason in [service.missing_unit_error().unwrap(), hidden] {
        assert!(reason.ends_with("systemctl unmask etcd.service"), "{reason}");
    }
    // The inventory names its data directory, which does not exist.
    let host = Host { data_dir: Some("/srv/etcd".to_owned()), ..Host::named("h") };
    assert_eq!(parse_service(&host, &frame).unknown_data_reason(), None);
}

#[tokio::test]
async fn a_log_inside_the_data_directory_is_restored_in_its_place() {
    let world = World::new();
    let into = |name: &str| world.path(&format!("data.etcdops-{name}"));
    let packed = Restore { pack: true, ..restore_into(&world, into("data.tar")) };
    let restore = async |restore: &Restore, key: &str| {
        let op = HostOp::Restore(restore.clone());
        world.change(op, key).await
    };
    restore(&packed, "pack").await.unwrap();
    let made = Restore { into: into("1.new"), wal_into: Some(into("1.new/logs/wal")), pack: false, ..packed.clone() };
    let unpacked = Restore {
        tool: "tar".to_owned(),
        file: packed.into.clone(),
        sha256: sha256_hex(&fs::read(&packed.into).unwrap()),
        into: into("2.new"),
        wal_into: Some(into("2.new/logs/wal")),
        archive_subdir: Some("./member".to_owned()),
        ..made.clone()
    };
    for (key, one) in [("made", &made), ("unpacked", &unpacked)] {
        restore(one, key).await.unwrap();
        let there = |path: &str| fs::exists(format!("{}/{path}", one.into)).unwrap();
        assert!(there("member/snap/db") && there("logs/wal/0.wal") && !there("member/wal"), "{key}");
    }
    // A disk of its own for the log would stay with the old data until the next boot.
    let mounted = Restore { into: into("3.new"), data_dir: "/dev".to_owned(), ..made };
    let refused = restore(&mounted, "mounted").await.unwrap_err();
    assert!(refused.message.contains("is mounted in /dev, at /dev/"), "{refused}");
}

#[tokio::test]
async fn a_restore_replaces_only_the_wal_directory_of_its_own_earlier_attempt() {
    let world = World::new();
    let (into, wal) = (world.path("data.etcdops-1.new"), world.path("wal.etcdops-1.new"));
    let restore = HostOp::Restore(Restore { wal_into: Some(wal.clone()), ..restore_into(&world, into.clone()) });
    fs::create_dir(&wal).unwrap();
    write(format!("{wal}/foreign.wal"), "data");
    let refused = world.change(restore.clone(), "foreign").await.unwrap_err();
    assert!(refused.message.contains("no restore of this run created it"), "{refused}");
    assert!(fs::exists(format!("{wal}/foreign.wal")).unwrap());

    fs::remove_dir_all(&wal).unwrap();
    world.change(restore.clone(), "first").await.unwrap();
    // The state after a crash between the renames of the WAL directory and the data directory.
    fs::remove_dir_all(&into).unwrap();
    world.change(restore, "second").await.unwrap();
    assert!(fs::exists(format!("{into}/member/snap/db")).unwrap() && fs::exists(format!("{wal}/0.wal")).unwrap());
}
