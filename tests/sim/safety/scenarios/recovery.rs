//! Scenarios that recover a cluster.

use serde_json::json;

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::support::complete_sequence;
use crate::world::World;
use etcdops::cluster::version::Version;

use super::{DEFAULT, Variant, destroy_hosts, host};

/// The name of an existing backup.
const BACKUP: &str = "2026-11-20-1200-k3f9-take";

/// Long enough for clients to write a few times.
const SETTLE_TIME: Duration = Duration::from_secs(30);

/// Stops etcd on these hosts, and deletes its data.
fn wipe(world: &World, hosts: RangeInclusive<usize>) {
    world.allow_quorum_loss();
    for host in hosts.map(host) {
        world.stop_etcd(&host);
        world.wipe_data(&host);
    }
}

const ENV_FILE: &str = "/etc/default/etcd";
const TOKEN_KEY: &str = "/etc/etcd/jwt.key";

/// Takes a backup of members with a quota and a key for JWTs, and reinstalls their hosts.
fn reinstall_hosts(world: &World, size: usize) {
    let settings = format!("ETCD_QUOTA_BACKEND_BYTES=8589934592\nETCD_AUTH_TOKEN=jwt,priv-key={TOKEN_KEY}\n");
    for host in (1..=size).map(host) {
        world.write_file(&host, TOKEN_KEY, "a key");
        world.write_file(&host, ENV_FILE, &(world.read_file(&host, ENV_FILE).unwrap() + &settings));
        world.allow_quorum_loss();
        world.stop_etcd(&host);
        world.start_etcd(&host);
        world.advance(SETTLE_TIME);
    }

    world.take_backup(BACKUP);
    world.describe_backups(true);
    for host in (1..=size).map(host) {
        world.reinstall(&host);
    }
}

fn check_settings_are_back(world: &World) -> Option<String> {
    let settings = world.read_file("etcd-1", ENV_FILE).unwrap_or_default();
    let has_key = world.read_file("etcd-1", TOKEN_KEY).is_some();
    let is_back = has_key && settings.contains("8589934592") && settings.contains(TOKEN_KEY);
    (!is_back).then(|| format!("etcd-1 has the key: {has_key}, and these settings: {settings}"))
}

/// Old data is moved off a host in the same way on all versions, so one version is enough.
const NEWEST: Version = Version::new(3, 7, 3);

/// The destination of old data.
const OLD_DATA_DIR: &str = "/srv/old";

fn host_list(size: usize) -> String {
    (1..=size).map(host).collect::<Vec<_>>().join(",")
}

/// Checks that the old data of all other members exists only as archives on `archive_host`.
pub(super) fn check_old_data_moved(world: &World, archive_host: &str) -> Option<String> {
    let archives = world.archives(archive_host);
    let members: Vec<String> = (1..=world.members().len()).map(host).collect();
    let others = members.iter().filter(|member| *member != archive_host);
    let with_old_data: Vec<&String> = members.iter().filter(|member| world.has_old_data(member)).collect();
    let own = members.iter().filter(|member| *member == archive_host).collect::<Vec<_>>();
    let violations = with_old_data != own || archives.len() != others.count();
    violations
        .then(|| format!("archives on {archive_host}: {archives:?}; hosts that still have old data: {with_old_data:?}"))
}

/// Checks that any alarm in the restored data was disarmed.
fn check_no_alarm(world: &World) -> Option<String> {
    let none = world.state_summary().contains("alarms=0");
    (!none).then(|| "an alarm is still active".to_owned())
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        "fence-members" => vec![Variant {
            sizes: &[1, 3],
            parameters: super::all_hosts,
            check_end: |world| world.member_id("etcd-1").map(|_| "etcd-1 still runs".to_owned()),
            ..DEFAULT
        }],
        "recover-from-backup" => vec![
            Variant {
                label: "while it serves",
                sizes: &[1, 3],
                prepare: |world, _| world.take_backup(BACKUP),
                ..DEFAULT
            },
            Variant {
                label: "with its revision raised",
                sizes: &[3],
                prepare: |world, _| world.take_backup(BACKUP),
                parameters: |_| json!({ "options": {"raise": true} }),
                ..DEFAULT
            },
            Variant {
                label: "that carries a full database",
                sizes: &[3],
                prepare: |world, _| {
                    world.raise_alarm("etcd-2", "NOSPACE");
                    world.take_backup(BACKUP);
                },
                check_end: check_no_alarm,
                ..DEFAULT
            },
            Variant {
                label: "when all data is gone",
                sizes: &[3, 5],
                agent: false,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    wipe(world, 1..=size);
                },
                ..DEFAULT
            },
            Variant {
                label: "onto reinstalled hosts",
                sizes: &[1, 3],
                applies_to: |_, version| version == NEWEST,
                agent: false,
                prepare: reinstall_hosts,
                check_end: check_settings_are_back,
                ..DEFAULT
            },
            Variant {
                label: "with disks that cannot hold old data and new",
                sizes: &[1, 3],
                applies_to: |_, version| version == NEWEST,
                spares: 1,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    world.make_dir(&host(size + 1), OLD_DATA_DIR);
                },
                parameters: |size| json!({ "members": host_list(size), "options": {"old_data_to": format!("{}:{OLD_DATA_DIR}", host(size + 1))} }),
                check_end: |world| check_old_data_moved(world, &host(world.members().len() + 1)),
                ..DEFAULT
            },
            Variant {
                label: "with old data that goes to one of its own hosts, some of which lack the tool",
                sizes: &[3],
                applies_to: |_, version| version == Version::new(3, 4, 23),
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.make_dir("etcd-2", OLD_DATA_DIR);
                    world.remove_tools("etcd-1");
                    world.remove_tools("etcd-3");
                },
                parameters: |_| json!({ "options": {"old_data_to": format!("etcd-2:{OLD_DATA_DIR}")} }),
                check_end: |world| check_old_data_moved(world, "etcd-2"),
                ..DEFAULT
            },
            Variant {
                label: "whose old data moves to the backup store",
                sizes: &[3],
                applies_to: |_, version| version == NEWEST,
                prepare: |world, _| world.take_backup(BACKUP),
                parameters: |_| json!({ "backup": BACKUP, "options": {"old_data_to": "backups"} }),
                check_end: |world| world.has_old_data("etcd-1").then(|| "etcd-1 still has old data".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "with old data that may go nowhere",
                sizes: &[3],
                applies_to: |_, version| version == NEWEST,
                refused: |_, _| true,
                refusal: "etcd-2:/srv/old does not exist",
                prepare: |world, _| world.take_backup(BACKUP),
                parameters: |_| json!({ "options": {"old_data_to": format!("etcd-2:{OLD_DATA_DIR}")} }),
                ..DEFAULT
            },
            Variant {
                label: "with a log behind a link that old data would leave behind",
                sizes: &[3],
                applies_to: |_, version| version == NEWEST,
                refused: |_, _| true,
                refusal: "etcd-1: /var/lib/etcd/default/member/wal is a symbolic link",
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.make_dir("etcd-2", OLD_DATA_DIR);
                    world.symlink_wal("etcd-1");
                },
                parameters: |_| json!({ "options": {"old_data_to": format!("etcd-2:{OLD_DATA_DIR}")} }),
                ..DEFAULT
            },
            Variant {
                label: "when some hosts lack the tool",
                sizes: &[3],
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.remove_tools("etcd-1");
                    world.remove_tools("etcd-3");
                },
                ..DEFAULT
            },
            Variant {
                label: "when only a host that stays out has the tool",
                sizes: &[1],
                spares: 1,
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.remove_tools("etcd-1");
                },
                parameters: |_| json!({ "members": "etcd-1" }),
                ..DEFAULT
            },
            Variant {
                label: "when only a machine without etcd has the tool",
                sizes: &[1],
                applies_to: |_, version| version == NEWEST,
                spares: 1,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    world.remove_tools("etcd-1");
                    world.remove_unit(&host(size + 1));
                },
                parameters: |_| json!({ "members": "etcd-1" }),
                ..DEFAULT
            },
            Variant {
                label: "when no host has the tool",
                sizes: &[3],
                applies_to: |_, version| version == NEWEST,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    (1..=size).for_each(|number| world.remove_tools(&host(number)));
                },
                ..DEFAULT
            },
            Variant {
                label: "on fewer hosts, the rest being stopped",
                sizes: &[3],
                agent: false,
                recovers: true,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    world.allow_quorum_loss();
                    (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                },
                parameters: |_| json!({ "members": "etcd-1,etcd-2" }),
                ..DEFAULT
            },
            Variant {
                label: "on a survivor and new hosts, two being gone for good",
                sizes: &[3],
                spares: 2,
                recovers: true,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    // Their administrators have already configured the new hosts.
                    world.configure_joiner("etcd-4");
                    world.configure_joiner("etcd-5");
                    destroy_hosts(world, 2..=size);
                },
                parameters: |_| json!({ "members": "etcd-1,etcd-4,etcd-5" }),
                dead: |size| (2..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "on whoever is left, two being gone for good",
                sizes: &[3, 5],
                recovers: true,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    destroy_hosts(world, size - 1..=size);
                },
                dead: |size| (size - 1..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "when one is gone and nobody says so",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "etcd-3",
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    destroy_hosts(world, size..=size);
                },
                ..DEFAULT
            },
            Variant {
                label: "with v2 keys in the backup",
                sizes: &[3],
                agent: false,
                recovers: true,
                applies_to: |_, version| version < Version::new(3, 4, 0),
                prepare: |world, size| {
                    world.add_v2_data();
                    world.take_backup(BACKUP);
                    world.allow_quorum_loss();
                    (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                },
                check_end: |world| (!world.v2_state().is_restored).then(|| "the v2 keys are not restored".to_owned()),
                ..DEFAULT
            },
            Variant {
                label: "when there is v2 data",
                sizes: &[3],
                applies_to: |_, version| version < Version::new(3, 5, 0),
                refused: |_, _| true,
                refusal: "data of the v2 API on etcd-1, etcd-2, etcd-3",
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.add_v2_data();
                },
                ..DEFAULT
            },
            Variant {
                label: "when the peer certificate of one has ended",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "etcd-2: /etc/etcd/peer.pem, its peer-cert-file, was valid until",
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    world.set_peer_certificate("etcd-2", "/etc/etcd/peer.pem", -86_400, 3_600);
                },
                ..DEFAULT
            },
            Variant {
                label: "when one that is called dead answers",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "etcd-3 is not dead",
                prepare: |world, _| {
                    world.take_backup(BACKUP);
                    destroy_hosts(world, 2..=2);
                    world.stop_etcd("etcd-3");
                },
                agent: false,
                parameters: |_| json!({ "members": "etcd-1" }),
                dead: |_| vec![host(2), host(3)],
                ..DEFAULT
            },
        ],
        "recover-put-back" => vec![
            Variant {
                label: "when all data was put aside",
                sizes: &[1, 3],
                agent: false,
                recovers: true,
                prepare: |world, size| {
                    world.allow_quorum_loss();
                    (1..=size).map(host).for_each(|host| world.move_data_aside(&host));
                },
                ..DEFAULT
            },
            Variant {
                label: "when nothing was put aside",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "the data in use is intact",
                ..DEFAULT
            },
        ],
        "recover-from-v2-backup" => vec![
            Variant {
                label: "while it serves",
                sizes: &[3],
                applies_to: |_, version| version < Version::new(3, 5, 0),
                prepare: |world, _| world.take_offline_backup(BACKUP, "etcd-2"),
                parameters: |_| json!({ "backup": BACKUP }),
                ..DEFAULT
            },
            Variant {
                label: "when two of three are gone for good",
                sizes: &[3],
                recovers: true,
                applies_to: |_, version| version < Version::new(3, 5, 0),
                prepare: |world, size| {
                    world.take_offline_backup(BACKUP, "etcd-1");
                    destroy_hosts(world, 2..=size);
                },
                parameters: |_| json!({ "backup": BACKUP, "host": "etcd-1" }),
                dead: |size| (2..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "from a data directory of 3.5",
                sizes: &[3],
                applies_to: |_, version| version == Version::new(3, 5, 35),
                prepare: |world, _| {
                    world.add_v2_data();
                    world.take_offline_backup(BACKUP, "etcd-2");
                },
                parameters: |_| json!({ "backup": BACKUP }),
                ..DEFAULT
            },
            Variant {
                label: "without raising the revision",
                sizes: &[3],
                applies_to: |_, version| version < Version::new(3, 5, 0),
                prepare: |world, _| world.take_offline_backup(BACKUP, "etcd-2"),
                parameters: |_| json!({ "backup": BACKUP, "options": {"raise": false} }),
                ..DEFAULT
            },
        ],
        "recover-full" => vec![
            Variant {
                label: "from a survivor onto spare hosts, two being gone for good",
                sizes: &[3],
                spares: 2,
                recovers: true,
                prepare: |world, size| destroy_hosts(world, 2..=size),
                parameters: |_| {
                    json!({ "sequence": complete_sequence(json!({
                        "quorum": "survivor", "source": "etcd-1", "voters": ["etcd-1", "etcd-4", "etcd-5"], "spares": ["etcd-4", "etcd-5"],
                        "departed": ["etcd-2", "etcd-3"], "warnings": ["The spare hosts etcd-4 and etcd-5 get new members."],
                    })) })
                },
                dead: |size| (2..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "with a full database, without a host that still serves",
                sizes: &[3],
                spares: 1,
                prepare: |world, _| world.raise_alarm("etcd-1", "NOSPACE"),
                parameters: |_| json!({ "without": ["etcd-3"], "sequence": complete_sequence(json!({ "voters": ["etcd-1", "etcd-2", "etcd-4"], "join": ["etcd-4"], "retire": ["etcd-3"], "defragment": true })) }),
                ..DEFAULT
            },
            Variant {
                label: "with quorum, one member stopped and one wiped",
                sizes: &[5],
                agent: false,
                prepare: |world, _| {
                    world.stop_etcd("etcd-4");
                    wipe(world, 5..=5);
                },
                parameters: |size| json!({ "sequence": complete_sequence(json!({ "voters": (1..=size).map(host).collect::<Vec<_>>(), "start": ["etcd-4"], "remove": ["etcd-5"], "join": ["etcd-5"] })) }),
                ..DEFAULT
            },
            Variant {
                label: "by a start, one member stopped and one wiped",
                sizes: &[3],
                agent: false,
                prepare: |world, _| {
                    wipe(world, 3..=3);
                    world.stop_etcd("etcd-2");
                },
                parameters: |size| {
                    json!({ "sequence": complete_sequence(json!({
                        "quorum": "start", "source": "etcd-1", "voters": (1..=size).map(host).collect::<Vec<_>>(), "overrule": ["etcd-3"],
                        "start": ["etcd-1", "etcd-2"], "remove": ["etcd-3"], "join": ["etcd-3"],
                    })) })
                },
                ..DEFAULT
            },
            Variant {
                label: "from a backup, all members wiped",
                sizes: &[3],
                agent: false,
                prepare: |world, size| {
                    world.take_backup(BACKUP);
                    wipe(world, 1..=size);
                },
                parameters: |size| json!({ "backup": BACKUP, "sequence": complete_sequence(json!({ "quorum": "backup", "voters": (1..=size).map(host).collect::<Vec<_>>() })) }),
                ..DEFAULT
            },
        ],
        "recover-from-survivor" => vec![
            Variant {
                label: "of three, two gone for good",
                sizes: &[3],
                recovers: true,
                prepare: |world, size| destroy_hosts(world, 2..=size),
                dead: |size| (2..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "of three, the data of two lost",
                sizes: &[3],
                agent: false,
                recovers: true,
                prepare: |world, size| wipe(world, 2..=size),
                ..DEFAULT
            },
            Variant {
                label: "of three, two gone for good, with a full database",
                sizes: &[3],
                recovers: true,
                prepare: |world, size| {
                    world.raise_alarm("etcd-1", "NOSPACE");
                    destroy_hosts(world, 2..=size);
                },
                check_end: check_no_alarm,
                dead: |size| (2..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "of five, two left, one of them behind",
                sizes: &[5],
                recovers: true,
                prepare: |world, size| {
                    world.allow_quorum_loss();
                    world.stop_etcd("etcd-1");
                    world.advance(SETTLE_TIME);
                    destroy_hosts(world, 3..=size);
                    world.start_etcd("etcd-1");
                },
                dead: |size| (3..=size).map(host).collect(),
                ..DEFAULT
            },
            Variant {
                label: "of three, the data of two lost, and the peer certificate of one that would join has ended",
                sizes: &[3],
                agent: false,
                refused: |_, _| true,
                refusal: "etcd-3: /etc/etcd/peer.pem, its peer-cert-file, was valid until",
                prepare: |world, size| {
                    wipe(world, 2..=size);
                    world.set_peer_certificate("etcd-3", "/etc/etcd/peer.pem", -86_400, 3_600);
                },
                ..DEFAULT
            },
            Variant {
                label: "of three, while two could be started",
                sizes: &[3],
                agent: false,
                refused: |_, _| true,
                refusal: "etcd-1, etcd-2 is intact and makes a quorum",
                prepare: |world, size| {
                    destroy_hosts(world, 3..=size);
                    (1..=2).for_each(|number| world.stop_etcd(&host(number)));
                },
                dead: |_| vec![host(3)],
                ..DEFAULT
            },
            Variant {
                label: "of three, while two of them serve",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "knows a leader",
                prepare: |world, size| destroy_hosts(world, 3..=size),
                dead: |_| vec![host(3)],
                ..DEFAULT
            },
            Variant {
                label: "of three, one called dead that answers",
                sizes: &[3],
                agent: false,
                refused: |_, _| true,
                refusal: "etcd-3 is not dead",
                prepare: |world, _| {
                    destroy_hosts(world, 2..=2);
                    world.stop_etcd("etcd-3");
                },
                dead: |_| vec![host(2), host(3)],
                ..DEFAULT
            },
        ],
        _ => return None,
    })
}
