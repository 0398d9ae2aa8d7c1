//! `--revision` and `history` on seeded random histories. etcd itself gives the expected keys.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use etcd_client::{Client, CompactionOptions, Compare, CompareOp, DeleteOptions, GetOptions, PutOptions, Txn, TxnOp};
use etcdops::etcd_files::keys::{DatabasePart, KeyValues, Keys, Selection, read_revision_range};
use serde_json::Value;

use crate::etcd::backups_boot::serving;
use crate::etcd::restore_keys::cli_for;
use crate::support::cli::Cli;
use crate::support::etcd::{binary_dir, etcdctl};

/// Keys with their values.
pub type State = BTreeMap<String, String>;

pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }

    fn directory(&mut self) -> String {
        ["/random/a/", "/random/b/", "/random/c/1/", "/random/c/2/"][usize::try_from(self.below(4)).unwrap()].to_owned()
    }

    fn key(&mut self) -> String {
        format!("{}{}", self.directory(), self.below(12))
    }

    /// From empty to several pages.
    fn value(&mut self) -> String {
        let length = [0, 1, 40, 3000][usize::try_from(self.below(4)).unwrap()];
        self.below(1000).to_string().repeat(length)
    }
}

/// Sends random requests, and compacts in their first half.
async fn write_history(client: &mut Client, random: &mut Random, requests: u64) {
    let (mut leases, mut compacted) = (Vec::new(), 0);
    for number in 0..requests {
        let (key, value) = (random.key(), random.value());
        match random.below(20) {
            0 | 1 => drop(client.delete(key, None).await.unwrap()),
            2 => drop(client.delete(random.directory(), Some(DeleteOptions::new().with_prefix())).await.unwrap()),
            3..=6 => {
                let (other, third) = (format!("{}x", random.key()), random.key());
                let writes = [TxnOp::put(key.clone(), value, None), TxnOp::put(other.clone(), random.value(), None)];
                let txn = Txn::new().when([Compare::version(key, CompareOp::Equal, 0)]).and_then(writes);
                client.txn(txn.or_else([TxnOp::delete(other, None), TxnOp::delete(third, None)])).await.unwrap();
            }
            7 => leases.push(client.lease_grant(3600, None).await.unwrap().id()),
            8 | 9 if !leases.is_empty() => {
                let lease = leases[usize::try_from(random.below(leases.len() as u64)).unwrap()];
                client.put(key, value, Some(PutOptions::new().with_lease(lease))).await.unwrap();
            }
            10 if leases.len() > 1 => drop(client.lease_revoke(leases.remove(0)).await.unwrap()),
            11 if number < requests / 2 => {
                // A compaction at a deletion is a special case in etcd.
                let revision = client.delete(key, None).await.unwrap().header().unwrap().revision();
                if revision > compacted {
                    compacted = revision;
                    client.compact(revision, Some(CompactionOptions::new().with_physical())).await.unwrap();
                }
            }
            _ => drop(client.put(key, value, None).await.unwrap()),
        }
    }
}

/// The result of `etcdctl get --rev`. Revision 0 is the current one.
pub fn state_at(version: &str, endpoint: &str, revision: u64) -> State {
    let words = ["get", "--prefix", "", &format!("--rev={revision}"), "--write-out=json"];
    let response: Value = serde_json::from_str(&etcdctl(&binary_dir(version), endpoint, &words)).unwrap();
    let text = |value: &Value| String::from_utf8(STANDARD.decode(value.as_str().unwrap_or_default()).unwrap()).unwrap();
    response["kvs"].as_array().into_iter().flatten().map(|found| (text(&found["key"]), text(&found["value"]))).collect()
}

pub fn json(cli: &Cli, words: &[&str]) -> Value {
    serde_json::from_str(&cli.run([words, &["-o", "json"]].concat()).code(0).stdout).unwrap()
}

/// The undo command of a change in the document of `history`, with `--yes`.
pub fn undo(change: &Value) -> Vec<&str> {
    change["undo"].as_array().unwrap().iter().skip(1).map(|word| word.as_str().unwrap()).chain(["--yes"]).collect()
}

/// Compares keys, values, revisions and leases at every revision of the file.
async fn compare_every_revision(client: &mut Client, file: &Path, available: RangeInclusive<u64>) {
    for revision in available {
        let options = GetOptions::new().with_all_keys().with_revision(revision.cast_signed());
        let response = client.get("", Some(options)).await.unwrap();
        let source = DatabasePart::open(file).unwrap().as_of(Some(revision)).unwrap();
        let (mut keys, values) =
            (Keys::read(&source, &Selection::default()).unwrap(), KeyValues::open(&source).unwrap());
        for expected in response.kvs() {
            let (key, mark) = keys.next_present().unwrap().unwrap_or_else(|| panic!("no {expected:?} at {revision}"));
            assert_eq!(
                (key.as_slice(), mark.revision.main.cast_signed(), mark.leased),
                (expected.key(), expected.mod_revision(), expected.lease() != 0),
                "revision {revision}"
            );
            assert!(values.read_at_revision(mark.revision, &key).unwrap() == expected.value(), "revision {revision}");
        }
        assert_eq!(keys.next_present().unwrap(), None, "revision {revision}");
    }
}

/// Writes a random history into the cluster of `cli`, whose backups are not encrypted, and checks every command that reads a revision.
pub fn check_random_history(cli: &Cli, (version, endpoint): (&str, &str), seed: u64, requests: u64) {
    println!("etcd {version}, seed {seed}");
    let (runtime, mut random) = (tokio::runtime::Runtime::new().unwrap(), Random(seed));
    let mut client = runtime.block_on(Client::connect([endpoint], None)).unwrap();
    runtime.block_on(write_history(&mut client, &mut random, requests));

    let history = json(cli, &["history"]);
    let backup = history["backup"].as_str().unwrap();
    let (oldest, newest) = (history["oldest_revision"].as_u64().unwrap(), history["revision"].as_u64().unwrap());
    let shown = json(cli, &["backups", "show", backup]);
    let file = cli.work().join(shown["path"].as_str().unwrap().replace("$ROOT", ".."));
    assert_eq!(read_revision_range(&DatabasePart::open(&file).unwrap()).unwrap(), oldest..=newest);
    runtime.block_on(compare_every_revision(&mut client, &file, oldest..=newest));

    assert!(oldest > 1, "the seed has no compaction");
    let too_old = GetOptions::new().with_revision(oldest.cast_signed() - 1);
    assert!(runtime.block_on(client.get("a", Some(too_old))).is_err());
    let refused = cli.run(["backups", "keys", backup, "--revision", &(oldest - 1).to_string()]).code(3);
    let _ = refused.stderr_contains(&["compacted", &format!("is {oldest}.")]);

    let revision = oldest + random.below(newest - oldest);
    let (at, expected, now) =
        (revision.to_string(), state_at(version, endpoint, revision), state_at(version, endpoint, 0));
    assert_eq!(json(cli, &["backups", "keys", "--revision", &at])["keys"], expected.keys().cloned().collect::<Value>());
    let (key, value) = expected.iter().next_back().unwrap();
    assert_eq!(json(cli, &["backups", "get", key, "--revision", &at])["value"], *value);
    let difference = json(cli, &["backups", "diff", backup, "--revision", &at]);
    let changed = expected.iter().filter(|(key, value)| now.get(*key).is_some_and(|current| current != *value));
    assert_eq!(difference["changed"], changed.map(|(key, _)| key.clone()).collect::<Value>());
    assert_eq!(
        difference["removed"],
        expected.keys().filter(|key| !now.contains_key(*key)).cloned().collect::<Value>()
    );

    // Without leases in the cluster, a restore skips no key.
    for lease in runtime.block_on(client.leases()).unwrap().leases() {
        runtime.block_on(client.lease_revoke(lease.id())).unwrap();
    }
    let flags = ["--delete-extra", "--leased", "--no-backup", "--yes"];
    let _ = cli.run(["restore-keys", "--prefix", "", "--revision", &at].iter().chain(&flags)).code(0);
    assert!(state_at(version, endpoint, 0) == expected, "revision {revision}");
}

#[test]
fn random_histories_match_etcd_on_every_version() {
    for (first_seed, version) in (0..).step_by(4).zip(["3.3.25", "3.4.23", "3.5.16", "3.6.16", "3.7.3"]) {
        let etcds = serving(version, &[]);
        let cli = cli_for(&etcds);
        for seed in first_seed..first_seed + 4 {
            check_random_history(&cli, (version, &etcds.url(0)), seed, 300);
        }
    }
}
