//! Members that run as static pods of Kubernetes.

use crate::world::{BINARY_DIR, Builder};
use etcdops::cluster::host::Install;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::daily::{all_log_more, no_member_logs_more};
use super::{PLAIN, Way, all_hosts, host};

/// As kubeadm installs them.
const VERSIONS: [Version; 2] = [Version::new(3, 5, 35), Version::new(3, 6, 16)];

const POD: Way = Way {
    label: "as static pods",
    sizes: &[3],
    agent: false,
    runs: Builder::static_pods,
    on: |_, version| VERSIONS.contains(&version),
    ..PLAIN
};

pub(super) fn ways(name: &str) -> Vec<Way> {
    match name {
        "restart" | "reboot" => vec![Way { parameters: all_hosts, ..POD }],
        "start" | "recover-start" => vec![Way {
            label: "of static pods, all stopped",
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.stop_etcd(&host(number)));
            },
            parameters: all_hosts,
            ..POD
        }],
        "upgrade" => vec![Way {
            inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
            refused: |_, _| true,
            refusal: "kubeadm upgrade",
            parameters: |_| json!({ "to": "3.7", "take_backup": false }),
            ..POD
        }],
        "stop" => vec![Way { kept: &["freeze"], parameters: |_| json!({ "hosts": "etcd-1" }), ..POD }],
        "backup-offline" => vec![Way { parameters: |_| json!({ "host": "etcd-1" }), ..POD }],
        "remove-member" => {
            vec![Way { parameters: |size| json!({ "member": host(size), "take_backup": false }), ..POD }]
        }
        "add-member" => {
            vec![Way { spares: 1, parameters: |size| json!({ "host": host(size + 1), "take_backup": false }), ..POD }]
        }
        "replace-member" => vec![Way {
            label: "as static pods, on its own host",
            parameters: |size| json!({ "member": host(size), "take_backup": false }),
            ..POD
        }],
        // So large a database is not there before kubelet loses its patience.
        "join-member" => vec![Way {
            label: "of static pods with a large database",
            spares: 1,
            parameters: |size| json!({ "host": host(size + 1), "size": 1_200_000_000 }),
            ..POD
        }],
        "debug-log-on" => vec![Way { kept: &["debug-log"], reboot_undoes: true, parameters: all_hosts, ..POD }],
        "debug-log-off" => vec![Way { prepare: all_log_more, end: no_member_logs_more, parameters: all_hosts, ..POD }],
        "update-member" => vec![Way {
            parameters: |size| json!({ "member": host(size), "peer_url": format!("http://etcd-{size}:2390"), "take_backup": false }),
            ..POD
        }],
        "recover-from-backup" => vec![Way {
            prepare: |world, _| world.take_backup("2026-11-20-1200-k3f9-take"),
            parameters: |_| json!({}),
            ..POD
        }],
        "recover-from-survivor" => vec![Way {
            prepare: |world, size| super::lose(world, 2..=size),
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

pub(super) fn with_control_planes(name: &str) -> Option<Way> {
    const NODES: Way = Way { label: KUBEADM, on: |_, version| version == VERSIONS[1], ..POD };
    Some(match name {
        "recover-from-backup" => Way {
            prepare: |world, _| {
                world.take_backup("2026-11-20-1200-k3f9-take");
                world.add_control_planes();
            },
            ..NODES
        },
        // As with kubespray, etcd is a systemd unit here.
        "recover-from-survivor" => Way {
            sizes: &[2],
            runs: |world| world,
            prepare: |world, size| {
                super::lose(world, 2..=size);
                world.add_control_planes();
            },
            dead: |size| (2..=size).map(host).collect(),
            ..NODES
        },
        "recover-start" => Way {
            prepare: |world, size| {
                world.allow_quorum_loss();
                (1..=size).for_each(|number| world.stop_etcd(&host(number)));
                world.add_control_planes();
            },
            ..NODES
        },
        "recover-put-back" => Way {
            sizes: &[1],
            prepare: |world, _| {
                world.allow_quorum_loss();
                world.put_data_aside("etcd-1");
                world.add_control_planes();
            },
            ..NODES
        },
        _ => return None,
    })
}
