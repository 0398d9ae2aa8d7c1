//! The example runbooks on real hosts: a disk swap, another disk for the data, updates with a reboot, new hosts for all members.

use rustix::process::{Pid, Signal, kill_process};

use crate::support::etcd::DEFAULT_VERSION;
use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, assert_retired, endpoint, print_workload_summary};
use crate::support::runs::{journal, run_id, run_with_answers};
use crate::support::terminal::{MENU, PROCEED, Terminal, keys};
use crate::support::writer::Writer;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/runbooks/examples");

#[track_caller]
fn run(lab: &Lab, runbook: &str, set: &[&str]) {
    let file = format!("{EXAMPLES}/{runbook}.yaml");
    let mut words = vec!["run", &file, "--yes", "--write-inventory"];
    words.extend(set.iter().flat_map(|value| ["--set", value]));
    lab.etcdops(&words).expect_success();
}

#[test]
fn every_example_passes_runbooks_check() {
    let cli = crate::support::cli::Cli::new();
    let mut count = 0;
    for entry in std::fs::read_dir(EXAMPLES).unwrap() {
        let path = entry.unwrap().path();
        let _ = cli.run(["runbooks", "check", path.to_str().unwrap()]).code(0).stdout_contains(&["no errors"]);
        count += 1;
    }
    assert_eq!(count, 8);
}

#[test]
fn move_data_and_patch_hosts_keep_the_cluster_healthy() {
    let lab = Lab::up(&["--members", "3"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    lab.exec("etcd-2", "install -d -m 700 -o etcd -g etcd /srv/etcd");
    run(&lab, "move-data", &["host=etcd-2", "folder=/srv/etcd"]);
    lab.exec("etcd-2", "test -s /srv/etcd/member/snap/db");
    // Nothing of it hinders the next restart.
    lab.etcdops(&["restart", "etcd-2", "--yes"]).expect_success();
    run(&lab, "patch-hosts", &["hosts=etcd-3", "command=touch /root/updated"]);
    lab.exec("etcd-3", "test -e /root/updated");
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    assert_eq!(lab.etcdctl(&["get", "--print-value-only", "kept"]), "yes\n");
}

#[test]
fn all_members_move_to_new_hosts_while_clients_write() {
    let lab = Lab::up(&["--members", "3", "--spare", "3", "--etcd", DEFAULT_VERSION]);
    let hosts = ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5", "etcd-6"];
    lab.etcdctl(&["put", "kept", "yes"]);
    let writer = Writer::start(&lab, DEFAULT_VERSION, &hosts);
    run(&lab, "replace-hosts", &[]);
    assert_healthy_with(&lab, &hosts[3..]);
    for old in &hosts[..3] {
        assert_retired(&lab, old);
    }
    print_workload_summary("all hosts replaced", writer.end(&lab));
    // The inventory leads to the new ones.
    let health = lab.etcdops(&["health"]).expect_success();
    assert!(!health.contains("etcd-1"), "hosts that have left are no trouble: {health}");
    let new = endpoint(&lab, "etcd-4");
    assert_eq!(lab.etcdctl(&["--endpoints", &new, "get", "--print-value-only", "kept"]), "yes\n");
}

/// The pause of `swap-disk`.
const SWAP: &str = "frozen/stopped/swap";

/// Starts `swap-disk` on a terminal, chooses the host at its prompt, and kills the process while it waits for the disk.
fn kill_during_pause(lab: &Lab, host: &str) {
    let line = format!("{} run {EXAMPLES}/swap-disk.yaml; echo \"code=$?.\"", env!("CARGO_BIN_EXE_etcdops"));
    let mut terminal = Terminal::with_columns(lab.bastion().command("bash", &["--norc", "-c", &line]), 80);
    terminal.wait_for_text(MENU);
    terminal.send(&keys(host));
    terminal.wait_for_text(PROCEED);
    terminal.send(&keys("y"));
    assert!(terminal.wait_for_text("Type done: ").contains("Hold: "));

    let text = std::fs::read_to_string(journal(lab.bastion()).unwrap()).unwrap();
    let created: serde_json::Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    let pid = i32::try_from(created["kind"]["created"]["operator"]["pid"].as_i64().unwrap()).unwrap();
    kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap();
    terminal.wait_for_exit(137);
}

fn replace_disk(lab: &Lab, host: &str) {
    lab.exec(host, "umount /var/lib/etcd/default && mount -t tmpfs new-disk /var/lib/etcd/default");
}

#[test]
fn a_disk_swap_survives_a_kill_during_its_pause() {
    let lab = Lab::up(&["--members", "3", "--etcd", DEFAULT_VERSION, "--data-mount", "--disk-mb", "600"]);
    let hosts = ["etcd-1", "etcd-2", "etcd-3"];
    lab.etcdctl(&["put", "kept", "yes"]);
    let members = lab.etcdctl(&["member", "list"]);
    let writer = Writer::start(&lab, DEFAULT_VERSION, &hosts);
    let is_stopped = || lab.try_exec("etcd-2", "systemctl is-active --quiet etcd").code != Some(0);

    kill_during_pause(&lab, "etcd-2");
    let run = run_id(lab.bastion());
    lab.etcdops(&["resume", "--yes"]).assert_output(5, &["paused:", &format!("resume {run} --acknowledge {SWAP}")]);
    lab.etcdops(&["resume", "--yes", "--acknowledge", "swap"]).assert_output(3, &["nothing was changed"]);
    lab.etcdops(&["reboot", "etcd-1", "--yes", "--accept", "quorum"]).assert_output(3, &[&run]);

    // The old disk is still mounted, so the step fails, and waits again on the next resume.
    lab.etcdops(&["resume", "--yes", "--acknowledge", SWAP]).assert_output(1, &[]);
    lab.etcdops(&["resume", "--yes"]).assert_output(5, &["paused:"]);
    assert!(is_stopped());

    replace_disk(&lab, "etcd-2");
    lab.other_bastion("night-shift").etcdops(&["resume", &run, "--yes", "--acknowledge", SWAP]).expect_success();

    // `--yes` skips the confirmation, but a person still has to answer the manual step.
    let line = format!("run {EXAMPLES}/swap-disk.yaml --set host=etcd-3 --yes");
    run_with_answers(lab.bastion(), &line, &[("Type done: ", "")], 5);
    replace_disk(&lab, "etcd-3");
    run_with_answers(lab.bastion(), "resume --yes", &[("Type done: ", "done")], 0);

    print_workload_summary("disks replaced", writer.end(&lab));
    assert_healthy_with(&lab, &hosts);
    assert_eq!(lab.etcdctl(&["member", "list"]), members);
    for host in &hosts[1..] {
        lab.exec(host, "findmnt new-disk && test -s /var/lib/etcd/default/member/snap/db");
        let own = endpoint(&lab, host);
        assert_eq!(
            lab.etcdctl(&["--endpoints", &own, "get", "--consistency=s", "--print-value-only", "kept"]),
            "yes\n"
        );
    }
}
