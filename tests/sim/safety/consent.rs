//! The questions before the first change: if the final number of voters is even, or leaves none to spare, the cluster's name must be typed.

use crate::world::World;
use etcdops::cluster::version::Version;
use etcdops::engine::run::consent::{Question, QuestionKind, questions};
use etcdops::engine::run::state::State;
use serde_json::{Value, json};

use super::members::plan;

const VERSION: Version = Version::new(3, 5, 35);

fn asked(size: usize, prepare: impl FnOnce(&World), runbook: &str, parameters: Value) -> Vec<Question> {
    let (world, cluster) = World::of(VERSION, size).spare(1).build();
    prepare(&world);
    let plan = plan(&world, &cluster, runbook, parameters).unwrap();
    questions(&plan, &State::default())
}

/// The subject of the typed question.
fn typed(questions: &[Question]) -> Option<String> {
    let typed = |question: &&Question| question.kind == QuestionKind::Typed("sim".to_owned());
    questions.iter().find(typed).map(|question| question.detail.join("\n"))
}

fn removal(size: usize, prepare: impl FnOnce(&World)) -> Option<String> {
    let parameters = json!({ "member": format!("etcd-{size}"), "take_backup": false });
    typed(&asked(size, prepare, "remove-member", parameters))
}

#[test]
fn an_even_end_is_typed_and_an_odd_one_with_tolerance_is_not() {
    let even = removal(3, |_| {}).unwrap();
    assert!(even.contains("it ends with 2 voters"), "{even}");
    assert_eq!(even.lines().count(), 1, "one reason is enough: {even}");
    let grown = asked(3, |_| {}, "add-member", json!({ "host": "etcd-4", "take_backup": false }));
    assert!(typed(&grown).unwrap().contains("it ends with 4 voters"));
    assert_eq!(removal(4, |_| {}), None);
    let dead = json!({ "member": "etcd-3", "host": "etcd-4", "take_backup": false });
    let replaced = asked(3, |world| world.scrap("etcd-3"), "replace-member", dead);
    assert_eq!(typed(&replaced), None, "{replaced:#?}");
}

#[test]
fn an_odd_end_where_none_may_fail_is_typed() {
    let living = removal(4, |world| world.scrap("etcd-1")).unwrap();
    assert!(living.contains("with no voter to spare"), "{living}");
    assert!(living.contains("voters 3, up 2"), "{living}");
    let stopped = asked(3, |_| {}, "stop", json!({ "hosts": "etcd-3" }));
    assert!(typed(&stopped).unwrap().contains("with no voter to spare"), "{stopped:#?}");
    let restarted = asked(3, |_| {}, "restart", json!({ "hosts": "etcd-3" }));
    assert_eq!(typed(&restarted), None, "{restarted:#?}");
    // It was so before, and is not our doing.
    let looked = asked(3, |world| world.scrap("etcd-3"), "backup", json!({}));
    assert_eq!(typed(&looked), None, "{looked:#?}");
}

#[test]
fn the_outage_of_a_single_member_is_asked_once_and_not_typed() {
    let restarted = asked(1, |_| {}, "restart", json!({ "hosts": "etcd-1" }));
    assert_eq!(typed(&restarted), None, "{restarted:#?}");
    let outages: Vec<_> = restarted.iter().filter(|question| question.text.contains("single voter")).collect();
    let [outage] = outages.as_slice() else {
        panic!("{restarted:#?}");
    };
    assert_eq!(outage.kind, QuestionKind::YesNo);
    assert_eq!(restarted.len(), 2, "the plan, and the outage: {restarted:#?}");
}

#[test]
fn a_living_member_is_replaced_once_its_name_is_typed_or_that_of_its_host_if_others_share_the_name() {
    let typed = |names: [&str; 3]| {
        let rename = |world: &World| {
            for (number, name) in names.iter().enumerate() {
                world.call(&format!("etcd-{}", number + 1), name);
            }
        };
        let questions = asked(3, rename, "replace-member", json!({ "member": "etcd-3", "take_backup": false }));
        let words = questions.into_iter().filter_map(|question| match question.kind {
            QuestionKind::Typed(word) => Some(word),
            _ => None,
        });
        words.collect::<Vec<_>>()
    };
    assert!(typed(["first", "second", "third"]).contains(&"third".to_owned()));
    let shared = typed(["default"; 3]);
    assert!(shared.contains(&"etcd-3".to_owned()) && !shared.contains(&"default".to_owned()), "{shared:?}");
}

/// The bastion reaches the hosts over ssh and no port of etcd: what it cannot see it does not stop.
#[test]
fn a_running_etcd_is_not_stopped_without_a_member_list() {
    let (world, mut cluster) = World::of(VERSION, 3).build();
    cluster.endpoints.clear();
    for host in &mut cluster.hosts {
        (host.client_url, host.peer_url) = (Some("http://nowhere:2379".to_owned()), None);
    }
    for (runbook, parameters) in
        [("stop", json!({ "hosts": "etcd-2" })), ("restart", json!({ "hosts": "etcd-1, etcd-2, etcd-3" }))]
    {
        let refusals = plan(&world, &cluster, runbook, parameters).unwrap_err();
        let [refusal] = refusals.as_slice() else { panic!("{runbook}: {refusals:#?}") };
        assert!(refusal.why.contains("no member says who belongs to its cluster"), "{refusal:#?}");
        assert_eq!(refusal.accept.as_deref(), Some("quorum"), "{refusal:#?}");
    }
    // Nothing is lost by the stop of what does not run.
    world.stop_etcd("etcd-2");
    plan(&world, &cluster, "stop", json!({ "hosts": "etcd-2" })).unwrap();
}
