//! Helpers for the membership tests in the lab.

use std::time::Duration;

use serde_json::Value;

use super::lab::{Finished, Lab};
use super::wait_until;

/// For each member, its name (or `?`), whether it is a voter, and its peer URLs.
pub fn members(lab: &Lab) -> Vec<(String, bool, String)> {
    let document = lab.etcdops(&["members", "-o", "json"]).expect_success();
    let document: Value = serde_json::from_str(&document).unwrap();
    let listed = document["members"].as_array().unwrap().iter();
    let mut found: Vec<(String, bool, String)> = listed
        .filter(|member| member["id"].is_string())
        .map(|member| {
            let name = member["name"].as_str().filter(|name| !name.is_empty()).unwrap_or("?");
            let urls = member["peer_urls"].to_string();
            (name.to_owned(), member["role"] != "learner", urls)
        })
        .collect();
    found.sort();
    found
}

pub fn names(lab: &Lab) -> Vec<String> {
    members(lab).into_iter().map(|(name, ..)| name).collect()
}

/// Asserts that the cluster is healthy and has exactly these members, all of them voters.
#[track_caller]
pub fn assert_healthy_with(lab: &Lab, wanted: &[&str]) {
    let health = lab.etcdops(&["health"]);
    assert_eq!(health.code, Some(0), "{}{}", health.stdout, health.stderr);
    assert_eq!(names(lab), wanted);
    assert!(members(lab).iter().all(|(_, votes, _)| *votes), "{:?}", members(lab));
}

/// Runs a membership command without a backup. It must succeed.
#[track_caller]
pub fn change(lab: &Lab, arguments: &[&str]) -> Finished {
    let done = lab.etcdops(&[arguments, &["--no-backup", "--yes"]].concat());
    assert_eq!(done.code, Some(0), "{arguments:?}\n{}{}", done.stdout, done.stderr);
    done
}

fn is_fenced(lab: &Lab, host: &str) -> bool {
    lab.try_exec(host, "test -e /etc/systemd/system/etcd.service.d/zz-etcdops-fence.conf").code == Some(0)
}

/// Asserts that etcd on the host is fenced and disabled, that its data is renamed, and that it cannot start.
pub fn assert_retired(lab: &Lab, host: &str) {
    assert!(is_fenced(lab, host), "the host of a removed member must be fenced");
    let enabled = lab.try_exec(host, "systemctl is-enabled etcd").stdout;
    assert_eq!(enabled.trim(), "disabled");

    let renamed =
        "ls -d /var/lib/etcd/default.etcdops-*.old /var/lib/etcd/default/default.etcdops-*.old 2>/dev/null; true";
    assert!(lab.exec(host, renamed).contains(".old"), "the data must be kept under another name");
    assert!(!lab.exec(host, "ls /var/lib/etcd/default 2>/dev/null; true").contains("member"));

    let start = lab.try_exec(host, "systemctl start etcd");
    assert_ne!(start.code, Some(0), "{start:#?}");
    assert_eq!(lab.exec(host, "pgrep -x etcd; true"), "");
}

/// Asserts that systemd's start timeout is back at its default. A run lifts it, because a large database takes longer
/// to sync.
pub fn assert_start_timeout_restored(lab: &Lab, host: &str) {
    assert!(!is_fenced(lab, host));
    let script =
        "systemctl show -p TimeoutStartUSec --value etcd; ls /run/systemd/system/etcd.service.d 2>/dev/null; true";
    assert_eq!(lab.exec(host, script).trim(), "1min 30s");
}

/// Waits until the remaining members have a leader. Right after a power cut, a plan would be refused.
pub fn wait_until_serving(lab: &Lab) {
    wait_until("the others serve", || {
        lab.try_etcdctl(&["--endpoints", &endpoint(lab, "etcd-1"), "get", "x"]).code == Some(0)
    });
}

pub fn endpoint(lab: &Lab, host: &str) -> String {
    let scheme = if lab.dir().join("pki").exists() { "https" } else { "http" };
    format!("{scheme}://{host}:2379")
}

pub fn print_workload_summary(what: &str, (count, gap): (usize, Duration)) {
    let gap = gap.as_secs_f64();
    println!("{what}: {count} acknowledged writes, none lost, longest gap {gap:.1} s");
}
