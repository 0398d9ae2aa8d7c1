//! Recovery from a backup on real hosts: what comes back, what stays, and what is refused before anything is touched.

#![expect(clippy::disallowed_methods, reason = "a damaged file is what is tried")]

mod old_data;
mod single_upload;
mod tools;

use std::fs;

use serde_json::Value;

use crate::support::lab::{Finished, Lab};
use crate::support::runs::{kill_at_record, kill_run, run_id, run_with_answers, spawn_until_step, while_paused};
use crate::support::terminal::TYPE_NAME;
use crate::support::{soak, wait_until};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const DATA: &str = "/var/lib/etcd/default";

/// Twenty keys and a verified backup of them; then one key more, which the backup lacks.
fn backed_up(lab: &Lab) {
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key{number}"), &format!("value{number}")]);
    }
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.etcdctl(&["put", "after", "the backup"]);
}

/// All data directories are gone, as after a fire.
fn destroyed(lab: &Lab, hosts: &[&str]) {
    for host in hosts {
        lab.exec(
            host,
            &format!("systemctl stop etcd; find {DATA} -mindepth 1 -delete; rmdir {DATA} 2>/dev/null; true"),
        );
    }
}

/// Healthy, with the keys of the backup and nothing else.
#[track_caller]
fn is_back(lab: &Lab) {
    let health = lab.etcdops(&["health"]);
    assert_eq!(health.code, Some(0), "{}{}", health.stdout, health.stderr);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "key7"]), "value7\n");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "");
    let left = HOSTS
        .iter()
        .map(|host| lab.exec(host, "ls /var/lib/etcdops/*.run /var/lib/etcdops/*.fenced 2>/dev/null; true"));
    assert_eq!(left.collect::<String>(), "", "neither a marker nor a fence stays");
}

#[track_caller]
fn recovered(lab: &Lab) {
    let done = lab.etcdops(&["recover", "--from-backup", "--yes"]);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
}

/// Refused or failed before anything was stopped: etcd still runs everywhere.
#[track_caller]
fn untouched(lab: &Lab, ended: &Finished, words: &str) {
    let message = format!("{}{}", ended.stdout, ended.stderr);
    assert!(matches!(ended.code, Some(1..=3)), "{message}");
    let flat = message.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(flat.contains(words), "{words}\n{message}");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "the backup\n");
}

/// The library's only backup file.
fn backup_file(lab: &Lab) -> std::path::PathBuf {
    let listed = lab.etcdops(&["backups", "list", "-o", "json"]).expect_success();
    let listed: Value = serde_json::from_str(&listed).unwrap();
    listed["backups"][0]["path"].as_str().unwrap().into()
}

/// The name of the backup that this file belongs to.
fn name_of(file: &std::path::Path) -> String {
    let dir = file.parent().and_then(std::path::Path::file_name);
    dir.unwrap().to_string_lossy().into_owned()
}

fn plan_of(lab: &Lab, arguments: &[&str]) -> Value {
    let path = lab.bastion().home().join("plan.json");
    let shown = path.display().to_string();
    lab.etcdops(&[arguments, &["--plan", "--plan-out", &shown]].concat()).expect_success();
    let text = fs::read_to_string(&path).unwrap();
    let plan: Value = serde_json::from_str(&text).unwrap();
    let run = plan["run"].as_str().unwrap();
    let text = text.replace(run, "RUN");
    let plan: Value = serde_json::from_str(&text).unwrap();
    // Measured values, such as free space, differ from moment to moment.
    serde_json::json!([plan["runbook"], plan["parameters"], plan["steps"]])
}

/// The operator does not type the name; or the certificates of a host have expired: etcd runs on everywhere.
fn nothing_is_touched(lab: &Lab) {
    run_with_answers(lab.bastion(), "recover --from-backup", &[(TYPE_NAME, "")], 4);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "the backup\n");
    // By the clock of one host the certificates have ended: what answers `date` there is forty years ahead.
    let ahead = "mv /usr/bin/date /usr/bin/date.real && printf '#!/bin/sh\\nexec /usr/bin/date.real -d \"+40 years\" \"$@\"\\n' >/usr/bin/date && chmod 755 /usr/bin/date";
    lab.exec("etcd-2", ahead);
    let ended = lab.etcdops(&["recover", "--from-backup", "--accept", "clock", "--yes"]);
    untouched(lab, &ended, "etcd-2: /etc/etcd/pki/server.crt, its peer-cert-file, was valid until");
    assert_eq!(ended.code, Some(3), "{}", ended.stderr);
    lab.exec("etcd-2", "mv /usr/bin/date.real /usr/bin/date");
}

#[test]
fn restore_rejects_a_corrupt_backup_and_survives_missing_tools_and_a_kill() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5", "--tls", "--client-cert-auth", "--auth"]);
    backed_up(&lab);

    let door = plan_of(&lab, &["recover", "--from-backup", "--bump-revision", "1000"]);
    let options = r#"options={"bump": 1000, "raise": null, "leases": "locks", "old_data_to": ""}"#;
    let run = plan_of(&lab, &["run", "recover-from-backup", "--set", options]);
    assert_eq!(door, run, "the door is the runbook with its parameters");

    // A backup that is not what its manifest says never reaches a data directory.
    let file = backup_file(&lab);
    let whole = fs::read(&file).unwrap();
    let mut altered = whole.clone();
    altered[9000] ^= 1;
    fs::write(&file, &altered).unwrap();
    let ended = lab.etcdops(&["recover", "--from-backup", "--yes"]);
    untouched(&lab, &ended, "is damaged: its BLAKE3 is");
    // The finding is kept until the backup is verified again.
    fs::write(&file, &whole).unwrap();
    untouched(&lab, &lab.etcdops(&["recover", "--from-backup", &name_of(&file), "--yes"]), "is damaged: its BLAKE3 is");
    lab.etcdops(&["backups", "verify", &name_of(&file)]).expect_success();
    fs::write(&file, &whole[..whole.len() - 4096]).unwrap();
    let ended = lab.etcdops(&["recover", "--from-backup", "--yes"]);
    untouched(&lab, &ended, "is damaged: it has");
    fs::write(&file, &whole).unwrap();
    lab.etcdops(&["backups", "verify", &name_of(&file)]).expect_success();

    nothing_is_touched(&lab);
    tools::come_back_with_one_tool(&lab);
    tools::come_back_without_any_tool(&lab);

    // The restored cluster has a new ID, and the backup is still its own.
    lab.etcdctl(&["put", "after", "the backup"]);
    let backup = name_of(&file);
    let asked = format!("recover --from-backup {backup}");
    run_with_answers(lab.bastion(), &asked, &[(TYPE_NAME, "")], 4);
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "the backup\n");

    // Killed on the way, with its data intact: it continues, and the old data is kept.
    let again = ["recover", "--from-backup", &backup, "--yes"];
    let points: &[usize] = if soak() { &[5, 14, 23, 31, 38, 45, 52, 60] } else { &[31] };
    for at in points {
        let before = run_id(lab.bastion());
        kill_at_record(lab.bastion(), &again, *at);
        let run = run_id(lab.bastion());
        assert_ne!(run, before, "it has begun");
        let resumed = lab.etcdops(&["resume", &run, "--yes"]);
        assert_eq!(resumed.code, Some(0), "killed at {at}\n{}{}", resumed.stdout, resumed.stderr);
        is_back(&lab);
        for host in HOSTS {
            lab.exec(host, &format!("test -s {DATA}.etcdops-{run}.old/member/snap/db"));
        }
        lab.etcdctl(&["put", "after", "the backup"]);
    }
    old_data::leaves_for_another_host(&lab, &backup);
}

/// Versions, sizes and layouts; each from total loss.
#[test]
fn each_version_size_and_layout_is_restored_after_a_total_loss() {
    // As people write it: with a slash at its end, and the log inside.
    let (data, log) = (&format!("ETCD_DATA_DIR={DATA}/"), &format!("ETCD_WAL_DIR={DATA}/wal"));
    let all: [&[&str]; 6] = [
        &["--members", "3", "--etcd", "3.5", "--data-mount", "--unit-in-etc", "--inventory", "smallest"],
        &["--members", "3", "--etcd", "3.4", "--set", data, "--set", log],
        &["--members", "3", "--etcd", "3.6", "--tls", "--config", "file"],
        &["--members", "5", "--etcd", "3.7", "--tls", "--auth"],
        &["--members", "3", "--etcd", "3.3"],
        &["--members", "1", "--etcd", "3.6"],
    ];
    let some = if soak() { all.len() } else { 1 };
    for options in &all[..some] {
        let lab = Lab::up(options);
        backed_up(&lab);
        let count: usize = options[1].parse().unwrap();
        let hosts: Vec<String> = (1..=count).map(|number| format!("etcd-{number}")).collect();
        let names: Vec<&str> = hosts.iter().map(String::as_str).collect();
        destroyed(&lab, &names);
        recovered(&lab);
        let health = lab.etcdops(&["health"]);
        assert_eq!(health.code, Some(0), "{options:?}\n{}{}", health.stdout, health.stderr);
        assert_eq!(lab.etcdctl(&["get", "--print-value-only", "key7"]), "value7\n", "{options:?}");
        assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "", "{options:?}");
        // Once more, with data that is there, and on one host behind a link to another folder.
        let moved = format!("systemctl stop etcd; mv {DATA} /srv/etcd && ln -s /srv/etcd {DATA}; systemctl start etcd");
        if !options.contains(&"--data-mount") {
            lab.exec("etcd-1", &moved);
        }
        let backup = name_of(&backup_file(&lab));
        let done = lab.etcdops(&["recover", "--from-backup", &backup, "--yes"]);
        assert_eq!(done.code, Some(0), "{options:?}\n{}{}", done.stdout, done.stderr);
        let run = run_id(lab.bastion());
        let old = [DATA, "/srv/etcd", &format!("{DATA}/*")].map(|dir| format!("{dir}.etcdops-{run}.old/member"));
        let old = format!("ls -d {} 2>/dev/null; true", old.join(" "));
        for host in &names {
            assert_ne!(lab.exec(host, &old), "", "{options:?}: the old data of {host} is kept");
        }
    }
}

/// Accidents of a host during a restore: the run stops, nothing is lost, and it continues afterwards.
#[test]
fn a_full_disk_a_power_cut_and_an_agent_that_starts_etcd_lose_nothing() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5", "--disk-mb", "900"]);
    backed_up(&lab);
    let backup = name_of(&backup_file(&lab));
    let again = ["recover", "--from-backup", &backup, "--yes"];
    let kept = |run: &str| {
        for host in HOSTS {
            lab.exec(host, &format!("test -s {DATA}.etcdops-{run}.old/member/snap/db"));
        }
    };

    // The disk is full before anything was stopped: the cluster serves on, and nothing is in the way of the next try.
    kill_run(spawn_until_step(lab.bastion(), &again, "prepared/upload"));
    lab.fill_except("etcd-2", 20_000);
    let run = run_id(lab.bastion());
    let ended = lab.etcdops(&["resume", &run, "--yes"]);
    let message = format!("{}{}", ended.stdout, ended.stderr);
    assert_eq!(ended.code, Some(1), "{message}");
    assert!(message.contains("o space left") || message.contains("full"), "{message}");
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "the backup\n");
    lab.unfill("etcd-2");
    lab.etcdops(&["resume", &run, "--yes"]).expect_success();
    is_back(&lab);
    kept(&run);

    // An etcd does not end regularly; then the power of one host fails while all are stopped.
    let hangs = "[Service]\\nTimeoutStopSec=infinity\\nExecStop=/bin/sh -c \"! rm /run/hangs || exec sleep 600\"\\n";
    lab.exec(
        "etcd-2",
        &format!(
            "touch /run/hangs; mkdir -p /etc/systemd/system/etcd.service.d
            printf '{hangs}' >/etc/systemd/system/etcd.service.d/hangs.conf; systemctl daemon-reload"
        ),
    );
    lab.etcdctl(&["put", "after", "the backup"]);
    let mut child = spawn_until_step(lab.bastion(), &again, "frozen/clients/new/swap");
    while_paused(&child, || lab.kill("etcd-3"));
    let code = child.wait().unwrap().code();
    assert!(matches!(code, Some(1 | 6)), "{code:?}");
    lab.start("etcd-3");
    let run = run_id(lab.bastion());
    lab.etcdops(&["resume", &run, "--yes"]).expect_success();
    is_back(&lab);
    kept(&run);

    // Something on every host unmasks and starts etcd five times a second, frozen or not.
    lab.etcdctl(&["put", "after", "the backup"]);
    for host in HOSTS {
        let agent = "while sleep 0.2; do systemctl unmask etcd; systemctl start --no-block etcd; done";
        lab.exec(host, &format!("systemd-run --quiet --unit=agent sh -c '{agent}'"));
    }
    let done = lab.etcdops(&again);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    for host in HOSTS {
        lab.exec(host, "systemctl stop agent");
    }
    is_back(&lab);
    kept(&run_id(lab.bastion()));
}

/// Fewer hosts, then others; a log with a directory of its own; the revision raised above all that was seen.
#[test]
fn cluster_is_restored_onto_fewer_or_other_hosts() {
    let wal = "ETCD_WAL_DIR=/var/lib/etcd/wal";
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--etcd", "3.6", "--set", wal]);
    backed_up(&lab);
    let backup = name_of(&backup_file(&lab));
    let from = ["recover", "--from-backup", &backup, "--yes"];
    let healthy = |members: usize| {
        let health = lab.etcdops(&["health", "-o", "json"]);
        let health: Value = serde_json::from_str(&health.stdout).unwrap();
        assert_eq!(health["quorum"]["voters"], members, "{health:#}");
        assert_eq!(lab.etcdctl(&["get", "--print-value-only", "key7"]), "value7\n");
        assert_eq!(lab.etcdctl(&["get", "--print-value-only", "after"]), "");
    };

    // One host, raised above all that was seen; then two more.
    let done = lab.etcdops(&[&from[..], &["--hosts", "etcd-1", "--bump-revision"]].concat());
    let message = format!("{}{}", done.stdout, done.stderr);
    assert_eq!(done.code, Some(0), "{message}");
    let flat = message.split_whitespace().collect::<Vec<_>>().join(" ");
    for words in ["at least 1 revision", "at revision 10000000", "etcd stays fenced on etcd-2 and etcd-3"] {
        assert!(flat.contains(words), "{words}\n{message}");
    }
    let run = run_id(lab.bastion());
    for host in HOSTS {
        lab.exec(host, &format!("test -d {DATA}.etcdops-{run}.old/member"));
    }
    lab.exec("etcd-1", &format!("test -d /var/lib/etcd/wal.etcdops-{run}.old && test -s /var/lib/etcd/wal/*.wal"));
    let told = lab.etcdctl(&["--endpoints", "http://etcd-1:2379", "put", "raised", "1", "-w", "json"]);
    let told: Value = serde_json::from_str(&told).unwrap();
    assert!(told["header"]["revision"].as_u64() > Some(1_000_000_000), "{told}");
    let health = lab.etcdops(&["health"]);
    let message = format!("{}{}", health.stdout, health.stderr);
    // The restore has left these hosts out on purpose, so their fence is no problem.
    assert!(!message.contains("is fenced"), "{message}");
    for host in ["etcd-2", "etcd-3"] {
        let started = lab.try_exec(host, "timeout 10 systemctl start etcd");
        assert!(started.stderr.contains("Assertion failed"), "{started:?}");

        let done = lab.etcdops(&["add-member", host, "--yes"]);
        assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    }
    healthy(3);

    // etcd-3 is lost with its data; etcd-4 takes its place.
    lab.kill("etcd-3");
    let done = lab.etcdops(&[&from[..], &["--host-map", "etcd-3=etcd-4", "--dead", "etcd-3"]].concat());
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    healthy(3);
    let settings = lab.exec("etcd-4", "cat /etc/default/etcd");
    assert!(settings.contains("ETCD_INITIAL_CLUSTER=") && settings.contains("etcd-4=http://etcd-4:2380"), "{settings}");
    let message = lab.etcdops(&["health"]);
    let message = format!("{}{}", message.stdout, message.stderr);
    assert!(message.contains("etcd-3 was declared dead in run"), "{message}");

    // A host that was declared dead returns, cannot join, is stopped and joins as a new member: then none of it is repeated.
    lab.start("etcd-3");
    wait_until("etcd-3 runs again", || lab.try_exec("etcd-3", "pidof etcd").code == Some(0));
    healthy(3);
    lab.etcdops(&["stop", "etcd-3", "--yes"]).expect_success();
    let done = lab.etcdops(&["add-member", "etcd-3", "--yes"]);
    assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
    let message = lab.etcdops(&["health"]);
    assert!(!format!("{}{}", message.stdout, message.stderr).contains("declared dead"), "{}", message.stdout);
    old_data::leaves_with_its_log(&lab, &from, "/var/lib/etcd/wal");
}
