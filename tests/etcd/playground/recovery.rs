//! Recovery on the playground: of a cluster that lost all its data, of one whose survivor was killed; and when clients may come back.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{Play, attempts, binary_dir, wait_for};
use crate::support::etcd::etcdctl;

impl Play {
    /// Clients that a marker file stops; on their start they write down the present member list. Returns its path.
    fn with_clients(&self, etcd: &Path, endpoint: &str) -> PathBuf {
        let (mark, observed) = (self.dir().join("clients-stopped"), self.dir().join("clients-saw"));
        let etcdctl = etcd.join("etcdctl");
        let (mark_path, seen_path, etcdctl) = (mark.display(), observed.display(), etcdctl.display());
        let list = format!("ETCDCTL_API=3 {etcdctl} --endpoints {endpoint} member list");
        let clients = format!(
            "    clients:\n      stop: \"touch {mark_path}\"\n      start: \"{list} >> {seen_path} && rm {mark_path}\"\n      \
             check: \"test -e {mark_path}\"\n"
        );
        let path = self.dir().join("inventory.yaml");
        let text = fs::read_to_string(&path).unwrap();
        let place = text.find("    hosts:\n").unwrap();
        let text = format!("{}{clients}{}", &text[..place], &text[place..]);
        etcdops::base::files::replace(&path, text.as_bytes()).unwrap();
        observed
    }

    /// The steps of the newest run, as they began.
    fn steps(&self) -> Vec<String> {
        let runs = fs::read_dir(self.cli.dir("state").join("etcdops/runs")).unwrap();
        let journals = runs.map(|run| run.unwrap().path().join("journal.jsonl"));
        let newest =
            journals.filter(|path| path.exists()).max_by_key(|path| fs::metadata(path).unwrap().modified().unwrap());
        let records = fs::read_to_string(newest.unwrap()).unwrap();
        let step = |line: &str| {
            let record: Value = serde_json::from_str(line).unwrap();
            Some(record["kind"]["step-started"]["step"].as_str()?.to_owned())
        };
        records.lines().filter_map(step).collect()
    }
}

fn assert_in_order(steps: &[String], ends: &[&str]) {
    let place = |end: &&str| steps.iter().position(|step| step.ends_with(end));
    let places: Option<Vec<usize>> = ends.iter().map(place).collect();
    assert!(places.is_some_and(|places| places.is_sorted()), "{ends:?} in {steps:?}");
}

#[test]
fn after_a_total_loss_start_is_refused_and_the_backup_is_restored() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);
    let _ = play.run(&["backup", "--yes"]).code(0);
    let before = play.run(&["members"]).code(0).stdout;
    let endpoint = play.status()["hosts"][0]["endpoint"].as_str().unwrap().to_owned();
    let saw = play.with_clients(&binary_dir("3.5.35"), &endpoint);
    for number in 1..=3 {
        play.kill(number);
        fs::remove_dir_all(play.host(number).join("data")).unwrap();
    }
    let observed = play.run(&["health", "--timeout", "5s"]).code(11);
    let message = observed.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("holds no data") && message.contains("Run: etcdops recover"), "{message}");
    assert!(!message.contains("etcdops start"), "{message}");
    let _ = play.run(&["start", "etcd-1", "etcd-2", "etcd-3", "--yes"]).code(3).stderr_contains(&[
        "nothing was changed",
        "has its data",
        "etcd-1 has no data",
    ]);
    assert!((1..=3).all(|number| !attempts(play.pid(number))), "nothing was started");
    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0).stdout_contains(&["Restored", "is healthy"]);
    // They were stopped before etcd was, and came back before the last look at all members.
    let around = ["clients/hold", "clients/old/stop", "clients/agreed", "clients/give-back", "frozen/members/verify"];
    assert_in_order(&play.steps(), &around);
    assert_eq!(fs::read_to_string(saw).unwrap().lines().count(), 3);
    let health = play.run(&["health"]).code(0).stdout;
    assert!(health.contains("3 of 3 members up"), "{health}");
    assert_ne!(before, play.run(&["members"]).code(0).stdout, "it is a new cluster");
}

/// etcd reports revision 1 for an empty database, which stores revision 0.
#[test]
fn a_cluster_that_never_had_a_key_is_started_again() {
    let play = Play::new();
    let _ = play.up("3.5.35").code(0);
    // The record of this check has the revision that the data is compared with.
    let _ = play.run(&["health"]).code(0);
    let _ = play.run(&["stop", "etcd-1", "etcd-2", "etcd-3", "--accept", "quorum", "--yes"]).code(0);
    let menu: Value = serde_json::from_str(&play.run(&["recover", "-o", "json"]).stdout).unwrap();
    assert_eq!((&menu["recommended"], &menu["choices"][0]["loses"]), (&"start".into(), &"nothing".into()), "{menu:#}");
    let _ = play.run(&["recover", "--start", "--yes"]).code(0);
    wait_for("all members are healthy", || play.run(&["health"]).stdout.contains("3 of 3 members up"));
}

/// etcd writes what is committed to its log with the next entry only: after a SIGKILL the database has more than the log says, and a start
/// with force-new-cluster cuts the log there. Who then joins by the log lacks entries that the survivor has, and etcd says nothing.
#[test]
fn members_that_join_a_killed_survivor_get_all_its_entries() {
    let all = ["3.4.23", "3.7.3", "3.3.25", "3.5.16", "3.5.35", "3.6.16"];
    for version in &all[..if crate::support::soak() { all.len() } else { 1 }] {
        let dir = binary_dir(version);
        let play = Play::new();
        let _ = play.up(version).code(0);
        let status = play.status();
        let urls: Vec<&str> = (0..3).map(|host| status["hosts"][host]["endpoint"].as_str().unwrap()).collect();
        for number in 0..10 {
            let _ = etcdctl(&dir, urls[0], &["put", &format!("key{number}"), "value"]);
        }
        let copy = || {
            let looked = play.run(&["recover", "-o", "json"]).stdout;
            let looked: Value = serde_json::from_str(&looked).unwrap();
            looked["copies"][0].clone()
        };
        // The database is written a moment after the log.
        let index = |copy: &Value, name: &str| copy[name].as_u64().unwrap();
        wait_for("the database has all entries", || {
            let copy = copy();
            index(&copy, "consistent_index") == index(&copy, "last_index")
        });
        for number in 1..=3 {
            play.kill(number);
        }
        let observed = copy();
        if version.starts_with("3.4") {
            assert!(index(&observed, "consistent_index") > index(&observed, "commit"), "{observed:#}");
        }
        for number in 2..=3 {
            fs::remove_dir_all(play.host(number).join("data")).unwrap();
        }
        let saw = play.with_clients(&dir, urls[0]);
        let _ = play.run(&["recover", "--force-new-cluster", "--yes"]).code(0);
        let around =
            ["clients/hold", "clients/old/stop", "alone/prove", "clients/give-back", "grow[etcd-2]/next/fetch"];
        assert_in_order(&play.steps(), &around);
        assert_eq!(fs::read_to_string(saw).unwrap().lines().count(), 1, "it is alone");
        let _ = play.run(&["health"]).code(0).stdout_contains(&["3 of 3 members up"]);
        for url in urls {
            let own = ["get", "key", "--prefix", "--keys-only", "--consistency=s"];
            let keys = etcdctl(&dir, url, &own);
            assert_eq!(keys.matches("key").count(), 10, "etcd {version}, {url}: {keys}");
        }
    }
}
