//! Each member draws its own fault. At most two recommended commands must then restore full strength, as judged by etcdctl.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::catalog::{self, Fault, MEMBER, host};
use super::for_each_seed;
use crate::lab::image::persist_writes;
use crate::support::lab::{Finished, Lab};
use crate::support::past::Past;
use crate::support::rng::SeededRng;
use crate::support::sequence::Store;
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
        let all = [&Fault::OF_MEMBER[..], &Fault::OF_HOST, &[Fault::None; 4]].concat();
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
        let options = ["--members", &size.to_string(), "--spare", &spares.to_string(), "--etcd", self.version];
        let lab = Lab::up(&[&options[..], &self.past.lab_options(), if self.tls { &["--tls"] } else { &[] }].concat());
        let mut required = self.prepare(&lab);
        let acknowledged = read_store(&lab, &self.hosts(|_| true));
        catalog::cause(&lab, &self.faults);
        std::thread::sleep(Duration::from_secs(self.reaction));
        // A majority without faults keeps serving, so every write that it acknowledges counts.
        let sound = Some(self.hosts(|fault| fault == Fault::None)).filter(|hosts| hosts.len() * 2 > size);
        let is_over = AtomicBool::new(false);
        let recovered = std::thread::scope(|scope| {
            let writer = sound.as_ref().map(|hosts| scope.spawn(|| keep_writing(&lab, hosts, &is_over)));
            let recovered = recover(&lab, &gone);
            is_over.store(true, Ordering::Relaxed);
            required.extend(writer.into_iter().flat_map(|writer| writer.join().unwrap()));
            recovered
        });
        let output: String = recovered.iter().map(|ran| format!("{}{}", ran.stdout, ran.stderr)).collect();
        let output = format!("{self:?}\n{output}");
        assert_eq!(recovered.last().unwrap().code, Some(0), "{output}");

        let mut voters: Vec<String> = (0..size + spares).map(host).collect();
        voters.retain(|host| !gone.contains(host) && lab.try_exec(host, "systemctl is-active etcd").code == Some(0));
        assert_eq!(voters.len(), size, "{voters:?}\n{output}");
        let keys = lab.keys_of_voters(&voters);
        assert!(keys.is_superset(&required), "lost: {:?}\n{output}", required.difference(&keys));
        if self.faults.iter().any(|fault| fault.keeps_writes()) {
            assert_eq!(read_store(&lab, &voters).check_against(&acknowledged), Ok(()), "{output}");
        }
        let mut problems = lab.problem_codes();
        problems.retain(|code| !EXPECTED.contains(&code.as_str()));
        assert!(problems.is_empty(), "{output}\n{problems:?}\n{}", lab.etcdops(&["health"]).stdout);
        recovered.len()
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

/// Follows the recommendation of `recover`, and once more if that run fails. Returns the commands with their results.
fn recover(lab: &Lab, dead: &[String]) -> Vec<Finished> {
    let dead: Vec<&str> = dead.iter().flat_map(|host| ["--dead", host]).collect();
    let mut results: Vec<Finished> = Vec::new();
    // Nothing is recommended during an election.
    for _ in 0..4 {
        let listed = lab.etcdops(&[&["recover", "-o", "json"], &dead[..]].concat());
        let document: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap_or_default();
        if let Some(command) = document["recommended_command"].as_str() {
            let words = command.split(' ').skip(1).chain(["--yes", "--write-inventory"]);
            results.push(lab.etcdops(&words.collect::<Vec<_>>()));
            if results.len() == 2 || command.contains("--full") && results[0].code == Some(0) {
                return results;
            }
        } else if listed.code == Some(0) {
            return [results, vec![listed]].concat();
        }
    }
    let plans = [&["recover", "--plan"][..], &["recover", "--full", "--plan"]]
        .map(|words| lab.etcdops(&[words, &dead].concat()));
    [results, plans.map(|plan| Finished { code: None, ..plan }).into()].concat()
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
