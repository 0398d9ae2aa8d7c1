//! Lost and diverged data on real etcd, without a CORRUPT alarm.

use std::fs;

use etcdops::base::files::replace;
use serde_json::Value;

use super::Play;
use crate::support::etcd::{binary_dir, etcdctl};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

struct Cluster {
    play: Play,
    version: &'static str,
    endpoints: Vec<String>,
}

impl Cluster {
    /// A playground with the keys `old0` to `old11`, which `health` has seen.
    fn up(version: &'static str) -> Self {
        let mut cluster = Self { play: Play::new(), version, endpoints: Vec::new() };
        let path = format!("{}:{}", binary_dir(version).display(), std::env::var("PATH").unwrap_or_default());
        cluster.play.cli.set("PATH", &path);
        let _ = cluster.play.up(version).code(0);
        let health = cluster.json(&["health"]);
        let members = health["members"].as_array().unwrap().iter();
        cluster.endpoints = members.map(|member| member["endpoint"].as_str().unwrap().to_owned()).collect();
        cluster.put("old");
        cluster.good(&["health"]);
        cluster
    }

    #[track_caller]
    fn good(&self, words: &[&str]) {
        let _ = self.play.run(words).code(0);
    }

    fn json(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.play.run(&[words, &["-o", "json"]].concat()).stdout).unwrap()
    }

    fn put(&self, prefix: &str) {
        for number in 0..12 {
            etcdctl(&binary_dir(self.version), &self.endpoints[1], &["put", &format!("{prefix}{number}"), "AAAA-good"]);
        }
    }

    /// Whether each member's own store has this key.
    fn has(&self, key: &str) -> Vec<bool> {
        let get = |endpoint: &String| etcdctl(&binary_dir(self.version), endpoint, &["get", key, "--consistency=s"]);
        self.endpoints.iter().map(|endpoint| get(endpoint).contains(key)).collect()
    }

    /// The problem with this code, from a `health` that is not green.
    #[track_caller]
    fn problem(&self, code: &str) -> Value {
        let health = self.json(&["health"]);
        assert_eq!(health["verdict"], "degraded", "{health:#}");
        let found = health["problems"].as_array().unwrap().iter().find(|problem| problem["code"] == code);
        found.unwrap_or_else(|| panic!("no {code}: {health:#}")).clone()
    }

    fn stop(&self, hosts: &[&str]) {
        for (number, _) in (1..).zip(HOSTS).filter(|(_, host)| hosts.contains(host)) {
            self.play.kill(number);
        }
    }

    /// Moves the data of these members to `data.NAME`, and bootstraps them again as a unit that ignores an empty disk would.
    fn start_empty(&self, hosts: &[&str], name: &str) {
        for host in hosts {
            let dir = self.play.dir().join("hosts").join(host);
            fs::rename(dir.join("data"), dir.join(format!("data.{name}"))).unwrap();
        }
        self.good(&[&["start", "--accept", "bootstrap", "--accept", "data_loss", "--yes"], hosts].concat());
    }

    /// Whether the first election was the only one.
    fn is_in_first_term(&self) -> bool {
        let status = etcdctl(&binary_dir(self.version), &self.endpoints[1], &["endpoint", "status", "-w", "json"]);
        serde_json::from_str::<Value>(&status).unwrap()[0]["Status"]["raftTerm"] == 2
    }

    /// etcd-2 and etcd-3 lose their data while etcd-1 is down, and reach its revision and number of keys with other keys.
    ///
    /// Raft takes entries with the same index and term for equal, so etcd-1 rejoins with its old data. After one more election on either
    /// side it would never serve. A busy machine causes such elections, and the scenario then starts over.
    fn diverged_after_a_loss() -> Self {
        let attempt = |_| {
            let cluster = Some(Self::up("3.7.3")).filter(Self::is_in_first_term)?;
            cluster.stop(&HOSTS);
            cluster.start_empty(&HOSTS[1..], "lost");
            cluster.problem("revision-decreased");
            cluster.put("new");
            Some(cluster).filter(Self::is_in_first_term)
        };
        let cluster = (0..8).find_map(attempt).expect("a cluster without a second election");
        let _ = cluster.play.run(&["start", "etcd-1", "--accept", "data_loss", "--yes"]);
        wait_until("the difference is seen", || cluster.json(&["health"]).to_string().contains("have different data"));
        cluster
    }
}

fn commands(problem: &Value) -> Vec<String> {
    let line = |command: &Value| {
        let words = command["argv"].as_array().unwrap().iter().filter_map(Value::as_str);
        words.skip(1).collect::<Vec<_>>().join(" ")
    };
    problem["commands"].as_array().unwrap().iter().map(line).collect()
}

#[test]
fn after_a_loss_both_sides_are_saved_and_the_minority_can_be_restored() {
    let cluster = Cluster::diverged_after_a_loss();
    let steps = commands(&cluster.problem("revision-decreased"));
    assert!(!steps.concat().contains("replace-member"), "{steps:?}");
    let _ = cluster.play.run(&["replace-member", "etcd-1", "--yes"]).code(3).stderr_contains(&["has no backup"]);

    for step in steps.iter().filter(|step| step.starts_with("backup")) {
        cluster.good(&step.split(' ').chain(["--yes"]).collect::<Vec<_>>());
    }
    let listed = cluster.json(&["backups", "list"]);
    let marks: Vec<&Value> = listed["backups"].as_array().unwrap().iter().map(|kept| &kept["agreement"]).collect();
    assert_eq!(marks, ["disputed", "disputed"]);

    let restore = commands(&cluster.problem("revision-decreased")).remove(0);
    assert!(restore.starts_with("recover --from-backup"), "{restore}");
    cluster.good(&restore.split(' ').chain(["--yes"]).collect::<Vec<_>>());
    assert_eq!((cluster.has("old5"), cluster.has("new5")), (vec![true; 3], vec![false; 3]));
    cluster.good(&["health"]);

    // The restore does not explain a later loss.
    etcdctl(&binary_dir(cluster.version), &cluster.endpoints[0], &["del", "--prefix", ""]);
    cluster.problem("keys-lost");
}

#[test]
fn after_accepting_a_loss_the_minority_can_be_replaced() {
    let cluster = Cluster::diverged_after_a_loss();
    // Accepting the loss must not hide that the members still have different data.
    let _ = cluster.play.run(&["health", "--accept-state"]).code(10).stderr_contains(&["Accepted the current state"]);
    assert!(!cluster.json(&["health"])["problems"].to_string().contains("revision-decreased"));
    let _ = cluster.play.run(&["health", "--deep"]).code(10);
    assert_eq!(commands(&cluster.problem("data-differs")), ["replace-member etcd-1"]);
    cluster.good(&["replace-member", "etcd-1", "--yes"]);
    assert_eq!((cluster.has("old5"), cluster.has("new5")), (vec![false; 3], vec![true; 3]));
    cluster.good(&["health"]);
}

#[test]
fn a_difference_is_remembered_and_protects_the_majority_on_3_3() {
    let cluster = Cluster::up("3.3.25");
    cluster.good(&["stop", "etcd-1", "--yes"]);
    let path = cluster.play.host(1).join("data/member/snap/db");
    let mut bytes = fs::read(&path).unwrap();
    for at in 0..bytes.len() {
        if bytes[at..].starts_with(b"AAAA-good") {
            bytes[at..at + 9].copy_from_slice(b"AAAA-evil");
        }
    }
    replace(&path, &bytes).unwrap();
    cluster.good(&["start", "etcd-1", "--accept", "data_loss", "--yes"]);
    let _ = cluster.play.run(&["health", "--deep"]).code(10);
    assert_eq!(commands(&cluster.problem("data-differs")), ["replace-member etcd-1"]);
    let _ = cluster
        .play
        .run(&["replace-member", "etcd-2", "--yes"])
        .code(3)
        .stderr_contains(&["holds the majority's data"]);
    cluster.good(&["backup", "--yes"]);
    let _ = cluster.play.run(&["backups", "get", "old5"]).code(0).stdout_contains(&["AAAA-good"]);

    cluster.stop(&["etcd-1"]);
    assert!(cluster.problem("data-differs")["text"].as_str().unwrap().contains("etcd-1 could not be compared"));
    cluster.good(&["replace-member", "etcd-1", "--yes"]);
    assert!(!cluster.json(&["health"]).to_string().contains("data-differs"));
}

#[test]
fn only_a_stored_hash_proves_that_lost_data_is_back() {
    let cluster = Cluster::up("3.6.16");
    cluster.good(&["health", "--deep"]);
    cluster.stop(&HOSTS);
    cluster.start_empty(&HOSTS, "old");
    cluster.problem("revision-decreased");
    cluster.put("new");
    cluster.problem("revision-recovered");

    cluster.stop(&HOSTS);
    for dir in (1..=3).map(|number| cluster.play.host(number)) {
        fs::rename(dir.join("data"), dir.join("data.new")).unwrap();
        fs::rename(dir.join("data.old"), dir.join("data")).unwrap();
    }
    cluster.good(&["start", "etcd-1", "etcd-2", "etcd-3", "--yes"]);
    cluster.good(&["health"]);
}

#[test]
fn a_loss_is_found_after_new_writes_have_passed_the_old_revision() {
    // Only the hash shows the loss if all members are new. Otherwise the member list does.
    for (version, emptied) in [("3.5.35", &HOSTS[..]), ("3.4.23", &HOSTS[1..])] {
        let cluster = Cluster::up(version);
        let record = cluster.play.cli.dir("state").join("etcdops/clusters/playground.json");
        let seen = fs::read(&record).unwrap();

        cluster.stop(&HOSTS);
        cluster.start_empty(emptied, "lost");
        cluster.put("new");
        cluster.put("newer");
        // etcdops has taken no part in the accident.
        replace(&record, &seen).unwrap();

        let problem = cluster.problem("revision-decreased");
        assert!(problem["text"].as_str().unwrap().contains("New writes had brought it to revision"), "{problem:#}");
        cluster.problem("revision-decreased");

        let _ = cluster.play.run(&["health", "--accept-state"]);
        assert!(!cluster.json(&["health"]).to_string().contains("revision-decreased"));
    }
}

#[test]
fn a_restart_of_all_members_is_no_loss() {
    let cluster = Cluster::up("3.6.16");
    cluster.put("later");
    cluster.stop(&HOSTS);

    let _ = cluster.play.run(&[&["start", "--yes"], &HOSTS[..]].concat()).code(0).stderr_contains(&["Data loss  none"]);

    cluster.good(&["health"]);
}
