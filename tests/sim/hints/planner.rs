//! The steps that only the recovery planner can choose, and what a check gets that cannot wait for it.

use std::path::Path;

use etcdops::session::Exit;
use serde_json::Value;

use super::bastion::{Bastion, Inventory};
use super::screen::Screen;
use super::{NEW, SETTLE, in_child};
use crate::world::World;

/// A cluster with writes that `health` has seen.
fn start(home: &Path, members: usize) -> (World, Bastion) {
    let (world, _) = World::of(NEW, members).build();
    world.skip_idle_time();
    world.allow_quorum_loss();
    let bastion = Bastion::new(home, &world);
    bastion.write_inventory(Inventory::Full, members, 0, false);

    assert!((0..5).all(|_| world.write()));
    assert_eq!(bastion.run(&["etcdops", "health"]).exit, Exit::Done);
    (world, bastion)
}

fn read_step(bastion: &Bastion, flags: &[&str]) -> String {
    Screen::of_health(&bastion.run(&[&["etcdops", "health"], flags].concat())).next_command().join(" ")
}

#[track_caller]
fn follow(world: &World, bastion: &Bastion, expected: &str) {
    assert_eq!(read_step(bastion, &[]), expected);
    let ran = bastion.run(&expected.split(' ').chain(["--yes"]).collect::<Vec<_>>());
    assert_eq!(ran.exit, Exit::Done, "{}", ran.stderr);
    world.advance(SETTLE);
}

#[test]
fn a_stopped_member_is_started_only_if_its_data_is_intact() {
    in_child(|home| {
        let (world, bastion) = start(home, 3);
        world.stop_etcd("etcd-3");
        world.advance(SETTLE);
        assert_eq!(read_step(&bastion, &[]), "etcdops start etcd-3");
        assert_eq!(read_step(&bastion, &["--no-ssh"]), "etcdops recover");

        world.damage_wal("etcd-3");
        let health: Value = serde_json::from_str(&bastion.run(&["etcdops", "health", "-o", "json"]).stdout).unwrap();
        assert_eq!(health["problems"][0]["hint"], "etcdops replace-member etcd-3");
        follow(&world, &bastion, "etcdops replace-member etcd-3");
        assert_eq!(world.hosts_without_writes(world.last_write()), [""; 0]);
    });
}

#[test]
fn a_removed_member_hides_no_broken_one_and_is_added_again() {
    in_child(|home| {
        let (world, bastion) = start(home, 5);
        world.remove_by_hand("etcd-5");
        world.advance(SETTLE);
        world.stop_etcd("etcd-4");
        world.advance(SETTLE);

        follow(&world, &bastion, "etcdops start etcd-4");
        let colleague = Screen::of_health(&bastion.run_from_empty_home(&["etcdops", "health"]));
        assert_eq!(colleague.next_command(), ["etcdops", "add-member", "etcd-5"]);
        follow(&world, &bastion, "etcdops add-member etcd-5");

        let health = bastion.run(&["etcdops", "health"]);
        assert!(health.stdout.contains("is healthy: 5 of 5"), "{}", health.stdout);
        assert_eq!(world.hosts_without_writes(world.last_write()), [""; 0]);
    });
}

#[test]
fn one_of_two_voters_has_every_acknowledged_write() {
    in_child(|home| {
        let (world, bastion) = start(home, 2);
        let writes = world.last_write();
        world.stop_etcd("etcd-2");
        world.wipe_data("etcd-2");
        world.advance(SETTLE);

        let menu: Value = serde_json::from_str(&bastion.run(&["etcdops", "recover", "-o", "json"]).stdout).unwrap();
        assert_eq!(menu["full"]["loses"], "nothing", "{menu:#}");
        follow(&world, &bastion, "etcdops recover");
        assert_eq!((world.members().len(), world.hosts_without_writes(writes).len()), (2, 0));
    });
}
