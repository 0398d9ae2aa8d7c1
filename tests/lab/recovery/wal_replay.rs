//! Restores that replay a WAL onto an older database, onto a backup, or onto nothing.

use crate::lab::harness::data::{ZERO_DATABASE, in_data, keys, put};
use crate::lab::harness::output::run;
use crate::support::lab::Lab;
use crate::support::past::Past;

pub const ONE: [&str; 1] = ["etcd-1"];
const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

fn up(members: &str, version: &str) -> Lab {
    Lab::up(&["--members", members, "--etcd", version, "--set", "ETCD_SNAPSHOT_COUNT=10"])
}

/// Writes 20 keys, and saves the database as /root/db.
fn save_database(lab: &Lab) {
    put(lab, 0..20);
    in_data(lab, "etcd-1", "systemctl stop etcd; cp -a member/snap/db /root/db; systemctl start etcd");
}

pub fn with_saved_database(version: &str) -> Lab {
    let lab = up("1", version);
    save_database(&lab);
    lab
}

#[test]
fn a_database_behind_its_raft_snapshot_loses_nothing() {
    let lab = with_saved_database("3.5");
    put(&lab, 20..30);
    // The WAL continues in a second segment.
    let large = "head -c 1400000 /dev/zero | tr '\\0' x | etcdctl --command-timeout 60s put key-0";
    in_data(&lab, "etcd-1", &format!("for n in $(seq 50); do {large}; done; ls member/wal/0000000000000001-*"));
    put(&lab, 0..1);
    put(&lab, 30..50);
    run(&lab, "health --timeout 30s", 0);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a /root/db member/snap/db; systemctl start etcd || true");
    let refusal = run(&lab, "recover --salvage --yes", 3);
    let output = run(&lab, "recover --full --yes", 0);
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..50), "{output}");
    assert!(output.contains("Data loss none") && !output.contains("are lost"), "{output}");
    assert!(refusal.contains("--from-copy etcd-1") && !refusal.contains("data on etcd-1 is intact"), "{refusal}");
}

#[test]
fn the_wal_of_etcd_3_4_is_replayed_with_and_without_a_raft_snapshot() {
    for count in [21, 50] {
        let lab = with_saved_database("3.4");
        put(&lab, 20..count);
        in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a /root/db member/snap/db");
        run(&lab, "recover --from-copy --yes", 0);
        assert_eq!(lab.keys_of_voters(&ONE), keys(0..count));
    }
}

#[test]
fn wal_is_replayed_onto_an_empty_database_a_peer_or_a_backup() {
    let lab = up("3", "3.6");
    let stop = |host: &str, fault: &str| in_data(&lab, host, &format!("systemctl stop etcd; {fault}"));
    let recover = |base: &str, count: u32| {
        let output = run(&lab, "recover --from-copy etcd-1 --yes", 0);
        assert!(output.contains(base), "{output}");
        assert_eq!(lab.keys_of_voters(&THREE), keys(0..count), "{output}");
    };
    put(&lab, 0..15);
    stop("etcd-1", ZERO_DATABASE);
    stop("etcd-2", "rm -r member");
    stop("etcd-3", "rm -r member");
    recover("onto an empty database", 15);

    // From here on, the WAL lacks the keys that were restored.
    put(&lab, 15..20);
    stop("etcd-3", "rm -r member/wal");
    put(&lab, 20..35);
    stop("etcd-1", "rm member/snap/db");
    stop("etcd-2", "rm -r member");
    recover("onto the database of etcd-3", 35);

    put(&lab, 35..38);
    run(&lab, "backup --yes", 0);
    put(&lab, 38..50);
    stop("etcd-1", "rm member/snap/db; systemctl start --no-block etcd");
    stop("etcd-2", "rm -r member");
    stop("etcd-3", "rm -r member");
    recover("onto the backup", 50);

    put(&lab, 50..52);
    for host in THREE {
        stop(host, ZERO_DATABASE);
    }
    run(&lab, "recover --from-copy etcd-1 --yes", 3);
}

/// A cluster that is bootstrapped again has the same IDs, terms and indexes.
#[test]
fn a_wal_is_not_replayed_onto_another_history_with_the_same_cluster_id() {
    let lab = up("1", "3.5");
    put(&lab, 100..105);
    run(&lab, "backup --yes", 0);
    in_data(&lab, "etcd-1", "systemctl stop etcd; rm -r member; systemctl start etcd");
    put(&lab, 0..20);
    in_data(&lab, "etcd-1", "systemctl stop etcd; rm member/snap/db");
    run(&lab, "recover --from-copy etcd-1 --yes", 0);
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..20));
}

/// The hash covers the key history and its revisions.
fn describe_store(lab: &Lab) -> [String; 4] {
    ["endpoint hashkv", "get --prefix key-", "lease list", "user list"]
        .map(|line| lab.etcdctl(&line.split(' ').collect::<Vec<_>>()))
}

#[test]
fn refused_requests_stay_refused_and_revisions_leases_and_users_are_kept() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5", "--auth"]);
    put(&lab, 0..10);
    run(&lab, "backup --yes", 0);
    run(&lab, "recover --from-backup --yes", 0);
    run(&lab, "backup --yes", 0);

    let grant = || lab.etcdctl(&["lease", "grant", "3600"]).split(' ').nth(1).unwrap().to_owned();
    lab.etcdctl(&["lease", "revoke", &grant()]);
    lab.etcdctl(&["put", "key-leased", "value", "--lease", &grant()]);
    lab.etcdctl(&["user", "add", "late:secret"]);
    lab.send_traffic("etcd-1", Past { writes: 100, has_refusals: true, ..Past::NONE }).expect_success();
    run(&lab, "health --timeout 30s", 0);
    let expected = describe_store(&lab);

    in_data(&lab, "etcd-1", "systemctl stop etcd; rm member/snap/db");
    let output = run(&lab, "recover --full --yes", 0);

    assert_eq!(describe_store(&lab), expected, "{output}");
    assert_eq!(output.matches("Data loss").count(), output.matches("Data loss none").count(), "{output}");
    assert!(!output.contains("Authentication is disabled") && !output.contains("passwords revert"), "{output}");
    assert_eq!(lab.exec("etcd-1", "pgrep -cx etcd; find /var/tmp -name 'etcdops*'"), "1\n");
}

#[test]
fn plan_warns_of_lost_writes_if_the_wal_is_missing() {
    let lab = with_saved_database("3.6");
    put(&lab, 20..25);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a /root/db member/snap/db; rm -r member/wal");

    run(&lab, "recover --yes", 3);
    let output = run(&lab, "recover --full --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..20), "{output}");
    assert!(output.contains("Data loss any writes that were only in the WAL on etcd-1"), "{output}");
}

#[test]
fn the_manual_procedure_archives_the_wal_with_a_database_that_lags() {
    let lab = Lab::up(&["--members", "1"]);
    save_database(&lab);
    put(&lab, 20..21);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a /root/db member/snap/db");
    let files = || in_data(&lab, "etcd-1", "find . -type f | sort | xargs cksum");
    let before = files();

    let output = run(&lab, "recover --from-copy etcd-1 --manual", 0);

    assert!(output.contains("copy the data directory, with its WAL") && output.contains("./member'"), "{output}");
    assert!(!output.contains("systemctl start"), "{output}");
    assert_eq!(files(), before);
}

#[test]
fn a_moved_copy_with_writes_in_its_wal_is_not_another_history() {
    let lab = Lab::up(&["--members", "1"]);
    save_database(&lab);
    put(&lab, 20..25);
    let move_aside = "cp -a member /root/image; rm -r member/wal";
    in_data(&lab, "etcd-1", &format!("systemctl stop etcd; cp -a /root/db member/snap/db; {move_aside}"));

    let output = run(&lab, "recover --put-back --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..25), "{output}");
    assert!(output.contains("Data loss none"), "{output}");
}
