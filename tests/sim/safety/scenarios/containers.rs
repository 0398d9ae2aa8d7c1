//! Members in containers that units start.

use crate::world::{BINARY_DIR, Builder};
use etcdops::cluster::host::Install;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::daily::{check_debug_logging_is_off, enable_debug_logging};
use super::{DEFAULT, Variant, all_hosts, host};

const CONTAINER: Variant = Variant {
    label: "in containers",
    sizes: &[3],
    agent: false,
    deployment: Builder::containers,
    applies_to: |_, version| version == Version::new(3, 5, 35),
    ..DEFAULT
};

pub(super) fn variants(name: &str) -> Vec<Variant> {
    let variant = match name {
        "restart" => Variant { parameters: all_hosts, ..CONTAINER },
        "upgrade" => Variant {
            inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
            refused: |_, _| true,
            refusal: "that of its image",
            parameters: |_| json!({ "to": "3.6", "take_backup": false }),
            ..CONTAINER
        },
        "add-member" => Variant {
            spares: 1,
            parameters: |size| json!({ "host": host(size + 1), "take_backup": false }),
            ..CONTAINER
        },
        "replace-member" => {
            Variant { parameters: |size| json!({ "member": host(size), "take_backup": false }), ..CONTAINER }
        }
        "debug-log-on" => {
            Variant { kept_overrides: &["debug-log"], undone_by_reboot: true, parameters: all_hosts, ..CONTAINER }
        }
        "debug-log-off" => Variant {
            prepare: enable_debug_logging,
            check_end: check_debug_logging_is_off,
            parameters: all_hosts,
            ..CONTAINER
        },
        "update-member" => Variant {
            parameters: |size| json!({ "member": host(size), "peer_url": format!("http://etcd-{size}:2390"), "take_backup": false }),
            ..CONTAINER
        },
        "recover-from-backup" => Variant {
            prepare: |world, _| world.take_backup("2026-11-20-1200-k3f9-take"),
            parameters: |_| json!({}),
            ..CONTAINER
        },
        "recover-from-survivor" => Variant {
            prepare: |world, size| super::destroy_hosts(world, 2..=size),
            parameters: |_| json!({}),
            dead: |size| (2..=size).map(host).collect(),
            recovers: true,
            ..CONTAINER
        },
        _ => return Vec::new(),
    };
    vec![variant]
}
