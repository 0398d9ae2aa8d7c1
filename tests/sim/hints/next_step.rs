//! After a failure, a refusal or a bad `health`, the screen has one next step, and that step works.

use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use etcdops::cli::{Simulated, simulate, simulate_ctrl_c};
use etcdops::op::{Call, ProgressSink};
use etcdops::session::Exit;
use etcdops::transport::{FutureReply, Transport};
use serde_json::Value;

use super::bastion::{Bastion, Inventory, RUNTIME};
use super::screen::Screen;
use super::{NEW, SETTLE, in_child};
use crate::world::{InjectedFault, When, World};

/// Three members and a spare host under configuration management, with writes after the last backup.
struct Site {
    world: World,
    bastion: Bastion,
}

/// Presses Ctrl-C during the change with this number.
struct Impatient {
    world: World,
    bastion: Bastion,
    at_change: usize,
    has_pressed: AtomicBool,
}

impl Transport for Impatient {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let reply = self.bastion.perform(call, watch).await;
            if self.world.change_count() >= self.at_change && !self.has_pressed.swap(true, Ordering::Relaxed) {
                simulate_ctrl_c();
            }
            reply
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.bastion.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.bastion.pause(how_long)
    }
}

fn split(line: &str) -> Vec<String> {
    ["etcdops"].into_iter().chain(line.split(' ')).map(str::to_owned).collect()
}

impl Site {
    fn new(home: &Path) -> Self {
        let (world, _) = World::of(NEW, 3).spare(1).agent().build();
        world.skip_idle_time();
        world.allow_quorum_loss();
        let bastion = Bastion::new(home, &world);
        bastion.write_inventory(Inventory::Full, 3, 1, true);

        assert!((0..5).all(|_| world.write()));
        world.take_backup("nightly");
        assert!((0..5).all(|_| world.write()));

        let site = Self { world, bastion };
        assert_eq!(site.run("health").exit, Exit::Done);
        site
    }

    fn run(&self, line: &str) -> Simulated {
        self.bastion.run(&split(line))
    }

    /// The changes that the steps of this command make, counted from its start.
    fn list_changes(home: &Path, prepare: fn(&Self), line: &str) -> Vec<usize> {
        let site = Self::new(home);
        prepare(&site);
        let first = site.world.change_count();
        let ran = site.run(line);
        assert_eq!(ran.exit, Exit::Done, "{}", ran.stderr);
        site.world.step_changes_since(first).into_iter().map(|change| change - first).collect()
    }

    fn interrupt(&self, line: &str, at_change: usize) -> Simulated {
        self.bastion.mirror_backups();
        let impatient = Impatient {
            world: self.world.clone(),
            bastion: self.bastion.clone(),
            at_change: self.world.change_count() + at_change,
            has_pressed: AtomicBool::new(false),
        };
        RUNTIME.block_on(simulate(&split(line), Arc::new(impatient)))
    }

    fn health(&self) -> Screen {
        Screen::of_health(&self.run("health"))
    }

    #[track_caller]
    fn follow(&self, screen: &Screen) {
        let mut command = screen.next_command();
        command.push("--yes".to_owned());
        let ran = self.bastion.run(&command);
        assert_eq!(ran.exit, Exit::Done, "{}\n$ {}\n{}", screen.text, command.join(" "), ran.stderr);
        self.world.advance(SETTLE);
    }

    /// Runs `clean`, and then the restore with the name of the backup that `clean` has made.
    #[track_caller]
    fn restore_old_data(&self, commands: &[Vec<String>]) {
        self.world.advance(SETTLE);
        let saved = self.bastion.run(&[&commands[0][..], &["--yes".to_owned()]].concat());
        assert_eq!(saved.exit, Exit::Done, "{}", saved.stderr);

        let mut words = saved.stderr.split_whitespace().chain(saved.stdout.split_whitespace());
        let name = words.find(|word| word.contains("-old-data-etcd-")).unwrap_or_else(|| panic!("{saved:#?}"));
        self.follow(&Screen { text: commands[1].join(" ").replace("NAME", name.trim_end_matches(['.', ',', ':'])) });
    }

    /// Asserts that three members serve all these writes, and that no run has left anything behind.
    #[track_caller]
    fn assert_healthy(&self, writes: u64, context: &str) {
        let ran = self.run("health -o json");
        let health: Value = serde_json::from_str(&ran.stdout).unwrap();
        let codes = health["problems"].as_array().unwrap().iter().map(|problem| problem["code"].as_str().unwrap());
        let left: Vec<&str> = codes.filter(|code| *code != "stray-endpoint").collect();

        assert_eq!(
            (ran.exit, left, &health["quorum"]["healthy"]),
            (Exit::Done, vec![], &3.into()),
            "{context}\n{health:#}"
        );
        assert_eq!(self.world.hosts_without_writes(writes), [""; 0], "{context}");
        assert!(self.world.write(), "{context}");
    }
}

#[test]
fn ctrl_c_at_any_point_of_a_restore_offers_the_old_data_back() {
    in_child(|home| {
        const RESTORE: &str = "recover --from-backup --yes";
        let mut offered = Vec::new();

        for change in Site::list_changes(home, |_| (), RESTORE) {
            let site = Site::new(home);
            let writes = site.world.last_write();
            let ran = site.interrupt(RESTORE, change);
            if ran.exit == Exit::Done {
                continue;
            }

            assert_eq!(ran.exit, Exit::Stopped, "change {change}: {}", ran.stderr);
            let screen = Screen::of_failure(&ran);
            let context = format!("change {change}: {}", screen.text);
            let commands = screen.commands();
            assert_eq!(site.health().commands(), commands, "{context}\n{}", site.health().text);
            offered.push(commands[0][1..3].join(" "));

            if commands[0][1] == "clean" {
                site.restore_old_data(&commands);
                assert_eq!(site.world.hosts_without_writes(writes), [""; 0], "{context}");
            } else {
                site.follow(&screen);
                site.assert_healthy(writes, &context);
            }
        }

        offered.dedup();
        assert_eq!(offered, ["runs abandon", "recover --start", "recover --put-back", "clean --all-hosts"]);
    });
}

#[test]
fn a_restore_that_swapped_only_some_directories_can_be_put_back() {
    in_child(|home| {
        const RESTORE: &str = "recover --from-backup --yes";
        let mut mixed = 0;

        for change in Site::list_changes(home, |_| (), RESTORE) {
            let site = Site::new(home);
            let writes = site.world.last_write();
            let first = site.world.change_count() + change;
            for refused in first..first + 500 {
                site.world.inject(refused, When::Before, InjectedFault::Refused);
            }
            site.run(RESTORE);
            site.world.heal_all();

            let has_old_data = |host: &&str| site.world.writes_on(host).is_some_and(|found| found.contains(&writes));
            if !matches!(["etcd-1", "etcd-2", "etcd-3"].into_iter().filter(has_old_data).count(), 1 | 2) {
                continue;
            }
            mixed += 1;

            let menu: Value = serde_json::from_str(&site.run("recover -o json").stdout).unwrap();
            let mut commands =
                menu["choices"].as_array().unwrap().iter().filter_map(|choice| choice["command"].as_str());
            let put_back =
                commands.find(|command| command.contains("--put-back")).unwrap_or_else(|| panic!("{menu:#}"));
            site.follow(&Screen { text: put_back.to_owned() });
            site.assert_healthy(writes, put_back);
        }
        assert_eq!(mixed, 2, "one and two of three directories are swapped");
    });
}

fn lose_two_members(site: &Site) {
    for host in ["etcd-2", "etcd-3"] {
        site.world.stop_etcd(host);
        site.world.wipe_data(host);
    }
    site.world.advance(SETTLE);
}

#[test]
fn a_half_finished_recovery_is_not_healthy_and_is_resumed() {
    in_child(|home| {
        const RECOVER: &str = "recover --full --yes";
        let mut partly_recovered = 0;

        for change in Site::list_changes(home, lose_two_members, RECOVER).into_iter().step_by(3) {
            let site = Site::new(home);
            let writes = site.world.last_write();
            lose_two_members(&site);
            if site.interrupt(RECOVER, change).exit == Exit::Done {
                continue;
            }

            let ran = site.run("health");
            let screen = Screen::of_health(&ran);
            assert_ne!(ran.exit, Exit::Done, "change {change}: {}", screen.text);
            assert_eq!(screen.next_command()[1], "resume", "change {change}: {}", screen.text);
            assert!(!screen.words().contains("endpoint"), "{}", screen.text);
            partly_recovered += usize::from(screen.words().contains("sim is only partly recovered"));

            site.follow(&screen);
            site.assert_healthy(writes, &screen.text);
        }
        assert!(partly_recovered > 0);
    });
}

#[test]
fn an_interrupted_replacement_comes_first_and_hides_its_symptoms() {
    in_child(|home| {
        const REPLACE: &str = "replace-member etcd-3 --host etcd-4 --yes";
        let mut resumed = 0;

        for change in Site::list_changes(home, |_| (), REPLACE) {
            let site = Site::new(home);
            let writes = site.world.last_write();
            if site.interrupt(REPLACE, change).exit != Exit::Stopped {
                continue;
            }

            let screen = site.health();
            assert_eq!(screen.next_command()[1], "resume", "change {change}: {}", screen.text);
            assert_eq!(screen.words().matches("warning:").count(), 1, "change {change}: {}", screen.text);

            site.follow(&screen);
            site.assert_healthy(writes, &screen.text);
            resumed += 1;
        }
        assert!(resumed > 3, "{resumed}");
    });
}

#[test]
fn a_command_whose_plan_is_refused_gives_way_to_the_repair() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.stop_etcd("etcd-3");
        site.world.wipe_data("etcd-3");
        site.world.advance(SETTLE);
        assert_eq!(site.health().next_command(), split("replace-member etcd-3"));

        // Only the plan of a join tests the peer port of a host without a running member.
        site.world.partition_hosts("etcd-1", "etcd-3");
        assert_eq!(site.run("replace-member etcd-3 --yes").exit, Exit::Refused);
        let screen = site.health();
        screen.check().unwrap();
        screen.assert_contains("`replace-member` cannot run yet: ");
        assert!(!screen.words().contains("Run: etcdops replace-member"), "{}", screen.text);

        site.world.heal_all();
        site.follow(&site.health());
        site.assert_healthy(site.world.last_write(), "");
    });
}

#[test]
fn a_refusal_has_its_override_only_in_verbose_output() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.stop_etcd("etcd-3");
        site.world.advance(SETTLE);

        let screen = Screen::of_failure(&site.run("restart etcd-1 --yes"));
        assert_eq!(screen.next_command(), split("health"));
        assert!(!screen.words().contains("--accept"), "{}", screen.text);
        for flags in ["-v", "-o json"] {
            Screen::of_failure(&site.run(&format!("restart etcd-1 --yes {flags}"))).assert_contains("--accept quorum");
        }
    });
}

#[test]
fn a_refused_removal_is_not_followed_by_complaints_that_the_member_still_exists() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.mask_unit("etcd-3");

        let screen = Screen::of_failure(&site.run("replace-member etcd-3 --yes"));
        screen.assert_contains("masked");
        assert!(!screen.words().contains("problems found"), "{}", screen.text);

        site.world.unmask_unit("etcd-3");
        assert_eq!(site.run("replace-member etcd-3 --yes").exit, Exit::Done);
        site.assert_healthy(site.world.last_write(), "");
    });
}

#[test]
fn a_lost_quorum_is_the_only_reason_of_a_refusal() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.power_off("etcd-2");
        site.world.power_off("etcd-3");
        site.world.advance(SETTLE);

        for line in ["replace-member etcd-3", "add-member etcd-4", "remove-member etcd-3", "defrag"] {
            let screen = Screen::of_failure(&site.run(&format!("{line} --yes")));
            assert_eq!(screen.next_command(), split("recover"), "{line}");
            screen.assert_contains("no linearizable read succeeded");
            assert!(!screen.words().contains("problems found") && !screen.words().contains(" : "), "{}", screen.text);
        }
    });
}

#[test]
fn a_failed_start_names_the_command_that_repairs_the_member() {
    in_child(|home| {
        let site = Site::new(home);
        site.world.stop_etcd("etcd-3");
        site.world.damage_wal("etcd-3");

        let screen = Screen::of_failure(&site.run("start etcd-3 --yes"));
        assert_eq!(screen.next_command(), split("replace-member etcd-3"));
        site.follow(&screen);
        assert_eq!(site.world.hosts_without_writes(site.world.last_write()), [""; 0]);
    });
}

#[test]
fn a_step_that_fails_twice_is_not_resumed_a_third_time() {
    in_child(|home| {
        const RUNBOOK: &str = "\
title: Wait in vain
steps:
  - {id: change, hosts: etcd-1, do: {file.write: {path: /etc/motd, content: hello}}}
  - {id: never, do: {wait: {}}, expect: [{member: {is: etcd-3, healthy: true}}], within: 5s}
";
        let site = Site::new(home);
        site.world.stop_etcd("etcd-3");
        site.world.mask_unit("etcd-3");
        site.world.advance(SETTLE);
        std::fs::write(home.join("in-vain.yaml"), RUNBOOK).unwrap();

        let first = Screen::of_failure(&site.run("run ./in-vain.yaml --yes"));
        assert_eq!(first.next_command()[1], "resume", "{}", first.text);

        let second = Screen::of_failure(&site.run("resume --yes"));
        assert_eq!(second.next_command()[1..3], ["runs", "abandon"], "{}", second.text);
        site.follow(&second);
        assert!(!site.health().words().contains("Wait in vain"));
    });
}
