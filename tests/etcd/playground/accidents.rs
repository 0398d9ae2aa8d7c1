//! `playground break`: each accident is real, can be repaired, and stays inside the playground.

use std::fs;
use std::io::ErrorKind;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use serde_json::Value;

use super::{Play, wait_for};

/// A sample playground, and its keys.
fn sample(version: &str) -> (Play, String) {
    let play = Play::new();
    play.up_with_sample(version);
    let keys = play.read_keys(1);
    (play, keys)
}

#[test]
fn a_plain_playground_has_no_keys_backups_or_spares() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);

    assert_eq!(play.read_keys(1), "");
    assert_eq!(play.status()["hosts"].as_array().unwrap().len(), 3);
    assert!(!play.cli.dir("state").join("etcdops/backups/playground").exists());
    let _ = play.line("playground break deleted-keys").code(3).stderr_contains(&["no keys", "up --sample"]);
}

#[test]
fn a_dead_host_is_unreachable_until_it_is_brought_back() {
    let (play, keys) = sample("3.5.35");
    let address = play.endpoint(2).parse().unwrap();
    let _ = play.line("playground break dead-host etcd-2").code(0);

    let attempt = TcpStream::connect_timeout(&address, Duration::from_millis(500));
    assert_eq!(attempt.unwrap_err().kind(), ErrorKind::TimedOut);
    let _ = play.line("start etcd-2 --yes").code(3).stderr_contains(&["powered off"]);
    let _ = play.line("playground break dead-host etcd-2").code(3).stderr_contains(&["already powered off"]);
    assert_eq!(play.status()["hosts"][1]["powered_off"], true);

    let _ = play.line("playground up").code(0).stdout_contains(&["Powered on etcd-2", "started etcd-2"]);
    assert_eq!(play.read_keys(2), keys);
    let _ = play.line("health").code(0);

    let _ = play.line("playground break dead-host etcd-2").code(0);
    let _ = play.line("playground down").code(0);
    wait_for("the port of the dead host is free", || TcpListener::bind(address).is_ok());
}

#[test]
fn lost_quorum_leads_to_force_new_cluster() {
    let (play, keys) = sample("3.4.23");
    let _ = play.line("playground break lost-quorum").code(0).stdout_contains(&["etcd-2 and etcd-3"]);

    let command = "recover --force-new-cluster etcd-1 --dead etcd-2 --dead etcd-3";
    let _ = play.line("recover --plan").code(0).stdout_contains(&[command]);
    let _ = play.line(&format!("{command} --yes")).code(0);
    assert_eq!(play.read_keys(1), keys);

    // The hosts that return have no member any more, so their old data must not form a second cluster.
    let _ = play.line("playground up").code(0).stdout_contains(&["Powered on etcd-2 and etcd-3", "1 member"]);
    assert_ne!(play.status()["hosts"][1]["process"], "running");

    // The same holds after a reboot, when no member can be asked.
    play.kill(1);
    let _ = play.line("playground up").code(0).stdout_contains(&["started etcd-1."]);
    assert_eq!(play.read_keys(1), keys);
}

#[test]
fn a_new_playground_has_the_backups_but_not_the_runs_of_the_previous_one() {
    let (play, _) = sample("3.4.23");
    let _ = play.line("playground break dead-host etcd-3").code(0);
    let _ = play.line("remove-member etcd-3 --dead etcd-3 --yes").code(0);
    let _ = play.line("playground down").code(0);
    let _ = play.line("runs list").code(0).stdout_contains(&["Remove etcd-3"]);

    let _ = play.up("3.4.23").code(0);
    let health = play.line("health").code(0);
    assert!(!health.stdout.contains("declared dead"), "{}", health.stdout);
    let runs = play.line("runs list").code(0);
    assert!(!runs.stdout.contains("Remove etcd-3"), "{}", runs.stdout);
    let _ = play.line("backups keys").code(0).stdout_contains(&["/shop/"]);
}

#[test]
fn lost_data_is_restored_from_the_sample_backup() {
    let (play, keys) = sample("3.6.16");
    let _ = play.line("playground break lost-data").code(0);
    assert!((1..=3).all(|number| !play.host(number).join("data").exists()));

    let _ = play.line("recover --from-backup --yes").code(0);
    assert_eq!(play.read_keys(3), keys);
}

#[test]
fn a_full_database_refuses_writes_until_it_is_defragmented() {
    for version in ["3.3.25", "3.6.16"] {
        let (play, keys) = sample(version);
        let _ = play.line("playground break full-database").code(0);
        let _ = play.line("health --try-write").code(10).stdout_contains(&["NOSPACE", "etcdops defrag"]);

        // etcd 3.3 does not report its alarms to a plan.
        let _ = play.line(if version == "3.3.25" { "defrag --compact --yes" } else { "defrag --yes" }).code(0);
        let _ = play.line("health --try-write").code(0);
        assert!(play.read_keys(1).starts_with(&keys), "{version}");
    }
}

#[test]
fn deleted_keys_are_in_the_history() {
    let (play, keys) = sample("3.5.35");
    let _ = play.line("playground break deleted-keys").code(0).stdout_contains(&["Deleted 100 keys."]);
    assert_eq!(play.read_keys(1), "");

    let history: Value = serde_json::from_str(&play.line("history -o json").code(0).stdout).unwrap();
    let _ = play.line(&format!("restore-keys --change {} --yes", history["changes"][0]["first_revision"])).code(0);
    assert_eq!(play.read_keys(1), keys);
}

#[test]
fn nothing_outside_the_playground_is_damaged() {
    let (other, keys) = sample("3.5.35");
    let mut play = Play::new();
    let _ = play.line("playground break lost-data").code(3).stderr_contains(&["no playground found"]);

    play.up_with_sample("3.5.35");
    let endpoints = format!("--endpoints {}", other.endpoint(1));
    for arguments in
        [&format!("deleted-keys {endpoints}"), "lost-data --cluster prod", "dead-host ../x", "lost-data etcd-1"]
    {
        let _ = play.line(&format!("playground break {arguments}")).code(2);
    }
    assert_eq!(play.read_keys(1), keys);

    play.cli.set("ETCDOPS_CONFIG", other.dir().join("inventory.yaml").to_str().unwrap());
    play.cli.set("ETCDCTL_ENDPOINTS", &other.endpoint(1));
    let _ = play.line("playground break deleted-keys").code(0);
    std::os::unix::fs::symlink(other.host(1).join("data"), play.host(4).join("data")).unwrap();
    let _ = play.line("playground break lost-data").code(0);

    assert!(fs::read_dir(other.host(1).join("data/member/wal")).unwrap().count() > 0);
    assert_eq!(other.read_keys(1), keys);
}
