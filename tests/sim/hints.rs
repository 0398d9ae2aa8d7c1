//! The hints of `health` lead to a healthy cluster with its data, after every fault and at every cluster size.
//!
//! Commands run in this process, through the real argument parser. Instead of the sample,
//! `ETCDOPS_HINTS=TEXT,…` runs the cases whose name contains a text, and prints their transcripts. `/` selects all.

mod api_servers;
pub(super) mod bastion;
mod colleague;
mod faults;
mod next_step;
mod operator;
mod planner;
mod screen;
mod versions;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use etcdops::cluster::version::Version;

use self::bastion::{Bastion, Inventory};
use self::faults::{FAULTS, Fault, Scene};
use self::operator::Operator;
use crate::world::World;

/// The home directory of the child process that runs the cases.
const HOME: &str = "HINTS_TEST_HOME";

const OLD: Version = Version::new(3, 4, 23);
const NEW: Version = Version::new(3, 6, 16);

/// The setups of a normal test run: affected members, cluster size, inventory and version.
const SAMPLE: &[(usize, usize, Inventory, Version)] = &[
    (1, 1, Inventory::Smallest, OLD),
    (1, 2, Inventory::Smallest, NEW),
    (1, 3, Inventory::Full, OLD),
    (2, 3, Inventory::Smallest, NEW),
    (3, 3, Inventory::Full, NEW),
    (2, 4, Inventory::Full, NEW),
    (2, 5, Inventory::Full, NEW),
    (3, 5, Inventory::Smallest, OLD),
];

/// Long enough for an election, and for systemd to stop restarting a unit.
const SETTLE: Duration = Duration::from_secs(30);

struct Case {
    fault: &'static Fault,
    members: usize,
    /// The number of members that have the fault.
    affected: usize,
    inventory: Inventory,
    version: Version,
}

impl Case {
    fn name(&self) -> String {
        format!("{}/{}-of-{}/{:?}/{}", self.fault.name, self.affected, self.members, self.inventory, self.version)
    }

    /// The transcript, as an error if the hints do not lead to the end.
    fn run(&self, home: &Path) -> Result<String, String> {
        let spares = usize::from(self.inventory == Inventory::Full || self.fault.needs_spare);
        let builder = World::of(self.version, self.members).spare(spares);
        let builder = if self.fault.needs_agent { builder.agent() } else { builder };
        let (world, _) = builder.build();
        world.skip_idle_time();
        world.allow_quorum_loss();
        let bastion = Bastion::new(home, &world);
        bastion.write_inventory(self.inventory, self.members, spares, self.fault.needs_agent);
        let write = || assert!((0..5).all(|_| world.write()));
        write();
        world.take_backup("nightly");
        let (earlier, in_backup) = (world.fork(), world.last_write());
        write();
        let acknowledged = world.last_write();
        let mut operator = Operator::new(&bastion, &world);
        operator.expect_no_problem()?;

        let hosts = (self.members - self.affected + 1..=self.members).map(|number| format!("etcd-{number}"));
        let spare = format!("etcd-{}", self.members + 1);
        let scene = Scene { world: &world, earlier, bastion: &bastion, hosts: hosts.collect(), spare };
        (self.fault.cause)(&scene);
        world.advance(SETTLE);
        let has_intact_copy = !self.fault.destroys_data || self.affected < self.members;
        let may_need_decision = self.fault.is_ambiguous && self.affected * 2 >= self.members;
        let repair = self.fault.repair.map(|repair| move || repair(&scene));
        operator.follow(repair, may_need_decision, if has_intact_copy { acknowledged } else { in_backup })
    }
}

fn cases(members: usize, filter: Option<&str>) -> Vec<Case> {
    let mut all = Vec::new();
    for fault in FAULTS {
        for affected in (1..=members).filter(|affected| (fault.applies)(*affected, members)) {
            for inventory in [Inventory::Smallest, Inventory::Full] {
                all.extend([OLD, NEW].map(|version| Case { fault, members, affected, inventory, version }));
            }
        }
    }
    all.retain(|case| match filter {
        Some(filter) => filter.split(',').any(|text| case.name().contains(text)),
        None => SAMPLE.contains(&(case.affected, case.members, case.inventory, case.version)),
    });
    all
}

/// Runs named cases, and fails if one of them does.
fn run_all<C>(cases: &[(String, C)], run: impl Fn(&C) -> Result<String, String>) {
    let mut failed = 0;
    for (name, case) in cases {
        match catch_unwind(AssertUnwindSafe(|| run(case))).unwrap_or_else(|_| Err("panicked".to_owned())) {
            Ok(transcript) if filter().is_some() => println!("=== passed {name}\n{transcript}"),
            Ok(_) => {}
            Err(transcript) => {
                println!("=== FAILED {name}\n{transcript}");
                failed += 1;
            }
        }
    }
    assert!(failed == 0, "{failed} of {} cases failed", cases.len());
}

fn filter() -> Option<String> {
    std::env::var("ETCDOPS_HINTS").ok()
}

fn check(members: usize) {
    in_child(|home| {
        let named: Vec<_> = cases(members, filter().as_deref()).into_iter().map(|case| (case.name(), case)).collect();
        run_all(&named, |case| case.run(home));
    });
}

/// Runs the test again in a child process, because the environment determines the directories of the local state.
pub(super) fn in_child(run: impl FnOnce(&Path)) {
    if let Some(home) = std::env::var_os(HOME) {
        return run(Path::new(&home));
    }
    // Journals are synced after every record, which takes no time in memory.
    let home = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
    let test = std::thread::current().name().unwrap().to_owned();
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &test, "--nocapture"])
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| name == "ETCDOPS_HINTS" || name == "SEEDS"))
        .envs([(HOME, home.path()), ("HOME", home.path())])
        .env("RUST_MIN_STACK", "33554432")
        .current_dir(home.path())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    println!("{stdout}");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(stdout.contains("1 passed"), "the child process did not run {test}");
}

#[test]
fn hints_repair_a_cluster_of_one() {
    check(1);
}

#[test]
fn hints_repair_a_cluster_of_two() {
    check(2);
}

#[test]
fn hints_repair_a_cluster_of_three() {
    check(3);
}

#[test]
fn hints_repair_a_cluster_of_four() {
    check(4);
}

#[test]
fn hints_repair_a_cluster_of_five() {
    check(5);
}
