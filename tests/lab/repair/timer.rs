//! `converge --repair` on real hosts: from a systemd timer, and from a second bastion.

use serde_json::Value;

use crate::support::cli::binary_path;
use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

/// The host with the timer. It is not in the inventory.
const BASTION: &str = "etcd-5";
const SERVICE: &str = "etcdops-repair-lab.service";

#[test]
fn a_timer_and_a_second_bastion_repair_one_member_at_a_time() {
    let lab = Lab::up(&["--members", "3", "--spare", "2"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    install_timer(&lab);

    assert_eq!(run_service(&lab), "0");
    assert_eq!(lab.exec("etcd-1", "ls /var/lib/etcdops/*/summary 2>/dev/null | wc -l"), "0\n");

    leave_stopped_members_alone(&lab);
    restart_once_from_two_bastions(&lab);
    stop_after_the_second_repair(&lab);
    restart_a_hung_member(&lab);
    replace_an_unreachable_host(&lab);
    assert!(lab.keys_of_voters(&["etcd-2", "etcd-3", "etcd-4"]).contains("kept"));

    run_on_timer_host(&lab, "converge --repair --remove-timer --yes").expect_success();
    assert_ne!(lab.try_exec(BASTION, "ls /etc/systemd/system/etcdops-repair-*").code, Some(0));
}

/// Crashes a member, and waits until the others accept a write.
pub fn crash(lab: &Lab, host: &str) {
    lab.crash_etcd(host);
    wait_until("the others have a leader", || {
        let other = ["etcd-1", "etcd-2"].into_iter().find(|other| *other != host).unwrap();
        lab.etcdctl_at(&[other], &["put", "after-crash", host]).code == Some(0)
    });
}

fn run_on_timer_host(lab: &Lab, arguments: &str) -> Finished {
    lab.try_exec(BASTION, &format!("etcdops --config {}/etcdops.yaml {arguments}", lab.dir().display()))
}

/// Runs one pass as the timer does, and returns its exit code, or 0 if systemd counts that as a success.
fn run_service(lab: &Lab) -> String {
    if lab.try_exec(BASTION, &format!("systemctl start {SERVICE}")).code == Some(0) {
        return "0".to_owned();
    }
    lab.exec(BASTION, &format!("systemctl show -P ExecMainStatus {SERVICE}")).trim().to_owned()
}

fn read_journal(lab: &Lab) -> String {
    let journal = lab.exec(BASTION, &format!("journalctl -o cat -u {SERVICE}"));
    journal.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn is_active(lab: &Lab, host: &str) -> bool {
    lab.try_exec(host, "systemctl is-active etcd").stdout == "active\n"
}

fn install_timer(lab: &Lab) {
    lab.put(binary_path(), BASTION, "/usr/local/bin/etcdops", "755");
    let dir = lab.dir().display().to_string();
    let copy = |name: &str| lab.put(&lab.dir().join(name), BASTION, &format!("{dir}/{name}"), "600");
    ["etcdops.yaml", "ssh/config", "ssh/known_hosts"].into_iter().for_each(copy);
    lab.exec(BASTION, &format!("sed -i '/^      {BASTION}:/d' {dir}/etcdops.yaml"));

    let install = "converge --repair --after 0s --install-timer";
    run_on_timer_host(lab, &format!("{install} --yes")).assert_output(3, &["cannot install the timer"]);
    copy("ssh/id");
    run_on_timer_host(lab, install).assert_output(3, &["Policy:", "An unreachable host is left alone", "--yes"]);
    assert_ne!(lab.try_exec(BASTION, "ls /etc/systemd/system/etcdops-repair-*").code, Some(0));

    run_on_timer_host(lab, &format!("{install} --yes")).expect_success();
    lab.exec(BASTION, "systemd-analyze verify /etc/systemd/system/etcdops-repair-lab.timer");
    assert!(lab.exec(BASTION, "systemctl show -P TimersCalendar etcdops-repair-lab.timer").contains("*:00/5:00"));
    // The test decides when a pass runs.
    lab.exec(BASTION, &format!("systemctl stop etcdops-repair-lab.timer {SERVICE}"));
}

fn leave_stopped_members_alone(lab: &Lab) {
    lab.exec("etcd-3", "systemctl stop etcd");
    assert_eq!(run_service(lab), "0", "{}", read_journal(lab));
    assert!(read_journal(lab).contains("etcd on etcd-3 was stopped") && !is_active(lab, "etcd-3"));
    lab.exec("etcd-3", "systemctl start etcd");

    // The unit stays failed, so only the run shows this stop.
    crash(lab, "etcd-3");
    lab.etcdops(&["stop", "etcd-3", "--yes"]).expect_success();
    assert_eq!(run_service(lab), "0", "{}", read_journal(lab));
    assert!(read_journal(lab).contains("was stopped by run") && !is_active(lab, "etcd-3"));
    lab.etcdops(&["start", "etcd-3", "--yes"]).expect_success();
}

fn restart_once_from_two_bastions(lab: &Lab) {
    crash(lab, "etcd-3");
    lab.etcdops(&["converge", "--repair", "--yes"]).assert_output(10, &["has crashed", "30m"]);

    // A bastion without an earlier pass learns the time of the crash from systemd.
    let mut bastions = 0;
    wait_until("the unit has been failed for 3 s", || {
        bastions += 1;
        let fresh = lab.other_bastion(&format!("fresh-{bastions}"));
        fresh.etcdops(&["converge", "--repair", "--after", "3s", "--plan"]).code == Some(7)
    });

    std::thread::scope(|scope| {
        scope.spawn(|| run_service(lab));
        lab.etcdops(&["converge", "--repair", "--after", "0s", "--yes"]);
    });
    assert!(is_active(lab, "etcd-3"), "{}", read_journal(lab));
    let repairs = "grep -l '\"changes_began\":true.*\"repaired\"' /var/lib/etcdops/*/summary | wc -l";
    assert_eq!(lab.exec("etcd-1", repairs), "1\n");
}

fn stop_after_the_second_repair(lab: &Lab) {
    crash(lab, "etcd-3");
    lab.exec("etcd-3", "rm -r /var/lib/etcd/default/member");

    // The timer itself starts this pass.
    let soon = "[Timer]\\nOnCalendar=\\nOnActiveSec=1s\\nRandomizedDelaySec=0\\nAccuracySec=1s\\n";
    let drop_ins = "/run/systemd/system/etcdops-repair-lab.timer.d";
    lab.exec(BASTION, &format!("mkdir {drop_ins}; printf '{soon}' >{drop_ins}/soon.conf; systemctl daemon-reload"));
    lab.exec(BASTION, "systemctl start etcdops-repair-lab.timer");
    wait_until("the timer has begun the repair", || read_journal(lab).contains("Replace the broken member on etcd-3"));
    wait_until("its pass has ended", || {
        lab.try_exec(BASTION, &format!("systemctl is-active {SERVICE}")).stdout != "activating\n"
    });
    lab.exec(BASTION, "systemctl stop etcdops-repair-lab.timer");
    assert!(read_journal(lab).contains("Replaced etcd-3 with a new member"), "{}", read_journal(lab));

    let health: Value = serde_json::from_str(&lab.etcdops(&["health", "-o", "json"]).stdout).unwrap();
    assert!(
        health["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "repair-stopped"),
        "{health:#}"
    );
    assert_eq!(run_service(lab), "3");

    lab.etcdops(&["converge", "--repair", "--rearm", "--yes"]).expect_success();
    assert_eq!(run_service(lab), "0", "{}", read_journal(lab));
}

/// Repeats a pass while it finds the member connected to its peers, or not broken for long enough.
fn repair_when_due(lab: &Lab, policy: &[&str], result: &str) {
    let pass = [&["converge", "--repair", "--after", "2s", "--yes"], policy].concat();
    let mut last = None;
    wait_until("the member is due", || {
        let finished = last.insert(lab.etcdops(&pass));
        println!("{}", finished.stderr);
        !matches!(finished.code, Some(10..=12))
    });
    last.unwrap().assert_output(0, &[result]);
}

fn restart_a_hung_member(lab: &Lab) {
    // systemd would wait 90 s for the stopped process to exit.
    let drop_ins = "/run/systemd/system/etcd.service.d";
    let short_stop = format!("mkdir -p {drop_ins}; printf '[Service]\\nTimeoutStopSec=5\\n' >{drop_ins}/stop.conf");
    lab.exec("etcd-2", &format!("{short_stop}; systemctl daemon-reload; systemctl kill -s STOP etcd"));
    repair_when_due(lab, &[], "Restarted etcd on etcd-2");
}

fn replace_an_unreachable_host(lab: &Lab) {
    lab.kill("etcd-1");
    repair_when_due(lab, &["--replace-unreachable"], "Replaced etcd-1 with etcd-4");
}
