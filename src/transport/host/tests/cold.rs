//! The cold copy of a stopped member.

use std::fs;
use std::os::unix::fs::symlink;

use super::*;
use crate::base::clock;
use crate::base::frame::Frame;
use crate::base::quote::quote;
use crate::host::service::manager_for_kind;
use crate::op;
use crate::op::host::script::EntryPoint;
use crate::transport::process;

#[tokio::test]
async fn the_timer_that_starts_etcd_again_counts_from_the_end_of_the_copy() {
    let world = World::new();
    write(world.path("argv"), "sleep\n60\n");
    for dir in ["data/member/snap", "data/member/wal"] {
        fs::create_dir_all(world.path(dir)).unwrap();
    }
    write(world.path("data/member/snap/db"), "database");
    write(world.path("data/member/wal/0-0.wal"), "log");
    let stop = op::Stop { disable: false, start_again: Some(Span::seconds(60)) };
    world.ask(stop.into()).await.unwrap();
    let timer = || fs::read_to_string(world.path("state/start-again.pid")).unwrap();
    let armed = timer();
    let op =
        op::ArchiveDataDir { data_dir: world.path("data"), wal_dir: None, to: world.path("state/copy.tar"), v2: None };
    world.change(op.into(), "1").await.unwrap();
    assert_ne!(timer(), armed, "it begins again");
    let last = op::Stop { disable: false, start_again: None };
    world.ask(last.into()).await.unwrap();
}

#[tokio::test]
async fn a_cold_copy_has_only_the_members_files_and_its_log_once() {
    for log in ["data/member/wal", "data/log", "the log"] {
        let world = World::new();
        for dir in ["state", "data/member/snap", "data/nightly", log] {
            fs::create_dir_all(world.path(dir)).unwrap();
        }
        write(world.path("data/nightly/snapshot.db"), "as large as the database");
        write(world.path("data/member/snap/db"), "database");
        write(world.path(&format!("{log}/0-0.wal")), "log");
        write(world.path(&format!("{log}/1.tmp")), [0; 4096]);
        let to = world.path("state/copy.tar");
        let op = op::ArchiveDataDir {
            data_dir: world.path("data"),
            wal_dir: (log != "data/member/wal").then(|| world.path(log)),
            to: to.clone(),
            v2: None,
        };
        let before = clock::now().as_second();
        world.change(op.into(), "1").await.unwrap();
        assert!(world.stat(&to).await.modified >= Some(before), "it has the time at which it was made");
        let listed = process::run(&["tar", "-tf", &to], &[], TIMEOUT).await.unwrap();
        let mut files: Vec<String> =
            listed.stdout.lines().filter(|name| !name.ends_with('/')).map(str::to_owned).collect();
        files.sort();
        assert_eq!(files, ["./member/snap/db", "./member/wal/0-0.wal"], "{log}");
    }
}

#[tokio::test]
async fn a_cold_copy_is_refused_if_the_service_manager_does_not_respond() {
    for kind in [ServiceKind::Systemd, ServiceKind::StandaloneContainer, ServiceKind::K3s] {
        let world = World::new();
        for dir in ["bin", "data/member/snap", "data/member/wal"] {
            fs::create_dir_all(world.path(dir)).unwrap();
        }
        for binary in ["docker", "podman", "systemctl"] {
            symlink("/bin/false", world.path(&format!("bin/{binary}"))).unwrap();
        }

        let script = format!(
            "cd {} && PATH=$PWD/bin:$PATH root=$PWD/state data=$PWD/data to=$PWD/state/copy.tar unit=etcd\n({}{})\necho end N 0",
            quote(&world.path("")),
            Fragment::Common.text(),
            EntryPoint::ArchiveDataDir.assemble(manager_for_kind(kind)),
        );
        let output = process::run(&["sh", "-c", &script], &[], TIMEOUT).await.unwrap();

        let message = Frame::parse(output.stdout.as_bytes(), "N").unwrap().text("message").unwrap_or_default();
        assert!(message.starts_with("cannot verify that etcd is stopped"), "{kind:?}: {message}");
        assert!(!Path::new(&world.path("state")).exists(), "{kind:?}");
    }
}
