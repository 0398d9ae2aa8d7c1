//! `debug-log status` on a playground.

use crate::etcd::questions::World;

#[test]
fn the_status_is_a_sorted_table_and_only_json_records_a_run() {
    let world = World::new();
    let levels = |hosts: &[&str]| {
        let shown = world.0.run([&["debug-log", "status"], hosts].concat()).code(0).stdout;
        shown.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect::<Vec<_>>()
    };
    assert_eq!(levels(&[]), ["HOST LEVEL UNTIL", "etcd-1 info -", "etcd-2 info -", "etcd-3 info -"]);
    assert_eq!(levels(&["etcd-3", "etcd-1"])[1..], ["etcd-1 info -", "etcd-3 info -"]);
    assert_eq!(world.runs().len(), 0);
    let _ = world.0.run(["debug-log", "status", "-o", "json"]).code(0).stdout_contains(&["call-ended", "log_level"]);
    assert_eq!(world.runs().len(), 1);
}
