//! `backups verify --boot`: what a throw-away etcd proves of a backup, and what speaks against the backup and what does not.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::wait_until;

const INVENTORY: &str = "clusters:\n  c:\n    endpoints: [http://127.0.0.1:1]\n    backups: {store: library}\n";

pub fn serving(version: &str, flags: &[&str]) -> Etcds {
    let etcds = Etcds::start(version, 1, false, flags);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    etcds
}

/// A world whose etcd programs are those of a version.
pub fn cli_with(version: &str) -> Cli {
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let system = std::env::var("PATH").unwrap_or_default();
    let first = cli.work().join("bin");
    let path = format!("{}:{}:{system}", first.display(), binary_dir(version).display());
    cli.set("PATH", &path);
    cli
}

/// A program of this name that comes before the real one, which is `$REAL`.
fn pretend(cli: &Cli, name: &str, script: &str) {
    let real = binary_dir(DEFAULT_VERSION).join(name);
    let path = cli.write(&format!("bin/{name}.sh"), &format!("#!/bin/sh\nREAL={}\n{script}\n", real.display()));
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    crate::support::launcher::build(&path.with_extension(""));
}

#[test]
fn a_script_is_never_started_and_a_launcher_must_open_the_copy() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    let _ = cli.run(["backups", "add", &snapshot_of(&etcds, "b.db").to_string_lossy()]).code(0);
    let started = cli.work().join("started");
    let version = "[ \"$1\" = --version ] && exec $REAL \"$@\"";
    pretend(&cli, "etcd", &format!("{version}\necho $$ >{}; exec sleep 600", started.display()));

    let _ = cli.run(["backups", "verify", "b", "--boot"]).code(1).stderr_contains(&["has not opened the temporary"]);
    let process = PathBuf::from("/proc").join(fs::read_to_string(&started).unwrap().trim());
    wait_until("the launcher is killed", || !process.exists());

    fs::remove_file(&started).unwrap();
    fs::rename(cli.work().join("bin/etcd.sh"), cli.work().join("bin/etcd")).unwrap();
    let _ = cli.run(["backups", "verify", "b", "--boot"]).code(0).stderr_contains(&["starts from it"]);
    assert!(!started.exists());
}

pub fn manifest(cli: &Cli, name: &str) -> String {
    fs::read_to_string(cli.work().join(format!("library/c/{name}/manifest.json"))).unwrap()
}

fn snapshot_of(etcds: &Etcds, name: &str) -> PathBuf {
    let path = etcds.path(name);
    etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
    path
}

pub fn put_v2(etcds: &Etcds) {
    let mut stream = TcpStream::connect(("127.0.0.1", etcds.nodes[0].client.number)).unwrap();
    let request = "PUT /v2/keys/kept?value=1 HTTP/1.0\r\nHost: etcd\r\n\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.0 201"), "{response}");
}

/// Nothing here is the backup's fault: its manifest stays as it is, byte for byte, and it stays the newest verified one.
#[test]
fn local_boot_failure_does_not_mark_the_backup_as_corrupt() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    let file = snapshot_of(&etcds, "b.db");
    let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
    let before = manifest(&cli, "b");
    let version = "[ \"$1\" = --version ] || [ \"$1\" = version ] && exec $REAL \"$@\"";
    for (program, ends, reason) in [
        (
            "etcdutl",
            "echo 'write data/member/snap/db: no space left on device' >&2; exit 1",
            "write data/member/snap/db",
        ),
        ("etcdutl", "exit 0", "cannot restore it"),
        ("etcd", "echo 'bind: operation not permitted'; exit 1", "operation not permitted"),
        ("etcd", "echo 'wal: no space left on device, walpb: crc mismatch'; exit 1", "no space left on device"),
        ("etcd", "kill -9 $$", "ended at its start"),
    ] {
        pretend(&cli, program, &format!("{version}\n{ends}"));
        let told = cli.run(["backups", "verify", "b", "--boot"]).code(1).stderr_contains(&[
            reason,
            "cannot verify 1 backup",
            "no corruption was found",
        ]);
        assert!(!told.stderr.contains("failed verification"), "{told:?}");
        assert_eq!(manifest(&cli, "b"), before, "{reason}");
        fs::remove_file(cli.work().join("bin").join(program)).unwrap();
    }
    let _ = cli
        .run(["backups", "verify", "b", "--boot"])
        .code(0)
        .stderr_contains(&[&format!("etcd {DEFAULT_VERSION} starts from it")]);
}

/// Another etcd on the PATH proves nothing for the version that the cluster has.
#[test]
fn boot_uses_the_binaries_from_the_inventory() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let mut cli = cli_with(DEFAULT_VERSION);
    cli.set("PATH", "/usr/bin:/bin");
    let inventory = fs::read_to_string(cli.work().join("etcdops.yaml")).unwrap();
    let named =
        inventory.replacen("  c:\n", &format!("  c:\n    tools: {}\n", binary_dir(DEFAULT_VERSION).display()), 1);
    assert_ne!(named, inventory);
    cli.write("etcdops.yaml", &named);
    let file = snapshot_of(&etcds, "b.db");
    let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
    let _ = cli
        .run(["backups", "verify", "b", "--boot"])
        .code(0)
        .stderr_contains(&[&format!("etcd {DEFAULT_VERSION} starts from it")]);
}

/// Neither the etcd that runs on the backup's secrets nor its folder outlives the command.
#[test]
fn interrupted_boot_leaves_no_process_or_file() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    let file = snapshot_of(&etcds, "b.db");
    let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
    let started = cli.work().join("started");
    let version = "[ \"$1\" = --version ] && exec $REAL \"$@\"";
    let runs = format!("echo $$ >{0}.new; mv {0}.new {0}; exec sleep 600", started.display());
    pretend(&cli, "etcd", &format!("{version}\n{runs}"));
    let left = || {
        let entries = fs::read_dir(cli.work().join("library/c")).unwrap();
        entries.filter(|entry| entry.as_ref().unwrap().file_name() != "b").count()
    };
    for (signal, code) in
        [(Signal::INT, Some(4)), (Signal::TERM, Some(4)), (Signal::HUP, Some(4)), (Signal::KILL, None)]
    {
        let mut command = cli.command();
        command.args(["backups", "verify", "b", "--boot"]);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_until("etcd is started", || started.exists());
        let etcd = fs::read_to_string(&started).unwrap().trim().parse().unwrap();
        fs::remove_file(&started).unwrap();
        kill_process(Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap(), signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), code, "{signal:?}");
        wait_until("etcd is gone", || test_kill_process(Pid::from_raw(etcd).unwrap()).is_err());
        assert_eq!(left(), usize::from(signal == Signal::KILL), "{signal:?}");
    }
    fs::remove_file(cli.work().join("bin/etcd")).unwrap();
    let _ = cli.run(["backups", "verify", "b", "--boot"]).code(0);
    assert_eq!(left(), 0, "the next one clears up");
}

/// etcd's own answer, and its content: another store of the same size, revision and number of keys has a different hash.
#[test]
fn backup_is_marked_as_corrupt_if_etcd_rejects_it_or_its_hash_differs() {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let cli = cli_with(DEFAULT_VERSION);
    for name in ["corrupt", "other"] {
        let file = snapshot_of(&etcds, &format!("{name}.db"));
        let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
    }
    let version = "[ \"$1\" = --version ] || [ \"$1\" = version ] && exec $REAL \"$@\"";
    pretend(&cli, "etcd", &format!("{version}\necho 'panic: walpb: crc mismatch'; exit 2"));
    let _ = cli
        .run(["backups", "verify", "corrupt", "--boot"])
        .code(1)
        .stderr_contains(&["1 backup failed verification", "crc mismatch"]);
    let _ = cli.run(["backups", "show", "corrupt"]).stdout_contains(&["DAMAGED"]);
    fs::remove_file(cli.work().join("bin/etcd")).unwrap();

    let stranger = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || stranger.etcdctl(0, &["put", "first", "2"]).status.success());
    let file = snapshot_of(&stranger, "stranger.db");
    // `snapshot restore FILE …`: of another file.
    pretend(&cli, "etcdutl", &format!("{version}\nshift 3\nexec $REAL snapshot restore {} \"$@\"", file.display()));
    let _ = cli
        .run(["backups", "verify", "other", "--boot"])
        .code(1)
        .stderr_contains(&["1 backup failed verification", "has the hash"]);
}

/// Up to the latest revision, and gone from the database when this returns.
fn compact_all(etcds: &Etcds) {
    let at = etcds.control(0, &["get", "any", "-w", "fields"]);
    let revision = at.lines().find_map(|line| line.strip_prefix("\"Revision\" : ")).unwrap();
    etcds.control(0, &["compact", "--physical", revision]);
}

/// Older versions drop the deletion with which the history ends: the last entry in the file is older than the store, which is served all the
/// same.
#[test]
fn a_store_whose_last_write_was_a_deletion_is_backed_up_after_a_compaction() {
    for version in ["3.3.25", "3.4.23", "3.5.16"] {
        let etcds = serving(version, &[]);
        etcds.control(0, &["put", "second", "2"]);
        etcds.control(0, &["del", "first"]);
        compact_all(&etcds);
        let cli = cli_with(version);
        cli.write("etcdops.yaml", &INVENTORY.replace("http://127.0.0.1:1", &etcds.url(0)));
        let _ = cli.run(["backup", "--yes"]).code(0);
        let message = format!("etcd {version} starts from it");
        let _ = cli.run(["backups", "verify", "--boot"]).code(0).stderr_contains(&[&message]);
    }
}

/// Deleted keys, history that was compacted up to a tombstone, auth: each etcd that reports a hash agrees with our computation.
#[test]
fn every_version_serves_the_hash_that_is_in_the_file() {
    let etcds = serving("3.5.16", &[]);
    for number in 0..30 {
        etcds.control(0, &["put", &format!("key{}", number % 7), &number.to_string()]);
    }
    etcds.control(0, &["del", "key3"]);
    etcds.control(0, &["put", "key3", "again"]);
    etcds.control(0, &["del", "key4"]);
    compact_all(&etcds);
    etcds.control(0, &["put", "key1", "after"]);
    etcds.control(0, &["put", "key4", "after"]);
    etcds.control(0, &["del", "key5"]);
    etcds.control(0, &["user", "add", "root:secret"]);
    etcds.control(0, &["user", "grant-role", "root", "root"]);
    let file = etcds.path("b.db");
    etcds.control(0, &["snapshot", "save", &file.to_string_lossy()]);
    etcds.control(0, &["auth", "enable"]);
    let secured = etcds.path("secured.db");
    let saved = ["--user", "root:secret", "snapshot", "save", &secured.to_string_lossy()];
    etcds.control(0, &saved);
    for version in ["3.5.16", DEFAULT_VERSION, "3.6.16", "3.7.3"] {
        let cli = cli_with(version);
        for file in [&file, &secured] {
            let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
        }
        let message = format!("etcd {version} starts from it");
        let told = cli.run(["backups", "verify", "--all", "--boot"]).code(0);
        assert_eq!(told.stderr.matches(&message).count(), 2, "{version}: {told:?}");
    }
}

/// A data directory is started as it is, alone; with v2 data by the last version that reads it.
#[test]
fn offline_backup_boots_on_a_compatible_version() {
    for (wrote, v2) in
        [("3.4.23", true), ("3.4.23", false), (DEFAULT_VERSION, true), (DEFAULT_VERSION, false), ("3.7.3", false)]
    {
        let flags: &[&str] = if v2 { &["--enable-v2"] } else { &[] };
        let mut etcds = serving(wrote, flags);
        if v2 {
            put_v2(&etcds);
        }
        etcds.control(0, &["put", "second", "2"]);
        etcds.control(0, &["del", "first"]);
        etcds.kill(0);
        let data = etcds.nodes[0].dir.join("data").to_string_lossy().into_owned();
        for version in [DEFAULT_VERSION, "3.7.3"] {
            let cli = cli_with(version);
            let _ = cli.run(["backups", "add", &data, "--name", "cold"]).code(0);
            let older = wrote == "3.7.3" && version == DEFAULT_VERSION;
            let message = match (v2, older) {
                (true, _) if version == "3.7.3" => "boot test skipped: etcd 3.7.3 here reads no v2 data".to_owned(),
                (_, true) => format!("boot test skipped: etcd {version} here is older than the backup's data"),
                // A member goes from version to version, one minor at a time; the log of an older one is beyond it.
                _ if wrote != version && version == "3.7.3" => "another version wrote the data".to_owned(),
                _ => format!("etcd {version} starts from it"),
            };
            let _ = cli.run(["backups", "verify", "--boot"]).code(0).stderr_contains(&[&message]);
            let left = fs::read_dir(cli.work().join("library/c")).unwrap().count();
            assert_eq!(left, 1, "the throw-away folder is gone");
        }
    }
}

/// Its output, with etcd's old API if requested.
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn old_backup(version: &str, from: &str, to: &std::path::Path, more: &[&str]) {
    let mut command = std::process::Command::new(binary_dir(version).join("etcdctl"));
    command.env("ETCDCTL_API", "2").args(["backup", "--data-dir", from, "--backup-dir"]);
    let output = command.arg(to).args(more).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

/// v2 data comes back from starts alone, with its keys; also if there is no other data.
#[test]
fn etcdctl_backup_boots_with_its_v2_keys() {
    for wrote in ["3.3.25", "3.4.23"] {
        let mut etcds = serving(wrote, &["--enable-v2"]);
        put_v2(&etcds);
        // etcd writes its database for it.
        snapshot_of(&etcds, "written.db");
        etcds.kill(0);
        let data = etcds.nodes[0].dir.join("data").to_string_lossy().into_owned();
        let (whole, old) = (etcds.path("whole"), etcds.path("old"));
        old_backup(wrote, &data, &whole, &["--with-v3"]);
        old_backup(wrote, &data, &old, &[]);
        for version in ["3.3.25", "3.4.23", "3.7.3"] {
            let cli = cli_with(version);
            for dir in [&whole, &old] {
                let dir = dir.to_string_lossy();
                let _ = cli.run(["backups", "add", &dir, "--v2-backup"]).code(0);
            }
            let message = match (wrote, version) {
                ("3.4.23", "3.3.25") => {
                    "boot test skipped: etcd 3.3.25 here is older than the backup's data".to_owned()
                }
                (_, "3.7.3") => "boot test skipped: etcd 3.7.3 here reads no v2 data".to_owned(),
                _ => format!("etcd {version} starts from it, with 1 key of the v2 API"),
            };
            let told = cli.run(["backups", "verify", "--all", "--boot"]).code(0);
            assert_eq!(told.stderr.matches(&message).count(), 2, "{wrote} {version}: {told:?}");
            let _ = cli.run(["backups", "show", "whole"]).stdout_contains(&["keys            1"]);
            let _ = cli.run(["backups", "show", "old"]).stdout_contains(&["keys            0"]);
        }
    }
}

/// The etcd of older distributions proves a snapshot as well; of a newer cluster's it says that it cannot.
#[test]
fn an_older_etcd_boots_a_snapshot_too() {
    for version in ["3.3.25", "3.4.23"] {
        let etcds = serving(version, &[]);
        let file = snapshot_of(&etcds, "b.db");
        let cli = cli_with(version);
        let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
        let message = format!("etcd {version} starts from it");
        let _ = cli.run(["backups", "verify", "--boot"]).code(0).stderr_contains(&[&message]);
    }
    let etcds = serving(DEFAULT_VERSION, &[]);
    // Only then the snapshot contains its version.
    wait_until("the cluster version is decided", || {
        let path = snapshot_of(&etcds, "decided.db");
        let decided = fs::read(&path).unwrap().windows(5).any(|word| word == b"3.5.0");
        fs::remove_file(path).unwrap();
        decided
    });
    let file = snapshot_of(&etcds, "newer.db");
    let cli = cli_with("3.4.23");
    let _ = cli.run(["backups", "add", &file.to_string_lossy()]).code(0);
    let told = cli.run(["backups", "verify", "--boot"]).code(0);
    assert!(told.stderr.contains("etcd 3.4.23"), "{told:?}");
}
