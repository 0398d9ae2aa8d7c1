//! Files that are sent to a host: transfers that break off, and digests of files that have changed since.

use std::fs::{self, File, OpenOptions};
use std::io::Read;
use std::os::unix::fs::{FileExt, symlink};

use rustix::fs::{CWD, FileType, Mode, mknodat};

use super::*;
use crate::base::hash::sha256_hex;
use crate::op;

pub(super) fn put(local: &str, path: &str, sha256: &str) -> HostOp {
    op::PutFile { local: local.to_owned(), path: path.to_owned(), sha256: sha256.to_owned(), mode: None, owner: None }
        .into()
}

#[tokio::test]
async fn what_was_there_before_a_run_is_kept_if_the_run_replaces_it_twice() {
    let world = World::new();
    let (local, path) = (world.path("local"), world.path("there"));
    write(&path, "of the operator");
    for content in ["first", "second"] {
        write(&local, content);
        world.change(put(&local, &path, &sha256_hex(content.as_bytes())), content).await.unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
    }
    let before = fs::read_to_string(format!("{path}.before-2026-11-20-1304-k3f9")).unwrap();
    assert_eq!(before, "of the operator");
}

/// Each upload fails for another reason, and the next one succeeds.
#[tokio::test]
async fn an_upload_that_breaks_off_leaves_nothing_of_that_name_and_the_next_one_succeeds() {
    let world = World::new();
    let (local, path) = (world.path("local"), world.path("state/there"));
    fs::create_dir(world.path("state")).unwrap();
    let part = format!("{path}.etcdops-part");
    let content = [7_u8, 0, 255, 10].repeat(300_000);
    write(&local, &content);
    let sha256 = sha256_hex(&content);
    let never_arrived = async |what: &str| {
        assert_eq!(world.stat(&path).await.kind, None, "{what}");
        let query = op::Detached { tag: tag(what) };
        let begun = world.ask(query.into()).await.unwrap();
        assert_eq!(begun, HostResponse::Detached(DetachedState::Absent), "{what}");
        let _ = fs::remove_file(&part);
    };

    // A file of /sys reports 4096 bytes and returns fewer, like a stream that ends early.
    let short = put("/sys/devices/system/cpu/online", &path, &sha256);
    let error = world.change(short, "short").await.unwrap_err();
    assert_eq!(error.fault, Fault::ConnectionLost, "{error}");
    assert!(error.message.contains("only a part"), "{error}");
    assert!(fs::symlink_metadata(&part).is_err(), "a part takes room");
    never_arrived("short").await;

    symlink("/dev/full", &part).unwrap();
    let error = world.change(put(&local, &path, &sha256), "full").await.unwrap_err();
    assert_eq!(error.fault, Fault::DiskFull, "{error}");
    assert!(fs::symlink_metadata(&part).is_err(), "a part fills the disk");
    never_arrived("full").await;

    // The reader takes some bytes, then the sender gives up.
    mknodat(CWD, part.as_str(), FileType::Fifo, Mode::from_raw_mode(0o600), 0).unwrap();
    let fifo = part.clone();
    let mut some = vec![0; 100_000];
    let reading = tokio::task::spawn_blocking(move || File::open(fifo)?.read_exact(&mut some));
    tokio::select! {
        biased;
        read = reading => read.unwrap().unwrap(),
        sent = world.change(put(&local, &path, &sha256), "cut") => panic!("it is too much for a pipe: {sent:?}"),
    }
    never_arrived("cut").await;

    // The remains of an earlier upload are not mistaken for the file.
    write(&part, &content[..content.len() / 2]);
    let done = world.change(put(&local, &path, &sha256), "whole").await.unwrap();
    assert_eq!(done, HostResponse::Done);
    assert!(fs::read(&path).unwrap() == content, "it is not what was sent");
    assert!(!Path::new(&part).exists());
}

/// From this size on, the digest of a file is stored next to it.
const KEPT: usize = 16 << 20;

#[tokio::test]
async fn a_remembered_digest_is_ignored_when_the_file_has_changed() {
    let world = World::new();
    let (local, path) = (world.path("local"), world.path("state/2026-11-20-1304-k3f9/files/f"));
    let content = vec![5_u8; KEPT];
    write(&local, &content);
    let sha256 = sha256_hex(&content);
    world.change(put(&local, &path, &sha256), "first").await.unwrap();
    let kept = fs::read_to_string(format!("{path}.etcdops-sha256")).unwrap();
    assert!(kept.starts_with(&sha256), "{kept}");
    assert_eq!(world.stat(&path).await.sha256.as_ref(), Some(&sha256));

    // Neither the size nor the time of the last change differs.
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    file.write_all_at(b"x", 1_000_000).unwrap();
    file.set_modified(modified).unwrap();
    drop(file);
    let mut changed = content.clone();
    changed[1_000_000] = b'x';
    assert_eq!(world.stat(&path).await.sha256, Some(sha256_hex(&changed)));

    world.change(put(&local, &path, &sha256), "again").await.unwrap();
    assert!(fs::read(&path).unwrap() == content, "the right one is there again");
    assert_eq!(world.stat(&path).await.sha256.as_ref(), Some(&sha256));
}
