//! Archives and directories that somebody else has made.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};

use tar::{EntryType, Header};

use super::links::runs_as_root;
use super::*;
use crate::base::hash::sha256_hex;
use crate::base::quote::quote;
use crate::etcd_files::archive::encode_header;
use crate::op::host::ManualContext;
use crate::transport::host::frame::Frame;
use crate::transport::process;

/// Accounts that do not exist on this machine.
const ETCD: u32 = 54_321;
const OTHER_UID: u32 = 54_322;

/// A data directory under `v2/` with one entry of every unsafe kind. The links point to `outside`.
fn unsafe_archive(outside: &str) -> Vec<u8> {
    let mut archive: Vec<u8> = Vec::new();
    for (name, kind, content) in [
        ("./v2/member/wal/0.wal", EntryType::Regular, "log"),
        ("v2/member/snap/db", EntryType::Regular, "keys"),
        ("./v2/member/snap/db", EntryType::Regular, "not verified"),
        ("./v2/member/wal/zz.wal", EntryType::Symlink, ""),
        ("./v2/member/wal/hard.wal", EntryType::Link, ""),
        ("./v2/member/wal/pipe.wal", EntryType::Fifo, ""),
        ("./v2/member/snap/device", EntryType::Char, ""),
        ("./v2/member/snap/../../../escaped", EntryType::Regular, "x"),
    ] {
        let mut header = Header::from_byte_slice(&encode_header(name, Some(content.len() as u64), 7).unwrap()).clone();
        header.set_entry_type(kind);
        header.set_mode(0o6777);
        header.set_uid(OTHER_UID.into());
        if matches!(kind, EntryType::Symlink | EntryType::Link) {
            header.set_link_name(outside).unwrap();
        }
        header.set_cksum();
        archive.extend(header.as_bytes());
        archive.extend(content.as_bytes());
        archive.resize(archive.len().next_multiple_of(512), 0);
    }
    [archive, vec![0; 1024]].concat()
}

/// Earlier versions accepted such archives into the backup store, so the host must not rely on that check.
#[tokio::test]
async fn an_archive_creates_only_private_regular_files() {
    let world = World::new();
    let (file, outside) = (world.path("backup.tar"), world.path("outside"));
    let archive = unsafe_archive(&outside);
    write(&file, &archive);
    let restore = |into: &str| Restore {
        tool: "tar".to_owned(),
        file: file.clone(),
        sha256: sha256_hex(&archive),
        archive_subdir: Some("./v2/member".to_owned()),
        ..restore_into(&world, world.path(into))
    };
    world.change(restore("run.etcdops-1.new").into(), "unpack").await.unwrap();
    let prompt = ManualContext { host: &Host::named("h"), fence: "", service: None };
    let manual = HostOp::from(restore("manual")).manual_commands(&prompt).unwrap();
    let ended = process::run(&["sh", "-ec", &manual[..2].join("\n")], &[], TIMEOUT).await.unwrap();
    assert_eq!(ended.code, Some(0), "{}", ended.stderr);

    for into in ["run.etcdops-1.new", "manual"].map(|name| world.path(name)) {
        let argv = ["find", &into, "!", "-type", "d", "-printf", "%P %y %m %n\n"];
        let listed = process::run(&argv, &[], TIMEOUT).await.unwrap().stdout;
        let mut files: Vec<&str> = listed.lines().collect();
        files.sort_unstable();
        assert_eq!(files, ["member/snap/db f 600 1", "member/wal/0.wal f 600 1"]);
        assert_eq!(fs::read_to_string(format!("{into}/member/snap/db")).unwrap(), "keys");
        assert_ne!(fs::metadata(format!("{into}/member/snap/db")).unwrap().uid(), OTHER_UID);
    }
    assert!(!fs::exists(&outside).unwrap() && !fs::exists(world.path("escaped")).unwrap());
}

/// Creates a data directory that belongs to `owner`.
fn data_directory(world: &World, name: &str, owner: u32) -> String {
    let path = world.path(name);
    fs::create_dir_all(format!("{path}/member/snap")).unwrap();
    write(format!("{path}/member/snap/db"), "keys");
    for part in ["", "/member", "/member/snap", "/member/snap/db"] {
        chown(format!("{path}{part}"), Some(owner), None).unwrap();
    }
    path
}

/// The records of a search for old data, limited to this test's directory, with paths relative to it.
async fn search(world: &World, user: &str, key: &str) -> Vec<String> {
    let [data, log] = ["lib/etcd/data", "lib/etcd/wal"].map(|name| quote(&world.path(name)));
    let functions = join_fragments(&[Fragment::Common, Fragment::Owner, Fragment::ReadDataDir]);
    let script = format!("{functions}data={data} log={log} user={user}\nop_old_data\necho end N 0");
    let ended = process::run(&["sh", "-c", &script], &[], TIMEOUT).await.unwrap();
    let records = Frame::parse(ended.stdout.as_bytes(), "N").unwrap().all_texts(key);
    let relative = |record: &String| Some(record.split_once(&world.path("lib/"))?.1.trim_end().to_owned());
    let found: std::collections::BTreeSet<String> = records.iter().filter_map(relative).collect();
    found.into_iter().collect()
}

#[tokio::test]
async fn old_data_counts_only_if_root_or_etcds_account_owns_it() {
    if !runs_as_root().await {
        return;
    }
    let world = World::new();
    for (name, owner) in
        [("etcd/of-root", 0), ("etcd/of-etcd", ETCD), ("etcd/planted", OTHER_UID), ("home/below", ETCD)]
    {
        data_directory(&world, &format!("lib/{name}"), owner);
    }
    let mixed = data_directory(&world, "lib/etcd/mixed", ETCD);
    chown(format!("{mixed}/member/snap/db"), Some(OTHER_UID), None).unwrap();
    chown(world.path("lib/home"), Some(OTHER_UID), None).unwrap();
    for (name, owner) in [("wal.old", ETCD), ("wal.planted", OTHER_UID)] {
        fs::create_dir(world.path(&format!("lib/etcd/{name}"))).unwrap();
        let segment = world.path(&format!("lib/etcd/{name}/0.wal"));
        write(&segment, "log");
        chown(&segment, Some(owner), None).unwrap();
    }
    let user = ETCD.to_string();
    assert_eq!(search(&world, &user, "old").await, ["etcd/of-etcd", "etcd/of-root"]);
    assert_eq!(search(&world, &user, "old_log").await, ["etcd/wal.old"]);
    assert_eq!(search(&world, &user, "foreign").await, ["etcd/mixed", "etcd/planted", "etcd/wal.planted"]);
    assert_eq!(search(&world, &user, "foreign_parent").await, ["home/below"]);

    // Without a user in the unit, the owner of the data directory is etcd's account.
    assert_eq!(search(&world, "", "old").await, ["etcd/of-root"]);
    fs::create_dir(world.path("lib/etcd/data")).unwrap();
    chown(world.path("lib/etcd/data"), Some(ETCD), None).unwrap();
    assert_eq!(search(&world, "", "old").await, ["etcd/of-etcd", "etcd/of-root"]);
}

#[tokio::test]
async fn a_directory_of_another_user_is_neither_offered_nor_cleaned() {
    if !runs_as_root().await {
        return;
    }
    let world = World::new();
    let data = data_directory(&world, "lib/etcd/data", ETCD);
    let own = data_directory(&world, "lib/etcd/data.etcdops-2026-11-20-1304-k3f9.old", ETCD);
    let planted = data_directory(&world, "lib/etcd/data.etcdops-2026-11-21-1304-k3f9.old", OTHER_UID);
    for run in ["2026-11-20-1304-k3f9", "2026-11-21-1304-k3f9"] {
        fs::create_dir_all(world.path(&format!("state/{run}"))).unwrap();
    }
    write(world.path("argv"), format!("etcd\n--data-dir={data}\n"));

    let HostResponse::OldDataDirs(state) =
        world.ask(op::ListOldDataDirs { read_contents: false }.into()).await.unwrap()
    else {
        panic!("unexpected answer");
    };
    assert_eq!(state.entries.iter().map(|data_dir| &data_dir.path).collect::<Vec<_>>(), [&own]);
    world.ask(op::RemoveOldDataDirs { paths: vec![planted.clone()] }.into()).await.unwrap();
    assert!(fs::exists(&planted).unwrap());

    let HostResponse::DataDir(data_dir) = world.ask(op::ReadDataDir.into()).await.unwrap() else {
        panic!("unexpected answer");
    };
    let note = format!("Ignored {planted}: it contains data owned by UID {OTHER_UID}, not by root or etcd's account.");
    assert!(data_dir.notes.contains(&note), "{:?}", data_dir.notes);
}
