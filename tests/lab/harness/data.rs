//! Writes numbered keys, and edits the data directory of a member.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::support::lab::Lab;
use crate::support::wait_until;

pub const DATA: &str = "/var/lib/etcd/default";

pub const ZERO_DATABASE: &str = "dd if=/dev/zero of=member/snap/db bs=4096 count=64 conv=notrunc status=none";

pub fn keys(numbers: Range<u32>) -> BTreeSet<String> {
    numbers.map(|number| format!("key-{number}")).collect()
}

pub fn put(lab: &Lab, numbers: Range<u32>) {
    for key in keys(numbers) {
        wait_until("the key is written", || lab.etcdctl_at(&["etcd-1"], &["put", &key, "value"]).code == Some(0));
    }
}

pub fn in_data(lab: &Lab, host: &str, script: &str) -> String {
    lab.exec(host, &format!("set -e; cd {DATA}; {script}"))
}
