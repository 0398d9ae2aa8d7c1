//! Backups and replacements on real etcd after one member's database has diverged and a CORRUPT alarm names another member.

use std::fs;
use std::path::PathBuf;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client};
use etcdops::base::files::replace;
use serde_json::Value;

use super::Play;
use crate::support::etcd::{DEFAULT_VERSION, binary_dir, etcdctl};
use crate::support::wait_until;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];
const GOOD: &str = "AAAA-good";
const EVIL: &str = "AAAA-evil";

/// A playground in which key `k` has the value `EVIL` on etcd-1.
struct Diverged {
    play: Play,
    binaries: PathBuf,
}

impl Diverged {
    /// `catch_up`: this version's variable for the number of log entries that are kept after a raft snapshot.
    fn up(version: &str, catch_up: &str) -> Self {
        let mut cluster = Self { play: Play::new(), binaries: binary_dir(version) };
        let path = format!("{}:{}", cluster.binaries.display(), std::env::var("PATH").unwrap_or_default());
        cluster.play.cli.set("PATH", &path);
        let _ = cluster.play.up(version).code(0);
        // With a short log, a new member receives the leader's database instead of replaying the writes.
        for number in 1..=3 {
            let path = cluster.play.host(number).join("env");
            let settings = format!("{}ETCD_SNAPSHOT_COUNT=10\n{catch_up}=5\n", fs::read_to_string(&path).unwrap());
            replace(&path, settings.as_bytes()).unwrap();
        }
        let _ = cluster.play.run(&["restart", "etcd-2", "etcd-3", "--yes"]).code(0);
        let endpoint = cluster.endpoint("etcd-1");
        etcdctl(&cluster.binaries, &endpoint, &["put", "k", GOOD]);
        for number in 0..30 {
            etcdctl(&cluster.binaries, &endpoint, &["put", &format!("key{number}"), "v"]);
        }
        cluster.change_value(1, EVIL);
        cluster.raise_alarm("etcd-2");
        assert_eq!(cluster.values(), [EVIL, GOOD, GOOD]);
        cluster
    }

    /// Overwrites the value of `k` in one member's database file, as a faulty disk would.
    fn change_value(&self, number: usize, value: &str) {
        let host = HOSTS[number - 1];
        let _ = self.play.run(&["stop", host, "--yes"]).code(0);
        let path = self.play.host(number).join("data/member/snap/db");
        let mut bytes = fs::read(&path).unwrap();
        for at in 0..bytes.len() {
            if bytes[at..].starts_with(GOOD.as_bytes()) {
                bytes[at..at + value.len()].copy_from_slice(value.as_bytes());
            }
        }
        replace(&path, &bytes).unwrap();
        let _ = self.play.run(&["start", host, "--yes"]).code(0);
    }

    fn raise_alarm(&self, host: &str) {
        let endpoint = self.endpoint(host);
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let mut client = Client::connect([endpoint], None).await.unwrap();
            let mut options = AlarmOptions::new();
            options.with_member(client.status().await.unwrap().header().unwrap().member_id());
            client.alarm(AlarmAction::Activate, AlarmType::Corrupt, Some(options)).await.unwrap();
        });
    }

    fn json(&self, words: &[&str]) -> Value {
        serde_json::from_str(&self.play.run(&[words, &["-o", "json"]].concat()).stdout).unwrap()
    }

    fn endpoint(&self, host: &str) -> String {
        let health = self.json(&["health"]);
        let member = health["members"].as_array().unwrap().iter().find(|member| member["name"] == host);
        member.unwrap()["endpoint"].as_str().unwrap().to_owned()
    }

    /// The value of `k` in each member's own store.
    fn values(&self) -> [String; 3] {
        let words = ["get", "k", "--consistency=s", "--print-value-only"];
        HOSTS.map(|host| etcdctl(&self.binaries, &self.endpoint(host), &words).trim().to_owned())
    }

    fn make_leader(&self, host: &str) {
        let _ = self.play.run(&["move-leader", host, "--yes"]).code(0);
    }

    /// The name of the newest backup.
    fn newest(&self) -> String {
        self.json(&["backups", "show"])["name"].as_str().unwrap().to_owned()
    }
}

fn the_majority_is_kept(version: &str, catch_up: &str) {
    let cluster = Diverged::up(version, catch_up);
    let play = &cluster.play;
    // As followers, both are candidates for the snapshot.
    cluster.make_leader("etcd-3");
    let _ = play.run(&["backup", "--yes"]).code(0).stdout_contains(&["CORRUPT alarm"]);
    assert_eq!(cluster.json(&["backups", "show"])["agreement"], "majority");
    let _ = play.run(&["backups", "get", "k"]).code(0).stdout(GOOD).stderr("");
    let trusted = cluster.newest();

    let _ = play.run(&["backup", "--offline", "etcd-1", "--yes"]).code(0).stdout_contains(&["is possibly corrupt"]);
    let _ =
        play.run(&["backups", "get", "k"]).code(0).stdout(EVIL).stderr_contains(&["had diverged from the majority"]);
    let _ = play.run(&["backups", "list"]).code(0).stdout_contains(&["POSSIBLY CORRUPT"]);
    let _ = play
        .run(&["restore-keys", "k", "--from", &trusted, "--yes"])
        .code(3)
        .stderr_contains(&["CORRUPT alarm is active"]);

    cluster.make_leader("etcd-1");
    for command in ["replace-member", "remove-member"] {
        let refused = play.run(&[command, "etcd-2", "--yes"]).code(3);
        let _ = refused.stderr_contains(&["cannot remove etcd-2", "Diverged: etcd-1", "replace-member etcd-1"]);
    }
    assert_eq!(cluster.values(), [EVIL, GOOD, GOOD]);

    let _ = play.run(&["replace-member", "etcd-1", "--yes"]).code(0);
    assert_eq!(cluster.values(), [GOOD; 3]);
    let _ = play.run(&["alarms", "disarm", "--yes"]).code(0);
    wait_until("the cluster is healthy", || play.run(&["health", "--deep"]).code == 0);
}

#[test]
fn the_majority_is_kept_on_etcd_3_5() {
    the_majority_is_kept(DEFAULT_VERSION, "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES");
}

#[test]
fn the_majority_is_kept_on_etcd_3_7() {
    the_majority_is_kept("3.7.3", "ETCD_SNAPSHOT_CATCHUP_ENTRIES");
}

#[test]
fn without_a_majority_the_operator_chooses_a_backup_that_is_marked_as_suspect() {
    let cluster = Diverged::up(DEFAULT_VERSION, "ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES");
    let play = &cluster.play;
    cluster.change_value(3, "AAAA-else");
    for host in HOSTS {
        let _ = play
            .run(&["replace-member", host, "--yes"])
            .code(3)
            .stderr_contains(&["it is unknown which data is correct"]);
    }
    let _ = play.run(&["backup", "--yes"]).code(0).stdout_contains(&["is possibly corrupt"]);
    assert_eq!(cluster.json(&["backups", "show"])["agreement"], "unknown");

    let _ = play.run(&["backup", "--offline", "etcd-2", "--yes"]).code(0);
    let restored = play.run(&["recover", "--from-backup", &cluster.newest(), "--yes"]).code(0);
    assert!(format!("{}{}", restored.stdout, restored.stderr).contains("is possibly corrupt"), "{}", restored.stderr);
    assert_eq!(cluster.values(), [GOOD; 3]);
    etcdctl(&cluster.binaries, &cluster.endpoint("etcd-1"), &["put", "after", "1"]);
}
