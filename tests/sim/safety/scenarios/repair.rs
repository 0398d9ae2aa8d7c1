//! Scenarios of automatic repair.

use serde_json::json;

use super::{DEFAULT, Variant, host};

/// Configuration management would start the crashed member itself.
const CRASHED: Variant = Variant {
    label: "that has crashed",
    sizes: &[2, 3, 5],
    agent: false,
    refused: |size, _| size == 2,
    refusal: "quorum",
    prepare: |world, size| {
        world.allow_quorum_loss();
        world.crash_etcd(&host(size));
    },
    parameters: |size| json!({ "member": host(size) }),
    ..DEFAULT
};

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    Some(match name {
        "repair-member" => vec![
            Variant { sizes: &[3, 5], prepare: |world, size| world.crash_etcd(&host(size)), ..CRASHED },
            Variant {
                label: "that is restarted as if it hung",
                sizes: &[3],
                // A member that comes back must not be restarted.
                undone_by_reboot: true,
                prepare: |world, size| world.crash_etcd(&host(size)),
                parameters: |size| json!({ "member": host(size), "hangs": true }),
                ..CRASHED
            },
            Variant { label: "without quorum", sizes: &[2], ..CRASHED },
            Variant {
                label: "whose data is lost",
                sizes: &[3, 5],
                prepare: |world, size| {
                    world.crash_etcd(&host(size));
                    world.wipe_data(&host(size));
                },
                parameters: |size| json!({ "member": host(size), "replace": true }),
                ..CRASHED
            },
            Variant {
                label: "whose host is unreachable",
                sizes: &[3, 5],
                spares: 1,
                applies_to: |_, version| version.has_learners(),
                prepare: |world, size| world.destroy_host(&host(size)),
                parameters: |size| json!({ "member": host(size), "replace": true, "host": host(size + 1), "unreachable": true }),
                ..CRASHED
            },
            Variant {
                label: "that was stopped",
                sizes: &[3],
                refused: |_, _| true,
                refusal: "was stopped",
                prepare: |world, size| world.stop_etcd(&host(size)),
                ..CRASHED
            },
        ],
        "rearm-repair" => {
            vec![Variant { sizes: &[3], parameters: |_| json!({ "runs": "2026-11-20-1104-k3f9" }), ..DEFAULT }]
        }
        _ => return None,
    })
}
