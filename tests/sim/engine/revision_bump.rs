//! When the data of Kubernetes goes back in time, the revision is raised by default.

use super::*;
use etcdops::etcd_files::kubernetes::Encryption;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const BILLION: u64 = 1_000_000_000;

fn kubernetes() -> (World, ClusterConfig) {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.allow_quorum_loss();
    world.add_kubernetes_data();
    (world, cluster)
}

#[track_caller]
fn plan(world: &World, cluster: &ClusterConfig, runbook: &str, parameters: Value) -> Plan {
    let parameters: BTreeMap<String, Value> = serde_json::from_value(parameters).unwrap();
    *planned(world, cluster, runbook, &parameters).unwrap_or_else(|reason| panic!("{reason:#?}"))
}

/// The warnings and the next steps.
fn told(plan: &Plan) -> String {
    let next = plan.summary.next_steps.iter().map(|next| next.text.clone());
    plan.summary.warnings.iter().cloned().chain(next).collect::<Vec<_>>().join("\n")
}

fn raises(plan: &Plan) -> bool {
    plan.steps.iter().flat_map(|step| &step.calls).any(|call| call.action.name == "etcd.raise_revision")
}

/// Runs the plan, and checks that all three members are at the same revision, above `observed`.
#[track_caller]
fn ends_above(world: &World, plan: &Plan, observed: u64) {
    let kept = KeptJournal::until(usize::MAX);
    let ending = carried_out(world, plan, &kept).unwrap();
    let events = kept.events.lock().unwrap();
    assert_eq!(ending.outcome, RunOutcome::Done, "{ending:?}\n{:#?}", &events[events.len().saturating_sub(9)..]);
    let revisions = HOSTS.map(|host| world.revision_on(host));
    assert!(revisions[0] > observed && revisions == [revisions[0]; 3], "{revisions:?}");
    assert_eq!(world.members().len(), 3);
}

#[test]
fn restore_raises_the_revision_by_default() {
    let (world, cluster) = kubernetes();
    world.take_backup("own");
    let kept = told(&plan(&world, &cluster, "recover-from-backup", json!({"options": {"raise": false}})));
    assert!(kept.contains("is not raised") && kept.contains("Restart clients"), "{kept}");

    let first = plan(&world, &cluster, "recover-from-backup", json!({}));
    let text = told(&first);
    assert!(text.contains("is raised to 1,000,000,") && text.contains("kube-controller-manager"), "{text}");
    assert!(!text.contains("Restart clients") && !text.contains("encrypted"), "{text}");
    ends_above(&world, &first, BILLION);

    let second = plan(&world, &cluster, "recover-from-backup", json!({"backup": "own"}));
    let loss = second.summary.data_loss.clone().unwrap();
    assert!(loss.starts_with("all writes since the backup"), "skipped revisions are not counted: {loss}");
    assert!(told(&second).contains("is raised to 2,000,000,"), "{}", told(&second));
}

#[test]
fn a_restore_names_the_encryption_keys_of_the_backup() {
    let (world, cluster) = kubernetes();
    world.take_backup("own");
    let key = |name: &str| Encryption { provider: "aescbc".to_owned(), key_name: name.to_owned() };
    world.change_backups(|all| {
        all[0].manifest.content.clients.as_mut().unwrap().encryption_keys = vec![key("key1"), key("key2")];
    });
    let text = told(&plan(&world, &cluster, "recover-from-backup", json!({})));
    assert!(text.contains("needs aescbc key key1 and aescbc key key2"), "{text}");
}

#[test]
fn members_that_rejoin_a_raised_survivor_get_its_revision() {
    let (world, cluster) = kubernetes();
    world.stop_etcd("etcd-1");
    for host in &HOSTS[1..] {
        world.stop_etcd(host);
        world.wipe_data(host);
    }
    let kept = plan(&world, &cluster, "recover-from-survivor", json!({"options": {"raise": false}}));
    assert!(!raises(&kept) && told(&kept).contains("is not raised"), "{}", told(&kept));
    let first_part = json!({"then": "etcdops backup"});
    assert!(!raises(&plan(&world, &cluster, "recover-from-survivor", first_part)));
    ends_above(&world, &plan(&world, &cluster, "recover-from-survivor", json!({})), BILLION);
}

#[test]
fn put_back_raises_the_revision_only_if_writes_are_missing() {
    let (world, cluster) = kubernetes();
    assert!(world.write());
    world.take_backup("own");
    for host in HOSTS {
        world.move_data_aside(host);
    }
    let complete = plan(&world, &cluster, "recover-put-back", json!({}));
    assert!(!raises(&complete) && !told(&complete).contains("revision"), "{}", told(&complete));

    world.change_backups(|all| all[0].manifest.content.revision += 500);
    let kept = plan(&world, &cluster, "recover-put-back", json!({"options": {"raise": false}}));
    assert!(!raises(&kept) && told(&kept).contains("Restart clients"), "{}", told(&kept));
    ends_above(&world, &plan(&world, &cluster, "recover-put-back", json!({})), BILLION);
}
