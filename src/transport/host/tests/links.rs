//! Links that etcd's account makes in its own directories never lead root elsewhere.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown, symlink};

use super::*;
use crate::base::hash::sha256_hex;
use crate::op;
use crate::transport::process;

/// An account that does not exist on this machine.
const ETCD: u32 = 54_321;

/// A directory that belongs to etcd's account, and a file of root's that must not change.
struct Planted {
    world: World,
    kept: String,
}

/// Only root can give files to another account. `false`: this process is not root, and the test has passed in a second one, through sudo.
pub(super) async fn runs_as_root() -> bool {
    if rustix::process::geteuid().is_root() {
        return true;
    }
    let binary = std::env::current_exe().unwrap().display().to_string();
    let name = std::thread::current().name().unwrap().to_owned();
    let argv = ["sudo", "-n", &binary, "--exact", &name];
    let ended = process::run(&argv, &[], TIMEOUT).await.unwrap();
    assert!(ended.code == Some(0), "{}{}", ended.stdout, ended.stderr);
    false
}

impl Planted {
    /// `None`: the test has passed in another process.
    async fn new() -> Option<Self> {
        if !runs_as_root().await {
            return None;
        }
        let world = World::new();
        for dir in ["etcd", "etcd/data", "roots"] {
            fs::create_dir(world.path(dir)).unwrap();
        }
        let kept = world.path("roots/kept");
        write(&kept, "root's");
        for dir in ["etcd", "etcd/data"] {
            chown(world.path(dir), Some(ETCD), Some(ETCD)).unwrap();
        }
        Some(Self { world, kept })
    }

    fn path(&self, name: &str) -> String {
        self.world.path(&format!("etcd/{name}"))
    }

    /// Makes links to root's file, under names that etcdops once used.
    fn link(&self, names: &[&str]) {
        for name in names {
            symlink(&self.kept, self.path(name)).unwrap();
        }
    }

    #[track_caller]
    fn untouched(&self) {
        let observed = fs::metadata(&self.kept).unwrap();
        assert_eq!((observed.uid(), observed.mode() & 0o777), (0, 0o644));
        assert_eq!(fs::read_to_string(&self.kept).unwrap(), "root's");
        let dir = fs::metadata(self.world.path("roots")).unwrap();
        assert_eq!((dir.uid(), dir.mode() & 0o777), (0, 0o755));
        assert_eq!(fs::read_dir(self.world.path("roots")).unwrap().count(), 1);
    }

    /// etcd's directory contains only this.
    #[track_caller]
    fn holds(&self, expected: &[&str]) {
        let mut names: Vec<String> = fs::read_dir(self.world.path("etcd"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        assert_eq!(names, expected);
    }
}

fn uid(path: &str) -> u32 {
    fs::symlink_metadata(path).unwrap().uid()
}

#[tokio::test]
async fn a_file_beside_etcds_data_is_written_through_no_link() {
    let Some(planted) = Planted::new().await else { return };
    planted.link(&["conf.etcdops-new", "conf.etcdops-part"]);
    let text = |path: String| op::WriteFile {
        path,
        content: "new".to_owned(),
        mode: None,
        owner: Some(ETCD.to_string()),
        expected: None,
    };
    planted.world.change(text(planted.path("conf")).into(), "write").await.unwrap();
    assert_eq!(fs::read_to_string(planted.path("conf")).unwrap(), "new");
    planted.untouched();

    let local = planted.world.path("local");
    write(&local, "sent");
    let put = |path: String| op::PutFile {
        local: local.clone(),
        path,
        sha256: sha256_hex(b"sent"),
        mode: Some("640".to_owned()),
        owner: Some(ETCD.to_string()),
    };
    fs::remove_file(planted.path("conf")).unwrap();
    for key in ["put", "again"] {
        planted.world.change(put(planted.path("conf")).into(), key).await.unwrap();
        assert_eq!(fs::read_to_string(planted.path("conf")).unwrap(), "sent");
        assert_eq!(uid(&planted.path("conf")), ETCD);
    }
    planted.untouched();
    planted.holds(&["conf", "conf.etcdops-new", "conf.etcdops-part", "data"]);
    // A file's name may be a link, too: it is replaced.
    planted.link(&["linked"]);
    planted.world.change(text(planted.path("linked")).into(), "linked").await.unwrap();
    assert_eq!(fs::read_to_string(planted.path("linked")).unwrap(), "new");
    planted.untouched();

    // A directory that leads to one of root's.
    symlink(planted.world.path("roots"), planted.path("way")).unwrap();
    for (key, op) in [("w", text(planted.path("way/cron")).into()), ("p", put(planted.path("way/cron")).into())] {
        let refused = planted.world.change(op, key).await.unwrap_err();
        assert!(refused.message.contains("etcd/way is a link"), "{refused}");
    }
    planted.untouched();
}

fn restore(planted: &Planted) -> HostOp {
    HostOp::Restore(Restore {
        data_dir: planted.path("data"),
        ..restore_into(&planted.world, planted.path("data.etcdops-1.new"))
    })
}

#[tokio::test]
async fn a_restore_writes_through_no_link_and_gives_etcd_what_it_made() {
    let Some(planted) = Planted::new().await else { return };
    planted.link(&["data.etcdops-1.new.restored", "data.etcdops-1.new.part"]);
    planted.world.change(restore(&planted), "restore").await.unwrap();
    planted.untouched();
    for made in ["data.etcdops-1.new", "data.etcdops-1.new/member/snap/db"] {
        assert_eq!(uid(&planted.path(made)), ETCD, "{made}");
    }
    planted.holds(&["data", "data.etcdops-1.new", "data.etcdops-1.new.part", "data.etcdops-1.new.restored"]);
}

#[tokio::test]
async fn old_verification_file_is_not_trusted() {
    let Some(planted) = Planted::new().await else { return };
    let (made, op) = (planted.path("data.etcdops-1.new"), restore(&planted));
    let HostOp::Restore(wanted) = &op else { unreachable!() };
    fs::create_dir_all(format!("{made}/member")).unwrap();
    write(format!("{made}/member/forged"), "forged");
    let refused = planted.world.change(op.clone(), "unknown").await.unwrap_err();
    assert!(refused.message.contains("no restore of this run made it"), "{refused}");

    write(format!("{made}.restored"), format!("{}\n", wanted.stamp()));
    planted.world.change(op.clone(), "again").await.unwrap();
    assert!(fs::exists(format!("{made}/member/snap/db")).unwrap());
    assert!(fs::exists(format!("{made}.unproved/member/forged")).unwrap());
    assert!(!fs::exists(format!("{made}.restored")).unwrap());
    // It recognizes its own verification file.
    write(format!("{made}/mark"), "");
    planted.world.change(op, "known").await.unwrap();
    assert!(fs::exists(format!("{made}/mark")).unwrap());
}

#[tokio::test]
async fn an_empty_dir_that_stays_is_given_to_etcd_through_no_link() {
    let Some(planted) = Planted::new().await else { return };
    write(planted.world.path("argv"), format!("etcd\n--data-dir={}\n", planted.path("data")));
    symlink(planted.world.path("roots"), planted.path("data.etcdops-empty")).unwrap();
    let aside = op::MoveAside { path: planted.path("data"), to: planted.path("old") };
    let refused = planted.world.change(aside.clone().into(), "planted").await.unwrap_err();
    assert!(refused.message.contains("is a link"), "{refused}");
    planted.untouched();
    planted.holds(&["data", "data.etcdops-empty"]);

    fs::remove_file(planted.path("data.etcdops-empty")).unwrap();
    planted.world.change(aside.into(), "plain").await.unwrap();
    planted.holds(&["data", "old"]);
    assert_eq!(uid(&planted.path("data")), ETCD);
}

#[tokio::test]
async fn no_other_name_of_a_file_gets_its_new_owner() {
    let Some(planted) = Planted::new().await else { return };
    let own =
        |name: &str| op::SetOwner { path: planted.path(name), owner: ETCD.to_string(), mode: Some("666".to_owned()) };
    planted.link(&["link", "data/link"]);
    fs::hard_link(&planted.kept, planted.path("data/name")).unwrap();
    for (name, expected) in [("link", "is a link"), ("data", "has another name")] {
        let refused = planted.world.change(own(name).into(), name).await.unwrap_err();
        assert!(refused.message.contains(expected), "{refused}");
    }
    planted.untouched();
    fs::remove_file(planted.path("data/name")).unwrap();
    planted.world.change(own("data").into(), "whole").await.unwrap();
    assert_eq!(uid(&planted.path("data/link")), ETCD, "a link itself, not what it leads to");
    planted.untouched();
}

/// An administrator may have given the directory of etcd's binaries to etcd's account.
#[tokio::test]
async fn upgrade_does_not_follow_links() {
    let Some(planted) = Planted::new().await else { return };
    let sent = planted.world.path("sent");
    write(&sent, "a newer etcd");
    planted.link(&["new", "bin.etcdops-new", "bin"]);
    let script = [Fragment::Common.text(), Fragment::Files.text(), Fragment::Upgrade.text(), "exchange \"$1\" \"$2\""]
        .join("\n");
    let binary = planted.path("bin");
    let argv = ["bash", "-c", &script, "upgrade", &sent, &binary];
    let ended = process::run(&argv, &[], Duration::from_secs(60)).await.unwrap();
    assert_eq!(ended.code, Some(0), "{}{}", ended.stdout, ended.stderr);
    assert_eq!(fs::read_to_string(&binary).unwrap(), "a newer etcd");
    assert_eq!(uid(&binary), 0);
    planted.untouched();
    planted.holds(&["bin", "bin.etcdops-new", "data", "new"]);
}

/// Replacing one binary can fail for lack of disk space or a directory. etcd and its tools would then have different
/// versions.
#[tokio::test]
async fn upgrade_replaces_all_binaries_or_none() {
    let Some(planted) = Planted::new().await else { return };
    let sent = planted.world.path("sent");
    fs::create_dir(&sent).unwrap();
    for binary in ["etcd-1", "etcdctl-1"] {
        write(format!("{sent}/{binary}"), "newer");
    }
    write(planted.path("etcd"), "older");
    let around = "go_back() { again='etcd still runs'; }; place_of() { printf %s \"$programs/$1\"; }\n\
                  way=programs what=$1 version=1 old=$1/kept programs=$2; mkdir \"$old\"\n\
                  case $3 in none) place_of() { [ \"$1\" = etcd ] || set -- none/x; printf %s \"$programs/$1\"; } ;; esac";
    let script = [Fragment::Common.text(), Fragment::Files.text(), Fragment::Upgrade.text(), around, "install_version"]
        .join("\n");
    let dir = planted.path("");
    let install = async |tools: &str| {
        let argv = ["bash", "-c", &script, "upgrade", &sent, dir.trim_end_matches('/'), tools];
        process::run(&argv, &[], Duration::from_secs(60)).await.unwrap()
    };
    let failed = install("none").await;
    assert_eq!(failed.code, Some(1), "{}{}", failed.stdout, failed.stderr);
    for expected in ["the programs could not be replaced: the folder ", "/none is not there; etcd still runs"] {
        assert!(failed.stdout.contains(expected), "{}", failed.stdout);
    }
    assert_eq!(fs::read_to_string(planted.path("etcd")).unwrap(), "older");
    assert!(!Path::new(&format!("{sent}/kept")).exists(), "what was kept for the way back takes room");
    planted.holds(&["data", "etcd"]);
    let done = install("there").await;
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    assert_eq!(fs::read_to_string(planted.path("etcdctl")).unwrap(), "newer");
    planted.holds(&["data", "etcd", "etcdctl"]);
}
