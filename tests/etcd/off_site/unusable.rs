//! Copies that are archived, forbidden or corrupt, and buckets with many copies.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use super::{VALUE, World};
use crate::support::s3::entries;

/// The first location in the output of `backups list`.
fn list_copies(world: &World) -> Value {
    let listed = world.cli.run(["backups", "list", "-o", "json"]).code(0).stdout;
    serde_json::from_str::<Value>(&listed).unwrap()["copies"][0].take()
}

fn list_unusable(world: &World) -> Vec<String> {
    let copies = list_copies(world);
    let unusable = copies["unusable"].as_array().unwrap().iter();
    unusable.map(|copy| copy["name"].as_str().unwrap().to_owned()).collect()
}

/// Takes a backup, and returns the name of its copy.
fn add_copy(world: &World) -> String {
    let before = world.copies();
    world.backup();
    world.copies().into_iter().find(|name| !before.contains(name)).unwrap()
}

#[test]
fn a_sync_names_a_few_copies_and_counts_the_rest() {
    let world = World::new("");
    let newest = add_copy(&world);
    let older = world.storage.add_older_copies("c", &newest, 40);
    world.inventory(&world.storage.place(", keep: {last: 1}"));

    let short = world.cli.run(["backups", "sync", "--plan"]).code(0).stderr_contains(&["and 37 more"]);
    assert!(short.stderr.lines().count() < 12, "{short:?}");
    let full = world.cli.run(["backups", "sync", "--plan", "-v"]).code(0);
    assert!(older.iter().all(|name| full.stderr.contains(name)), "{full:?}");

    let _ = world.cli.run(["backups", "sync", "--yes"]).code(0);
    assert_eq!(world.copies(), [newest]);
}

#[test]
fn an_unreadable_copy_is_listed_and_kept_and_stops_nothing() {
    let world = World::new("");
    let relay = world.use_relay("");
    let [archived, file_archived, forbidden] = [(); 3].map(|()| add_copy(&world));
    relay.archive(&archived);
    // By default, a lifecycle rule spares small objects such as the manifest.
    relay.archive(&format!("{file_archived}/snapshot"));
    relay.forbid(&format!("{forbidden}/snapshot"));

    world.inventory(&relay.place(", keep: {last: 1}"));
    relay.forget_requests();
    let expired = add_copy(&world);
    let newest = add_copy(&world);
    assert!(!world.copies().contains(&expired));
    for name in [&archived, &file_archived, &forbidden] {
        assert_eq!(entries(&world.storage.copies("c").join(name)).len(), 4, "{name}");
        assert!(!relay.requests().iter().any(|request| request.starts_with("put") && request.contains(name)), "{name}");
    }
    assert_eq!(world.complaint(), None);

    world.lose_backup_store();
    let _ = world.cli.run(["backups", "list"]).code(0).stderr_contains(&[&archived, "storage class GLACIER"]);
    assert_eq!(list_unusable(&world).len(), 3);
    let _ = world.cli.run(["backups", "fetch", &file_archived]).code(3).stderr_contains(&["restore-object"]);
    let _ = world.cli.run(["backups", "fetch"]).code(0).stderr_contains(&[&newest]);
    let _ = world.cli.run(["backups", "get", "secret"]).code(0).stdout(VALUE);

    relay.clear_faults();
    assert_eq!(list_unusable(&world), [""; 0]);
    let _ = world.cli.run(["backups", "fetch", &archived]).code(0);
}

#[test]
fn a_corrupt_manifest_is_replaced() {
    let world = World::new("");
    let name = add_copy(&world);
    fs::write(world.storage.copies("c").join(&name).join("manifest.json"), "{").unwrap();
    assert_eq!(list_unusable(&world), [name.as_str()]);

    let _ = world.cli.run(["backups", "sync"]).code(0);
    assert_eq!(list_copies(&world)["backups"][0]["name"], name.as_str());
}

#[test]
fn a_key_that_cannot_read_its_uploads_is_reported() {
    let world = World::new("");
    world.use_relay("").forbid("/snapshot.db");
    let _ = world.cli.run(["backup", "--yes"]).code(1).stderr_contains(&["GetObject"]);
    assert_eq!(world.copies().len(), 1);
    assert!(world.complaint().is_some());
}

#[test]
fn an_unreadable_pin_keeps_the_older_copies() {
    let world = World::new("");
    let relay = world.use_relay(", keep: {last: 1}");
    let pinned = add_copy(&world);
    fs::write(world.storage.copies("c").join(".pin-2026-11-20-1304-k3f9"), "").unwrap();
    relay.archive("/.pin-");

    add_copy(&world);
    assert!(world.copies().contains(&pinned));
}

#[test]
fn retention_skips_old_copies_that_have_become_unreadable_or_locked() {
    let world = World::new("");
    let relay = world.use_relay("");
    let newest = add_copy(&world);
    let older = world.storage.add_older_copies("c", &newest, 40);
    assert_eq!(list_unusable(&world), [""; 0]);

    let (locked, forbidden) = (&older[0], &older[39]);
    relay.lock(locked);
    relay.forbid(forbidden);
    world.inventory(&relay.place(", keep: {last: 1}"));
    let _ = world.cli.run(["backups", "sync", "--yes"]).code(1).stderr_contains(&[locked]);
    assert_eq!(world.copies(), [forbidden.as_str(), locked, &newest]);
    assert_eq!(list_unusable(&world), [forbidden.as_str()]);
}

#[test]
fn a_large_and_distant_bucket_is_read_only_once() {
    let world = World::new("");
    let relay = world.use_relay("");
    let older = world.storage.add_older_copies("c", &add_copy(&world), 720);
    relay.set_latency(Duration::from_millis(250));
    let count_requests = |part: &str| relay.requests().iter().filter(|request| request.contains(part)).count();

    world.lose_backup_store();
    relay.forget_requests();
    let _ = world.cli.run(["backups", "fetch", &older[700]]).code(0);
    // Only the directory of the copy is listed, for its chain.
    let listings: Vec<_> = relay.requests().into_iter().filter(|request| request.contains("list-type")).collect();
    assert!(matches!(listings.as_slice(), [only] if only.contains(&older[700])), "{listings:?}");
    assert_eq!(list_copies(&world)["backups"].as_array().unwrap().len(), 721);

    relay.forget_requests();
    world.backup();
    assert_eq!(world.copies().len(), 722);
    assert!(count_requests("manifest.json") < 60, "{}", count_requests("manifest.json"));

    // Old copies are recognized as archived without a request.
    relay.archive(&older[719]);
    relay.forget_requests();
    assert_eq!(list_unusable(&world), [older[719].as_str()]);
    assert_eq!(count_requests(&older[719]), 0);
}
