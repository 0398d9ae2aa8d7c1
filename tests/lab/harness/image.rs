//! Prepares a running member for a copy of its data directory.

use crate::support::lab::Lab;

/// Returns when the member's database file has every acknowledged write.
///
/// etcd commits its database up to 100 ms after it has acknowledged a write, and the commit index in its WAL can lag
/// for longer. A forced start of a copy from that interval discards the write.
pub fn persist_writes(lab: &Lab, host: &str) {
    // A linearizable read waits until the member has applied the writes, and a snapshot commits them.
    lab.etcdctl_at(&[host], &["get", "any"]).expect_success();
    let snapshot = lab.dir().join("persisted.db");
    lab.etcdctl_at(&[host], &["snapshot", "save", &snapshot.to_string_lossy()]).expect_success();
}
