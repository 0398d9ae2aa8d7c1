//! After a recovery: an abandoned one, another one after a second loss, the same command repeated.

use std::fs;

use super::{MEMBERS, PLAN, Play};
use crate::support::terminal::{MENU, TYPE_NAME};
use crate::support::wait_until;

/// Stops and fences all members, and copies one. `recover` does not take it over, because it also runs a script.
const BROKEN_OFF: &str = "\
title: Bring the playground back from somewhere
steps:
  - {id: stop, hosts: \"${{ inventory.hosts }}\", risk: destroy, allow: [quorum_loss], do: {service.stop: {fence: true}}}
  - {id: copy, hosts: etcd-1, do: {backup.copy: {}}}
  - {id: script, hosts: etcd-1, do: {host.run: {argv: [uname], repeatable: true}}}
  - {id: never, do: {wait: {}}, expect: [{command: {on: etcd-1, argv: [test, -e, /nonexistent]}}], within: 1s}
";

fn keys(play: &Play) -> String {
    play.control(&["get", "--prefix", "--keys-only", ""]).split_whitespace().collect::<Vec<_>>().join(" ")
}

pub(super) fn wiped(play: &Play, hosts: &[&str]) {
    for host in hosts {
        fs::remove_dir_all(play.dir(host).join("data")).unwrap();
    }
}

/// All data is intact: there must be a way back without loss, and each of its steps must be shown.
#[test]
fn abandoned_recovery_leaves_an_option_without_data_loss() {
    let play = Play::up();
    play.control(&["put", "early", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    play.control(&["put", "late", "2"]);
    let book = play.0.write("broken-off.yaml", BROKEN_OFF);
    let _ = play.run(&["run", book.to_str().unwrap(), "--yes"]).code(1);
    let run = play.json(&["runs", "list"])["runs"][0]["id"].as_str().unwrap().to_owned();

    let told = play.run(&["recover", "-v"]).code(3);
    let message = told.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in ["unfinished run {}", "etcdops resume {}", "etcdops runs abandon {}"] {
        assert!(message.contains(&words.replace("{}", &run)), "{words}: {message}");
    }
    assert!(told.stdout.contains("loses: nothing\n") && !told.stdout.contains("(recommended)"), "{}", told.stdout);
    let _ = play.run(&["runs", "abandon", &run, "--yes"]).code(0).stderr_contains(&[
        "stopped and fenced on etcd-1, etcd-2, etcd-3",
        "etcdops recover --start",
        "etcd-1 still has",
    ]);
    let _ = play.run(&["start", "etcd-1", "--yes"]).code(3);
    let shown = play.answering("recover", &[(MENU, ""), (PLAN, "y")], 0);
    assert!(shown.contains("An unfinished recovery fenced etcd-1, etcd-2 and etcd-3"), "{shown}");
    assert_eq!((keys(&play).as_str(), play.run(&["health"]).code), ("early late", 0));
}

/// Changes something, and waits in vain.
const IN_VAIN: &str = "\
title: Wait for what never comes
steps:
  - {id: change, hosts: etcd-1, do: {host.run: {argv: [uname], repeatable: true}}}
  - {id: never, do: {wait: {}}, expect: [{command: {on: etcd-1, argv: [test, -e, /nonexistent]}}], within: 1s}
";

/// Its plan knows the old cluster, and would take the new one for an accident.
#[test]
fn failed_run_from_before_a_recovery_cannot_be_resumed() {
    let play = Play::up();
    play.control(&["put", "kept", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    let book = play.0.write("in-vain.yaml", IN_VAIN);
    let _ = play.run(&["run", book.to_str().unwrap(), "--yes"]).code(1);
    let run = play.json(&["runs", "list"])["runs"][0]["id"].as_str().unwrap().to_owned();
    let _ = play.run(&["recover", "--from-backup", &play.backups()[0], "--yes"]).code(0);
    let refused = |words: &[&str], code: i32, parts: &[&str]| {
        let told = play.run(words).code(code);
        let message = told.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        for part in parts {
            assert!(message.contains(part), "{part}: {message}");
        }
    };
    refused(&["resume", "--yes"], 2, &[&format!("skipping run {run}"), "no run to resume"]);
    let abandon = format!("etcdops runs abandon {run}");
    refused(&["resume", &run, "--yes"], 3, &["has been recovered since", &abandon]);
}

/// Two losses in one night, and no backup in between: the one from before is still there, and is shown.
#[test]
fn a_second_loss_finds_the_backup_from_before_the_first_one() {
    let play = Play::up();
    play.control(&["put", "kept", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    let backup = play.backups().remove(0);
    for time in 0..3 {
        if time == 2 {
            // Another machine has the backup store, but no record of the earlier cluster IDs.
            fs::rename(play.0.dir("state").join("etcdops/clusters"), play.0.work().join("records")).unwrap();
            assert!(!play.json(&["health"]).to_string().contains("backup-missing"));
        }
        play.crash();
        wiped(&play, &MEMBERS);
        let told = play.run(&["recover"]).code(3).stdout;
        assert!(told.contains(&format!("etcdops recover --from-backup {backup}")), "{time}: {told}");
        assert!(!told.contains("--accept backup") && !told.contains("another cluster"), "{time}: {told}");
        let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
        assert_eq!((keys(&play).as_str(), play.run(&["health"]).code), ("kept", 0));
    }
}

#[test]
fn the_newest_backup_is_restored_after_the_cluster_was_rebuilt_under_its_name() {
    let play = Play::up();
    play.control(&["put", "old", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    // The record stays that of a cluster with another ID.
    let path = play.0.dir("state").join("etcdops/clusters/playground.json");
    let mut record: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    record["cluster_id"] = "f00d".into();
    etcdops::base::files::replace(&path, record.to_string().as_bytes()).unwrap();
    play.control(&["put", "new", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    play.crash();
    wiped(&play, &MEMBERS);
    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert_eq!((keys(&play).as_str(), play.run(&["health"]).code), ("new old", 0));
}

/// The file has no cluster ID, and its member IDs are those from before the first restore.
#[test]
fn a_second_restore_of_a_file_shows_what_was_written_since_the_first() {
    let play = Play::up();
    play.control(&["put", "kept", "1"]);
    let file = play.0.work().join("by-hand.db").to_string_lossy().into_owned();
    play.control(&["snapshot", "save", &file]);
    let _ = play.run(&["recover", "--from-backup", &file, "--yes"]).code(0);
    play.control(&["put", "since", "2"]);
    let runs = play.runs();
    let shown = ["all writes since the backup", "not a terminal"];
    let _ = play.run(&["recover", "--from-backup", &file]).code(3).stderr_contains(&shown);
    assert_eq!((play.runs(), keys(&play).as_str()), (runs, "kept since"));
}

#[test]
fn the_menu_leads_to_the_plan_of_the_chosen_option() {
    let play = Play::up();
    play.control(&["put", "kept", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    play.crash();
    wiped(&play, &MEMBERS[1..]);
    let shown = play.answering("recover", &[(MENU, "backup"), (TYPE_NAME, "")], 4);
    assert!(
        shown.contains("Cannot start the stopped members") && shown.contains("force-new-cluster, back to"),
        "{shown}"
    );
    assert!(shown.contains(&format!("from backup {}", play.backups()[0])), "{shown}");
}

/// etcd reports revision 1 for a database that stores revision 0, which must not look like a rollback.
#[test]
fn a_stopped_cluster_that_never_had_a_key_is_started() {
    let play = Play::up();
    let _ = play.run(&["health"]).code(0);
    let _ = play.run(&["stop", "etcd-1", "etcd-2", "etcd-3", "--accept", "quorum", "--yes"]).code(0);
    let _ = play.run(&["recover", "--start", "--yes"]).code(0);
    wait_until("the cluster is healthy", || play.run(&["health"]).code == 0);
}

/// A member was stopped for a reason. The copy is also taken without a quorum, and none of it stays on the host.
#[test]
fn offline_backup_of_a_stopped_member_leaves_it_stopped() {
    let play = Play::up();
    play.control(&["put", "kept", "1"]);
    let _ = play.run(&["stop", "etcd-2", "--yes"]).code(0);
    let taken = play.run(&["backup", "--offline", "etcd-2", "--yes"]).code(0);
    assert!(taken.stderr.contains("etcd-2: etcd is already stopped and stays stopped"), "{taken:?}");
    let standing = |host: usize| play.json(&["health"])["members"][host]["status"].clone();
    assert_eq!(standing(1), "unreachable", "nobody has started it");
    let copy = &play.json(&["backups", "list"])["backups"][0];
    assert_eq!((&copy["how"], &copy["keys"]), (&"cold".into(), &1.into()), "{copy:#}");

    // One of three is left: no member can catch up with another one, and a recovery starts from its copy.
    play.kill("etcd-3");
    wait_until("the quorum is lost", || play.run(&["health"]).code == 11);
    let _ = play.run(&["backup", "--offline", "etcd-1", "--yes"]).code(0);
    assert_eq!(play.backups().len(), 2);
    let large = |dir: std::path::PathBuf| -> usize {
        let mut dirs = vec![dir];
        let mut count = 0;
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(dir).unwrap().flatten() {
                let size = entry.metadata().unwrap();
                dirs.extend(size.is_dir().then(|| entry.path()));
                count += usize::from(size.is_file() && size.len() > 1 << 20);
            }
        }
        count
    };
    for host in ["etcd-1", "etcd-2"] {
        assert_eq!(large(play.dir(host).join("state")), 0, "the copy is in the library alone");
    }

    // Without data there is nothing to copy, and a start would found a cluster.
    wiped(&play, &["etcd-3"]);
    let refused = play.run(&["backup", "--offline", "etcd-3", "--yes"]).code(3);
    assert!(refused.stderr.contains("is empty"), "{refused:?}");
}
