//! Recoveries raise the revision of data with keys under `/registry/`, on every version of etcd.

use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::{Play, binary_dir};
use crate::support::etcd::etcdctl;
use crate::support::wait_until;

const BILLION: u64 = 1_000_000_000;

/// A playground of three members, and its etcdctl.
pub(super) struct Cluster {
    pub(super) play: Play,
    tools: PathBuf,
    pub(super) urls: Vec<String>,
}

impl Cluster {
    pub(super) fn up(version: &str) -> Self {
        let play = Play::new();
        let _ = play.up(version).code(0);
        let status = play.status();
        let urls = (0..3).map(|host| status["hosts"][host]["endpoint"].as_str().unwrap().to_owned()).collect();
        Self { play, tools: binary_dir(version), urls }
    }

    /// Runs a command that must succeed, and returns all its output on one line.
    #[track_caller]
    pub(super) fn run(&self, words: &str) -> String {
        let ran = self.play.run(&words.split(' ').collect::<Vec<_>>()).code(0);
        format!("{} {}", ran.stderr, ran.stdout).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn put(&self, name: &str) {
        let _ = etcdctl(&self.tools, &self.urls[1], &["put", &format!("/registry/{name}"), "value"]);
    }

    fn database(&self, number: usize) -> PathBuf {
        self.play.host(number).join("data/member/snap/db")
    }

    pub(super) fn lose(&self, numbers: &[usize]) {
        for number in numbers {
            self.play.kill(*number);
            fs::remove_dir_all(self.play.host(*number).join("data")).unwrap();
        }
    }

    /// Checks that every member has these keys at the same revision, which it returns.
    #[track_caller]
    fn has(&self, names: &[&str]) -> u64 {
        let wanted: Vec<String> = names.iter().map(|name| format!("/registry/{name}")).collect();
        let revision = |url: &String| {
            let keys = etcdctl(&self.tools, url, &["get", "--prefix", "/registry/", "--keys-only"]);
            assert_eq!(keys.split_whitespace().collect::<Vec<_>>(), wanted, "{url}");
            let read: Value = serde_json::from_str(&etcdctl(&self.tools, url, &["get", "x", "-w", "json"])).unwrap();
            read["header"]["revision"].as_u64().unwrap()
        };
        let revisions: Vec<u64> = self.urls.iter().map(revision).collect();
        assert_eq!(revisions, [revisions[0]; 3]);
        wait_until("the cluster is healthy", || self.play.run(&["health"]).code == 0);
        revisions[0]
    }

    /// Takes a backup with the manifest of an older version, which does not say what the keys are.
    pub(super) fn back_up_without_summary(&self) -> String {
        self.run("backup --yes");
        let list: Value = serde_json::from_str(&self.play.run(&["backups", "list", "-o", "json"]).stdout).unwrap();
        let name = list["backups"][0]["name"].as_str().unwrap();
        let path = self.play.cli.dir("state").join("etcdops/backups/playground").join(name).join("manifest.json");
        let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        assert_eq!(manifest.as_object_mut().unwrap().remove("clients").unwrap()["kubernetes"], true);
        etcdops::base::files::replace(&path, manifest.to_string().as_bytes()).unwrap();
        name.to_owned()
    }
}

fn versions(usual: &'static str) -> Vec<&'static str> {
    let all = vec!["3.3.25", "3.4.23", "3.5.16", "3.5.35", "3.6.16", "3.7.3"];
    if crate::support::soak() { all } else { vec![usual] }
}

#[test]
fn a_survivor_that_is_behind_is_raised_before_it_starts() {
    for version in versions("3.4.23") {
        let cluster = Cluster::up(version);
        cluster.put("kept");
        cluster.run("stop etcd-1 --yes");
        cluster.put("lost");
        cluster.lose(&[2, 3]);
        let message = cluster.run("recover --force-new-cluster etcd-1 --yes");
        assert!(message.contains("The revision is raised") && !message.contains("Restart clients"), "{message}");
        assert!(cluster.has(&["kept"]) > BILLION, "{version}");
    }
}

/// The database is older than the WAL, as after a power failure.
#[test]
fn a_survivor_applies_its_wal_before_it_is_raised() {
    for version in versions("3.6.16") {
        let cluster = Cluster::up(version);
        cluster.put("early");
        cluster.run("stop etcd-1 --yes");
        let old = fs::read(cluster.database(1)).unwrap();
        cluster.run("start etcd-1 --yes");
        cluster.put("late");
        let _ = etcdctl(&cluster.tools, &cluster.urls[0], &["get", "x"]);
        cluster.run("stop etcd-1 --yes");
        fs::write(cluster.database(1), old).unwrap();
        cluster.lose(&[2, 3]);
        cluster.run("recover --force-new-cluster etcd-1 --yes");
        assert!(cluster.has(&["early", "late"]) > BILLION, "{version}");
        let read = etcdctl(&cluster.tools, &cluster.urls[0], &["get", "/registry/late", "-w", "json"]);
        let read: Value = serde_json::from_str(&read).unwrap();
        assert_eq!(read["kvs"][0]["mod_revision"], 3, "{version}: the write keeps its revision");
    }
}

#[test]
fn restores_and_old_data_pass_every_revision_that_clients_have_seen() {
    for version in versions("3.5.35") {
        let cluster = Cluster::up(version);
        cluster.put("a");
        let backup = cluster.back_up_without_summary();
        cluster.put("b");
        cluster.run(&format!("recover --from-backup {backup} --no-bump-revision --yes"));
        assert!(cluster.has(&["a"]) < BILLION, "{version}");

        cluster.put("c");
        cluster.run(&format!("recover --from-backup {backup} --yes"));
        let restored = cluster.has(&["a"]);
        assert!(restored > BILLION, "{version}");

        cluster.lose(&[1, 2, 3]);
        let menu: Value = serde_json::from_str(&cluster.play.run(&["recover", "-o", "json"]).stdout).unwrap();
        let choice = menu["choices"].as_array().unwrap().iter().find(|choice| choice["way"] == "put-back");
        let command = choice.unwrap_or_else(|| panic!("{menu:#}"))["command"].as_str().unwrap();
        cluster.run(&format!("{} --yes", command.strip_prefix("etcdops ").unwrap()));
        assert!(cluster.has(&["a", "c"]) > restored, "{version}");
    }
}
