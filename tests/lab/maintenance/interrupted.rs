//! Maintenance commands under a client that writes. Each is declined first. Then a host loses power during the run,
//! and etcdops is killed. `resume` must finish the run.

use crate::support::lab::Lab;
use crate::support::membership::{assert_healthy_with, print_workload_summary};
use crate::support::runs::{kill_at_record, kill_run, run_id, run_with_answers, spawn_until_step, while_paused};
use crate::support::wait_until;
use crate::support::writer::Writer;

const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const FIVE: [&str; 5] = ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5"];

/// `step`: where the run is when `lost` loses its power.
fn interrupted(lab: &Lab, words: &[&str], step: &str, lost: &str) {
    run_with_answers(lab.bastion(), &words.join(" "), &[("[y/N", "n")], 4);
    let run = spawn_until_step(lab.bastion(), &[words, &["--yes"]].concat(), step);
    while_paused(&run, || lab.kill(lost));
    kill_run(run);
    lab.start(lost);
    resumed(lab, words);
}

fn resumed(lab: &Lab, words: &[&str]) {
    let resumed = lab.etcdops(&["resume", &run_id(lab.bastion()), "--yes"]);
    assert_eq!(resumed.code, Some(0), "{words:?}: {resumed:#?}");
    wait_until("the cluster is healthy", || lab.etcdops(&["health"]).code == Some(0));
}

fn leader(lab: &Lab) -> String {
    let members = lab.etcdops(&["members", "-o", "json"]).expect_success();
    let members: serde_json::Value = serde_json::from_str(&members).unwrap();
    let all = members["members"].as_array().unwrap();
    let leads = all.iter().find(|member| member["role"] == "leader");
    leads.unwrap_or_else(|| panic!("{members:#}"))["name"].as_str().unwrap().to_owned()
}

fn day(version: &str) {
    let lab = Lab::up(&["--members", "3", "--spare", "2", "--etcd", version, "--tls"]);
    let writer = Writer::start(&lab, version, &THREE);

    let first = leader(&lab);
    run_with_answers(lab.bastion(), "move-leader", &[("[y/N", "n")], 4);
    assert_eq!(leader(&lab), first);
    kill_at_record(lab.bastion(), &["move-leader", "--yes"], 2);
    resumed(&lab, &["move-leader"]);
    let second = leader(&lab);
    assert_ne!(second, first);
    let lost = THREE.into_iter().find(|host| *host != second).unwrap();
    lab.kill(lost);
    lab.etcdops(&["move-leader", "--yes"]).expect_success();
    let third = leader(&lab);
    assert!(third != second && third != lost, "{third} leads");
    lab.start(lost);
    wait_until("the lost host is back", || lab.etcdops(&["health"]).code == Some(0));

    interrupted(&lab, &["defrag", "--min-gain", "0"], "/defragment", "etcd-2");

    let differs = |size: &str| lab.etcdops(&["converge", "--members", size, "--plan"]).code;
    assert_eq!((differs("3"), differs("5")), (Some(0), Some(7)));
    interrupted(&lab, &["converge", "--members", "5", "--no-backup"], "/sync", "etcd-2");
    assert_healthy_with(&lab, &FIVE);
    assert_eq!((differs("3"), differs("5")), (Some(7), Some(0)));

    interrupted(&lab, &["reboot", "etcd-4", "etcd-5"], "/reboot", "etcd-3");

    interrupted(&lab, &["converge", "--members", "3", "--no-backup"], "/remove", "etcd-2");
    // The leader stays, wherever it is now.
    assert_eq!(differs("3"), Some(0));
    assert_eq!(lab.etcdops(&["health"]).code, Some(0));
    print_workload_summary(&format!("a day of etcd {version}"), writer.end(&lab));
}

#[test]
fn commands_resume_after_kills_and_power_cuts_on_3_4() {
    day("3.4.23");
}

#[test]
fn commands_resume_after_kills_and_power_cuts_on_3_6() {
    day("3.6.16");
}
