//! Every command that takes a backup recognizes every form of it, also in an archive.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use etcdops::base::files::write_private;
use etcdops::etcd_files::bolt::Writer;

use crate::etcd::backups_boot::{cli_with, put_v2, serving};
use crate::etcd::backups_packed::{gzip, tar, zip};
use crate::etcd::history::json;
use crate::etcd::restore_keys::{cli_for, value};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};

const SEGMENT: &str = "member/wal/0000000000000000-0000000000000000.wal";

/// A backup of a cluster with the v3 key `first` and one v2 key.
struct Sample {
    path: PathBuf,
    form: &'static str,
    has_v3_keys: bool,
}

/// Runs `etcdctl backup` on the first member, which must be stopped.
pub fn run_etcdctl_backup(etcds: &Etcds, version: &str, name: &str, flags: &[&str]) -> PathBuf {
    let (data, dir) = (etcds.nodes[0].dir.join("data"), etcds.path(name));
    let mut etcdctl = Cli::new().command_at(&binary_dir(version).join("etcdctl"));
    etcdctl.current_dir("/").env("ETCDCTL_API", "2").arg("backup").args(flags);
    let made = etcdctl.arg("--data-dir").arg(data).arg("--backup-dir").arg(&dir).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    dir
}

/// The preallocated space would only make the tests slow.
fn shrink(data_dir: &Path) {
    for (name, size) in [(SEGMENT, 1 << 16), ("member/snap/db", 1 << 17), ("member/wal/0.tmp", 0)] {
        if let Ok(file) = File::options().write(true).open(data_dir.join(name)) {
            file.set_len(size.min(file.metadata().unwrap().len())).unwrap();
        }
    }
}

fn make_samples(version: &str) -> (Etcds, Vec<Sample>) {
    let mut etcds = serving(version, &["--enable-v2"]);
    put_v2(&etcds);
    etcds.control(0, &["snapshot", "save", &etcds.path("snapshot").to_string_lossy()]);
    etcds.kill(0);

    let data = etcds.nodes[0].dir.join("data");
    let with_v3 = run_etcdctl_backup(&etcds, version, "with-v3", &["--with-v3"]);
    let only_v2 = run_etcdctl_backup(&etcds, version, "only-v2", &[]);
    for dir in [&data, &with_v3, &only_v2] {
        shrink(dir);
    }
    fs::copy(data.join("member/snap/db"), etcds.path("db")).unwrap();
    tar::Archive::new(&tar(&[(".", &data.join("member"))])[..]).unpack(etcds.path("renamed")).unwrap();

    let table = [
        (etcds.path("snapshot"), "snapshot", true),
        (etcds.path("db"), "database", true),
        (data.join("member"), "data-dir", true),
        (etcds.path("renamed"), "data-dir", true),
        (data, "data-dir", true),
        (with_v3, "v2-backup", true),
        (only_v2.join("member"), "v2-backup", false),
        (only_v2, "v2-backup", false),
    ];
    (etcds, table.map(|(path, form, has_v3_keys)| Sample { path, form, has_v3_keys }).into())
}

/// The path itself, and its archives in `dir`. One archive has the content of a directory at its top level.
fn pack_in_every_way(path: &Path, dir: &Path) -> Vec<String> {
    fs::create_dir_all(dir).unwrap();
    let name = format!("backups/{}", path.file_name().unwrap().display());
    let nested = tar(&[(&name, path)]);

    write_private(&dir.join("a.tar"), &nested).unwrap();
    if path.is_dir() {
        gzip(&tar(&[(".", path)]), &dir.join("b.gz"));
    } else {
        gzip(&fs::read(path).unwrap(), &dir.join("b.gz"));
    }
    write_private(&dir.join("c.tar.zst"), &zstd::encode_all(&nested[..], 1).unwrap()).unwrap();
    let files = read_files(&name, path);
    zip(&files.iter().map(|(name, bytes)| (name.as_str(), &bytes[..])).collect::<Vec<_>>(), &dir.join("d.zip"));

    let archives = ["a.tar", "b.gz", "c.tar.zst", "d.zip"].map(|name| dir.join(name));
    std::iter::once(path.to_owned()).chain(archives).map(|path| path.display().to_string()).collect()
}

fn read_files(name: &str, path: &Path) -> Vec<(String, Vec<u8>)> {
    let Ok(entries) = fs::read_dir(path) else { return vec![(name.to_owned(), fs::read(path).unwrap())] };
    entries
        .flatten()
        .flat_map(|entry| read_files(&format!("{name}/{}", entry.file_name().display()), &entry.path()))
        .collect()
}

#[track_caller]
fn expect_refusal(cli: &Cli, arguments: &[&str], code: i32, reason: &str) -> String {
    let message = cli.run(arguments).code(code).stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains(reason), "{arguments:?}: {message}");
    message
}

fn check_commands(version: &str, sample: &Sample, path: &str) {
    let cli = cli_with(version);
    let is_directory = ["data-dir", "v2-backup"].contains(&sample.form);

    let _ = cli.run(["backups", "add", path, "--name", "added"]).code(0);
    for source in [path, "added"] {
        let found = &json(&cli, &["backups", "verify", source])["backups"][0];
        let expected = (&sample.form.into(), &u8::from(sample.has_v3_keys).into(), &is_directory.into());
        assert_eq!((&found["form"], &found["keys"], &found["v2_data"]), expected, "{version} {path}");
    }

    if !sample.has_v3_keys {
        expect_refusal(&cli, &["backups", "keys", path], 3, "it has no v3 keys");
        for command in ["salvage", "extract"] {
            expect_refusal(&cli, &["backups", command, path], 3, "intact, but has only v2 data");
        }
        return;
    }

    let mut readable = vec![path, "salvaged"];
    let _ = cli.run(["backups", "salvage", path, "--name", "salvaged"]).code(0);
    if is_directory {
        let _ = cli.run(["backups", "extract", path, "--name", "extracted"]).code(0);
        readable.push("extracted");
    }
    for source in readable {
        let _ = cli.run(["backups", "keys", source]).code(0).stdout("first\n");
    }
}

#[test]
fn every_form_is_recognized_in_every_archive() {
    for version in ["3.3.25", "3.4.23", "3.5.16"] {
        let (etcds, samples) = make_samples(version);
        for (number, sample) in samples.iter().enumerate() {
            for path in pack_in_every_way(&sample.path, &etcds.path(&format!("packed-{number}"))) {
                check_commands(version, sample, &path);
            }
        }
    }
}

/// A rehearsal runs `recover --from-backup` with the path.
#[test]
fn every_form_is_restored() {
    let (etcds, samples) = make_samples("3.4.23");
    let target = serving(DEFAULT_VERSION, &[]);
    for sample in samples {
        let archive = &pack_in_every_way(&sample.path, &etcds.path("packed"))[2];
        let rehearsal = json(&cli_with("3.4.23"), &["rehearse", archive]);
        assert!(rehearsal["failure"].is_null(), "{}: {rehearsal}", sample.path.display());

        target.control(0, &["del", "first"]);
        let restore = ["restore-keys", "first", "--from", archive, "--yes"];
        if sample.has_v3_keys {
            let _ = cli_for(&target).run(restore).code(0);
            assert_eq!(value(&target, "first"), "1");
        } else {
            expect_refusal(&cli_for(&target), &restore, 3, "it has no v3 keys");
        }
    }
}

/// Such a member keeps the IDs that `etcdctl backup` has generated.
#[test]
fn a_member_that_was_started_from_an_etcdctl_backup_is_a_data_directory() {
    for version in ["3.3.25", "3.5.16"] {
        let mut etcds = serving(version, &["--enable-v2", "--force-new-cluster"]);
        etcds.kill(0);
        let (backup, data) = (run_etcdctl_backup(&etcds, version, "backup", &[]), etcds.nodes[0].dir.join("data"));
        fs::rename(&data, etcds.path("old")).and_then(|()| fs::rename(backup, &data)).unwrap();
        etcds.start_again(0);
        crate::support::wait_until("etcd serves", || etcds.etcdctl(0, &["put", "second", "2"]).status.success());
        etcds.control(0, &["defrag"]);
        etcds.kill(0);
        shrink(&data);

        assert_eq!(json(&cli_with(version), &["backups", "show", &data.to_string_lossy()])["form"], "data-dir");
    }
}

#[test]
fn an_unknown_format_is_not_reported_as_damage() {
    let (etcds, _) = make_samples("3.3.25");
    let cli = cli_with("3.3.25");
    cli.write("notes/text", "hello");
    let mut other = Writer::new(File::create_new(cli.work().join("other.db")).unwrap()).unwrap();
    other.end_bucket(b"containers").unwrap();
    other.finish().unwrap();
    fs::rename(etcds.path("only-v2/member/snap/db"), cli.work().join("empty.db")).unwrap();
    let without_database = etcds.path("only-v2").display().to_string();

    for (path, reason) in [
        ("notes/text", "not recognized"),
        ("./notes", "not a data directory"),
        ("./other.db", "not of etcd"),
        ("./empty.db", "the empty database of `etcdctl backup`"),
        (without_database.as_str(), "before etcd 3.3"),
    ] {
        for (command, code) in [("verify", 1), ("add", 3), ("keys", 3), ("extract", 3), ("salvage", 3)] {
            let message = expect_refusal(&cli, &["backups", command, path], code, reason);
            assert!(!message.contains("failed verification") && !message.contains("backups salvage"), "{message}");
        }
    }
    let _ = cli.run(["backups", "add", &without_database, "--v2-backup"]).code(0);
}
