//! Members that run as static pods of Kubernetes.

use crate::world::{BINARY_DIR, Builder};
use etcdops::cluster::host::Install;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::daily::{check_debug_logging_is_off, enable_debug_logging};
use super::{DEFAULT, Variant, all_hosts, host};

/// The versions that kubeadm installs.
const VERSIONS: [Version; 2] = [Version::new(3, 5, 35), Version::new(3, 6, 16)];

const POD: Variant = Variant {
    label: "as static pods",
    sizes: &[3],
    agent: false,
    deployment: Builder::static_pods,
    applies_to: |_, version| VERSIONS.contains(&version),
    ..DEFAULT
};

pub(super) fn variants(name: &str) -> Vec<Variant> {
    match name {
        "restart" | "reboot" => vec![Variant { parameters: all_hosts, ..POD }],
        "start" | "recover-start" => vec![Variant {
            label: "of static pods, all stopped",
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.stop_etcd(&host(number)));
            },
            parameters: all_hosts,
            ..POD
        }],
        "upgrade" => vec![Variant {
            inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
            refused: |_, _| true,
            refusal: "kubeadm upgrade",
            parameters: |_| json!({ "to": "3.7", "take_backup": false }),
            ..POD
        }],
        "stop" => vec![Variant { kept_overrides: &["freeze"], parameters: |_| json!({ "hosts": "etcd-1" }), ..POD }],
        "backup-offline" => vec![Variant { parameters: |_| json!({ "host": "etcd-1" }), ..POD }],
        "remove-member" => {
            vec![Variant { parameters: |size| json!({ "member": host(size), "take_backup": false }), ..POD }]
        }
        "add-member" => {
            vec![Variant {
                spares: 1,
                parameters: |size| json!({ "host": host(size + 1), "take_backup": false }),
                ..POD
            }]
        }
        "replace-member" => vec![Variant {
            label: "as static pods, on its own host",
            parameters: |size| json!({ "member": host(size), "take_backup": false }),
            ..POD
        }],
        // A database of this size does not sync within kubelet's startup timeout.
        "join-member" => vec![Variant {
            label: "of static pods with a large database",
            spares: 1,
            parameters: |size| json!({ "host": host(size + 1), "size": 1_200_000_000 }),
            ..POD
        }],
        "debug-log-on" => {
            vec![Variant { kept_overrides: &["debug-log"], undone_by_reboot: true, parameters: all_hosts, ..POD }]
        }
        "debug-log-off" => vec![Variant {
            prepare: enable_debug_logging,
            check_end: check_debug_logging_is_off,
            parameters: all_hosts,
            ..POD
        }],
        "update-member" => vec![Variant {
            parameters: |size| json!({ "member": host(size), "peer_url": format!("http://etcd-{size}:2390"), "take_backup": false }),
            ..POD
        }],
        "recover-from-backup" => vec![Variant {
            prepare: |world, _| world.take_backup("2026-11-20-1200-k3f9-take"),
            parameters: |_| json!({}),
            ..POD
        }],
        "recover-from-survivor" => vec![Variant {
            prepare: |world, size| super::destroy_hosts(world, 2..=size),
            parameters: |_| json!({}),
            dead: |size| (2..=size).map(host).collect(),
            recovers: true,
            ..POD
        }],
        _ => Vec::new(),
    }
}

/// The label of the scenarios in which every host has a control plane.
pub const KUBEADM: &str = "on kubeadm nodes";

pub(super) fn with_control_planes(name: &str) -> Option<Variant> {
    const NODES: Variant = Variant { label: KUBEADM, applies_to: |_, version| version == VERSIONS[1], ..POD };
    Some(match name {
        "recover-from-backup" => Variant {
            prepare: |world, _| {
                world.take_backup("2026-11-20-1200-k3f9-take");
                world.add_control_planes();
            },
            ..NODES
        },
        // As with kubespray, etcd is a systemd unit here.
        "recover-from-survivor" => Variant {
            sizes: &[2],
            deployment: |world| world,
            prepare: |world, size| {
                super::destroy_hosts(world, 2..=size);
                world.add_control_planes();
            },
            dead: |size| (2..=size).map(host).collect(),
            ..NODES
        },
        "recover-start" => Variant {
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                world.add_control_planes();
            },
            ..NODES
        },
        "recover-put-back" => Variant {
            sizes: &[1],
            prepare: |world, _| {
                world.allow_quorum_loss();
                world.move_data_aside("etcd-1");
                world.add_control_planes();
            },
            ..NODES
        },
        _ => return None,
    })
}
