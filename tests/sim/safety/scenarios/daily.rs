//! Starting, stopping, logging, backing up.

use std::time::Duration;

use crate::world::{BINARY_DIR, OFF_SITE, World};
use etcdops::cluster::host::{Install, OffSite};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{PLAIN, Way, all_hosts, host};

/// Longer than any case.
const LONG: Duration = Duration::from_hours(24);

/// The restart of one of two takes the quorum away.
fn restart_of_two(size: usize, version: Version) -> bool {
    size == 2 && version.log_level_needs_restart()
}

pub(super) fn all_log_more(world: &World, size: usize) {
    if size <= 2 {
        world.allow_quorum_loss();
    }
    (1..=size).for_each(|number| world.debug_log(&host(number), LONG));
}

pub(super) fn no_member_logs_more(world: &World) -> Option<String> {
    let end = world.essence();
    let left = end.lines().find(|line| line.contains("debug=true") || line.contains("debug-log"));
    left.map(str::to_owned)
}

pub(super) fn ways(name: &str) -> Option<Vec<Way>> {
    services(name)
        .or_else(|| logging(name))
        .or_else(|| backups(name))
        .or_else(|| databases(name))
        .or_else(|| upgrades(name))
        .or_else(|| keys(name))
}

/// Bytes of old revisions that make a database worth a defragmentation.
const HISTORY: u64 = 1 << 30;

fn v2_migrations() -> Vec<Way> {
    const SERVED: Way = Way {
        sizes: &[1, 3],
        on: |_, version| version.has_v2_api(),
        prepare: |world, _| world.serve_v2_data(),
        ..PLAIN
    };
    vec![
        Way { end: |world| (!world.v2_state().is_copied).then(|| "the keys are not copied".to_owned()), ..SERVED },
        Way {
            label: "that drops the data",
            parameters: |_| json!({ "drop": true }),
            end: |world| (!world.v2_state().is_dropped).then(|| "the data is left".to_owned()),
            ..SERVED
        },
        Way { label: "without v2 data", sizes: &[3], ..PLAIN },
        Way {
            label: "while the v2 API is disabled",
            on: |_, version| version.series() == (3, 5),
            prepare: |world, _| world.hold_v2_data(),
            refused: |_, _| true,
            refusal: "the v2 API is disabled",
            ..SERVED
        },
    ]
}

fn databases(name: &str) -> Option<Vec<Way>> {
    if name == "migrate-v2" {
        return Some(v2_migrations());
    }
    if name == "move-leader" {
        return Some(vec![
            PLAIN,
            Way { label: "to one", sizes: &[3], parameters: |_| json!({ "to": "etcd-2" }), ..PLAIN },
        ]);
    }
    if name == "disarm-alarms" {
        return Some(vec![
            Way {
                label: "whose cause is gone",
                sizes: &[1, 3],
                prepare: |world, _| {
                    world.raise_alarm("etcd-1", "NOSPACE");
                    world.raise_alarm("etcd-1", "CORRUPT");
                },
                parameters: |_| json!({ "alarms": "nospace,corrupt" }),
                end: |world| (!world.write()).then(|| "no write is accepted".to_owned()),
                ..PLAIN
            },
            Way {
                label: "of a full database",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "would raise the alarm again at the next write",
                prepare: |world, _| {
                    world.grow_history(3 << 30);
                    world.raise_alarm("etcd-1", "NOSPACE");
                },
                parameters: |_| json!({ "alarms": "nospace" }),
                ..PLAIN
            },
        ]);
    }
    if name != "defrag" {
        return None;
    }
    Some(vec![
        Way {
            label: "of a full database",
            prepare: |world, _| {
                world.grow_history(HISTORY);
                world.raise_alarm("etcd-1", "NOSPACE");
            },
            parameters: |_| json!({ "compact": true }),
            end: |world| {
                let size = world.largest_database();
                let full = size > HISTORY || !world.write();
                full.then(|| format!("{size} bytes are left, or no write is accepted"))
            },
            ..PLAIN
        },
        Way {
            label: "of one, after a compaction",
            sizes: &[3],
            prepare: |world, _| {
                world.grow_history(HISTORY);
                world.compact();
            },
            parameters: |_| json!({ "members": "etcd-1" }),
            ..PLAIN
        },
        Way {
            label: "with a learner",
            sizes: &[3],
            spares: 1,
            on: |_, version| version.has_learners(),
            prepare: |world, size| world.join(&host(size + 1), true),
            parameters: |_| json!({ "min_gain": 0 }),
            ..PLAIN
        },
        Way { label: "with little to gain", sizes: &[3], parameters: |_| json!({ "min_gain": 50 }), ..PLAIN },
    ])
}

fn keys(name: &str) -> Option<Vec<Way>> {
    let of_backup = |_| json!({ "backup": "before", "prefix": "/" });
    let plain = Way { sizes: &[1, 3], parameters: of_backup, ..PLAIN };
    if name == "undo-restore-keys" {
        return Some(vec![Way {
            label: "that deleted keys",
            sizes: &[3],
            parameters: |_| json!({ "of": "before" }),
            prepare: |world, _| world.lose_keys(5, "before"),
            end: |world| (world.missing_keys("before") > 0).then(|| "keys are missing".to_owned()),
            ..PLAIN
        }]);
    }
    (name == "restore-keys").then(|| {
        vec![
            Way {
                label: "that a client has deleted",
                prepare: |world, _| world.lose_keys(5, "before"),
                end: |world| {
                    let missing = world.missing_keys("before");
                    (missing > 0).then(|| format!("{missing} keys are missing"))
                },
                ..plain
            },
            Way { label: "while nothing differs", prepare: |world, _| world.take_backup("before"), ..plain },
            Way {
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

/// All members run 3.6.16, and no downgrade is under way.
fn not_downgraded(world: &World) -> Option<String> {
    let end = world.essence();
    let older = end.lines().find(|line| line.contains("version=") && !line.contains("version=3.6.16"));
    older.map(str::to_owned).or_else(|| world.downgrade().map(|to| format!("a downgrade to {to} is under way")))
}

/// To another version, with programs of a folder on the bastion.
const UP: Way = Way {
    sizes: &[3],
    inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
    end: |world| {
        let end = world.essence();
        let left = end.lines().find(|line| line.contains("raft-snapshot") || line.contains("version=3.3"));
        left.map(str::to_owned)
    },
    ..PLAIN
};

fn upgrades(name: &str) -> Option<Vec<Way>> {
    (name == "upgrade").then(|| {
        vec![
            Way {
                label: "from 3.3 to 3.7",
                sizes: &[1],
                on: |_, version| version == Version::new(3, 3, 25),
                parameters: |_| json!({ "to": "3.7" }),
                ..UP
            },
            Way {
                label: "from 3.5 to 3.6, whose patch release comes first",
                sizes: &[2, 3],
                on: |_, version| version == Version::new(3, 5, 16),
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: |_| json!({ "to": "3.6.16", "take_backup": false }),
                ..UP
            },
            Way {
                label: "from 3.6 to 3.7",
                on: |_, version| version == Version::new(3, 6, 16),
                parameters: |_| json!({ "to": "3.7" }),
                ..UP
            },
            Way {
                label: "to the version that runs",
                on: |_, version| version == Version::new(3, 7, 3),
                parameters: |_| json!({ "to": "3.7.3" }),
                ..UP
            },
            Way {
                label: "back up after a downgrade that was stopped",
                on: |_, version| version == Version::new(3, 6, 16),
                prepare: |world, _| world.stop_downgrade_after(&["etcd-1"]),
                parameters: |_| json!({ "to": "3.6.16", "take_backup": false }),
                end: not_downgraded,
                ..UP
            },
            Way {
                label: "to the version that runs, after a downgrade was announced",
                on: |_, version| version == Version::new(3, 6, 16),
                inventory: |_| {},
                prepare: |world, _| world.stop_downgrade_after(&[]),
                parameters: |_| json!({ "to": "3.6.16" }),
                end: not_downgraded,
                ..UP
            },
            Way {
                label: "back from 3.7 to 3.5",
                sizes: &[1, 3],
                on: |_, version| version == Version::new(3, 7, 3),
                parameters: |_| json!({ "to": "3.5", "down": true }),
                ..UP
            },
            Way {
                label: "back to what etcd does not allow",
                on: |_, version| version == Version::new(3, 5, 35),
                refused: |_, _| true,
                refusal: "goes back to 3.5 at the lowest",
                parameters: |_| json!({ "to": "3.4", "down": true }),
                ..UP
            },
            Way {
                label: "with keys of the v2 API",
                on: |_, version| version == Version::new(3, 5, 35),
                refused: |_, _| true,
                refusal: "v2 data (/app)",
                prepare: |world, _| world.hold_v2_data(),
                parameters: |_| json!({ "to": "3.6" }),
                ..UP
            },
        ]
    })
}

fn services(name: &str) -> Option<Vec<Way>> {
    Some(match name {
        "restart" => vec![
            Way {
                label: "of all",
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: all_hosts,
                ..PLAIN
            },
            Way { label: "of one", sizes: &[3, 7], parameters: |_| json!({ "hosts": "etcd-1" }), ..PLAIN },
        ],
        "reboot" => vec![
            Way {
                label: "of all",
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                parameters: all_hosts,
                ..PLAIN
            },
            Way {
                label: "of one whose etcd is not started at boot",
                sizes: &[3],
                agent: false,
                // Another boot leaves it stopped.
                reboot_undoes: true,
                prepare: |world, _| world.disable("etcd-1"),
                parameters: |_| json!({ "hosts": "etcd-1" }),
                ..PLAIN
            },
        ],
        "recover-start" => [services("start")?, fenced()].into_iter().flatten().collect(),
        "start" => vec![
            Way {
                label: "of one that is stopped",
                sizes: &[1, 3, 5],
                agent: false,
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: all_hosts,
                ..PLAIN
            },
            Way {
                label: "of all, stopped",
                sizes: &[1, 2, 3],
                agent: false,
                prepare: |world, size| {
                    world.allow_quorum_loss();
                    (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                },
                parameters: all_hosts,
                ..PLAIN
            },
        ],
        "stop" => vec![Way {
            label: "of one",
            sizes: &[1, 2, 3, 4],
            kept: &["freeze"],
            reboot_undoes: true,
            refused: |size, _| size == 2,
            refusal: "quorum would be lost",
            parameters: |_| json!({ "hosts": "etcd-1" }),
            ..PLAIN
        }],
        _ => return None,
    })
}

/// The remains of an abandoned recovery.
fn fenced() -> Vec<Way> {
    vec![
        Way {
            label: "of all, fenced by a recovery that was given up",
            sizes: &[1, 3],
            agent: false,
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.fence(&host(number)));
            },
            parameters: all_hosts,
            end: |world| {
                let end = world.essence();
                end.contains("fenced=true").then(|| "a fence is left".to_owned())
            },
            ..PLAIN
        },
        Way {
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
            ..PLAIN
        },
    ]
}

fn logging(name: &str) -> Option<Vec<Way>> {
    Some(match name {
        "debug-log-on" => vec![
            Way {
                label: "on all",
                sizes: &[1, 2, 3, 4, 5],
                kept: &["debug-log"],
                reboot_undoes: true,
                refused: restart_of_two,
                refusal: "quorum",
                parameters: all_hosts,
                ..PLAIN
            },
            Way {
                label: "while one is down",
                sizes: &[3, 4],
                agent: false,
                on: |_, version| version.log_level_needs_restart(),
                refused: |_, _| true,
                refusal: "quorum",
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: |_| json!({ "hosts": "etcd-2" }),
                ..PLAIN
            },
        ],
        "debug-log-off" => {
            let on_all = Way {
                label: "on all, which log more",
                sizes: &[1, 2, 3, 4, 5],
                refused: restart_of_two,
                refusal: "quorum",
                prepare: all_log_more,
                end: no_member_logs_more,
                parameters: all_hosts,
                ..PLAIN
            };
            vec![
                Way {
                    label: "where the override is gone and nobody was restarted",
                    on: |_, version| version.log_level_needs_restart(),
                    prepare: |world, size| {
                        all_log_more(world, size);
                        (1..=size).for_each(|number| world.lose_debug_log(&host(number)));
                    },
                    ..on_all
                },
                on_all,
            ]
        }
        "health" => vec![Way { sizes: &[1, 3], ..PLAIN }],
        "debug-log-status" => vec![Way { label: "on all", sizes: &[1, 3], parameters: all_hosts, ..PLAIN }],
        _ => return None,
    })
}

/// Backups that are also kept away from the bastion.
const COPIED: Way = Way {
    label: "with copies elsewhere",
    sizes: &[1, 3],
    inventory: |cluster| {
        cluster.backups.copies = vec![OffSite { to: OFF_SITE.to_owned(), ..OffSite::default() }];
    },
    end: |world| {
        let own = world.backups();
        let copies = world.off_site_copies();
        (own != copies).then(|| format!("{own:?} have the copies {copies:?}"))
    },
    ..PLAIN
};

fn backups(name: &str) -> Option<Vec<Way>> {
    Some(match name {
        "backup" => vec![
            PLAIN,
            Way {
                label: "without quorum",
                sizes: &[3],
                prepare: |world, size| {
                    world.take_backup("good");
                    super::lose(world, 2..=size);
                },
                inventory: |cluster| cluster.backups.keep.last = Some(1),
                parameters: |_| json!({ "without_quorum": true }),
                end: |world| (world.backups().len() != 2).then(|| format!("the backups are {:?}", world.backups())),
                ..PLAIN
            },
            Way {
                label: "where the inventory keeps two",
                sizes: &[1, 3],
                prepare: |world, _| {
                    for name in ["first", "second", "third"] {
                        world.take_backup(name);
                    }
                },
                inventory: |cluster| cluster.backups.keep.last = Some(2),
                end: |world| {
                    let names = world.backups();
                    let right = names.len() == 2 && names[0] == "third";
                    (!right).then(|| format!("not the last two are left, but {names:?}"))
                },
                ..PLAIN
            },
            COPIED,
        ],
        "backup-database" => vec![
            Way { sizes: &[1, 3], parameters: |_| json!({ "host": "etcd-1" }), ..PLAIN },
            Way {
                label: "of a host without data",
                sizes: &[3],
                spares: 1,
                refused: |_, _| true,
                refusal: "empty",
                parameters: |_| json!({ "host": "etcd-4" }),
                ..PLAIN
            },
        ],
        "salvage" => vec![Way { sizes: &[1, 3], parameters: |_| json!({ "hosts": "etcd-1" }), ..PLAIN }],
        "backup-offline" => vec![
            Way { sizes: &[1, 3], parameters: |_| json!({ "host": "etcd-1" }), ..PLAIN },
            Way {
                label: "while another one is down",
                sizes: &[3],
                prepare: |world, size| world.scrap(&host(size)),
                parameters: |_| json!({ "host": "etcd-1" }),
                ..PLAIN
            },
            Way {
                label: "of a member that somebody has stopped",
                sizes: &[3],
                agent: false,
                reboot_undoes: true,
                prepare: |world, _| world.stop_etcd("etcd-1"),
                parameters: |_| json!({ "host": "etcd-1" }),
                end: |world| world.member_id("etcd-1").map(|_| "it was started".to_owned()),
                ..PLAIN
            },
            Way {
                label: "of a host without data",
                sizes: &[3],
                spares: 1,
                refused: |_, _| true,
                refusal: "empty",
                parameters: |_| json!({ "host": "etcd-4" }),
                ..PLAIN
            },
        ],
        _ => return None,
    })
}
