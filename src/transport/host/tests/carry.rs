//! Data that one host makes for another: packed there, copied, unpacked here, and removed.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::base::hash::sha256_hex;
use crate::op;

pub(super) fn carry(file: &str, path: &str, sha256: &str) -> HostOp {
    op::RelayFile { from: "other".to_owned(), file: file.to_owned(), path: path.to_owned(), sha256: sha256.to_owned() }
        .into()
}

fn mode(path: &str) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

#[tokio::test]
async fn a_file_from_another_host_arrives_completely_or_not_at_all() {
    let world = World::new();
    let (file, path) = (world.path("there/a 'b' $(c)"), world.path("here/x"));
    fs::create_dir(world.path("there")).unwrap();
    let content: Vec<u8> = (0..20_000_003_u32).map(|place| (place % 251) as u8).collect();
    write(&file, &content);
    let sha256 = sha256_hex(&content);

    let wrong = world.change(carry(&file, &path, &sha256_hex(b"x")), "wrong").await.unwrap_err();
    assert_eq!(wrong.fault, Fault::Refused);
    assert!(wrong.message.contains("the file that arrived has SHA-256"), "{wrong}");
    assert_eq!(world.stat(&path).await.kind, None);
    let missing = world.change(carry(&world.path("none"), &path, &sha256), "missing").await.unwrap_err();
    assert_eq!((missing.fault, missing.target.as_str()), (Fault::Missing, "other"));

    // The kernel gives this file a size, and refuses every read.
    let closed = world.change(carry("/sys/class/net/lo/speed", &path, &sha256), "closed").await.unwrap_err();
    assert!(closed.message.contains("Invalid argument"), "{closed}");

    for _ in 0..2 {
        // The second call finds the change done under its tag, and reads no file.
        assert_eq!(world.change(carry(&file, &path, &sha256), "right").await.unwrap(), HostResponse::Done);
        assert!(fs::read(&path).unwrap() == content);
        assert_eq!(mode(&path), 0o600);
        let _ = fs::remove_file(&file);
    }
    assert!(!std::path::Path::new(&format!("{path}.etcdops-part")).exists());
}

/// A receiver that outlives its transfer would overwrite the partial file of the next attempt.
#[tokio::test]
async fn the_receiver_has_cleaned_up_when_a_failure_of_the_source_is_reported() {
    let world = World::new();
    let (path, sha256) = (world.path("state/x"), sha256_hex(b"x"));
    let part = format!("{path}.etcdops-part");
    fs::create_dir(world.path("state")).unwrap();

    // Both files report 4096 bytes. The first is unreadable, and the second is shorter.
    for source in ["/sys/class/net/lo/speed", "/sys/devices/system/cpu/online"] {
        write(&part, "left by an earlier attempt");
        let error = world.change(carry(source, &path, &sha256), "broken").await.unwrap_err();
        assert_eq!(error.target, "other", "{error}");
        assert!(!Path::new(&part).exists(), "a partial copy of {source} remains");
        assert!(!Path::new(&path).exists(), "{source}");
    }
}

#[tokio::test]
async fn a_missing_source_leaves_the_destination_untouched() {
    let world = World::new();
    let path = world.path("here/x");
    let error = world.change(carry(&world.path("none"), &path, &sha256_hex(b"x")), "missing").await.unwrap_err();
    assert_eq!((error.fault, error.target.as_str()), (Fault::Missing, "other"));
    assert_eq!(world.stat(&world.path("here")).await.kind, None);
}

#[tokio::test]
async fn a_data_directory_is_packed_there_and_unpacked_here() {
    let world = World::new();
    let own = |name: &str| format!("{}/{name}", world.path("state/2026-11-20-1304-k3f9/files"));
    fs::create_dir_all(own("")).unwrap();

    let archive = own("h.etcdops-data.tar");
    let packed = Restore {
        name: "it's".to_owned(),
        initial_cluster: "it's=http://h:2380".to_owned(),
        pack: true,
        ..restore_into(&world, archive.clone())
    };
    let restore = |restore: &Restore| HostOp::Restore(restore.clone());
    // The remains of an earlier attempt do no harm.
    fs::create_dir(format!("{archive}.etcdops-part")).unwrap();
    for key in ["pack", "again"] {
        world.change(restore(&packed), key).await.unwrap();
    }
    assert_eq!(mode(&archive), 0o600);
    let size = fs::metadata(&archive).unwrap().len();
    assert!(size < 1_000_000, "room that is set aside is not packed: {size}");
    let left = fs::read_dir(own("")).unwrap().map(|entry| entry.unwrap().path());
    let left: Vec<_> = left.filter(|path| path.extension().is_some_and(|end| end == "etcdops-part")).collect();
    assert!(left.is_empty(), "scratch is left: {left:?}");

    let (into, log) = (world.path("data.etcdops-1.new"), world.path("log.etcdops-1.new"));
    let unpacked = Restore {
        tool: "tar".to_owned(),
        file: archive.clone(),
        sha256: sha256_hex(&fs::read(&archive).unwrap()),
        into: into.clone(),
        wal_into: Some(log.clone()),
        pack: false,
        archive_subdir: Some("./member".to_owned()),
        ..packed
    };
    world.change(restore(&unpacked), "unpack").await.unwrap();
    assert_eq!(fs::read_to_string(format!("{into}/member/snap/db")).unwrap(), "keys\n");
    assert_eq!(fs::metadata(format!("{log}/0.wal")).unwrap().len(), 4_000_004);
    assert_eq!((mode(&into), mode(&log)), (0o700, 0o700));

    let discard = |path: &str| op::Discard { path: path.to_owned() };
    for (nth, foreign) in [&into, &own("../../../data.etcdops-1.new"), "/etc/hostname"].into_iter().enumerate() {
        let refused = world.change(discard(foreign).into(), &format!("foreign{nth}")).await.unwrap_err();
        assert_eq!(refused.fault, Fault::Refused, "{foreign}");
        assert!(std::path::Path::new(foreign).exists(), "{foreign}");
    }
    world.change(discard(&archive).into(), "discard").await.unwrap();
    assert_eq!(fs::read_dir(own("")).unwrap().count(), 0);
}
