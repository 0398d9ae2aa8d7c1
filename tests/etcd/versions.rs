//! The versions that etcdops supports only in part: etcd 2, 3.1 and 3.2.

use serde_json::{Value, json};

use crate::support::cli::{Cli, CliOutput};
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::wait_until;

/// A cluster, and an operator whose inventory has its endpoints.
struct Site {
    cli: Cli,
    etcds: Etcds,
}

impl Site {
    fn start(version: &str, secure: bool) -> Self {
        let site = Self { cli: Cli::new(), etcds: Etcds::start(version, 3, secure, &[]) };

        let mut inventory = format!("clusters:\n  old:\n    endpoints: [{}]\n", site.etcds.urls().join(", "));
        if let Some(ca) = &site.etcds.ca {
            let (cert, key) = ca.client();
            let [ca, cert, key] = [&ca.certificate, &cert, &key].map(|path| path.display().to_string());
            inventory.push_str(&format!("    tls: {{ca: {ca}, cert: {cert}, key: {key}}}\n"));
        }
        site.cli.write("etcdops.yaml", &inventory);

        wait_until("the cluster is healthy", || site.run("health --no-ssh").code == 0);
        site
    }

    fn run(&self, line: &str) -> CliOutput {
        self.cli.run(["--config", "etcdops.yaml", "--timeout", "20s"].into_iter().chain(line.split(' ')))
    }

    fn read_json(&self, line: &str) -> Value {
        let ran = self.run(&format!("{line} --no-ssh -o json"));
        serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{ran:?}"))
    }

    /// The output of the cluster's own etcdctl, with the v2 API.
    #[expect(clippy::disallowed_methods, reason = "tests use etcdctl as users do")]
    fn control_v2(&self, arguments: &[&str]) -> String {
        let mut command = std::process::Command::new(binary_dir(&self.etcds.version).join("etcdctl"));
        let output = command.env_clear().args(["-C", &self.etcds.url(0)]).args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }
}

fn list_codes(health: &Value) -> Vec<&str> {
    health["problems"].as_array().unwrap().iter().map(|problem| problem["code"].as_str().unwrap()).collect()
}

#[test]
fn health_and_members_describe_etcd_2_through_an_outage() {
    for version in ["2.0.5", "2.3.8"] {
        let mut site = Site::start(version, false);
        site.control_v2(&["set", "/health", "kept"]);

        let health = site.read_json("health --try-write --deep");
        assert_eq!(list_codes(&health), ["version-limited"], "{health:#}");
        assert_eq!((&health["verdict"], &health["writes"]["accepted"]), (&json!("healthy"), &json!(true)));
        assert_eq!(site.control_v2(&["get", "/health"]), "kept\n");

        let listed = site.control_v2(&["member", "list"]);
        let members = site.read_json("members")["members"].as_array().unwrap().clone();
        assert_eq!(members.len(), 3);
        for member in &members {
            let line = format!("{}: name={}", member["id"].as_str().unwrap(), member["name"].as_str().unwrap());
            assert!(listed.contains(&line), "{line} is not in {listed}");
            assert_eq!(member["version"], version);
            assert!(member["db_size"].is_null() && member["revision"].is_null(), "{member:#}");
        }

        // The leader survives, and keeps calling itself the leader.
        let followers: Vec<usize> = (0..3).filter(|index| members[*index]["role"] == "follower").collect();
        assert_eq!(followers.len(), 2, "{members:#?}");
        for (follower, verdict) in followers.into_iter().zip(["degraded", "no-quorum"]) {
            site.etcds.kill(follower);
            let health = site.read_json("health");
            assert_eq!(health["verdict"], verdict, "{version}: {health:#}");
            let text = health["problems"].to_string();
            assert!(
                ["start", "recover", "replace-member"].iter().all(|name| !text.contains(&format!("yaml {name}"))),
                "{text}"
            );
        }
    }
}

/// Parallel gRPC calls fail in different ways, depending on which one etcd 2 rejects first.
#[test]
fn etcd_2_is_recognized_every_time_over_tls() {
    let site = Site::start("2.3.8", true);
    for _ in 0..25 {
        let health = site.read_json("health");
        assert_eq!(health["quorum"]["healthy"], 3, "{health:#}");
        assert!(site.run("alarms").stderr.contains("has etcd 2"));
    }
}

#[test]
fn other_commands_refuse_etcd_2_and_name_the_upgrade_path() {
    let site = Site::start("2.0.5", false);
    let members = site.control_v2(&["member", "list"]);

    for line in ["backup --yes", "alarms", "alarms disarm --yes", "diagnose", "top", "history", "move-leader --yes"] {
        let _ = site.run(line).code(3).stderr_contains(&[
            "has etcd 2",
            "2.1, 2.2, 2.3, 3.0 and 3.1",
            "nothing was changed",
        ]);
    }
    assert_eq!(site.control_v2(&["member", "list"]), members);
}

#[test]
fn a_cluster_of_etcd_2_does_not_stop_the_backups_of_a_fleet() {
    let site = Site::start("2.3.8", false);
    let new = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd 3 serves", || new.etcdctl(0, &["put", "key", "value"]).status.success());
    let (old, new) = (site.etcds.url(0), new.url(0));
    site.cli
        .write("etcdops.yaml", &format!("clusters:\n  old: {{endpoints: [{old}]}}\n  new: {{endpoints: [{new}]}}\n"));

    let _ = site.run("backup --all --yes").code(3).stderr_contains(&["has etcd 2", "1 of 2 clusters: old"]);
    let listed: Value = serde_json::from_str(&site.run("--cluster new backups list -o json").stdout).unwrap();
    assert_eq!(listed["backups"][0]["keys"], 1, "{listed:#}");
}

#[test]
fn a_test_write_on_3_1_and_3_2_passes_through_raft_and_changes_no_key() {
    for version in ["3.1.16", "3.2.21"] {
        let site = Site::start(version, false);
        site.etcds.control(0, &["put", "health", "kept"]);
        let highest = |health: &Value, key: &str| {
            health["members"].as_array().unwrap().iter().filter_map(|member| member[key].as_u64()).max().unwrap()
        };
        let before = site.read_json("health");

        let health = site.read_json("health --try-write --deep");
        assert_eq!(list_codes(&health), ["version-limited"], "{health:#}");
        assert_eq!(health["writes"]["accepted"], true, "{health:#}");

        let after = site.read_json("health");
        assert!(highest(&after, "raft_index") >= highest(&before, "raft_index") + 3, "{after:#}");
        assert_eq!(highest(&after, "revision"), highest(&before, "revision"));
        assert_eq!(site.etcds.control(0, &["get", "health"]), "health\nkept\n");

        let _ = site.run("move-leader --yes").code(3).stderr_contains(&["cannot transfer"]);
    }
}
