//! Old data directories are found in every location, and removed only if their run has ended.

use std::fs;

use super::*;
use crate::op;
use crate::op::host::old_data_dirs::LeavingData;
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

/// Data and WAL that a run has moved aside. The data is not etcd's, and has a name that is otherwise left out.
fn make_old_data(world: &World) -> LeavingData {
    let (data, log) = (world.path("data"), world.path("log"));
    let (old, old_log) = (format!("{data}.etcdops-{RUN}.old"), format!("{log}.etcdops-{RUN}.old"));
    for dir in [&data, &format!("{old}/lost+found"), &old_log, &world.path(&format!("state/{RUN}"))] {
        fs::create_dir_all(dir).unwrap();
    }
    write(format!("{old}/lost+found/1"), "fragment");
    write(format!("{old_log}/0.wal"), "entries");
    write(world.path("argv"), format!("etcd\n--data-dir={data}\n--wal-dir={log}\n"));
    LeavingData { host: "h".to_owned(), path: old, wal_dir: Some(old_log), run: None }
}

#[tokio::test]
async fn any_old_directory_is_downloaded_and_deleted_only_if_unchanged() {
    let world = World::new();
    let data = make_old_data(&world);

    let mut archive = Vec::new();
    let sha256 = world.hosts.download_old_data(&data, &mut archive, &NoProgress).await.unwrap();
    assert_eq!(sha256, Some(crate::base::hash::sha256_hex(&archive)));
    let files = crate::etcd_files::archive::list_contiguous_files(archive.as_slice()).unwrap();
    assert_eq!(files.iter().map(|file| &file.path).collect::<Vec<_>>(), ["lost+found/1", "member/wal/0.wal"]);

    write(format!("{}/new", data.path), "written since");
    for digest in [sha256.as_deref(), None] {
        let refused = world.hosts.delete_downloaded_data(&data, digest).await.unwrap_err();
        assert!(refused.message.contains("differs from its backup"), "{refused}");
    }
    assert_eq!(list_old_data_dirs(&world).await.entries.len(), 2);

    let sha256 = world.hosts.download_old_data(&data, Vec::new(), &NoProgress).await.unwrap();
    world.hosts.delete_downloaded_data(&data, sha256.as_deref()).await.unwrap();
    assert!(list_old_data_dirs(&world).await.entries.is_empty());

    let current = LeavingData { path: world.path("data"), wal_dir: None, ..data };
    world.hosts.delete_downloaded_data(&current, None).await.unwrap_err();
    assert!(fs::exists(&current.path).unwrap());
}

#[tokio::test]
async fn old_data_moves_during_a_run_that_does_not_need_it() {
    const LATER: &str = "2026-11-21-0900-a1b2";
    let world = World::new();
    let data = make_old_data(&world);
    let put_back = format!(r#"{{"origin":{{"kind":"built-in"}},"new":"{}"}}"#, data.path);

    for (run, journal, is_needed) in [
        (RUN, put_back.as_str(), false),
        (RUN, r#"{"origin":{"kind":"custom"}}"#, true),
        (LATER, "{}", false),
        (LATER, put_back.as_str(), true),
    ] {
        fs::create_dir_all(world.path(&format!("state/{run}"))).unwrap();
        write(world.path(&format!("state/{run}/journal")), journal);
        write(world.path("state/c.run"), marker(run).to_json().unwrap());

        assert_eq!(list_old_data_dirs(&world).await.entries[0].is_needed, is_needed, "{run} {journal}");
        let download = world.hosts.download_old_data(&data, Vec::new(), &NoProgress).await;
        assert_eq!(download.is_err(), is_needed, "{download:?}");
    }
}
