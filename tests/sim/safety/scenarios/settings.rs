//! Changes of settings on units, in containers and in static pods.

use crate::world::{Builder, World};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{DEFAULT, Variant};

const RAISE_QUOTA: Variant = Variant {
    sizes: &[3],
    applies_to: |_, version| version == Version::new(3, 5, 35),
    parameters: |_| json!({ "set": "quota-backend-bytes=8GiB,auto-compaction-retention=1h" }),
    check_end: check_new_quota,
    ..DEFAULT
};

fn check_new_quota(world: &World) -> Option<String> {
    let quota = world.running_setting("etcd-1", "quota-backend-bytes");
    (quota.as_deref() != Some("8589934592")).then(|| format!("etcd-1 runs with the quota {quota:?}"))
}

pub(super) fn variants(name: &str) -> Option<Vec<Variant>> {
    (name == "change-settings").then(|| {
        vec![
            Variant {
                label: "of a full database",
                prepare: |world, _| world.raise_alarm("etcd-1", "NOSPACE"),
                ..RAISE_QUOTA
            },
            Variant {
                sizes: &[1, 2],
                applies_to: |_, version| version == Version::new(3, 3, 25),
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                ..RAISE_QUOTA
            },
            Variant {
                label: "in containers",
                sizes: &[1],
                agent: false,
                deployment: Builder::containers,
                ..RAISE_QUOTA
            },
            Variant { label: "as static pods", agent: false, deployment: Builder::static_pods, ..RAISE_QUOTA },
        ]
    })
}
