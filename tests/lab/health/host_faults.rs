//! The advice for full disks, old binaries and wrong clocks comes from measurements on real hosts.

use crate::lab::harness::output::ends;
use crate::lab::recovery::full::{FULL, THREE, flat, wait_for_lost_quorum, with_keys};
use crate::support::hints::Advice;
use crate::support::lab::{Lab, RealHosts};
use crate::support::repair::Repair;
use crate::support::sequence::Change::{Downgrade, PowerOff, Restore, Start, Stop};
use crate::support::sequence::Event::{FollowAdvice, On, Write};
use crate::support::sequence::{Runner, Setup, Testbed, Writes};
use crate::support::wait_until;

const DATA: &str = "/var/lib/etcd/default";
const SNAP: &str = "/var/lib/etcd/default/member/snap";

fn wait_for_advice(lab: &Lab, start_of_hint: &str) -> Advice {
    let mut found = None;
    wait_until(&format!("`health` advises: {start_of_hint}"), || {
        found = lab.advice();
        println!("{found:?}");
        found.as_ref().is_some_and(|advice| advice.hint.starts_with(start_of_hint))
    });
    found.unwrap()
}

fn has_failed(lab: &Lab, host: &str) -> bool {
    lab.try_exec(host, "systemctl is-active etcd").stdout.trim() == "failed"
}

/// `recover` advises only this repair, and refuses to start etcd.
#[track_caller]
fn assert_awaits_repair(lab: &Lab, repair: &str) {
    let menu = flat(&ends(lab, &["recover"], 3));
    assert!(menu.contains(repair) && !menu.contains("(recommended)"), "{menu}");
    let refusal = flat(&ends(lab, &FULL, 3));
    assert!(refusal.contains(repair), "{refusal}");
    println!("{menu}\n{refusal}");
}

fn leftovers_are_named_and_deleted(lab: &Lab) {
    // The third file belongs to a Raft snapshot, so etcd may need it.
    let needed = "0000000000000002-00000000000000ff.snap 00000000000000ff.snap.db";
    lab.exec(
        "etcd-2",
        &format!("cd {SNAP}; fallocate -l 70M tmp4242; fallocate -l 40M 00000000000000a1.snap.db; touch {needed}"),
    );
    lab.fill_except("etcd-2", 20_000);

    let advice = wait_for_advice(lab, "Delete etcd's leftovers on etcd-2");
    assert!(advice.code == "disk-nearly-full" && advice.text.contains("etcd's leftovers (110 MiB)"), "{advice:#?}");
    lab.exec("etcd-2", advice.hint.split('`').nth(1).unwrap());
    lab.exec("etcd-2", &format!("cd {SNAP} && test ! -e tmp4242 && test ! -e 00000000000000a1.snap.db && rm {needed}"));
    lab.unfill("etcd-2");
}

fn old_data_is_named(lab: &Lab) {
    let run = "2026-01-01T000000-abcd";
    let old = format!("/var/lib/etcd/default.etcdops-{run}.old");
    lab.exec("etcd-3", &format!("mkdir -p /var/lib/etcdops/{run} {old} && fallocate -l 100M {old}/db"));
    lab.fill_except("etcd-3", 20_000);

    wait_for_advice(lab, "Release the old data (100 MiB): etcdops clean etcd-3 --old-data-to backups");
    lab.exec("etcd-3", &format!("rm -r /var/lib/etcdops/{run} {old}"));
    lab.unfill("etcd-3");
}

fn old_binaries_are_replaced(lab: &Lab) {
    for host in THREE {
        lab.exec(host, "systemctl stop etcd");
        lab.use_version(host, "3.5");
    }
    // No log names the version yet.
    wait_for_advice(lab, "Install etcd 3.6 on etcd-1, etcd-2, etcd-3");
    for host in THREE {
        lab.try_exec(host, "systemctl start --no-block etcd");
    }
    wait_until("etcd has rejected the data", || THREE.iter().all(|host| has_failed(lab, host)));
    assert_awaits_repair(lab, "Install etcd 3.6 on etcd-1, etcd-2, etcd-3");

    for host in THREE {
        lab.use_version(host, "3.6");
    }
    let advice = wait_for_advice(lab, "etcdops recover");
    assert!(advice.text.contains("is installed now"), "{advice:#?}");
    lab.run_step(&advice.steps[0]);
}

fn full_disks_are_freed(lab: &Lab) {
    for host in &THREE[1..] {
        lab.fill(host);
    }
    let value = "x".repeat(100_000);
    wait_until("etcd has run out of space", || {
        let _ = (0..20).all(|_| lab.try_etcdctl(&["--command-timeout=2s", "put", "key-0", &value]).code == Some(0));
        THREE[1..].iter().all(|host| has_failed(lab, host))
    });
    wait_for_advice(lab, "Free disk space on etcd-2, etcd-3 (other files use");
    assert_awaits_repair(lab, "Free disk space on etcd-2, etcd-3");

    for host in &THREE[1..] {
        lab.unfill(host);
    }
    let advice = wait_for_advice(lab, "etcdops recover");
    assert!(!advice.text.contains("is full"), "{advice:#?}");
    lab.run_step(&advice.steps[0]);
}

/// All hosts share the kernel's clock, so only `date` is wrong, and a firewall stands in for the failing handshakes.
fn wrong_clocks_are_named(lab: &Lab) {
    let shift = |host: &str, by: &str| {
        lab.shadow_tool(host, "date", &format!("#!/bin/sh\nexec /usr/bin/date -d '{by}' \"$@\""));
    };

    shift("etcd-2", "+7 minutes");
    for command in [&["health"][..], &["config", "check"], &["diagnose", "--for", "1s"]] {
        let output = lab.etcdops(&[command, &["--timeout", "30s"]].concat());
        let output = flat(&format!("{} {}", output.stdout, output.stderr));
        assert!(output.contains("The clock of etcd-2 is 7 minutes ahead."), "{output}");
    }

    for host in &THREE[1..] {
        shift(host, "-4 years");
        lab.cut(host, &["--port", "2380"]);
    }
    wait_for_lost_quorum(lab);
    let repair = "Synchronize the clock of etcd-2 and etcd-3 (4 years behind)";
    assert_eq!(wait_for_advice(lab, repair).code, "clock-breaks-tls");
    assert_awaits_repair(lab, repair);

    for host in &THREE[1..] {
        lab.exec(host, "rm /usr/local/sbin/date");
        lab.heal(host);
    }
    wait_until("the cluster is healthy", || lab.etcdops(&["health", "--timeout", "30s"]).code == Some(0));
}

#[test]
fn each_fault_is_advised_until_it_is_repaired() {
    let (lab, keys) = with_keys(&["--etcd", "3.6", "--tls", "--disk-mb", "400"]);
    leftovers_are_named_and_deleted(&lab);
    old_data_is_named(&lab);
    old_binaries_are_replaced(&lab);
    full_disks_are_freed(&lab);
    wrong_clocks_are_named(&lab);

    let found = lab.etcdctl(&["get", "--prefix", "key-", "--keys-only"]);
    assert_eq!(found.split_whitespace().collect::<Vec<_>>(), Vec::from_iter(&keys));
}

#[test]
fn missing_inodes_and_another_release_on_the_spare_host_are_named() {
    let (lab, keys) = with_keys(&["--spare", "1", "--data-mount"]);
    let limit_inodes = |count: &str| lab.exec("etcd-2", &format!("mount -o remount,nr_inodes={count} {DATA}"));

    lab.exec("etcd-2", &format!("systemctl stop etcd; rm -f {DATA}/member/wal/*.tmp"));
    limit_inodes(&format!("$(df --output=iused {DATA} | tail -n 1 | tr -d ' ')"));
    lab.try_exec("etcd-2", "systemctl start --no-block etcd");
    wait_for_advice(&lab, "Free inodes on etcd-2");
    limit_inodes("10000");
    lab.etcdops(&FULL).expect_success();

    lab.kill("etcd-3");
    lab.use_version("etcd-4", "3.5.16");
    let recover = ["recover", "--full", "--dead", "etcd-3", "--yes", "--timeout", "30s"];
    lab.etcdops(&recover).assert_output(0, &["Install etcd 3.5.35 on etcd-4, then run: etcdops recover --full"]);
    lab.use_version("etcd-4", "3.5.35");
    lab.etcdops(&recover).expect_success();

    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-4"]), keys);
}

#[test]
fn member_left_out_of_a_manual_restore_is_replaced_and_put_back_needs_its_version() {
    let setup = Setup { minor: 6, ..Setup::THREE };
    let mut cluster = Runner::new(setup, RealHosts::new(setup));
    let all = || vec![1, 2, 3];

    cluster.given(&[On(all(), Stop), On(vec![1, 2], Restore), On(vec![1, 2], Start), Write(20)]);
    // The restore has lost writes that only etcd-3 still has, so the operator decides first.
    cluster.expect(0, "recover --full", 3, "has no backup from after the loss");
    cluster.testbed.run(0, &["health", "--accept-state"]);
    cluster.given(&[FollowAdvice(0)]);
    cluster.assert_last_outcome(0, "Add etcd-3");
    cluster.assert_serves_all_but(3, &Writes::new());

    cluster.given(&[On(all(), Downgrade), On(all(), Restore)]);
    cluster.expect(0, "recover --put-back", 3, "Install etcd 3.6 on etcd-1, etcd-2, etcd-3");
    for number in all() {
        cluster.testbed.repair(number, Repair::Install(6));
    }
    cluster.expect(0, "recover --put-back", 0, "");
    cluster.assert_serves_all_but(3, &Writes::new());
}

#[test]
fn recovery_accepts_a_cluster_version_that_was_never_decided() {
    let setup = Setup { minor: 4, ..Setup::THREE };
    let mut cluster = Runner::new(setup, RealHosts::new(setup));

    // The leader has never seen etcd-3, so the cluster version stays at 3.0.
    cluster.given(&[On(vec![1, 2, 3], Stop), On(vec![1, 2], Restore), On(vec![1, 2], Start), Write(2)]);
    wait_until("the cluster version is 3.0", || {
        cluster.testbed.lab.try_exec("etcd-1", "curl -s http://etcd-1:2379/version").stdout.contains("\"3.0.0\"")
    });
    cluster.given(&[On(vec![1], Stop), On(vec![2, 3], PowerOff)]);

    cluster.expect(0, "recover --force-new-cluster", 0, "");
    assert!(!cluster.last.output.contains("cluster version"), "{}", cluster.last.output);
    cluster.assert_serves_all_but(1, &Writes::new());
}
