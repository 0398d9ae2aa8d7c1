//! Hooks that are invalid, fail or hang, and runs that end early.

use std::time::Duration;

use etcdops::cluster::hooks::HookPoint;
use etcdops::engine::event::{EventKind, RunOutcome};
use etcdops::engine::plan::types::Plan;
use etcdops::engine::run::driver::RunResult;

use super::super::harness::{Interruption, MemoryJournal, auto_confirm, run_or_resume};
use super::super::scenarios::Scenario;
use super::{find_violations, list_hook_calls, scenario, set_hook};
use crate::world::{LocalBehavior, World};

const WORKS: LocalBehavior = LocalBehavior::Prints(String::new());

/// A planned run, and its journal.
struct Trial {
    world: World,
    plan: Plan,
    journal: MemoryJournal,
}

impl Trial {
    fn of(scenario: &Scenario) -> Self {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        Self { world: scenario.world.fork(), plan, journal: MemoryJournal::default() }
    }

    fn run(&self) -> RunResult {
        run_or_resume(&self.world, &auto_confirm(&self.plan), &self.journal, Interruption::None).unwrap()
    }

    fn count_starts(&self) -> Vec<u32> {
        ["etcd-1", "etcd-2", "etcd-3"].map(|host| self.world.start_count(host)).to_vec()
    }

    fn list_warnings(&self) -> Vec<String> {
        self.journal.events().iter().flat_map(|record| record.kind.warnings()).collect()
    }
}

fn rolling_restart() -> Scenario {
    let scenario = scenario("restart", "of all");
    scenario.world.make_leader("etcd-1");
    scenario
}

fn recovery() -> Scenario {
    scenario("recover-from-backup", "when all data is gone")
}

#[test]
fn a_failed_before_hook_stops_maintenance_before_the_change() {
    let trial = Trial::of(&rolling_restart());
    let starts = trial.count_starts();
    trial.world.set_local_behavior("drain", LocalBehavior::Fails);

    let result = trial.run();
    assert_eq!((result.outcome, result.headline.as_str()), (RunOutcome::Failed, "the hook drain for etcd-2 failed"));
    assert!(result.text().contains("simulated failure"), "{}", result.text());
    assert_eq!(trial.count_starts(), starts);
    assert_eq!(list_hook_calls(&trial.world), ["silence", "drain etcd-2", "enable etcd-2 failed", "unmute failed"]);
    assert_eq!(trial.world.markers(), Vec::<String>::new());

    trial.world.set_local_behavior("drain", WORKS);
    assert_eq!(trial.run().outcome, RunOutcome::Done);
    assert_eq!(list_hook_calls(&trial.world)[4..7], ["silence", "drain etcd-2", "enable etcd-2 succeeded"]);
    assert_eq!(find_violations(&trial.journal), Vec::<String>::new());
}

#[test]
fn a_failed_after_hook_keeps_the_next_member_in_service() {
    let trial = Trial::of(&rolling_restart());
    let starts = trial.count_starts();
    trial.world.set_local_behavior("enable", LocalBehavior::Fails);

    assert_eq!(trial.run().headline, "the hook enable for etcd-2 failed");
    assert_eq!(list_hook_calls(&trial.world), ["silence", "drain etcd-2", "enable etcd-2 succeeded", "unmute failed"]);
    assert_eq!(trial.count_starts(), [starts[0], starts[1] + 1, starts[2]]);

    trial.world.set_local_behavior("enable", WORKS);
    assert_eq!(trial.run().outcome, RunOutcome::Done);
    assert_eq!(list_hook_calls(&trial.world)[4..7], ["silence", "enable etcd-2 succeeded", "drain etcd-3"]);
    assert_eq!(trial.count_starts(), starts.iter().map(|count| count + 1).collect::<Vec<_>>());
}

#[test]
fn a_failed_last_hook_is_a_failed_cleanup() {
    let trial = Trial::of(&rolling_restart());
    trial.world.set_local_behavior("unmute", LocalBehavior::Fails);
    assert_eq!(trial.run().outcome, RunOutcome::DoneUncleanly);

    let before = list_hook_calls(&trial.world).len();
    trial.world.set_local_behavior("unmute", WORKS);
    assert_eq!(trial.run().outcome, RunOutcome::Done);
    assert_eq!(list_hook_calls(&trial.world)[before..], ["unmute succeeded"]);
}

#[test]
fn a_resume_can_skip_a_hook_that_keeps_failing() {
    let trial = Trial::of(&rolling_restart());
    let starts = trial.count_starts();
    trial.world.set_local_behavior("silence", LocalBehavior::Fails);
    assert_eq!(trial.run().outcome, RunOutcome::Failed);

    let confirmation = auto_confirm(&trial.plan).without_hooks();
    let result = run_or_resume(&trial.world, &confirmation, &trial.journal, Interruption::None).unwrap();
    assert_eq!(result.outcome, RunOutcome::Done);
    assert_eq!(list_hook_calls(&trial.world), ["silence", "unmute failed"]);
    assert_eq!(trial.count_starts(), starts.iter().map(|count| count + 1).collect::<Vec<_>>());
    assert_eq!(trial.list_warnings(), ["The hooks are skipped (--no-hooks)."]);
}

#[test]
fn a_member_that_is_not_stopped_after_all_is_enabled_again() {
    let trial = Trial::of(&scenario("remove-member", "that is alive"));
    let drained = |record: &etcdops::engine::run::journal::Record| matches!(&record.kind, EventKind::HookEnded { hook, .. } if hook.contains("drain"));
    let reference = MemoryJournal::default();
    run_or_resume(&trial.world.fork(), &auto_confirm(&trial.plan), &reference, Interruption::None);
    let record = reference.events().iter().position(drained).unwrap();

    let result =
        run_or_resume(&trial.world, &auto_confirm(&trial.plan), &trial.journal, Interruption::CtrlC(record, 1));
    assert_eq!(result.unwrap().outcome, RunOutcome::Stopped);
    assert_eq!(trial.world.members().len(), 3);
    assert_eq!(
        list_hook_calls(&trial.world),
        ["silence", "drain etcd-3", "enable etcd-3 interrupted", "unmute interrupted"]
    );
}

#[test]
fn hooks_that_fail_or_hang_do_not_block_a_recovery() {
    for behavior in [LocalBehavior::Fails, LocalBehavior::Hangs] {
        let trial = Trial::of(&recovery());
        trial.world.set_local_behavior("", behavior);

        assert_eq!(trial.run().outcome, RunOutcome::Done);
        assert!(trial.world.write());
        let failures = trial.list_warnings().into_iter().filter(|warning| warning.starts_with("The hook "));
        assert_eq!(failures.count(), trial.plan.hooks.len());
    }
}

#[test]
fn a_recovery_limits_a_hook_that_would_wait_for_hours() {
    let mut scenario = recovery();
    let text = "title: Wait\nsteps: [{id: wait, do: {wait: {}}, expect: [{cluster: {quorum: true}}], within: 5h}]\n";
    set_hook(&mut scenario, HookPoint::BeforeRun, "silence", text);
    let trial = Trial::of(&scenario);
    let began = trial.world.time();

    assert_eq!(trial.run().outcome, RunOutcome::Done);
    assert!(trial.world.time() < began + Duration::from_mins(10));
    assert!(trial.list_warnings()[0].starts_with("The hook silence failed: timed out after 1m"));
}

#[test]
fn an_invalid_hook_refuses_maintenance_and_is_skipped_in_a_recovery() {
    let write = "{file.write: {path: /var/lib/etcd/default/member/wal/0.wal, content: ''}}";
    for (action, reason) in [
        ("{service.stop: {}}", "a hook may not stop or start etcd"),
        ("{host.run: {script: reboot, affects: member_down}}", "a hook may not stop or start etcd"),
        ("{file.move_aside: {path: /var/lib/etcd}}", "a hook may not move files"),
        (write, "a hook may not write to the data directory"),
        ("{member.remove: {member: etcd-2}}", "a hook may not change the cluster"),
        ("{no.such: {}}", "unknown action"),
    ] {
        let text = format!("title: Bad\nsteps: [{{id: bad, hosts: etcd-3, do: {action}}}]\n");
        let mut restart = rolling_restart();
        set_hook(&mut restart, HookPoint::BeforeRun, "silence", &text);
        let refusals = restart.job().plan(&restart.world, 1).unwrap_err();
        assert!(refusals[0].reason.contains(reason), "{action}: {refusals:?}");

        let mut recovery = recovery();
        set_hook(&mut recovery, HookPoint::BeforeRun, "silence", &text);
        let plan = recovery.job().plan(&recovery.world, 1).unwrap();
        assert!(plan.hooks.iter().all(|hook| hook.runbook != "silence"));
        assert!(plan.summary.warnings.iter().any(|warning| warning.starts_with("The hook silence is skipped")));
    }
}

#[test]
fn an_edited_plan_cannot_hide_a_stop_in_a_hook() {
    let Trial { mut plan, .. } = Trial::of(&rolling_restart());
    let restart = plan.steps.iter().find(|step| step.calls[0].takes_member_down).unwrap().clone();
    plan.hooks[0].steps.push(restart);

    assert!(plan.regenerate_descriptions().unwrap_err().contains("a hook may not stop or start etcd"));
}

#[test]
fn closed_peer_ports_are_tested_again_after_the_join_hook() {
    let mut scenario = scenario("replace-member", "that is dead, on another host");
    scenario.world.block_new_connections("etcd-1", "etcd-4");

    let trial = Trial::of(&scenario);
    assert!(trial.plan.summary.warnings.iter().any(|warning| warning.contains("again after the hook firewall")));
    let members = trial.world.members();
    assert_eq!(trial.run().headline, "the hook firewall for etcd-4 failed");
    assert_eq!(trial.world.members(), members, "the old member is still listed");

    trial.world.heal_all();
    assert_eq!(trial.run().outcome, RunOutcome::Done);
    assert!(trial.world.serves("etcd-4"));

    // A hook without steps opens nothing.
    let text = "title: Nothing\nsteps: [{id: never, when: 1 == 2, do: {wait: {}}}]\n";
    set_hook(&mut scenario, HookPoint::BeforeMemberJoin, "firewall", text);
    let refusals = scenario.job().plan(&scenario.world, 1).unwrap_err();
    assert_eq!(refusals[0].accept.as_deref(), Some("peers"));
}
