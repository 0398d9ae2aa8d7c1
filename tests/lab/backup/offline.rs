//! `backup --offline`, and the timer that starts etcd again if etcdops dies.

use std::fs::File;
use std::io::Write as _;

use serde_json::Value;

use super::{backups, done, path};
use crate::support::lab::Lab;
use crate::support::runs::{kill_run, run_id, spawn_until_step};
use crate::support::wait_until;

#[test]
fn member_is_stopped_for_the_backup_and_started_again() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let before = lab.exec("etcd-3", "systemctl show -P InvocationID etcd");
    done(&lab.etcdops(&["backup", "--offline", "etcd-3", "--yes"]));
    let found = backups(&lab);
    assert_eq!(found.len(), 1);
    assert_eq!((&found[0]["how"], &found[0]["form"]), (&Value::from("cold"), &Value::from("data-dir")));
    assert_eq!(found[0]["keys"], 1, "{:#}", found[0]);
    assert_ne!(lab.exec("etcd-3", "systemctl show -P InvocationID etcd"), before, "it was stopped");
    assert_eq!(lab.exec("etcd-3", "systemctl is-active etcd"), "active\n");
    let timers = || {
        let all = "systemctl list-timers --all --no-legend 'etcdops-start-again*' | wc -l";
        lab.exec("etcd-3", all).trim().to_owned()
    };
    assert_eq!(timers(), "0");
    let archive = path(&found[0]).display().to_string();
    let names = lab.bastion().command("tar", &["-tf", &archive]).output().unwrap();
    let names = String::from_utf8_lossy(&names.stdout).into_owned();
    assert!(names.contains("./member/snap/db") && names.contains("./member/wal/"), "{names}");
    done(&lab.etcdops(&["backups", "verify"]));
    assert!(!lab.etcdops(&["health", "-o", "json"]).expect_success().contains("backup-missing"));

    // Stopped permanently: the timer of an unfinished run does not start it.
    lab.exec(
        "etcd-3",
        "systemctl stop etcd; systemd-run -q --unit=etcdops-start-again-etcd --on-active=1h systemctl start etcd",
    );
    done(&lab.etcdops(&["stop", "etcd-3", "--yes"]));
    assert_eq!(timers(), "0");
    done(&lab.etcdops(&["start", "etcd-3", "--yes"]));

    // The copy fails: no room. etcd is started again all the same.
    lab.exec("etcd-3", "mkdir -p /var/lib/etcdops && mount -t tmpfs -o size=1m tmpfs /var/lib/etcdops");
    let ended = lab.etcdops(&["backup", "--offline", "etcd-3", "--yes"]);
    assert_ne!(ended.code, Some(0), "{}", ended.stdout);
    wait_until("etcd runs again", || lab.try_exec("etcd-3", "systemctl is-active etcd").stdout == "active\n");
    assert_eq!(backups(&lab).len(), 1);
}

/// The bastion dies while etcd is stopped: the host starts it again automatically. Then `resume` takes the copy.
#[test]
fn host_starts_etcd_again_if_etcdops_is_killed() {
    let lab = Lab::up(&["--members", "3"]);
    // The built-in runbook with less patience, held up while etcd is stopped.
    let built_in = include_str!("../../../runbooks/backup-offline.yaml");
    let taking = "          - {id: take,";
    assert!(built_in.contains("start_again_after: 3m") && built_in.contains(taking));
    let held_up = format!(
        "          - {{id: held_up, do: {{wait: {{}}}}, expect: [{{command: {{on: etcd-3, argv: [test, -e, /run/go-on]}}}}], within: 10m}}\n{taking}"
    );
    let text = built_in.replace("start_again_after: 3m", "start_again_after: 20s");
    let book = lab.dir().join("offline.yaml");
    File::create(&book).and_then(|mut file| file.write_all(text.replace(taking, &held_up).as_bytes())).unwrap();
    let arguments = ["run", book.to_str().unwrap(), "--set", "host=etcd-3", "--yes"];
    let child = spawn_until_step(lab.bastion(), &arguments, "host_work/stopped/held_up");
    let state = |what: &str| lab.try_exec("etcd-3", &format!("systemctl is-active {what}")).stdout;
    assert_eq!(state("etcd"), "inactive\n");
    kill_run(child);
    assert_eq!(state("'etcdops-start-again*.timer'"), "active\n");
    crate::lab::maintenance::debug_log::keep_reloading(&lab, "etcd-3");
    wait_until("the host has started etcd", || state("etcd") == "active\n");
    wait_until("all three serve", || lab.etcdops(&["health"]).code == Some(0));
    assert!(backups(&lab).is_empty());

    lab.exec("etcd-3", "touch /run/go-on");
    done(&lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]));
    assert_eq!((state("etcd"), backups(&lab).len()), ("active\n".to_owned(), 1));
    done(&lab.etcdops(&["health"]));

    // Given up instead: etcd does not stay stopped, nor wait for its timer.
    lab.exec("etcd-3", "rm /run/go-on");
    File::create(&book).and_then(|mut file| file.write_all(built_in.replace(taking, &held_up).as_bytes())).unwrap();
    kill_run(spawn_until_step(lab.bastion(), &arguments, "host_work/stopped/held_up"));
    let gone = lab.etcdops(&["runs", "abandon", &run_id(lab.bastion()), "--yes"]);
    done(&gone);
    assert_eq!(state("etcd"), "active\n", "{gone:#?}");
    done(&lab.etcdops(&["health"]));
}

#[test]
fn a_slow_copy_postpones_the_timer_that_starts_etcd() {
    let lab = Lab::up(&["--members", "3"]);
    lab.shadow_tool("etcd-3", "tar", "#!/bin/sh\ncase $* in *-cf*) sleep 45 ;; esac\nexec /usr/bin/tar \"$@\"");
    let text = include_str!("../../../runbooks/backup-offline.yaml")
        .replace("start_again_after: 3m", "start_again_after: 30s");
    let book = lab.dir().join("offline.yaml");
    File::create(&book).and_then(|mut file| file.write_all(text.as_bytes())).unwrap();
    let run = spawn_until_step(
        lab.bastion(),
        &["run", book.to_str().unwrap(), "--set", "host=etcd-3", "--yes"],
        "host_work/stopped/take",
    );
    wait_until("the copy has begun", || lab.try_exec("etcd-3", "pgrep -f '^sleep 45'").code == Some(0));
    kill_run(run);
    crate::lab::maintenance::debug_log::keep_reloading(&lab, "etcd-3");
    wait_until("the host has started etcd", || lab.try_exec("etcd-3", "systemctl is-active etcd").code == Some(0));
    assert_ne!(lab.exec("etcd-3", "find /var/lib/etcdops -name '*.tar'"), "", "the copy was completed first");
}

/// A separate log is included.
#[test]
fn backup_includes_a_separate_wal_directory() {
    let lab = Lab::up(&["--members", "3"]);
    lab.exec(
        "etcd-2",
        "systemctl stop etcd; member=$(find /var/lib/etcd -type d -name member); mv $member/wal /var/lib/etcd/log
        echo ETCD_WAL_DIR=/var/lib/etcd/log >>/etc/default/etcd; systemctl start etcd",
    );
    wait_until("it is back", || lab.etcdops(&["health"]).code == Some(0));
    done(&lab.etcdops(&["backup", "--offline", "etcd-2", "--yes"]));
    let archive = path(&backups(&lab)[0]).display().to_string();
    let names = lab.bastion().command("tar", &["-tf", &archive]).output().unwrap();
    let names = String::from_utf8_lossy(&names.stdout).into_owned();
    assert!(names.contains("./member/wal/0000000000000000-"), "{names}");
    done(&lab.etcdops(&["backups", "verify"]));
}
