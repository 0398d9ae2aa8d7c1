//! The first command of `history` reverts one accident and nothing else.

use std::collections::BTreeSet;
use std::path::Path;

use etcd_client::{Client, CompactionOptions, DeleteOptions, PutOptions, Txn, TxnOp};
use tokio::runtime::Runtime;

use crate::etcd::backups_boot::serving;
use crate::etcd::history::{Random, State, json, state_at, undo};
use crate::etcd::restore_keys::{cli_for, suggested, value};
use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

/// A client that also applies its intended writes to a model.
struct Writer {
    runtime: Runtime,
    client: Client,
    random: Random,
    /// The keys as they would be without the accident.
    intended: State,
    jobs: u64,
    lease: i64,
}

impl Writer {
    /// Starts with an empty, compacted cluster.
    fn new(etcds: &Etcds, seed: u64) -> Self {
        let runtime = Runtime::new().unwrap();
        let mut client = runtime.block_on(Client::connect([etcds.url(0)], None)).unwrap();
        runtime.block_on(client.delete("", Some(DeleteOptions::new().with_all_keys()))).unwrap();
        let lease = runtime.block_on(client.lease_grant(3600, None)).unwrap().id();
        Self { runtime, client, random: Random(seed), intended: State::new(), jobs: 0, lease }
    }

    /// Sends one transaction, and returns its revision. A key without a value is deleted.
    fn send(&mut self, writes: &[(String, Option<String>)]) -> i64 {
        let operation = |(key, value): &(String, Option<String>)| match value {
            Some(value) => {
                let lease = key.starts_with("/locks/").then(|| PutOptions::new().with_lease(self.lease));
                TxnOp::put(key.as_str(), value.as_str(), lease)
            }
            None => TxnOp::delete(key.as_str(), None),
        };
        let txn = Txn::new().and_then(writes.iter().map(operation).collect::<Vec<_>>());
        self.runtime.block_on(self.client.txn(txn)).unwrap().header().unwrap().revision()
    }

    fn put(&mut self, key: &str) -> i64 {
        let value = self.random.below(u64::MAX).to_string();
        self.intended.insert(key.to_owned(), value.clone());
        self.send(&[(key.to_owned(), Some(value))])
    }

    fn delete(&mut self, key: &str) {
        self.intended.remove(key);
        self.send(&[(key.to_owned(), None)]);
    }

    /// Heartbeats, a leased key, new keys and a queue.
    fn traffic(&mut self, requests: u64) {
        for _ in 0..requests {
            let number = self.random.below(4);
            match self.random.below(6) {
                0 => _ = self.put(&format!("/locks/{number}")),
                1 => {
                    let name = self.random.below(u64::MAX);
                    self.put(&format!("/app/config/new-{name}"));
                }
                2 => {
                    self.jobs += 1;
                    self.put(&format!("/app/jobs/{}", self.jobs + 1));
                    self.delete(&format!("/app/jobs/{}", self.jobs));
                }
                _ => _ = self.put(&format!("/app/status/{number}")),
            }
        }
    }

    /// Returns the keys that it changes.
    fn accident(&mut self, kind: u64) -> Vec<String> {
        let mut keys: Vec<String> = (0..30).map(config).collect();
        keys.retain(|_| self.random.below(2) == 0);
        let bad = Some("bad".to_owned());
        let mut writes: Vec<_> = keys.iter().map(|key| (key.clone(), bad.clone().filter(|_| kind % 2 == 1))).collect();
        match kind {
            0 | 1 => _ = self.send(&writes),
            2 | 3 => {
                for write in writes {
                    self.send(&[write]);
                    let pause = self.random.below(8);
                    self.traffic(pause);
                }
            }
            _ => {
                writes.extend(keys.iter().map(|key| (key.replace("/app/", "/moved/"), bad.clone())));
                writes.push(("/settings".to_owned(), bad));
                self.send(&writes);
            }
        }
        keys
    }
}

fn config(number: u64) -> String {
    format!("/app/config/k{number:02}")
}

fn check_accident(etcds: &Etcds, cli: &Cli, seed: u64) {
    let mut writer = Writer::new(etcds, seed);
    (0..31).for_each(|number| _ = writer.put(&config(number)));
    let revision = writer.put("/settings");
    writer.runtime.block_on(writer.client.compact(revision, Some(CompactionOptions::new()))).unwrap();
    writer.traffic(120);
    let damaged = writer.accident(seed % 5);
    // A loop cannot be told from a similar write that follows it closely.
    writer.traffic(if matches!(seed % 5, 2 | 3) { 110 } else { 3 });
    let untouched: Vec<String> = (0..31).map(config).filter(|key| !damaged.contains(key)).collect();
    writer.put(&untouched[0]);
    if seed.is_multiple_of(2) && !matches!(seed % 5, 1 | 3) {
        writer.delete(&untouched[1]);
    }
    // One of the damaged keys is written before the snapshot, and one after it.
    writer.put(&damaged[0]);
    let history = json(cli, &["history"]);
    writer.put(&damaged[1]);
    writer.traffic(10);

    let mut undone = cli.run(undo(&history["changes"][0]));
    // These accidents are one transaction with puts.
    if matches!(seed % 5, 1 | 4) {
        undone = cli.run(suggested(&undone.code(3), "only the other keys"));
    }
    let undone = undone.code(0);
    assert_eq!(state_at(DEFAULT_VERSION, &etcds.url(0), 0), writer.intended, "seed {seed}: {history:#}");
    let message = format!("{}{}", undone.stdout, undone.stderr);
    let skipped = message.split_once("written since:").unwrap().1.split_once('.').unwrap().0;
    let skipped: BTreeSet<&str> = skipped.split(',').map(str::trim).collect();
    assert_eq!(skipped, [damaged[0].as_str(), &damaged[1]].into(), "seed {seed}");
    let rows = json(cli, &["history"])["changes"].as_array().unwrap().clone();
    assert!(rows.iter().all(|row| row["keys"].as_u64() < Some(5)), "seed {seed}: still listed: {rows:#?}");
}

#[test]
fn the_first_command_gives_the_state_without_the_accident() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    for seed in 0..20 {
        check_accident(&etcds, &cli, seed);
    }
}

#[test]
fn later_writes_are_overwritten_only_on_request() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let values = || ["a", "b", "c", "d"].map(|name| value(&etcds, &format!("/acct/{name}")));
    for name in ["a", "b", "c", "d"] {
        etcds.control(0, &["put", &format!("/acct/{name}"), "100"]);
    }
    etcds.control(0, &["del", "/acct/a", "/acct/c"]);
    etcds.control(0, &["put", "/acct/c", "250"]);
    etcds.control(0, &["del", "/acct/d"]);
    let history = json(&cli, &["history"]);
    let first = undo(&history["changes"][0]);
    for name in ["a", "b"] {
        etcds.control(0, &["put", &format!("/acct/{name}"), "7"]);
    }
    let _ = cli.run(&first).code(3).stderr_contains(&[
        "all its keys were written since",
        "/acct/a, /acct/b",
        "--overwrite",
    ]);
    assert_eq!(values(), ["7", "7", "250", ""]);

    etcds.control(0, &["del", "/acct/a"]);
    let partly = cli.run(&first).code(0).stderr_contains(&["skips 1 key that was written since: /acct/b."]);
    assert_eq!(values(), ["100", "7", "250", ""]);
    let _ = cli.run(&first).code(0).stdout_contains(&["Nothing to write", "/acct/b"]);
    let forced = cli.run(suggested(&partly, "To revert the skipped keys")).code(0);
    assert_eq!(values(), ["100", "100", "250", ""]);
    let _ = cli.run(suggested(&forced, "To undo")).code(0);
    assert_eq!(values(), ["100", "7", "250", ""]);
    let _ = cli.run(["restore-keys", "--change", "2", "--yes"]).code(3).stderr_contains(&["no change of these keys"]);
}

#[test]
fn the_plan_counts_joined_transactions_and_one_can_be_selected() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let mut writer = Writer::new(&etcds, 0);
    let keys = ["/acct/a", "/acct/b", "/acct/c"];
    writer.send(&keys.map(|key| (key.to_owned(), Some("100".to_owned()))));
    let [_, accident, _] = keys.map(|key| {
        (0..40).for_each(|_| _ = writer.put("/heartbeat"));
        writer.send(&[(key.to_owned(), None)]).to_string()
    });
    let plan = cli.run(["restore-keys", "--change", &accident, "--plan"]).code(0);
    let _ = plan.stdout_contains(&["joins 3 transactions", "--single"]);
    let single = cli.run(["restore-keys", "--change", &accident, "--single", "--yes"]).code(0);
    assert!(!single.stderr.contains("joins"), "{single:?}");
    assert_eq!(keys.map(|key| value(&etcds, key)), ["", "100", ""]);
}

#[test]
fn half_of_a_rename_is_reverted_only_on_request() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let mut writer = Writer::new(&etcds, 0);
    for (dir, choice, expected) in [("a", "only the other keys", "later"), ("b", "discard the later writes", "moved")] {
        let [old, new] = ["old", "new"].map(|name| format!("/{dir}/{name}"));
        let values = || [value(&etcds, &old), value(&etcds, &new)];
        etcds.control(0, &["put", &old, "moved"]);
        let rename = writer.send(&[(old.clone(), None), (new.clone(), Some("moved".to_owned()))]);
        etcds.control(0, &["put", &old, "later"]);
        let refused = cli.run(["restore-keys", "--change", &rename.to_string(), "--yes"]).code(3);
        assert_eq!(values(), ["later", "moved"]);
        let _ = cli.run(suggested(&refused, choice)).code(0);
        assert_eq!(values(), [expected, ""]);
    }
}

/// Pastes the first printed command into a shell.
fn paste(cli: &Cli, output: &str) -> String {
    let start = output.find("  etcdops ").unwrap_or_else(|| panic!("no command in {output}"));
    let line = output[start..].replace("\\\n", "").lines().next().unwrap().to_owned();
    let script = format!("etcdops() {{ c=$1; shift; \"$0\" \"$c\" --yes \"$@\"; }}; {line}");
    let ended = cli.command_at(Path::new("/bin/sh")).args(["-c", &script]).arg(binary_path()).output().unwrap();
    assert!(ended.status.success(), "{line}: {ended:?}");
    line
}

#[test]
fn every_printed_command_works_for_any_key() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let mut writer = Writer::new(&etcds, 0);
    let keys =
        ["a\tb", "a\nb", "a\u{1b}[2J", "a\0b", "a\u{202e}", r"a\xff", r"a\tb", "-n", "it's $(a) b", "a --change b"];
    for key in keys {
        writer.put(key);
        let listed = cli.run(["history"]).code(0).stderr;
        let backup = listed.split_once("Backup: ").unwrap().1.lines().next().unwrap().to_owned();
        let shown = cli.run(["backups", "keys", &backup]).code(0).stdout;
        writer.send(&[(key.to_owned(), None)]);
        let history = cli.run(["history", "--", shown.trim_end_matches('\n')]).code(0);
        let line = paste(&cli, &history.stdout);
        assert_eq!(state_at(DEFAULT_VERSION, &etcds.url(0), 0), writer.intended, "{line}");
        writer.delete(key);
    }
    let _ = cli.run(["history", "nothing"]).code(0).stdout_contains(&["nothing did not exist"]);
}

#[test]
fn a_key_argument_is_literal_if_that_matches_and_printed_commands_are_exact() {
    const LITERAL: &str = r"/u/a\x09b";
    const TAB: &str = "/u/a\tb";
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let mut writer = Writer::new(&etcds, 0);
    // The third key has the text in which the first one is displayed.
    let keys = [LITERAL, TAB, r"/u/a\x5cx09b", r"/w/dom\x5cuser", "/v/\t"];
    for key in keys {
        writer.put(key);
    }
    let backup = json(&cli, &["history"])["backup"].as_str().unwrap().to_owned();
    let mut cases: Vec<(&str, &[&str], &str)> = keys.iter().map(|key| (*key, &[][..], *key)).collect();
    cases.extend([(LITERAL, &["--escaped"][..], TAB), (r"/v/\x09", &[], "/v/\t")]);
    for (argument, flags, meant) in cases {
        let query = |words: &[&str]| json(&cli, &[words, &[argument], flags].concat());
        assert_eq!(query(&["backups", "get", "--from", &backup])["key"], meant);
        assert_eq!(query(&["backups", "keys", &backup, "--prefix"])["keys"], serde_json::json!([meant]));
        let usage = query(&["top", "--compare", &backup, "--prefix"]).to_string();
        assert!(usage.contains(&serde_json::json!(meant).to_string()), "{usage}");
        for selector in [&[argument][..], &["--prefix", argument]] {
            writer.send(&[(meant.to_owned(), None)]);
            let later = json(&cli, &["history"])["backup"].as_str().unwrap().to_owned();
            assert_eq!(query(&["backups", "diff", &later, &backup, "--prefix"])["added"], serde_json::json!([meant]));
            let line = paste(&cli, &cli.run([&["history"], selector, flags].concat()).code(0).stdout);
            assert_eq!(state_at(DEFAULT_VERSION, &etcds.url(0), 0), writer.intended, "{line}");
            writer.send(&[(meant.to_owned(), None)]);
            let _ = cli.run([&["restore-keys", "--from", &backup, "--yes"], selector, flags].concat()).code(0);
            assert_eq!(state_at(DEFAULT_VERSION, &etcds.url(0), 0), writer.intended, "{selector:?} {flags:?}");
        }
    }
    let _ = cli.run(["backups", "get", LITERAL, "--from", &backup]).code(0).stderr_contains(&["--escaped"]);
}
