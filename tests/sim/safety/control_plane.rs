//! The Kubernetes control plane around a recovery: it is stopped before etcd, and it always comes back.

use std::path::Path;
use std::time::Duration;

use crate::world::{InjectedFault, RunStatus, When, World};
use etcdops::cluster::version::Version;
use etcdops::engine::event::EventKind;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::host::stop_control_plane::IDLE_MINUTES;

use super::Sweep;
use super::harness::{Interruption, MemoryJournal, auto_confirm, is_done, run_observed, run_or_resume};
use super::scenarios::{self, Clusters, KUBEADM, Scenario};

impl Sweep<'_> {
    /// If a run is killed at any record and never resumed, the hosts must restart their control planes.
    pub(super) fn check_control_planes_restart(&self) {
        let checkpoints = self.checkpoints.iter().enumerate();
        for (position, checkpoint) in
            checkpoints.filter(|(_, checkpoint)| !checkpoint.world.held_control_planes().is_empty())
        {
            self.tally.count_case();
            let world = checkpoint.world.fork();
            world.advance(Duration::from_secs(IDLE_MINUTES * 60 + 1));
            let held = world.held_control_planes();
            if !held.is_empty() {
                let case = format!("killed at record {position}, never resumed");
                self.tally.fail(self.scenario, &case, &format!("the control plane stays stopped on {held:?}"), None);
            }
        }
    }
}

/// The scenarios with control planes, for the runbooks whose names start with `prefix`.
fn kubeadm_scenarios(prefix: &str) -> Vec<Scenario> {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    scenarios::build(&catalogue, Clusters::All, |it| it.name.starts_with(prefix) && it.label == KUBEADM)
}

fn plan_restore() -> (Scenario, Plan) {
    let scenario = kubeadm_scenarios("recover-from-backup").remove(0);
    scenario.world.allow_quorum_loss();
    let plan = scenario.job().plan(&scenario.world, 1).unwrap();
    (scenario, plan)
}

#[test]
fn a_recovery_stops_the_control_plane_before_etcd_and_ends_with_a_ready_api_server() {
    for scenario in kubeadm_scenarios("recover-") {
        let plan = scenario.job().plan(&scenario.world, 1).unwrap();
        let first = |prefix: &str| plan.calls().position(|(_, call)| call.action.name.starts_with(prefix));
        assert!(first("control_plane.stop").unwrap() < first("service.").unwrap(), "{scenario}");
        // The inventory's own commands may move the same manifests.
        assert!(first("clients.stop") < first("control_plane.stop"), "{scenario}");

        let changes = plan.calls().filter(|(step, _)| step.model_before.is_some());
        let (_, last) = changes.last().unwrap();
        assert!(last.action.name == "control_plane.start" && last.action.with["ready"] == true, "{scenario}");
    }
}

#[test]
fn a_failed_recovery_starts_the_control_plane_again() {
    let (scenario, plan) = plan_restore();
    let confirmation = auto_confirm(&plan);
    let (_, _, checkpoints) = run_observed(&scenario.world.fork(), &confirmation, &MemoryJournal::default());

    let mut changes: Vec<usize> = checkpoints
        .iter()
        .filter(|checkpoint| !checkpoint.world.held_control_planes().is_empty())
        .map(|checkpoint| checkpoint.changes + 1)
        .collect();
    changes.dedup();

    let mut failures = 0;
    // The last changes are the start itself.
    for change in changes.iter().take(changes.len() / 2).step_by(3) {
        let world = scenario.world.fork();
        world.inject(*change, When::Before, InjectedFault::OtherVoterDies(None));
        failures += usize::from(!is_done(
            run_or_resume(&world, &confirmation, &MemoryJournal::default(), Interruption::None).as_ref(),
        ));
        assert_eq!(world.held_control_planes(), [""; 0], "a host died before change {change}");
    }
    assert!(failures > 0);
}

/// A reboot starts the API server while the old etcd still serves. A resume stops it again.
#[test]
fn an_api_server_that_came_back_too_early_does_not_keep_its_cache() {
    let (scenario, plan) = plan_restore();
    let confirmation = auto_confirm(&plan);
    let journal = MemoryJournal::default();
    let (_, _, checkpoints) = run_observed(&scenario.world.fork(), &confirmation, &journal);

    let stops = journal
        .events()
        .iter()
        .position(|event| matches!(&event.kind, EventKind::StepStarted { step } if step.ends_with("/old/stop")))
        .unwrap();

    for continue_with in [super::harness::continue_run, run_or_resume] {
        let world = checkpoints[stops].world.fork();
        world.power_off("etcd-1");
        world.power_on("etcd-1");
        world.advance(Duration::from_secs(30));
        assert!(!world.held_control_planes().contains(&"etcd-1".to_owned()));

        let result = continue_with(&world, &confirmation, &journal.prefix(stops), Interruption::None);
        assert!(is_done(result.as_ref()), "{result:?}");
        assert_eq!(world.check_final_state(RunStatus::Done, &[]), [""; 0]);
    }
}

#[test]
fn a_plan_names_the_api_servers_that_it_interrupts() {
    for (runbook, expected) in
        [("restart", "API servers on etcd-1, etcd-2 and etcd-3"), ("stop", "API server on etcd-1 ")]
    {
        let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
        let wanted = (runbook, "as static pods", Version::new(3, 6, 16));
        let scenario =
            scenarios::build(&catalogue, Clusters::All, |it| (it.name, it.label, it.version) == wanted).remove(0);
        let warnings = |world: &World| scenario.job().plan(world, 1).unwrap().summary.warnings.join("\n");
        assert!(!warnings(&scenario.world).contains("API server"));
        scenario.world.add_control_planes();
        let warnings = warnings(&scenario.world);
        assert!(warnings.contains(expected), "{warnings}");
    }
}
