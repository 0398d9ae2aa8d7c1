//! `backup --follow` on real hosts.

use serde_json::Value;

use super::done;
use super::timers::installed_on;
use crate::support::follower::{ARGUMENTS, Follower, wait_until_stored};
use crate::support::lab::Lab;
use crate::support::wait_until;
use crate::support::writer::Writer;

const MEMBERS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

#[test]
fn every_stored_write_returns_after_all_disks_are_lost() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6.16", "--tls", "--auth", "--inventory", "smallest"]);
    let mut follower = Follower::spawn(&mut lab.bastion().etcdops_command(&ARGUMENTS));
    follower.wait_for("Following ");
    let store = super::path(&super::backups(&lab)[0]).ancestors().nth(2).unwrap().to_owned();

    let writer = Writer::start(&lab, "3.6.16", &MEMBERS);
    done(&lab.etcdops(&["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"]));
    writer.end(&lab);
    wait_until_stored(&store);
    let read_all = || {
        let all: Value = serde_json::from_str(&lab.etcdctl(&["get", "--prefix", "", "-w", "json"])).unwrap();
        all["kvs"].clone()
    };
    let before = read_all();

    for host in MEMBERS {
        lab.kill(host);
    }
    for host in MEMBERS {
        lab.start(host);
        lab.exec(host, "systemctl kill -s KILL etcd; systemctl stop etcd; rm -r /var/lib/etcd/default/member");
    }

    done(&lab.etcdops(&["recover", "--full", "--yes"]));
    assert_eq!(read_all(), before);
    wait_until_stored(&store);
    assert_eq!(lab.problem_codes(), [""; 0]);
}

/// A spare host is the machine with etcdops.
#[test]
fn the_service_survives_a_kill_and_a_reboot_and_moves_to_the_backups_of_its_timer() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--tls", "--client-cert-auth", "--auth"]);
    let here = "etcd-4";
    let dir = installed_on(&lab, here);
    let etcdops = |words: &str| lab.try_exec(here, &format!("etcdops --config {dir}/etcdops.yaml {words}"));
    let unit = "etcdops-follow-lab.service";
    let is_active = || lab.try_exec(here, &format!("systemctl is-active {unit}")).stdout == "active\n";
    let put_and_read = |value: &str| {
        lab.etcdctl(&["put", "key", value]);
        wait_until("the write can be restored", || etcdops("backups get key --at '0s ago'").stdout == value);
    };

    done(&etcdops("backup --follow --install-timer 6h --yes"));
    lab.exec(here, &format!("systemd-analyze verify /etc/systemd/system/{unit}"));
    put_and_read("installed");
    etcdops("backup --follow --yes").assert_output(3, &["another follower is running"]);

    lab.exec(here, &format!("systemctl kill -s KILL {unit}"));
    put_and_read("killed");
    lab.kill(here);
    lab.start(here);
    // The lab's inventory is in /run.
    installed_on(&lab, here);
    put_and_read("rebooted");

    lab.exec(here, "systemctl start etcdops-backup-lab.service");
    wait_until("the chain is verified", || {
        lab.exec(here, &format!("journalctl -o cat -u {unit}")).contains("Verified the changes of backup")
    });

    done(&etcdops("backup --install-timer 1h --yes"));
    assert!(is_active(), "a new interval keeps the follower");
    assert!(etcdops("health -o prometheus").stdout.contains("etcdops_backup_restorable_timestamp_seconds{"));

    done(&etcdops("backup --follow --remove-timer --yes"));
    assert!(!is_active());
    lab.exec(here, "systemctl is-active etcdops-backup-lab.timer");
    assert!(!etcdops("health -o prometheus").stdout.contains("etcdops_backup_restorable_timestamp_seconds{"));

    done(&etcdops("backup --follow --install-timer 6h --yes"));
    done(&etcdops("backup --remove-timer --yes"));
    assert!(!is_active());
    assert_ne!(lab.try_exec(here, "ls /etc/systemd/system/etcdops-*").code, Some(0));
}
