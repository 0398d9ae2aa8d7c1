//! What makes a test cluster resemble one in production: its settings, and the traffic of its other clients.

use super::rng::SeededRng;

/// More writes than etcdops reads from the end of a database.
pub const MANY_WRITES: u64 = 1100;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Past {
    pub has_auth: bool,
    pub has_raft_snapshots: bool,
    /// The number of updates in one burst of traffic. They all go to a few keys.
    pub writes: u64,
    /// Each burst ends with a compaction.
    pub compacts: bool,
    /// Each burst writes keys whose leases expire.
    pub has_leases: bool,
    /// Each burst includes requests that etcd logs and then refuses.
    pub has_refusals: bool,
}

impl Past {
    pub const NONE: Self = Self {
        has_auth: false,
        has_raft_snapshots: false,
        writes: 10,
        compacts: false,
        has_leases: false,
        has_refusals: false,
    };

    pub const ALL: Self = Self {
        has_auth: true,
        has_raft_snapshots: true,
        writes: MANY_WRITES,
        compacts: true,
        has_leases: true,
        has_refusals: true,
    };

    /// Draws each property independently.
    pub fn draw(rng: &mut SeededRng) -> Self {
        Self {
            has_auth: rng.pick(&[false, true]),
            has_raft_snapshots: rng.pick(&[false, true]),
            writes: rng.pick(&[10, 10, MANY_WRITES, 2 * MANY_WRITES]),
            compacts: rng.pick(&[false, true]),
            has_leases: rng.pick(&[false, true]),
            has_refusals: rng.pick(&[false, true]),
        }
    }

    /// The options of `lab up`.
    pub fn lab_options(self) -> Vec<&'static str> {
        let mut options = Vec::new();
        if self.has_auth {
            options.push("--auth");
        }
        if self.has_raft_snapshots {
            options.extend([
                "--set",
                if self.writes < MANY_WRITES { "ETCD_SNAPSHOT_COUNT=10" } else { "ETCD_SNAPSHOT_COUNT=200" },
            ]);
        }
        options
    }
}
