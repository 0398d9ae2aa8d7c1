//! A client that watches keys outside `/registry/`, and has seen a write that a recovery loses.

use serde_json::Value;

use crate::support::lab::Lab;

fn read_revision(lab: &Lab) -> u64 {
    let response: Value = serde_json::from_str(&lab.etcdctl(&["get", "/app/", "-w", "json"])).unwrap();
    response["header"]["revision"].as_u64().unwrap()
}

/// Whether etcd cancels a watch that continues after this revision, so that its client reads the keys again.
fn must_resync(lab: &Lab, seen: u64) -> bool {
    let watch = format!("ETCDCTL_API=3 timeout 3 etcdctl watch --prefix /app/ --rev {} 2>&1", seen + 1);
    lab.try_exec("etcd-1", &watch).stdout.contains("compacted")
}

fn write(lab: &Lab, key: &str) -> u64 {
    lab.etcdctl(&["put", key, "yes"]);
    read_revision(lab)
}

#[test]
fn every_recovery_that_loses_a_write_cancels_the_watches() {
    let lab = Lab::up(&["--members", "1"]);
    let recover = |flags: &[&str]| lab.etcdops(&[&["recover", "--yes"], flags].concat());
    let kept = write(&lab, "/app/kept");
    lab.etcdops(&["backup", "--yes"]).expect_success();

    let seen = write(&lab, "/app/lost");
    recover(&["--from-backup"]).assert_output(0, &["so watch clients resync"]);
    assert!(must_resync(&lab, seen));

    let seen = write(&lab, "/app/after-the-restore");
    lab.etcdops(&["health"]);
    lab.exec("etcd-1", "systemctl stop etcd; rm -r /var/lib/etcd/default/member");
    recover(&["--put-back", "--of-cluster", &read_backup_cluster(&lab)]).assert_output(0, &["so watch clients resync"]);
    assert!(must_resync(&lab, seen));
    assert_eq!(lab.etcdctl(&["get", "--prefix", "/app/", "--keys-only"]), "/app/kept\n\n/app/lost\n\n");

    recover(&["--from-backup", "--no-bump-revision"]).assert_output(0, &["The revision is not raised"]);
    assert_eq!(read_revision(&lab), kept);
}

fn read_backup_cluster(lab: &Lab) -> String {
    let listed: Value = serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).stdout).unwrap();
    listed["backups"][0]["cluster_id"].as_str().unwrap().to_owned()
}
