//! Retention keeps the backup of an interrupted restore.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use super::*;

/// Kills a restore in its first call, and returns the ID of its run.
fn interrupt_restore(play: &Play, backup: &str) -> String {
    let words = ["recover", "--from-backup", backup, "--yes", "-o", "json"];
    let mut child = play.0.command().args(words).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let has_started = lines.any(|line| line.unwrap().contains("call-started"));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(has_started);
    let listed = play.json(&["runs", "list"]);
    let unfinished = listed["runs"].as_array().unwrap().iter().find(|run| run["state"] != "done");
    unfinished.unwrap()["id"].as_str().unwrap().to_owned()
}

#[test]
fn the_backup_stays_until_the_restore_is_done() {
    let play = Play::up();
    play.0.write("etcdops.yaml", &play.inventory_with("store: library, keep: {last: 1}"));
    play.control(&["put", "key", "before"]);
    let needed = play.backup_with("etcdops.yaml");
    play.control(&["del", "key"]);
    let run = interrupt_restore(&play, &needed);

    let (_, newest) = (play.backup_with("etcdops.yaml"), play.backup_with("etcdops.yaml"));
    assert_eq!(play.backups(), [newest, needed.clone()]);
    let _ = play.run(&["backups", "prune", "--yes"]).code(0);
    let _ = play.run(&["backups", "remove", &needed, "--yes"]).code(3).stderr_contains(&[&run]);
    let _ = play.run(&["resume", &run, "--yes"]).code(0);
    assert!(play.control(&["get", "key"]).contains("before"));
    play.backup_with("etcdops.yaml");
    assert!(!play.backups().contains(&needed));
}

#[test]
fn a_timer_with_another_store_keeps_the_copy_until_the_restore_is_abandoned() {
    let (play, storage) = (Play::up(), Storage::start());
    let copies = play.copies_in(&storage);
    for (file, store) in [("etcdops.yaml", "library"), ("timer.yaml", "timer")] {
        play.0.write(file, &play.inventory_with(&format!("store: {store}, keep: {{last: 1}}, {copies}")));
    }
    let needed = play.backup_with("etcdops.yaml");
    let run = interrupt_restore(&play, &needed);
    play.backup_with("timer.yaml");
    let _ = play.run(&["backups", "sync", "--yes"]).code(0);
    assert!(storage.copies("playground").join(&needed).exists());

    // The copy can still replace the pinned backup.
    play.0.write(&format!("library/playground/{needed}/snapshot.db.zst.age"), "corrupt");
    let _ = play.run(&["backups", "fetch", &needed]).code(0);

    let _ = play.run(&["runs", "abandon", &run, "--yes"]).code(0);
    let newest = play.backup_with("etcdops.yaml");
    assert_eq!(crate::support::s3::entries(&storage.copies("playground")), play.backups());
    assert_eq!(play.backups(), [newest]);
}
