//! Hosts whose system tools are older, newer or broken.

use crate::lab::connections::ssh_routes::with_password;
use crate::lab::harness::output::{ends, said};
use crate::support::cache;
use crate::support::cli::binary_path;
use crate::support::lab::{Lab, PASSWORD};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn reject_option(lab: &Lab, tool: &str, option: &str) {
    let script = format!(
        "#!/bin/sh\ncase \" $* \" in *' {option}'*) echo \"{tool}: unrecognized option\" >&2; exit 1 ;; esac\nexec /usr/bin/{tool} \"$@\""
    );
    lab.shadow_tool("etcd-2", tool, &script);
}

fn read_units(lab: &Lab) -> [String; 3] {
    HOSTS.map(|host| lab.exec(host, "/usr/bin/systemctl show etcd -p InvocationID -p DropInPaths"))
}

#[test]
fn an_old_tool_is_reported_and_refused_before_any_change() {
    let lab = Lab::up(&["--inventory", "smallest", "--settled"]);
    let before = read_units(&lab);
    for (tool, option, needed) in [
        ("systemctl", "--value", "systemd 236"),
        ("systemd-run", "--collect", "systemd 236"),
        ("setpriv", "--init-groups", "util-linux 2.31"),
        ("find", "-printf", "findutils"),
        ("awk", "", "awk, grep"),
    ] {
        reject_option(&lab, tool, option);
        ends(&lab, &["backup", "--yes"], 0);
        assert!(ends(&lab, &["config", "check"], 2).contains(needed), "{tool}");
        assert!(lab.etcdops(&["health", "-o", "json"]).stdout.contains("host-tools-missing"), "{tool}");
        for command in
            ["recover --from-backup", "replace-member etcd-2", "backup --offline etcd-2", "debug-log on etcd-2"]
        {
            let words: Vec<&str> = command.split(' ').chain(["--yes"]).collect();
            let refusal = ends(&lab, &words, 3);
            assert!(refusal.contains(needed), "{tool}, {command}: {refusal}");
        }
        assert_eq!(read_units(&lab), before, "{tool}");
        lab.exec("etcd-2", &format!("rm /usr/local/sbin/{tool}"));
    }

    reject_option(&lab, "tar", "");
    ends(&lab, &["config", "check"], 0);
    ends(&lab, &["health", "-o", "nagios"], 0);
    assert!(ends(&lab, &["backup", "--offline", "etcd-2", "--yes"], 3).contains("GNU tar"));
    ends(&lab, &["restart", "etcd-2", "--yes"], 0);
    reject_option(&lab, "namei", "");
    let before = read_units(&lab);
    ends(&lab, &["restart", "etcd-2", "--yes", "--accept", "host_tools"], 0);
    assert_ne!(read_units(&lab)[1], before[1]);
}

#[test]
fn a_failed_inspection_does_not_mean_that_etcd_is_absent() {
    let lab = Lab::up(&["--inventory", "smallest"]);
    let before = read_units(&lab);
    for (tool, option, cause) in [("systemctl", "show", "systemctl show failed"), ("dd", "iflag", "coreutils")] {
        reject_option(&lab, tool, option);
        for (command, code) in [(&["config", "check"][..], 2), (&["replace-member", "etcd-2", "--yes"], 3)] {
            let output = ends(&lab, command, code);
            assert!(output.contains(cause) && !output.contains("not found"), "{output}");
        }
        lab.exec("etcd-2", &format!("rm /usr/local/sbin/{tool}"));
    }
    assert_eq!(read_units(&lab), before);
}

/// Debian 13 has OpenSSH 10.
#[test]
fn a_host_that_accepts_the_connection_is_not_offered_as_dead() {
    let lab = Lab::up(&["--debian", "13", "--spare", "1"]);
    let station = lab.workstation("etcd-4");
    station.add_account("root");
    lab.put(binary_path(), "etcd-4", "/usr/bin/etcdops", "755");
    station.run("root", "etcdops init etcd-1 --yes; etcdops backup --yes").expect_success();
    lab.put(&cache().join("extras/sudo-rs"), "etcd-2", "/usr/local/bin/sudo", "4755");
    for host in ["etcd-2", "etcd-3"] {
        lab.exec(host, "systemctl stop etcd");
    }
    let configure_sshd = |line: &str| format!("echo '{line}' >/etc/ssh/sshd_config.d/a.conf; systemctl restart ssh");
    let occupy_sshd = "systemd-run -p Type=notify -p NotifyAccess=all bash -c \
        'exec 3<>/dev/tcp/127.0.0.1/22; read <&3; systemd-notify --ready; sleep 100'";
    for (fault, cause) in [
        ("sed -i s/NOPASSWD:// /etc/sudoers.d/ops".to_owned(), "sudo password"),
        ("sed -i '/^ops:/s|/bin/bash|/usr/sbin/nologin|' /etc/passwd".to_owned(), "not available"),
        ("sed -i '/^ops:/s|/usr/sbin/nologin|/bin/false|' /etc/passwd".to_owned(), "exited with status 1"),
        (configure_sshd("Ciphers 3des-cbc"), "no matching cipher"),
        (format!("{}; {occupy_sshd}", configure_sshd("MaxStartups 1")), "MaxStartups"),
    ] {
        lab.exec("etcd-2", &fault);
        let plan = said(&station.run("root", "etcdops recover --plan"));
        assert!(plan.contains(cause) && !plan.contains("--dead"), "{plan}");
        assert_eq!(station.run("root", "etcdops recover --force-new-cluster etcd-1 --dead etcd-2 --yes").code, Some(3));
    }
}

#[test]
fn sudo_rs_accepts_the_password() {
    let lab = Lab::up(&["--debian", "13", "--sudo", "password"]);
    for host in HOSTS {
        lab.put(&cache().join("extras/sudo-rs"), host, "/usr/local/bin/sudo", "4755");
    }
    let before = read_units(&lab);
    let output = with_password(&lab, &["restart", "etcd-2", "--yes", "-K", "--timeout", "30s"], PASSWORD);
    assert_ne!(read_units(&lab)[1], before[1], "{output}");
}
