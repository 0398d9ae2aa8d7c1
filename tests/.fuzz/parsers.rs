//! Every parser of bytes from outside, as a function of any bytes: for the fuzzer, and for the quick tests of the project.
//! A parser must not panic, hang, or use memory out of proportion.
#![allow(dead_code, reason = "each target uses one of them")]

use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use etcdops::base::yaml::SourceFile;
use etcdops::cluster::inventory::Inventory;
use etcdops::engine::{run, runbook};
use etcdops::etcd_files::kubernetes::{KeyPath, Value, to_yaml};
use etcdops::etcd_files::summary::{self, ReadingDepth};
use etcdops::etcd_files::wal::{Demand, SegmentName, SegmentReader, read_snap};
use etcdops::etcd_files::{archive, data_dir, file};
use etcdops::host::systemd::{env_file, split_words, unit_file};
use etcdops::op::host::any_response::parse_as_every_response;
use etcdops::ui::object_view;

static EMBEDDED: LazyLock<runbook::Catalogue> = LazyLock::new(runbook::Catalogue::embedded);

pub type Parser = fn(&[u8]);

/// All of them by name.
pub const ALL: [(&str, Parser); 9] = [
    ("snapshot", snapshot),
    ("wal", wal),
    ("unit", unit),
    ("environment", environment),
    ("inventory", inventory),
    ("runbook", runbook),
    ("journal", journal),
    ("answer", answer),
    ("kubernetes", kubernetes),
];

pub fn snapshot(bytes: &[u8]) {
    let _ = file::read_database_content(bytes);
    let _ = summary::read_summary(bytes, ReadingDepth::Few);
    let _ = summary::read_summary(bytes, ReadingDepth::All(Instant::now() + Duration::from_secs(1)));
    if let Ok(entries) = archive::list_contiguous_files(bytes) {
        let _ = data_dir::read_archived_data_dir(bytes, &entries, "");
    }
}

pub fn wal(bytes: &[u8]) {
    let _ = read_snap(bytes);
    let mut reader = SegmentReader::new(0, 3);
    reader.open(SegmentName { seq: 0, index: 0 }, bytes.len() as u64, true);
    for part in bytes.chunks(700) {
        if !matches!(reader.feed(part), Ok(Demand::More)) {
            break;
        }
    }
    let _ = reader.close();
    let _ = reader.finish();
}

pub fn kubernetes(bytes: &[u8]) {
    let _ = KeyPath::parse(bytes);
    if let Value::Object(object) = Value::parse(bytes) {
        let _ = object_view::render_object(&object, 80);
        let _ = object.to_manifest().map(|manifest| to_yaml(&manifest));
    }
}

pub fn unit(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = split_words(&text);
    for entry in unit_file::read(&text) {
        let _ = unit_file::replace(&text, &entry, 0..0, "x");
    }
    if let Some(changed) = unit_file::set_variable(&text, "ETCD_NAME", "a b") {
        let _ = unit_file::remove_variable(&changed, "ETCD_NAME");
    }
}

pub fn environment(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = env_file::read(&text);
    let _ = env_file::find_value(&text, "ETCD_NAME");
}

pub fn inventory(bytes: &[u8]) {
    let _ = Inventory::load(&SourceFile::new("etcdops.yaml", String::from_utf8_lossy(bytes)));
}

pub fn runbook(bytes: &[u8]) {
    if let Ok(document) = runbook::parse::parse_runbook(SourceFile::new("x.yaml", String::from_utf8_lossy(bytes))) {
        let _ = runbook::check::check_runbook(&document, &EMBEDDED);
    }
}

pub fn journal(bytes: &[u8]) {
    let _ = run::journal::parse(Path::new("journal"), bytes);
}

/// A host's answer to any request. Also as keys and values between zero bytes, so that a changed byte does not only break the frame.
pub fn answer(bytes: &[u8]) {
    parse_as_every_response(bytes);
    let parts: Vec<&[u8]> = bytes.split(|byte| *byte == 0).collect();
    let mut framed = Vec::with_capacity(bytes.len() * 2);
    for record in parts.as_chunks::<2>().0 {
        framed.extend_from_slice(record[0]);
        framed.extend_from_slice(format!(":{}\n", record[1].len()).as_bytes());
        framed.extend_from_slice(record[1]);
        framed.push(b'\n');
    }
    framed.extend_from_slice(b"end 0 0\n");
    parse_as_every_response(&framed);
}
