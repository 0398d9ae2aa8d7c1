//! `restore-keys` is killed while it writes, and then resumed.

use std::process::Stdio;
use std::time::Duration;

use etcd_client::{Client, Txn, TxnOp, WatchOptions};
use serde_json::Value;

use crate::etcd::restore_keys::{backed_up, backup, cli_for, value};
use crate::support::cli::Cli;
use crate::support::etcd::{DEFAULT_VERSION, Etcds};
use crate::support::s3::entries;

/// More than fits into a few transactions.
const MANY: u64 = 20_000;

#[tokio::main]
async fn write_many(etcds: &Etcds) {
    let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
    for group in 0..MANY / 100 {
        let puts = (0..100).map(|number| TxnOp::put(format!("/many/{group:03}/{number:02}"), vec![b'x'; 500], None));
        client.txn(Txn::new().and_then(puts.collect::<Vec<_>>())).await.unwrap();
    }
}

/// The number of keys below `/many/`, and the revision of the cluster.
fn count_and_revision(etcds: &Etcds) -> (u64, u64) {
    let response = etcds.control(0, &["get", "--prefix", "/many/", "--limit=1", "--write-out=json"]);
    let response: Value = serde_json::from_str(&response).unwrap();
    (response["count"].as_u64().unwrap_or_default(), response["header"]["revision"].as_u64().unwrap())
}

/// Restores `/many/` from this source, and kills the run when it reaches key 1,000. Its first transactions are recorded by then.
#[tokio::main]
async fn kill_while_restoring(etcds: &Etcds, cli: &Cli, source: [&str; 2]) {
    let mut client = Client::connect([etcds.url(0)], None).await.unwrap();
    let next = count_and_revision(etcds).1.cast_signed() + 1;
    let options = WatchOptions::new().with_prefix().with_start_revision(next);
    let mut changes = client.watch("/many/010/", Some(options)).await.unwrap();
    let mut command = cli.command();
    command.args(["restore-keys", "--prefix", "/many/", "--yes"]).args(source);
    let mut run = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let reached = async { while changes.message().await.unwrap().unwrap().events().is_empty() {} };
    let waited = tokio::time::timeout(Duration::from_mins(2), reached).await;
    run.kill().unwrap();
    run.wait().unwrap();
    waited.expect("the run writes keys");
    assert!(count_and_revision(etcds).0 < MANY, "the run finished before it was killed");
}

#[test]
fn a_killed_run_continues_and_overwrites_nothing_that_has_changed_since() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, &[]);
    write_many(&etcds);
    backup(&etcds, &cli, "many");
    etcds.control(0, &["del", "--prefix", "/many/"]);
    kill_while_restoring(&etcds, &cli, ["--from", "many"]);
    // One that was written is deleted again, one that is still to come is written by another client.
    etcds.control(0, &["del", "/many/000/00"]);
    etcds.control(0, &["put", "/many/199/99", "mine"]);
    let _ = cli.run(["resume", "--yes"]).code(1).stderr_contains(&["skipped 1 key", "Skipped: /many/199/99"]);
    assert_eq!(count_and_revision(&etcds).0, MANY - 1);
    assert_eq!([value(&etcds, "/many/000/00"), value(&etcds, "/many/199/99")], ["", "mine"]);
}

#[test]
fn a_killed_run_restores_its_revision_after_etcd_has_compacted_it() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, &[]);
    write_many(&etcds);
    etcds.control(0, &["put", "/many/199/99", "at the revision"]);
    let revision = count_and_revision(&etcds).1.to_string();
    etcds.control(0, &["put", "/many/199/99", "after the revision"]);
    etcds.control(0, &["del", "--prefix", "/many/"]);
    kill_while_restoring(&etcds, &cli, ["--revision", &revision]);
    etcds.control(0, &["compact", &count_and_revision(&etcds).1.to_string()]);
    let _ = cli.run(["resume", "--yes"]).code(0);
    assert_eq!(count_and_revision(&etcds).0, MANY);
    assert_eq!(value(&etcds, "/many/199/99"), "at the revision");
}

#[test]
fn a_killed_run_keeps_its_source_and_its_key_list() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, &[]);
    write_many(&etcds);
    backup(&etcds, &cli, "many");
    etcds.control(0, &["del", "--prefix", "/many/"]);
    kill_while_restoring(&etcds, &cli, ["--from", "library/c/many/snapshot.db"]);
    let store = cli.work().join("library/c");
    let list = entries(&store).into_iter().find(|name| name.starts_with(".keys-")).unwrap();
    std::fs::File::open(store.join(&list)).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    // A comparison deletes old key lists.
    let _ = cli.run(["restore-keys", "first", "--from", "before", "--plan"]).code(0);
    assert!(store.join(list).exists());
    let _ = cli.run(["backups", "remove", "many", "--yes"]).code(3);
    let _ = cli.run(["resume", "--yes"]).code(0);
    assert_eq!(count_and_revision(&etcds).0, MANY);
    let _ = cli.run(["backups", "remove", "many", "--yes"]).code(0);
}

#[test]
fn an_account_without_the_journal_can_release_the_source() {
    let (etcds, cli) = backed_up(DEFAULT_VERSION, &[]);
    write_many(&etcds);
    backup(&etcds, &cli, "many");
    etcds.control(0, &["del", "--prefix", "/many/"]);
    kill_while_restoring(&etcds, &cli, ["--from", "many"]);
    let colleague = cli_for(&etcds);
    std::os::unix::fs::symlink(cli.work().join("library"), colleague.work().join("library")).unwrap();
    let remove = ["backups", "remove", "before", "many", "--yes"];
    let refused = colleague.run(remove.into_iter().chain(["-v"])).code(3);
    assert!(cli.work().join("library/c/before").exists());
    let run = refused.stderr.split_whitespace().last().unwrap();
    let _ = colleague.run(["runs", "abandon", run, "--yes"]).code(0);
    let _ = colleague.run(remove).code(0);
}
