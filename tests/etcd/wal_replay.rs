//! Compares both replays of a WAL with what etcd has served. `SEEDS` selects the workloads.

mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use etcd_client::GetOptions;
use serde_json::Value;
use tokio::runtime::Runtime;

use self::requests::{Mix, Workload, connect};
use crate::etcd::backups_boot::{cli_with, manifest, serving};
use crate::etcd::salvage::{file_of, salvaged, start_from};
use crate::support::cli::Cli;
use crate::support::etcd::Etcds;
use crate::support::sequence::seeds;
use crate::support::wait_until;

const MIXES: [Mix; 5] = [Mix::Plain, Mix::Anonymous, Mix::Users, Mix::Alarms, Mix::Ranges];
const DIGEST_BYTES: usize = 32;

#[derive(Debug, PartialEq)]
struct Served {
    revision: i64,
    hash: u32,
    /// The value, the lease and the revision of each key.
    keys: BTreeMap<String, (String, i64, i64)>,
    leases: BTreeSet<i64>,
    users: Vec<String>,
}

/// One member, whose data is replaced with each result in turn.
struct Trial {
    etcds: Etcds,
    mix: Mix,
    cli: Cli,
    runtime: Runtime,
}

impl Trial {
    fn read(&self) -> Served {
        self.runtime.block_on(async {
            let mut client = connect(&self.etcds.url(0), self.mix.has_auth().then_some("root")).await;
            let all = client.get("", Some(GetOptions::new().with_all_keys())).await.unwrap();
            let keys = all.kvs().iter().map(|pair| {
                (
                    pair.key_str().unwrap().to_owned(),
                    (pair.value_str().unwrap().to_owned(), pair.lease(), pair.mod_revision()),
                )
            });
            Served {
                revision: all.header().unwrap().revision(),
                hash: client.hash_kv(0).await.unwrap().hash(),
                keys: keys.collect(),
                leases: client.leases().await.unwrap().leases().iter().map(etcd_client::LeaseStatus::id).collect(),
                users: client.user_list().await.unwrap().users().to_vec(),
            }
        })
    }

    fn etcdctl(&self, arguments: &[&str]) -> bool {
        let login: &[&str] = if self.mix.has_auth() { &["--user", "root:secret"] } else { &[] };
        self.etcds.etcdctl(0, &[login, arguments].concat()).status.success()
    }

    fn restore(&mut self, snapshot: &Path) {
        self.etcds.kill(0);
        let version = self.etcds.version.clone();
        start_from(&mut self.etcds, &version, snapshot);
        wait_until("etcd serves", || self.etcdctl(&["get", "first"]));
    }

    fn serve_backup(&mut self, name: &str) -> Served {
        self.restore(&file_of(&self.cli, name));
        self.read()
    }
}

/// Runs a workload, puts an older database back, and replays the WAL in both ways.
fn compare_replays(version: &str, seed: u64) {
    let mix = MIXES[usize::try_from(seed).unwrap() % MIXES.len()];
    let case = format!("etcd {version}, seed {seed}, {mix:?}");
    let mut trial =
        Trial { etcds: serving(version, &[]), mix, cli: cli_with(version), runtime: Runtime::new().unwrap() };
    let url = trial.etcds.url(0);
    let older = trial.etcds.path("older.db");

    trial.runtime.block_on(Workload::prepare(&url, mix));
    // The WAL of a restored member lacks the first writes, as it does on any old cluster.
    if seed.is_multiple_of(2) {
        assert!(trial.etcdctl(&["snapshot", "save", older.to_str().unwrap()]));
        trial.restore(&older);
    }
    let mut workload = trial.runtime.block_on(Workload::connect(&url, mix, seed));
    trial.runtime.block_on(workload.send(30));
    assert!(trial.etcdctl(&["snapshot", "save", older.to_str().unwrap()]));
    trial.runtime.block_on(workload.send(60));
    if matches!(mix, Mix::Users | Mix::Ranges) {
        trial.runtime.block_on(workload.send_refused_read());
    }
    assert!(workload.refused > 0, "{case}");
    let expected = trial.read();

    trial.etcds.kill(0);
    let data = trial.etcds.nodes[0].dir.join("data");
    let snapshot = fs::read(&older).unwrap();
    fs::write(data.join("member/snap/db"), &snapshot[..snapshot.len() - DIGEST_BYTES]).unwrap();
    let report = salvaged(&trial.cli, &data, "estimated");
    let _ = trial.cli.run(["backups", "add", data.to_str().unwrap(), "--name", "cold"]).code(0);
    let _ = trial.cli.run(["backups", "extract", "cold", "--name", "exact"]).code(0);
    assert_eq!(fs::read_dir(trial.cli.work().join("library/c")).unwrap().count(), 3, "{case}: files are left");

    check_estimate(&trial.serve_backup("estimated"), &expected, &report["salvaged"], mix, &case);
    assert!(manifest(&trial.cli, "exact").contains("applied_by_etcd"), "{case}");
    assert_eq!(trial.serve_backup("exact"), expected, "{case}");
}

fn check_estimate(found: &Served, expected: &Served, report: &Value, mix: Mix, case: &str) {
    let listed = ["keys", "uncertain_keys"].iter().flat_map(|list| report[list].as_array().into_iter().flatten());
    let listed: BTreeSet<&str> = listed.map(|key| key.as_str().unwrap()).collect();
    for key in found.keys.keys().chain(expected.keys.keys()).filter(|key| !listed.contains(key.as_str())) {
        assert_eq!(found.keys.get(key), expected.keys.get(key), "{case}: {key} is not in {report}");
    }

    assert!(found.revision >= expected.revision, "{case}: {found:?} is below {expected:?}");
    if mix == Mix::Plain {
        assert_eq!((listed.len(), found.revision, &found.leases), (0, expected.revision, &expected.leases), "{case}");
    }
}

fn compare_seeds(version: &str) {
    for seed in seeds("1-10") {
        compare_replays(version, seed);
    }
}

#[test]
fn replays_match_etcd_3_4() {
    compare_seeds("3.4.23");
}

#[test]
fn replays_match_etcd_3_5() {
    compare_seeds("3.5.35");
}

#[test]
fn replays_match_etcd_3_6() {
    compare_seeds("3.6.16");
}

#[test]
fn replays_match_etcd_3_7() {
    compare_seeds("3.7.3");
}
