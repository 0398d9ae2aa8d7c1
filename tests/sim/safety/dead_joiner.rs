//! A host that dies while it joins a recovered cluster, and does not come back.

use std::collections::BTreeMap;
use std::path::Path;

use crate::world::{RunStatus, World};
use etcdops::engine::event::EventKind;
use etcdops::engine::runbook::catalogue::Catalogue;
use serde_json::{Value, json};

use super::harness::{
    Interruption, MemoryJournal, auto_confirm, continue_run, is_done, restore_checkpoint, run_observed, run_or_resume,
};
use super::scenarios::{self, Clusters, Outline, Scenario};

/// Runs another command on the same world. It must succeed.
fn run_next_command(
    catalogue: &Catalogue,
    scenario: &mut Scenario,
    world: &World,
    name: &str,
    parameters: Value,
    attempt: u64,
) {
    name.clone_into(&mut scenario.name);
    scenario.runbook = catalogue.load(name).unwrap().runbook.clone();
    scenario.parameters = serde_json::from_value::<BTreeMap<String, Value>>(parameters).unwrap();
    scenario.dead = Vec::new();

    let plan = scenario.job().plan(world, attempt).unwrap_or_else(|reason| panic!("{name}: {reason:#?}"));
    let journal = MemoryJournal::default();
    let result = run_or_resume(world, &auto_confirm(&plan), &journal, Interruption::None);
    assert!(is_done(result.as_ref()), "{name}: {result:?}");
}

/// The run must fail with a hint on how to add the remaining hosts, and they must then be able to join.
#[test]
fn a_host_that_dies_while_joining_does_not_block_the_others() {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    let wanted = |scenario: &Outline| {
        scenario.name == "recover-from-survivor" && scenario.label.contains("data of two lost")
            && !scenario.label.contains("certificate")
            // Without learners, a single-member cluster loses quorum if the joining member dies.
            && scenario.version.has_learners()
    };

    for mut scenario in scenarios::build(&catalogue, Clusters::All, wanted) {
        scenario.world.allow_quorum_loss();
        let world = scenario.world.fork();
        let plan = scenario.job().plan(&world, 1).unwrap();
        let confirmation = auto_confirm(&plan);
        let journal = MemoryJournal::default();
        let (result, _, checkpoints) = run_observed(&world, &confirmation, &journal);
        assert!(is_done(result.as_ref()), "{scenario}: {result:?}");

        let joins = |kind: &EventKind| matches!(kind, EventKind::StepStarted { step } if step == "grow[etcd-2]/join/joined/sync" || step == "frozen/grow[etcd-2]/join/joined/sync");
        let number = journal.events().iter().position(|event| joins(&event.kind));
        let number = number.expect("etcd-2 joins first");

        let (world, journal) = restore_checkpoint(&checkpoints, &scenario.world, &journal, |at, _| at <= number);
        world.power_off("etcd-2");
        let result = continue_run(&world, &confirmation, &journal, Interruption::None).expect("the run is not killed");
        assert!(!is_done(Some(&result)), "{scenario}");
        let abandon = format!("etcdops runs abandon {}", plan.run);
        for part in [abandon.as_str(), "plan again from the present state: etcdops recover"] {
            assert!(result.text().contains(part), "{scenario}: no `{part}` in: {}", result.text());
        }

        world.abandon(&plan.run);
        let without_backup = |key: &str, host: &str| json!({ key: host, "take_backup": false });
        let remove = without_backup("member", "etcd-2");
        run_next_command(&catalogue, &mut scenario, &world, "remove-member", remove, 2);
        let add = without_backup("host", "etcd-3");
        run_next_command(&catalogue, &mut scenario, &world, "add-member", add, 3);

        let voters = world.members().into_iter().filter(|member| !member.learner).count();
        assert_eq!(voters, 2, "{scenario}");
        assert_eq!(world.check_final_state(RunStatus::Unfinished, &[]), Vec::<String>::new(), "{scenario}");
    }
}
