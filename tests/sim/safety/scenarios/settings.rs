//! Changes of settings on units, in containers and in static pods.

use crate::world::{Builder, World};
use etcdops::cluster::version::Version;
use serde_json::json;

use super::{PLAIN, Way};

const RAISE: Way = Way {
    sizes: &[3],
    on: |_, version| version == Version::new(3, 5, 35),
    parameters: |_| json!({ "set": "quota-backend-bytes=8GiB,auto-compaction-retention=1h" }),
    end: has_old_quota,
    ..PLAIN
};

fn has_old_quota(world: &World) -> Option<String> {
    let quota = world.running_setting("etcd-1", "quota-backend-bytes");
    (quota.as_deref() != Some("8589934592")).then(|| format!("etcd-1 runs with the quota {quota:?}"))
}

pub(super) fn ways(name: &str) -> Option<Vec<Way>> {
    (name == "change-settings").then(|| {
        vec![
            Way { label: "of a full database", prepare: |world, _| world.raise_alarm("etcd-1", "NOSPACE"), ..RAISE },
            Way {
                sizes: &[1, 2],
                on: |_, version| version == Version::new(3, 3, 25),
                refused: |size, _| size == 2,
                refusal: "quorum would be lost",
                ..RAISE
            },
            Way { label: "in containers", sizes: &[1], agent: false, runs: Builder::containers, ..RAISE },
            Way { label: "as static pods", agent: false, runs: Builder::static_pods, ..RAISE },
        ]
    })
}
