//! A restore uses the newest data that exists, and names the data that it does not use.

use std::fs;

use crate::lab::harness::data::{in_data, keys, put};
use crate::lab::harness::output::run;
use crate::support::lab::Lab;
use crate::support::wait_until;

const ONE: [&str; 1] = ["etcd-1"];
const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn wipe(lab: &Lab, hosts: &[&str]) {
    for host in hosts {
        in_data(lab, host, "systemctl kill -s KILL etcd || true; systemctl stop etcd; rm -rf member");
    }
}

/// Returns the name of the backup that etcd-1 gives without quorum. All data on the hosts is gone afterwards.
fn save_survivor_and_lose_it(lab: &Lab) -> String {
    wipe(lab, &["etcd-2", "etcd-3"]);
    let has_leader = || lab.etcdctl_on("etcd-1", &["endpoint", "status", "-w", "json"]).stdout.contains("\"leader\"");
    wait_until("the survivor has no leader", || !has_leader());

    let saved = lab.etcdops(&["backup", "--yes", "--quiet"]);
    saved.assert_output(11, &["The backup was saved"]);
    wipe(lab, &ONE);
    saved.stdout.trim().to_owned()
}

#[test]
fn the_backup_of_a_survivor_wins_if_it_continues_the_last_one() {
    let lab = Lab::up(&["--inventory", "smallest"]);
    put(&lab, 0..1);
    run(&lab, "backup --yes", 0);
    put(&lab, 1..10);
    let saved = save_survivor_and_lose_it(&lab);

    let menu = run(&lab, "recover --plan", 0);
    assert!(menu.contains(&format!("recover --from-backup {saved}")) && menu.contains("(recommended)"), "{menu}");
    let output = run(&lab, "recover --full --yes", 0);

    assert_eq!(lab.keys_of_voters(&THREE), keys(0..10), "{output}");
    assert!(output.contains("possibly behind") && !output.contains("Skips"), "{output}");
}

/// A cluster that is bootstrapped again has the same IDs, and its indexes and revisions pass the old ones.
#[test]
fn the_backup_of_a_survivor_with_another_history_is_only_listed() {
    let lab = Lab::up(&["--members", "3"]);
    put(&lab, 100..103);
    run(&lab, "backup --yes", 0);
    let good = lab.newest_backup();
    wipe(&lab, &THREE);
    for host in THREE {
        lab.exec(host, "systemctl start --no-block etcd");
    }
    put(&lab, 0..10);
    let saved = save_survivor_and_lose_it(&lab);

    let menu = run(&lab, "recover --plan", 0);
    let is_offered = |name: &str| menu.contains(&format!("recover --from-backup {name}"));
    assert!(is_offered(&good) && is_offered(&saved) && !menu.contains("(recommended)"), "{menu}");

    let output = run(&lab, "recover --from-backup --yes", 0);
    assert!(output.contains(&format!("another history in backup {saved}")), "{output}");
    assert_eq!(lab.keys_of_voters(&THREE), keys(100..103));
}

#[test]
fn a_history_snapshot_is_named_and_counted() {
    let lab = Lab::up(&["--members", "1"]);
    run(&lab, "backup --yes", 0);
    put(&lab, 0..10);
    run(&lab, "history", 0);
    let snapshot = lab.newest_backup();
    wipe(&lab, &ONE);

    let plan = run(&lab, "recover --from-backup --plan", 0);
    assert!(
        plan.contains("at least 10 revisions") && plan.contains(&snapshot) && !plan.contains("none known"),
        "{plan}"
    );
    let menu = run(&lab, "recover --plan", 0);
    assert!(menu.contains(&format!("recover --from-backup {snapshot}")) && !menu.contains("(recommended)"), "{menu}");

    run(&lab, &format!("recover --from-backup {snapshot} --yes"), 0);
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..10));
}

#[test]
fn the_directory_of_kubespray_is_planned_and_restored_with_its_snapshot() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5"]);
    put(&lab, 0..5);
    run(&lab, "backup --yes", 0);
    put(&lab, 5..30);
    // The plan reads the keys of a backup that has leases.
    let lease = lab.etcdctl(&["lease", "grant", "3600"]).split(' ').nth(1).unwrap().to_owned();
    lab.etcdctl(&["put", "key-0", "value", "--lease", &lease]);

    let script = "etcdctl snapshot save /root/snapshot.db; systemctl stop etcd; etcdutl backup --data-dir $PWD --backup-dir /root/spray; \
 mv /root/snapshot.db /root/spray";
    in_data(&lab, "etcd-1", &format!("{script}; tar -C /root/spray -czf /root/spray.tgz ."));
    let archive = lab.exec("etcd-1", "base64 /root/spray.tgz");
    let home = lab.bastion().home();
    etcdops::base::files::write_private(&home.join("spray.txt"), archive.as_bytes()).unwrap();
    let unpack = "base64 -d spray.txt >spray.tgz && mkdir spray && tar -C spray -xf spray.tgz";
    assert!(lab.bastion().command("sh", &["-c", unpack]).status().unwrap().success());
    assert!(fs::metadata(home.join("spray/member/wal")).unwrap().is_dir());
    wipe(&lab, &ONE);

    for path in ["./spray", "./spray.tgz"] {
        let plan = run(&lab, &format!("recover --from-backup {path} --plan"), 0);
        assert!(plan.contains("Used snapshot.db, and skipped member ("), "{plan}");
    }

    // The import continues the backup of etcdops, so it becomes the default.
    run(&lab, "backups add ./spray", 0);
    let output = run(&lab, "recover --from-backup --yes", 0);
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..30), "{output}");
}
