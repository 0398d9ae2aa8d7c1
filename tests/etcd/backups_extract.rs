//! `backups extract`: the database of a data directory becomes a backup that a restore takes, and says what it lacks.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::Value;

use crate::etcd::backups_boot::{cli_with, manifest, put_v2, serving};
use crate::etcd::backups_forms::run_etcdctl_backup;
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::wait_until;

/// The whole data directory of the first member, which does not run.
fn add(cli: &Cli, etcds: &Etcds, name: &str) {
    let data = etcds.nodes[0].dir.join("data").to_string_lossy().into_owned();
    let _ = cli.run(["backups", "add", &data, "--name", name]).code(0);
}

fn json(cli: &Cli, name: &str) -> Value {
    serde_json::from_str(&manifest(cli, name)).unwrap()
}

/// The one-line description of an extracted backup.
#[track_caller]
fn extract(cli: &Cli, words: &[&str], code: i32) -> String {
    let message = cli.run([&["backups", "extract"], words].concat()).code(code).stderr;
    message.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn tells(message: &str, parts: &[&str]) {
    for part in parts {
        assert!(message.contains(part), "no `{part}` in {message}");
    }
}

/// All that is in the library, also what cannot be seen.
fn dirs(cli: &Cli) -> Vec<String> {
    let entries = fs::read_dir(cli.work().join("library/c")).unwrap();
    let mut names: Vec<String> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o777
}

/// A snapshot makes etcd write its database; what comes after it stays in the log for as long as the interval is.
#[test]
fn extracted_database_includes_the_writes_from_the_wal() {
    let mut etcds = serving(DEFAULT_VERSION, &["--backend-batch-interval=1h"]);
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["snapshot", "save", &saved]);
    for key in ["late", "later"] {
        etcds.control(0, &["put", key, "1"]);
    }
    etcds.kill(0);
    let cli = cli_with(DEFAULT_VERSION);
    add(&cli, &etcds, "cold");
    let added = json(&cli, "cold");
    let only_in_log = added["log_end"]["index"].as_u64().unwrap() - added["applied_index"].as_u64().unwrap();
    assert!(only_in_log >= 2, "{added:#}");
    let from_log = "The backup contains every write in the WAL";
    tells(&extract(&cli, &["cold"], 0), &["Verified cold-db", from_log, "etcdops recover --from-backup cold-db"]);
    let (cold, made) = (json(&cli, "cold"), json(&cli, "cold-db"));
    for same in ["cluster", "taken", "how", "cluster_id", "member_id", "members"] {
        assert_eq!(made[same], cold[same], "{same}: {made:#}");
    }
    assert_eq!((&cold["keys"], &made["keys"]), (&1.into(), &3.into()));
    assert_eq!(made["extracted"]["from"], "cold");
    let missing = |made: &Value| {
        let counted = ["missing_entries", "uncertain_entries"].map(|key| made["extracted"][key].as_u64().unwrap());
        counted.iter().sum::<u64>()
    };
    assert_eq!((missing(&made), &made["extracted"]["applied_entries"]), (0, &2.into()), "{made:#}");
    assert_eq!(made["members"][0]["name"], "e1");
    let own = cli.work().join("library/c/cold-db");
    assert_eq!((mode(&own), mode(&own.join("snapshot.db"))), (0o700, 0o600));
    let _ = cli.run(["backups", "show", "cold-db"]).code(0).stdout_contains(&["extracted from  cold"]);
    let _ = cli
        .run(["backups", "verify", "cold-db", "--boot"])
        .code(0)
        .stderr_contains(&[&format!("etcd {DEFAULT_VERSION} starts from it")]);

    // etcd reads its log and writes all of it into its database.
    etcds.start_again(0);
    wait_until("etcd serves", || etcds.etcdctl(0, &["get", "later"]).status.success());
    fs::remove_file(&saved).unwrap();
    etcds.control(0, &["snapshot", "save", &saved]);
    etcds.kill(0);
    add(&cli, &etcds, "whole");
    let message = extract(&cli, &["whole", "--name", "all"], 0);
    tells(&message, &["The backup contains every write in the WAL"]);
    let made = json(&cli, "all");
    assert_eq!(missing(&made), 0, "{made:#}");
    assert_eq!(made["keys"], 3);
    refused_and_nothing_is_left(&cli);
}

fn refused_and_nothing_is_left(cli: &Cli) {
    let before = dirs(cli);
    let refused = |words: &[&str], reason: &str| {
        tells(&extract(cli, words, 3), &[reason, "nothing was added"]);
        assert_eq!(dirs(cli), before);
    };
    refused(&["cold"], "there is a backup cold-db already");
    refused(&["all"], "etcdops recover --from-backup all");
    refused(&["cold", "--name", ".hidden"], "no dot at the beginning");
    tells(&extract(cli, &["nothing"], 2), &["backup `nothing` not found"]);

    let archive = cli.work().join("library/c/cold/data.tar");
    let whole = fs::read(&archive).unwrap();
    let rewritten = |bytes: &[u8]| {
        let mut file = fs::File::create(&archive).unwrap();
        std::io::Write::write_all(&mut file, bytes).unwrap();
    };
    let at = whole.windows(5).position(|window| window == b"first").unwrap();
    for at in [at, whole.len() - 1] {
        let mut changed = whole.clone();
        changed[at] ^= 0x10;
        rewritten(&changed);
        refused(&["cold", "--name", "x"], "cold");
    }
    rewritten(&whole[..whole.len() / 2]);
    refused(&["cold", "--name", "x"], "it is cut off in");
    rewritten(&whole);
    let _made = extract(cli, &["cold", "--name", "x"], 0);
}

/// What a user with few permissions has asked for is in the log, whether etcd has done it or not.
#[test]
fn ambiguous_wal_is_not_applied_without_a_matching_etcd() {
    let mut etcds = serving(DEFAULT_VERSION, &["--backend-batch-interval=1h"]);
    for words in [
        &["user", "add", "root:secret"][..],
        &["user", "grant-role", "root", "root"],
        &["user", "add", "guest:secret"],
        &["role", "add", "few"],
        &["role", "grant-permission", "few", "readwrite", "own"],
        &["user", "grant-role", "guest", "few"],
        &["auth", "enable"],
    ] {
        etcds.control(0, words);
    }
    let saved = etcds.path("saved.db").to_string_lossy().into_owned();
    etcds.control(0, &["--user", "root:secret", "snapshot", "save", &saved]);
    assert!(!etcds.etcdctl(0, &["--user", "guest:secret", "put", "first", "changed"]).status.success());
    etcds.kill(0);
    let cli = cli_with("3.4.23");
    add(&cli, &etcds, "cold");
    let lacks = "in the log of backup cold had not reached its database";
    let reason = "no etcd could apply the WAL: no etcd binary of the member's version was found";
    tells(&extract(&cli, &["cold"], 0), &[lacks, reason, "etcdops backups salvage DIRECTORY"]);
    assert_eq!(
        fs::read(cli.work().join("library/c/cold-db/snapshot.db")).unwrap(),
        fs::read(etcds.nodes[0].dir.join("data/member/snap/db")).unwrap()
    );
}

/// Notes and keys of the v2 API use entries of the log as well, and are not part of the database.
#[test]
fn extract_takes_only_v3_data_and_refuses_a_v2_only_backup() {
    let mut mixed = serving("3.4.23", &["--enable-v2"]);
    put_v2(&mixed);
    let saved = mixed.path("saved.db").to_string_lossy().into_owned();
    mixed.control(0, &["snapshot", "save", &saved]);
    mixed.kill(0);
    let cli = cli_with(DEFAULT_VERSION);
    add(&cli, &mixed, "mixed");
    tells(
        &extract(&cli, &["mixed"], 0),
        &["The backup contains every write in the WAL", "To recover v2 data, restore backup mixed"],
    );
    assert_eq!(json(&cli, "mixed-db")["v2_data"], false);

    let mut old = Etcds::start("3.4.23", 1, false, &["--enable-v2"]);
    wait_until("etcd serves", || old.etcdctl(0, &["get", "first"]).status.success());
    put_v2(&old);
    old.kill(0);
    add(&cli, &old, "old");
    tells(&extract(&cli, &["old"], 3), &["has only v2 data", "etcdops recover --from-backup old"]);

    let dir = run_etcdctl_backup(&old, "3.4.23", "by-etcdctl", &["--with-v3"]).display().to_string();
    let add = ["backups", "add", &dir, "--v2-backup", "--name", "v2"];
    let _ = cli.run(add).code(0);
    tells(&extract(&cli, &["v2"], 3), &["etcdops recover --from-backup v2", "nothing was added"]);
    assert_eq!(dirs(&cli), ["mixed", "mixed-db", "old", "v2"]);
}
