//! `defrag` on real hosts.

use crate::support::lab::{Finished, Lab};
use crate::support::runs::spawn_until_step;

const ENDPOINTS: &str = "http://etcd-1:2379,http://etcd-2:2379,http://etcd-3:2379";

/// Without the lab's inventory, and so without a key for its hosts.
fn through_etcd_alone(lab: &Lab, arguments: &[&str]) -> Finished {
    let program = ["--unset=ETCDOPS_CONFIG", "timeout", "120", env!("CARGO_BIN_EXE_etcdops"), "--endpoints", ENDPOINTS];
    let words = [&program, arguments].concat();
    lab.bastion().command("env", &words).output().unwrap().into()
}

#[test]
fn hinted_defrag_frees_a_full_database_without_ssh() {
    let lab = Lab::up(&["--members", "3", "--set", "ETCD_QUOTA_BACKEND_BYTES=16777216"]);
    lab.exec(
        "etcd-1",
        "v=$(head -c 1000000 /dev/zero | tr '\\0' x); export ETCDCTL_API=3
        for i in $(seq 40); do printf %s \"$v\" | etcdctl put big >/dev/null 2>&1 || exit 0; done; exit 1",
    );
    let observed = through_etcd_alone(&lab, &["health"]);
    assert_eq!(observed.code, Some(10), "{observed:#?}");
    let flat = observed.stdout.split_whitespace().collect::<Vec<_>>().join(" ").replace("\\ ", "");
    let hint = format!("Run: etcdops --endpoints {ENDPOINTS} defrag --compact");
    assert!(flat.contains(&hint), "no `{hint}` in {flat}");

    let done = through_etcd_alone(&lab, &["defrag", "--compact", "--yes"]);
    assert_eq!(done.code, Some(0), "{done:#?}");
    let observed = through_etcd_alone(&lab, &["health", "--try-write", "-o", "json"]).expect_success();
    let observed: serde_json::Value = serde_json::from_str(&observed).unwrap();
    assert_eq!(observed["writes"]["accepted"], true, "{observed:#}");
    for member in observed["members"].as_array().unwrap() {
        assert!(member["db_size"].as_u64().unwrap() < 4 << 20, "{member:#}");
    }
    lab.etcdctl(&["put", "a", "b"]);
}

#[test]
fn the_only_voter_announces_its_outage_and_may_block_for_long() {
    let lab = Lab::up(&["--members", "1"]);
    lab.etcdctl(&["put", "kept", "yes"]);
    let command = ["defrag", "--compact", "--min-gain", "0"];
    lab.etcdops(&[&command[..], &["--plan"]].concat()).assert_output(0, &["Downtime during step 2"]);

    // The member does not respond for longer than any election takes.
    let mut run = spawn_until_step(lab.bastion(), &[&command[..], &["--yes"]].concat(), "defragment");
    lab.exec("etcd-1", "pkill -STOP -x etcd; sleep 25; pkill -CONT -x etcd");

    assert!(run.wait().unwrap().success());
    assert!(lab.keys_of_voters(&["etcd-1"]).contains("kept"));
}
