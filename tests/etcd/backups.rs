//! The library on this machine without any cluster: taken in, listed, shown, verified, booted, copied, pruned.

use std::fs;
use std::path::{Path, PathBuf};

use etcdops::base::files::replace;
use serde_json::Value;

use crate::support::cli::{Cli, binary_path};
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::wait_until;

const INVENTORY: &str =
    "clusters:\n  c:\n    endpoints: [http://127.0.0.1:1]\n    backups: {store: library, keep: {last: 1}}\n";

fn saved() -> (Etcds, PathBuf) {
    let etcds = Etcds::start(DEFAULT_VERSION, 1, false, &[]);
    wait_until("etcd serves", || etcds.etcdctl(0, &["put", "first", "1"]).status.success());
    etcds.control(0, &["put", "second", "2"]);
    let path = etcds.path("by-hand.db");
    etcds.control(0, &["snapshot", "save", &path.to_string_lossy()]);
    (etcds, path)
}

#[test]
fn foreign_snapshot_is_added_booted_and_copied_and_corruption_is_found() {
    let (etcds, path) = saved();
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let system = std::env::var("PATH").unwrap_or_default();
    cli.set("PATH", &format!("{}:{system}", binary_dir(DEFAULT_VERSION).display()));
    let file = path.to_string_lossy().into_owned();
    let added = cli.run(["backups", "add", &file]);
    assert_eq!(added.code, 0, "{added:?}");
    assert_eq!(cli.run(["backups", "add", &file]).code, 3, "the name is taken");
    let live = etcds.nodes[0].dir.join("data/member/snap/db");
    let refused = cli.run(["backups", "add", &live.to_string_lossy()]).code(3);
    let message = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(message.contains("etcd runs on it") && message.contains("(etcdops backup)"), "{message}");
    let bare = etcds.path("bare.db");
    fs::copy(&live, &bare).unwrap();
    let bare = cli.run(["backups", "add", &bare.to_string_lossy()]);
    assert!(bare.code == 0 && bare.stderr.contains("bare database"), "{bare:?}");

    let listed: Value = serde_json::from_str(&cli.run(["backups", "list", "-o", "json"]).stdout).unwrap();
    let found = listed["backups"].as_array().unwrap();
    let by_hand = found.iter().find(|backup| backup["name"] == "by-hand").unwrap();
    assert_eq!((&by_hand["keys"], &by_hand["form"]), (&Value::from(2), &Value::from("snapshot")), "{by_hand:#}");
    let shown = cli.run(["backups", "show", "by-hand"]).stdout;
    assert!(shown.contains("revision        3") && shown.contains("member          e1"), "{shown}");

    let booted = cli.run(["backups", "verify", "by-hand", "--boot"]);
    assert!(
        booted.code == 0 && booted.stderr.contains(&format!("etcd {DEFAULT_VERSION} starts from it")),
        "{booted:?}"
    );
    let left: Vec<String> = fs::read_dir(cli.work().join("library/c"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .filter(|name| name.starts_with('.'))
        .collect();
    assert!(left.is_empty(), "{left:?}");

    let copied = cli.run(["backups", "copy", "by-hand", "elsewhere"]);
    assert_eq!(copied.code, 0, "{copied:?}");
    assert_eq!(fs::read(cli.work().join("elsewhere/by-hand/snapshot.db")).unwrap(), fs::read(&path).unwrap());
    // Made by others: no rule removes it.
    let pruned = cli.run(["backups", "prune", "--plan"]);
    assert!(pruned.code == 0 && !pruned.stdout.contains("delete"), "{pruned:?}");

    pages_that_another_reader_has_read_are_read_again(&cli);
    let own = cli.work().join("library/c/by-hand/snapshot.db");
    let mut bytes = fs::read(&own).unwrap();
    bytes[5000] ^= 0x10;
    fs::remove_file(&own).unwrap();
    std::io::Write::write_all(&mut fs::File::create(&own).unwrap(), &bytes).unwrap();
    let torn = cli.write("library/c/torn/manifest.json", "{");
    let damaged = cli.run(["backups", "verify", "--all"]);
    let has = |name: &str| damaged.stderr.contains(name);
    assert!(damaged.code == 1 && has("by-hand") && has("torn"), "{damaged:?}");
    fs::remove_dir_all(torn.parent().unwrap()).unwrap();
    assert_eq!(cli.run(["backups", "copy", "by-hand", "again"]).code, 3);

    what_cannot_be_read_now_is_not_called_damaged(&cli);
    damage_is_told_where_it_cannot_be_recorded(&cli);
}

/// Nothing can be written, as on a full disk or one that is read-only: what is damaged is called so all the same.
#[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
fn damage_is_told_where_it_cannot_be_recorded(cli: &Cli) {
    let verified = |name: &str| {
        let line = "trap '' XFSZ; ulimit -f 0; exec \"$0\" \"$@\"";
        let mut command = std::process::Command::new("bash");
        command.args(["-c", line]).arg(binary_path()).args(["backups", "verify", name]);
        let output = command.env_clear().envs(cli.environment()).current_dir(cli.work()).output().unwrap();
        let message = String::from_utf8_lossy(&output.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
        assert_eq!(output.status.code(), Some(1), "{message}");
        message
    };
    let own = cli.work().join("library/c/by-hand");
    fs::remove_dir_all(&own).unwrap();
    fs::rename(cli.work().join("elsewhere/by-hand"), &own).unwrap();
    let whole = verified("by-hand");
    assert!(
        whole.contains("cannot verify 1 backup")
            && whole.contains("the backup is intact, but the result could not be recorded"),
        "{whole}"
    );
    change(&own.join("snapshot.db"), 5000);
    let damaged = verified("by-hand");
    assert!(
        damaged.contains("1 backup failed verification") && damaged.contains("which could not be recorded"),
        "{damaged}"
    );
}

/// The digest alone is enough for what this reader has read itself: a wrong statement about the content, which no digest shows, is found
/// only by one that reads the pages.
fn pages_that_another_reader_has_read_are_read_again(cli: &Cli) {
    let path = cli.work().join("library/c/by-hand/manifest.json");
    let whole = fs::read_to_string(&path).unwrap();
    let wrong = || {
        let mut manifest: Value = serde_json::from_str(&whole).unwrap();
        manifest["hash"] = "1".into();
        manifest
    };
    let verified = |manifest: &Value| {
        replace(&path, manifest.to_string().as_bytes()).unwrap();
        cli.run(["backups", "verify", "by-hand"])
    };
    assert_eq!(verified(&wrong()).code, 0, "its bytes are the known ones");
    let mut another = wrong();
    another.as_object_mut().unwrap().remove("reader");
    let read = verified(&another);
    assert!(read.code == 1 && read.stderr.contains("etcd's hash of it"), "{read:?}");
    replace(&path, whole.as_bytes()).unwrap();
    let _ = cli.run(["backups", "verify", "by-hand"]).code(0);
}

/// A file that gives no bytes may be as good as ever; one that is gone is not.
fn what_cannot_be_read_now_is_not_called_damaged(cli: &Cli) {
    let own = cli.work().join("library/c/bare/snapshot.db");
    let away = cli.work().join("away.db");
    fs::rename(&own, &away).unwrap();
    std::os::unix::fs::symlink(&own, &own).unwrap();
    let told = cli.run(["backups", "verify", "bare"]);
    assert!(told.code == 1 && told.stderr.contains("cannot be read: Too many levels of symbolic links"), "{told:?}");
    fs::remove_file(&own).unwrap();
    fs::rename(&away, &own).unwrap();
    let shown = cli.run(["backups", "show", "bare"]).stdout;
    assert!(!shown.contains("DAMAGED"), "{shown}");
    whose_a_manifest_is_stays(cli);
    fs::rename(&own, &away).unwrap();
    let told = cli.run(["backups", "verify", "bare"]);
    assert!(told.code == 1 && told.stderr.contains("the file is gone"), "{told:?}");
    assert!(cli.run(["backups", "show", "bare"]).stdout.contains("DAMAGED"));
}

/// Root verifies what a user has taken, who must be able to read it afterwards.
fn whose_a_manifest_is_stays(cli: &Cli) {
    use std::os::unix::fs::PermissionsExt;
    let manifest = cli.work().join("library/c/bare/manifest.json");
    fs::set_permissions(&manifest, fs::Permissions::from_mode(0o640)).unwrap();
    let _ = cli.run(["backups", "verify", "bare"]).code(0);
    assert_eq!(fs::metadata(&manifest).unwrap().permissions().mode() & 0o777, 0o640);
}

/// Pages have no checksums: the changed value can be read, and only the digest shows the damage.
#[test]
fn corrupt_value_is_reported_and_the_rest_can_be_salvaged() {
    let (_etcds, path) = saved();
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let bytes = fs::read(&path).unwrap();
    change(&path, bytes.windows(6).rposition(|window| window == b"second").unwrap());
    let file = path.to_string_lossy().into_owned();
    let words = ["perhaps within values", "etcdops backups salvage"];
    let _ = cli.run(["backups", "add", &file]).code(3).stderr_contains(&words);
    let _ = cli.run(["backups", "salvage", &file]).code(0);
}

#[test]
fn timer_plan_shows_the_units_and_refuses_settings_that_would_not_work() {
    let mut cli = Cli::new();
    cli.write("my etcdops.yaml", INVENTORY);
    let plan = ["--config", "my etcdops.yaml", "backup", "--install-timer", "6h", "--plan"];
    let shown = cli.run(plan).code(0).stdout;
    let inventory = Path::new("$ROOT").join(cli.work().file_name().unwrap()).join("my etcdops.yaml");
    let command = format!("\"{}\" \"--cluster\" c backup \"--yes\"", inventory.display());
    for part in [
        "etcdops-backup-c.service:",
        "etcdops-backup-c.timer:",
        &command,
        "OnCalendar=*-*-* 00/6:00:00",
        "Persistent=true",
        "daemon-reload",
        "start etcdops-backup-c.service",
    ] {
        assert!(shown.contains(part), "no {part} in\n{shown}");
    }
    let without_hooks = cli.run(["--no-hooks"].into_iter().chain(plan)).code(0).stdout;
    assert!(without_hooks.contains("\"--no-hooks\" backup"), "{without_hooks}");
    let _ = cli
        .run(["--config", "my etcdops.yaml", "backup", "--install-timer", "1m", "--plan"])
        .code(2)
        .stderr_contains(&["too often", "5m"]);
    let _ = cli
        .run(["--config", "my etcdops.yaml", "backup", "--remove-timer"])
        .code(0)
        .stderr_contains(&["There is no timer"]);
    cli.set("ETCDOPS_USER", "root");
    let _ = cli.run(plan).code(2).stderr_contains(&["$ETCDOPS_USER, which the timer will not have"]);
}

/// A data directory in three forms, missing and changed parts, and the refusal of one with a running etcd.
#[test]
fn data_directory_is_added_only_if_intact_and_corruption_is_located() {
    let (mut etcds, _) = saved();
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let data = etcds.nodes[0].dir.join("data");
    let add = |words: &[&str]| cli.run([&["backups", "add"], words].concat());
    let whole = data.to_string_lossy().into_owned();
    let refused = add(&[&whole]);
    assert!(refused.code == 3 && refused.stderr.contains("etcd runs on it"), "{refused:?}");
    etcds.kill(0);
    let _ = add(&[&whole]).code(0);
    let _ = add(&[&data.join("member").to_string_lossy(), "--name", "member"]).code(0);
    let log = etcds.nodes[0].dir.join("apart-wal");
    fs::rename(data.join("member/wal"), &log).unwrap();
    let missing = add(&[&whole, "--name", "apart"]);
    assert!(missing.code == 3 && missing.stderr.contains("member/wal"), "{missing:?}");
    let apart = ["--name", "apart", "--wal-dir", &log.to_string_lossy()];
    let _ = add(&[&[whole.as_str()], &apart[..]].concat()).code(0);

    let listed: Value = serde_json::from_str(&cli.run(["backups", "list", "-o", "json"]).stdout).unwrap();
    let found = listed["backups"].as_array().unwrap();
    assert_eq!(found.len(), 3, "{listed:#}");
    for backup in found {
        assert_eq!(
            (&backup["form"], &backup["revision"], &backup["keys"], &backup["v2_data"]),
            (&Value::from("data-dir"), &Value::from(3), &Value::from(2), &Value::from(false)),
            "{backup:#}"
        );
        assert!(backup["cluster_id"].is_string() && backup["term"].as_u64() >= Some(2), "{backup:#}");
        assert_eq!(backup["members"][0]["name"], "e1", "{backup:#}");
    }
    // An archive of ours that comes from elsewhere.
    let _ = cli.run(["backups", "copy", "apart", "elsewhere"]).code(0);
    let _ = add(&["elsewhere/apart/data.tar", "--name", "moved"]).code(0);
    let _ = cli.run(["backups", "verify", "moved"]).code(0);

    let segment = log.join("0000000000000000-0000000000000000.wal");
    let bytes = fs::read(&segment).unwrap();
    let place = bytes.windows(10).position(|window| window == b"clientURLs");
    change(&segment, place.expect("the member tells its URLs in an entry"));
    let broken = add(&[&whole, "--name", "broken", "--wal-dir", &log.to_string_lossy()]);
    assert!(
        broken.code == 3 && broken.stderr.contains("member/wal/0000000000000000-0000000000000000.wal, byte"),
        "{broken:?}"
    );
    let names = cli.run(["backups", "list"]).stdout;
    assert!(!names.contains("broken"), "{names}");
}

fn change(path: &std::path::Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 0x10;
    fs::remove_file(path).unwrap();
    std::io::Write::write_all(&mut fs::File::create(path).unwrap(), &bytes).unwrap();
}

#[test]
fn boot_test_is_skipped_without_a_local_etcd() {
    let (_etcds, path) = saved();
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    cli.set("PATH", "/nonexistent");
    assert_eq!(cli.run(["backups", "add", &path.to_string_lossy(), "--name", "b"]).code, 0);
    let verified = cli.run(["backups", "verify", "--boot"]);
    assert!(verified.code == 0 && verified.stderr.contains("boot test skipped: no etcd here"), "{verified:?}");
}

#[test]
fn empty_store_and_invalid_files_are_reported_with_a_hint() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let listed = cli.run(["backups", "list"]);
    assert!(listed.code == 0 && listed.stderr.contains("etcdops backup"), "{listed:?}");
    let shown = cli.run(["backups", "show", "x"]);
    assert!(shown.code == 2 && shown.stderr.contains("etcdops backups list"), "{shown:?}");
    for (name, content) in [("empty", ""), ("text", "hello"), ("zeros", "\0\0")] {
        let file = cli.write(name, &content.repeat(if name == "zeros" { 4096 } else { 1 }));
        let added = cli.run(["backups", "add", &file.to_string_lossy()]);
        assert_eq!(added.code, 3, "{name}: {added:?}");
        assert!(added.stderr.contains("nothing was added"), "{name}: {added:?}");
    }
    assert_eq!(cli.run(["backups", "add", "missing"]).code, 3);
    let _ = cli.run(["backups", "add", "/dev/zero"]).code(3).stderr_contains(&["neither a file nor a directory"]);
}
