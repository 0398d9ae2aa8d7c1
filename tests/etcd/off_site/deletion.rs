//! Which objects etcdops deletes from a bucket, and where it reports them.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{VALUE, World};
use crate::support::s3::entries;

const MARKER: &str = ".made-by-etcdops";
const FILE: &str = "snapshot.db.zst.age";

fn upload_marker(name: &str) -> String {
    json!({ "schema": "etcdops/upload/v1", "name": name, "file": FILE }).to_string()
}

fn put(path: &Path, content: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, content).unwrap();
}

/// Writes an object that was last modified years ago.
fn put_old(path: &Path, content: &str) {
    put(path, content);
    File::open(path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(1_000_000_000)).unwrap();
}

/// The `deleted` outputs of all steps in all run records.
fn recorded_deletions(world: &World) -> Vec<Value> {
    let runs = world.cli.dir("state").join("etcdops/runs");
    let journals =
        entries(&runs).into_iter().filter_map(|run| fs::read_to_string(runs.join(run).join("journal.jsonl")).ok());
    let journals: String = journals.collect();
    let outputs = journals.lines().filter_map(|line| line.split_once("\"deleted\":"));
    outputs.map(|(_, rest)| serde_json::Deserializer::from_str(rest).into_iter().next().unwrap().unwrap()).collect()
}

#[test]
fn objects_of_other_programs_are_never_deleted() {
    let world = World::new(", keep: {last: 1}");
    let root = world.storage.copies("c");
    world.backup();
    let [first] = world.copies().try_into().unwrap();
    let (in_copy, misplaced_marker) = (format!("{first}/notes.txt"), upload_marker("other"));
    let foreign = [
        ("2026-11-26/snapshot.db", "data"),
        ("daily/etcd-20261126.db", "data"),
        ("pki/ca.key.gpg", "data"),
        ("same-name/snapshot.db.zst.age", "data"),
        ("tool/manifest.json", r#"{"schema": "tool/v1", "name": "tool", "file": "data"}"#),
        ("tool/data", "data"),
        ("copied/.made-by-etcdops", &misplaced_marker),
        ("copied/snapshot.db.zst.age", "data"),
        (&in_copy, "data"),
    ];
    for (name, content) in foreign {
        put_old(&root.join(name), content);
    }
    let _ =
        world.cli.run(["backups", "sync", "--plan"]).code(0).stderr_contains(&["All off-site copies are up to date"]);
    let _ = world.cli.run(["backups", "sync", "--yes"]).code(0);
    world.backup();
    for (name, content) in foreign {
        assert_eq!(fs::read_to_string(root.join(name)).ok().as_deref(), Some(content), "{name}");
    }
    assert_eq!(entries(&root.join(first)), ["notes.txt"], "the expired copy is deleted");
}

#[test]
fn deleted_copies_are_named_in_the_plan_and_in_the_record() {
    let world = World::new(", keep: {last: 1}");
    let root = world.storage.copies("c");
    world.backup();
    let [expired] = world.copies().try_into().unwrap();
    put_old(&root.join("abandoned").join(MARKER), &upload_marker("abandoned"));
    put_old(&root.join("abandoned").join(FILE), "half");
    put_old(&root.join("abandoned/files.tar.age"), "keys");
    put(&root.join("running").join(MARKER), &upload_marker("running"));
    put_old(&root.join("running").join(FILE), "half");

    let _ =
        world.cli.run(["backups", "sync", "--plan"]).code(0).stderr_contains(&["delete abandoned from", "interrupted"]);
    let plan = world.cli.run(["backup", "--plan"]).code(0).stdout_contains(&["delete", &expired, "abandoned"]);
    assert!(!plan.stdout.contains("running"), "{plan:?}");
    let _ = world.cli.run(["backup", "--yes"]).code(0).stdout_contains(&["deleted", &expired, "abandoned"]);
    assert!(!root.join(&expired).exists() && !root.join("abandoned").exists());
    assert_eq!(entries(&root.join("running")), [MARKER, FILE]);
    let recorded = recorded_deletions(&world);
    assert!(recorded.contains(&json!({ "s3://etcd-backups/etcd": [expired, "abandoned"] })), "{recorded:?}");
}

#[test]
fn a_plan_that_could_not_list_the_bucket_deletes_nothing_there() {
    let mut world = World::new(", keep: {last: 1}");
    world.backup();
    world.storage.down();
    let _ = world.cli.run(["backup", "--plan"]).code(0).stdout_contains(&["This run deletes no copies from"]);
    let _ = world.cli.run(["backup", "--plan-out", "plan.json"]).code(0);
    world.storage.up();
    let _ = world.cli.run(["apply", "plan.json", "--yes"]).code(0);
    assert_eq!(world.copies().len(), 2);
    world.backup();
    assert_eq!(world.copies().len(), 1);
}

#[test]
fn a_manifest_of_another_program_is_not_overwritten() {
    let mut world = World::new("");
    world.storage.down();
    let _ = world.cli.run(["backup", "--yes"]).code(1);
    world.storage.up();
    let name = entries(&world.cli.work().join("library/c")).pop().unwrap();
    let manifest = world.storage.copies("c").join(name).join("manifest.json");
    put(&manifest, "{}");
    let _ = world.cli.run(["backups", "sync"]).code(1).stderr_contains(&["not written by"]);
    assert_eq!(fs::read_to_string(manifest).unwrap(), "{}");
}

/// Version 0.2 wrote the backup file and the manifest, but no marker.
#[test]
fn a_copy_without_a_marker_is_listed_restored_and_pruned() {
    let world = World::new(", keep: {last: 1}");
    world.backup();
    let [name] = world.copies().try_into().unwrap();
    fs::remove_file(world.storage.copies("c").join(&name).join(MARKER)).unwrap();
    world.lose_backup_store();
    let _ = world.cli.run(["backups", "list"]).code(0).stdout_contains(&["Only in s3://etcd-backups/etcd:", &name]);
    let _ = world.cli.run(["backups", "fetch"]).code(0);
    let _ = world.cli.run(["backups", "get", "secret", "--from", &name]).code(0).stdout(VALUE);
    world.backup();
    let [newer] = world.copies().try_into().unwrap();
    assert_ne!(newer, name);
}

/// Backups are uploaded, pruned and fetched while these objects exist.
fn assert_copies_work_beside(foreign: &[&str]) {
    let world = World::new("");
    let root = world.storage.copies("c");
    world.use_relay(", keep: {last: 1}").forbid("/forbidden/");
    for name in foreign {
        put_old(&root.join(name), "data");
    }
    let before = world.copies().len();
    world.backup();
    world.backup();
    assert_eq!(world.copies().len(), before + 1);
    world.lose_backup_store();
    let _ = world.cli.run(["backups", "fetch"]).code(0);
    let _ = world.cli.run(["backups", "get", "secret"]).code(0).stdout(VALUE);
    assert!(foreign.iter().all(|name| root.join(name).exists()));
}

#[test]
fn foreign_keys_with_control_characters_hide_no_copy() {
    // These fill the first page of the listing.
    let page: Vec<String> = (0..1001).map(|number| format!("0/{number}\t")).collect();
    let odd = ["notes\r", "a\nb/manifest.json", "x/\u{7f}", "<Contents>&"];
    assert_copies_work_beside(&page.iter().map(String::as_str).chain(odd).collect::<Vec<_>>());
}

#[test]
fn an_unreadable_foreign_manifest_hides_no_copy() {
    assert_copies_work_beside(&["forbidden/manifest.json"]);
}
