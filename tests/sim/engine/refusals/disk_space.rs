//! Plans that need more disk space than a host or this machine has.

use super::*;

#[test]
fn full_disk_and_clock_skew_are_reported_together() {
    let (world, cluster) = world();
    world.add_disk("etcd-4", "/var/lib/etcd", 1 << 20);
    world.skew_clock("etcd-4", 120_000);
    let refusals = refused(
        &world,
        planned(&world, &cluster, "add-member", &adding()),
        &["etcd-4 has only 1 MiB free for /var/lib/etcd/default", "etcd-4"],
    );
    assert_eq!(refusals.len(), 2, "the disk and the clock: {refusals:#?}");
}

#[test]
fn space_is_checked_in_the_data_directory_that_etcd_configures() {
    let (world, cluster) = world();
    world.write_file("etcd-4", ENV, "ETCD_DATA_DIR=/srv/etcd\n");
    world.set_dir_owner("etcd-4", "/srv", "etcd:etcd");
    world.add_disk("etcd-4", "/srv", 1 << 20);
    let prepared = planned(&world, &cluster, "add-member", &adding());
    refused(&world, prepared, &["etcd-4 has only 1 MiB free for /srv/etcd"]);
}

#[test]
fn etcd_is_not_stopped_for_a_backup_that_does_not_fit() {
    let (world, cluster) = world();
    world.add_disk("etcd-3", "/var/lib/etcdops", 4096);
    let copy = planned(&world, &cluster, "backup-offline", &with(&[("host", "etcd-3")]));
    refused(&world, copy, &["etcd-3 has only 4 KiB free for /var/lib/etcdops"]);
    world.set_backup_store_free_space(4096);
    let copy = planned(&world, &cluster, "backup-offline", &with(&[("host", "etcd-2")]));
    refused(&world, copy, &["this machine has only 4 KiB free for backups"]);
    world.allow_quorum_loss();
    for host in ["etcd-1", "etcd-2"] {
        world.destroy_host(host);
    }
    world.stop_etcd("etcd-3");
    let survivor = planned(&world, &cluster, "recover-from-survivor", &with(&[("survivor", "etcd-3")]));
    refused(&world, survivor, &["etcd-3 has only 4 KiB free for /var/lib/etcdops"]);
}

/// The programs that are sent, those that they replace and those that are installed, and two files of etcd's log.
#[test]
fn upgrade_needs_space_for_the_binaries_and_two_wal_segments() {
    let install = Some(Install::Binaries(BINARY_DIR.to_owned()));
    let upgrade = |free: u64| {
        let (world, cluster) = World::of("3.5.16".parse().unwrap(), 3).build();
        let cluster = ClusterConfig { install: install.clone(), ..cluster };
        world.add_disk("etcd-2", "/", free);
        let mut parameters = with(&[("to", "3.5.35")]);
        parameters.insert("take_backup".to_owned(), json!(false));
        let prepared = planned(&world, &cluster, "upgrade", &parameters);
        (world, prepared)
    };
    let needed = (3 * 25 + 2 * 64 + 1) << 20;
    let (world, prepared) = upgrade(needed - 1);
    refused(&world, prepared, &["etcd-2 has only 204 MiB free for ", "etcdops clean"]);
    let (_, prepared) = upgrade(needed);
    let plan = prepared.expect("there is room");
    let sending = plan.steps.iter().filter(|step| step.path.ends_with("/programs"));
    let hosts: Vec<usize> = sending.map(|step| step.calls.len()).collect();
    assert_eq!(hosts, [1, 1, 1], "one host after another");
}
