//! Scenarios that create or resize a cluster, renew its certificates, or change its CA.

use crate::world::World;
use etcdops::cluster::member::Member;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{DEFAULT, Variant, host};

/// The old certificates expire this many days after the world starts.
const OLD_VALIDITY_DAYS: i64 = 20;

/// Checks that every host has a renewed certificate from `issuer`, and trusts exactly the CAs in `trusted`.
fn check_certificates(world: &World, issuer: &str, trusted: &[&str]) -> Option<String> {
    let found = world.certificates();
    let earliest_expiry = found.iter().map(|(_, until, _)| until.as_second()).min()?;
    let now = etcdops::transport::Transport::now(world).as_second();
    let is_renewed = earliest_expiry > now + (OLD_VALIDITY_DAYS + 1) * 86400;
    let is_expected = found.iter().all(|(issued_by, _, trusts)| issued_by == issuer && trusts == trusted);
    (!is_renewed || !is_expected).then(|| format!("{found:?}"))
}

/// A new cluster on hosts without data.
const NEW_CLUSTER: Variant = Variant {
    sizes: &[0],
    spares: 3,
    agent: false,
    inventory: |cluster| {
        let urls = cluster.hosts.iter().filter_map(|host| host.client_url.clone());
        cluster.endpoints = urls.collect();
    },
    check_end: check_created,
    ..DEFAULT
};

fn check_created(world: &World) -> Option<String> {
    let members = world.members().len();
    let state = world.read_file("etcd-1", "/etc/default/etcd").unwrap_or_default();
    let is_existing = state.contains("ETCD_INITIAL_CLUSTER_STATE=\"existing\"");
    (members != 3 || !is_existing || !world.write()).then(|| format!("{members} members, {state}"))
}

/// Checks that the members are on the first `size` hosts, and that all are voters.
fn check_voters(world: &World, size: usize) -> Option<String> {
    let members = world.members();
    let is_expected = |member: &Member| !member.learner && (1..=size).any(|number| member.name == host(number));
    (members.len() != size || !members.iter().all(is_expected)).then(|| format!("{members:?}"))
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    let secure = Variant { sizes: &[1, 3], prepare: |world, _| world.enable_tls(OLD_VALIDITY_DAYS), ..DEFAULT };
    Some(match name {
        "renew-certificates" => vec![
            Variant { label: "of all", check_end: |world| check_certificates(world, "first", &["first"]), ..secure },
            Variant {
                label: "by a command, of one",
                sizes: &[3],
                parameters: |_| json!({ "hosts": "etcd-2", "command": "renew" }),
                ..secure
            },
            Variant {
                label: "that last long enough",
                sizes: &[3],
                parameters: |_| json!({ "ending_in": "10d" }),
                ..secure
            },
            Variant { label: "that etcd made itself", prepare: |world, _| world.enable_auto_tls(), ..secure },
            Variant {
                label: "without the key of the authority",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "--ca-key",
                parameters: |_| json!({ "ca_key": "/nowhere/ca.key" }),
                ..secure
            },
        ],
        "replace-ca" => {
            let replaced = Variant {
                sizes: &[1, 3],
                parameters: |_| json!({ "ca": World::next_ca(), "ca_key": "second.key" }),
                check_end: |world| check_certificates(world, "second", &["first", "second"]),
                ..secure
            };
            vec![
                Variant { label: "beside a host without a member", sizes: &[3], spares: 1, ..replaced },
                Variant {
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
            let two = Variant {
                label: "of two",
                prepare: |world, _| {
                    world.enable_tls(OLD_VALIDITY_DAYS);
                    world.trust_next_ca();
                },
                check_end: |world| {
                    world
                        .certificates()
                        .iter()
                        .find(|(.., trusts)| trusts != &["first"])
                        .map(|found| format!("{found:?}"))
                },
                ..secure
            };
            vec![
                Variant { label: "of two, beside a host without a member", sizes: &[3], spares: 1, ..two },
                two,
                Variant { label: "where each is in use", sizes: &[3], ..secure },
            ]
        }
        "converge" => vec![
            Variant {
                label: "to five",
                sizes: &[3],
                spares: 2,
                parameters: |_| json!({ "members": 5 }),
                check_end: |world| (world.members().len() != 5).then(|| format!("{:?}", world.members())),
                ..DEFAULT
            },
            Variant {
                label: "to three",
                sizes: &[3, 5],
                parameters: |_| json!({ "members": 3 }),
                check_end: |world| (world.members().len() != 3).then(|| format!("{:?}", world.members())),
                ..DEFAULT
            },
            Variant {
                label: "to three, with a learner that never started",
                sizes: &[3],
                spares: 1,
                applies_to: |_, version| version == Version::new(3, 5, 35),
                prepare: |world, size| world.add_unstarted_member(&host(size + 1)),
                parameters: |_| json!({ "members": 3, "take_backup": false }),
                check_end: |world| check_voters(world, 3),
                ..DEFAULT
            },
            Variant {
                label: "to four, with a learner that runs",
                sizes: &[3],
                spares: 1,
                applies_to: |_, version| version == Version::new(3, 5, 35),
                prepare: |world, size| world.join(&host(size + 1), true),
                parameters: |_| json!({ "members": 4, "take_backup": false }),
                check_end: |world| check_voters(world, 4),
                ..DEFAULT
            },
            Variant {
                label: "without a host for it",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "new members needed: 1",
                parameters: |_| json!({ "members": 4 }),
                ..DEFAULT
            },
        ],
        "create-cluster" => vec![
            NEW_CLUSTER,
            Variant {
                label: "by DNS",
                refused: |_, version| version.minor < 5,
                refusal: "etcd 3.",
                parameters: |_| json!({ "domain": "example.org", "domain_name": "tools" }),
                check_end: |world| {
                    let state = world.read_file("etcd-1", "/etc/default/etcd").unwrap_or_default();
                    let by_dns = state.contains("ETCD_DISCOVERY_SRV=\"example.org\"")
                        && !state.contains("\nETCD_INITIAL_CLUSTER=");
                    check_created(world).or_else(|| (!by_dns).then_some(state))
                },
                ..NEW_CLUSTER
            },
            Variant {
                label: "with certificates",
                parameters: |_| json!({ "ca": World::first_ca(), "ca_key": "first.key" }),
                check_end: |world| {
                    let found = world.certificates();
                    let is_expected = found.len() == 3 && found.iter().all(|(issued_by, ..)| issued_by == "first");
                    check_created(world).or_else(|| (!is_expected).then(|| format!("{found:?}")))
                },
                ..NEW_CLUSTER
            },
        ],
        _ => return None,
    })
}
