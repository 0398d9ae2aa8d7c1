//! Scenarios for routine operations, such as restarts, debug logging, backups, defragmentation and upgrades.

use std::time::Duration;

use crate::world::{BINARY_DIR, OFF_SITE, World};
use etcdops::cluster::host::{Install, OffSite};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{DEFAULT, Variant, all_hosts, host};

/// Longer than any case.
const DEBUG_LOG_DURATION: Duration = Duration::from_hours(24);

/// Restarting one of two members loses quorum.
fn restart_loses_quorum(size: usize, version: Version) -> bool {
    size == 2 && version.log_level_needs_restart()
}

pub(super) fn enable_debug_logging(world: &World, size: usize) {
    if size <= 2 {
        world.allow_quorum_loss();
    }
    (1..=size).for_each(|number| world.enable_debug_log(&host(number), DEBUG_LOG_DURATION));
}

pub(super) fn check_debug_logging_is_off(world: &World) -> Option<String> {
    let state = world.state_summary();
    let leftover = state.lines().find(|line| line.contains("debug=true") || line.contains("debug-log"));
    leftover.map(str::to_owned)
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    services(name)
        .or_else(|| logging(name))
        .or_else(|| backups(name))
        .or_else(|| databases(name))
        .or_else(|| upgrades(name))
        .or_else(|| keys(name))
}

/// Enough old revisions to make defragmentation worthwhile.
const HISTORY_BYTES: u64 = 1 << 30;

fn v2_migrations() -> Vec<Variant> {
    const SERVED: Variant = Variant {
        sizes: &[1, 3],
        applies_to: |_, version| version.has_v2_api(),
        prepare: |world, _| world.serve_v2_data(),
        ..DEFAULT
    };
    vec![
        Variant {
            check_end: |world| (!world.v2_state().is_copied).then(|| "the keys are not copied".to_owned()),
            ..SERVED
        },
        Variant {
            label: "that drops the data",
            parameters: |_| json!({ "drop": true }),
            check_end: |world| (!world.v2_state().is_dropped).then(|| "the v2 data still exists".to_owned()),
            ..SERVED
        },
        Variant { label: "without v2 data", sizes: &[3], ..DEFAULT },
        Variant {
            label: "while the v2 API is disabled",
            applies_to: |_, version| version.series() == (3, 5),
            prepare: |world, _| world.add_v2_data(),
            refused: |_, _| true,
            refusal: "the v2 API is disabled",
            ..SERVED
        },
    ]
}

fn databases(name: &str) -> Option<Vec<Variant>> {
    if name == "migrate-v2" {
        return Some(v2_migrations());
    }
    if name == "move-leader" {
        return Some(vec![
            DEFAULT,
            Variant { label: "to one", sizes: &[3], parameters: |_| json!({ "to": "etcd-2" }), ..DEFAULT },
        ]);
    }
    if name == "disarm-alarms" {
        return Some(vec![
            Variant {
                label: "whose cause is gone",
                sizes: &[1, 3],
                prepare: |world, _| {
                    world.raise_alarm("etcd-1", "NOSPACE");
                    world.raise_alarm("etcd-1", "CORRUPT");
                },
                parameters: |_| json!({ "alarms": "nospace,corrupt" }),
                check_end: |world| (!world.write()).then(|| "no write is accepted".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "of a full database",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "would raise the alarm again at the next write",
                prepare: |world, _| {
                    world.grow_history(3 << 30);
                    world.raise_alarm("etcd-1", "NOSPACE");
                },
                parameters: |_| json!({ "alarms": "nospace" }),
                ..DEFAULT
            },
        ]);
    }
    if name != "defrag" {
        return None;
    }
    Some(vec![
        Variant {
            label: "of a full database",
            prepare: |world, _| {
                world.grow_history(HISTORY_BYTES);
                world.raise_alarm("etcd-1", "NOSPACE");
            },
            parameters: |_| json!({ "compact": true }),
            check_end: |world| {
                let size = world.largest_database();
                let full = size > HISTORY_BYTES || !world.write();
                full.then(|| format!("the database still has {size} bytes, or rejects writes"))
            },
            ..DEFAULT
        },
        Variant {
            label: "of one, after a compaction",
            sizes: &[3],
            prepare: |world, _| {
                world.grow_history(HISTORY_BYTES);
                world.compact();
            },
            parameters: |_| json!({ "members": "etcd-1" }),
            ..DEFAULT
        },
        Variant {
            label: "with a learner",
            sizes: &[3],
            spares: 1,
            applies_to: |_, version| version.has_learners(),
            prepare: |world, size| world.join(&host(size + 1), true),
            parameters: |_| json!({ "min_gain": 0 }),
            ..DEFAULT
        },
        Variant { label: "with little to gain", sizes: &[3], parameters: |_| json!({ "min_gain": 50 }), ..DEFAULT },
    ])
}

fn keys(name: &str) -> Option<Vec<Variant>> {
    let of_backup = |_| json!({ "backup": "before", "prefix": "/" });
    let plain = Variant { sizes: &[1, 3], parameters: of_backup, ..DEFAULT };
    if name == "undo-restore-keys" {
        return Some(vec![Variant {
            label: "that deleted keys",
            sizes: &[3],
            parameters: |_| json!({ "of": "before" }),
            prepare: |world, _| world.lose_keys(5, "before"),
            check_end: |world| (world.missing_keys("before") > 0).then(|| "keys are missing".to_owned()),
            ..DEFAULT
        }]);
    }
    (name == "restore-keys").then(|| {
        vec![
            Variant {
                label: "that a client has deleted",
                prepare: |world, _| world.lose_keys(5, "before"),
                check_end: |world| {
                    let missing = world.missing_keys("before");
                    (missing > 0).then(|| format!("{missing} keys are missing"))
                },
                ..plain
            },
            Variant { label: "while nothing differs", prepare: |world, _| world.take_backup("before"), ..plain },
            Variant {
                label: "without a quorum",
                sizes: &[3],
                agent: false,
                refused: |_, _| true,
                refusal: "quorum",
                prepare: |world, _| {
                    world.take_backup("before");
                    world.allow_quorum_loss();
                    world.stop_etcd("etcd-1");
                    world.stop_etcd("etcd-2");
                },
                ..plain
            },
        ]
    })
}

/// Checks that all members run 3.6.16, and that no downgrade is in progress.
fn check_not_downgraded(world: &World) -> Option<String> {
    let state = world.state_summary();
    let older = state.lines().find(|line| line.contains("version=") && !line.contains("version=3.6.16"));
    older.map(str::to_owned).or_else(|| world.downgrade().map(|to| format!("a downgrade to {to} is in progress")))
}

/// An upgrade with binaries from a directory on the bastion.
const UPGRADE: Variant = Variant {
    sizes: &[3],
    inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
    check_end: |world| {
        let state = world.state_summary();
        let leftover = state.lines().find(|line| line.contains("raft-snapshot") || line.contains("version=3.3"));
        leftover.map(str::to_owned)
    },
    ..DEFAULT
};

fn upgrades(name: &str) -> Option<Vec<Variant>> {
    (name == "upgrade").then(|| {
        vec![
            Variant {
                label: "from 3.3 to 3.7",
                sizes: &[1],
                applies_to: |_, version| version == Version::new(3, 3, 25),
                parameters: |_| json!({ "to": "3.7" }),
                ..UPGRADE
            },
            Variant {
                label: "from 3.5 to 3.6, whose patch release comes first",
                sizes: &[2, 3],
                applies_to: |_, version| version == Version::new(3, 5, 16),
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: |_| json!({ "to": "3.6.16", "take_backup": false }),
                ..UPGRADE
            },
            Variant {
                label: "from 3.6 to 3.7",
                applies_to: |_, version| version == Version::new(3, 6, 16),
                parameters: |_| json!({ "to": "3.7" }),
                ..UPGRADE
            },
            Variant {
                label: "to the version that runs",
                applies_to: |_, version| version == Version::new(3, 7, 3),
                parameters: |_| json!({ "to": "3.7.3" }),
                ..UPGRADE
            },
            Variant {
                label: "back up after a downgrade that was stopped",
                applies_to: |_, version| version == Version::new(3, 6, 16),
                prepare: |world, _| world.stop_downgrade_after(&["etcd-1"]),
                parameters: |_| json!({ "to": "3.6.16", "take_backup": false }),
                check_end: check_not_downgraded,
                ..UPGRADE
            },
            Variant {
                label: "to the version that runs, after a downgrade was announced",
                applies_to: |_, version| version == Version::new(3, 6, 16),
                inventory: |_| {},
                prepare: |world, _| world.stop_downgrade_after(&[]),
                parameters: |_| json!({ "to": "3.6.16" }),
                check_end: check_not_downgraded,
                ..UPGRADE
            },
            Variant {
                label: "back from 3.7 to 3.5",
                sizes: &[1, 3],
                applies_to: |_, version| version == Version::new(3, 7, 3),
                parameters: |_| json!({ "to": "3.5", "down": true }),
                ..UPGRADE
            },
            Variant {
                label: "back to what etcd does not allow",
                applies_to: |_, version| version == Version::new(3, 5, 35),
                refused: |_, _| true,
                refusal: "goes back to 3.5 at the lowest",
                parameters: |_| json!({ "to": "3.4", "down": true }),
                ..UPGRADE
            },
            Variant {
                label: "with keys of the v2 API",
                applies_to: |_, version| version == Version::new(3, 5, 35),
                refused: |_, _| true,
                refusal: "v2 data (/app)",
                prepare: |world, _| world.add_v2_data(),
                parameters: |_| json!({ "to": "3.6" }),
                ..UPGRADE
            },
        ]
    })
}

fn services(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        "restart" => vec![
            Variant {
                label: "of all",
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: all_hosts,
                ..DEFAULT
            },
            Variant { label: "of one", sizes: &[3, 7], parameters: |_| json!({ "hosts": "etcd-1" }), ..DEFAULT },
        ],
        "reboot" => vec![
            Variant {
                label: "of all",
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: all_hosts,
                ..DEFAULT
            },
            Variant {
                label: "of one whose etcd is not started at boot",
                sizes: &[3],
                agent: false,
                // A later reboot leaves etcd stopped.
                undone_by_reboot: true,
                prepare: |world, _| world.disable("etcd-1"),
                parameters: |_| json!({ "hosts": "etcd-1" }),
                ..DEFAULT
            },
        ],
        "recover-start" => [services("start")?, fenced()].into_iter().flatten().collect(),
        "start" => vec![
            Variant {
                label: "of one that is stopped",
                sizes: &[1, 3, 5],
                agent: false,
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: all_hosts,
                ..DEFAULT
            },
            Variant {
                label: "of all, stopped",
                sizes: &[1, 2, 3],
                agent: false,
                prepare: |world, size| {
                    world.allow_quorum_loss();
                    (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                },
                parameters: all_hosts,
                ..DEFAULT
            },
        ],
        "stop" => vec![Variant {
            label: "of one",
            sizes: &[1, 2, 3, 4],
            kept_overrides: &["freeze"],
            undone_by_reboot: true,
            refused: |size, _| size == 2,
            refusal: "quorum would be lost",
            parameters: |_| json!({ "hosts": "etcd-1" }),
            ..DEFAULT
        }],
        _ => return None,
    })
}

/// Hosts that an abandoned recovery has left fenced.
fn fenced() -> Vec<Variant> {
    vec![
        Variant {
            label: "of all, fenced by a recovery that was given up",
            sizes: &[1, 3],
            agent: false,
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.fence(&host(number)));
            },
            parameters: all_hosts,
            check_end: |world| {
                let state = world.state_summary();
                state.contains("fenced=true").then(|| "a host is still fenced".to_owned())
            },
            ..DEFAULT
        },
        Variant {
            label: "of two that were fenced, while the third one went on alone and cannot be read",
            sizes: &[3],
            agent: false,
            refused: |_, _| true,
            refusal: "newer data may be on etcd-3",
            prepare: |world, _| {
                world.allow_quorum_loss();
                (1..=2).for_each(|number| world.fence(&host(number)));
                world.unplug("etcd-3");
            },
            parameters: all_hosts,
            ..DEFAULT
        },
    ]
}

fn logging(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        "debug-log-on" => vec![
            Variant {
                label: "on all",
                sizes: &[1, 2, 3, 4, 5],
                kept_overrides: &["debug-log"],
                undone_by_reboot: true,
                refused: restart_loses_quorum,
                refusal: "quorum",
                parameters: all_hosts,
                ..DEFAULT
            },
            Variant {
                label: "while one is down",
                sizes: &[3, 4],
                agent: false,
                applies_to: |_, version| version.log_level_needs_restart(),
                refused: |_, _| true,
                refusal: "quorum",
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: |_| json!({ "hosts": "etcd-2" }),
                ..DEFAULT
            },
        ],
        "debug-log-off" => {
            let on_all = Variant {
                label: "on all, which log more",
                sizes: &[1, 2, 3, 4, 5],
                refused: restart_loses_quorum,
                refusal: "quorum",
                prepare: enable_debug_logging,
                check_end: check_debug_logging_is_off,
                parameters: all_hosts,
                ..DEFAULT
            };
            vec![
                Variant {
                    label: "where the override is gone and nobody was restarted",
                    applies_to: |_, version| version.log_level_needs_restart(),
                    prepare: |world, size| {
                        enable_debug_logging(world, size);
                        (1..=size).for_each(|number| world.drop_debug_log_override(&host(number)));
                    },
                    ..on_all
                },
                on_all,
            ]
        }
        "health" => vec![Variant { sizes: &[1, 3], ..DEFAULT }],
        "debug-log-status" => vec![Variant { label: "on all", sizes: &[1, 3], parameters: all_hosts, ..DEFAULT }],
        _ => return None,
    })
}

/// A backup with an off-site copy.
const WITH_OFF_SITE_COPIES: Variant = Variant {
    label: "with copies elsewhere",
    sizes: &[1, 3],
    inventory: |cluster| {
        cluster.backups.copies = vec![OffSite { to: OFF_SITE.to_owned(), ..OffSite::default() }];
    },
    check_end: |world| {
        let own = world.backups();
        let copies = world.off_site_copies();
        (own != copies).then(|| format!("the backups are {own:?}, but the off-site copies are {copies:?}"))
    },
    ..DEFAULT
};

fn backups(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        "backup" => vec![
            DEFAULT,
            Variant {
                label: "without quorum",
                sizes: &[3],
                prepare: |world, size| {
                    world.take_backup("good");
                    super::destroy_hosts(world, 2..=size);
                },
                inventory: |cluster| cluster.backups.keep.last = Some(1),
                parameters: |_| json!({ "without_quorum": true }),
                check_end: |world| {
                    (world.backups().len() != 2).then(|| format!("the backups are {:?}", world.backups()))
                },
                ..DEFAULT
            },
            Variant {
                label: "where the inventory keeps two",
                sizes: &[1, 3],
                prepare: |world, _| {
                    for name in ["first", "second", "third"] {
                        world.take_backup(name);
                    }
                },
                inventory: |cluster| cluster.backups.keep.last = Some(2),
                check_end: |world| {
                    let names = world.backups();
                    let is_expected = names.len() == 2 && names[0] == "third";
                    (!is_expected).then(|| format!("expected the last two backups, found {names:?}"))
                },
                ..DEFAULT
            },
            WITH_OFF_SITE_COPIES,
        ],
        "backup-database" => vec![
            Variant { sizes: &[1, 3], parameters: |_| json!({ "host": "etcd-1" }), ..DEFAULT },
            Variant {
                label: "of a host without data",
                sizes: &[3],
                spares: 1,
                refused: |_, _| true,
                refusal: "empty",
                parameters: |_| json!({ "host": "etcd-4" }),
                ..DEFAULT
            },
        ],
        "salvage" => vec![Variant { sizes: &[1, 3], parameters: |_| json!({ "hosts": "etcd-1" }), ..DEFAULT }],
        "backup-offline" => vec![
            Variant { sizes: &[1, 3], parameters: |_| json!({ "host": "etcd-1" }), ..DEFAULT },
            Variant {
                label: "while another one is down",
                sizes: &[3],
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: |_| json!({ "host": "etcd-1" }),
                ..DEFAULT
            },
            Variant {
                label: "of a member that somebody has stopped",
                sizes: &[3],
                agent: false,
                undone_by_reboot: true,
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: |_| json!({ "host": "etcd-1" }),
                check_end: |world| world.member_id("etcd-1").map(|_| "the stopped member was started".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "of a host without data",
                sizes: &[3],
                spares: 1,
                refused: |_, _| true,
                refusal: "empty",
                parameters: |_| json!({ "host": "etcd-4" }),
                ..DEFAULT
            },
        ],
        _ => return None,
    })
}
