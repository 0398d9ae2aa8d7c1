//! Old data directories are found in every location, and removed only if their run has ended.

use std::fs;

use super::*;
use crate::op;
use crate::op::host::{OldDataDir, OldDataDirList};

const RUN: &str = "2026-11-20-1304-k3f9";

async fn list_old_data_dirs(world: &World) -> OldDataDirList {
    match world.ask(op::ListOldDataDirs { read_contents: true }.into()).await.unwrap() {
        HostResponse::OldDataDirs(state) => state,
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn only_named_data_dirs_are_removed() {
    let world = World::new();
    let (data, log) = (world.path("data"), world.path("log"));
    let old = format!("{data}.etcdops-{RUN}.old");
    let old_log = format!("{log}.etcdops-{RUN}.old");
    let sent = world.path(&format!("state/{RUN}/files/b.db"));
    for dir in [&data, &old_log, &format!("{old}/member/snap"), &world.path(&format!("state/{RUN}/files"))] {
        fs::create_dir_all(dir).unwrap();
    }
    write(format!("{old}/member/snap/db"), "no database");
    write(&sent, "backup");
    write(world.path("data.mine"), "not etcdops'");
    let binary = world.path(&format!("state/{RUN}/files/etcd-3.5.35"));
    let replaced = world.path(&format!("state/{RUN}/programs-before-3.5.35"));
    write(&binary, b"\x7fELF\x02\x01\x01\0\0");
    fs::create_dir_all(&replaced).unwrap();
    write(format!("{replaced}/etcd"), "program");
    write(world.path("argv"), format!("etcd\n--data-dir={data}\n--wal-dir={log}\n"));
    // Old data that another host has sent.
    let archive = world.path(&format!("c-etcd-2-{RUN}.tar"));
    write(&archive, "archive");
    fs::create_dir_all(world.path("state/archives")).unwrap();
    write(world.path("state/archives/1"), format!("{archive}\n"));
    write(world.path("state/archives/2"), "/nowhere/gone.tar\n");
    let found = list_old_data_dirs(&world).await;
    let paths: Vec<&str> = found.entries.iter().map(|data_dir| data_dir.path.as_str()).collect();
    assert_eq!(paths, [&old, &old_log, &sent, &binary, &replaced, &archive]);
    let binaries: Vec<bool> = found.entries.iter().map(|data_dir| data_dir.is_binary).collect();
    assert_eq!(binaries, [false, false, false, true, true, false]);
    let of_run = |data_dir: &OldDataDir| data_dir.run.as_deref() == Some(RUN) && !data_dir.in_use && data_dir.size > 0;
    assert!(found.entries.iter().all(of_run), "{found:?}");
    assert!(found.entries.iter().all(|data_dir| !data_dir.is_superseded));
    write(world.path(&format!("state/{RUN}/journal")), r#"{"plan":{"runbook":"recover-put-back","title":""}}"#);
    assert!(list_old_data_dirs(&world).await.entries.iter().all(|data_dir| data_dir.is_superseded));
    assert!(found.entries[0].contents.as_ref().is_some_and(|held| !held.is_intact()));
    assert_eq!(found.entries[2].backup, Some(crate::base::hash::sha256_hex(b"backup")));

    let remove =
        |paths: &[&String]| op::RemoveOldDataDirs { paths: paths.iter().map(|path| (*path).clone()).collect() };
    world.ask(write_marker(&marker(RUN), false)).await.unwrap();
    assert!(list_old_data_dirs(&world).await.entries.iter().all(|data_dir| data_dir.in_use));
    let refused = world.ask(remove(&[&old]).into()).await.unwrap_err();
    assert!(refused.message.contains("is not over"), "{refused}");
    fs::remove_file(world.path("state/c.run")).unwrap();

    let open = fs::File::open(format!("{old}/member/snap/db")).unwrap();
    let refused = world.ask(remove(&[&old]).into()).await.unwrap_err();
    assert!(refused.message.contains(&format!("has {old} open")), "{refused}");
    drop(open);
    world.ask(remove(&[&old, &data, &world.path("data.mine")]).into()).await.unwrap();
    assert!(!fs::exists(&old).unwrap() && fs::exists(&data).unwrap() && fs::exists(world.path("data.mine")).unwrap());
    assert_eq!(list_old_data_dirs(&world).await.entries.len(), 5);
    world.ask(remove(&[&binary, &replaced]).into()).await.unwrap();
    assert!(!fs::exists(&binary).unwrap() && !fs::exists(&replaced).unwrap());
    world.ask(remove(&[&archive]).into()).await.unwrap();
    assert!(!fs::exists(&archive).unwrap() && !fs::exists(world.path("state/archives/1")).unwrap());
}

#[tokio::test]
async fn similarly_named_directory_is_kept() {
    let world = World::new();
    let data = world.path("data");
    let paths = vec![format!("{data}.etcdops-manual.old"), format!("{data}.etcdops-{RUN}.old")];
    for directory in paths.iter().chain([&data, &world.path("state")]) {
        fs::create_dir_all(directory).unwrap();
    }
    write(world.path("argv"), format!("etcd\n--data-dir={data}\n"));
    assert!(list_old_data_dirs(&world).await.entries.is_empty());
    world.ask(op::RemoveOldDataDirs { paths: paths.clone() }.into()).await.unwrap();
    assert!(paths.iter().all(|path| fs::exists(path).unwrap()));
}
