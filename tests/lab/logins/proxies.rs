//! Jump hosts and proxy commands.

use super::{HEALTH, assert_all_checked, assert_no_host_is_blamed, start_lab, tunnel_etcd_through_ssh};
use crate::support::lab::Lab;

#[track_caller]
fn assert_all_commands_name(lab: &Lab, cause: &str) {
    for (command, code) in [
        ("health", 12),
        ("replace-member etcd-2 --plan", 3),
        ("recover --plan", 0),
        ("recover --from-backup --plan", 3),
    ] {
        let ended = lab.etcdops(&command.split(' ').collect::<Vec<_>>());
        assert_no_host_is_blamed(&ended.assert_output(code, &[cause]));
    }
}

#[test]
fn unknown_key_of_the_jump_host_prompts_once() {
    let lab = start_lab("jump-unknown-key");
    assert_no_host_is_blamed(
        &lab.etcdops(&["restart", "etcd-1", "--plan"]).assert_output(3, &["jump host jump", "SHA256:"]),
    );

    let mut operator = lab.attend(HEALTH);
    operator.answer_until("(yes/no/[fingerprint])? ");
    operator.type_line("yes");
    assert_all_checked(&operator.finish(0, 0));
    assert_eq!(lab.login_counts("jump").ssh_accepted, 1);
}

#[test]
fn a_failed_jump_host_is_not_a_failure_of_the_members() {
    let lab = start_lab("jump-host");
    lab.etcdops(&["backup", "--yes"]).expect_success();
    tunnel_etcd_through_ssh(&lab);

    lab.control("revoke-key", &["jump"]);
    assert_all_commands_name(&lab, "jump host jump");
    assert_eq!(lab.login_counts("jump").ssh_failed, 4, "one for each command");

    lab.exec("jump", "systemctl stop ssh");
    assert_all_commands_name(&lab, "jump host jump");
}

#[test]
fn error_of_an_expired_proxy_session_is_shown() {
    let lab = start_lab("proxy-session");
    lab.etcdops(&["backup", "--yes"]).expect_success();
    tunnel_etcd_through_ssh(&lab);

    lab.control("session", &["expire"]);
    assert_all_commands_name(&lab, "the proxy failed: your session has expired. Run: corp-login");
}

#[test]
fn the_url_of_a_proxy_is_shown_while_it_waits() {
    const URL: &str = "https://login.example.com/device?code=LAB-1234";
    let lab = start_lab("proxy-browser");
    assert_no_host_is_blamed(&lab.etcdops(&["health"]).assert_output(0, &[URL, "the proxy waits for a login"]));

    let mut operator = lab.attend("health");
    operator.answer_until(URL);
    // The operator takes longer than both the command and a login may.
    std::thread::sleep(std::time::Duration::from_secs(22));
    lab.control("session", &["renew"]);
    assert_all_checked(&operator.finish(0, 0));
}

#[test]
fn a_power_cut_behind_a_jump_host_is_not_blamed_on_this_machine() {
    let lab = start_lab("jump-host");
    lab.etcdops(&["move-leader", "etcd-1", "--yes"]).expect_success();
    // Unlike a killed container, a machine without power closes no connection.
    lab.cut("etcd-3", &[]);

    let output = lab.etcdops(&["health"]).assert_output(10, &["Check the power"]);
    assert!(!output.contains("active peer connection") && !output.contains("not checked:"), "{output}");
}

#[test]
fn a_power_cut_of_the_leader_behind_a_jump_host_is_not_an_outage() {
    let lab = start_lab("jump-host");
    lab.etcdops(&["move-leader", "etcd-3", "--yes"]).expect_success();
    lab.cut("etcd-3", &[]);

    lab.etcdops(&["health", "--timeout", "20s"]).assert_output(10, &["Check the power"]);
}
