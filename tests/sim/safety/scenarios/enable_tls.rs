//! Scenarios that secure a running cluster.

use crate::world::{Builder, World};
use etcdops::cluster::host::ClusterConfig;
use etcdops::cluster::version::Version;
use serde_json::{Value, json};

use super::{DEFAULT, Variant, host};

const PLAIN: Variant = Variant {
    sizes: &[1, 3],
    refused: |_, version| version.minor < 5,
    refusal: "can reject plain clients",
    parameters: |_| with_ca(json!({})),
    check_end: |world| check_schemes(world, &["http", "https"]),
    ..DEFAULT
};

/// A variant of three members, on one version.
const TYPICAL: Variant = Variant { sizes: &[3], applies_to: |_, version| version == Version::new(3, 5, 35), ..PLAIN };

const REFUSED: Variant = Variant { refused: |_, _| true, ..TYPICAL };

fn with_ca(mut parameters: Value) -> Value {
    parameters["ca"] = World::first_ca().into();
    parameters["ca_key"] = "first.key".into();
    parameters["take_backup"] = false.into();
    parameters
}

/// Checks that the peers use only TLS, and that clients are served with exactly these schemes.
fn check_schemes(world: &World, schemes: &[&str]) -> Option<String> {
    for member in world.members() {
        let name = &member.name;
        let peer_url = format!("https://{name}:2380");
        let clients: Vec<String> = schemes.iter().map(|scheme| format!("{scheme}://{name}:2379")).collect();

        let found = ["listen-peer-urls", "listen-client-urls", "advertise-client-urls"]
            .map(|setting| world.running_setting(name, setting).unwrap_or_default());
        if member.peer_urls != [peer_url.clone()] || found != [peer_url, clients.join(","), clients[0].clone()] {
            return Some(format!("{name} is listed at {:?}, and runs with {found:?}", member.peer_urls));
        }
    }
    None
}

fn check_separate_port(world: &World) -> Option<String> {
    let listeners = world.running_setting("etcd-1", "listen-client-urls");
    (listeners.as_deref() != Some("http://etcd-1:2379,https://etcd-1:2382")).then(|| format!("{listeners:?}"))
}

fn check_client_certificates(world: &World) -> Option<String> {
    let required = world.running_setting("etcd-1", "client-cert-auth");
    if required.as_deref() != Some("true") {
        return Some(format!("client-cert-auth is {required:?}"));
    }
    check_schemes(world, &["https"])
}

fn offer_tls(world: &World, size: usize) {
    (1..=size).for_each(|number| world.offer_tls(&host(number)));
}

fn convert(world: &World, size: usize) {
    offer_tls(world, size);
    (1..=size).for_each(|number| world.move_peer_to_tls(&host(number)));
}

fn use_tls(cluster: &mut ClusterConfig) {
    *cluster = cluster.with_https(None);
    cluster.tls.cert = Some("client.crt".into());
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    (name == "enable-tls").then(|| [list_conversions(), list_refusals()].into_iter().flatten().collect())
}

fn list_conversions() -> Vec<Variant> {
    vec![
        PLAIN,
        Variant {
            label: "on another port",
            sizes: &[3],
            applies_to: |_, version| version.minor < 5,
            refused: |_, _| false,
            parameters: |_| with_ca(json!({ "port": 2382 })),
            check_end: check_separate_port,
            ..PLAIN
        },
        Variant { label: "that one member offers", prepare: |world, _| world.offer_tls("etcd-2"), ..TYPICAL },
        Variant {
            label: "that one peer uses",
            prepare: |world, size| {
                offer_tls(world, size);
                world.move_peer_to_tls("etcd-2");
            },
            ..TYPICAL
        },
        Variant { label: "with a learner", spares: 1, prepare: |world, _| world.join("etcd-4", true), ..TYPICAL },
        Variant { label: "again", prepare: convert, ..TYPICAL },
        Variant {
            label: "for another name",
            prepare: convert,
            parameters: |_| with_ca(json!({ "names": "etcd.example.org" })),
            ..TYPICAL
        },
        Variant {
            label: "and close plain HTTP",
            prepare: convert,
            inventory: use_tls,
            parameters: |_| with_ca(json!({ "require": true })),
            check_end: |world| check_schemes(world, &["https"]),
            ..TYPICAL
        },
        Variant {
            label: "with client certificates, before the peers",
            prepare: offer_tls,
            inventory: use_tls,
            parameters: |_| with_ca(json!({ "client_certs": true })),
            check_end: check_client_certificates,
            ..TYPICAL
        },
    ]
}

fn list_refusals() -> Vec<Variant> {
    vec![
        Variant { sizes: &[2], refusal: "quorum would be lost", ..REFUSED },
        Variant {
            label: "and close plain HTTP at once",
            parameters: |_| with_ca(json!({ "require": true })),
            refusal: "does not offer TLS yet",
            ..REFUSED
        },
        Variant {
            label: "and close the URLs of the inventory",
            prepare: convert,
            parameters: |_| with_ca(json!({ "require": true })),
            refusal: "etcdops itself would lose access",
            ..REFUSED
        },
        Variant {
            label: "and close the URL of an API server",
            prepare: |world, size| {
                convert(world, size);
                world.add_api_server(&host(size + 1), &["etcd-1"]);
            },
            spares: 1,
            inventory: use_tls,
            parameters: |_| with_ca(json!({ "require": true })),
            refusal: "the API server on etcd-4 would lose access",
            ..REFUSED
        },
        Variant {
            label: "with another CA than before",
            prepare: |world, _| world.offer_tls("etcd-2"),
            parameters: |_| json!({ "ca": World::next_ca(), "ca_key": "second.key" }),
            refusal: "was issued by another CA",
            ..REFUSED
        },
        Variant {
            label: "in containers without the directory",
            agent: false,
            deployment: Builder::containers,
            refusal: "does not mount /etc/etcd/pki",
            ..REFUSED
        },
    ]
}
