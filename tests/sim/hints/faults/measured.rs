//! While a measured fault lasts, `health` and `recover` advise its repair and no start is planned. Afterwards they do not
//! mention it as a present fault.

use std::path::Path;

use etcdops::cluster::version::Version;
use etcdops::session::Exit;
use serde_json::Value;

use crate::sim::hints::bastion::{Bastion, Inventory};
use crate::sim::hints::{NEW, SETTLE, in_child};
use crate::world::World;

const ALL: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const FOUR_YEARS_MS: i64 = 4 * 365 * 86_400_000;

/// Three members with a backup, later writes, and a spare host that invites a replacement.
struct Site {
    world: World,
    bastion: Bastion,
    last_write: u64,
}

impl Site {
    fn new(home: &Path) -> Self {
        let (world, _) = World::of(NEW, 3).spare(1).build();
        world.skip_idle_time();
        world.allow_quorum_loss();
        let bastion = Bastion::new(home, &world);
        bastion.write_inventory(Inventory::Full, 3, 1, false);

        assert!(world.write());
        world.take_backup("nightly");
        assert!(world.write());
        assert_eq!(bastion.run(&["etcdops", "health"]).exit, Exit::Done);
        Self { last_write: world.last_write(), world, bastion }
    }

    fn apply(&self, hosts: &[&str], change: impl Fn(&World, &str)) {
        for host in hosts {
            change(&self.world, host);
        }
        self.world.advance(SETTLE);
    }

    /// The exit status, and the output on one line.
    fn run(&self, arguments: &str) -> (Exit, String) {
        let words: Vec<&str> = ["etcdops"].into_iter().chain(arguments.split(' ')).collect();
        let ran = self.bastion.run(&words);
        (ran.exit, [ran.stdout, ran.stderr].join(" ").split_whitespace().collect::<Vec<_>>().join(" "))
    }

    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.bastion.run(&["etcdops", command, "-o", "json"]).stdout).unwrap()
    }

    fn first_problem(&self) -> Value {
        self.json("health")["problems"][0].clone()
    }

    #[track_caller]
    fn assert_only_advice(&self, repair: &str) {
        let problem = self.first_problem();
        assert!(problem["hint"].as_str().unwrap().starts_with(repair), "{problem:#}");

        let menu = self.json("recover");
        let better = menu["better"].as_str().unwrap_or_default();
        assert!(better.lines().next().unwrap_or_default().contains(repair), "{menu:#}");
        assert_eq!(better.matches(repair).count(), 1, "{better}");
        let (_, screen) = self.run("recover");
        assert!(menu["recommended"].is_null() && !screen.contains("(recommended)"), "{screen}");
    }

    #[track_caller]
    fn assert_refused(&self, commands: &[&str], fact: &str) {
        for command in commands {
            let changes = self.world.change_count();
            let (exit, output) = self.run(&format!("{command} --yes"));
            assert!(exit == Exit::Refused && output.contains(fact), "{command}: {output}");
            assert_eq!(self.world.change_count(), changes, "{command}");
        }
    }

    #[track_caller]
    fn assert_recovers_with(&self, command: &str) {
        let (exit, output) = self.run(command);
        assert_eq!(exit, Exit::Done, "{output}");
        self.world.advance(SETTLE);
        assert_eq!(self.json("health")["quorum"]["healthy"], 3);
        assert!(self.world.hosts_without_writes(self.last_write).is_empty() && self.world.write());
    }
}

const STARTS: [&str; 3] = ["recover --full", "recover --start", "start etcd-2 etcd-3"];

#[test]
fn full_disks_are_freed_before_any_start() {
    in_child(|home| {
        let site = Site::new(home);
        site.apply(&ALL[1..], World::exhaust_disk);
        site.assert_only_advice("Free disk space on etcd-2, etcd-3 (other files use 100 GiB)");
        site.assert_refused(&STARTS, "the data disk is full");

        site.apply(&ALL[1..], World::free_disk);
        let (_, health) = site.run("health");
        assert!(health.contains("but 50 GiB is free now") && !health.contains("is full"), "{health}");
        assert!(site.json("recover")["better"].is_null());
        site.assert_recovers_with("recover --yes");
    });
}

#[test]
fn the_version_that_the_data_needs_is_named_before_any_start() {
    in_child(|home| {
        // Without a failed start, no log names the cause.
        for has_tried in [true, false] {
            let site = Site::new(home);
            site.apply(&ALL, World::stop_etcd);
            site.apply(&ALL, |world, host| world.install_version(host, Version::new(3, 5, 35)));
            if has_tried {
                site.apply(&ALL, World::start_etcd);
            }
            site.assert_only_advice("Install etcd 3.6 on etcd-1, etcd-2, etcd-3");
            site.assert_refused(&STARTS, "the data needs etcd 3.6");

            site.apply(&ALL, |world, host| world.install_version(host, NEW));
            assert!(!site.run("health").1.contains("Install etcd"));
            site.assert_recovers_with("recover --full --yes");
        }
    });
}

#[test]
fn members_without_the_fault_restore_quorum_and_the_faulty_host_is_kept() {
    in_child(|home| {
        let site = Site::new(home);
        site.apply(&["etcd-3"], World::exhaust_disk);
        site.apply(&ALL[..2], World::stop_etcd);

        let (_, menu) = site.run("recover");
        assert!(menu.contains("(recommended)") && menu.contains("Free disk space on etcd-3"), "{menu}");
        let (exit, output) = site.run("recover --full --yes");
        assert!(exit == Exit::Done && !output.contains("abandons"), "{output}");
        assert!(site.world.write());

        site.apply(&["etcd-3"], World::free_disk);
        site.assert_recovers_with("start etcd-3 --yes");
    });
}

#[test]
fn skew_is_reported_with_its_size() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.skew_clock("etcd-2", 420_000);
        assert_eq!(site.first_problem()["code"], "clock-skew");
        for command in ["health", "config check", "diagnose --for 1s"] {
            let (_, output) = site.run(command);
            assert!(output.contains("The clock of etcd-2 is 7 minutes ahead."), "{command}: {output}");
        }
    });
}

#[test]
fn reset_clocks_outrank_certificates_and_recoveries() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.enable_tls(365);
        site.apply(&ALL[1..], |world, host| world.skew_clock(host, -FOUR_YEARS_MS));
        site.assert_only_advice("Synchronize the clock of etcd-2 and etcd-3 (4 years behind)");
        assert!(!site.run("health -v").1.contains("etcdops certs"));
        site.assert_refused(&["recover --full"], "4 years behind");

        site.apply(&ALL[1..], |world, host| world.skew_clock(host, 0));
        site.assert_recovers_with("health");
    });
}

#[test]
fn this_machine_is_named_if_all_hosts_agree_with_each_other() {
    in_child(|home| {
        let site = Site::new(home);
        site.apply(&[&ALL[..], &["etcd-4"]].concat(), |world, host| world.skew_clock(host, -3_600_000));
        for command in ["health", "config check"] {
            let (exit, output) = site.run(command);
            assert!(output.contains("The clock of this machine is 60 minutes ahead"), "{command}: {output}");
            assert_eq!(exit, Exit::Done, "{command}: {output}");
        }
    });
}

#[test]
fn a_start_that_would_stop_all_writes_is_refused_with_the_file_and_the_value() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.configure_quota("etcd-2", 16 << 10);
        let edit = "set ETCD_QUOTA_BACKEND_BYTES=1048576 in /etc/default/etcd";
        site.assert_refused(&["restart etcd-2"], edit);
        site.apply(&["etcd-2"], World::stop_etcd);
        site.assert_refused(&["start etcd-2"], edit);
        assert!(site.first_problem()["hint"].as_str().unwrap().contains(edit));

        site.world.configure_quota("etcd-2", 1 << 20);
        site.assert_recovers_with("start etcd-2 --yes");
    });
}
