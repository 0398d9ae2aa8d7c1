//! Waits that cannot succeed, on real hosts. The reason for their end shows that no timeout was waited for.

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::membership::assert_healthy_with;
use crate::support::runs::{journal, spawn_until_step, while_paused};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// Powers a host off when a step begins. Returns the record of the run's end.
fn kill_during(lab: &Lab, command: &[&str], step: &str, host: &str) -> String {
    let mut run = spawn_until_step(lab.bastion(), command, step);
    while_paused(&run, || lab.kill(host));
    let killed = std::time::Instant::now();
    assert!(!run.wait().unwrap().success());
    let records = std::fs::read_to_string(journal(lab.bastion()).unwrap()).unwrap();
    let end = records.lines().last().unwrap().to_owned();
    println!("after {:?}: {end}", killed.elapsed());
    end
}

#[test]
fn join_stops_waiting_for_a_dead_host_and_names_it() {
    let lab = Lab::up(&["--members", "3", "--spare", "1", "--settled"]);
    lab.etcdctl(&["put", "key", "kept"]);
    let end = kill_during(&lab, &["add-member", "etcd-4", "--no-backup", "--yes"], "joined/start", "etcd-4");
    assert!(end.contains("etcd-4 is down or unreachable"), "{end}");
    lab.start("etcd-4");
    ends(&lab, &["resume", "--yes"], 0);
    assert_healthy_with(&lab, &["etcd-1", "etcd-2", "etcd-3", "etcd-4"]);
}

#[test]
fn join_stops_waiting_without_quorum_and_names_the_dead_member() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "key", "kept"]);
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default");
    }
    wait_until("quorum is lost", || lab.etcdops(&["recover", "--force-new-cluster", "--plan"]).code == Some(0));
    let recover = ["recover", "--force-new-cluster", "etcd-1", "--yes"];
    let end = kill_during(&lab, &recover, "[etcd-3]/join/joined/add", "etcd-2");
    assert!(end.contains("no quorum because etcd-2 is down") && !end.contains("remove-member etcd-3"), "{end}");
    let kept = lab.etcdctl_at(&["etcd-1"], &["get", "key", "--consistency=s", "--print-value-only"]).expect_success();
    assert_eq!(kept.trim(), "kept");
}

#[test]
fn start_stops_waiting_for_a_failed_or_crash_looping_unit() {
    let lab = Lab::up(&["--members", "3"]);
    let hook = "/etc/systemd/system/etcd.service.d/hook.conf";
    // Without its peers, etcd does not finish its start before it is killed.
    lab.cut("etcd-3", &["--port", "2380"]);
    for (restart, found) in [("no", "etcd on etcd-3 is failed"), ("always", "etcd on etcd-3 is crash-looping")] {
        let unit = format!("[Service]\\nType=simple\\nRuntimeMaxSec=18\\nKillSignal=KILL\\nRestart={restart}\\n");
        let install = format!("mkdir -p $(dirname {hook}); printf '{unit}' >{hook}; systemctl daemon-reload");
        lab.exec("etcd-3", &format!("{install}; systemctl stop etcd"));
        let output = ends(&lab, &["start", "etcd-3", "--yes"], 1);
        println!("{output}");
        assert!(output.contains("stopped waiting") && output.contains(found), "{output}");
    }
    lab.heal("etcd-3");
    lab.exec("etcd-3", &format!("systemctl stop etcd; rm {hook}; systemctl daemon-reload"));
    ends(&lab, &["start", "etcd-3", "--yes"], 0);
    assert_healthy_with(&lab, &HOSTS);
}
