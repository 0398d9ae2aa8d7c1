//! The questions and rejections of ssh.

use std::os::unix::fs::symlink;
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

use super::{
    HEALTH, HOSTS, assert_all_checked, assert_no_host_is_blamed, configure_sshd, count, count_failures, edit_file,
    read_invocation, set_ssh_option, start_lab, tunnel_etcd_through_ssh,
};
use crate::support::lab::Finished;
use crate::support::terminal::Terminal;
use crate::support::{cache, wait_until};

#[test]
fn a_mistyped_password_reaches_one_host_and_the_right_one_is_reused() {
    let lab = start_lab("ssh-password");
    let mut operator = lab.attend(HEALTH);
    operator.wait_for_question();
    operator.type_secret("typo");

    assert_all_checked(&operator.finish(0, 2));
    assert_eq!((count(&lab, |counts| counts.ssh_accepted), count_failures(&lab)), (3, 1));
}

#[test]
fn a_passphrase_is_asked_once() {
    let lab = start_lab("key-passphrase jump-host");
    assert_all_checked(&lab.attend(HEALTH).finish(0, 1));
    lab.etcdops(&["restart", "etcd-1", "--yes"]).assert_output(3, &["passphrase for key", "ssh-add"]);
}

#[test]
fn script_gets_no_prompt_and_causes_no_failed_login() {
    let lab = start_lab("ssh-code");
    let before = read_invocation(&lab, "etcd-1");

    let refusal = lab.etcdops(&["restart", "etcd-1", "--yes"]).assert_output(3, &["One-time password", "terminal"]);
    assert_no_host_is_blamed(&refusal);
    let output = lab.attend("health | cat").finish(0, 0);
    assert!(output.contains("One-time password"), "{output}");

    assert_eq!(read_invocation(&lab, "etcd-1"), before);
    assert_eq!(count_failures(&lab), 0);
    lab.attend("restart etcd-1 --yes | cat").finish(0, 3);
    assert_ne!(read_invocation(&lab, "etcd-1"), before);

    lab.exec("etcd-3", "systemctl stop etcd");
    assert_no_host_is_blamed(&lab.etcdops(&["health"]).assert_output(10, &["Fix the login"]));
}

#[test]
fn timeout_pauses_during_a_prompt_and_a_host_can_be_skipped() {
    let lab = start_lab("ssh-code");
    let mut operator = lab.attend("health");
    let skipped = operator.wait_for_question();
    // The operator takes longer than the timeout.
    thread::sleep(Duration::from_secs(12));
    operator.type_secret("");

    let output = operator.finish(0, 3);
    assert!(output.contains(&format!("of {skipped} (ssh: the login was skipped)")), "{output}");
    assert_no_host_is_blamed(&output);
    assert_eq!((count(&lab, |counts| counts.ssh_accepted), count_failures(&lab)), (2, 0));
}

#[test]
fn a_login_starts_again_after_the_grace_time_of_sshd() {
    let lab = start_lab("ssh-code");
    crate::lab::connections::ssh_limits::configure_sshd(&lab, "etcd-1", "LoginGraceTime 8");

    let mut operator = lab.attend("logs etcd-1");
    operator.wait_for_question();
    wait_until("sshd ends the login", || lab.try_exec("etcd-1", "pgrep -f 'sshd: op[s]'").code == Some(1));
    operator.answer();

    let output = operator.finish(0, 2);
    assert!(output.contains("Logging in again"), "{output}");
}

#[test]
fn max_sessions_of_one_needs_no_extra_one_time_code() {
    let lab = start_lab("ssh-code max-sessions-1");
    lab.attend("replace-member etcd-3 --yes").finish(0, 3);
    lab.keys_of_voters(&HOSTS);
}

#[test]
fn existing_control_master_is_reused_and_stays_open() {
    let lab = start_lab("ssh-code control-master");
    tunnel_etcd_through_ssh(&lab);
    let config = lab.dir().join("ssh/config").display().to_string();
    let _sessions = HOSTS.map(|host| {
        let mut command = lab.bastion().command("ssh", &["-F", &config, host, "echo logged-in; cat"]);
        command.stdin(Stdio::inherit());
        let mut session = Terminal::spawn(command);
        session.wait_for_text("`ops': ");
        session.send(&format!("{}\r", lab.control("code", &[host])));
        session.wait_for_text("logged-in");
        session
    });

    lab.etcdops(&["replace-member", "etcd-3", "--yes"]).expect_success();
    lab.keys_of_voters(&HOSTS);
    assert_eq!(count(&lab, |counts| counts.ssh_accepted), 3);

    let run = |program, arguments: &[&str]| Finished::from(lab.bastion().command(program, arguments).output().unwrap());
    for host in HOSTS {
        run("ssh", &["-F", &config, "-O", "check", host]).expect_success();
    }
    let listeners = run("ss", &["--unix", "--listening"]).expect_success();
    assert!(!listeners.contains("/tmp/etcdops-"), "a forward remains:\n{listeners}");
}

#[test]
fn a_watch_tries_a_rejected_key_once() {
    let lab = start_lab("agent");
    configure_sshd(&lab, "PasswordAuthentication no");
    lab.control("revoke-key", &["etcd-2"]);

    let mut operator = lab.attend("health --watch 1s | cat");
    for _ in 0..6 {
        operator.answer_until("3 of 3");
    }
    assert!(operator.output.contains("(publickey)"), "{}", operator.output);
    assert_eq!(count_failures(&lab), 1);
}

#[test]
fn the_touches_of_a_hardware_key_do_not_count_as_a_timeout() {
    let lab = start_lab("slow-agent");
    let output = lab.attend("health").finish(0, 0);

    assert_all_checked(&output);
    assert!(output.contains("Touch or confirm your key"), "{output}");
    assert_eq!(lab.control("touches", &[]), "3");
}

#[test]
fn an_unknown_host_key_follows_the_configuration_and_a_changed_one_always_fails() {
    let lab = start_lab("agent");
    let plan = || lab.etcdops(&["restart", "etcd-1", "--plan"]);
    let known_hosts = fs::read_to_string(lab.dir().join("ssh/known_hosts")).unwrap();

    edit_file(&lab, "ssh/known_hosts", |_| String::new());
    set_ssh_option(&lab, "StrictHostKeyChecking ask");
    plan().assert_output(3, &["SHA256:", "verify the fingerprint"]);
    set_ssh_option(&lab, "StrictHostKeyChecking accept-new");
    plan().assert_output(0, &["Permanently added"]);

    let other_key = fs::read_to_string(lab.dir().join("ssh/id.pub")).unwrap();
    edit_file(&lab, "ssh/known_hosts", |_| format!("etcd-1 {other_key}{}", known_hosts.replace("etcd-1", "other")));
    set_ssh_option(&lab, "StrictHostKeyChecking no");
    let before = lab.login_counts("etcd-1").sudo_accepted;
    plan().assert_output(3, &["host key changed"]);
    assert_eq!(lab.login_counts("etcd-1").sudo_accepted, before);
}

#[test]
fn older_and_newer_clients_ask_the_same_questions() {
    let lab = start_lab("jump-code ssh-password ssh-code");
    tunnel_etcd_through_ssh(&lab);

    for version in ["8.4", "10.0"] {
        let bastion = lab.other_bastion(version);
        symlink(cache().join("openssh").join(version).join("bin"), bastion.home().join("bin")).unwrap();
        Finished::from(bastion.command("ssh", &["-V"]).output().unwrap())
            .assert_output(0, &[&format!("OpenSSH_{version}")]);

        assert_all_checked(&lab.attend_on(&bastion, HEALTH).finish(0, 5));
    }
    assert_eq!(count_failures(&lab), 0);
}
