//! The cold copy of a stopped member.

use std::fs;

use super::*;
use crate::base::clock;
use crate::op;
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
