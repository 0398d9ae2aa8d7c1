//! Old data that leaves disks without room for it next to the new.

use etcdops::cluster::member::Id;
use etcdops::cluster::observed::LastKnownState;
use etcdops::engine::run::confirmation::{QuestionKind, list_questions};
use etcdops::engine::run::state::State;
use serde_json::json;

use super::{Asked, V35, afterwards, backed_up, loss, saw};

#[test]
fn old_data_moves_off_full_disks_before_the_restore() {
    let (world, cluster) = backed_up(V35);
    world.make_dir("etcd-2", "/srv/old");
    // Enough for new data, once the old is gone.
    for host in ["etcd-1", "etcd-3"] {
        world.add_disk(host, "/var/lib/etcd/", 120 << 20);
    }
    let refusal = Asked::default().refused(&world, &cluster, "etcd-1 has only 120 MiB free");
    assert!(refusal.hint.unwrap().to_string().contains("--old-data-to HOST:PATH"));
    let asked = |dir: &str| Asked {
        parameters: json!({"options": {"old_data_to": format!("etcd-2:{dir}")}}),
        ..Asked::default()
    };
    let plan = asked("/srv/old/").planned(&world, &cluster);
    let told = loss(&plan);
    let words = "The old data of etcd-1 and etcd-3 is copied to etcd-2:/srv/old/ and then deleted";
    assert!(told.contains(words), "{told}");
    let note = afterwards(&plan);
    assert!(note.contains("old data of etcd-1 and etcd-3 is on etcd-2"), "{note}");
    let place = |path: &str| {
        let found = plan.steps.iter().position(|step| step.path == path);
        found.unwrap_or_else(|| panic!("no {path}: {:?}", plan.steps.iter().map(|step| &step.path).collect::<Vec<_>>()))
    };
    let order = [
        "frozen/clients/hold",
        "frozen/clients/old/stop",
        "frozen/clients/old/fenced",
        "frozen/clients/moved_off/send",
        "frozen/clients/moved_off/delete",
        "frozen/clients/restored/upload",
        "frozen/clients/restored/restore",
        "frozen/clients/new/swap",
    ];
    // The hold of clients exists only if the inventory names them.
    let order = order.into_iter().filter(|path| !path.ends_with("clients/hold"));
    let places: Vec<usize> = order.map(place).collect();
    assert!(places.is_sorted(), "{places:?}");
    assert!(!plan.steps.iter().any(|step| step.path.starts_with("prepared")), "nothing before");
    let delete = &plan.steps[place("frozen/clients/moved_off/delete")];
    let hosts: Vec<_> = delete.calls.iter().filter_map(|call| call.host.as_deref()).collect();
    assert_eq!(hosts, ["etcd-1", "etcd-3"], "the one that keeps it keeps its own beside");
    let asks = list_questions(&plan, &State::default());
    assert!(matches!(asks.as_slice(), [only] if matches!(only.kind, QuestionKind::TypedPlan(_))), "{asks:?}");

    world.add_disk("etcd-2", "/srv", 1 << 20);
    let refusal = asked("/srv/old").refused(&world, &cluster, "etcd-2 has only 1 MiB free for /srv/old");
    assert!(refusal.hint.unwrap().to_string().contains("another host or directory"));
    asked("/srv/none").refused(&world, &cluster, "etcd-2:/srv/none does not exist");
    asked("srv").refused(&world, &cluster, "invalid old_data_to `etcd-2:srv`");
}

#[test]
fn put_back_of_another_cluster_needs_of_cluster() {
    let (world, cluster) = backed_up(V35);
    let mut id = None;
    world.change_backups(|all| id = all[0].manifest.source.cluster_id);
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.move_data_aside(host);
    }
    let asked = |parameters| Asked {
        runbook: "recover-put-back",
        parameters,
        remembered: LastKnownState { cluster_id: Some(Id(0xf00d)), ..LastKnownState::default() },
        ..Asked::default()
    };
    let refusal = asked(json!({})).refused(&world, &cluster, "cluster f00d may have newer data");
    let named = format!("--of-cluster {}", id.unwrap());
    assert!(refusal.hint.as_ref().unwrap().to_string().contains(&named), "{refusal:?}");
    let plan = asked(json!({"of_cluster": id})).planned(&world, &cluster);
    assert!(saw(&plan, "old_copies").contains(".1 on etcd-1"), "{}", saw(&plan, "old_copies"));
    assert!(!afterwards(&plan).contains(".old"), "no data was in its place: {}", afterwards(&plan));
    asked(json!({"of_cluster": "newest"})).refused(&world, &cluster, "`newest` is not the ID of a cluster");
    asked(json!({"of_cluster": "f00d"})).refused(&world, &cluster, "there are not enough of them");
}

#[test]
fn old_data_returns_to_a_host_that_rebooted_and_started_empty() {
    let (world, cluster) = backed_up(V35);
    world.allow_quorum_loss();
    for host in ["etcd-1", "etcd-2", "etcd-3"] {
        world.move_data_aside(host);
    }
    world.power_off("etcd-2");
    world.heal_all();
    world.advance(std::time::Duration::from_secs(30));
    let asked = Asked { runbook: "recover-put-back", parameters: json!({}), ..Asked::default() };
    let plan = asked.planned(&world, &cluster);
    assert!(saw(&plan, "old_copies").contains(".1 on etcd-2"), "{}", saw(&plan, "old_copies"));
    assert!(afterwards(&plan).contains("replaced data on etcd-2"), "{}", afterwards(&plan));
}
