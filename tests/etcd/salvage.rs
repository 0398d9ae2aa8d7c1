//! Damaged data of real etcd: every key that can be read comes back with its value, in a backup that real etcd restores and serves.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use etcd_client::{Client, Compare, CompareOp, GetOptions, Txn, TxnOp};
use serde_json::Value;

use crate::etcd::backups_boot::{cli_with, manifest, serving};
use crate::etcd::questions::World as Playground;
use crate::support::cli::Cli;
use crate::support::etcd::{Etcds, binary_dir};
use crate::support::lab::Lab;
use crate::support::wait_until;

const PAGE: usize = 4096;

/// Values with the revisions of their last change.
pub type Keys = BTreeMap<Vec<u8>, (Vec<u8>, u64)>;

/// Values from a few bytes to many pages; some are changed and some deleted, before a compaction and after it.
async fn fill(url: &str) {
    let mut client = Client::connect([url], None).await.unwrap();
    let text = |number: usize, version: usize| {
        let line = format!("line {number} of version {version}\n");
        line.repeat([1, 3, 20, 200][number % 4])
    };
    for number in 0..900 {
        let key = format!("/registry/things/{number:04}");
        client.put(key, text(number, 1), None).await.unwrap();
    }
    client.put("large", text(3, 1).repeat(60), None).await.unwrap();
    for number in (0..900).step_by(9) {
        let key = format!("/registry/things/{number:04}");
        client.put(key.clone(), text(number, 2), None).await.unwrap();
        if number % 2 == 0 {
            client.delete(key, None).await.unwrap();
        }
    }
    client.compact(950, None).await.unwrap();
    for number in 0..50 {
        client.put(format!("late/{number}"), text(number, 1), None).await.unwrap();
    }
}

pub fn keys(url: &str) -> Keys {
    let read = async {
        let mut client = Client::connect([url], None).await.unwrap();
        let all = client.get("", Some(GetOptions::new().with_all_keys())).await.unwrap();
        let stored = all.kvs().iter().map(|stored| {
            let revision = u64::try_from(stored.mod_revision()).unwrap();
            (stored.key().to_vec(), (stored.value().to_vec(), revision))
        });
        stored.collect()
    };
    tokio::runtime::Runtime::new().unwrap().block_on(read)
}

/// A stopped member with this content.
fn stopped(version: &str) -> (Etcds, Keys) {
    let mut etcds = serving(version, &[]);
    let url = etcds.url(0);
    tokio::runtime::Runtime::new().unwrap().block_on(fill(&url));
    let known = keys(&url);
    // It makes etcd write everything to its database.
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &saved]);
    etcds.kill(0);
    (etcds, known)
}

/// Overwrites every page with this number modulo `stride`.
pub fn damage(database: &Path, stride: usize, rest: usize) -> usize {
    let file = OpenOptions::new().write(true).open(database).unwrap();
    let pages = usize::try_from(file.metadata().unwrap().len()).unwrap() / PAGE;
    let hit: Vec<usize> = (2..pages).filter(|page| page % stride == rest).collect();
    for page in &hit {
        let byte = if page % 2 == 0 { 0 } else { 0xff };
        file.write_all_at(&[byte; PAGE], (page * PAGE) as u64).unwrap();
    }
    hit.len()
}

pub fn salvaged(cli: &Cli, path: &Path, name: &str) -> Value {
    let ended = cli.run(["backups", "salvage", &path.to_string_lossy(), "--name", name]).code(0);
    let message: Vec<&str> = ended.stderr.split_whitespace().collect();
    assert!(message.join(" ").contains("it was salvaged from damaged data"), "{message:?}");
    serde_json::from_str(&manifest(cli, name)).unwrap()
}

/// Replaces the data of the stopped member with the snapshot, and starts it.
#[expect(clippy::disallowed_methods, reason = "tests use etcd's tools as users do")]
pub fn start_from(etcds: &mut Etcds, version: &str, file: &Path) {
    let data = etcds.nodes[0].dir.join("data");
    fs::remove_dir_all(&data).unwrap();
    let dir = binary_dir(version);
    let tool = if dir.join("etcdutl").exists() { "etcdutl" } else { "etcdctl" };
    let output = Command::new(dir.join(tool))
        .env("ETCDCTL_API", "3")
        .args(["snapshot", "restore", "--name", "e1", "--data-dir"])
        .arg(&data)
        .args(["--initial-cluster", &format!("e1={}", etcds.peer_url(0))])
        .args(["--initial-advertise-peer-urls", &etcds.peer_url(0)])
        .arg(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    etcds.start_again(0);
}

/// The content that an etcd of this version serves from the backup.
pub fn restored(etcds: &mut Etcds, version: &str, file: &Path) -> Keys {
    start_from(etcds, version, file);
    wait_until("etcd serves what was salvaged", || etcds.etcdctl(0, &["put", "again", "1"]).status.success());
    let mut found = keys(&etcds.url(0));
    found.remove(&b"again"[..]);
    found
}

pub fn file_of(cli: &Cli, name: &str) -> PathBuf {
    cli.work().join(format!("library/c/{name}/snapshot.db"))
}

#[test]
fn every_key_that_can_be_read_comes_back_and_the_others_are_reported() {
    for version in ["3.4.23", "3.5.35", "3.6.16"] {
        let (mut etcds, known) = stopped(version);
        let cli = cli_with(version);
        // Alone, without the log next to it.
        let database = etcds.path("alone.db");
        fs::copy(etcds.nodes[0].dir.join("data/member/snap/db"), &database).unwrap();
        let hit = damage(&database, 13, 5);
        let report = &salvaged(&cli, &database, "pages")["salvaged"];
        let found = restored(&mut etcds, version, &file_of(&cli, "pages"));
        let lost = |revision: u64| {
            let ranges = report["revisions"].as_array().into_iter().flatten();
            ranges.clone().any(|range| {
                let first = range[0].as_u64().unwrap();
                first <= revision && range[1].as_u64().is_none_or(|last| revision <= last)
            })
        };
        let mut missing = 0;
        for (key, (value, revision)) in &known {
            if found.get(key).map(|(value, _)| value) != Some(value) {
                missing += 1;
                let key = String::from_utf8_lossy(key);
                assert!(lost(*revision), "{version}: {key} of revision {revision} is not as it was: {report:#}");
            }
        }
        // A deletion may be among what was lost.
        for (key, (_, revision)) in found.iter().filter(|(key, _)| !known.contains_key(*key)) {
            let key = String::from_utf8_lossy(key);
            let later = (*revision..2000).any(&lost);
            assert!(later, "{version}: {key} was deleted and is there again: {report:#}");
        }
        assert!(missing > 0 && missing < known.len() / 2, "{version}: {missing} of {} keys, {hit} pages", known.len());
        assert!(report["missing"].as_u64().unwrap() > 0, "{report:#}");
    }
}

/// The page from which the last transaction reaches everything.
fn root(database: &Path) -> u64 {
    let bytes = fs::read(database).unwrap();
    let number = |at: usize| u64::from_le_bytes(bytes[at..at + 8].try_into().unwrap());
    // Two descriptions, each with its transaction and its root.
    let newest = [0, PAGE].into_iter().max_by_key(|page| number(page + 64)).unwrap();
    number(newest + 32)
}

#[test]
fn lost_last_transaction_is_reported_as_an_open_revision_range() {
    let version = "3.5.35";
    let mut etcds = serving(version, &[]);
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    for key in ["first", "last"] {
        etcds.control(0, &["put", key, &"1".repeat(PAGE)]);
        // It ends the transaction.
        etcds.control(0, &["snapshot", "save", &saved]);
    }
    etcds.kill(0);
    let database = etcds.path("alone.db");
    fs::copy(etcds.nodes[0].dir.join("data/member/snap/db"), &database).unwrap();
    let file = OpenOptions::new().write(true).open(&database).unwrap();
    file.write_all_at(&[0; PAGE], root(&database) * PAGE as u64).unwrap();
    let report = &salvaged(&cli_with(version), &database, "root")["salvaged"];
    let end = report["revisions"].as_array().and_then(|ranges| ranges.last());
    assert!(end.is_some_and(|end| end[1].is_null()), "{report:#}");
}

/// All of it fits on the page that names its buckets.
#[test]
fn database_with_an_inline_bucket_is_salvaged() {
    let version = "3.5.35";
    let mut etcds = serving(version, &[]);
    etcds.control(0, &["put", "only", "one"]);
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &saved]);
    etcds.kill(0);
    let database = etcds.nodes[0].dir.join("data/member/snap/db");
    let cli = cli_with(version);
    let _ = salvaged(&cli, &database, "few");
    let found = restored(&mut etcds, version, &file_of(&cli, "few"));
    assert_eq!(found[&b"only"[..]].0, b"one");
}

#[test]
fn wal_fills_the_gaps_of_a_corrupt_database() {
    let version = "3.5.35";
    let (mut etcds, known) = stopped(version);
    let cli = cli_with(version);
    let data = etcds.nodes[0].dir.join("data");
    damage(&data.join("member/snap/db"), 3, 1);
    let manifest = salvaged(&cli, &data, "with-log");
    // A few keys may depend on a transaction whose result is only in the database.
    let missing = usize::try_from(manifest["salvaged"]["missing"].as_u64().unwrap()).unwrap();
    assert!(missing < known.len() / 50, "{manifest:#}");
    assert!(manifest["cluster_id"].is_string(), "{manifest:#}");
    let found = restored(&mut etcds, version, &file_of(&cli, "with-log"));
    let values = |keys: &Keys| -> BTreeMap<Vec<u8>, Vec<u8>> {
        keys.iter().map(|(key, (value, _))| (key.clone(), value.clone())).collect()
    };
    let (found, known) = (values(&found), values(&known));
    assert!(found.len() + missing >= known.len(), "{} of {} keys", found.len(), known.len());
    for (key, value) in &found {
        assert!(known.get(key) == Some(value), "{}", String::from_utf8_lossy(key));
    }
}

/// As Kubernetes writes: only if the key is still as it was read.
fn update(url: &str, key: &str, value: &str) {
    let write = async {
        let mut client = Client::connect([url], None).await.unwrap();
        let read = client.get(key, None).await.unwrap().kvs()[0].mod_revision();
        let txn = Txn::new()
            .when([Compare::mod_revision(key, CompareOp::Equal, read)])
            .and_then([TxnOp::put(key, value, None)]);
        assert!(client.txn(txn).await.unwrap().succeeded());
    };
    tokio::runtime::Runtime::new().unwrap().block_on(write);
}

/// A restore begins a new log next to a full database.
#[test]
fn wal_of_a_restored_cluster_is_applied_onto_its_restored_database() {
    for version in ["3.5.35", "3.6.16"] {
        let mut etcds = serving(version, &["--backend-batch-interval=1h"]);
        for number in 0..60 {
            etcds.control(0, &["put", &format!("early/{number}"), &"1".repeat(5000)]);
        }
        let saved = etcds.path("saved.db");
        etcds.control(0, &["snapshot", "save", &saved.to_string_lossy()]);
        etcds.kill(0);
        let _ = restored(&mut etcds, version, &saved);
        let url = etcds.url(0);
        etcds.control(0, &["put", "pod", "1"]);
        update(&url, "pod", "2");
        update(&url, "early/7", "2");
        let mut known = keys(&url);
        known.remove(&b"again"[..]);
        etcds.kill(0);

        let cli = cli_with(version);
        let data = etcds.nodes[0].dir.join("data");
        let whole = &salvaged(&cli, &data, "whole")["salvaged"];
        assert_eq!((&whole["missing"], &whole["uncertain"]), (&0.into(), &0.into()), "{version}: {whole:#}");
        damage(&data.join("member/snap/db"), 3, 1);
        let report = &salvaged(&cli, &data, "damaged")["salvaged"];
        let found = restored(&mut etcds, version, &file_of(&cli, "damaged"));
        assert_eq!(found[&b"pod"[..]].0, b"2", "{version}");
        let lacks = known.len() - found.len();
        let has_open_end = report["revisions"].as_array().unwrap().iter().any(|range| range[1].is_null());
        assert!(lacks > 0, "{version}: the damage hit no key");
        assert!(has_open_end || report["missing"].as_u64().unwrap() >= lacks as u64, "{version}: {lacks}, {report:#}");
        etcds.kill(0);
        let found = restored(&mut etcds, version, &file_of(&cli, "whole"));
        let of = |keys: &Keys, key: &Vec<u8>| keys.get(key).map(|(value, revision)| (value.len(), *revision));
        let differs = |key: &&Vec<u8>| found.get(*key) != known.get(*key);
        let different = known.keys().chain(found.keys()).filter(differs);
        let different: Vec<_> =
            different.map(|key| (String::from_utf8_lossy(key), of(&known, key), of(&found, key))).collect();
        assert!(different.is_empty(), "{version}: {different:?}");
    }
}

/// Stops etcd temporarily, and moves its data directory away meanwhile.
const LOSE_DATA: &str = "\
title: Lose the data directory of a stopped member
steps:
  - {id: hand_over, do: {leader.move: {away_from: etcd-3}}}
  - id: stopped
    hosts: etcd-3
    hold: {service.stop: {start_again_after: 1h}}
    steps:
      - {id: lose, do: {host.run: {argv: [mv, DATA, DATA.moved]}}}
";

#[test]
fn a_run_whose_clean_up_keeps_failing_can_be_abandoned() {
    let playground = Playground::new();
    let cli = &playground.0;
    let data = cli.dir("data").join("etcdops/playground/hosts/etcd-3/data");
    cli.write("lose-data.yaml", &LOSE_DATA.replace("DATA", &data.to_string_lossy()));
    let _ = cli
        .run(["run", "./lose-data.yaml", "--yes"])
        .code(1)
        .stderr_contains(&["Only the cleanup failed", "`runs show` has details and other options"]);
    let run = playground.runs()[0]["id"].as_str().unwrap().to_owned();
    let _ = cli.run(["runs", "show", &run]).code(0).stderr_contains(&["etcdops runs abandon"]);

    let _ = cli
        .run(["runs", "abandon", &run, "--yes"])
        .code(0)
        .stderr_contains(&["etcd is not running on etcd-3", "etcdops start etcd-3"]);
    let runs = playground.runs();
    assert!(runs.iter().any(|row| row["id"] == *run && row["state"] == "abandoned"), "{runs:#?}");
    // Nothing of the run blocks the next one.
    fs::rename(data.with_extension("moved"), &data).unwrap();
    let _ = cli.run(["start", "etcd-3", "--yes"]).code(0);
    let _ = cli.run(["health"]).code(0);
}

/// Each host has lost other pages, and its log is damaged at its beginning.
#[test]
fn three_damaged_copies_without_a_backup_come_back_as_one_cluster() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.5"]);
    for number in 0..120 {
        lab.etcdctl(&["put", &format!("key-{number:03}"), &"value ".repeat(500)]);
    }
    let count = |lab: &Lab| lab.etcdctl(&["get", "key-", "--prefix", "--keys-only"]).split_whitespace().count();
    let before = count(&lab);
    assert!(before >= 120);
    for (host, rest) in [("etcd-1", 0), ("etcd-2", 1), ("etcd-3", 2)] {
        let script = format!(
            "systemctl stop etcd; cd /var/lib/etcd/default/member
             pages=$(($(stat -c %s snap/db) / 4096)); page=$((3 + {rest}))
             while [ $page -lt $pages ]; do
               dd if=/dev/zero of=snap/db bs=4096 count=1 seek=$page conv=notrunc status=none; page=$((page + 10))
             done
             for log in wal/*.wal; do printf 'damaged' | dd of=$log bs=1 seek=200 conv=notrunc status=none; done"
        );
        lab.exec(host, &script);
    }
    // systemd keeps restarting this etcd, as kubelet does.
    lab.exec(
        "etcd-1",
        "mkdir -p /etc/systemd/system/etcd.service.d
         printf '[Service]\\nRestart=always\\nRestartSec=10\\n' >/etc/systemd/system/etcd.service.d/restart.conf
         systemctl daemon-reload; systemctl start --no-block etcd",
    );
    wait_until("etcd has crashed", || lab.exec("etcd-1", "systemctl show -P SubState etcd") == "auto-restart\n");
    let shown = lab.etcdops(&["recover"]);
    assert!(shown.stdout.contains("etcdops recover --salvage"), "{shown:#?}");
    assert!(!shown.stdout.contains("(recommended)"), "{shown:#?}");
    let ended = lab.etcdops(&["recover", "--salvage", "--yes"]);
    assert_eq!(ended.code, Some(0), "{ended:#?}");
    assert!(format!("{}{}", ended.stdout, ended.stderr).contains("etcd is left stopped"), "{ended:#?}");
    assert!(!ended.stderr.contains("may hold up to"), "the salvage has replayed the WAL: {ended:#?}");
    // Losses of all three copies are reported.
    let list: Value = serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
    let missing = list["backups"][0]["salvaged"]["missing"].as_u64().unwrap();
    assert!(missing < 20, "{list:#}");
    let after = count(&lab);
    assert!(after + usize::try_from(missing).unwrap() >= before, "{after} of {before}: {list:#}");
    assert!(after * 10 >= before * 9, "{after} of {before}: {list:#}");
}
