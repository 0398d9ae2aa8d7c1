//! Faults for which `health` must name the cause and its cure, because no command of etcdops repairs them.

use crate::lab::harness::output::ends;
use crate::support::lab::Lab;
use crate::support::membership::assert_healthy_with;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// The output of `health` on one line, once it has this text.
fn await_health(lab: &Lab, text: &str) -> String {
    let mut output = String::new();
    wait_until(text, || {
        let ran = lab.etcdops(&["health", "--timeout", "20s"]);
        println!("{}", ran.stdout);
        output = ran.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        output.contains(text)
    });
    output
}

#[test]
fn a_memory_limit_is_named() {
    let lab = Lab::up(&["--engine", "podman", "--members", "3", "--tls"]);
    let edit = |change: &str| {
        let unit = "$(systemctl show etcd -p FragmentPath --value)";
        lab.exec("etcd-3", &format!("systemctl stop etcd; sed -i '{change}' {unit}; systemctl daemon-reload"));
    };
    let value = "v".repeat(120_000);
    for _ in 0..40 {
        lab.etcdctl(&["put", "key", &value]);
    }
    edit("s/--network host/& --memory 8m/");
    let output = ends(&lab, &["start", "etcd-3", "--yes"], 1);
    assert!(output.contains("--memory 8m") && !output.contains("cause is unknown"), "{output}");
    assert!(await_health(&lab, "--memory 8m").contains("Raise the memory limit"));
    edit("s/--memory 8m/--memory 1g/");
    ends(&lab, &["start", "etcd-3", "--yes"], 0);
    assert_healthy_with(&lab, &HOSTS);
}

#[test]
fn a_path_that_drops_large_packets_is_named_and_not_relied_on() {
    for tls in [&[][..], &["--tls"]] {
        let lab = Lab::up(&[&["--members", "3"], tls].concat());
        ends(&lab, &["move-leader", "etcd-1", "--yes"], 0);
        let rules = "tcp dport 2380 meta length > 1400 drop; tcp sport 2380 meta length > 1400 drop";
        lab.exec(
            "etcd-3",
            &format!("nft 'table ip mtu {{ chain i {{ type filter hook input priority 0; {rules}; }}; }}'"),
        );
        assert!(await_health(&lab, "MTU").contains("can lose 0"));
        let before = lab.exec("etcd-2", "pidof etcd");
        ends(&lab, &["restart", "etcd-2", "--yes"], 3);
        assert_eq!(lab.exec("etcd-2", "pidof etcd"), before);
        lab.etcdctl_at(&["etcd-1"], &["put", "key", &"v".repeat(6000)]).expect_success();
        let output = await_health(&lab, "degraded");
        assert!(output.contains("MTU") && !output.contains("cause is unknown"), "{output}");
        lab.exec("etcd-3", "nft delete table ip mtu");
        await_health(&lab, "is healthy: 3 of 3 members up, can lose 1");
    }
}

#[test]
fn every_blocked_peer_port_is_named() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.4"]);
    for host in HOSTS {
        lab.cut(host, &["--port", "2380", "--reject"]);
    }
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd; systemctl start --no-block etcd");
    }
    let output = await_health(&lab, "firewall of etcd-1, etcd-2 and etcd-3");
    assert!(!output.contains("recover"), "{output}");
    for host in HOSTS {
        lab.heal(host);
    }
    await_health(&lab, "is healthy: 3 of 3 members up");
}

#[test]
fn unit_that_stays_activating_stops_a_restart_and_is_named() {
    let lab = Lab::up(&["--members", "3"]);
    ends(&lab, &["move-leader", "etcd-3", "--yes"], 0);
    lab.exec(
        "etcd-1",
        r"printf '#!/bin/sh\n%s\n' $(command -v etcd) >/usr/local/bin/start-etcd; chmod 755 /usr/local/bin/start-etcd
          mkdir -p /etc/systemd/system/etcd.service.d; cd /etc/systemd/system/etcd.service.d
          printf '[Service]\nExecStart=\nExecStart=/usr/local/bin/start-etcd\n' >wrapper.conf; systemctl daemon-reload",
    );
    let before = lab.exec("etcd-2", "pidof etcd");
    let output = ends(&lab, &["restart", "etcd-1", "etcd-2", "--yes"], 1);
    assert!(output.contains("still activating"), "{output}");
    assert_eq!(lab.exec("etcd-2", "pidof etcd"), before);
    let output = await_health(&lab, "NotifyAccess=all");
    assert!(output.contains("etcdops restart etcd-1") && !output.contains("etcdops start"), "{output}");
    lab.exec("etcd-1", "sed -i '2s/^/exec /' /usr/local/bin/start-etcd");
    ends(&lab, &["restart", "etcd-1", "--yes"], 0);
    assert_eq!(lab.exec("etcd-1", "systemctl is-active etcd; ls /run/systemd/system/etcd.service.d; true"), "active\n");
}
