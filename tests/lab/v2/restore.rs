//! v2 data is restored from an offline backup, or from the keys in a snapshot.

use serde_json::Value;

use crate::support::lab::Lab;
use crate::support::soak;

const HOSTS: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

/// The labs on which it is tried: the options of each.
fn ways() -> Vec<&'static [&'static str]> {
    // Every member in production has written raft snapshots, and its log begins after them.
    let mut ways = vec![
        &[
            "--members",
            "3",
            "--spare",
            "1",
            "--etcd",
            "3.3.25",
            "--set",
            "ETCD_SNAPSHOT_COUNT=5",
            "--inventory",
            "smallest",
        ][..],
    ];
    if soak() {
        ways.push(&["--members", "3", "--etcd", "3.4.23", "--v2", "--tls", "--set", "ETCD_SNAPSHOT_COUNT=5"]);
        ways.push(&["--members", "3", "--etcd", "3.5.35", "--v2"]);
    }
    ways
}

#[test]
fn offline_backup_restores_v2_data_after_a_total_loss() {
    for options in ways() {
        let lab = Lab::up(options);
        let old_api = |host: &str, words: &str| {
            let tls = "--ca-file /etc/etcd/pki/ca.crt --cert-file /etc/etcd/pki/server.crt --key-file /etc/etcd/pki/server.key";
            let (scheme, tls) = if options.contains(&"--tls") { ("https", tls) } else { ("http", "") };
            let line = format!("ETCDCTL_API=2 etcdctl {tls} --endpoints {scheme}://{host}:2379 {words}");
            lab.exec(host, &line)
        };
        lab.etcdctl(&["put", "new", "two"]);
        lab.etcdops(&["backup", "--yes"]).expect_success();
        old_api("etcd-1", "set /app/old one");
        lab.etcdops(&["backup", "--offline", "etcd-2", "--yes"]).expect_success();
        old_api("etcd-1", "set /app/late three");
        let listed: Value =
            serde_json::from_str(&lab.etcdops(&["backups", "list", "-o", "json"]).expect_success()).unwrap();
        let cold = &listed["backups"][0];
        // From 3.5 on the data directory itself brings it back.
        let form = if options.contains(&"3.5.35") { "data-dir" } else { "v2-backup" };
        assert_eq!((&cold["form"], &cold["v2_data"]), (&form.into(), &true.into()), "{cold:#}");
        // The snapshot is older than the v2 data, and would drop all of it.
        let snapshot = listed["backups"][1]["name"].as_str().unwrap();
        no_snapshot_in_its_place(&lab, snapshot);
        for host in HOSTS {
            lab.exec(
                host,
                "systemctl stop etcd; find /var/lib/etcd/default -mindepth 1 -delete; rmdir /var/lib/etcd/default 2>/dev/null; true",
            );
        }
        let name = cold["name"].as_str().unwrap();
        is_offered(&lab, name, snapshot);
        let done = lab.etcdops(&["recover", "--from-backup", "--yes"]);
        assert_eq!(done.code, Some(0), "{}{}", done.stdout, done.stderr);
        assert_eq!(lab.etcdops(&["health"]).code, Some(0));
        for host in HOSTS {
            assert_eq!(old_api(host, "get /app/old"), "one\n");
            assert_eq!(old_api(host, "ls /app"), "/app/old\n");
            let forced = lab.exec(
                host,
                "systemctl show etcd -P DropInPaths; tr '\\0' '\\n' </proc/$(systemctl show etcd -P MainPID)/environ",
            );
            assert!(!forced.to_lowercase().contains("force"), "{forced}");
        }
        assert_eq!(lab.etcdctl(&["get", "--print-value-only", "new"]), "two\n");
        let members = lab.etcdctl(&["member", "list"]);
        assert!(members.lines().count() == 3 && !members.contains("localhost"), "{members}");

        // A newer snapshot has the keys, including the hidden ones.
        old_api("etcd-1", "set /app/_hidden four");
        lab.etcdops(&["backup", "--yes"]).expect_success();
        old_api("etcd-1", "rm --recursive /app");
        lab.etcdops(&["recover", "--from-backup", "--yes"]).expect_success();
        for host in HOSTS {
            assert_eq!(old_api(host, "get --quorum /app/old"), "one\n");
            assert_eq!(old_api(host, "get --quorum /app/_hidden"), "four\n");
        }
    }
}

fn no_snapshot_in_its_place(lab: &Lab, snapshot: &str) {
    for words in [
        &["recover", "--from-backup", snapshot, "--yes"][..],
        &["recover", "--force-new-cluster", "--then-restore", "--yes"],
    ] {
        let refused = lab.etcdops(&[words, &["-v"]].concat());
        let message = refused.stderr.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(
            refused.code == Some(3) && message.contains("data of the v2 API") && message.contains("--accept v2_data"),
            "{refused:?}"
        );
    }
}

/// The cold copy, and the snapshot with what it would lose.
fn is_offered(lab: &Lab, cold: &str, snapshot: &str) {
    let offered = lab.etcdops(&["recover", "-o", "json"]);
    let offered: Value = serde_json::from_str(&offered.stdout).unwrap();
    let backups: Vec<(&Value, bool)> = offered["choices"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|choice| choice["way"] == "from-backup")
        .map(|choice| {
            let loses = choice["loses"].as_str().unwrap();
            (&choice["command"], loses.contains("all data of the v2 API"))
        })
        .collect();
    let commands = [
        format!("etcdops recover --from-backup {cold}").into(),
        format!("etcdops recover --from-backup {snapshot} --accept v2_data").into(),
    ];
    assert_eq!(backups, [(&commands[0], false), (&commands[1], true)]);
}
