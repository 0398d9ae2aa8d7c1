//! Members that only the bastion cannot reach, for a while or for good.

use std::thread;
use std::time::Duration;

use crate::support::lab::{Finished, Lab};

/// Runs a command while the packets between the bastion and the host are dropped for the given time.
pub fn while_cut_off(lab: &Lab, host: &str, length: Duration, command: impl FnOnce() -> Finished) -> Finished {
    lab.cut(host, &["--from", "bastion"]);
    thread::scope(|scope| {
        scope.spawn(|| {
            // The delay is the fault, not a wait for a condition.
            thread::sleep(length);
            lab.heal(host);
        });
        command()
    })
}

#[test]
fn a_long_timeout_waits_for_a_slow_connection() {
    let lab = Lab::up(&["--members", "3", "--tls", "--auth", "--inventory", "smallest"]);
    let run = |command: &str| {
        let arguments: Vec<&str> = command.split(' ').chain(["--timeout", "60s"]).collect();
        while_cut_off(&lab, "etcd-2", Duration::from_secs(14), || lab.etcdops(&arguments))
    };

    run("health").assert_output(0, &["for etcd-2 to respond", "3 of 3"]);
    run("health --no-ssh").assert_output(0, &["3 of 3"]);

    let before = lab.exec("etcd-2", "systemctl show -P InvocationID etcd");
    run("restart etcd-2 --yes").assert_output(0, &["for etcd-2 to respond"]);
    assert_ne!(lab.exec("etcd-2", "systemctl show -P InvocationID etcd"), before);
}

#[test]
fn only_a_member_that_its_peers_have_lost_may_be_declared_dead() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdops(&["move-leader", "etcd-2", "--yes"]).expect_success();
    lab.cut("etcd-2", &["--from", "bastion"]);
    for command in [&["health"][..], &["recover", "--plan"], &["remove-member", "etcd-2", "--plan"]] {
        let ended = lab.etcdops(command);
        assert!(!format!("{}{}", ended.stdout, ended.stderr).contains("--dead"), "{ended:#?}");
    }

    // etcd keeps reporting these peer connections for minutes. The test's own limit is shorter than the timeout.
    lab.cut("etcd-2", &[]);
    lab.etcdops(&["health", "--timeout", "1h"]).assert_output(10, &["--dead etcd-2"]);
}
