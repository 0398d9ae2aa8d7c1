//! A stop that costs the quorum although the plan promised no outage is reverted.

use etcdops::engine::event::CallEnd;
use etcdops::engine::run::left_behind;

use super::*;
use crate::world::{InjectedFault, When};

const LOST: &str = "The cluster lost quorum when etcd-2 stopped";

/// A lasting stop, a stop that also disables the unit, and a stop inside holds.
fn stops() -> [(&'static str, Value); 3] {
    [
        ("stop", json!({ "hosts": "etcd-2" })),
        ("stop", json!({ "hosts": "etcd-2", "disable": true })),
        ("backup-offline", json!({ "host": "etcd-2" })),
    ]
}

/// A plan, and a world in which another voter fails at the moment of the stop.
fn doomed(runbook: &str, parameters: Value) -> (World, Box<Plan>) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).agent().build();
    assert!(world.write());
    let plan = planned(&world, &cluster, runbook, &serde_json::from_value(parameters).unwrap()).unwrap();
    let with_failure = |change: usize| {
        let fork = world.fork();
        fork.inject(change, When::After, InjectedFault::OtherVoterDies(None));
        fork
    };
    let is_reverted = |change: &usize| {
        let ending = carried_out(&with_failure(*change), &plan, &KeptJournal::until(usize::MAX)).unwrap();
        ending.text().contains(LOST)
    };
    let change = (1..20).find(is_reverted).unwrap_or_else(|| panic!("{runbook} never reverts its stop"));
    (with_failure(change), plan)
}

fn state(plan: &Plan, kept: &KeptJournal) -> State {
    State::from_events(plan, kept.events.lock().unwrap().iter().map(|record| &**record))
}

fn position(kept: &KeptJournal, wanted: impl Fn(&EventKind) -> bool) -> usize {
    kept.events.lock().unwrap().iter().position(|record| wanted(&record.kind)).unwrap()
}

#[track_caller]
fn assert_as_before(world: &World) {
    let essence = world.state_summary();
    let host = essence.lines().find(|line| line.starts_with("etcd-2:")).unwrap();
    for part in ["runs=true", "enabled=true", "frozen=false", "markers=[]"] {
        assert!(host.contains(part), "{host}");
    }
    assert!(world.write(), "the cluster has no quorum");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
}

#[test]
fn stop_that_loses_quorum_is_reverted_and_releases_its_holds() {
    for (runbook, parameters) in stops() {
        let (world, plan) = doomed(runbook, parameters);
        let kept = KeptJournal::until(usize::MAX);
        let ending = carried_out(&world, &plan, &kept).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Failed, "{ending:?}");
        assert!(ending.text().contains("Quorum is restored"), "{ending:?}");
        assert_eq!(ending.hint.lines().next().unwrap().to_string(), "find the cause: etcdops health");
        assert_as_before(&world);
        assert_eq!(left_behind::list_blockers(&plan, &state(&plan, &kept)), Vec::<String>::new());

        world.heal_all();
        world.advance(Duration::from_secs(30));
        let ending = carried_out(&world, &plan, &kept).unwrap();
        assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
        world.advance(Duration::from_secs(3600));
        assert_eq!(world.member_id("etcd-2").is_none(), runbook == "stop", "the host is frozen again");
    }
}

#[test]
fn a_run_that_is_killed_during_the_revert_finishes_it_when_resumed() {
    for (runbook, parameters) in stops() {
        let (start, plan) = doomed(runbook, parameters);
        let whole = KeptJournal::until(usize::MAX);
        carried_out(&start.fork(), &plan, &whole).unwrap();
        let first = position(&whole, |kind| matches!(kind, EventKind::Message { text } if text.contains(LOST)));
        let last = position(&whole, |kind| matches!(kind, EventKind::CallEnded { end: CallEnd::Failed { .. }, .. }));
        assert!(first + 1 < last);
        for most in first..=last {
            let (world, mut kept) = (start.fork(), KeptJournal::until(most));
            assert!(carried_out(&world, &plan, &kept).is_none(), "it is killed");
            world.clear_kill();
            kept.most = usize::MAX;
            let ending = carried_out(&world, &plan, &kept).unwrap();
            assert!(ending.text().contains("Quorum is restored"), "{runbook}, record {most}: {ending:?}");
            assert!(state(&plan, &kept).has_reverted_stop());
            assert_as_before(&world);
            assert_eq!(world.start_count("etcd-2"), start.start_count("etcd-2") + 1, "{runbook}, record {most}");
        }
    }
}

#[test]
fn an_outage_that_the_operator_has_accepted_is_not_reverted() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    let plan = accepting(&world, &cluster, ("stop", &restart_all()), &["quorum".to_owned()]).unwrap();
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert!(["etcd-1", "etcd-2", "etcd-3"].iter().all(|host| world.member_id(host).is_none()));
}

#[test]
fn a_member_that_would_force_a_new_cluster_is_not_started_again() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    let parameters = BTreeMap::from([("hosts".to_owned(), json!("etcd-2"))]);
    let plan = planned(&world, &cluster, "stop", &parameters).unwrap();
    let is_stop = |kind: &EventKind| matches!(kind, EventKind::CallStarted { step, .. } if step.ends_with("/stop"));
    let kept = killed_behind(&world, &plan, is_stop);
    world.stop_etcd("etcd-2");
    world.configure_force_new_cluster("etcd-2", true);
    world.power_off("etcd-3");
    let ending = carried_out(&world, &plan, &kept).unwrap();
    assert!(ending.text().contains("It is not safe to start etcd-2"), "{ending:?}");
    assert_eq!(world.member_id("etcd-2"), None);
}
