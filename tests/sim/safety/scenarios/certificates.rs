//! Creating a cluster, renewing its certificates, and changing their authority.

use crate::world::World;
use etcdops::cluster::member::Member;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{PLAIN, Way, host};

/// So many days after a world's begin the old certificates end.
const OLD: i64 = 20;

/// Whether every host has a certificate of this authority that lasts, and trusts exactly these.
fn judged(world: &World, issuer: &str, trusted: &[&str]) -> Option<String> {
    let found = world.certificates();
    let first = found.iter().map(|(_, until, _)| until.as_second()).min()?;
    let begin = etcdops::transport::Transport::now(world).as_second();
    let lasts = first > begin + (OLD + 1) * 86400;
    let right = found.iter().all(|(by, _, trusts)| by == issuer && trusts == trusted);
    (!lasts || !right).then(|| format!("{found:?}"))
}

/// A new cluster on hosts without data.
const CREATED: Way = Way {
    sizes: &[0],
    spares: 3,
    agent: false,
    inventory: |cluster| {
        let urls = cluster.hosts.iter().filter_map(|host| host.client_url.clone());
        cluster.endpoints = urls.collect();
    },
    end: created,
    ..PLAIN
};

fn created(world: &World) -> Option<String> {
    let members = world.members().len();
    let state = world.read_file("etcd-1", "/etc/default/etcd").unwrap_or_default();
    let settled = state.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\"");
    (members != 3 || !settled || !world.write()).then(|| format!("{members} members, {state}"))
}

/// The first hosts carry the members, and each votes.
fn only_voters(world: &World, size: usize) -> Option<String> {
    let members = world.members();
    let right = |member: &Member| !member.learner && (1..=size).any(|number| member.name == host(number));
    (members.len() != size || !members.iter().all(right)).then(|| format!("{members:?}"))
}

pub(super) fn ways(name: &str) -> Option<Vec<Way>> {
    let secure = Way { sizes: &[1, 3], prepare: |world, _| world.secure(OLD), ..PLAIN };
    Some(match name {
        "renew-certificates" => vec![
            Way { label: "of all", end: |world| judged(world, "first", &["first"]), ..secure },
            Way {
                label: "by a command, of one",
                sizes: &[3],
                parameters: |_| json!({ "hosts": "etcd-2", "command": "renew" }),
                ..secure
            },
            Way {
                label: "that last long enough",
                sizes: &[3],
                parameters: |_| json!({ "ending_in": "10d" }),
                ..secure
            },
            Way { label: "that etcd made itself", prepare: |world, _| world.secure_automatically(), ..secure },
            Way {
                label: "without the key of the authority",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "--ca-key",
                parameters: |_| json!({ "ca_key": "/nowhere/ca.key" }),
                ..secure
            },
        ],
        "replace-ca" => {
            let replaced = Way {
                sizes: &[1, 3],
                parameters: |_| json!({ "ca": World::next_ca(), "ca_key": "second.key" }),
                end: |world| judged(world, "second", &["first", "second"]),
                ..secure
            };
            vec![
                Way { label: "beside a host without a member", sizes: &[3], spares: 1, ..replaced },
                Way {
                    label: "with the key of the old one",
                    sizes: &[3],
                    refused: |_, _| true,
                    refusal: "it is not the key of",
                    parameters: |_| json!({ "ca": World::next_ca(), "ca_key": "first.key" }),
                    ..replaced
                },
                replaced,
            ]
        }
        "retire-ca" => {
            let two = Way {
                label: "of two",
                prepare: |world, _| {
                    world.secure(OLD);
                    world.trust_next_ca();
                },
                end: |world| {
                    world
                        .certificates()
                        .iter()
                        .find(|(.., trusts)| trusts != &["first"])
                        .map(|found| format!("{found:?}"))
                },
                ..secure
            };
            vec![
                Way { label: "of two, beside a host without a member", sizes: &[3], spares: 1, ..two },
                two,
                Way { label: "where each is in use", sizes: &[3], ..secure },
            ]
        }
        "converge" => vec![
            Way {
                label: "to five",
                sizes: &[3],
                spares: 2,
                parameters: |_| json!({ "members": 5 }),
                end: |world| (world.members().len() != 5).then(|| format!("{:?}", world.members())),
                ..PLAIN
            },
            Way {
                label: "to three",
                sizes: &[3, 5],
                parameters: |_| json!({ "members": 3 }),
                end: |world| (world.members().len() != 3).then(|| format!("{:?}", world.members())),
                ..PLAIN
            },
            Way {
                label: "to three, with a learner that never started",
                sizes: &[3],
                spares: 1,
                on: |_, version| version == Version::new(3, 5, 35),
                prepare: |world, size| world.list(&host(size + 1)),
                parameters: |_| json!({ "members": 3, "take_backup": false }),
                end: |world| only_voters(world, 3),
                ..PLAIN
            },
            Way {
                label: "to four, with a learner that runs",
                sizes: &[3],
                spares: 1,
                on: |_, version| version == Version::new(3, 5, 35),
                prepare: |world, size| world.join(&host(size + 1), true),
                parameters: |_| json!({ "members": 4, "take_backup": false }),
                end: |world| only_voters(world, 4),
                ..PLAIN
            },
            Way {
                label: "without a host for it",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "new members needed: 1",
                parameters: |_| json!({ "members": 4 }),
                ..PLAIN
            },
        ],
        "create-cluster" => vec![
            CREATED,
            Way {
                label: "by DNS",
                refused: |_, version| version.minor < 5,
                refusal: "etcd 3.",
                parameters: |_| json!({ "domain": "example.org", "domain_name": "tools" }),
                end: |world| {
                    let state = world.read_file("etcd-1", "/etc/default/etcd").unwrap_or_default();
                    let by_dns = state.contains("ETCD_DISCOVERY_SRV=\"example.org\"")
                        && !state.contains("\nETCD_INITIAL_CLUSTER=");
                    created(world).or_else(|| (!by_dns).then_some(state))
                },
                ..CREATED
            },
            Way {
                label: "with certificates",
                parameters: |_| json!({ "ca": World::first_ca(), "ca_key": "first.key" }),
                end: |world| {
                    let found = world.certificates();
                    let right = found.len() == 3 && found.iter().all(|(by, ..)| by == "first");
                    created(world).or_else(|| (!right).then(|| format!("{found:?}")))
                },
                ..CREATED
            },
        ],
        _ => return None,
    })
}
