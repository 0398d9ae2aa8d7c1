//! Recoveries of data that has an old leader key.

use crate::world::World;
use etcdops::cluster::version::Version;

use super::{DEFAULT, Variant, destroy_hosts, host};

const BACKUP: &str = "2026-11-20-1200-k3f9-take";

/// Checks that no member still has the old leader key.
pub(super) fn check_leases_revoked(world: &World) -> Option<String> {
    let mut members = (1..=world.members().len()).map(host);
    members.find(|host| !world.has_revoked_leases(host)).map(|host| format!("{host} has not revoked the leases"))
}

const WITH_LEADER_KEY: Variant = Variant {
    label: "with an old leader key",
    sizes: &[3],
    applies_to: |_, version| version == Version::new(3, 5, 35),
    agent: false,
    check_end: check_leases_revoked,
    ..DEFAULT
};

pub(super) fn variants(name: &str) -> Option<Variant> {
    Some(match name {
        "recover-from-backup" => Variant {
            prepare: |world, _| {
                world.add_patroni_data();
                world.take_backup(BACKUP);
            },
            ..WITH_LEADER_KEY
        },
        "recover-from-survivor" => Variant {
            recovers: true,
            prepare: |world, size| {
                world.add_patroni_data();
                destroy_hosts(world, 2..=size);
            },
            dead: |size| (2..=size).map(host).collect(),
            ..WITH_LEADER_KEY
        },
        "recover-put-back" => Variant {
            prepare: |world, size| {
                world.add_patroni_data();
                world.take_backup(BACKUP);
                world.change_backups(|all| all[0].manifest.content.revision += 500);
                world.allow_quorum_loss();
                (1..=size).map(host).for_each(|host| world.move_data_aside(&host));
            },
            ..WITH_LEADER_KEY
        },
        _ => return None,
    })
}
