//! Restores onto one host, which the other members then join.

use etcdops::cluster::version::Version;
use serde_json::json;

use super::{DEFAULT, Variant, destroy_hosts, host};
use crate::support::complete_sequence;
use crate::world::{Builder, Uplink, World};

const BACKUP: &str = "2026-11-20-1200-k3f9-take";
const BACKUP_SIZE: u64 = 200_000_000;
const TYPICAL: Version = Version::new(3, 5, 35);

const ONCE: Variant = Variant {
    sizes: &[3],
    agent: false,
    recovers: true,
    applies_to: |_, version| version == TYPICAL,
    parameters: |_| json!({ "upload": "once" }),
    check_end: check_others_have_joined,
    ..DEFAULT
};

fn back_up_and_stop(world: &World, size: usize) {
    world.take_backup(BACKUP);
    world.allow_quorum_loss();
    (1..=size).for_each(|number| world.stop_etcd(&host(number)));
}

fn lose_all_data_far_away(world: &World, size: usize) {
    back_up_and_stop(world, size);
    (1..=size).for_each(|number| world.wipe_data(&host(number)));
    world.set_uplink(Uplink::SLOW, BACKUP_SIZE);
}

/// Only a join writes this setting.
fn check_others_have_joined(world: &World) -> Option<String> {
    let members = world.members();
    let has_joined = |host: &str| world.running_setting(host, "initial-cluster-state").as_deref() == Some("existing");
    let joined = members.iter().filter(|member| has_joined(&member.name)).count();
    (joined == 0 || joined + 1 != members.len()).then(|| format!("{joined} of {} members joined", members.len()))
}

pub(super) fn variants(name: &str) -> Vec<Variant> {
    match name {
        "recover-from-backup" => vec![
            Variant {
                label: "over a slow link",
                sizes: &[2, 3, 5],
                applies_to: |_, version| version.has_learners(),
                prepare: lose_all_data_far_away,
                parameters: |_| json!({}),
                ..ONCE
            },
            Variant {
                label: "with one upload, beside old data",
                applies_to: |_, _| true,
                prepare: back_up_and_stop,
                ..ONCE
            },
            Variant {
                label: "with one upload, while it serves",
                agent: true,
                recovers: false,
                prepare: |world, _| world.take_backup(BACKUP),
                ..ONCE
            },
            Variant {
                label: "with one upload, and old data for the backup store",
                prepare: back_up_and_stop,
                parameters: |_| json!({ "upload": "once", "backup": BACKUP, "options": {"old_data_to": "backups"} }),
                check_end: |world| (1..=3).map(host).find(|host| world.has_old_data(host)),
                ..ONCE
            },
            Variant {
                label: "with one upload, and old data for a host that joins",
                prepare: |world, size| {
                    back_up_and_stop(world, size);
                    world.make_dir("etcd-2", "/srv/old");
                },
                parameters: |_| json!({ "upload": "once", "options": {"old_data_to": "etcd-2:/srv/old"} }),
                check_end: |world| super::recovery::check_old_data_moved(world, "etcd-2"),
                ..ONCE
            },
            Variant {
                label: "with one upload, onto new hosts",
                spares: 2,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    destroy_hosts(world, 2..=size);
                },
                parameters: |_| json!({ "upload": "once", "members": "etcd-4,etcd-1,etcd-5" }),
                dead: |size| (2..=size).map(host).collect(),
                ..ONCE
            },
            Variant {
                label: "with one upload, an old leader key and a raised revision",
                prepare: |world, size| {
                    world.add_patroni_data();
                    back_up_and_stop(world, size);
                },
                parameters: |_| json!({ "upload": "once", "options": {"raise": true} }),
                check_end: super::leases::check_leases_revoked,
                ..ONCE
            },
            Variant {
                label: "with one upload, under control planes",
                deployment: Builder::static_pods,
                recovers: false,
                prepare: |world, size| {
                    back_up_and_stop(world, size);
                    world.add_control_planes();
                },
                check_end: |_| None,
                ..ONCE
            },
        ],
        "recover-full" => vec![Variant {
            label: "from a backup over a slow link",
            prepare: lose_all_data_far_away,
            parameters: |_| {
                let sequence =
                    complete_sequence(json!({ "quorum": "backup", "voters": ["etcd-1", "etcd-2", "etcd-3"] }));
                json!({ "backup": BACKUP, "sequence": sequence })
            },
            ..ONCE
        }],
        _ => Vec::new(),
    }
}
