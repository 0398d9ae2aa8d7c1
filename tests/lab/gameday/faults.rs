//! Each member draws its own fault. The repairs that etcdops names and at most two recommended commands after each must
//! then restore full strength, as judged by etcdctl.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::catalog::{self, Fault, MEMBER, host};
use super::for_each_seed;
use crate::lab::harness::image::persist_writes;
use crate::support::lab::{Finished, Lab};
use crate::support::past::Past;
use crate::support::repair::read_repairs;
use crate::support::rng::SeededRng;
use crate::support::sequence::{Store, stops_after_fencing};
use crate::support::wait_until;

/// Problems that remain because of dead hosts, the cluster's size, or its etcd version.
const EXPECTED: [&str; 3] = ["dead-host-unfenced", "even-voter-count", "alarms-unknown"];

#[derive(Debug)]
pub struct Trial {
    version: &'static str,
    tls: bool,
    faults: Vec<Fault>,
    /// The seconds between the faults and the operator's command.
    reaction: u64,
    past: Past,
}

impl Trial {
    pub fn of(version: &'static str, faults: &[Fault]) -> Self {
        Self { version, tls: false, faults: faults.to_vec(), reaction: 5, past: Past::NONE }
    }

    fn draw(seed: u64) -> Self {
        let mut rng = SeededRng(seed);
        let members = rng.pick(&[3, 3, 3, 3, 3, 3, 5, 2]);
        let all = [&Fault::OF_MEMBER[..], &Fault::OF_HOST, &Fault::REPAIRABLE, &Fault::REPAIRABLE, &[Fault::None; 4]]
            .concat();
        Self {
            faults: (0..members).map(|_| rng.pick(&all)).collect(),
            version: rng.pick(&["3.4", "3.5", "3.6"]),
            tls: rng.pick(&[false, false, true]),
            reaction: rng.pick(&[3, 8, 15]),
            past: Past::draw(&mut rng),
        }
    }

    fn hosts(&self, wanted: impl Fn(Fault) -> bool) -> Vec<String> {
        self.faults.iter().enumerate().filter(|(_, fault)| wanted(**fault)).map(|(index, _)| host(index)).collect()
    }

    /// Returns the number of commands.
    pub fn run(&self) -> usize {
        let (size, gone) = (self.faults.len(), self.hosts(|fault| fault == Fault::Gone));
        let spares = self.hosts(Fault::needs_spare).len();
        let lab = self.boot_lab(spares);
        let mut required = self.prepare(&lab);
        let acknowledged = read_store(&lab, &self.hosts(|_| true));
        catalog::cause(&lab, &self.faults);
        std::thread::sleep(Duration::from_secs(self.reaction));
        // A majority without faults keeps serving, so every write that it acknowledges counts.
        let sound = Some(self.hosts(|fault| fault == Fault::None)).filter(|hosts| hosts.len() * 2 > size);
        let is_over = AtomicBool::new(false);
        let recovered = std::thread::scope(|scope| {
            let writer = sound.as_ref().map(|hosts| scope.spawn(|| keep_writing(&lab, hosts, &is_over)));
            let recovered = follow_advice(&lab, &gone, &self.faults);
            is_over.store(true, Ordering::Relaxed);
            required.extend(writer.into_iter().flat_map(|writer| writer.join().unwrap()));
            recovered
        });
        let output: String = recovered.commands.iter().map(|ran| format!("{}{}", ran.stdout, ran.stderr)).collect();
        let output = format!("{self:?}\n{output}");
        assert_eq!(recovered.complaint, None, "{output}");

        let mut voters: Vec<String> = (0..size + spares).map(host).collect();
        voters.retain(|host| !gone.contains(host) && lab.try_exec(host, "systemctl is-active etcd").code == Some(0));
        assert_eq!(voters.len(), size, "{voters:?}\n{output}");
        let keys = lab.keys_of_voters(&voters);
        assert!(keys.is_superset(&required), "lost: {:?}\n{output}", required.difference(&keys));
        if self.faults.iter().any(|fault| fault.keeps_writes()) {
            assert_eq!(read_store(&lab, &voters).check_against(&acknowledged), Ok(()), "{output}");
        }
        let mut problems = lab.problem_codes();
        problems.retain(|code| !self.explains(code));
        assert!(problems.is_empty(), "{output}\n{problems:?}\n{}", lab.etcdops(&["health"]).stdout);
        recovered.commands.len()
    }

    fn boot_lab(&self, spares: usize) -> Lab {
        let (members, spares) = (self.faults.len().to_string(), spares.to_string());
        let mut options = vec!["--members", &members, "--spare", &spares, "--etcd", self.version];
        options.extend(self.past.lab_options());
        if self.tls {
            options.push("--tls");
        }
        if self.faults.contains(&Fault::DiskFull) {
            options.extend(Lab::SMALL_DISKS);
        }
        Lab::up(&options)
    }

    /// Whether `health` may still report this problem. Advice need not repair a fault that keeps no member from serving.
    fn explains(&self, code: &str) -> bool {
        EXPECTED.contains(&code) || self.faults.iter().any(|fault| fault.remaining_problems().contains(&code))
    }

    /// Writes keys before and after a backup, and returns those that must survive.
    fn prepare(&self, lab: &Lab) -> BTreeSet<String> {
        let hosts = self.hosts(|_| true);
        let write = |prefix: &str, flags: &[&str]| -> Vec<String> {
            let keys: Vec<String> = (0..10).map(|number| format!("{prefix}-{number}")).collect();
            for key in &keys {
                lab.etcdctl(&[&["put", key, "value"], flags].concat());
            }
            wait_until("all members have the keys", || lab.keys_of_voters(&hosts).contains(&keys[9]));
            keys
        };
        lab.send_traffic(&hosts[0], self.past).expect_success();
        let granted = lab.etcdctl(&["lease", "grant", "3600"]);
        let mut required = write("early", &["--lease", granted.split(' ').nth(1).unwrap()]);
        lab.etcdops(&["backup", "--yes"]).expect_success();
        for host in self.hosts(Fault::needs_image) {
            persist_writes(lab, &host);
            lab.freeze(&host);
            lab.exec(&host, &format!("cp -a {MEMBER} /root/image"));
            lab.thaw(&host);
        }
        wait_until("all members are healthy", || lab.etcdctl_at(&hosts, &["endpoint", "health"]).code == Some(0));
        lab.send_traffic(&hosts[0], self.past).expect_success();
        let late = write("late", &[]);
        lab.etcdops(&["health", "--timeout", "30s"]);
        if self.faults.iter().any(|fault| fault.keeps_writes()) {
            required.extend(late);
        }
        required.into_iter().collect()
    }
}

fn read_store(lab: &Lab, hosts: &[String]) -> Store {
    Store::parse(&lab.etcdctl_at(hosts, &["get", "--prefix", "", "-w", "json"]).expect_success()).unwrap()
}

/// The commands that an operator has run, and the reason why their advice is wrong, if it is.
struct Followed {
    commands: Vec<Finished>,
    complaint: Option<String>,
}

/// Runs the commands and makes the repairs that `recover` recommends, until all members serve. This operator cannot
/// repair the faults of `Fault::OF_HOST`, and chooses the full recovery where their repair comes first.
fn follow_advice(lab: &Lab, dead: &[String], faults: &[Fault]) -> Followed {
    let may_fail = faults.iter().any(|fault| fault.may_be_hidden());
    let has_lasting_fault = faults.iter().any(|fault| Fault::OF_HOST.contains(fault));

    let mut commands = Vec::new();
    let mut repaired = Vec::new();
    let mut since_repair = 0;
    let mut without_advice = 0;

    let complaint = loop {
        let listed = lab.etcdops(&[&["recover", "-o", "json"], &list_dead_flags(lab, dead)[..]].concat());
        let document: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap_or_default();
        let repairs = read_repairs(document["better"].as_str().unwrap_or_default());

        let declines_repair = has_lasting_fault && repairs.is_empty() && document["better"].is_string();
        let instead = document["full"]["command"].as_str().filter(|_| declines_repair);

        if let Some(command) = document["recommended_command"].as_str().or(instead) {
            if since_repair == 2 {
                break format!("the advice loops: {command}");
            }
            since_repair += 1;

            let words = command.split(' ').skip(1).chain(["--yes", "--write-inventory"]);
            let result = lab.etcdops(&words.collect::<Vec<_>>());
            let code = result.code;
            let may_fail = may_fail || stops_after_fencing(&result.stderr);
            commands.push(result);
            match code {
                Some(0) => {}
                Some(2..=4) => break format!("`{command}` was refused"),
                _ if may_fail => {}
                _ => break format!("`{command}` failed"),
            }
        } else if !repairs.is_empty() {
            if repairs.iter().all(|repair| repaired.contains(repair)) {
                break format!("the advice loops: {repairs:?}");
            }
            since_repair = 0;

            for &(number, repair) in &repairs {
                lab.repair(&host(number - 1), repair);
            }
            repaired.extend(repairs);
        } else if listed.code == Some(0) {
            return Followed { commands, complaint: None };
        } else {
            // Nothing is recommended during an election.
            without_advice += 1;
            if without_advice == 4 {
                break "nothing is recommended".to_owned();
            }
        }
    };

    for words in [&["recover", "--plan"][..], &["recover", "--full", "--plan"]] {
        commands.push(lab.etcdops(&[words, &list_dead_flags(lab, dead)].concat()));
    }
    Followed { commands, complaint: Some(complaint) }
}

/// A recovery removes a dead host from the inventory.
fn list_dead_flags<'d>(lab: &Lab, dead: &'d [String]) -> Vec<&'d str> {
    let inventory = std::fs::read_to_string(lab.dir().join("etcdops.yaml")).unwrap();
    dead.iter().filter(|host| inventory.contains(&format!(" {host}: "))).flat_map(|host| ["--dead", host]).collect()
}

/// Returns the keys whose write was acknowledged.
fn keep_writing(lab: &Lab, hosts: &[String], is_over: &AtomicBool) -> Vec<String> {
    let keys = (0..).map(|number| format!("during-{number}")).take_while(|_| !is_over.load(Ordering::Relaxed));
    let put = |key: &String| {
        std::thread::sleep(Duration::from_millis(300));
        lab.etcdctl_at(hosts, &["put", key, "value"]).code == Some(0)
    };
    keys.filter(put).collect()
}

#[test]
fn the_recommendation_restores_full_strength() {
    for_each_seed(|seed| {
        let trial = Trial::draw(seed);
        println!("seed {seed}: {trial:?}");
        println!("seed {seed}: {} commands", trial.run());
    });
}
