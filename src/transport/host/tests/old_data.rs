//! Old data leaves its host: packed unchanged, complete on the other host or not at all, and deleted only then.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use super::*;
use crate::base::hash::sha256_hex;
use crate::etcd_files::wal::Appendix;
use crate::op;
use crate::op::data_dir::WalEnd;
use crate::op::host::OldDataState;
use crate::transport::process;

/// A world with a stopped member and a separate log.
struct Old {
    world: World,
    data: String,
    log: String,
    kept: String,
}

impl Old {
    fn new() -> Self {
        let world = World::new();
        let (data, log) = (world.path("data"), world.path("-the log"));
        for dir in ["state", "goal", "data/member/snap", "data/keep.etcdops-1.old", "-the log"] {
            fs::create_dir_all(world.path(dir)).unwrap();
        }
        let database: Vec<u8> = (0..5_000_003_u32).map(|place| (place % 251) as u8).collect();
        write(world.path("data/member/snap/db"), &database);
        write(world.path("data/keep.etcdops-1.old/older"), "older");
        write(world.path("data/.hidden 'x' $(y)"), "hidden");
        write(format!("{log}/0.wal"), "log");
        fs::hard_link(world.path("data/.hidden 'x' $(y)"), world.path("data/member/link")).unwrap();
        let kept = world.path("goal/c-h-1.tar");
        Self { world, data, log, kept }
    }

    async fn query_old_data(&self) -> OldDataState {
        let op = op::OldData { data_dir: self.data.clone(), wal_dir: Some(self.log.clone()) };
        match self.world.ask(op.into()).await.unwrap() {
            HostResponse::OldData(state) => state,
            other => panic!("{other:?}"),
        }
    }

    fn fence(&self) {
        write(self.world.path("state/c.fenced"), "");
    }

    async fn send(&self, key: &str) -> Result<HostResponse, CallError> {
        let op = op::SendData {
            data_dir: format!("{}/", self.data),
            wal_dir: Some(self.log.clone()),
            to: "other".to_owned(),
            path: self.kept.clone(),
        };
        self.world.change(op.into(), key).await
    }

    async fn delete(&self, sha256: &str, key: &str) -> Result<HostResponse, CallError> {
        let op = op::DeleteData {
            data_dir: self.data.clone(),
            wal_dir: Some(self.log.clone()),
            archive_host: "other".to_owned(),
            archive_path: self.kept.clone(),
            sha256: sha256.to_owned(),
            size: fs::metadata(&self.kept).unwrap().len(),
        };
        self.world.change(op.into(), key).await
    }

    /// No file is gone.
    fn is_there(&self) {
        for file in ["data/member/snap/db", "data/.hidden 'x' $(y)", "-the log/0.wal"] {
            assert!(Path::new(&self.world.path(file)).exists(), "{file} is gone");
        }
    }

    /// Unpacks the archive as the operator would do it by hand.
    async fn unpacked(&self) -> String {
        let into = self.world.path("unpacked");
        fs::create_dir(&into).unwrap();
        let argv = ["tar", "-C", &into, "-xpf", &self.kept];
        let ended = process::run(&argv, &[], TIMEOUT).await.unwrap();
        assert_eq!((ended.code, ended.stderr.as_str()), (Some(0), ""));
        into
    }
}

#[track_caller]
fn refused(ended: Result<HostResponse, CallError>, expected: &str) {
    let error = ended.expect_err(expected);
    assert!(error.message.contains(expected), "{expected}: {error}");
}

#[tokio::test]
async fn old_data_is_complete_on_the_other_host_before_it_is_deleted() {
    let old = Old::new();
    let state = old.query_old_data().await;
    assert!(state.has_data && state.refusal.is_none(), "{state:?}");
    assert!(state.archive_size > 5_000_003 && state.data_used >= 5_000_000 && state.wal_used > 0, "{state:?}");

    refused(old.send("unfenced").await, "not fenced");
    old.fence();
    let goal = old.world.path("goal");
    fs::rename(&goal, old.world.path("away")).unwrap();
    refused(old.send("nowhere").await, "is not there");
    old.is_there();
    fs::rename(old.world.path("away"), &goal).unwrap();
    let open = fs::File::open(old.world.path("data/member/snap/db")).unwrap();
    refused(old.send("open").await, &format!("has {} open", old.data));
    drop(open);
    assert_eq!(fs::read_dir(&goal).unwrap().count(), 0, "nothing has a name before it is whole");

    assert_eq!(old.send("whole").await.unwrap(), HostResponse::Done);
    let archive = fs::read(&old.kept).unwrap();
    assert_eq!(archive.len() as u64, state.archive_size);
    assert_eq!(fs::metadata(&old.kept).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!Path::new(&format!("{}.etcdops-part", old.kept)).exists());
    let sha256 = sha256_hex(&archive);
    assert_eq!(old.world.stat(&old.kept).await.sha256, Some(sha256.clone()));
    old.is_there();
    refused(old.send("again").await, "already exists");

    // The archive there differs from the one that was sent.
    let mut altered = archive.clone();
    altered[700] ^= 1;
    write(&old.kept, &altered);
    refused(old.delete(&sha256, "altered").await, "is not what was sent any more");
    write(&old.kept, &archive);
    // The directory here has more than was sent.
    write(old.world.path("data/member/more"), "more");
    refused(old.delete(&sha256, "more").await, "is not any more what was sent");
    fs::remove_file(old.world.path("data/member/more")).unwrap();
    old.is_there();
}

#[tokio::test]
async fn a_wal_is_appended_to_only_if_it_is_unused_and_unchanged_and_keeps_its_size() {
    let old = Old::new();
    let (segment, later) = (format!("{}/0.wal", old.log), format!("{}/1.wal", old.log));
    let appendix = Appendix { first: 2, requests: vec![b"request".to_vec()], ..Appendix::default() };
    let append = async |segment: &str, torn: bool, key: &str| {
        let end = WalEnd { segment: segment.to_owned(), offset: 8, torn, ..WalEnd::default() };
        old.world
            .change(op::AppendWal { data_dir: old.data.clone(), end, appendix: appendix.clone() }.into(), key)
            .await
    };
    let preallocated = |mut bytes: Vec<u8>| {
        bytes.resize(1 << 20, 0);
        bytes
    };
    let before = preallocated(vec![1; 4096]);
    write(&segment, &before);

    refused(append(&segment, true, "unfenced").await, "not fenced");
    old.fence();
    let open = fs::File::open(&segment).unwrap();
    refused(append(&segment, true, "open").await, &format!("has {} open", old.log));
    drop(open);
    refused(append(&segment, false, "longer").await, "has changed since it was read");
    symlink(&segment, &later).unwrap();
    refused(append(&segment, true, "rotated").await, "has changed since it was read");
    refused(append(&later, true, "link").await, "is a symbolic link");
    fs::remove_file(&later).unwrap();
    fs::set_permissions(old.world.path("data/member"), fs::Permissions::from_mode(0o777)).unwrap();
    symlink(&old.log, old.world.path("data/member/wal")).unwrap();
    refused(append(&old.world.path("data/member/wal/0.wal"), true, "parent").await, "is not followed");
    assert!(fs::read(&segment).unwrap() == before);

    append(&segment, true, "torn").await.unwrap();
    assert!(fs::read(&segment).unwrap() == preallocated([vec![1; 8], appendix.encode_frames(0)].concat()));
}

#[tokio::test]
async fn deleted_data_can_be_restored_from_the_archive() {
    let old = Old::new();
    old.fence();
    old.send("whole").await.unwrap();
    let sha256 = sha256_hex(&fs::read(&old.kept).unwrap());
    let database = fs::read(old.world.path("data/member/snap/db")).unwrap();
    let fence = old.world.path("state/c.fenced");
    fs::remove_file(&fence).unwrap();
    refused(old.delete(&sha256, "unfenced").await, "not fenced here any more");
    old.is_there();
    old.fence();
    for key in ["delete", "again"] {
        old.delete(&sha256, key).await.unwrap();
        let left: Vec<_> = fs::read_dir(&old.data).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(left, ["keep.etcdops-1.old"], "the directory stays, and so does what is etcdops' own");
        assert_eq!(fs::read_dir(&old.log).unwrap().count(), 0);
    }
    assert!(Path::new(&old.world.path("data/keep.etcdops-1.old/older")).exists());
    assert!(!old.query_old_data().await.has_data);

    let into = old.unpacked().await;
    assert!(fs::read(format!("{into}/member/snap/db")).unwrap() == database);
    assert_eq!(fs::read_to_string(format!("{into}/member/wal/0.wal")).unwrap(), "log");
    assert_eq!(fs::read_to_string(format!("{into}/member/link")).unwrap(), "hidden");
    assert_eq!(crate::etcd_files::archive::check_safe(fs::read(&old.kept).unwrap().as_slice()), Ok(()));
    assert_eq!(fs::read_to_string(format!("{into}/.hidden 'x' $(y)")).unwrap(), "hidden");
}

#[tokio::test]
async fn an_interrupted_deletion_continues() {
    let old = Old::new();
    old.fence();
    old.send("whole").await.unwrap();
    let sha256 = sha256_hex(&fs::read(&old.kept).unwrap());
    // The state after a power cut in the middle: verified, and partly deleted.
    fs::create_dir_all(old.world.path("state/2026-11-20-1304-k3f9")).unwrap();
    write(old.world.path(&format!("state/2026-11-20-1304-k3f9/old-data.{sha256}")), "");
    fs::remove_dir_all(old.world.path("data/member")).unwrap();
    old.delete(&sha256, "on").await.unwrap();
    assert!(!old.query_old_data().await.has_data);
    assert_eq!(fs::read_dir(&old.data).unwrap().count(), 1);
}

#[tokio::test]
async fn a_directory_that_may_not_be_etcds_is_left_alone() {
    let world = World::new();
    for dir in ["real/member", "foreign", "state", "both/member/wal", "log"] {
        fs::create_dir_all(world.path(dir)).unwrap();
    }
    write(world.path("foreign/letter"), "dear");
    write(world.path("both/member/wal/0.wal"), "");
    write(world.path("log/1.wal"), "");
    write(world.path("state/c.fenced"), "");
    symlink(world.path("real"), world.path("link")).unwrap();
    let up = format!("{}/../", world.path("real"));
    for (data_dir, wal_dir, expected) in [
        (world.path("link"), None, "is a symbolic link"),
        (world.path("foreign"), None, "not etcd's"),
        ("/".to_owned(), None, "not a plain path"),
        (up, None, "not a plain path"),
        (world.path("both"), Some(world.path("log")), "one of them is not etcd's"),
        (world.path("real"), Some(world.path("foreign")), "not etcd's"),
    ] {
        let query = op::OldData { data_dir: data_dir.clone(), wal_dir: wal_dir.clone() };
        let HostResponse::OldData(state) = world.ask(query.into()).await.unwrap() else {
            panic!("another answer");
        };
        assert!(state.refusal.as_ref().is_some_and(|reason| reason.contains(expected)), "{expected}: {state:?}");
        let archive_path = world.path("archive");
        write(&archive_path, "");
        let delete = op::DeleteData {
            data_dir,
            wal_dir,
            archive_host: "other".to_owned(),
            archive_path,
            sha256: sha256_hex(b""),
            size: 0,
        };
        refused(world.change(delete.into(), expected).await, expected);
    }
    assert!(Path::new(&world.path("foreign/letter")).exists());
}

#[tokio::test]
async fn data_with_a_link_or_a_setuid_file_is_not_sent() {
    let old = Old::new();
    old.fence();
    let (link, setuid) = (old.world.path("data/member/snap/link"), format!("{}/shell", old.log));
    symlink("/nowhere", &link).unwrap();
    assert!(old.query_old_data().await.refusal.is_some_and(|reason| reason.contains(&link)));
    refused(old.send("link").await, "cannot be archived");
    fs::remove_file(&link).unwrap();
    write(&setuid, "");
    fs::set_permissions(&setuid, fs::Permissions::from_mode(0o4700)).unwrap();
    refused(old.send("setuid").await, &setuid);
    assert_eq!(fs::read_dir(old.world.path("goal")).unwrap().count(), 0);
    old.is_there();
}
