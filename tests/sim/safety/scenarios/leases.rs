//! Recoveries of data that has an old leader key.

use crate::world::World;
use etcdops::cluster::version::Version;

use super::{PLAIN, Way, host, lose};

const BACKUP: &str = "2026-11-20-1200-k3f9-take";

/// No member still has the old leader key.
fn revoked(world: &World) -> Option<String> {
    let mut members = (1..=world.members().len()).map(host);
    members.find(|host| !world.has_revoked_leases(host)).map(|host| format!("{host} has not revoked the leases"))
}

const LOCKED: Way = Way {
    label: "with an old leader key",
    sizes: &[3],
    on: |_, version| version == Version::new(3, 5, 35),
    agent: false,
    end: revoked,
    ..PLAIN
};

pub(super) fn ways(name: &str) -> Option<Way> {
    Some(match name {
        "recover-from-backup" => Way {
            prepare: |world, _| {
                world.hold_patroni_data();
                world.take_backup(BACKUP);
            },
            ..LOCKED
        },
        "recover-from-survivor" => Way {
            recovers: true,
            prepare: |world, size| {
                world.hold_patroni_data();
                lose(world, 2..=size);
            },
            dead: |size| (2..=size).map(host).collect(),
            ..LOCKED
        },
        "recover-put-back" => Way {
            prepare: |world, size| {
                world.hold_patroni_data();
                world.take_backup(BACKUP);
                world.change_backups(|all| all[0].manifest.content.revision += 500);
                world.allow_quorum_loss();
                (1..=size).map(host).for_each(|host| world.put_data_aside(&host));
            },
            ..LOCKED
        },
        _ => return None,
    })
}
