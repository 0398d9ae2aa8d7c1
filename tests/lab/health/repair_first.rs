//! Accidents in which the obvious command is wrong. `health` and `recover` give the same step, and it keeps every key.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::support::hints::Advice;
use crate::support::lab::Lab;
use crate::support::membership::assert_healthy_with;
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const DATA: &str = "/var/lib/etcd/default";

fn start_with_keys(options: &[&str]) -> (Lab, BTreeSet<String>) {
    let lab = Lab::up(options);
    for number in 0..5 {
        lab.etcdctl(&["put", &format!("key-{number}"), "value"]);
    }
    wait_until("`health` has seen the healthy cluster", || lab.advice().is_none());
    let keys = lab.keys_of_voters(&HOSTS);
    (lab, keys)
}

/// The first problem of `health` once it has this text, and the document of `recover`, which has the same step.
#[track_caller]
fn await_advice(lab: &Lab, text: &str) -> (Advice, Value) {
    let mut found = None;
    wait_until(text, || {
        found = lab.advice();
        println!("{found:?}");
        found.as_ref().is_some_and(|advice| format!("{} {}", advice.text, advice.hint).contains(text))
    });
    let advice = found.unwrap();

    let menu: Value = serde_json::from_str(&lab.etcdops(&["recover", "-o", "json"]).stdout).unwrap();
    assert_eq!(menu["problem"]["hint"], advice.hint, "{menu:#}");
    (advice, menu)
}

#[track_caller]
fn assert_repaired_by_hints(lab: &Lab, keys: &BTreeSet<String>) {
    lab.follow_hints();
    assert_healthy_with(lab, &HOSTS);
    assert_eq!(lab.keys_of_voters(&HOSTS), *keys);
}

#[test]
fn a_member_that_was_added_with_the_client_port_returns_to_its_host() {
    let (lab, keys) = start_with_keys(&["--members", "3", "--settled"]);
    let members = lab.etcdctl(&["member", "list"]);
    let id = members.lines().find(|line| line.contains("etcd-3")).unwrap().split(',').next().unwrap();
    lab.exec("etcd-3", &format!("systemctl stop etcd; rm -r {DATA}"));
    wait_until("the member is removed", || lab.try_etcdctl(&["member", "remove", id]).code == Some(0));
    await_advice(&lab, "etcdops add-member etcd-3");

    let add = ["member", "add", "etcd-3", "--peer-urls=http://etcd-3:2379"];
    wait_until("etcd accepts the member", || lab.try_etcdctl(&add).code == Some(0));
    await_advice(&lab, "http://etcd-3:2379 is wrong, because that is the client port");
    assert_repaired_by_hints(&lab, &keys);
}

#[test]
fn the_menu_rests_on_the_owner_of_a_database_that_restores_quorum() {
    let (lab, keys) = start_with_keys(&["--members", "3"]);
    lab.exec("etcd-2", &format!("systemctl stop etcd; chown root: {DATA}/member/snap/db"));
    lab.try_exec("etcd-2", "systemctl start etcd");
    lab.exec("etcd-3", &format!("systemctl stop etcd; rm -r {DATA}"));

    let (advice, menu) = await_advice(&lab, "chown");
    assert!(advice.code == "quorum-lost" && advice.hint.starts_with("On etcd-2: "), "{advice:#?}");
    assert_eq!(menu["recommended_command"], Value::Null, "{menu:#}");

    let mut operator = lab.attend("recover");
    operator.answer_until("Repair etcd-2 first");
    operator.type_line("");
    assert!(operator.finish(3, 0).contains("the repair comes first"));

    lab.exec("etcd-2", &format!("chown -R etcd: {DATA}"));
    lab.run_step(&advice.steps[0]);
    assert_repaired_by_hints(&lab, &keys);
}

#[test]
fn a_member_with_an_invalid_setting_is_started_only_after_its_repair() {
    let (lab, keys) = start_with_keys(&["--members", "3"]);
    lab.exec("etcd-2", "systemctl stop etcd; echo 'ETCD_LISTEN_PEER_URLS=http://::1:2380' >>/etc/default/etcd");
    lab.try_exec("etcd-2", "systemctl start etcd");
    lab.exec("etcd-3", &format!("systemctl stop etcd; rm -r {DATA}"));

    let (advice, menu) = await_advice(&lab, "hen run: etcdops recover");
    assert!(advice.code == "quorum-lost" && advice.hint.contains("etcd-2"), "{advice:#?}");
    assert_eq!(menu["recommended_command"], Value::Null, "{menu:#}");

    lab.exec("etcd-2", "sed -i '$d' /etc/default/etcd");
    lab.run_step(&advice.steps[0]);
    assert_repaired_by_hints(&lab, &keys);
}

#[test]
fn a_voter_that_never_started_and_a_dead_host_end_with_three_voters() {
    let (lab, keys) = start_with_keys(&["--members", "3", "--spare", "1", "--settled"]);
    let add = ["member", "add", "new", "--peer-urls=http://etcd-9:2380"];
    wait_until("etcd accepts the member", || lab.try_etcdctl(&add).code == Some(0));
    lab.kill("etcd-3");

    let (_, menu) = await_advice(&lab, "Start etcd-3 if you can");
    let command: Vec<&str> = menu["full"]["command"].as_str().unwrap().split(' ').skip(1).chain(["--yes"]).collect();
    lab.etcdops(&command).expect_success();
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-4"]), keys);
}
