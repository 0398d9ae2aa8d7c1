//! Old data that fills a small volume, and leaves for the backup store.

use crate::support::lab::Lab;
use crate::support::runs::run_id;

const DATA: &str = "/var/lib/etcd/default";
const MOVE: [&str; 3] = ["--old-data-to", "backups", "--yes"];

/// Three members with 64 MiB of keys, on volumes that cannot hold two data directories.
fn up() -> Lab {
    let lab = Lab::up(&["--members", "3", "--data-mount", "--disk-mb", "400"]);
    let write = "v=$(head -c 1048576 /dev/zero | tr '\\0' x)
        for i in $(seq 64); do printf %s \"$v\" | ETCDCTL_API=3 etcdctl put big$i >/dev/null; done";
    lab.exec("etcd-1", write);
    lab
}

/// Stops etcd and overwrites the meta pages of its database. Returns the digest of the result.
fn corrupt(lab: &Lab, host: &str) -> String {
    let database = format!("{DATA}/member/snap/db");
    let overwrite = format!("dd if=/dev/urandom of={database} bs=4096 count=2 conv=notrunc status=none");
    lab.exec(host, &format!("systemctl stop etcd; {overwrite}; sha256sum <{database}"))
}

/// The one backup that was moved from this host.
fn find_moved(lab: &Lab, host: &str) -> serde_json::Value {
    let list: serde_json::Value =
        serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).stdout).unwrap();
    let all = list["backups"].as_array().unwrap().iter();
    let moved: Vec<_> =
        all.filter(|backup| backup["moved_from"].as_str().is_some_and(|from| from.starts_with(host))).collect();
    assert_eq!(moved.len(), 1, "{list:#}");
    moved[0].clone()
}

#[track_caller]
fn assert_moved(lab: &Lab, host: &str, digest: &str) {
    assert_eq!(lab.exec(host, &format!("ls -A {DATA} | grep -F .etcdops- || true")), "");
    let unpack = format!("tar -xOf {} ./member/snap/db | sha256sum", find_moved(lab, host)["path"]);
    let unpacked = lab.bastion().command("sh", &["-c", &unpack]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&unpacked.stdout), digest);
}

#[test]
fn a_corrupt_member_is_replaced_on_a_volume_that_is_half_full() {
    let lab = up();
    let digest = corrupt(&lab, "etcd-3");

    lab.etcdops(&["replace-member", "etcd-3", "--yes"])
        .assert_output(3, &["replace-member etcd-3 --old-data-to backups"]);
    lab.etcdops(&[&["replace-member", "etcd-3"][..], &MOVE].concat()).expect_success();
    assert_moved(&lab, "etcd-3", &digest);
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-3"]).len(), 64);

    let name = find_moved(&lab, "etcd-3")["name"].as_str().unwrap().to_owned();
    lab.etcdops(&["backups", "salvage", &name]).assert_output(0, &["64 keys"]);

    // The old data of an earlier run is in the way.
    lab.etcdops(&["remove-member", "etcd-3", "--yes"]).expect_success();
    lab.etcdops(&["add-member", "etcd-3", "--yes"]).assert_output(3, &["clean etcd-3 --old-data-to backups"]);
}

#[test]
fn clean_frees_a_full_disk_for_an_unfinished_run() {
    let lab = up();
    let digest = corrupt(&lab, "etcd-3");
    lab.fill_except("etcd-3", 100 << 10);
    lab.etcdops(&["replace-member", "etcd-3", "--accept", "disk", "--yes"]).assert_output(1, &[]);
    let run = run_id(lab.bastion());

    lab.exec("etcd-3", &format!("systemctl stop etcd; cat /dev/zero >{DATA}/rest || true"));
    lab.etcdops(&["clean", "etcd-3", "--yes"]).assert_output(0, &["clean etcd-3 --old-data-to backups"]);
    lab.etcdops(&[&["clean", "etcd-3"][..], &MOVE].concat()).assert_output(0, &["backups salvage"]);
    assert_moved(&lab, "etcd-3", &digest);

    lab.exec("etcd-3", &format!("rm {DATA}/rest"));
    lab.etcdops(&["resume", &run, "--yes"]).expect_success();
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-3"]).len(), 64);
}

#[test]
fn full_recovery_advises_moving_corrupt_data_off_a_full_disk() {
    let lab = up();
    corrupt(&lab, "etcd-3");
    lab.exec("etcd-3", &format!("cat /dev/zero >>{DATA}/member/snap/db || true"));

    let step = "Move the corrupt data to the backup store: etcdops clean etcd-3 --old-data-to backups";
    lab.etcdops(&["recover", "--full", "--yes"]).assert_output(0, &[step]);
    lab.etcdops(&[&["clean", "etcd-3"][..], &MOVE].concat()).expect_success();
    lab.etcdops(&["recover", "--full", "--yes"]).expect_success();

    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2", "etcd-3"]).len(), 64);
}

#[test]
fn a_member_that_replays_a_long_wal_fits_into_the_space_that_the_plan_requires() {
    let lab = Lab::up(&["--members", "1", "--spare", "1", "--data-mount", "--disk-mb", "800"]);
    let write = "v=$(head -c 1048576 /dev/zero | tr '\\0' x); export ETCDCTL_API=3
        for i in $(seq 200); do
            printf %s \"$v\" | etcdctl put big >/dev/null
            [ $((i % 10)) != 0 ] || etcdctl compact --physical $i >/dev/null
        done";
    lab.exec("etcd-1", write);
    let used: u32 = lab.exec("etcd-1", &format!("du -sk {DATA} | cut -f 1")).trim().parse().unwrap();

    // Enough for twice the database and two WAL files.
    lab.fill_except("etcd-2", 250 << 10);
    let refused = lab.etcdops(&["add-member", "etcd-2", "--yes"]);
    let refusal = refused.assert_output(3, &["has only 250 MiB free", "replay a long WAL"]);
    let (before_unit, _) = refusal.split_once(" MiB needed").unwrap();
    let needed_mib: u32 = before_unit.rsplit(' ').next().unwrap().parse().unwrap();

    lab.unfill("etcd-2");
    lab.fill_except("etcd-2", (needed_mib + 8) << 10);
    lab.etcdops(&["add-member", "etcd-2", "--yes"]).expect_success();
    println!("{used} KiB on the voter, and on the new member: {}", lab.exec("etcd-2", &format!("du -sk {DATA}")));
    assert_eq!(lab.keys_of_voters(&["etcd-1", "etcd-2"]).len(), 1);
}

#[test]
fn the_only_copy_of_writes_is_moved_with_its_wal_and_restored() {
    let lab = Lab::up(&["--members", "1", "--set", "ETCD_WAL_DIR=/var/lib/etcd/wal"]);
    lab.etcdctl(&["put", "before", "v"]);
    lab.etcdops(&["backup"]).expect_success();
    lab.etcdctl(&["put", "after", "only here"]);
    lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();

    lab.etcdops(&["clean", "etcd-1", "--yes"]).assert_output(0, &["may be the only copy", "--old-data-to backups"]);
    lab.etcdops(&[&["clean", "etcd-1"][..], &MOVE].concat()).assert_output(0, &["Deleted 2 old copies"]);
    assert_eq!(lab.exec("etcd-1", "ls /var/lib/etcd | grep -F .etcdops- || true"), "");

    let name = find_moved(&lab, "etcd-1")["name"].as_str().unwrap().to_owned();
    lab.etcdops(&[&["recover", "--from-backup", &name][..], &MOVE].concat()).expect_success();
    assert_eq!(lab.etcdctl(&["get", "after", "--print-value-only"]), "only here\n");
}

#[test]
fn history_is_compacted_only_if_the_current_keys_fit_a_second_time() {
    let lab = Lab::up(&["--members", "1", "--data-mount", "--disk-mb", "400"]);
    let write = "v=$(head -c 1048576 /dev/zero | tr '\\0' x)
        for i in $(seq 50); do printf %s \"$v\" | ETCDCTL_API=3 etcdctl put big$((i % 20)) >/dev/null; done";
    lab.exec("etcd-1", write);
    let has_history = || lab.try_etcdctl(&["get", "big1", "--rev", "2", "--keys-only"]).code == Some(0);

    lab.fill_except("etcd-1", 25 << 10);
    lab.etcdops(&["defrag", "--compact", "--yes"]).assert_output(3, &["defragmentation would fill the disk"]);
    assert!(has_history());

    // Too little for the whole database.
    lab.unfill("etcd-1");
    lab.fill_except("etcd-1", 45 << 10);
    lab.etcdops(&["defrag", "--compact", "--yes"]).expect_success();
    assert!(!has_history());
}
