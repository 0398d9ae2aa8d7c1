//! Backups as people keep them: packed, cut off, encrypted, under a name that is taken.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use etcdops::base::files::write_private;
use serde_json::Value;

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

const INVENTORY: &str = "clusters:\n  c:\n    endpoints: [http://127.0.0.1:1]\n    backups: {store: library}\n";

/// A snapshot, and the data directory of the member, which has stopped.
fn saved() -> (Etcds, PathBuf, PathBuf) {
    let mut etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    let path = etcds.path("s.db");
    etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
    etcds.kill(0);
    let data = etcds.nodes[0].dir.join("data");
    (etcds, path, data)
}

pub fn gzip(content: &[u8], to: &Path) {
    let mut packed = flate2::write::GzEncoder::new(File::create(to).unwrap(), flate2::Compression::fast());
    packed.write_all(content).unwrap();
    packed.finish().unwrap();
}

pub fn tar(files: &[(&str, &Path)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, from) in files {
        if from.is_dir() {
            archive.append_dir_all(name, from).unwrap();
        } else {
            archive.append_path_with_name(from, name).unwrap();
        }
    }
    archive.into_inner().unwrap()
}

pub fn zip(files: &[(&str, &[u8])], to: &Path) {
    let mut archive = zip::ZipWriter::new(File::create(to).unwrap());
    for (name, content) in files {
        archive.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(content).unwrap();
    }
    archive.finish().unwrap();
}

fn listed(cli: &Cli) -> Vec<Value> {
    let text = cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    serde_json::from_str::<Value>(&text).unwrap()["backups"].as_array().unwrap().clone()
}

#[test]
fn compressed_and_archived_backups_are_added() {
    let (_etcds, snapshot, data) = saved();
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let file = |name: &str| cli.work().join(name);
    let bytes = fs::read(&snapshot).unwrap();
    gzip(&bytes, &file("a.db.gz"));
    zip(&[("__MACOSX/._s.db", b"x"), ("s.db", &bytes)], &file("b.zip"));
    write_private(&file("c.tar"), &tar(&[("dumps/s.db", &snapshot)])).unwrap();
    gzip(&tar(&[("s.db", &snapshot)]), &file("d.tgz"));
    let packed = zstd::encode_all(&bytes[..], 1).unwrap();
    write_private(&file("e.db.zst"), &packed).unwrap();
    gzip(&tar(&[("var/lib/etcd", &data)]), &file("f.tar.gz"));
    for name in ["a.db.gz", "b.zip", "c.tar", "d.tgz", "e.db.zst", "f.tar.gz"] {
        let _ = cli.run(["backups", "add", name]).code(0);
    }
    let found = listed(&cli);
    assert_eq!(found.len(), 6, "{found:#?}");
    let own = etcdops::base::hash::sha256_hex(&bytes);
    for backup in &found {
        let is_dir = backup["name"] == "f";
        assert_eq!(backup["keys"], 1, "{backup:#}");
        assert_eq!(backup["form"], if is_dir { "data-dir" } else { "snapshot" }, "{backup:#}");
        assert!(is_dir || backup["sha256"] == own.as_str(), "{backup:#}");
    }
    let _ = cli.run(["backups", "verify", "--all"]).code(0);
    let left = fs::read_dir(file("library/c")).unwrap();
    let left: Vec<_> = left.map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left.len(), 6, "nothing else stays: {left:?}");
}

/// A new name for an unusable file would be typed for nothing.
#[test]
fn invalid_content_is_reported_before_a_name_conflict() {
    let (_etcds, snapshot, _) = saved();
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let _ = cli.run(["backups", "add", &snapshot.to_string_lossy()]).code(0);
    let bytes = fs::read(&snapshot).unwrap();
    let refused = |name: &str, content: &[u8], words: &[&str]| {
        write_private(&cli.work().join(name), content).unwrap();
        let _ = cli.run(["backups", "add", name]).code(3).stderr_contains(words);
    };
    refused("s.db", b"", &["the file is empty"]);
    refused("s.db", &bytes[..bytes.len() - 700], &["it is cut off"]);
    refused("s.db", &bytes[..bytes.len() / 1024 * 512], &["truncated: its meta page counts"]);
    refused("s.db", b"hello", &["not recognized"]);
    refused("s.db", b"{\"kind\": \"List\"}", &["a text file (JSON)"]);
    refused("s.gz", &[0x1f, 0x8b, 8, 0, 0], &["gzip file", "cut off"]);
    refused("s.db.xz", b"\xfd7zXZ\0rest", &["an xz file", "xz -dc s.db.xz >s.db && etcdops backups add s.db"]);

    // Only then its name.
    zip(&[("s.db", &bytes)], &cli.work().join("s.zip"));
    let _ = cli.run(["backups", "add", "s.zip"]).code(3).stderr_contains(&["already in the backup store as s"]);
    let (_etcds, other, _) = saved();
    gzip(&fs::read(other).unwrap(), &cli.work().join("s.db.gz"));
    let _ = cli.run(["backups", "add", "s.db.gz"]).code(3).stderr_contains(&["another backup named s", "--name s-2"]);
    let _ = cli.run(["backups", "add", "s.db.gz", "--name", "s-2"]).code(0);
    assert_eq!(listed(&cli).len(), 2);
}

#[test]
fn an_archive_with_a_link_never_enters_the_backup_store() {
    let (_etcds, _, data) = saved();
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let with_link = |root: &str| {
        let mut archive = tar::Builder::new(Vec::new());
        // An archive with sparse files is always repacked.
        archive.sparse(false);
        archive.append_dir_all(format!("{root}member"), data.join("member")).unwrap();
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        archive.append_link(&mut header, format!("{root}member/wal/zz.wal"), cli.work().join("target")).unwrap();
        archive.into_inner().unwrap()
    };
    write_private(&cli.work().join("a.tar"), &with_link("")).unwrap();
    gzip(&with_link("v2/"), &cli.work().join("b.tar.gz"));
    for name in ["a.tar", "b.tar.gz"] {
        let refused = cli.run(["backups", "add", name]).code(3);
        let words = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(words.contains("member/wal/zz.wal is a symbolic link"), "{words}");
    }
    assert_eq!(listed(&cli), [Value::Null; 0]);

    // An archive with another layout is repacked from its regular files.
    write_private(&cli.work().join("c.tar"), &with_link("var/lib/etcd/")).unwrap();
    let _ = cli.run(["backups", "add", "c.tar"]).code(0);
    let stored = fs::read(cli.work().join("library/c/c/data.tar")).unwrap();
    assert_eq!(etcdops::etcd_files::archive::check_safe(stored.as_slice()), Ok(()));
}
