//! Scenarios that change the membership.

use serde_json::{Value, json};

use super::{DEFAULT, Variant, host};
use crate::world::World;

fn last_member(size: usize) -> Value {
    json!({ "member": host(size), "take_backup": with_backup(size) })
}

/// Only one cluster size takes a backup first. That is enough to cover the backup steps with kills and faults.
fn with_backup(size: usize) -> bool {
    size == 5
}

fn diverged_leader(world: &World) {
    world.corrupt("etcd-1");
    world.make_leader("etcd-1");
    world.raise_alarm("etcd-2", "CORRUPT");
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        // Nothing starts etcd in the simulation, so the run does not wait for it.
        "join-pod" => vec![Variant {
            sizes: &[2, 3, 4],
            spares: 1,
            agent: false,
            applies_to: |_, version| version.has_learners(),
            parameters: |size| json!({ "host": host(size + 1), "peer_url": format!("http://{}:2380", host(size + 1)), "wait": false }),
            ..DEFAULT
        }],
        "promote-member" => vec![
            Variant {
                sizes: &[1, 2, 3, 4, 5, 6],
                spares: 1,
                applies_to: |_, version| version.has_learners(),
                prepare: |world, size| world.join(&host(size + 1), true),
                parameters: |size| json!({ "member": host(size + 1), "take_backup": size == 3 }),
                ..DEFAULT
            },
            Variant { label: "that votes", sizes: &[3], parameters: |_| json!({ "member": "etcd-1" }), ..DEFAULT },
        ],
        "remove-member" => vec![
            Variant {
                label: "that is alive",
                sizes: &[1, 2, 3, 4, 5, 6, 7],
                refused: |size, _| size == 1,
                refusal: "only voter",
                parameters: last_member,
                ..DEFAULT
            },
            Variant {
                label: "that is dead",
                sizes: &[2, 3, 4, 5, 6, 7],
                refused: |size, _| size == 2,
                refusal: "quorum",
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: last_member,
                ..DEFAULT
            },
            Variant {
                label: "that lives, with another one down",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "quorum survives the removal of",
                prepare: |world, _| world.destroy_host("etcd-1"),
                parameters: last_member,
                ..DEFAULT
            },
            Variant {
                label: "that is gone",
                sizes: &[3],
                spares: 1,
                parameters: |size| json!({ "member": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that another unit requires",
                sizes: &[2, 3],
                prepare: |world, size| world.add_dependent_unit(&host(size), "patroni.service"),
                parameters: last_member,
                ..DEFAULT
            },
        ],
        "replace-member" => vec![
            Variant {
                label: "that is dead, on another host",
                sizes: &[2, 3, 4, 5, 6, 7],
                spares: 1,
                refused: |size, _| size == 2,
                refusal: "quorum",
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: |size| json!({ "member": host(size), "host": host(size + 1), "take_backup": with_backup(size) }),
                ..DEFAULT
            },
            Variant {
                label: "whose data is lost, on its own host",
                sizes: &[3, 4, 5, 6, 7],
                prepare: |world, size| {
                    world.stop_etcd(&host(size));
                    world.wipe_data(&host(size));
                },
                parameters: |size| json!({ "member": host(size), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that is stopped, on its own host",
                sizes: &[3],
                agent: false,
                prepare: |world, size| world.stop_etcd(&host(size)),
                parameters: |size| json!({ "member": host(size), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "whose old data moves to the backup store",
                sizes: &[3],
                prepare: |world, size| world.stop_etcd(&host(size)),
                parameters: |size| json!({ "member": host(size), "take_backup": false, "old_data_to": "backups" }),
                check_end: |world| world.has_old_data("etcd-3").then(|| "etcd-3 still has old data".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "whose old data moves to another host",
                sizes: &[3],
                prepare: |world, size| {
                    world.stop_etcd(&host(size));
                    world.make_dir("etcd-1", "/srv/old");
                },
                parameters: |size| json!({ "member": host(size), "take_backup": false, "old_data_to": "etcd-1:/srv/old" }),
                check_end: |world| world.archives("etcd-1").is_empty().then(|| "etcd-1 has no archive".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "whose data lie in a folder that etcd may not write, on its own host",
                sizes: &[3],
                agent: false,
                prepare: |world, size| {
                    world.stop_etcd(&host(size));
                    world.set_dir_owner(&host(size), "/var/lib/etcd", "root:root");
                },
                parameters: |size| json!({ "member": host(size), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that is alive, on another host",
                sizes: &[1, 2, 3, 4, 5, 6, 7],
                spares: 1,
                applies_to: |size, version| size > 1 || version.has_learners(),
                parameters: |size| json!({ "member": host(size), "host": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that is alive, on its own host",
                sizes: &[1, 2, 3, 4, 5, 6, 7],
                refused: |size, _| size == 1,
                refusal: "is the only voter and cannot be removed",
                parameters: |size| json!({ "member": host(size), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that has diverged and leads",
                sizes: &[3],
                spares: 1,
                applies_to: |_, version| version.has_learners(),
                prepare: |world, _| diverged_leader(world),
                parameters: |_| json!({ "member": "etcd-1", "host": "etcd-4", "take_backup": false }),
                check_end: |world| world.corrupt_hosts().first().map(|host| format!("{host} holds corrupt data")),
                ..DEFAULT
            },
            Variant {
                label: "of the majority while another has diverged",
                sizes: &[3],
                applies_to: |_, version| version.has_learners(),
                refused: |_, _| true,
                refusal: "it holds the majority's data",
                prepare: |world, _| diverged_leader(world),
                parameters: |_| json!({ "member": "etcd-2", "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that is gone, on its own host",
                sizes: &[2, 3],
                spares: 1,
                parameters: |size| json!({ "member": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
        ],
        "add-member" => vec![
            Variant {
                sizes: &[1, 2, 3, 4, 5, 6],
                spares: 1,
                parameters: |size| json!({ "host": host(size + 1), "take_backup": with_backup(size) }),
                ..DEFAULT
            },
            Variant {
                label: "that was added before and never started",
                sizes: &[1, 2, 3, 4, 5, 6],
                spares: 1,
                applies_to: |size, version| size > 1 || version.has_learners(),
                prepare: |world, size| world.add_unstarted_member(&host(size + 1)),
                parameters: |size| json!({ "host": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "that is one already",
                sizes: &[3],
                parameters: |_| json!({ "host": "etcd-2", "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "where etcd may not make its data directory",
                sizes: &[3],
                spares: 1,
                refused: |_, _| true,
                refusal: "/var/lib/etcd",
                prepare: |world, size| world.set_dir_owner(&host(size + 1), "/var/lib/etcd", "root:root"),
                parameters: |size| json!({ "host": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
            Variant {
                label: "with one down",
                sizes: &[3, 4, 5, 6],
                spares: 1,
                refused: |size, version| size == 3 || !version.add_needs_only_quorum(),
                refusal: "etcd refuses to add a member while",
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: |size| json!({ "host": host(size + 1), "take_backup": false }),
                ..DEFAULT
            },
        ],
        // The scenarios of `add-member`, `replace-member` and `recover-from-backup` cover these parts.
        "join-member" | "prepare-restore" => Vec::new(),
        "update-member" => vec![Variant {
            sizes: &[1, 2, 3, 4, 5, 6, 7],
            // The update restarts etcd. With one member, the operator confirms the outage. With two, there would be no
            // quorum to rejoin.
            refused: |size, _| size == 2,
            refusal: "quorum would be lost",
            parameters: |size| json!({ "member": host(size), "peer_url": format!("http://etcd-{size}:2390"), "take_backup": with_backup(size) }),
            ..DEFAULT
        }],
        "grow" => vec![Variant {
            sizes: &[1, 2, 3, 4, 5, 6],
            spares: 1,
            agent: false,
            // Without learners, the runbook's guard refuses a second voter, because quorum is lost until that voter
            // starts.
            applies_to: |size, version| size > 1 || version.has_learners(),
            prepare: |world, size| world.configure_joiner(&host(size + 1)),
            parameters: |size| json!({ "host": host(size + 1) }),
            ..DEFAULT
        }],
        "cold-copy" => {
            vec![Variant { sizes: &[3, 5], agent: false, parameters: |_| json!({ "host": "etcd-1" }), ..DEFAULT }]
        }
        "shrink" => vec![
            Variant {
                label: "by one that is alive",
                sizes: &[2, 3, 4, 5, 6, 7],
                agent: false,
                parameters: |size| json!({ "member": host(size) }),
                ..DEFAULT
            },
            Variant {
                label: "by one that is dead",
                sizes: &[3, 4, 5, 6, 7],
                agent: false,
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: |size| json!({ "member": host(size) }),
                ..DEFAULT
            },
        ],
        _ => return None,
    })
}
