//! Restores from the changes that `backup --follow` has stored.

use etcdops::backup_list::StoredBackup;
use etcdops::base::clock;

use super::*;
use crate::support::follower::{Follower, list_change_files, wait_until_stored};

struct Followed {
    play: Play,
    version: &'static str,
    endpoint: String,
}

impl Followed {
    /// `backups` are further keys of `backups`.
    fn new(version: &'static str, backups: impl FnOnce(&Play) -> String) -> Self {
        let play = Play::with_version(version);
        play.0.write("etcdops.yaml", &play.inventory_with(&format!("store: library, {}", backups(&play))));
        let endpoint = play.json(&["health"])["members"][0]["endpoint"].as_str().unwrap().to_owned();
        Self { play, version, endpoint }
    }

    fn control(&self, line: &str) -> String {
        etcdctl(&binary_dir(self.version), &self.endpoint, &line.split(' ').collect::<Vec<_>>())
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.control(&format!("{line} -w json"))).unwrap()
    }

    /// All keys with their values, revisions, versions and leases.
    fn state(&self) -> Value {
        self.json("get --from-key \u{1}")["kvs"].clone()
    }

    fn store(&self) -> PathBuf {
        self.play.0.work().join("library/playground")
    }

    fn put_and_wait(&self, key: &str) -> StoredBackup {
        self.control(&format!("put {key} v"));
        wait_until_stored(&self.store())
    }

    fn lose_all_data(&self) {
        self.play.crash();
        for host in MEMBERS {
            fs::remove_dir_all(self.play.dir(host).join("data")).unwrap();
        }
    }

    /// The revision and the hash, after a compaction that leaves no difference in history.
    fn compact_and_hash(&self) -> (Value, Value) {
        let revision = self.json("get x")["header"]["revision"].clone();
        self.control(&format!("compact --physical {revision}"));
        (revision, self.json("endpoint hashkv")[0]["HashKV"]["hash"].clone())
    }
}

fn words(output: &CliOutput) -> String {
    format!("{} {}", output.stdout, output.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn a_total_loss_ends_with_the_same_revision_hash_and_leases_on_every_version() {
    for version in ["3.3.25", "3.4.23", DEFAULT_VERSION, "3.6.16", "3.7.3"] {
        let cluster = Followed::new(version, |_| String::new());
        cluster.control("put /before 1");
        let _follower = Follower::start(&cluster.play.0);

        let lease = cluster.control("lease grant 777").split(' ').nth(1).unwrap().to_owned();
        let large = "x".repeat(50_000);
        for line in [&format!("put /leased v --lease {lease}"), "put /gone/a 1", "put /gone/b 1", "del --prefix /gone/"]
        {
            cluster.control(line);
        }
        for _ in 0..5 {
            cluster.control(&format!("put /large {large}"));
        }
        cluster.control("put /last 1");
        cluster.put_and_wait("/last");
        let (state, hash) = (cluster.state(), cluster.compact_and_hash());

        cluster.lose_all_data();
        let restored = cluster.play.run(&["recover", "--from-backup", "--no-bump-revision", "--yes"]).code(0);
        assert!(words(&restored).contains("after the last stored write at"), "{restored:?}");

        assert_eq!(cluster.state(), state, "{version}");
        assert_eq!(cluster.compact_and_hash(), hash, "{version}");
        assert!(cluster.control(&format!("lease timetolive {lease}")).contains("TTL(777s)"), "{version}");

        // The follower moves on to the restored cluster.
        assert_eq!(cluster.put_and_wait("/after").last_revision(), hash.0.as_u64().unwrap() + 1);
    }
}

#[test]
fn the_chain_is_ranked_against_the_disks() {
    let cluster = Followed::new(DEFAULT_VERSION, |_| String::new());
    let play = &cluster.play;
    let _follower = Follower::start(&play.0);
    cluster.put_and_wait("/early");
    play.kill("etcd-3");
    wait_until("the others serve", || play.run(&["health"]).code == 10);
    let base = cluster.put_and_wait("/late");
    let state = cluster.state();
    let name = format!("{}-rev-{}", base.manifest.name, base.last_revision());

    play.crash();
    assert!(words(&play.run(&["recover", "--plan"])).contains("recover --start"), "intact disks lose nothing");

    // The only remaining disk lacks the last write.
    for host in ["etcd-1", "etcd-2"] {
        fs::remove_dir_all(play.dir(host).join("data")).unwrap();
    }
    let planned = play.run(&["recover", "--full", "--plan"]).code(0);
    assert!(words(&planned).contains(&name), "{planned:?}");
    assert_eq!(play.backups().len(), 1, "a plan stores nothing");

    let _ = play.run(&["recover", "--full", "--yes"]).code(0);
    assert_eq!(cluster.state(), state);
}

#[test]
fn a_running_cluster_goes_back_to_a_time_or_to_a_named_backup() {
    let cluster = Followed::new(DEFAULT_VERSION, |_| String::new());
    let play = &cluster.play;
    let _follower = Follower::start(&play.0);
    let base = cluster.put_and_wait("/kept");
    let (state, before) = (cluster.state(), clock::now().to_string());
    cluster.control("del /kept");
    cluster.put_and_wait("/garbage");

    let named = play.run(&["recover", "--from-backup", &base.manifest.name, "--plan"]).code(0);
    assert!(words(&named).contains("stored after this backup are left out"), "{named:?}");

    let restore = ["recover", "--from-backup", "--at", &before];
    let planned = words(&play.run(&[&restore[..], &["--plan"]].concat()).code(0));
    assert!(
        planned.contains("UTC, the cluster was at revision 2") && planned.contains("after revision 2"),
        "{planned}"
    );

    let _ = play.run(&[&restore[..], &["--yes"]].concat()).code(0);
    assert_eq!(cluster.state(), state);
}

/// The members start again with the same cluster ID, and the follower takes a base of the empty cluster at once.
#[test]
fn the_base_of_a_wiped_cluster_does_not_replace_the_chain() {
    let cluster = Followed::new(DEFAULT_VERSION, |_| "keep: {last: 1}".to_owned());
    let play = &cluster.play;
    let mut follower = Follower::start(&play.0);
    cluster.put_and_wait("/a");
    let record = play.0.dir("state").join("etcdops/clusters/playground.json");
    wait_until("the follower has recorded the cluster's revision", || {
        serde_json::from_slice::<Value>(&fs::read(&record).unwrap()).unwrap()["revision"] == 2
    });
    cluster.put_and_wait("/b");
    let state = cluster.state();

    cluster.lose_all_data();
    let _ = play.run(&["playground", "up"]).code(0);
    follower.wait_for("the revision fell from 3 to 1");
    assert_eq!(wait_until_stored(&cluster.store()).last_revision(), 1);

    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert_eq!(cluster.state(), state);
}

#[test]
fn a_corrupt_file_ends_the_chain_and_the_loss_line_says_so() {
    let cluster = Followed::new(DEFAULT_VERSION, |_| String::new());
    let follower = Follower::start(&cluster.play.0);
    cluster.put_and_wait("/a");
    let state = cluster.state();
    cluster.put_and_wait("/b");
    let base = cluster.put_and_wait("/c");
    drop(follower);
    cluster.lose_all_data();

    let dir = cluster.store().join(&base.manifest.name);
    let [_, second, _] = list_change_files(&dir).try_into().unwrap();
    fs::write(dir.join(second), "garbage").unwrap();

    let restored = cluster.play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert!(words(&restored).contains("because the change file with revision 3 is corrupt"), "{restored:?}");
    assert_eq!(cluster.state(), state);
}

#[test]
fn the_bucket_alone_restores_the_last_write_or_a_time() {
    let storage = Storage::start();
    let cluster = Followed::new(DEFAULT_VERSION, |play| play.copies_in(&storage));
    let play = &cluster.play;
    let mut follower = Follower::start(&play.0);
    follower.wait_for("Backed up");
    cluster.put_and_wait("/a");
    let (earlier, time) = (cluster.state(), clock::now().to_string());
    cluster.put_and_wait("/b");
    let latest = cluster.state();
    assert_eq!(follower.stop(Signal::TERM), Some(0));

    cluster.lose_all_data();
    fs::remove_dir_all(cluster.store()).unwrap();
    assert!(words(&play.run(&["recover", "--from-backup", "--plan"]).code(0)).contains("after the last stored write"));
    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(0);
    assert_eq!(cluster.state(), latest);

    fs::remove_dir_all(cluster.store()).unwrap();
    let _ = play.run(&["recover", "--from-backup", "--at", &time, "--yes"]).code(0);
    assert_eq!(cluster.state(), earlier);
}
