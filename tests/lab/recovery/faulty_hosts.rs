//! Recoveries with hosts on which etcd cannot run, with a full database, and after a recovery has failed.

use super::full::{FULL, THREE, flat, wait_for_lost_quorum, with_keys};
use crate::lab::gameday::catalog::Fault::{
    DatabaseDamaged, ForceLeftOver, HookFails, Masked, None as Sound, OwnCluster, OwnedByRoot, PortTaken, ReadOnlyDisk,
    Stopped, WalDamaged, WalDeleted, Wiped,
};
use crate::lab::gameday::catalog::{self, MEMBER};
use crate::lab::gameday::faults::Trial;
use crate::lab::harness::image::persist_writes;
use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::runs::{kill_run, spawn_until_step, while_paused};
use crate::support::wait_until;

fn assert_fenced(lab: &Lab, host: &str) {
    let started = lab.try_exec(host, "systemctl unmask etcd; timeout 10 systemctl start etcd");
    assert!(started.stderr.contains("Assertion failed"), "{started:?}");
}

#[test]
fn a_read_only_host_is_replaced() {
    assert_eq!(Trial::of("3.6", &[ReadOnlyDisk, Sound, Sound]).run(), 1);
}

#[test]
fn the_settings_of_an_abandoned_host_leave_health_green() {
    assert_eq!(Trial::of("3.5", &[ForceLeftOver, Sound, Sound]).run(), 1);
}

#[test]
fn read_only_host_can_be_the_source() {
    assert_eq!(Trial::of("3.5", &[ReadOnlyDisk, WalDeleted, Wiped]).run(), 1);
}

#[test]
fn masked_host_can_be_the_source() {
    assert_eq!(Trial::of("3.6", &[Masked, WalDeleted, DatabaseDamaged]).run(), 1);
}

#[test]
fn masked_host_is_preferred_to_an_empty_cluster() {
    assert_eq!(Trial::of("3.4", &[Masked, OwnCluster, WalDamaged]).run(), 1);
}

#[test]
fn database_without_a_wal_is_preferred_to_an_empty_cluster() {
    assert_eq!(Trial::of("3.5", &[OwnCluster, WalDeleted, Wiped]).run(), 1);
}

#[test]
fn fault_that_shows_only_at_startup_takes_two_commands() {
    assert_eq!(Trial::of("3.5", &[HookFails, PortTaken, Wiped]).run(), 2);
}

#[test]
fn without_enough_spare_hosts_the_operator_repairs_or_abandons() {
    let (lab, keys) = with_keys(&["--spare", "1"]);
    catalog::cause(&lab, &[Sound, ReadOnlyDisk, Masked]);
    wait_for_lost_quorum(&lab);
    let refusal = flat(&ends(&lab, &[&FULL[..], &["-v"]].concat(), 3));
    let (cures, alternative) = refusal.split_once("or abandon").expect(&refusal);
    assert!(cures.contains("remount,rw") && cures.contains("systemctl unmask"), "{refusal}");
    assert!(alternative.ends_with("etcdops recover --full --without etcd-2 --without etcd-3"), "{refusal}");

    ends(&lab, &[&FULL[..], &["--without", "etcd-2,etcd-3"]].concat(), 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-4"]), keys);
    for host in ["etcd-2", "etcd-3"] {
        assert_fenced(&lab, host);
        lab.exec(host, &format!("test -s {MEMBER}/snap/db"));
    }
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-3", "etcd-4"]), keys);
}

#[test]
fn a_host_with_a_closed_peer_port_is_not_the_survivor() {
    let (lab, keys) = with_keys(&["--spare", "2"]);
    lab.cut("etcd-2", &["--port", "2380", "--one-way"]);
    catalog::cause(&lab, &[ReadOnlyDisk, Stopped, Stopped]);

    let menu = flat(&ends(&lab, &["recover", "--plan"], 0));
    assert!(menu.contains("etcd-2 fails a check") && !menu.contains("The checks refuse"), "{menu}");
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&["etcd-3", "etcd-4", "etcd-5"]), keys);
}

#[test]
fn a_spare_host_without_a_system_tool_is_not_used() {
    let (lab, keys) = with_keys(&["--spare", "2"]);
    lab.shadow_tool("etcd-4", "namei", "#!/bin/sh\nexit 1");
    lab.kill("etcd-3");

    ends(&lab, &[&FULL[..], &["--dead", "etcd-3"]].concat(), 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-5"]), keys);
}

#[test]
fn repaired_hosts_are_started_instead_of_replaced() {
    let (lab, keys) = with_keys(&["--spare", "2"]);
    catalog::cause(&lab, &[Sound, ReadOnlyDisk, OwnedByRoot]);
    wait_for_lost_quorum(&lab);
    assert!(flat(&ends(&lab, &["recover", "--plan"], 0)).contains("rebuild from etcd-1, add etcd-4 and etcd-5"));
    lab.exec("etcd-2", "umount /var/lib/etcd");
    lab.exec("etcd-3", "chown -R etcd: /var/lib/etcd");
    ends(&lab, &FULL, 0);
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}

#[test]
fn a_recovery_in_which_a_host_dies_is_taken_over() {
    let (lab, keys) = with_keys(&["--spare", "1"]);
    catalog::cause(&lab, &[Sound, Wiped, WalDamaged]);
    wait_for_lost_quorum(&lab);
    let mut run = spawn_until_step(lab.bastion(), &FULL, "next_ready");
    while_paused(&run, || lab.kill("etcd-2"));
    assert_ne!(run.wait().unwrap().code(), Some(0));
    ends(&lab, &[&FULL[..], &["--dead", "etcd-2"]].concat(), 0);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-3", "etcd-4"]), keys);
    assert_eq!(lab.problem_codes(), ["dead-host-unfenced"]);
}

#[test]
fn a_recovery_that_was_killed_in_its_forced_start_is_taken_over() {
    let (lab, keys) = with_keys(&[]);
    catalog::cause(&lab, &[Stopped, Wiped, WalDamaged]);
    kill_run(spawn_until_step(lab.bastion(), &FULL, "forced/start"));
    ends(&lab, &FULL, 0);
    lab.exec("etcd-1", "systemctl restart etcd");
    wait_until("all members are healthy", || lab.etcdctl_at(&THREE, &["endpoint", "health"]).code == Some(0));
    assert_eq!(lab.keys_of_voters(&THREE), keys);
    assert_eq!(lab.problem_codes(), [""; 0]);
}

/// Writes until etcd raises NOSPACE. `$n` in `key` makes each write a new key, which no compaction frees.
fn exceed_quota(lab: &Lab, key: &str) {
    let put = format!("head -c 300000 /dev/zero | tr '\\0' x | etcdctl put {key}");
    lab.exec("etcd-1", &format!("for n in $(seq 99); do {put} || break; done; etcdctl alarm list | grep NOSPACE && etcdctl endpoint hashkv --cluster"));
}

#[test]
fn a_full_database_is_defragmented() {
    let (lab, keys) = with_keys(&["--set", "ETCD_QUOTA_BACKEND_BYTES=4194304"]);
    for faults in [
        [Sound, Sound, Stopped],
        [Sound, Sound, WalDeleted],
        [Stopped, DatabaseDamaged, DatabaseDamaged],
        [DatabaseDamaged, DatabaseDamaged, ReadOnlyDisk],
    ] {
        exceed_quota(&lab, "key-0");
        catalog::cause(&lab, &faults);
        let (flags, voters) =
            if faults[2] == ReadOnlyDisk { (&["--without", "etcd-3"][..], &THREE[..2]) } else { (&[][..], &THREE[..]) };
        ends(&lab, &[&FULL[..], flags].concat(), 0);
        lab.etcdctl_at(voters, &["put", "key-0", "value"]).expect_success();
        assert_eq!(lab.keys_of_voters(voters), keys);
    }
}

fn recover_with_an_alarm_only_in_the_wal(command: &[&str]) {
    let (lab, keys) = with_keys(&["--set", "ETCD_QUOTA_BACKEND_BYTES=4194304"]);
    persist_writes(&lab, "etcd-1");
    lab.exec("etcd-1", &format!("cp -a {MEMBER}/snap/db /root/db"));
    exceed_quota(&lab, "key-0");
    catalog::cause(&lab, &[Stopped, DatabaseDamaged, DatabaseDamaged]);
    // As if etcd had been killed before it committed its database.
    lab.exec("etcd-1", &format!("cp -a /root/db {MEMBER}/snap/db"));

    let menu: serde_json::Value = serde_json::from_str(&lab.etcdops(&["recover", "-o", "json"]).stdout).unwrap();
    assert_eq!(menu["copies"][0]["alarms"], serde_json::json!(["NOSPACE"]), "{menu:#}");

    ends(&lab, command, 0);
    lab.etcdctl_at(&THREE, &["put", "key-0", "value"]).expect_success();
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}

#[test]
fn an_alarm_that_is_only_in_the_wal_is_disarmed() {
    recover_with_an_alarm_only_in_the_wal(&FULL);
}

#[test]
fn an_alarm_that_is_only_in_the_wal_does_not_survive_a_restore() {
    recover_with_an_alarm_only_in_the_wal(&["recover", "--from-copy", "etcd-1", "--yes"]);
}

/// A recovery ends in this state if a new member gets a snapshot after the compaction.
#[test]
fn members_are_compared_if_only_some_have_cached_the_hash_of_a_compaction() {
    let (lab, _) = with_keys(&["--etcd", "3.5"]);
    ends(&lab, &["defrag", "--compact", "--yes"], 0);
    lab.exec("etcd-2", "systemctl restart etcd");
    wait_until("all members are healthy", || lab.etcdctl_at(&THREE, &["endpoint", "health"]).code == Some(0));
    let output = flat(&ends(&lab, &["health", "--deep", "--timeout", "30s"], 0));
    assert!(output.contains("3 of 3") && !output.contains("not checked"), "{output}");
}

#[test]
fn recovery_fails_if_the_database_stays_over_quota() {
    let (lab, _) = with_keys(&["--set", "ETCD_QUOTA_BACKEND_BYTES=4194304"]);
    exceed_quota(&lab, "large-$n");
    // The alarm can be raised with less than half of the quota in use.
    for host in THREE {
        lab.exec(host, "sed -i s/4194304/1000000/ /etc/default/etcd");
    }
    catalog::cause(&lab, &[Stopped; 3]);
    let output = flat(&ends(&lab, &FULL, 1));
    assert!(output.contains("raise quota-backend-bytes") && !output.contains("recommended now"), "{output}");
    assert!(lab.etcdctl(&["alarm", "list"]).contains("NOSPACE"));
}

#[test]
fn closed_peer_ports_are_named_before_any_recovery() {
    let (lab, keys) = with_keys(&["--etcd", "3.4"]);
    for host in THREE {
        lab.cut(host, &["--port", "2380"]);
    }
    for host in &THREE[1..] {
        lab.exec(host, "systemctl kill -s KILL etcd; systemctl restart --no-block etcd");
    }
    wait_for_lost_quorum(&lab);
    let menu = flat(&ends(&lab, &["recover", "--plan"], 0));
    assert!(
        menu.contains("peer port") && menu.contains("etcdops recover --full") && !menu.contains("(recommended)"),
        "{menu}"
    );
    for host in THREE {
        lab.heal(host);
    }
    wait_until("all members are healthy", || lab.etcdctl_at(&THREE, &["endpoint", "health"]).code == Some(0));
    assert_eq!(lab.keys_of_voters(&THREE), keys);
}
