//! Chains in a real server of object storage.

use super::*;
use crate::support::s3::{SECRET, Storage, credentials, entries};

fn with_copies(storage: &Storage, more: &str) -> World {
    let world = World::new(1);
    credentials(&world.cli, SECRET);
    let to = key(&world.cli.work().join("key"));
    world.configure("", &format!("encrypt: {{to: {to}, identity: key}}, copies: {}, {more}", storage.place("")));
    world
}

fn wait_until_copied(storage: &Storage, base: &StoredBackup) {
    let last = format!("-{}-", base.last_revision());
    wait_until("the last revision is off-site", || {
        list_change_files(&storage.copies("c").join(&base.manifest.name)).iter().any(|name| name.contains(&last))
    });
}

#[test]
fn a_chain_is_copied_merged_fetched_and_deleted_with_its_base() {
    let storage = Storage::start();
    let world = with_copies(&storage, "keep: {last: 1}");
    let follower = Follower::start(&world.cli);

    wait_until_copied(&storage, &world.put_and_wait("a", "1"));
    let base = world.put_and_wait("b", "2");
    assert_eq!(follower.stop(Signal::INT), Some(0));
    let copy = storage.copies("c").join(&base.manifest.name);
    assert_eq!(list_change_files(&copy), list_change_files(&world.dir_of(&base)));
    assert_eq!(list_change_files(&copy).len(), 1);

    fs::remove_dir_all(world.store()).unwrap();
    let listed = json(&world.cli, &["backups", "list"]);
    assert_eq!(listed["copies"][0]["backups"][0]["chain"]["revision"], 4, "{listed:#}");
    let _ = world.cli.run(["backups", "fetch"]).code(0);
    assert_eq!(world.read(&base, "b"), "2");

    // A corrupt local file is replaced too.
    let local = world.dir_of(&base).join(&list_change_files(&copy)[0]);
    fs::write(&local, "garbage").unwrap();
    let _ = world.cli.run(["backups", "fetch", &base.manifest.name]).code(0);
    assert_eq!(world.read(&base, "b"), "2");

    let newest = world.cli.run(["backup", "--yes", "-q"]).code(0).stdout;
    assert_eq!(entries(&copy), [""; 0]);
    assert!(storage.copies("c").join(newest.trim()).exists());
}

#[test]
fn an_outage_of_the_bucket_delays_only_the_copies() {
    let mut storage = Storage::start();
    let world = with_copies(&storage, "");
    let mut follower = Follower::start(&world.cli);
    follower.wait_for("Backed up c");

    storage.down();
    let old = world.put_and_wait("a", "1");
    assert_ne!(world.cli.run(["backup", "--yes"]).code, 0);
    wait_until("the new backup is the base", || wait_until_stored(&world.store()).manifest.name != old.manifest.name);
    let new = world.put_and_wait("b", "2");

    // The bucket has only the old base, so that chain must go on too.
    storage.up();
    let old = StoredBackup { chain: new.chain.clone(), ..old };
    wait_until_copied(&storage, &old);

    let _ = world.cli.run(["backups", "sync"]).code(0);
    wait_until_copied(&storage, &new);
    assert_eq!(world.read(&old, "b"), "2");
}
