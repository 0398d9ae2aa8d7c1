//! `converge` with the version and the size from the inventory.

use crate::support::lab::Lab;
use crate::support::membership::assert_healthy_with;
use crate::support::writer::Writer;

const THREE: [&str; 3] = ["etcd-1", "etcd-2", "etcd-3"];

const FIVE: [&str; 5] = ["etcd-1", "etcd-2", "etcd-3", "etcd-4", "etcd-5"];

/// The version and the size come from the inventory.
#[test]
fn cluster_reaches_the_declared_version_and_size() {
    let lab = Lab::up(&[
        "--members",
        "3",
        "--spare",
        "2",
        "--etcd",
        "3.6.16",
        "--etcd-per-host",
        "etcd-4=3.7.3",
        "--etcd-per-host",
        "etcd-5=3.7.3",
    ]);
    let cache = std::env::var("ETCDOPS_CACHE").unwrap_or_else(|_| "/var/cache/etcdops".to_owned());
    let declared =
        format!("  lab:\n    want: {{members: 5, version: \"3.7\"}}\n    install: {{binaries: {cache}/etcd}}\n");
    let inventory = lab.dir().join("etcdops.yaml");
    let text = std::fs::read_to_string(&inventory).unwrap().replacen("  lab:\n", &declared, 1);
    etcdops::base::files::replace(&inventory, text.as_bytes()).unwrap();
    let writer = Writer::start(&lab, "3.6.16", &THREE);
    let drift = || lab.etcdops(&["converge", "--plan"]).code;
    assert_eq!(drift(), Some(7));
    lab.etcdops(&["converge", "--no-backup", "--yes"]).expect_success();
    assert_healthy_with(&lab, &FIVE);
    assert!(!lab.etcdops(&["members"]).expect_success().contains("3.6.16"));
    assert_eq!(drift(), Some(0));
    // A learner does not count: it leaves, and no voter does.
    lab.etcdctl(&["member", "add", "etcd-6", "--learner", "--peer-urls=http://etcd-6:2380"]);
    assert_eq!(drift(), Some(7));
    lab.etcdops(&["converge", "--no-backup", "--yes"]).expect_success();
    assert_healthy_with(&lab, &FIVE);
    assert_eq!(drift(), Some(0));
    writer.end(&lab);
}
