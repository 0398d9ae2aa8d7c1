//! Each member draws its own fault. One `recover --full` must then restore full strength, as judged by etcdctl.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::for_each_seed;
use crate::support::dice::Dice;
use crate::support::lab::{Finished, Lab};
use crate::support::wait_until;

const MEMBER: &str = "/var/lib/etcd/default/member";

/// Problems that remain because of dead hosts, the cluster's size, or its etcd version.
const EXPECTED: [&str; 3] = ["dead-host-unfenced", "even-voter-count", "alarms-unknown"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    Hung,
    Gone,
    Stopped,
    Wiped,
    DatabaseDamaged,
    WalDamaged,
    RolledBack,
}

impl Fault {
    const ALL: [Self; 8] = [
        Self::None,
        Self::Hung,
        Self::Gone,
        Self::Stopped,
        Self::Wiped,
        Self::DatabaseDamaged,
        Self::WalDamaged,
        Self::RolledBack,
    ];

    /// Whether the host still has a readable database with the writes since the backup.
    fn keeps_writes(self) -> bool {
        matches!(self, Self::None | Self::Hung | Self::Stopped | Self::WalDamaged)
    }

    /// The shell command that damages the data of a stopped member.
    fn damage(self) -> Option<String> {
        let overwrite = "conv=notrunc status=none";
        Some(match self {
            Self::Wiped => format!("rm -r {MEMBER}"),
            Self::DatabaseDamaged => format!("dd if=/dev/zero of={MEMBER}/snap/db bs=32K count=1 {overwrite}"),
            Self::WalDamaged => format!("printf %016d 0 | dd of=$(ls {MEMBER}/wal/*.wal) bs=1 seek=1500 {overwrite}"),
            Self::RolledBack => format!("rm -r {MEMBER} && cp -a /root/image {MEMBER}"),
            Self::None | Self::Hung | Self::Gone | Self::Stopped => return None,
        })
    }
}

#[derive(Debug)]
struct Trial {
    version: &'static str,
    tls: bool,
    faults: Vec<Fault>,
    /// The seconds between the faults and the operator's command.
    reaction: u64,
}

fn host(index: usize) -> String {
    format!("etcd-{}", index + 1)
}

impl Trial {
    fn draw(seed: u64) -> Self {
        let mut dice = Dice(seed);
        let members = dice.pick(&[3, 3, 3, 3, 3, 3, 5, 2]);
        Self {
            faults: (0..members).map(|_| dice.pick(&Fault::ALL)).collect(),
            version: dice.pick(&["3.4", "3.5", "3.6"]),
            tls: dice.pick(&[false, false, true]),
            reaction: dice.pick(&[3, 8, 15]),
        }
    }

    fn hosts(&self, wanted: impl Fn(Fault) -> bool) -> Vec<String> {
        self.faults.iter().enumerate().filter(|(_, fault)| wanted(**fault)).map(|(index, _)| host(index)).collect()
    }

    fn run(&self) {
        let (size, gone) = (self.faults.len(), self.hosts(|fault| fault == Fault::Gone));
        let (members, spares) = (size.to_string(), gone.len().to_string());
        let options = ["--members", &members, "--spare", &spares, "--etcd", self.version];
        let lab = Lab::up(&[&options[..], if self.tls { &["--tls"] } else { &[] }].concat());
        let mut required = self.prepare(&lab);
        self.cause_faults(&lab);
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
        let output = format!("{}{}", recovered.stdout, recovered.stderr);
        assert_eq!(recovered.code, Some(0), "{output}");

        let voters: Vec<String> = (0..size + gone.len()).map(host).filter(|host| !gone.contains(host)).collect();
        let keys = lab.keys_of_voters(&voters);
        assert!(keys.is_superset(&required), "lost: {:?}\n{output}", required.difference(&keys));
        let mut problems = lab.problem_codes();
        problems.retain(|code| !EXPECTED.contains(&code.as_str()));
        assert!(problems.is_empty(), "{:#?}\n{output}", lab.etcdops(&["health"]));
    }

    /// Writes keys before and after a backup, and returns those that must survive.
    fn prepare(&self, lab: &Lab) -> BTreeSet<String> {
        let hosts = self.hosts(|_| true);
        let write = |prefix: &str, flags: &[&str]| -> Vec<String> {
            let keys: Vec<String> = (0..10).map(|number| format!("{prefix}-{number}")).collect();
            for key in &keys {
                lab.etcdctl(&[&["put", key, "value"], flags].concat());
            }
            // Hashing commits the database of each member.
            wait_until("all members have the keys", || lab.keys_of_voters(&hosts).contains(&keys[9]));
            keys
        };
        let granted = lab.etcdctl(&["lease", "grant", "3600"]);
        let mut required = write("early", &["--lease", granted.split(' ').nth(1).unwrap()]);
        lab.etcdops(&["backup", "--yes"]).good();
        for host in self.hosts(|fault| fault == Fault::RolledBack) {
            lab.freeze(&host);
            lab.exec(&host, &format!("cp -a {MEMBER} /root/image"));
            lab.thaw(&host);
        }
        wait_until("all members are healthy", || lab.etcdctl_at(&hosts, &["endpoint", "health"]).code == Some(0));
        let late = write("late", &[]);
        lab.etcdops(&["health", "--timeout", "30s"]);
        if self.faults.iter().any(|fault| fault.keeps_writes()) {
            required.extend(late);
        }
        required.into_iter().collect()
    }

    fn cause_faults(&self, lab: &Lab) {
        let faults = || self.faults.iter().enumerate().map(|(index, fault)| (host(index), *fault));
        for (host, fault) in faults() {
            match fault {
                Fault::None => {}
                Fault::Hung => lab.freeze(&host),
                Fault::Gone => lab.kill(&host),
                _ => drop(lab.exec(&host, "systemctl kill -s KILL etcd; systemctl stop etcd")),
            }
        }
        for (host, damage) in faults().filter_map(|(host, fault)| Some((host, fault.damage()?))) {
            lab.exec(&host, &format!("{damage} && systemctl start --no-block etcd"));
        }
    }
}

/// Runs the command. It is repeated only after a refusal that asks the operator to wait for an election.
fn recover(lab: &Lab, dead: &[String]) -> Finished {
    let mut words = vec!["recover", "--full", "--yes", "--write-inventory"];
    words.extend(dead.iter().flat_map(|host| ["--dead", host]));
    let mut ran = lab.etcdops(&words);
    for _ in 0..2 {
        if ran.code == Some(3) && ran.stderr.contains("wait a few seconds") {
            ran = lab.etcdops(&words);
        }
    }
    ran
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
fn one_command_restores_full_strength() {
    for_each_seed(|seed| {
        let trial = Trial::draw(seed);
        println!("seed {seed}: {trial:?}");
        trial.run();
    });
}
