//! The memory for reading keys of backups: bounded, regardless of their number and size.

use std::fs::File;
use std::path::Path;
use std::time::Instant;

use etcdops::base::clock::now;
use etcdops::etcd_files::bolt::Writer;
use etcdops::etcd_files::file::read_database_content;
use etcdops::etcd_files::key_value::{KeyValue, Revision};
use etcdops::etcd_files::{
    BackupContent, BackupMethod, BackupSource, Form, Manifest, READER_VERSION, Verified, compute_blake3, manifest,
};

use crate::etcd::backups_boot::serving;
use crate::etcd::backups_memory::{forget_reader, most};
use crate::etcd::restore_keys::cli_for;
use crate::support::cli::Cli;
use crate::support::etcd::DEFAULT_VERSION;

/// The bound that the manual names.
const BOUND: u64 = 200 << 20;

/// The keys of a database.
#[derive(Clone, Copy)]
pub struct Size {
    pub count: u64,
    /// Bytes of each value.
    pub value: usize,
    /// Digits in each name.
    pub digits: usize,
}

/// The names of the keys in an order that is not theirs; every hundredth belongs to one namespace.
fn name(number: u64, Size { count, digits, .. }: Size) -> String {
    let mixed = number * 7_368_787 % count;
    format!("/registry/pods/namespace-{:02}/a-deployment-with-a-long-name-{mixed:0digits$}", mixed % 100)
}

/// A database of this many keys, written as etcd does, without the time that etcd takes.
pub fn write_database(path: &Path, size: Size) {
    let mut writer = Writer::new(File::create_new(path).unwrap()).unwrap();
    let value = vec![b'x'; size.value];
    for number in 0..size.count {
        let main = number + 2;
        let key = name(number, size);
        let stored =
            KeyValue { key: key.as_bytes(), created: main, modified: main, version: 1, value: &value, lease: 0 };
        writer.put(&Revision { main, sub: 0 }.encode(), &stored.encode()).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    writer.end_bucket(b"members").unwrap();
    writer.end_bucket(b"meta").unwrap();
    writer.finish().unwrap().sync_all().unwrap();
}

fn keep(cli: &Cli, name: &str, content: BackupContent) {
    let file = File::open(cli.work().join(format!("library/c/{name}/snapshot.db"))).unwrap();
    let manifest = Manifest {
        schema: manifest::SCHEMA.to_owned(),
        made_by: None,
        name: name.to_owned(),
        cluster: "c".to_owned(),
        taken: now(),
        how: BackupMethod::Added,
        form: Form::Database,
        run: None,
        step: None,
        file: "snapshot.db".to_owned(),
        size: file.metadata().unwrap().len(),
        sha256: String::new(),
        blake3: Some(compute_blake3(&file).unwrap()),
        reader: Some(READER_VERSION),
        source: BackupSource::default(),
        content,
        v2_data: false,
        forced: None,
        extracted: None,
        encrypted: None,
        salvaged: None,
        moved_from: None,
        restored_as: Vec::new(),
        chain_mismatch: None,
        attachments: etcdops::etcd_files::manifest::attachments::Attachments::default(),
        taken_after: Vec::new(),
        verified: Some(Verified { at: now(), run: None, digest: None, boot: None }),
        damage: None,
    };
    cli.write(&format!("library/c/{name}/manifest.json"), &serde_json::to_string(&manifest).unwrap());
}

/// The most memory of each command on a backup of this size.
fn measured(keys: Size) -> Vec<(String, u64)> {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = Cli::new();
    let url = etcds.url(0);
    let inventory = format!("clusters:\n  c:\n    endpoints: [{url}]\n    backups: {{store: library}}\n");
    cli.write("etcdops.yaml", &inventory);
    let dir = cli.work().join("library/c");
    let [large, other] = ["large", "other"].map(|name| dir.join(name));
    std::fs::create_dir_all(&large).unwrap();
    std::fs::create_dir_all(&other).unwrap();
    write_database(&large.join("snapshot.db"), keys);
    std::fs::hard_link(large.join("snapshot.db"), other.join("snapshot.db")).unwrap();
    let size = large.join("snapshot.db").metadata().unwrap().len();
    keep(&cli, "large", BackupContent::default());
    keep(&cli, "other", BackupContent::default());
    let one = name(keys.count / 2, keys);
    let commands: [&[&str]; 8] = [
        &["history", "--backup", "large"],
        &["top", "--backup", "large"],
        &["backups", "keys", "large"],
        &["backups", "keys", "large", "-o", "json"],
        &["backups", "get", &one, "--from", "large"],
        &["backups", "diff", "large", "other"],
        // All keys of the largest backup would exceed etcd's quota.
        &["restore-keys", "--prefix", "/registry/", "--from", "large", "--plan", "--accept", "room"],
        &["restore-keys", "--namespace", "namespace-07", "--from", "large", "--yes"],
    ];
    let figures = commands.iter().map(|words| {
        let began = Instant::now();
        let memory = most(&cli, words);
        let what = words.join(" ").replace(&one, "KEY");
        println!("{size} bytes, {} keys: {} MB, {} s: {what}", keys.count, memory >> 20, began.elapsed().as_secs());
        (what, memory)
    });
    let figures: Vec<(String, u64)> = figures.collect();
    let written = etcds.etcdctl(0, &["get", "--prefix", "/registry/", "--count-only", "--write-out=fields"]);
    let written = String::from_utf8(written.stdout).unwrap();
    assert!(written.contains(&format!("\"Count\" : {}", keys.count / 100)), "{written}");
    figures
}

/// The names alone take more than the difference that is allowed.
#[test]
fn memory_barely_grows_with_six_times_the_keys() {
    let size = |count| Size { count, value: 10, digits: 600 };
    let (few, many) = (measured(size(15_000)), measured(size(90_000)));
    for ((what, few), (_, many)) in few.into_iter().zip(many) {
        let more = many.saturating_sub(few) >> 20;
        assert!(more < 30 && many < BOUND / 2, "{what}: {more} MB more, {many} bytes in all");
    }
}

/// Each key is written and then deleted. The number of keys exceeds what the reader counts in memory.
#[test]
fn the_history_of_eight_gigabytes_is_read_in_200_megabytes() {
    let size = Size { count: 7_000_000, value: 900, digits: 10 };
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_for(&etcds);
    let dir = cli.work().join("library/c/large");
    std::fs::create_dir_all(&dir).unwrap();
    let mut writer = Writer::new(File::create_new(dir.join("snapshot.db")).unwrap()).unwrap();
    let value = vec![b'x'; size.value];
    for number in 0..2 * size.count {
        let (key, deleted) = (name(number % size.count, size), number >= size.count);
        let mut revision = Revision::first_of(number + 2).encode();
        revision.extend(deleted.then_some(b't'));
        let stored = KeyValue { key: key.as_bytes(), value: if deleted { &[] } else { &value }, ..KeyValue::default() };
        writer.put(&revision, &stored.encode()).unwrap();
    }
    writer.end_bucket(b"key").unwrap();
    writer.end_bucket(b"meta").unwrap();
    writer.finish().unwrap();
    let content = read_database_content(&File::open(dir.join("snapshot.db")).unwrap()).unwrap();
    keep(&cli, "large", content);
    forget_reader(&dir.join("manifest.json"));
    let (revision, change) = (size.count.to_string(), (size.count + 2).to_string());
    for words in [
        &["backups", "verify", "large"][..],
        &["history", "--backup", "large"],
        &["backups", "diff", "large", "--revision", &revision],
        &["restore-keys", "--change", &change, "--from", "large", "--plan", "--accept", "room"],
    ] {
        let began = Instant::now();
        let memory = most(&cli, words);
        println!("{} MB, {} s: {}", memory >> 20, began.elapsed().as_secs(), words.join(" "));
        assert!(memory < BOUND, "{words:?}: {memory}");
    }
}

#[test]
fn eight_gigabytes_are_read_in_200_megabytes() {
    let size = Size { count: 8_000_000, value: 900, digits: 10 };
    for (what, memory) in measured(size) {
        assert!(memory < BOUND, "{what}: {memory}");
    }
}
