//! The Kubernetes control plane around a recovery: it is stopped before etcd, and it always comes back.

use std::path::Path;
use std::time::Duration;

use crate::world::{Ending as End, Mishap, When, World};
use etcdops::cluster::version::Version;
use etcdops::engine::event::EventKind;
use etcdops::engine::plan::types::Plan;
use etcdops::engine::runbook::catalogue::Catalogue;
use etcdops::op::host::stop_control_plane::IDLE_MINUTES;

use super::Sweep;
use super::harness::{Fate, Record, agreed, is_done, live, live_truly};
use super::scenarios::{self, Clusters, KUBEADM, Scenario};

impl Sweep<'_> {
    /// The run is killed at every record and never resumed.
    pub(super) fn control_planes_return(&self) {
        let moments = self.moments.iter().enumerate();
        for (most, moment) in moments.filter(|(_, moment)| !moment.world.held_control_planes().is_empty()) {
            self.tally.case();
            let world = moment.world.fork();
            world.pass(Duration::from_secs(IDLE_MINUTES * 60 + 1));
            let held = world.held_control_planes();
            if !held.is_empty() {
                let what = format!("killed at record {most}, never resumed");
                self.tally.fail(self.scenario, &what, &format!("the control plane stays stopped on {held:?}"), None);
            }
        }
    }
}

/// The scenarios with control planes, for the runbooks whose names start with `prefix`.
fn on_kubeadm(prefix: &str) -> Vec<Scenario> {
    let catalogue = Catalogue::open(Path::new("/nonexistent")).unwrap();
    scenarios::build(&catalogue, Clusters::All, |it| it.name.starts_with(prefix) && it.label == KUBEADM)
}

fn restore() -> (Scenario, Plan) {
    let scenario = on_kubeadm("recover-from-backup").remove(0);
    scenario.world.allow_quorum_loss();
    let plan = scenario.job().plan(&scenario.world, 1).unwrap();
    (scenario, plan)
}

#[test]
fn a_recovery_stops_the_control_plane_before_etcd_and_ends_with_a_ready_api_server() {
    for scenario in on_kubeadm("recover-") {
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
    let (scenario, plan) = restore();
    let confirmation = agreed(&plan);
    let (_, _, moments) = live_truly(&scenario.world.fork(), &confirmation, &Record::default());
    let mut changes: Vec<usize> = moments
        .iter()
        .filter(|moment| !moment.world.held_control_planes().is_empty())
        .map(|moment| moment.changes + 1)
        .collect();
    changes.dedup();
    let mut failures = 0;
    // The last changes are the start itself.
    for change in changes.iter().take(changes.len() / 2).step_by(3) {
        let world = scenario.world.fork();
        world.inject(*change, When::Before, Mishap::BystanderDies(None));
        failures += usize::from(!is_done(live(&world, &confirmation, &Record::default(), Fate::Peace).as_ref()));
        assert_eq!(world.held_control_planes(), [""; 0], "a host died before change {change}");
    }
    assert!(failures > 0);
}

/// A reboot starts the API server while the old etcd still serves. A resume stops it again.
#[test]
fn an_api_server_that_came_back_too_early_does_not_keep_its_cache() {
    let (scenario, plan) = restore();
    let confirmation = agreed(&plan);
    let record = Record::default();
    let (_, _, moments) = live_truly(&scenario.world.fork(), &confirmation, &record);
    let stops = record
        .events()
        .iter()
        .position(|event| matches!(&event.kind, EventKind::StepStarted { step } if step.ends_with("/old/stop")))
        .unwrap();
    for carry_on in [super::harness::live_on, live] {
        let world = moments[stops].world.fork();
        world.power_off("etcd-1");
        world.power_on("etcd-1");
        world.pass(Duration::from_secs(30));
        assert!(!world.held_control_planes().contains(&"etcd-1".to_owned()));
        let ending = carry_on(&world, &confirmation, &record.first(stops), Fate::Peace);
        assert!(is_done(ending.as_ref()), "{ending:?}");
        assert_eq!(world.check_end(End::Done, &[]), [""; 0]);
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
