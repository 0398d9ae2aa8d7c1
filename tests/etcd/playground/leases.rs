//! Recoveries revoke the leases of old locks before the first client is served.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use super::binary_dir;
use super::revision_bump::Cluster;
use crate::support::etcd::etcdctl;

const NODE: &str = r#"{"conn_url":"postgres://db/postgres"}"#;
const PAUSED: &str = r#"{"password":"hidden","pause":true}"#;
/// The keys that remain if only the locks are revoked. The others are `leader`, `members/pg1`, `failover` and the mutex.
const UNLOCKED: [&str; 7] = [
    "/app/session",
    "/db/demo/config",
    "/db/demo/initialize",
    "/db/demo/members/pg2",
    "/db/demo/optime/leader",
    "/db/demo/status",
    "/db/demo/sync",
];

/// A playground with the keys of Patroni, a mutex and another leased key.
struct Locked {
    cluster: Cluster,
    version: &'static str,
    /// The flags of etcdops and of etcdctl that log in.
    login: (String, Vec<&'static str>),
}

impl Locked {
    fn up(version: &'static str) -> Self {
        let locked = Self { cluster: Cluster::up(version), version, login: (String::new(), Vec::new()) };
        locked.lock();
        locked
    }

    fn control(&self, member: usize, words: &[&str]) -> String {
        etcdctl(&binary_dir(self.version), &self.cluster.urls[member], &[self.login.1.as_slice(), words].concat())
    }

    #[track_caller]
    fn run(&self, words: &str) -> String {
        self.cluster.run(&format!("{words}{}", self.login.0))
    }

    fn lock(&self) {
        let grant = || self.control(0, &["lease", "grant", "900"]).split(' ').nth(1).unwrap().to_owned();
        let [pg1, pg2, mutex, session] = [grant(), grant(), grant(), grant()];
        let mutex_key = format!("/jobs/lock/{}", mutex.trim_start_matches('0'));
        for (key, value, lease) in [
            ("/db/demo/config", r#"{"password":"hidden"}"#, "0"),
            ("/db/demo/initialize", "77", "0"),
            ("/db/demo/status", r#"{"optime":500}"#, "0"),
            ("/db/demo/sync", r#"{"leader":"pg1","sync_standby":"pg2"}"#, "0"),
            ("/db/demo/failover", r#"{"member":"pg1"}"#, "0"),
            ("/db/demo/leader", "pg1", pg1.as_str()),
            ("/db/demo/members/pg1", NODE, pg1.as_str()),
            ("/db/demo/members/pg2", NODE, pg2.as_str()),
            (mutex_key.as_str(), "hidden", mutex.as_str()),
            ("/app/session", "hidden", session.as_str()),
        ] {
            self.control(0, &["put", "--lease", lease, key, value]);
        }
    }

    fn enable_auth(&mut self) {
        for command in ["user add root:secret", "auth enable"] {
            self.control(0, &["--command-timeout=60s"].into_iter().chain(command.split(' ')).collect::<Vec<_>>());
        }
        let file = self.cluster.play.cli.write("password", "secret");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        let flags = vec!["--user=root:secret", "--dial-timeout=60s", "--command-timeout=60s"];
        self.login = (format!(" --user root --password-file {}", file.display()), flags);
    }

    /// The keys, which all members must agree on.
    #[track_caller]
    fn keys(&self) -> Vec<String> {
        let listed = [0, 1, 2].map(|member| self.control(member, &["get", "--prefix", "/", "--keys-only"]));
        assert!(listed.iter().all(|keys| *keys == listed[0]), "{}: {listed:?}", self.version);
        listed[0].split_whitespace().map(str::to_owned).collect()
    }

    fn value(&self, key: &str) -> String {
        self.control(0, &["get", key, "--print-value-only"]).trim().to_owned()
    }

    /// Runs a recovery, and checks its plan and the keys afterwards.
    #[track_caller]
    fn unlocks(&self, command: &str) {
        let message = self.run(command);
        for name in ["/db/demo/leader (pg1)", "/jobs/lock/", "/app/session"] {
            assert!(message.contains(name) && !message.contains("hidden"), "{name}: {message}");
        }
        assert_eq!(self.keys(), UNLOCKED, "{}: {command}", self.version);
        assert_eq!(self.value("/db/demo/status"), r#"{"optime":4611686018427387904}"#);
        self.run("health --deep");
    }
}

fn versions(usual: &'static str) -> Vec<&'static str> {
    if crate::support::soak() { vec!["3.3.25", "3.4.23", "3.5.16", "3.5.35", "3.6.16", "3.7.3"] } else { vec![usual] }
}

#[test]
fn a_survivor_revokes_locks_with_authentication_enabled() {
    for version in versions("3.6.16") {
        let mut locked = Locked::up(version);
        locked.enable_auth();
        // A killed member may have the last writes only in its WAL.
        locked.cluster.play.kill(1);
        locked.cluster.lose(&[2, 3]);
        locked.unlocks("recover --force-new-cluster etcd-1 --yes");
        assert_eq!(locked.value("/db/demo/optime/leader"), "500");
    }
}

#[test]
fn restore_and_put_back_revoke_locks_all_leases_or_none() {
    for version in versions("3.4.23") {
        let locked = Locked::up(version);
        let all = locked.keys();
        locked.run("backup --yes");
        let list: Value =
            serde_json::from_str(&locked.cluster.play.run(["backups", "list", "-o", "json"].as_slice()).stdout)
                .unwrap();
        let backup = list["backups"][0]["name"].as_str().unwrap();

        locked.control(0, &["put", "/db/demo/status", r#"{"optime":900}"#]);
        let sync = r#"{"leader":"pg2","sync_standby":"pg3"}"#;
        locked.control(0, &["put", "/db/demo/sync", sync]);
        locked.control(0, &["put", "/db/demo/config", r#"{"password":"other","pause":true}"#]);
        // A snapshot makes etcd write its pending changes to the database.
        locked.run("backup --yes");
        locked.unlocks(&format!("recover --from-backup {backup} --bump-revision --yes"));
        assert_eq!(locked.value("/db/demo/optime/leader"), "900", "{version}: the later position is kept");
        assert_eq!(locked.value("/db/demo/config"), PAUSED, "{version}");

        let message = locked.run(&format!("restore-keys --prefix / --from {backup} --leased --no-backup --yes"));
        assert!(
            message.contains("election keys are skipped") && message.contains("never expire: /app/session"),
            "{message}"
        );
        assert_eq!(["/db/demo/leader", "/db/demo/sync"].map(|key| locked.value(key)), ["", sync], "{version}");

        locked.run(&format!("recover --from-backup {backup} --revoke-leases --yes"));
        assert_eq!(
            locked.keys(),
            ["/db/demo/config", "/db/demo/initialize", "/db/demo/optime/leader", "/db/demo/status", "/db/demo/sync"],
            "{version}"
        );

        let message = locked.run(&format!("recover --from-backup {backup} --keep-leases --yes"));
        assert!(message.contains("Old locks are held again"), "{message}");
        assert_eq!(locked.keys(), all, "{version}");

        // The cluster is seen at a later revision than the data that is put back.
        locked.run("stop etcd-1 etcd-2 etcd-3 --accept quorum --yes");
        let data = |number| locked.cluster.play.host(number).join("data");
        for number in 1..=3 {
            copy_directory(&data(number), &data(number).with_extension("saved"));
        }
        locked.run("recover --start --yes");
        locked.control(0, &["put", "later", "1"]);
        locked.run("health");
        locked.cluster.lose(&[1, 2, 3]);
        locked.unlocks("recover --put-back --yes");
        assert_eq!(locked.value("/db/demo/config"), PAUSED, "{version}");
    }
}

fn copy_directory(from: &std::path::Path, to: &std::path::Path) {
    #[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
    let status = std::process::Command::new("cp").args(["-a", "--sparse=always"]).arg(from).arg(to).status();
    assert!(status.unwrap().success());
}
