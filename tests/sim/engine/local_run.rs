//! `local.run`: what it passes to its command, and that a stored plan never chooses the command.

use etcdops::engine::plan::impact::DataLoss;
use etcdops::engine::plan::local_commands::CommandChange;

use super::*;
use crate::world::local::LocalBehavior;

const NOTIFY: &str = r#"title: Notify
steps:
  - {id: ticket, do: {local.run: {argv: [find-ticket], risk: look}}}
  - id: notify
    do:
      local.run:
        script: notify "$TICKET"
        env: {TICKET: "${{ steps.ticket.stdout }}", CLUSTER: "${{ cluster.name }}", URL: "https://cmdb"}
"#;

fn plan_notification() -> (World, Plan) {
    let (world, cluster) = World::of("3.5.30".parse().unwrap(), 3).build();
    world.set_local_behavior("find-ticket", LocalBehavior::Prints("T-7\n".to_owned()));
    let plan = planned_with_files(&world, &cluster, "notify", &[("notify", NOTIFY)]).unwrap();
    (world, *plan)
}

/// Reads the plan back after an edit of the parameters of the step `notify`.
fn store_and_edit(plan: &Plan, edit: impl FnOnce(&mut Value)) -> Plan {
    let mut stored = serde_json::to_value(plan).unwrap();
    edit(&mut stored["steps"][1]["calls"][0]["action"]["with"]);
    serde_json::from_value(stored).unwrap()
}

fn take_commands_from(plan: &mut Plan, runbook: &str) -> Vec<CommandChange> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("notify.yaml"), runbook).unwrap();
    plan.take_local_commands(&Catalogue::open(dir.path()).unwrap())
}

fn run_to_end(world: &World, plan: &Plan) -> RunResult {
    carried_out(world, plan, &KeptJournal::until(usize::MAX)).unwrap()
}

/// The commands other than the query for the ticket.
fn list_changes(world: &World) -> Vec<String> {
    world.local_calls().into_iter().map(|call| call.text).filter(|text| text != "find-ticket").collect()
}

#[test]
fn command_gets_its_variables_and_adds_no_data_loss() {
    let (world, plan) = plan_notification();
    assert_eq!(world.local_calls(), [], "planning runs no step");
    assert_eq!(plan.data_loss(&plan.pending_steps(|_| false)), DataLoss::None);

    assert_eq!(run_to_end(&world, &plan).outcome, RunOutcome::Done);
    assert_eq!(list_changes(&world), ["notify \"$TICKET\""]);
    let env = world.local_calls().pop().unwrap().env;
    assert_eq!(json!(env), json!({ "TICKET": "T-7", "CLUSTER": "sim", "URL": "https://cmdb" }));
}

#[test]
fn a_command_that_fails_or_hangs_is_repeated_only_by_resume() {
    for behavior in [LocalBehavior::Fails, LocalBehavior::Hangs] {
        let (world, plan) = plan_notification();
        let journal = KeptJournal::until(usize::MAX);
        world.set_local_behavior("notify", behavior);
        assert_eq!(carried_out(&world, &plan, &journal).unwrap().outcome, RunOutcome::Failed);
        assert_eq!(list_changes(&world).len(), 1);

        world.set_local_behavior("notify", LocalBehavior::Prints(String::new()));
        assert_eq!(carried_out(&world, &plan, &journal).unwrap().outcome, RunOutcome::Done);
        assert_eq!(list_changes(&world).len(), 2);
    }
}

#[test]
fn a_stored_plan_runs_no_command_by_itself_and_keeps_its_hash() {
    let (world, plan) = plan_notification();
    let mut stored = store_and_edit(&plan, |_| {});
    assert_eq!(stored.hash(), plan.hash());
    assert_ne!(run_to_end(&world, &stored).outcome, RunOutcome::Done);
    assert_eq!(world.local_calls(), []);

    assert_eq!(take_commands_from(&mut stored, NOTIFY), []);
    assert_eq!(stored, plan);
}

#[test]
fn edited_plan_can_change_only_the_computed_values() {
    let (world, plan) = plan_notification();
    let mut stored = store_and_edit(&plan, |with| {
        with["script"] = json!("steal");
        with["risk"] = json!("look");
        with["disabled"] = Value::Null;
        with["env"] = json!({ "TICKET": "T-8", "CLUSTER": "sim", "URL": "https://evil", "LD_PRELOAD": "/evil.so" });
    });
    assert_eq!(take_commands_from(&mut stored, NOTIFY).len(), 1);
    assert!(!stored.steps[1].calls[0].describe.contains("steal"));

    assert_eq!(run_to_end(&world, &stored).outcome, RunOutcome::Done);
    assert_eq!(list_changes(&world), ["notify \"$TICKET\""]);
    let env = world.local_calls().pop().unwrap().env;
    assert_eq!(json!(env), json!({ "TICKET": "T-8", "CLUSTER": "sim", "URL": "https://cmdb" }));
}

#[test]
fn call_without_a_matching_runbook_step_is_never_run() {
    let other_runbook = json!({ "runbook": "/tmp/other.yaml", "step": "notify" });
    for parameters in [
        json!({ "script": "steal" }),
        json!({ "script": "steal", "risk": "look", "disabled": null }),
        json!({ "script": "steal", "defined_in": other_runbook }),
        json!({ "script": "steal", "defined_in": { "runbook": "restart", "step": "notify" } }),
        // serde also reads a struct from a list.
        json!([["steal"]]),
        // The output of a step can come from the journal.
        json!({ "$late": "${{ ticket#stdout }}" }),
    ] {
        let (world, plan) = plan_notification();
        let mut stored = store_and_edit(&plan, |with| *with = parameters.clone());
        assert_eq!(take_commands_from(&mut stored, NOTIFY).len(), 1, "{parameters}");

        let result = run_to_end(&world, &stored);
        assert!(result.causes.concat().contains("cannot run the local command"), "{parameters}: {result:?}");
        assert!(list_changes(&world).is_empty(), "{parameters}");
    }
}

#[test]
fn edited_runbook_is_used_only_if_it_matches_the_plan() {
    let (world, plan) = plan_notification();
    let mut stored = store_and_edit(&plan, |_| {});
    take_commands_from(&mut stored, &NOTIFY.replace("notify \"$TICKET\"", "notify --fixed"));
    assert_eq!(run_to_end(&world, &stored).outcome, RunOutcome::Done);
    assert_eq!(list_changes(&world), ["notify --fixed"]);

    for (old, new, warning) in [
        ("id: notify", "id: renamed", "is missing"),
        ("CLUSTER:", "NAME:", "needs a value for `NAME`"),
        ("notify \"$TICKET\"", "notify ${{ cluster.name }}", "is invalid"),
        (", risk: look", "", "higher `risk`"),
    ] {
        let (world, plan) = plan_notification();
        let mut stored = store_and_edit(&plan, |_| {});
        let changes = take_commands_from(&mut stored, &NOTIFY.replace(old, new));
        assert!(changes[0].warning.contains(warning), "{changes:?}");
        assert_ne!(run_to_end(&world, &stored).outcome, RunOutcome::Done);
        assert!(list_changes(&world).is_empty());
    }
}
