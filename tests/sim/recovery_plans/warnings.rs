//! Plans must not claim more than is known, and must name what they leave undone.

use std::time::Duration;

use crate::world::{BINARY_DIR, World};
use etcdops::cluster::observed::{Authentication, LastKnownState};
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::state::State;
use serde_json::json;

use super::{Asked, V35, afterwards, backed_up, loss};

fn upgrade() -> Asked<'static> {
    Asked { runbook: "upgrade", parameters: json!({"to": "3.6", "binaries": BINARY_DIR}), ..Asked::default() }
}

#[test]
fn an_upgrade_names_the_spare_hosts_that_keep_their_version() {
    for spares in [0, 1] {
        let (world, cluster) = World::of(V35, 3).spare(spares).build();
        let warnings = loss(&upgrade().planned(&world, &cluster));
        assert_eq!(warnings.contains("etcd-4"), spares == 1, "{warnings}");
    }
}

#[test]
fn an_upgrade_does_not_claim_v2_keys_that_no_member_serves() {
    let (world, cluster) = World::of(V35, 3).build();
    world.add_v2_data();
    upgrade().refused(&world, &cluster, "may have v2 data (/app)");
}

#[test]
fn a_start_is_suggested_instead_of_a_replacement_only_if_etcd_did_not_crash() {
    let replace = Asked { runbook: "replace-member", parameters: json!({"member": "etcd-3"}), ..Asked::default() };
    let (world, cluster) = World::of(V35, 3).build();
    let suggests_start = |world: &World| {
        world.advance(Duration::from_secs(60));
        loss(&replace.planned(world, &cluster)).contains("etcdops start")
    };
    let stopped = world.fork();
    stopped.stop_etcd("etcd-3");
    assert!(suggests_start(&stopped));
    world.damage_wal("etcd-3");
    world.kill_etcd("etcd-3");
    assert!(!suggests_start(&world));
}

#[test]
fn a_restore_keeps_the_old_data_of_a_serving_cluster_whose_majority_is_out_of_reach() {
    let (world, cluster) = backed_up(V35);
    world.close_client_port("etcd-2");
    world.close_client_port("etcd-3");

    // The backup is current, but clients can write until the members stop.
    let plan = Asked::default().planned(&world, &cluster);
    assert!(plan.baseline.model.is_quorum_unreachable(), "{:#?}", plan.baseline.model);
    let next_steps = afterwards(&plan);
    assert!(next_steps.contains("It may have the only copy of the lost writes"), "{next_steps}");
}

/// As after a failed login, the plan sees no quorum that it could take away.
#[test]
fn fencing_all_members_needs_the_cluster_name_even_if_none_responds() {
    let (world, mut cluster) = backed_up(V35);
    cluster.endpoints.clear();
    for host in &mut cluster.hosts {
        (host.client_url, host.peer_url) = (Some("http://nowhere:2379".to_owned()), None);
    }
    let parameters = json!({"hosts": "etcd-1,etcd-2,etcd-3"});
    let plan = Asked { runbook: "fence-members", parameters, ..Asked::default() }.planned(&world, &cluster);
    let [question] = list_questions(&plan, &State::default()).try_into().unwrap();
    assert_eq!(question.kind, QuestionKind::TypedPlan(cluster.name.clone()));
}

#[test]
fn a_restore_that_turns_authentication_off_must_be_accepted() {
    let (world, cluster) = backed_up(V35);
    assert!(world.write());
    world.advance(Duration::from_secs(60));
    world.take_backup("newer");
    let warns = |authentication| {
        let remembered = LastKnownState { authentication, ..LastKnownState::default() };
        let parameters = json!({"backup": "own"});
        let plan =
            Asked { parameters, remembered, accept: &["authentication"], ..Asked::default() }.planned(&world, &cluster);
        let warns = plan.accepted.iter().any(|name| name == "authentication");
        assert_eq!(afterwards(&plan).contains("auth enable"), warns);
        warns
    };
    let records =
        [None, Some(Authentication::Disabled), Some(Authentication::Configured), Some(Authentication::Enabled)];
    assert_eq!(records.map(warns), [false, false, false, true]);
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    assert_eq!(records.map(warns), [false, false, true, true]);
    world.change_backups(|all| {
        all.iter_mut().find(|one| one.manifest.name == "newer").unwrap().manifest.content.auth = true;
    });
    assert!(warns(None));
}
