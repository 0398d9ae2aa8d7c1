//! Live backups: their contents, a full store, a frozen follower and a corrupt file.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt;

use serde_json::Value;

use super::{backups, done, path};
use crate::support::etcd::binary_dir;
use crate::support::lab::{Finished, Lab};

#[test]
fn live_backup_is_intact_private_and_has_all_acknowledged_writes() {
    let lab = Lab::up(&["--members", "3", "--etcd", "3.6", "--tls", "--client-cert-auth"]);
    for number in 0..20 {
        lab.etcdctl(&["put", &format!("key-{number}"), "value"]);
    }
    done(&lab.etcdops(&["backup", "--yes"]));
    let found = backups(&lab);
    assert_eq!(found.len(), 1, "{found:?}");
    let first = &found[0];
    assert_eq!((&first["keys"], &first["how"]), (&Value::from(20), &Value::from("live")), "{first:#}");
    assert!(first["revision"].as_u64() >= Some(21), "{first:#}");
    let file = path(first);
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
    let etcdutl = binary_dir("3.6.16").join("etcdutl").display().to_string();
    let mut status = lab.bastion().command(&etcdutl, &["snapshot", "status", "-w", "json", &file.to_string_lossy()]);
    let status: Value = serde_json::from_str(&Finished::from(status.output().unwrap()).expect_success()).unwrap();
    assert_eq!(format!("{:x}", status["hash"].as_u64().unwrap()), first["hash"].as_str().unwrap());
    assert_eq!((&status["revision"], &status["totalKey"]), (&first["revision"], &first["keys"]));
    // From a follower, if there is one.
    let health: Value = serde_json::from_str(&lab.etcdops(&["health", "-o", "json"]).expect_success()).unwrap();
    assert_ne!(first["member_id"].as_str().unwrap(), health["leader"].as_str().unwrap(), "{first:#}");

    a_full_disk_leaves_nothing_behind(&lab);
    a_frozen_follower_is_passed_over(&lab, first["host"].as_str().unwrap());
    damage_is_seen(&lab, first["name"].as_str().unwrap(), &file);
}

/// The library's own disk is full: the half file is never seen, and no other member is troubled.
fn a_full_disk_leaves_nothing_behind(lab: &Lab) {
    let store = lab.bastion().home().join(".local/state/etcdops/backups");
    let store = store.to_string_lossy().into_owned();
    let in_bastion = |program: &str, words: &[&str]| {
        let output = lab.bastion().command(program, words).output().unwrap();
        assert!(output.status.success(), "{program} {words:?}: {output:?}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    in_bastion("mount", &["-t", "tmpfs", "-o", "size=16k", "tmpfs", &store]);
    let ended = lab.etcdops(&["backup", "--yes"]);
    let left = in_bastion("find", &[&store, "-type", "f"]);
    in_bastion("umount", &[&store]);
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    assert!(
        ended.stdout.contains("No space left on device") || ended.stderr.contains("No space left on device"),
        "{ended:?}"
    );
    assert_eq!(left, "");
    assert_eq!(backups(lab).len(), 1);
}

/// The follower that served the first backup accepts connections but never responds, so the next backup comes from another member.
fn a_frozen_follower_is_passed_over(lab: &Lab, follower: &str) {
    lab.freeze(follower);
    let ended = lab.etcdops(&["backup", "--yes"]);
    lab.thaw(follower);
    done(&ended);
    let from_follower: Vec<bool> = backups(lab).iter().map(|backup| backup["host"] == follower).collect();
    assert_eq!(from_follower, [false, true], "newest first");
}

fn damage_is_seen(lab: &Lab, name: &str, file: &std::path::Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    File::create(file).and_then(|mut file| file.write_all(&bytes)).unwrap();
    let ended = lab.etcdops(&["backups", "verify", name]);
    assert_eq!(ended.code, Some(1), "{}", ended.stderr);
    assert!(ended.stderr.contains(name), "{}", ended.stderr);
    let listed = lab.etcdops(&["backups", "list"]).expect_success();
    assert!(listed.contains("DAMAGED"), "{listed}");
    for backup in backups(lab) {
        assert_eq!(backup["damage"].is_null(), backup["name"] != name, "{backup:#}");
    }
    done(&lab.etcdops(&["backups", "verify"]));
}
