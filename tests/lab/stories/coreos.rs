//! A cluster in containers that systemd drop-ins configure: resizing, a failed member, a restored snapshot and
//! force-new-cluster.

use crate::lab::platforms::chain::run_steps;
use crate::lab::platforms::chain::site::StepContext;
use crate::support::writer::Writer;

#[test]
fn a_cluster_is_resized_repaired_and_recovered() {
    let mut context = StepContext::up("flatcar stopped-unit", &["--etcd", "3.5.35"]);
    run_steps(&mut context, &["init", "health", "logs", "debug-log"]);

    let writer = Writer::start(&context.lab, "3.5.35", &["etcd-1", "etcd-2"]);
    shrink_and_grow(&context);
    writer.end(&context.lab);

    run_steps(&mut context, &["replace", "restore", "survivor", "restart"]);
    let units = context.on_all("systemctl cat etcd-member").unwrap().concat();
    assert!(!units.to_lowercase().contains("force"), "{units}");
}

fn shrink_and_grow(context: &StepContext) {
    let name = context.layout.members[2].name.as_str();
    context.etcdops(&["remove-member", name, "--yes"]).expect_success();
    assert_eq!(context.lab.etcdctl_on("etcd-1", &["member", "list"]).expect_success().lines().count(), 2);

    context.etcdops(&["add-member", name, "--yes"]).expect_success();
    context.verify().unwrap();
}
