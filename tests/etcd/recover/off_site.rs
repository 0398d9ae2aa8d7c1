//! A recovery after the machine with the backups was lost, too: straight from the copies in object storage.

use super::repeated::wiped;
use super::*;
use crate::support::s3::{Relay, entries};

#[test]
fn cluster_is_restored_from_an_off_site_copy_if_the_store_is_lost() {
    let play = Play::up();
    let storage = Storage::start();
    play.0.write("etcdops.yaml", &play.inventory_with(&format!("store: library, {}", play.copies_in(&storage))));
    play.control(&["put", "early", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    play.control(&["put", "late", "2"]);
    play.crash();
    wiped(&play, &MEMBERS);
    fs::remove_dir_all(play.0.work().join("library")).unwrap();

    // Looking brings nothing back yet.
    let _ = play
        .run(&["recover", "--from-backup", "--plan"])
        .code(0)
        .stderr_contains(&["Without --plan it is fetched first"]);
    assert!(!play.0.work().join("library").exists());
    let _ = play.run(&["recover"]).code(3).stdout_contains(&["recover --from-backup"]);
    let _ = play
        .run(&["recover", "--from-backup", "--yes"])
        .code(0)
        .stderr_contains(&["Fetched backup ", " from s3://etcd-backups/etcd/playground/"]);
    let keys = play.control(&["get", "--prefix", "", "--keys-only"]);
    assert_eq!((keys.trim(), play.run(&["health"]).code), ("early", 0));
    let health = play.json(&["health"]);
    let problems = health["problems"].as_array().unwrap();
    assert!(problems.iter().all(|problem| problem["code"] != "off-site-copy-missing"), "{health:#}");
}

#[test]
fn an_older_backup_is_restored_only_by_name_if_a_bucket_may_have_a_newer_one() {
    let play = Play::up();
    let mut storage = Storage::start();
    let relay = Relay::start(&storage);
    let copies = play.copies_in(&storage).replace(&storage.address(), &relay.address);
    play.0.write("etcdops.yaml", &play.inventory_with(&format!("store: library, {copies}")));
    let back_up = |key| {
        play.control(&["put", key, "1"]);
        let before = entries(&storage.copies("playground"));
        let _ = play.run(&["backup", "--yes"]).code(0);
        entries(&storage.copies("playground")).into_iter().find(|name| !before.contains(name)).unwrap()
    };
    let (older, newer) = (back_up("early"), back_up("late"));
    play.crash();
    wiped(&play, &MEMBERS);
    fs::remove_dir_all(play.0.work().join("library/playground").join(&newer)).unwrap();

    relay.archive(&older);
    let _ = play.run(&["recover", "--from-backup", "--plan"]).code(0).stderr_contains(&[&newer]);

    let runbook = ["run", "recover-from-backup", "--yes"];
    let _ = play.run(&runbook).code(3).stderr_contains(&[&format!("backups fetch {newer}")]);

    let by_name = format!("recover --from-backup {older}");
    relay.archive(&newer);
    for method in ["--from-backup", "--full"] {
        let _ = play.run(&["recover", method, "--yes"]).code(3).stderr_contains(&[&newer, "GLACIER", &by_name]);
    }

    let _ = play.run(&runbook).code(3).stderr_contains(&[&newer, "GLACIER"]);
    let menu = play.run(&["recover"]).code(3).stdout_contains(&["A newer backup may exist", &by_name]);
    assert!(!menu.stdout.contains("recommended") && !menu.stderr.contains(&by_name), "{menu:?}");

    storage.down();
    let _ = play.run(&["recover", "--from-backup", "--yes"]).code(3).stderr_contains(&["failed to list", &by_name]);
    let _ = play.run(&["recover", "--from-backup", &older, "--yes"]).code(0);
    assert_eq!(play.control(&["get", "--prefix", "", "--keys-only"]).trim(), "early");
}
