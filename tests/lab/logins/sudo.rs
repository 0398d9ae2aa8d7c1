//! The questions of sudo, and its I/O log.

use etcdops::base::files::write_private;

use super::{HEALTH, HOSTS, assert_all_checked, count, count_failures, read_invocation, start_lab};
use crate::support::lab::{Lab, PASSWORD};
use crate::support::wait_until;

fn add_sudo_default(lab: &Lab, host: &str, option: &str) {
    lab.exec(host, &format!("echo 'Defaults:ops {option}' >>/etc/sudoers.d/ops"));
}

#[test]
fn a_mistyped_password_costs_one_attempt_with_and_without_the_flag() {
    let lab = start_lab("sudo-faillock banner tcsh");

    let mut operator = lab.attend(HEALTH);
    operator.wait_for_question();
    operator.type_secret("typo");
    assert_all_checked(&operator.finish(0, 2));
    assert_eq!(count_failures(&lab), 1);

    let before = read_invocation(&lab, "etcd-1");
    let mut operator = lab.attend("restart etcd-1 --yes -K");
    operator.answer_until("Password of sudo on the hosts of lab: ");
    operator.type_secret("typo");
    operator.finish(0, 1);
    assert_eq!(count_failures(&lab), 2);
    assert_ne!(read_invocation(&lab, "etcd-1"), before);

    let mut operator = lab.attend("health -K | cat");
    operator.answer_until("Password of sudo on the hosts of lab: ");
    operator.type_secret("typo");
    assert!(operator.finish(0, 0).contains("was rejected"));
    assert_eq!(count_failures(&lab), 3);
}

fn leave_questions_unanswered(lab: &Lab) {
    lab.etcdops(&["restart", "etcd-1", "--yes"]).assert_output(3, &["cannot ask \"sudo password\""]);

    let mut operator = lab.attend(HEALTH);
    for _ in HOSTS {
        operator.wait_for_question();
        operator.type_secret("");
    }
    assert!(operator.finish(0, 3).contains("the login was skipped"));

    let mut operator = lab.attend("restart etcd-1 --yes");
    operator.wait_for_question();
    operator.press_ctrl_c();
    operator.finish(4, 1);
}

#[test]
fn unanswered_prompt_is_not_a_failed_login() {
    let lab = start_lab("sudo-faillock");
    leave_questions_unanswered(&lab);
    assert_eq!(count_failures(&lab), 0);
}

#[test]
fn sudo_rs_asks_the_same_questions() {
    let lab = start_lab("sudo-rs uutils sudo-faillock sudo-code");
    leave_questions_unanswered(&lab);
    assert_eq!(count_failures(&lab), 0);

    let mut operator = lab.attend("replace-member etcd-3 --yes");
    operator.wait_for_question();
    operator.type_secret("typo");
    operator.finish(0, 5);
    assert_eq!(count_failures(&lab), 1);
    lab.keys_of_voters(&HOSTS);
}

#[test]
fn restore_needs_one_code_per_host_and_warns_of_the_io_log() {
    let lab = start_lab("sudo-code use-pty");
    add_sudo_default(&lab, "etcd-2", "passprompt_override");
    for host in HOSTS {
        add_sudo_default(&lab, host, "!compress_io");
    }
    lab.etcdctl(&["put", "kept", "a-value-for-the-log"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    lab.etcdctl(&["del", "kept"]);

    let output = lab.attend("recover --from-backup --yes").finish(0, 4);
    assert!(output.contains("I/O log of sudo on etcd-1, etcd-2 and etcd-3 will store the whole database"), "{output}");
    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));
    assert_eq!((count(&lab, |counts| counts.sudo_accepted), count_failures(&lab)), (3, 0));

    for host in HOSTS {
        wait_until("the shells have ended", || lab.exec(host, "ls /dev/shm; pgrep -f 'etcdop[s]'; true").is_empty());
        lab.exec(host, &format!("cd /var/log/sudo-io && grep -rq a-value-for-the-log && ! grep -rq {PASSWORD}"));
    }
}

#[test]
fn plan_warns_only_of_data_that_the_io_log_stores() {
    let lab = Lab::up(&[]);
    add_sudo_default(&lab, "etcd-1", "log_input");
    add_sudo_default(&lab, "etcd-2", "log_output");
    let runbook = "title: Register\nparameters: {token: {type: secret, default: 'env:HOME'}}\nsteps:\n\
        - {id: register, hosts: [etcd-1, etcd-2], do: {host.run: {script: 'true', affects: none, secrets: {TOKEN: '${{ token }}'}}}}\n";
    write_private(&lab.bastion().home().join("register.yaml"), runbook.as_bytes()).unwrap();

    for (command, warning) in [
        ("run ./register.yaml", Some("sudo on etcd-1 will store the runbook's secrets")),
        ("backup --offline etcd-2", Some("sudo on etcd-2 will store the whole database")),
        ("backup --offline etcd-1", None),
        ("restart etcd-1", None),
    ] {
        let arguments: Vec<&str> = command.split(' ').chain(["--plan"]).collect();
        let plan = lab.etcdops(&arguments).assert_output(0, warning.as_slice());
        assert_eq!(plan.contains("I/O log"), warning.is_some(), "{plan}");
    }
}

#[test]
fn sudo_can_authenticate_through_the_forwarded_agent() {
    let lab = start_lab("sudo-agent");
    let before = read_invocation(&lab, "etcd-1");
    lab.etcdops(&["restart", "etcd-1", "--yes"]).expect_success();
    assert_ne!(read_invocation(&lab, "etcd-1"), before);
}

#[test]
fn sudo_gets_a_terminal_if_it_requires_one() {
    let lab = start_lab("requiretty sudo-faillock");
    add_sudo_default(&lab, "etcd-2", "!use_pty");
    lab.etcdctl(&["put", "kept", "\x03\x04\x11\x13\r\n~."]);

    lab.attend("backup --offline etcd-1 --yes").finish(0, 1);
    lab.attend("recover --from-backup --yes").finish(0, 1);
    assert!(lab.keys_of_voters(&HOSTS).contains("kept"));
    assert_eq!(count_failures(&lab), 0);
}
