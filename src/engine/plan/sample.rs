//! A small plan, for unit tests.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::types::{Baseline, CheckedCondition, HoldRole, Plan, PlannedCall, PlannedStep, SCHEMA};
use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::Id;
use crate::cluster::model::{Model, ModelMember};
use crate::step::{Invocation, ReleaseWhen, Risk};

pub(crate) fn cluster() -> ClusterConfig {
    ClusterConfig {
        endpoints: vec!["https://etcd-1:2379".to_owned()],
        hosts: ["etcd-1", "etcd-2", "etcd-3"].map(Host::named).to_vec(),
        ..crate::cluster::inventory::ClusterEntry::empty("tools-k8s").config
    }
}

/// Three voters, of which those named are down.
pub(crate) fn model(down: &[&str]) -> Model {
    let member = |(number, name): (u64, &str)| ModelMember {
        id: Some(Id(0x8211_f1d0_f64f_3260 + number)),
        name: name.to_owned(),
        host: Some(name.to_owned()),
        peer_urls: vec![format!("https://{name}:2380")],
        client_urls: vec![format!("https://{name}:2379")],
        learner: false,
        up: !down.contains(&name),
        version: "3.5.30".parse().ok(),
    };
    Model {
        cluster_id: Some(Id(0xcdf8_18c6_72c7_0bdf)),
        members: [(1, "etcd-1"), (2, "etcd-2"), (3, "etcd-3")].map(member).to_vec(),
        ..Model::default()
    }
}

fn named(name: &str, with: Value) -> Invocation {
    Invocation { name: name.to_owned(), with }
}

pub(crate) fn call(host: Option<&str>, action: &str, describe: &str) -> PlannedCall {
    call_with(host, action, json!({}), describe)
}

pub(crate) fn call_with(host: Option<&str>, action: &str, with: Value, describe: &str) -> PlannedCall {
    PlannedCall {
        host: host.map(str::to_owned),
        action: named(action, with).into(),
        describe: describe.to_owned(),
        loses: None,
        takes_member_down: false,
        guard: Vec::new(),
        done_when: Vec::new(),
        expect: Vec::new(),
    }
}

pub(crate) fn step(path: &str, risk: Risk, calls: Vec<PlannedCall>) -> PlannedStep {
    PlannedStep {
        path: path.to_owned(),
        title: None,
        risk,
        calls,
        at_once: None,
        within: None,
        timeout: None,
        hold: None,
        allow: Vec::new(),
        model_before: None,
        model_after: None,
        outage: None,
        if_stuck: None,
    }
}

/// Restarts etcd-2 in four steps: move leadership, stop, start, and release the hold.
pub(crate) fn plan() -> Plan {
    let leader = step(
        "restart[etcd-2]/leader",
        Risk::Change,
        vec![call_with(None, "leader.move", json!({ "away_from": "etcd-2" }), "move leadership away from etcd-2")],
    );
    let mut stop = step("restart[etcd-2]/stop", Risk::Destroy, vec![call(Some("etcd-2"), "service.stop", "stop etcd")]);
    stop.model_before = Some(model(&[]));
    stop.model_after = Some(model(&["etcd-2"]));
    stop.calls[0].loses = Some("etcd-2 serves no clients until it is started".to_owned());
    stop.calls[0].guard = vec![named("cluster", json!({"healthy": true}))];
    stop.hold = Some(HoldRole::Acquire { hold: "restart[etcd-2]".to_owned(), release_when: ReleaseWhen::Always });
    let mut start =
        step("restart[etcd-2]/start", Risk::Change, vec![call(Some("etcd-2"), "service.start", "start etcd")]);
    start.model_before = Some(model(&["etcd-2"]));
    start.model_after = Some(model(&[]));
    start.within = Some(Span::seconds(120));
    start.calls[0].expect = vec![named("cluster", json!({"healthy": true}))];
    let mut give = step(
        "restart[etcd-2]/give-back",
        Risk::Change,
        vec![call(Some("etcd-2"), "service.start", "start etcd, if it is stopped")],
    );
    give.hold = Some(HoldRole::Release { hold: "restart[etcd-2]".to_owned(), release_when: ReleaseWhen::Always });
    Plan {
        hooks: Vec::new(),
        schema: SCHEMA.to_owned(),
        made_by: "0.1.0".to_owned(),
        run: "2026-11-20-1304-k3f9".parse().expect("it is a run's name"),
        runbook: "restart".to_owned(),
        origin: None,
        title: "Restart etcd-2".to_owned(),
        parameters: BTreeMap::from([("hosts".to_owned(), json!(["etcd-2"]))]),
        cluster: cluster(),
        baseline: Baseline { cluster_id: Some(Id(0xcdf8_18c6_72c7_0bdf)), model: model(&[]), ..Baseline::default() },
        requires: vec![
            CheckedCondition {
                condition: named("cluster", json!({"healthy": true})),
                text: "every member is healthy".to_owned(),
                saw: "3 of 3 healthy".to_owned(),
                accepted: false,
            },
            CheckedCondition {
                condition: named("clock", json!({})),
                text: "the clocks of all hosts agree within 1s".to_owned(),
                saw: "etcd-3 is 4.1s ahead".to_owned(),
                accepted: true,
            },
        ],
        steps: vec![leader, stop, start, give],
        accepted: vec!["clock".to_owned()],
        dead: Vec::new(),
        summary: super::summary::Summary::default(),
        targets: super::targets::Targets::default(),
        loss: crate::procedures::recovery::assess::LossLimit::default(),
        notes: vec!["etcd-3 runs with debug logging until 13:30; that is left as it is.".to_owned()],
    }
}
