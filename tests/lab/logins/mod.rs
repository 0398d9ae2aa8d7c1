//! Hosts whose sshd or sudo asks questions.

mod commands;
mod pipes;
mod proxies;
mod spares;
mod ssh;
mod sudo;

use std::fs;

use etcdops::base::files::write_private;

use crate::support::lab::{Lab, LoginCounts};

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const VERSION: &str = "3.5.35";
/// A loaded machine needs more than the default timeout.
const HEALTH: &str = "health --timeout 60s";

/// A lab with these conditions, and with the smallest inventory.
fn start_lab(conditions: &str) -> Lab {
    let options: Vec<&str> = conditions.split(' ').flat_map(|condition| ["--condition", condition]).collect();
    let lab = Lab::up(&options);
    edit_file(&lab, "etcdops.yaml", |text| text.split("    hosts:").next().unwrap().replace("10.77.0.1", "etcd-"));
    lab
}

fn edit_file(lab: &Lab, name: &str, edit: impl FnOnce(&str) -> String) {
    let path = lab.dir().join(name);
    write_private(&path, edit(&fs::read_to_string(&path).unwrap()).as_bytes()).unwrap();
}

/// The option takes precedence over earlier ones.
fn set_ssh_option(lab: &Lab, option: &str) {
    edit_file(lab, "ssh/config", |text| format!("Host *\n  {option}\n{text}"));
}

fn configure_sshd(lab: &Lab, line: &str) {
    for host in HOSTS {
        crate::lab::connections::ssh_limits::configure_sshd(lab, host, line);
    }
}

fn tunnel_etcd_through_ssh(lab: &Lab) {
    edit_file(lab, "etcdops.yaml", |text| format!("{text}    api: ssh\n"));
}

/// The sum over all members.
fn count(lab: &Lab, select: impl Fn(LoginCounts) -> u32) -> u32 {
    HOSTS.iter().map(|host| select(lab.login_counts(host))).sum()
}

fn count_failures(lab: &Lab) -> u32 {
    count(lab, |counts| counts.ssh_failed + counts.sudo_failed)
}

fn read_invocation(lab: &Lab, host: &str) -> String {
    lab.exec(host, "systemctl show -P InvocationID etcd")
}

#[track_caller]
fn assert_all_checked(output: &str) {
    assert!(output.contains("3 of 3") && !output.to_lowercase().contains("not checked:"), "{output}");
}

#[track_caller]
fn assert_no_host_is_blamed(output: &str) {
    for blame in ["--dead", "gone for good", "power", "slow", "timed out", "--password-file"] {
        assert!(!output.contains(blame), "`{blame}` in: {output}");
    }
}
