//! Kubernetes API servers keep a running member in their `--etcd-servers`.

use std::path::Path;

use etcdops::session::Exit;
use serde_json::Value;

use super::bastion::{Bastion, Inventory};
use super::screen::Screen;
use super::{NEW, SETTLE, in_child};
use crate::world::World;

const STALE: &str = "api-server-endpoints-stale";
const FIRST_TWO: &str = "--etcd-servers=http://etcd-1:2379,http://etcd-2:2379";

/// Members and one spare host, with an API server on one of them.
struct Cluster {
    world: World,
    bastion: Bastion,
}

impl Cluster {
    fn new(home: &Path, members: usize, host: &str, backends: &[&str]) -> Self {
        let (world, _) = World::of(NEW, members).spare(1).build();
        world.skip_idle_time();
        world.add_api_server(host, backends);
        let bastion = Bastion::new(home, &world);
        bastion.write_inventory(Inventory::Full, members, 1, false);
        Self { world, bastion }
    }

    /// The output without its line breaks.
    #[track_caller]
    fn run(&self, command: &str, exit: Exit) -> String {
        let ran = self.bastion.run(&format!("etcdops {command}").split(' ').collect::<Vec<_>>());
        let screen = Screen { text: format!("{}{}", ran.stdout, ran.stderr) };
        println!("$ etcdops {command}\n{}", screen.text);
        assert_eq!(ran.exit, exit, "{}", screen.text);
        screen.words()
    }

    fn stale_problems(&self) -> Vec<Value> {
        let health: Value =
            serde_json::from_str(&self.bastion.run(&["etcdops", "health", "-o", "json"]).stdout).unwrap();
        health["problems"].as_array().unwrap().iter().filter(|problem| problem["code"] == STALE).cloned().collect()
    }

    fn member_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.world.members().into_iter().map(|member| member.name).collect();
        names.sort();
        names
    }
}

#[test]
fn the_last_listed_member_is_removed_only_after_the_flag_is_changed() {
    in_child(|home| {
        let cluster = Cluster::new(home, 3, "etcd-1", &["old-1", "old-2", "etcd-3"]);
        let health = cluster.run("health", Exit::Done);
        assert!(health.contains("http://old-1:2379 and http://old-2:2379"), "{health}");
        assert!(health.contains(&format!("{FIRST_TWO},http://etcd-3:2379")), "{health}");

        cluster.world.add_api_server("etcd-3", &["etcd-1", "etcd-2"]);
        let restart = cluster.run("restart etcd-3 --plan", Exit::Done);
        assert!(restart.contains("interrupts the API server on etcd-1"), "{restart}");

        let changes = cluster.world.change_count();
        let refusal = cluster.run("remove-member etcd-3 --yes", Exit::Refused);
        assert!(refusal.contains("API server on etcd-1") && refusal.contains(&format!("{FIRST_TWO} ")), "{refusal}");
        assert_eq!(cluster.world.change_count(), changes);

        cluster.world.add_api_server("etcd-1", &["etcd-1", "etcd-2"]);
        cluster.run("remove-member etcd-3 --yes", Exit::Done);
        assert_eq!(cluster.member_names(), ["etcd-1", "etcd-2"]);
        assert_eq!(cluster.stale_problems(), Vec::<Value>::new());
    });
}

#[test]
fn an_api_server_that_was_cut_off_on_purpose_degrades_the_cluster() {
    in_child(|home| {
        // The host of the API server has no member.
        let cluster = Cluster::new(home, 3, "etcd-4", &["etcd-3"]);
        cluster.run("remove-member etcd-3 --yes", Exit::Refused);
        let removal = cluster.run("remove-member etcd-3 --accept api_servers --yes", Exit::Done);
        assert!(removal.contains(FIRST_TWO), "{removal}");

        cluster.run("health", Exit::Degraded);
        assert_eq!(cluster.stale_problems()[0]["severity"], "critical");
    });
}

#[test]
fn a_replacement_prints_the_new_flag_only_if_the_member_moves() {
    in_child(|home| {
        let cluster = Cluster::new(home, 3, "etcd-1", &["etcd-1", "etcd-2", "etcd-3"]);
        let in_place = cluster.run("replace-member etcd-3 --yes", Exit::Done);
        assert!(!in_place.contains("--etcd-servers"), "{in_place}");
        assert_eq!(cluster.stale_problems(), Vec::<Value>::new());

        let moved = cluster.run("replace-member etcd-3 --host etcd-4 --yes", Exit::Done);
        assert!(moved.contains(&format!("{FIRST_TWO},http://etcd-4:2379")), "{moved}");
        assert_eq!(cluster.stale_problems()[0]["severity"], "warning");
    });
}

#[test]
fn a_listed_member_that_is_down_does_not_count_but_can_be_replaced() {
    in_child(|home| {
        let cluster = Cluster::new(home, 5, "etcd-1", &["etcd-4", "etcd-5"]);
        cluster.world.stop_etcd("etcd-5");
        cluster.world.advance(SETTLE);
        assert_eq!(cluster.stale_problems(), Vec::<Value>::new(), "a member that is down is not stale");
        cluster.run("remove-member etcd-4 --yes", Exit::Refused);

        cluster.world.add_api_server("etcd-1", &["etcd-5"]);
        let replacement = cluster.run("replace-member etcd-5 --host etcd-6 --yes", Exit::Done);
        assert!(replacement.contains("http://etcd-4:2379,http://etcd-6:2379"), "{replacement}");
    });
}

#[test]
fn a_load_balancer_is_neither_stale_nor_dropped_from_the_flag() {
    in_child(|home| {
        let cluster = Cluster::new(home, 3, "etcd-1", &["balancer", "etcd-3"]);
        assert_eq!(cluster.stale_problems(), Vec::<Value>::new());

        let removal = cluster.run("remove-member etcd-3 --yes", Exit::Done);
        assert!(removal.contains("keeps only http://balancer:2379"), "{removal}");
        assert!(removal.contains("=http://balancer:2379,http://etcd-1:2379,http://etcd-2:2379"), "{removal}");
    });
}

#[test]
fn the_only_member_moves_once_the_flag_has_both_hosts() {
    in_child(|home| {
        let cluster = Cluster::new(home, 1, "etcd-1", &["etcd-1"]);
        let command = "replace-member etcd-1 --host etcd-2 --yes";
        let refusal = cluster.run(command, Exit::Refused);
        assert!(refusal.contains(FIRST_TWO), "{refusal}");

        cluster.world.add_api_server("etcd-1", &["etcd-1", "etcd-2"]);
        cluster.run(command, Exit::Done);
        assert_eq!(cluster.member_names(), ["etcd-2"]);
    });
}
