//! Data directories on both sides of the limits with which etcdops reads them.

use crate::lab::harness::data::{in_data, keys, put};
use crate::lab::harness::output::run;
use crate::support::lab::Lab;

const ONE: [&str; 1] = ["etcd-1"];

/// Sends requests that etcd logs and refuses, until it begins the WAL segment with this number.
fn grow_wal_to(lab: &Lab, segment: u32) {
    let tls =
        "--endpoints https://127.0.0.1:2379 --cacert $ETCD_TRUSTED_CA_FILE --cert $ETCD_CERT_FILE --key $ETCD_KEY_FILE";
    let send =
        format!("head -c 1400000 /dev/zero | tr '\\0' x | etcdctl {tls} --command-timeout 60s put large --lease 7");
    let refused = format!("{send} 2>&1 | grep -q 'lease not found'");

    for next in 1..=segment {
        let is_begun = format!("[ -e member/wal/{next:016x}-*.wal ]");
        in_data(lab, "etcd-1", &format!(". /etc/default/etcd; until {is_begun}; do {refused}; done"));
    }
}

#[test]
fn writes_in_the_unread_segments_of_a_large_wal_are_kept() {
    let note = "only its last two segments were checked";
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5", "--condition", "noexec-var"]);
    put(&lab, 0..5);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a member/snap/db /root/db; systemctl start etcd");
    put(&lab, 5..10);

    grow_wal_to(&lab, 7);
    in_data(&lab, "etcd-1", "systemctl stop etcd");
    assert!(!run(&lab, "recover --plan --timeout 120s", 0).contains(note));

    in_data(&lab, "etcd-1", "systemctl start etcd");
    grow_wal_to(&lab, 8);
    in_data(&lab, "etcd-1", "systemctl kill -s KILL etcd; systemctl stop etcd; cp -a /root/db member/snap/db");
    assert!(run(&lab, "recover --plan", 0).contains(note));

    let output = run(&lab, "recover --from-copy --yes", 0);
    assert_eq!(lab.keys_of_voters(&ONE), keys(0..10), "{output}");
}

#[test]
fn a_raft_snapshot_above_32_mib_is_assumed_to_have_v2_data() {
    let lab = Lab::up(&["--members", "1", "--etcd", "3.5", "--set", "ETCD_SNAPSHOT_COUNT=10"]);
    put(&lab, 0..30);
    in_data(&lab, "etcd-1", "systemctl stop etcd");
    let describe_with_size = |size: u64| {
        in_data(&lab, "etcd-1", &format!("truncate -s {size} $(ls member/snap/*.snap | tail -n 1)"));
        run(&lab, "recover --plan", 0)
    };

    let read = describe_with_size(32 << 20);
    assert!(read.contains("which etcd puts aside") && !read.contains("v2"), "{read}");

    let unread = describe_with_size((32 << 20) + 1);
    assert!(!unread.contains("which etcd puts aside") && unread.contains("v2"), "{unread}");
}

#[test]
fn the_best_of_many_moved_data_directories_is_put_back() {
    let lab = Lab::up(&["--members", "1"]);
    put(&lab, 0..5);
    in_data(&lab, "etcd-1", "systemctl stop etcd; cp -a member /root/older; systemctl start etcd");
    put(&lab, 5..10);
    // The copies of the older data have later modification times.
    let copies = "for n in $(seq 10); do mkdir ../copy-$n; cp -a /root/older ../copy-$n/member; touch ../copy-$n/member/snap/db; done";
    in_data(&lab, "etcd-1", &format!("systemctl stop etcd; mkdir ../newest; mv member ../newest; sleep 1; {copies}"));
    in_data(&lab, "etcd-1", "chown -R etcd: ..");

    let output = run(&lab, "recover --put-back --yes", 0);

    assert_eq!(lab.keys_of_voters(&ONE), keys(0..10), "{output}");
}
