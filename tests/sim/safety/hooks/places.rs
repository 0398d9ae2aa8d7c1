//! Which hooks a run calls, and in what order.

use etcdops::cluster::hooks::HookPoint;
use etcdops::engine::event::RunOutcome;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;

use super::super::harness::{Interruption, MemoryJournal, auto_confirm, run_or_resume};
use super::super::scenarios::{self, Clusters, Scenario};
use super::{add_hooks, list_hook_calls, scenario, set_hook};

fn run_undisturbed(scenario: &Scenario) -> Vec<String> {
    let world = &scenario.world;
    let plan = scenario.job().plan(world, 1).unwrap();
    world.allow_quorum_loss();

    let result = run_or_resume(world, &auto_confirm(&plan), &MemoryJournal::default(), Interruption::None).unwrap();
    assert_eq!(result.outcome, RunOutcome::Done, "{}", result.text());
    list_hook_calls(world)
}

#[test]
fn a_rolling_restart_drains_one_member_at_a_time() {
    let scenario = scenario("restart", "of all");
    scenario.world.make_leader("etcd-1");

    assert_eq!(
        run_undisturbed(&scenario),
        [
            "silence",
            "drain etcd-2",
            "enable etcd-2 succeeded",
            "drain etcd-3",
            "enable etcd-3 succeeded",
            "drain etcd-1",
            "enable etcd-1 succeeded",
            "unmute succeeded",
        ]
    );
}

#[test]
fn a_dead_member_is_replaced_without_a_drain() {
    assert_eq!(
        run_undisturbed(&scenario("replace-member", "that is dead, on another host")),
        [
            "silence",
            "firewall etcd-4",
            "dns etcd-3 succeeded",
            "enable etcd-4 succeeded",
            "dns etcd-4 succeeded",
            "unmute succeeded",
        ]
    );
}

#[test]
fn a_member_that_is_replaced_on_its_own_host_stays_drained_until_it_votes_again() {
    assert_eq!(
        run_undisturbed(&scenario("replace-member", "that is alive, on its own host")),
        [
            "silence",
            "drain etcd-3",
            "dns etcd-3 succeeded",
            "firewall etcd-3",
            "enable etcd-3 succeeded",
            "dns etcd-3 succeeded",
            "unmute succeeded",
        ]
    );
}

#[test]
fn a_removed_member_stays_drained() {
    assert_eq!(
        run_undisturbed(&scenario("remove-member", "that is alive")),
        ["silence", "drain etcd-3", "dns etcd-3 succeeded", "unmute succeeded"]
    );
}

#[test]
fn a_custom_script_that_may_stop_etcd_is_drained_too() {
    let mut scenario = scenario("restart", "of all");
    let text = "title: Patch\nsteps:\n  - {id: away, do: {leader.move: {away_from: etcd-2}}}\n  \
                - {id: patch, hosts: etcd-2, do: {host.run: {script: patch, affects: member_down}}}\n";
    let source = etcdops::base::yaml::SourceFile::new("patch", text);
    scenario.runbook = etcdops::engine::runbook::parse::parse_runbook(source).unwrap().runbook;
    scenario.parameters.clear();

    assert_eq!(run_undisturbed(&scenario), ["silence", "drain etcd-2", "enable etcd-2 succeeded", "unmute succeeded"]);
}

/// The plan of every scenario is the same with hooks, so its downtime, loss and promises are too.
#[test]
fn hooks_change_nothing_else_in_any_plan() {
    let mut with_hooks = 0;
    for mut scenario in scenarios::build(&Catalogue::embedded(), Clusters::Typical, |it| !it.refused) {
        let without = scenario.job().plan(&scenario.world.fork(), 1).unwrap();
        add_hooks(&mut scenario);
        let plan = scenario.job().plan(&scenario.world.fork(), 1).unwrap_or_else(|why| panic!("{scenario}: {why:?}"));

        assert_eq!(!plan.hooks.is_empty(), plan.locks_hosts(), "{scenario}");
        assert_eq!(plan.schema.ends_with("v3"), plan.locks_hosts(), "{scenario}");
        assert!(!plan.is_recovery() || plan.hooks.iter().all(|hook| hook.is_optional), "{scenario}");
        with_hooks += usize::from(plan.locks_hosts());

        let rest = Plan { hooks: Vec::new(), schema: without.schema.clone(), cluster: without.cluster.clone(), ..plan };
        assert_eq!(rest.hash(), without.hash(), "{scenario}");
    }
    assert!(with_hooks > 100, "{with_hooks}");
}

#[test]
fn a_hook_can_choose_its_steps_by_the_outcome() {
    let mut scenario = scenario("restart", "of all");
    let text = "title: Page\nparameters: {outcome: {type: text}}\nsteps:\n  \
                - {id: page, when: outcome == 'failed', do: {local.run: {argv: [page]}}}\n";
    set_hook(&mut scenario, HookPoint::AfterRun, "unmute", text);
    let plan = scenario.job().plan(&scenario.world, 1).unwrap();
    let pages = |world: &crate::world::World| {
        run_or_resume(world, &auto_confirm(&plan), &MemoryJournal::default(), Interruption::None).unwrap();
        list_hook_calls(world).contains(&"page".to_owned())
    };

    let failing = scenario.world.fork();
    failing.set_local_behavior("drain", crate::world::LocalBehavior::Fails);
    assert!(pages(&failing));
    assert!(!pages(&scenario.world));
}
