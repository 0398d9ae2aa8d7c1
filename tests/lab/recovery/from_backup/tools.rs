//! Hosts without the tool that restores.

use super::{DATA, HOSTS, destroyed, is_back, recovered};
use crate::support::etcd::binary_dir;
use crate::support::lab::Lab;
use crate::support::retired::{self, StoredCall};
use crate::support::runs::run_id;

/// The former paths of etcd's tools, which these hosts now lack.
fn take(lab: &Lab, hosts: &[&'static str]) -> Vec<(&'static str, String)> {
    let mut taken = Vec::new();
    for host in hosts {
        let found = lab.exec(host, "for tool in etcdutl etcdctl; do command -v $tool; done; true");
        assert_ne!(found, "", "{host} has the tools");
        for tool in found.split_whitespace() {
            lab.exec(host, &format!("mv {tool} {tool}.gone"));
            taken.push((*host, tool.to_owned()));
        }
    }
    taken
}

fn give_back(lab: &Lab, taken: &[(&str, String)]) {
    for (host, tool) in taken {
        lab.exec(host, &format!("mv {tool}.gone {tool}"));
    }
}

/// All data is gone, and only etcd-2 has a tool, so etcdops builds the data directories.
pub fn come_back_with_one_tool(lab: &Lab) {
    let taken = take(lab, &["etcd-1", "etcd-3"]);
    destroyed(lab, &HOSTS);
    recovered(lab);
    is_clean(lab);
    give_back(lab, &taken);
}

/// No host has a tool, so etcdops builds the data directories.
pub fn come_back_without_any_tool(lab: &Lab) {
    let taken = take(lab, &HOSTS);
    destroyed(lab, &HOSTS);
    let planned = lab.etcdops(&["recover", "--from-backup", "--plan", "-v"]).expect_success();
    let flat = planned.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(flat.contains("etcd-1: etcdops builds its data directory"), "{planned}");
    recovered(lab);
    is_clean(lab);
    give_back(lab, &taken);
}

/// The data is back and belongs to etcd, and no temporary file is left.
fn is_clean(lab: &Lab) {
    is_back(lab);
    let run = run_id(lab.bastion());
    for host in HOSTS {
        let there = format!("https://{host}:2379");
        let values = lab.etcdctl(&["--endpoints", &there, "get", "--prefix", "ke", "--print-value-only"]);
        assert_eq!(values.split_whitespace().count(), 20, "{host}");
        let left = format!(
            "find /var/lib/etcdops/{run}/files {DATA}* -maxdepth 1 -name '*.etcdops-data.tar*' -o -maxdepth 1 -name '*.part'"
        );
        assert_eq!(lab.exec(host, &left), "", "{host}");
        let foreign = format!("find {DATA} ! -user etcd; find {DATA} -type d -perm /077");
        assert_eq!(lab.exec(host, &foreign), "", "{host}: all of it belongs to etcd, and to nobody else");
    }
}

/// Saves a plan with these calls, and applies it.
fn apply_stored_calls(lab: &Lab, name: &str, calls: &[StoredCall]) {
    let home = lab.bastion().home();
    let runbook = home.join(format!("{name}.yaml")).display().to_string();
    let saved = home.join(format!("{name}.plan")).display().to_string();
    std::fs::write(&runbook, retired::format_placeholder_runbook(calls)).unwrap();
    lab.etcdops(&["run", &runbook, "--plan-out", &saved]).expect_success();

    let mut plan: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(&saved).unwrap()).unwrap();
    retired::insert_stored_calls(&mut plan, calls);
    std::fs::write(&saved, plan.to_string()).unwrap();
    lab.etcdops(&["apply", &saved, "--yes"]).expect_success();
}

#[test]
fn a_plan_of_an_earlier_release_borrows_the_tool_of_another_machine() {
    let lab = Lab::up(&["--members", "2", "--etcd", "3.6.16"]);
    lab.etcdctl(&["put", "borrowed-key", "value"]);
    lab.etcdops(&["backup", "--yes"]).expect_success();
    let backup = lab.newest_backup();

    take(&lab, &["etcd-1"]);
    let inventory = lab.dir().join("etcdops.yaml");
    let text = std::fs::read_to_string(&inventory).unwrap();
    std::fs::write(&inventory, format!("{text}    tools: {}\n", binary_dir("3.6.16").display())).unwrap();

    let from_helper = format!("{DATA}.etcdops-helper.new");
    apply_stored_calls(&lab, "helper", &retired::restore_on_helper(&backup, &from_helper));
    let from_lent_tool = format!("{DATA}.etcdops-lent.new");
    apply_stored_calls(&lab, "lent", &retired::restore_with_lent_tool(&backup, &from_lent_tool));

    for built in [from_helper, from_lent_tool] {
        lab.exec("etcd-1", &format!("grep -q borrowed-key {built}/member/snap/db"));
    }
}
