//! Whole procedures behind a second factor, and logins that end during a run.

use std::thread;
use std::time::Duration;

use etcdops::base::files::write_private;

use super::{HOSTS, VERSION, assert_no_host_is_blamed, count, count_failures, read_invocation, start_lab};
use crate::support::lab::{Lab, PASSWORD};
use crate::support::terminal::{MENU, PROCEED, TYPE_NAME};
use crate::support::wait_until;
use crate::support::writer::Writer;

/// Waits on etcd-1 for the file `/tmp/go`, and then restarts etcd-2.
const WAIT_AND_RESTART: &str = "title: Wait and restart
steps:
  - id: wait
    hosts: etcd-1
    do: {host.run: {script: 'touch /tmp/waiting; until [ -e /tmp/go ]; do sleep 0.1; done', affects: none}}
    within: 3m
  - id: hand_over
    do: {leader.move: {away_from: etcd-2}}
  - id: restart
    hosts: etcd-2
    do: {service.restart: {}}
";

/// With another leader, the restart is the first change after the wait.
fn prepare_run(lab: &Lab) {
    let members = lab.etcdctl(&["member", "list"]);
    let first = members.lines().find(|line| line.contains(", etcd-1,")).unwrap();
    lab.etcdctl(&["move-leader", first.split(',').next().unwrap()]);
    write_private(&lab.bastion().home().join("wait.yaml"), WAIT_AND_RESTART.as_bytes()).unwrap();
}

/// Ends the connections to etcd-2 between the two steps.
fn disconnect_during_run(lab: &Lab) {
    wait_until("the run waits", || lab.try_exec("etcd-1", "test -e /tmp/waiting").code == Some(0));
    lab.exec("etcd-2", "pkill -KILL -u ops sshd");
    lab.exec("etcd-1", "touch /tmp/go");
}

#[test]
fn a_replacement_and_a_guided_recovery_prompt_once_per_host() {
    // One code for the jump host, one for each member, and one sudo password.
    const QUESTIONS: usize = 5;
    let lab = start_lab("jump-code ssh-code sudo-faillock");
    let writer = Writer::start(&lab, VERSION, &HOSTS[..2]);
    let members = lab.etcdctl(&["member", "list"]);

    let mut operator = lab.attend("replace-member etcd-3");
    operator.answer_until(PROCEED);
    assert_eq!(operator.questions.len(), QUESTIONS, "all logins come before the confirmation");
    operator.type_line("y");
    operator.finish(0, QUESTIONS);
    writer.end(&lab);
    assert_ne!(lab.etcdctl(&["member", "list"]), members);

    let mut keys = lab.keys_of_voters(&HOSTS);
    keys.remove("leased");
    for host in &HOSTS[1..] {
        lab.exec(host, "systemctl stop etcd; rm -r /var/lib/etcd/default");
    }

    let mut operator = lab.attend("recover");
    operator.answer_until(MENU);
    operator.type_line("");
    operator.answer_until(TYPE_NAME);
    operator.type_line("lab");
    operator.finish(0, QUESTIONS);

    assert!(lab.keys_of_voters(&HOSTS).is_superset(&keys));
    assert_eq!(lab.login_counts("jump").ssh_accepted, 2);
    assert_eq!((count(&lab, |counts| counts.ssh_accepted), count_failures(&lab)), (6, 0));
    let search = lab.bastion().command("grep", &["-rl", PASSWORD, "."]).output().unwrap();
    assert_eq!(search.status.code(), Some(1), "{search:?}");
}

#[test]
fn a_run_asks_again_after_a_lost_connection() {
    let lab = start_lab("ssh-code");
    prepare_run(&lab);
    let before = read_invocation(&lab, "etcd-2");

    let mut operator = lab.attend("run ./wait.yaml --yes");
    operator.answer_until("Downtime");
    disconnect_during_run(&lab);
    assert_eq!(operator.wait_for_question(), "etcd-2");
    // The operator takes longer than a query may.
    thread::sleep(Duration::from_secs(35));
    operator.answer();

    operator.finish(0, 4);
    assert_ne!(read_invocation(&lab, "etcd-2"), before);
}

#[test]
fn a_member_that_fails_during_a_question_stops_the_next_change() {
    let lab = start_lab("ssh-code");
    prepare_run(&lab);
    let before = read_invocation(&lab, "etcd-2");

    let mut operator = lab.attend("run ./wait.yaml --yes");
    operator.answer_until("Downtime");
    disconnect_during_run(&lab);
    operator.wait_for_question();
    // The guards read the healthy cluster while the operator is away.
    thread::sleep(Duration::from_secs(3));
    lab.exec("etcd-3", "systemctl stop etcd");
    operator.answer();

    operator.finish(1, 4);
    assert_eq!(read_invocation(&lab, "etcd-2"), before, "a restart costs the quorum now");
}

#[test]
fn a_host_that_is_still_booting_is_awaited_without_another_question() {
    let lab = start_lab("ssh-password");
    prepare_run(&lab);
    let before = read_invocation(&lab, "etcd-2");

    let mut operator = lab.attend("run ./wait.yaml --yes");
    operator.answer_until("Downtime");
    lab.exec("etcd-2", "echo 'System is booting up.' >/run/nologin");
    disconnect_during_run(&lab);
    wait_until("the host refuses a login", || lab.login_counts("etcd-2").ssh_failed > 0);
    lab.exec("etcd-2", "rm /run/nologin");

    operator.finish(0, 1);
    assert_ne!(read_invocation(&lab, "etcd-2"), before);
}

#[test]
fn a_key_that_is_revoked_during_a_run_is_tried_once_and_a_colleague_resumes() {
    let lab = start_lab("sudo-password");
    super::configure_sshd(&lab, "PasswordAuthentication no");
    prepare_run(&lab);
    let before = read_invocation(&lab, "etcd-2");

    let mut operator = lab.attend("run ./wait.yaml --yes");
    operator.answer_until("Downtime");
    lab.control("revoke-key", &["etcd-2"]);
    disconnect_during_run(&lab);
    let output = operator.finish(1, 1);
    assert!(output.contains("Permission denied") && output.contains("resume"), "{output}");
    assert_no_host_is_blamed(&output);
    assert_eq!(count_failures(&lab), 1);

    lab.control("restore-key", &["etcd-2"]);
    let colleague = lab.other_bastion("colleague");
    colleague.etcdops(&["runs", "list"]).assert_output(0, &["sudo password"]);
    let mut operator = lab.attend_on(&colleague, "runs list -K");
    operator.answer_until("Password of sudo on the hosts of lab: ");
    operator.type_secret(PASSWORD);
    let output = operator.finish(0, 0);
    assert!(output.contains("failed") && !output.contains("not known"), "{output}");

    lab.attend_on(&colleague, "resume --yes").finish(0, 1);
    assert_ne!(read_invocation(&lab, "etcd-2"), before);
}
