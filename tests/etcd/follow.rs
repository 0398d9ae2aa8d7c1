//! `backup --follow` on real etcd, and the commands that read its chains.

mod faults;
mod off_site;
mod sequences;
mod undo;

use std::fs;
use std::path::PathBuf;

use etcdops::backup_list::StoredBackup;
use rustix::process::Signal;
use serde_json::Value;

use crate::etcd::history::json;
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::follower::{ARGUMENTS, Follower, list_change_files, wait_until_stored};
use crate::support::keys::key;
use crate::support::wait_until;

struct World {
    etcds: Etcds,
    cli: Cli,
}

impl World {
    fn new(members: usize) -> Self {
        Self::with(Etcds::start(DEFAULT_VERSION, members, false, &[]))
    }

    fn with(etcds: Etcds) -> Self {
        wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
        let world = Self { etcds, cli: Cli::new() };
        world.configure("", "");
        world
    }

    /// `cluster` are further lines of the cluster, and `backups` further keys of `backups`.
    fn configure(&self, cluster: &str, backups: &str) {
        let urls = self.etcds.urls().join(", ");
        let text =
            format!("clusters:\n  c:\n    endpoints: [{urls}]\n{cluster}    backups: {{store: library, {backups}}}\n");
        self.cli.write("etcdops.yaml", &text);
    }

    fn store(&self) -> PathBuf {
        self.cli.work().join("library/c")
    }

    fn dir_of(&self, backup: &StoredBackup) -> PathBuf {
        self.store().join(&backup.manifest.name)
    }

    /// Returns the base whose chain has the write.
    fn put_and_wait(&self, key: &str, value: &str) -> StoredBackup {
        self.etcds.control(0, &["put", key, value]);
        wait_until_stored(&self.store())
    }

    /// Reads a key at the end of a chain.
    #[track_caller]
    fn read(&self, base: &StoredBackup, key: &str) -> String {
        let revision = base.last_revision().to_string();
        self.cli.run(["backups", "get", key, "--from", &base.manifest.name, "--revision", &revision]).code(0).stdout
    }

    fn health(&self) -> Value {
        serde_json::from_str(&self.cli.run(["health", "--no-ssh", "-o", "json"]).stdout).unwrap()
    }

    fn find_problem(&self, code: &str) -> Option<Value> {
        self.health()["problems"].as_array().unwrap().iter().find(|problem| problem["code"] == code).cloned()
    }

    fn count_backups(&self) -> usize {
        json(&self.cli, &["backups", "list"])["backups"].as_array().unwrap().len()
    }

    /// Makes the record look as if the follower had been silent for an hour.
    fn age_record(&self) {
        let path = self.store().join(".follower.json");
        let mut record: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        record["confirmed"] = (etcdops::base::clock::now() - jiff::SignedDuration::from_hours(1)).to_string().into();
        fs::write(path, record.to_string()).unwrap();
    }
}

#[test]
fn a_restarted_follower_continues_its_chain_and_health_reports_its_absence() {
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    let _ = world.cli.run(ARGUMENTS).code(3).stderr_contains(&["another follower is running"]);

    let base = world.put_and_wait("a", "1");
    assert_eq!(world.health()["restorable_until"]["revision"], 3);
    assert_eq!(world.find_problem("follower-behind"), None);

    assert_eq!(follower.stop(Signal::TERM), Some(0));
    world.etcds.control(0, &["put", "missed", "2"]);
    world.age_record();
    let problem = world.find_problem("follower-behind").unwrap();
    assert_eq!(problem["commands"][0]["argv"], serde_json::json!(["etcdops", "backup", "--follow"]));

    let follower = Follower::start(&world.cli);
    let continued = wait_until_stored(&world.store());
    assert_eq!((&continued.manifest.name, world.count_backups()), (&base.manifest.name, 1));
    assert_eq!(world.read(&continued, "missed"), "2");
    assert_eq!(world.find_problem("follower-behind"), None);

    assert_eq!(follower.stop(Signal::INT), Some(0));
    world.age_record();
    assert_eq!(world.find_problem("follower-behind"), None, "the operator has ended it");
}

#[test]
fn changes_are_encrypted_and_merged_without_the_private_key() {
    const SECRET: &str = "the-password-of-the-payments-database";
    let world = World::new(1);
    let follower = Follower::start(&world.cli);
    let plain = world.put_and_wait("a", "1");

    // The follower notices the new inventory by itself.
    world.configure("", &format!("encrypt: {{to: {}}}", key(&world.cli.work().join("key"))));
    wait_until("the base is encrypted", || wait_until_stored(&world.store()).manifest.encrypted.is_some());
    for number in 0..3 {
        world.put_and_wait(&format!("secret-{number}"), SECRET);
    }
    let base = wait_until_stored(&world.store());
    assert!(list_change_files(&world.dir_of(&base)).len() >= 3);
    assert_eq!(follower.stop(Signal::INT), Some(0));

    let [merged] = list_change_files(&world.dir_of(&base)).try_into().unwrap();
    assert!(fs::read(world.dir_of(&base).join(merged)).unwrap().starts_with(b"age-encryption.org/"));
    assert_eq!(list_change_files(&world.dir_of(&plain)).len(), 1, "the plain chain has ended");

    let get = ["backups", "get", "secret-2", "--revision", "6"];
    let _ = world.cli.run(get).code(3).stderr_contains(&["no private key is configured"]);
    let _ = world.cli.run([&get[..], &["--identity", "key"]].concat()).code(0).stdout(SECRET);
    let _ = world.cli.run(["backups", "verify", "--all"]).code(0);
}

#[test]
fn any_new_backup_becomes_the_base_and_verifies_the_previous_chain() {
    let world = World::new(1);
    world.configure("", "keep: {last: 1}");
    let mut follower = Follower::start(&world.cli);
    let first = world.put_and_wait("a", "1");

    let _ = world.cli.run(["backup", "--yes"]).code(0);
    follower.wait_for(&format!("Verified the changes of backup {} up to revision 3", first.manifest.name));
    let second = world.put_and_wait("b", "2");
    assert_ne!(second.manifest.name, first.manifest.name);
    assert_eq!((world.read(&second, "a"), world.read(&second, "b")), ("1".to_owned(), "2".to_owned()));

    let _ = world.cli.run(["backups", "prune", "--yes"]).code(0);
    assert!(!world.dir_of(&first).exists() && world.dir_of(&second).exists());
}

#[test]
fn a_change_of_users_starts_a_new_base_on_every_version() {
    for version in ["3.3.25", "3.4.23", DEFAULT_VERSION, "3.6.16", "3.7.3"] {
        let world = World::with(Etcds::start(version, 1, false, &[]));
        for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
            let _ = world.etcds.etcdctl(0, &["role", "add", "root"]);
            world.etcds.control(0, &line.split(' ').collect::<Vec<_>>());
        }
        let password = world.cli.work().join("password");
        etcdops::base::files::write_private(&password, b"secret").unwrap();
        world.configure("    auth: {user: root, password_file: password}\n", "");
        let as_root = |line: &str| {
            world.etcds.control(0, &format!("--user root:secret {line}").split(' ').collect::<Vec<_>>());
        };

        let mut follower = Follower::start(&world.cli);
        as_root("user add app:secret");
        follower.wait_for("because users or roles have changed");
        wait_until("the base has the new user", || wait_until_stored(&world.store()).manifest.content.users == 2);

        as_root("put later 2");
        assert_eq!(world.read(&wait_until_stored(&world.store()), "later"), "2", "{version}");
        assert_eq!(world.count_backups(), 2, "{version}");
    }
}

#[test]
fn a_follower_that_cannot_start_exits_and_leaves_no_alert() {
    let mut world = World::new(1);
    world.etcds.kill(0);
    let _ = world.cli.run(ARGUMENTS).code(3).stderr_contains(&["connection refused", "etcdops health"]);
    assert!(!world.store().join(".follower.json").exists());
}
