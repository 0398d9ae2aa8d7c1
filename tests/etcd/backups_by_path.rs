//! Commands that read a backup take a path, need no inventory, and store nothing.

use std::fs;
use std::os::unix::fs::FileExt;

use etcdops::base::files::write_private;
use etcdops::etcd_files::bolt::Writer;

use crate::etcd::backups_boot::{cli_with, serving};
use crate::etcd::backups_packed::{gzip, tar, zip};
use crate::etcd::history::{json, undo};
use crate::etcd::restore_keys::{cli_for, value};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds, binary_dir};
use crate::support::keys::key;

/// A cluster in which `/app/b` was deleted after `old.db` and before `new.db`.
fn saved() -> Etcds {
    let etcds = serving(DEFAULT_VERSION, &[]);
    let save = |name: &str| etcds.control(0, &["snapshot", "save", &etcds.path(name).to_string_lossy()]);
    for name in ["/app/a", "/app/b"] {
        etcds.control(0, &["put", name, "kept"]);
    }
    save("old.db");
    etcds.control(0, &["del", "/app/b"]);
    save("new.db");
    etcds
}

fn files_below(cli: &Cli) -> String {
    let mut find = cli.command_at("/usr/bin/find".as_ref());
    String::from_utf8(find.arg("..").args(["-printf", "%p %s\n"]).output().unwrap().stdout).unwrap()
}

/// Copies a backup out of a store that encrypts, as the directory `own`.
fn encrypted_backup(etcds: &Etcds, cli: &Cli) {
    let public = key(&cli.work().join("key"));
    let other = Cli::new();
    let backups = format!("{{store: store, encrypt: {{to: [{public}]}}}}");
    other.write("etcdops.yaml", &format!("clusters: {{c: {{endpoints: ['http://127.0.0.1:1'], backups: {backups}}}}}"));
    let _ = other.run(["backups", "add", &etcds.path("new.db").to_string_lossy(), "--name", "own"]).code(0);
    let _ = other.run(["backups", "copy", "own", &cli.work().to_string_lossy()]).code(0);
    fs::copy(cli.work().join("own/snapshot.db.zst.age"), cli.work().join("bare.age")).unwrap();
}

#[test]
fn every_form_is_read_without_an_inventory() {
    let mut etcds = saved();
    // The database of a killed member has only what it has committed.
    etcds.control(0, &["defrag"]);
    etcds.kill(0);
    let (snapshot, data) = (etcds.path("new.db"), etcds.nodes[0].dir.join("data"));
    let mut cli = Cli::new();
    let (work, bytes) = (cli.work(), fs::read(&snapshot).unwrap());
    fs::create_dir(work.join("tmp")).unwrap();
    cli.set("TMPDIR", &work.join("tmp").to_string_lossy());
    cli.set("PATH", &format!("{}:/usr/bin:/bin", binary_dir(DEFAULT_VERSION).display()));
    cli.set("ETCDOPS_AGE_IDENTITY", "key");
    fs::copy(&snapshot, work.join("new.db")).unwrap();
    fs::copy(etcds.path("old.db"), work.join("old.db")).unwrap();
    gzip(&bytes, &work.join("a b.gz"));
    zip(&[("s.db", &bytes)], &work.join("b.zip"));
    gzip(&tar(&[("var/lib/etcd", &data)]), &work.join("c.tgz"));
    encrypted_backup(&etcds, &cli);
    let (directory, database) = (data.to_string_lossy(), data.join("member/snap/db").display().to_string());
    let sizes = |listed: String| listed.lines().filter(|line| !line.contains("/tmp ")).collect::<Vec<_>>().join("\n");
    let before = sizes(files_below(&cli));

    for path in ["new.db", "./a b.gz", "b.zip", "c.tgz", "own", "bare.age", &directory, &database] {
        assert_eq!(json(&cli, &["backups", "verify", path])["backups"][0]["keys"], 2, "{path}");
        assert_eq!(json(&cli, &["backups", "show", path])["keys"], 2, "{path}");
        let _ = cli.run(["backups", "keys", path]).code(0).stdout("/app/a\nfirst\n");
        let _ = cli.run(["backups", "get", "/app/b", "--from", path, "--revision", "4"]).code(0).stdout("kept");
        let _ = cli.run(["backups", "diff", "old.db", path]).code(0).stdout("- /app/b\n");
        let _ = cli.run(["top", "--backup", path, "--compare", "old.db"]).code(0).stdout_contains(&["/app/", "GROWTH"]);
        assert_eq!(json(&cli, &["history", "--backup", path])["changes"][0]["key"], "/app/b", "{path}");
    }
    let booted = json(&cli, &["backups", "verify", "--boot", "a b.gz"]);
    assert!(booted["backups"][0]["verified"]["boot"].to_string().contains(DEFAULT_VERSION), "{booted}");
    assert_eq!(sizes(files_below(&cli)), before);

    let _ = cli.run(["backups", "keys", "./none.db"]).code(2).stderr_contains(&["./none.db not found"]);
    let _ = cli.run(["backups", "keys", "key"]).code(3).stderr_contains(&["not recognized"]);
    write_private(&work.join("cut.db"), &bytes[..bytes.len() / 2]).unwrap();
    let _ = cli
        .run(["backups", "verify", "new.db", "cut.db"])
        .code(1)
        .stderr_contains(&["Verified ./new.db", "salvage ./cut.db"]);
}

#[test]
fn an_invalid_inventory_is_reported_and_does_not_stop_the_reading() {
    let (etcds, cli) = (saved(), Cli::new());
    let snapshot = etcds.path("new.db").display().to_string();
    let read = || cli.run(["backups", "keys", &snapshot]).code(0).stdout("/app/a\nfirst\n");
    assert!(!read().stderr.contains("warning"));
    cli.write("etcdops.yaml", "clusters: {c: {endpionts: []}}");
    let _ =
        read().stderr_contains(&["ignoring the configuration: the inventory etcdops.yaml has", "etcdops config check"]);
}

#[test]
fn a_file_is_salvaged_and_rehearsed_without_a_cluster() {
    let etcds = saved();
    let cli = cli_with(DEFAULT_VERSION);
    fs::copy(etcds.path("new.db"), cli.work().join("new.db")).unwrap();
    let rehearsal = json(&cli, &["rehearse", "new.db"]);
    assert!(rehearsal["failure"].is_null() && rehearsal["took_ms"].as_u64() > Some(0), "{rehearsal}");
    let salvaged = json(&cli, &["backups", "salvage", "new.db"]);
    let _ = cli.run(["backups", "get", "/app/a", "--from", salvaged["path"].as_str().unwrap()]).code(0).stdout("kept");
    let _ = cli.run(["rehearse", "./none.db"]).code(2).stderr_contains(&["./none.db not found"]);
}

#[test]
fn backup_asks_only_if_it_deletes_an_older_backup() {
    let etcds = saved();
    let cli = Cli::new();
    cli.write(
        "etcdops.yaml",
        &format!("clusters: {{c: {{endpoints: ['{}'], backups: {{keep: {{last: 2}}}}}}}}", etcds.url(0)),
    );
    for (code, count) in [(0, 1), (0, 2), (3, 2)] {
        let _ = cli.run(["backup"]).code(code);
        assert_eq!(json(&cli, &["backups", "list"])["backups"].as_array().unwrap().len(), count);
    }
}

#[test]
fn keys_are_restored_from_a_file_that_is_not_added_to_the_store() {
    let etcds = saved();
    let cli = cli_for(&etcds);
    gzip(&fs::read(etcds.path("new.db")).unwrap(), &cli.work().join("new.gz"));
    let _ = cli.run(undo(&json(&cli, &["history", "--backup", "new.gz"])["changes"][0])).code(0);
    assert_eq!(value(&etcds, "/app/b"), "kept");

    etcds.control(0, &["del", "/app/a"]);
    let _ = cli.run(["restore-keys", "--prefix", "/app/", "--from", "new.gz", "--plan-out", "saved.plan"]).code(0);
    let _ = cli.run(["apply", "saved.plan", "--yes"]).code(0);
    assert_eq!(value(&etcds, "/app/a"), "kept");
    assert_eq!(json(&cli, &["backups", "list"])["backups"], serde_json::json!([]));
}

/// etcdutl panics on these files.
#[test]
fn an_invalid_freelist_fails_verification() {
    const FREELIST: u64 = 2 * 4096;
    let cli = Cli::new();
    let page = |flags: u16, listed: &[u64]| {
        let count = u16::try_from(listed.len()).unwrap();
        let numbers = listed.iter().flat_map(|number| number.to_le_bytes());
        [flags.to_le_bytes(), count.to_le_bytes(), [0; 2], [0; 2]]
            .concat()
            .into_iter()
            .chain(numbers)
            .collect::<Vec<u8>>()
    };
    for (number, (bytes, fault)) in [
        (page(0x10, &[]), None),
        (page(0x02, &[]), Some("another type")),
        (page(0x10, &[3]), Some("page 3 is in use")),
        (page(0x10, &[900]), Some("page 900 is outside")),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("{number}.db");
        let mut writer = Writer::new(fs::File::create_new(cli.work().join(&name)).unwrap()).unwrap();
        writer.end_bucket(b"key").unwrap();
        writer.end_bucket(b"meta").unwrap();
        writer.finish().unwrap().write_all_at(&bytes, FREELIST + 8).unwrap();
        let verified = cli.run(["backups", "verify", &name]).code(i32::from(fault.is_some()));
        let _ = verified.stderr_contains(
            &fault.map_or(vec!["Verified", "revision 1,"], |fault| vec!["invalid freelist", fault, "salvage"]),
        );
    }
}
