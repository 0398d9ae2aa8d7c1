//! Restores on hosts that have etcd, but no etcdutl.

use std::fs;

use super::{Play, binary_dir};
use crate::support::etcd::etcdctl;

#[test]
fn a_backup_is_restored_and_rehearsed_with_nothing_but_etcd() {
    let (play, tools) = (Play::new(), binary_dir("3.6.16"));
    let alone = play.cli.work().join("etcd-alone");
    fs::create_dir(&alone).unwrap();
    fs::copy(tools.join("etcd"), alone.join("etcd")).unwrap();
    let alone = alone.to_str().unwrap();
    let _ = play.run(&["playground", "up", "--etcd", alone]).code(0);
    let endpoint = play.status()["hosts"][0]["endpoint"].as_str().unwrap().to_owned();
    etcdctl(&tools, &endpoint, &["put", "kept", "before"]);
    let _ = play.run(&["backup", "--yes"]).code(0);
    etcdctl(&tools, &endpoint, &["put", "kept", "after"]);
    play.kill(1);
    fs::remove_dir_all(play.host(1).join("data")).unwrap();

    let _ =
        play.run(&["recover", "--from-backup", "--plan", "-v"]).code(0).stdout_contains(&["etcdops builds its data"]);
    let _ =
        play.run(&["recover", "--from-backup", "--bump-revision", "--yes"]).code(0).stdout_contains(&["is healthy"]);
    let found = etcdctl(&tools, &endpoint, &["get", "kept", "-w", "fields"]);
    assert!(found.contains("\"Revision\" : 100000000") && found.contains("\"Value\" : \"before\""), "{found}");
    assert_eq!(etcdctl(&tools, &endpoint, &["member", "list"]).lines().count(), 3);
    let _ = play.run(&["health"]).code(0).stdout_contains(&["3 of 3 members up"]);
    let _ = play.run(&["rehearse", "--etcd", alone]).code(0);
}
