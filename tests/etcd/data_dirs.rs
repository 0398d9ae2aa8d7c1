//! The conclusions from a data directory, compared with real members that were killed in the middle.

use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use etcdops::cluster::host::{Become, ClusterConfig, Host, Service, ServiceKind, Shell};
use etcdops::cluster::member::Id;
use etcdops::op::data_dir::{DataDirState, MemberRole};
use etcdops::op::host::HostResponse;
use etcdops::op::{self, NoProgress};
use etcdops::transport::host::Hosts;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

const VERSIONS: [&str; 5] = ["3.3.25", "3.4.23", "3.5.35", "3.6.16", "3.7.3"];

/// The nodes as hosts of this machine.
fn hosts_of(cluster: &Etcds) -> Hosts {
    let host = |index: usize| {
        let node = &cluster.nodes[index];
        Host {
            shell: Shell::Local,
            elevate: Become::None,
            service: Service {
                kind: ServiceKind::Process,
                assumed: false,
                unit: node.name.clone(),
                env_file: None,
                process_dir: Some(node.dir.clone()),
                engine: None,
            },
            data_dir: Some(node.dir.join("data").to_string_lossy().into_owned()),
            ..Host::named(&node.name)
        }
    };
    let config = ClusterConfig {
        endpoints: cluster.urls(),
        hosts: (0..cluster.nodes.len()).map(host).collect(),
        ..etcdops::cluster::inventory::ClusterEntry::empty("c").config
    };
    Hosts::new(Arc::new(config), &etcdops::transport::host::login::Logins::default())
}

async fn read(hosts: &Hosts, name: &str) -> DataDirState {
    let timeout = Duration::from_secs(60);
    match hosts.perform(name, &op::ReadDataDir.into(), None, timeout, &NoProgress).await.unwrap() {
        HostResponse::DataDir(data_dir) => *data_dir,
        other => panic!("{other:?}"),
    }
}

/// Waits until a write goes through.
fn wait_for_quorum(cluster: &Etcds) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !cluster.etcdctl(0, &["put", "first", "1"]).status.success() {
        assert!(Instant::now() < deadline, "{} has no quorum: {}", cluster.version, cluster.log(0));
    }
}

/// As when the power fails while etcd writes its raft snapshot.
fn tear_newest_snapshot(cluster: &Etcds, index: usize) {
    let dir = cluster.nodes[index].dir.join("data/member/snap");
    let files = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    let snapshots = files.filter(|path| path.extension().is_some_and(|end| end == "snap"));
    let file = std::fs::File::options().write(true).open(snapshots.max().unwrap()).unwrap();
    file.set_len(file.metadata().unwrap().len() / 2).unwrap();
}

/// etcd's own member IDs, by name.
fn ids(cluster: &Etcds) -> Vec<(String, Id)> {
    let list = cluster.control(0, &["member", "list", "-w", "simple"]);
    let row = |line: &str| {
        let mut fields = line.split(", ");
        let id = fields.next()?.trim().parse().ok()?;
        Some((fields.nth(1)?.to_owned(), id))
    };
    list.lines().filter_map(row).collect()
}

#[tokio::test]
async fn data_directories_of_killed_members_are_read_on_every_version() {
    for version in VERSIONS {
        let mut cluster = Etcds::start(version, 3, false, &["--snapshot-count=20"]);
        wait_for_quorum(&cluster);
        for number in 0..50 {
            cluster.control(number % 3, &["put", &format!("k{number}"), "v"]);
        }
        let ids = ids(&cluster);
        let hosts = hosts_of(&cluster);
        let live = read(&hosts, "e1").await;
        assert!(live.running && live.is_intact(), "{version}: {live:?}");
        // One falls behind, the others go on.
        cluster.kill(2);
        wait_for_quorum(&cluster);
        for number in 0..10 {
            cluster.control(0, &["put", &format!("later{number}"), "v"]);
        }
        cluster.kill(0);
        cluster.kill(1);
        let mut data_dirs = Vec::new();
        for (name, id) in &ids {
            let data_dir = read(&hosts, name).await;
            assert!(data_dir.is_intact() && !data_dir.running, "{version} {name}: {data_dir:?}");
            assert_eq!(data_dir.member, Some(*id), "{version} {name}");
            assert_eq!(
                (data_dir.role, data_dir.voters.len()),
                (MemberRole::Voter, 3),
                "{version} {name}: {data_dir:?}"
            );
            assert!(
                data_dir.last_index >= data_dir.committed() && data_dir.last_term <= data_dir.term,
                "{version} {name}: {data_dir:?}"
            );
            assert!(!data_dir.v2_data && data_dir.database_intact, "{version} {name}: {data_dir:?}");
            let own = data_dir.own_member().unwrap_or_else(|| panic!("{version} {name}: {data_dir:?}"));
            assert_eq!(own.name, *name, "{version}");
            assert!(data_dir.peer_url().is_some_and(|url| url.starts_with("http://127.0.0.1:")), "{version}: {own:?}");
            assert!(data_dir.consistent_index > 50 && data_dir.revision > 50, "{version} {name}: {data_dir:?}");
            data_dirs.push(data_dir);
        }
        let of = |name: &str| data_dirs[ids.iter().position(|(known, _)| known == name).unwrap()].clone();
        assert!(of("e3").rank() < of("e1").rank() && of("e3").rank() < of("e2").rank(), "{version}");
        assert!(of("e1").uncommitted() <= 1 && of("e1").committed() > 60, "{version}: {:?}", of("e1"));
        assert_eq!(of("e1").cluster, of("e3").cluster);

        tear_newest_snapshot(&cluster, 0);
        let torn = read(&hosts, "e1").await;
        assert!(torn.is_intact() && torn.notes[0].contains("puts aside"), "{version}: {torn:?}");
        assert_eq!(torn.rank(), of("e1").rank(), "{version}");
        (0..2).for_each(|index| cluster.start_again(index));
        wait_for_quorum(&cluster);
    }
}

/// The result of a power cut: pages that were never written, and a log that ends too early.
#[tokio::test]
async fn corrupt_page_and_truncated_wal_are_detected_before_a_start() {
    let mut cluster = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_for_quorum(&cluster);
    for number in 0..200 {
        cluster.control(0, &["put", &format!("/registry/{number}"), &"v".repeat(900)]);
    }
    cluster.kill(0);
    let hosts = hosts_of(&cluster);
    let whole = read(&hosts, "e1").await;
    assert!(whole.is_intact() && whole.database_intact && whole.kubernetes, "{whole:?}");
    assert!(whole.unread_reason.is_none() && whole.revision_after_replay() >= 202, "{whole:?}");

    let member = cluster.nodes[0].dir.join("data/member");
    let log = std::fs::read_dir(member.join("wal")).unwrap().map(|entry| entry.unwrap().path());
    let log = log.filter(|path| path.extension().is_some_and(|end| end == "wal")).max().unwrap();
    let file = std::fs::File::options().write(true).open(&log).unwrap();
    let length = file.metadata().unwrap().len();
    let kept = std::fs::read(&log).unwrap();
    file.set_len(50_000).unwrap();
    let cut = read(&hosts, "e1").await;
    assert!(!cut.is_intact() && cut.database_intact, "{cut:?}");
    assert!(cut.damage[0].contains("the log was cut off"), "{cut:?}");
    file.write_all_at(&kept, 0).unwrap();
    assert_eq!(file.metadata().unwrap().len(), length);
    assert!(read(&hosts, "e1").await.is_intact());

    // The head of every second page is another one's.
    let database = std::fs::File::options().write(true).open(member.join("snap/db")).unwrap();
    for page in (4..40).step_by(2) {
        database.write_all_at(&[0xab; 16], page * 4096).unwrap();
    }
    let damaged = read(&hosts, "e1").await;
    assert!(!damaged.is_intact() && !damaged.database_intact, "{damaged:?}");
    assert!(damaged.damage[0].starts_with("database: page "), "{damaged:?}");
    assert_eq!(damaged.voters, whole.voters, "the log still says who votes");
}

/// The files of a member's directory with this extension, oldest first.
fn list_files(cluster: &Etcds, directory: &str, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(cluster.nodes[0].dir.join("data/member").join(directory)).unwrap();
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut paths: Vec<PathBuf> = paths.filter(|path| path.extension().is_some_and(|end| end == extension)).collect();
    paths.sort();
    paths
}

/// etcd 3.8 writes no `*.snap` files. 3.7 already starts without them, and 3.6 does not.
#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test deletes etcd's files")]
async fn snap_files_are_required_exactly_if_etcd_requires_them() {
    for (version, starts) in [("3.7.5", true), ("3.6.18", false)] {
        let mut cluster = Etcds::start(version, 1, false, &["--snapshot-count=10"]);
        wait_for_quorum(&cluster);
        let learner = cluster.prepare("learner");
        cluster.control(0, &["member", "add", "learner", "--learner", "--peer-urls", &cluster.peer_url(learner)]);

        let mut client = etcd_client::Client::connect([cluster.url(0)], None).await.unwrap();
        while list_files(&cluster, "wal", "wal").len() < 2 {
            client.put("large", vec![b'v'; 1 << 20], None).await.unwrap();
        }
        for number in 0..35 {
            client.put(format!("k{number}"), "v", None).await.unwrap();
        }
        cluster.kill(0);

        // As etcd does once a Raft snapshot covers the segment.
        std::fs::remove_file(&list_files(&cluster, "wal", "wal")[0]).unwrap();
        let complete = read(&hosts_of(&cluster), "e1").await;
        assert!(complete.is_intact(), "{version}: {complete:?}");

        for path in list_files(&cluster, "snap", "snap") {
            std::fs::remove_file(path).unwrap();
        }
        let found = read(&hosts_of(&cluster), "e1").await;
        assert_eq!(found.is_intact(), starts, "{version}: {:?}", found.damage);

        let data = cluster.nodes[0].dir.join("data");
        let verified = Cli::new().run(["backups", "verify", &data.to_string_lossy()]);
        assert_eq!(verified.code == 0, starts, "{version}: {verified:?}");

        cluster.start_again(0);
        if starts {
            assert_eq!(found, complete);
            wait_for_quorum(&cluster);
            assert_eq!(cluster.control(0, &["get", "k34"]), "k34\nv\n");
        } else {
            wait_until("etcd rejects the data", || cluster.log(0).contains("failed to open WAL"));
        }
    }
}
