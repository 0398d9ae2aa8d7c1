//! Data directories that etcdops builds, compared with those of `etcdutl snapshot restore` (etcdctl on 3.3 and 3.4).

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use etcd_client::{Client, ConnectOptions, PutOptions, Txn, TxnOp};
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::host::{Become, ClusterConfig, Host, ServiceKind, Shell};
use etcdops::cluster::inventory::ClusterEntry;
use etcdops::cluster::version::Version;
use etcdops::etcd_files::keys::write_logical_copy;
use etcdops::etcd_files::source::FileSource;
use etcdops::op::host::restore::Build;
use etcdops::op::{HostOp, NoProgress, Restore};
use etcdops::procedures::backup::store::with_archive;
use etcdops::transport::host::Hosts;
use tokio::runtime::Runtime;

use crate::etcd::backups_boot::serving;
use crate::etcd::salvage::{Keys, keys};
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::wait_until;

const BUMP: u64 = 1_000_000_000;

/// What a client can see of a member.
#[derive(Debug, PartialEq)]
struct State {
    cluster_id: u64,
    member_id: u64,
    revision: u64,
    hash: u32,
    members: Vec<(u64, Vec<String>)>,
    users: Vec<String>,
    leases: Vec<i64>,
}

/// Waits until the member serves. On a busy machine, an election can interrupt any request.
fn state(etcds: &Etcds, index: usize) -> State {
    let (runtime, mut found) = (Runtime::new().unwrap(), None);
    wait_until("the member serves", || {
        found = runtime.block_on(read_state(&etcds.url(index))).ok();
        found.is_some()
    });
    found.unwrap()
}

async fn read_state(url: &str) -> Result<State, etcd_client::Error> {
    let options = ConnectOptions::new().with_timeout(Duration::from_secs(10));
    let mut client = Client::connect([url], Some(options)).await?;
    client.get("first", None).await?;
    let hashed = client.hash_kv(0).await?;
    let header = hashed.header().unwrap();
    let listed = client.member_list().await?;
    Ok(State {
        cluster_id: header.cluster_id(),
        member_id: header.member_id(),
        revision: header.revision().unsigned_abs(),
        hash: hashed.hash(),
        members: listed.members().iter().map(|member| (member.id(), member.peer_urls().to_vec())).collect(),
        users: client.user_list().await?.users().to_vec(),
        leases: client.leases().await?.leases().iter().map(etcd_client::LeaseStatus::id).collect(),
    })
}

/// Repeats a change until it succeeds, or until an attempt that timed out has taken effect.
fn change(etcds: &Etcds, words: &[&str]) {
    wait_until(&words.join(" "), || {
        let ended = etcds.etcdctl(0, words);
        ended.status.success() || String::from_utf8_lossy(&ended.stderr).contains("already exist")
    });
}

/// A stopped member and its snapshot, which has a tree of three levels, history, a compaction, a lease and a user.
fn backed_up(version: &str) -> (Etcds, PathBuf, Keys) {
    let mut etcds = serving(version, &["--strict-reconfig-check=false"]);
    Runtime::new().unwrap().block_on(async {
        let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
        for round in 0..5_usize {
            let puts = (0..100)
                .map(|number| TxnOp::put(format!("key/{}", round * 70 + number), "v".repeat(1500 + round), None));
            client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
        }
        let lease = client.lease_grant(3600, None).await.unwrap().id();
        client.put("leased", "1", Some(PutOptions::new().with_lease(lease))).await.unwrap();
        client.compact(4, None).await.unwrap();
        client.delete("key/0", None).await.unwrap();
    });
    change(&etcds, &["user", "add", "operator:password"]);
    let (known, saved) = (keys(&etcds.url(0)), etcds.path("saved.db"));
    etcds.control(0, &["snapshot", "save", saved.to_str().unwrap()]);
    etcds.kill(0);
    (etcds, saved, known)
}

#[derive(Clone, Copy, PartialEq)]
enum By {
    Tool,
    Etcdops,
}

/// Restores all members with the script that runs on hosts, and starts them. The second member's WAL is built in a separate directory.
fn restore(etcds: &mut Etcds, file: &Path, by: By, bump: u64) {
    let scratch = tempfile::tempdir_in(etcds.root.path()).unwrap();
    let mut host = Host { shell: Shell::Local, elevate: Become::None, ..Host::named("h") };
    host.service.kind = ServiceKind::Process;
    host.service.process_dir = Some(scratch.path().to_owned());
    let cluster = Arc::new(ClusterConfig { hosts: vec![host], ..ClusterEntry::empty("c").config });
    let tools = ["etcdutl", "etcdctl"].map(|name| binary_dir(&etcds.version).join(name));
    let text = |path: &Path| path.to_str().unwrap().to_owned();
    for index in 0..etcds.nodes.len() {
        etcds.kill(index);
        let (data, wal) = (etcds.nodes[index].dir.join("data"), scratch.path().join("wal"));
        if data.exists() {
            fs::remove_dir_all(&data).unwrap();
        }
        let wanted = Restore {
            tool: text(tools.iter().find(|tool| tool.exists()).unwrap()),
            file: text(file),
            sha256: sha256_hex(&fs::read(file).unwrap()),
            into: text(&data),
            wal_into: (index == 1).then(|| text(&wal)),
            data_dir: String::new(),
            user: None,
            name: etcds.nodes[index].name.clone(),
            initial_cluster: etcds.initial_cluster(),
            peer_urls: etcds.peer_url(index),
            token: "etcdops-test".to_owned(),
            bump,
            pack: false,
            archive_subdir: None,
            build: (by == By::Etcdops).then(|| Box::new(Build { backup: String::new(), archive: Vec::new() })),
        };
        let op = HostOp::Restore(with_archive(&wanted, file).unwrap());
        Runtime::new().unwrap().block_on(async {
            let hosts = Hosts::new(cluster.clone(), &etcdops::transport::host::login::Logins::default());
            hosts.perform("h", &op, None, Duration::from_secs(120), &NoProgress).await.unwrap();
        });
        if index == 1 {
            assert!(!data.join("member/wal").exists());
            fs::rename(&wal, data.join("member/wal")).unwrap();
        }
    }
    for index in 0..etcds.nodes.len() {
        etcds.start_again(index);
    }
}

/// The names and modes of the files that a restore creates.
fn files(etcds: &Etcds) -> Vec<(&'static str, u32)> {
    let member = etcds.nodes[1].dir.join("data/member");
    assert_eq!(fs::read_dir(member.join("snap")).unwrap().count(), 2);
    let names = ["", "snap", "snap/db", "wal", "wal/0000000000000000-0000000000000000.wal"];
    names.map(|name| (name, fs::metadata(member.join(name)).unwrap().mode())).to_vec()
}

fn compare(version: &str) {
    let (mut etcds, file, known) = backed_up(version);
    etcds.prepare("e2");
    let mut restored = |by, bump| {
        restore(&mut etcds, &file, by, bump);
        let states = [state(&etcds, 0), state(&etcds, 1)];
        assert!(keys(&etcds.url(1)) == known, "{version}");
        (states, files(&etcds))
    };
    let plain = restored(By::Tool, 0);
    assert_eq!(restored(By::Etcdops, 0), plain, "{version}");
    let [plain, _] = plain.0;
    assert_eq!((plain.members.len(), plain.users.len(), plain.leases.len()), (2, 1, 1), "{version}");

    let by_tool = version.parse::<Version>().unwrap().restore_can_bump().then(|| restored(By::Tool, BUMP));
    let raised = restored(By::Etcdops, BUMP);
    assert!(by_tool.as_ref().is_none_or(|by_tool| *by_tool == raised), "{version}: {by_tool:?}, {raised:?}");
    let [raised, _] = raised.0;
    let old = etcds.etcdctl(0, &["get", "first", "--rev", &plain.revision.to_string()]);
    assert!(String::from_utf8_lossy(&old.stderr).contains("has been compacted"), "{version}: {old:?}");
    assert_eq!(raised, State { revision: plain.revision + BUMP, hash: raised.hash, ..plain }, "{version}");

    change(&etcds, &["put", "later", "1"]);
    for index in 0..2 {
        etcds.kill(index);
        etcds.start_again(index);
    }
    let restarted = state(&etcds, 0);
    assert!(restarted.revision > raised.revision, "{version}");
    assert_eq!(restarted.members, raised.members, "{version}");

    let added = etcds.prepare("e3");
    change(&etcds, &["member", "add", "e3", "--peer-urls", &etcds.peer_url(added)]);
    etcds.start_again(added);
    let joined = state(&etcds, added);
    assert_eq!(joined.members.len(), 3, "{version}");
    assert_eq!(
        joined,
        State { member_id: joined.member_id, members: joined.members.clone(), ..restarted },
        "{version}"
    );
}

#[test]
fn every_version_serves_the_same_as_after_a_restore_with_its_own_tool() {
    let installed = fs::read_dir(binary_dir(DEFAULT_VERSION).parent().unwrap()).unwrap();
    let names = installed.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let versions: Vec<String> = names.filter(|name| name.parse::<Version>().is_ok()).collect();
    assert!(versions.len() >= 5, "{versions:?}");
    // Most of the time is spent waiting for elections.
    std::thread::scope(|scope| {
        for some in versions.chunks(3) {
            scope.spawn(move || {
                for version in some {
                    compare(version);
                }
            });
        }
    });
}

/// A logical backup, like the data of etcd 3.3, has no term and no `confState`.
#[test]
fn data_of_other_versions_and_logical_backups_start_and_can_be_raised_twice() {
    for (from, is_logical, on) in [("3.3.25", false, "3.7.3"), ("3.7.3", true, "3.3.25"), ("3.7.3", true, "3.6.16")] {
        let (mut etcds, mut file, known) = backed_up(from);
        if is_logical {
            let source = FileSource::new(File::open(&file).unwrap()).unwrap();
            file = etcds.path("logical.db");
            write_logical_copy(&source, File::create_new(&file).unwrap()).unwrap();
        }
        on.clone_into(&mut etcds.version);
        for round in 1..=2 {
            restore(&mut etcds, &file, By::Etcdops, BUMP);
            let found = state(&etcds, 0);
            assert_eq!(
                (found.revision / BUMP, found.members.len(), found.leases.len()),
                (round, 1, 1),
                "{from} on {on}"
            );
            assert!(keys(&etcds.url(0)) == known, "{from} on {on}");
            file = etcds.path(&format!("{round}.db"));
            etcds.control(0, &["snapshot", "save", file.to_str().unwrap()]);
        }
    }
}
