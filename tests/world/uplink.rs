//! The link from the bastion to the hosts.

use std::time::Duration;

use etcdops::op::EstimateUpload;
use etcdops::op::host::UploadEstimate;

use super::World;

/// The bytes per second of an upload.
#[derive(Clone, Copy, Debug)]
pub struct Uplink {
    /// While the other hosts receive theirs.
    pub shared: u64,
    pub alone: u64,
}

impl Uplink {
    /// 1 Gbit/s for three hosts.
    pub const LOCAL: Self = Self { shared: 40_000_000, alone: 120_000_000 };
    /// 50 Mbit/s for three hosts.
    pub const SLOW: Self = Self { shared: 2_000_000, alone: 6_000_000 };

    /// Nothing is compressed.
    pub(super) fn estimate(self, upload: &EstimateUpload) -> UploadEstimate {
        let rate = if upload.max_speedup > 1 { self.alone } else { self.shared };
        UploadEstimate { duration: Duration::from_millis(upload.size * 1000 / rate) }
    }
}

impl World {
    /// Also makes all existing backups this large.
    pub fn set_uplink(&self, uplink: Uplink, backup_size: u64) {
        self.state().uplink = uplink;
        self.change_backups(|backups| backups.iter_mut().for_each(|backup| backup.manifest.size = backup_size));
    }
}
