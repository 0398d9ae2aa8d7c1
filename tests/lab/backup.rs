//! Backups on real hosts: live and cold, what etcd's own tools say of them, damage, a member that freezes, a bastion that dies.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use serde_json::Value;

use crate::support::etcd::binary_dir;
use crate::support::lab::{Finished, Lab};
use crate::support::runs::{kill_run, run_id, spawn_until_step};
use crate::support::wait_until;

fn backups(lab: &Lab) -> Vec<Value> {
    let listed: Value =
        serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
    assert_eq!(listed["schema"], "etcdops/backups/v1");
    listed["backups"].as_array().unwrap().clone()
}

fn path(backup: &Value) -> PathBuf {
    PathBuf::from(backup["path"].as_str().unwrap())
}

fn done(finished: &Finished) {
    assert_eq!(finished.code, Some(0), "{}\n{}", finished.stdout, finished.stderr);
}

#[test]
fn a_live_backup_is_whole_private_and_no_older_than_what_was_acknowledged() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6", "--tls", "--client-cert-auth"]);
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key-{number}"), "value"]);
    }
    done(&lab.etcdops(&["backup", "--yes"]));
    let found = backups(&lab);
    assert_eq!(found.len(), 1, "{found:?}");
    let first = &found[0];
    assert_eq!((&first["keys"], &first["how"]), (&Value::from(20), &Value::from("live")), "{first:#}");
    assert!(first["revision"].as_u64() >= Some(21), "{first:#}");
    let file = path(first);
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    let etcdutl = binary_dir("3.6.16").join("etcdutl").display().to_string();
    let mut status = lab.bastion().command(&etcdutl, &["snapshot", "status", "-w", "json", &file.to_string_lossy()]);
    let status: Value = serde_json::from_str(&Finished::from(status.output().unwrap()).expect_success()).unwrap();
    assert_eq!(format!("{:x}", status["hash"].as_u64().unwrap()), first["hash"].as_str().unwrap());
    assert_eq!((&status["revision"], &status["totalKey"]), (&first["revision"], &first["keys"]));
    // From a follower, if there is one.
    let health: Value = serde_json::from_str(&lab.etcdops(&["health", "-o", "json"]).expect_success()).unwrap();
    assert_ne!(first["member_id"].as_str().unwrap(), health["leader"].as_str().unwrap(), "{first:#}");

    a_full_disk_leaves_nothing_behind(&lab);
    a_frozen_follower_is_passed_over(&lab, first["host"].as_str().unwrap());
    damage_is_seen(&lab, first["name"].as_str().unwrap(), &file);
}

/// The library's own disk is full: the half file is never seen, and no other member is troubled.
fn a_full_disk_leaves_nothing_behind(lab: &Lab) {
    let store = lab.bastion().home().join(".local/state/etcdops/backups");
    let store = store.to_string_lossy().into_owned();
    let in_bastion = |program: &str, words: &[&str]| {
        let output = lab.bastion().command(program, words).output().unwrap();
        assert!(output.status.success(), "{program} {words:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    in_bastion("mount", &["-t", "tmpfs", "-o", "size=16k", "tmpfs", &store]);
    let ended = lab.etcdops(&["backup", "--yes"]);
    let left = in_bastion("find", &[&store, "-type", "f"]);
    in_bastion("umount", &[&store]);
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    assert!(
        ended.stdout.contains("No space left on device") || ended.stderr.contains("No space left on device"),
        "{ended:?}"
    );
    assert_eq!(left, "");
    assert_eq!(backups(lab).len(), 1);
}

/// The follower that served the first backup accepts connections but never responds, so the next backup comes from another member.
fn a_frozen_follower_is_passed_over(lab: &Lab, follower: &str) {
    lab.freeze(follower);
    let ended = lab.etcdops(&["backup", "--yes"]);
    lab.thaw(follower);
    done(&ended);
    let from_follower: Vec<bool> = backups(lab).iter().map(|backup| backup["host"] == follower).collect();
    assert_eq!(from_follower, [false, true], "newest first");
}

fn damage_is_seen(lab: &Lab, name: &str, file: &std::path::Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    File::create(file).and_then(|mut file| file.write_all(&bytes)).unwrap();
    let ended = lab.etcdops(&["backups", "verify", name]);
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    assert!(ended.stderr.contains(name), "{}", ended.stderr);
    let listed = lab.etcdops(&["backups", "list"]).expect_success();
    assert!(listed.contains("DAMAGED"), "{listed}");
    for backup in backups(lab) {
        assert_eq!(backup["damage"].is_null(), backup["name"] != name, "{backup:#}");
    }
    done(&lab.etcdops(&["backups", "verify"]));
}

/// The program, its inventory and what that names, on a host. The inventory's folder.
fn installed_on(lab: &Lab, host: &str) -> String {
    let dir = lab.dir().display().to_string();
    lab.put(crate::support::cli::binary_path(), host, "/usr/local/bin/etcdops", "755");
    for name in ["etcdops.yaml", "pki/ca.crt", "pki/client.crt", "pki/client.key", "password"] {
        lab.put(&lab.dir().join(name), host, &format!("{dir}/{name}"), "600");
    }
    dir
}

/// A spare host is the machine with etcdops: one with systemd.
#[test]
fn timers_take_verified_backups_and_rehearse_and_a_failed_one_is_seen_in_unit_and_journal() {
    let options = ["--members", "3", "--spare", "1", "--tls", "--client-cert-auth", "--auth"];
    let lab = Lab::up(&options);
    let here = "etcd-4";
    let dir = installed_on(&lab, here);
    let etcdops = |words: &str| lab.try_exec(here, &format!("etcdops --config {dir}/etcdops.yaml {words}"));
    let units = "ls /etc/systemd/system/etcdops-backup-lab.*";
    let refused = etcdops("backup --install-timer 6h");
    assert!(refused.code == Some(3) && refused.stderr.contains("ExecStart="), "{refused:?}");
    assert_ne!(lab.try_exec(here, units).code, Some(0), "nothing was agreed to");
    done(&etcdops("backup --install-timer 6h --yes"));
    lab.exec(here, "systemd-analyze verify /etc/systemd/system/etcdops-backup-lab.timer");
    let show = |what: &str| lab.exec(here, &format!("systemctl show -P {what} etcdops-backup-lab.timer"));
    assert_eq!((show("ActiveState"), show("UnitFileState")), ("active\n".to_owned(), "enabled\n".to_owned()));
    assert!(show("TimersCalendar").contains("00/6:00:00"), "{}", show("TimersCalendar"));

    lab.exec(here, "systemctl start etcdops-backup-lab.service");
    let list = etcdops("backups list -o json").expect_success();
    let list: Value = serde_json::from_str(&list).unwrap();
    let found = list["backups"].as_array().unwrap();
    assert!(found.len() == 1 && found[0]["verified"]["at"].is_string(), "{list:#}");

    // The data has a login, which the rehearsal does not need.
    done(&etcdops("rehearse --install-timer 7d --yes"));
    lab.exec(here, "systemctl start etcdops-rehearse-lab.service");
    let health: Value = serde_json::from_str(&etcdops("health -o json").expect_success()).unwrap();
    assert!(!health["rehearsed"].is_null(), "{health:#}");
    done(&etcdops("rehearse --remove-timer --yes"));
    assert_ne!(lab.try_exec(here, "ls /etc/systemd/system/etcdops-rehearse-*").code, Some(0));

    done(&etcdops("backup --install-timer 1h --yes"));
    assert!(show("TimersCalendar").contains("*:00:00"), "{}", show("TimersCalendar"));
    for member in ["etcd-1", "etcd-2", "etcd-3"] {
        lab.exec(member, "systemctl stop --no-block etcd");
    }
    wait_until("they are stopped", || {
        ["etcd-1", "etcd-2", "etcd-3"]
            .iter()
            .all(|member| lab.try_exec(member, "systemctl is-active etcd").stdout == "inactive\n")
    });
    assert_ne!(lab.try_exec(here, "systemctl start etcdops-backup-lab.service").code, Some(0));
    assert_eq!(lab.try_exec(here, "systemctl is-failed etcdops-backup-lab.service").stdout, "failed\n");
    let journal = lab.exec(here, "journalctl -o cat -u etcdops-backup-lab.service");
    assert!(journal.contains("no member is healthy enough"), "{journal}");

    done(&etcdops("backup --remove-timer --yes"));
    assert_ne!(lab.try_exec(here, units).code, Some(0));
    assert_ne!(lab.try_exec(here, "systemctl is-active etcdops-backup-lab.timer").stdout, "active\n");
}

#[test]
fn a_cold_copy_comes_from_a_stopped_member_which_serves_again_afterwards() {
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
fn a_host_whose_bastion_died_starts_etcd_again_by_itself() {
    let lab = Lab::up(&["--members", "3"]);
    // The built-in runbook with less patience, held up while etcd is stopped.
    let built_in = include_str!("../../runbooks/backup-offline.yaml");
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
    super::leases::keep_reloading(&lab, "etcd-3");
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
    let text =
        include_str!("../../runbooks/backup-offline.yaml").replace("start_again_after: 3m", "start_again_after: 30s");
    let book = lab.dir().join("offline.yaml");
    File::create(&book).and_then(|mut file| file.write_all(text.as_bytes())).unwrap();
    let run = spawn_until_step(
        lab.bastion(),
        &["run", book.to_str().unwrap(), "--set", "host=etcd-3", "--yes"],
        "host_work/stopped/take",
    );
    wait_until("the copy has begun", || lab.try_exec("etcd-3", "pgrep -f '^sleep 45'").code == Some(0));
    kill_run(run);
    super::leases::keep_reloading(&lab, "etcd-3");
    wait_until("the host has started etcd", || lab.try_exec("etcd-3", "systemctl is-active etcd").code == Some(0));
    assert_ne!(lab.exec("etcd-3", "find /var/lib/etcdops -name '*.tar'"), "", "the copy was completed first");
}

/// A separate log is included.
#[test]
fn a_cold_copy_has_the_log_that_lies_elsewhere() {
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
