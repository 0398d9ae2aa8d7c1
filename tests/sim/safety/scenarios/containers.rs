//! Members in containers that units start.

use crate::world::{BINARY_DIR, Builder};
use etcdops::cluster::host::Install;
use etcdops::cluster::version::Version;
use serde_json::json;

use super::daily::{all_log_more, no_member_logs_more};
use super::{PLAIN, Way, all_hosts, host};

const CONTAINER: Way = Way {
    label: "in containers",
    sizes: &[3],
    agent: false,
    runs: Builder::containers,
    on: |_, version| version == Version::new(3, 5, 35),
    ..PLAIN
};

pub(super) fn ways(name: &str) -> Vec<Way> {
    let way = match name {
        "restart" => Way { parameters: all_hosts, ..CONTAINER },
        "upgrade" => Way {
            inventory: |cluster| cluster.install = Some(Install::Binaries(BINARY_DIR.to_owned())),
            refused: |_, _| true,
            refusal: "that of its image",
            parameters: |_| json!({ "to": "3.6", "take_backup": false }),
            ..CONTAINER
        },
        "add-member" => {
            Way { spares: 1, parameters: |size| json!({ "host": host(size + 1), "take_backup": false }), ..CONTAINER }
        }
        "replace-member" => {
            Way { parameters: |size| json!({ "member": host(size), "take_backup": false }), ..CONTAINER }
        }
        "debug-log-on" => Way { kept: &["debug-log"], reboot_undoes: true, parameters: all_hosts, ..CONTAINER },
        "debug-log-off" => Way { prepare: all_log_more, end: no_member_logs_more, parameters: all_hosts, ..CONTAINER },
        "update-member" => Way {
            parameters: |size| json!({ "member": host(size), "peer_url": format!("http://etcd-{size}:2390"), "take_backup": false }),
            ..CONTAINER
        },
        "recover-from-backup" => Way {
            prepare: |world, _| world.take_backup("2026-11-20-1200-k3f9-take"),
            parameters: |_| json!({}),
            ..CONTAINER
        },
        "recover-from-survivor" => Way {
            prepare: |world, size| super::lose(world, 2..=size),
            parameters: |_| json!({}),
            dead: |size| (2..=size).map(host).collect(),
            recovers: true,
            ..CONTAINER
        },
        _ => return Vec::new(),
    };
    vec![way]
}
