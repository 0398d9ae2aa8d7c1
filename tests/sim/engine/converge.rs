//! `converge` where a member does not vote: only voters count.

use super::*;

/// Three voters and two spare hosts, prepared.
fn three(prepare: fn(&World)) -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).spare(2).build();
    prepare(&world);
    world.advance(Duration::from_secs(30));
    (world, cluster)
}

fn planned_for(world: &World, cluster: &ClusterConfig, members: usize) -> PlanResult {
    let parameters = BTreeMap::from([("members".to_owned(), json!(members)), ("take_backup".to_owned(), json!(false))]);
    planned(world, cluster, "converge", &parameters)
}

/// The members after `converge`, which all vote. A second plan finds nothing to do.
fn converged(members: usize, prepare: fn(&World)) -> String {
    let (world, cluster) = three(prepare);
    let plan = planned_for(&world, &cluster, members).unwrap_or_else(|reason| panic!("{reason:#?}"));
    assert!(plan.changes_anything(), "it takes the cluster for one of {members} voters");
    let ending = carried_out(&world, &plan, &KeptJournal::until(usize::MAX)).unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}");
    assert_eq!(world.check_invariants(), Vec::<String>::new());
    let again = planned_for(&world, &cluster, members).unwrap_or_else(|reason| panic!("{reason:#?}"));
    assert!(!again.changes_anything(), "{:#?}", again.steps);
    let listed = world.members();
    assert!(listed.iter().all(|member| !member.learner), "{listed:#?}");
    let mut names: Vec<String> = listed.into_iter().map(|member| member.name).collect();
    names.sort();
    names.join(" ")
}

#[test]
fn surplus_learner_is_removed_and_the_voters_stay() {
    let never_started = |world: &World| world.add_unstarted_member("etcd-4");
    assert_eq!(converged(3, never_started), "etcd-1 etcd-2 etcd-3");
    let runs = |world: &World| world.join("etcd-4", true);
    assert_eq!(converged(3, runs), "etcd-1 etcd-2 etcd-3");
    let stopped = |world: &World| {
        world.join("etcd-4", true);
        world.stop_etcd("etcd-4");
    };
    assert_eq!(converged(3, stopped), "etcd-1 etcd-2 etcd-3");
}

#[test]
fn learner_is_promoted_if_a_voter_is_missing() {
    // Not the first spare host: that one would join if the learner was overlooked.
    let runs = |world: &World| world.join("etcd-5", true);
    assert_eq!(converged(4, runs), "etcd-1 etcd-2 etcd-3 etcd-5");
    assert_eq!(converged(5, runs), "etcd-1 etcd-2 etcd-3 etcd-4 etcd-5");
    let never_started = |world: &World| world.add_unstarted_member("etcd-5");
    assert_eq!(converged(4, never_started), "etcd-1 etcd-2 etcd-3 etcd-5");
    assert_eq!(converged(5, never_started), "etcd-1 etcd-2 etcd-3 etcd-4 etcd-5");
}

#[test]
fn another_host_joins_in_place_of_a_learner_whose_host_is_lost() {
    let lost = |world: &World| {
        world.add_unstarted_member("etcd-4");
        world.destroy_host("etcd-4");
    };
    assert_eq!(converged(4, lost), "etcd-1 etcd-2 etcd-3 etcd-5");
}

#[test]
fn stopped_learner_refuses_the_plan_if_a_voter_is_missing() {
    let (world, cluster) = three(|world| {
        world.join("etcd-4", true);
        world.stop_etcd("etcd-4");
    });
    let id = world.members().into_iter().find(|member| member.learner).unwrap().id;
    let changes = world.change_count();
    let refusals = planned_for(&world, &cluster, 4).unwrap_err();
    let [refusal] = refusals.as_slice() else { panic!("{refusals:#?}") };
    assert!(refusal.reason.contains("etcd-4 is an unreachable learner"), "{refusal:?}");
    let hint = refusal.hint.clone().unwrap_or_default().to_string();
    assert!(hint.contains(&format!("etcdops remove-member {id}")), "{hint}");
    assert_eq!(world.change_count(), changes);
}
