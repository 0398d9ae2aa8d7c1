//! A wait ends once its result is certain, and names the host that is at fault.

use super::fault_injection::{At, is_done, told};
use super::*;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn plan_join(catch_up: u64) -> (World, Plan) {
    let (world, cluster) =
        World::of("3.5.35".parse().unwrap(), 3).spare(1).catch_up(Duration::from_secs(catch_up)).build();
    let parameters = BTreeMap::from([("host".to_owned(), json!("etcd-4")), ("take_backup".to_owned(), json!(false))]);
    let plan = planned(&world, &cluster, "add-member", &parameters).unwrap();
    (world, *plan)
}

#[test]
fn a_lost_quorum_is_blamed_on_the_dead_member_and_not_on_the_joiner() {
    for step in ["[etcd-3]/join/joined/add", "[etcd-3]/join/joined/sync", "[etcd-3]/join/joined/verify"] {
        let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
        for host in HOSTS {
            world.stop_etcd(host);
        }
        world.wipe_data("etcd-2");
        world.wipe_data("etcd-3");
        let plan = planned(&world, &cluster, "recover-from-survivor", &BTreeMap::new()).unwrap();
        let told = told(&world, &plan, At::Begins(step), |world| world.power_off("etcd-2"));
        let text = told.ending.text();
        assert_eq!(told.ending.outcome, RunOutcome::Failed, "{step}: {text}");
        assert!(told.seconds < 75, "{step}: {} s", told.seconds);
        assert!(text.contains("etcd-2 is down") && !text.contains("remove-member etcd-3"), "{step}: {text}");
        world.power_on("etcd-2");
        world.advance(Duration::from_secs(30));
        assert!(world.write(), "{step}");
    }
}

#[test]
fn a_host_that_dies_at_any_change_of_its_join_is_not_waited_for() {
    let (world, plan) = plan_join(2);
    let undisturbed = world.fork();
    let usual = told(&undisturbed, &plan, At::Begins("none"), |_| {}).seconds;
    for change in undisturbed.step_changes_since(world.change_count() + 1) {
        let world = world.fork();
        world.inject(change, crate::world::When::After, crate::world::InjectedFault::HostDies(None));
        let told = told(&world, &plan, At::Begins("none"), |_| {});
        assert!(told.seconds < usual + 55, "change {change}: {} s, {:?}", told.seconds, told.ending);
        assert!(world.write(), "the others serve");
    }
}

#[test]
fn transient_outages_do_not_end_a_wait() {
    let outages: [fn(&World); 3] = [
        |world| world.cut_from_bastion_for("etcd-4", 25),
        |world| world.kill_etcd(&world.leader().unwrap()),
        |world| {
            for host in HOSTS.into_iter().chain(["etcd-4"]) {
                world.cut_from_bastion_for(host, 80);
            }
        },
    ];
    for outage in outages {
        let (world, plan) = plan_join(200);
        is_done(&told(&world, &plan, At::Waits("new/join/joined/start"), outage));
        assert_eq!(world.model().healthy_voters(), 4);
    }
}

#[test]
fn a_planned_reboot_is_waited_for_until_its_timeout() {
    let (world, cluster) = World::of("3.5.35".parse().unwrap(), 3).build();
    world.make_leader("etcd-1");
    let plan = planned(&world, &cluster, "reboot", &BTreeMap::from([("hosts".to_owned(), json!("etcd-3"))])).unwrap();
    let undisturbed = world.fork();
    is_done(&told(&undisturbed, &plan, At::Begins("none"), |_| {}));
    let reboot = undisturbed.step_changes_since(world.change_count() + 1)[0];
    world.inject(
        reboot,
        crate::world::When::After,
        crate::world::InjectedFault::Unplugged(Some(Duration::from_secs(400))),
    );
    let told = told(&world, &plan, At::Begins("none"), |_| {});
    is_done(&told);
    assert!(told.seconds >= 400);
    assert_eq!(world.model().healthy_voters(), 3);
}
