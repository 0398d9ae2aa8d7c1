//! The `member` directory of a data directory, together with its WAL.

use super::Listing;
use crate::etcd_files::wal::{ReplayedLog, SegmentName, Snap, V2OnDisk};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MemberPaths {
    pub member: String,
    pub wal: String,
}

impl MemberPaths {
    pub fn new(data_dir: &str, separate_wal: Option<&str>) -> Self {
        let member = format!("{data_dir}/member");
        let wal = separate_wal.map_or_else(|| format!("{member}/wal"), str::to_owned);
        Self { member, wal }
    }

    pub fn snap_dir(&self) -> String {
        format!("{}/snap", self.member)
    }

    pub fn database(&self) -> String {
        format!("{}/snap/db", self.member)
    }
}

pub struct MemberDir {
    pub paths: MemberPaths,
    /// etcd may be writing to it.
    pub is_live: bool,
    pub listing: Listing,
    /// The newest Raft snapshot that can be read.
    pub snap: Option<Snap>,
}

impl MemberDir {
    /// The index of the last entry in the Raft snapshot. The WAL may no longer contain that entry.
    pub fn snapshot_index(&self) -> u64 {
        self.snap.as_ref().map_or(0, |snap| snap.at.index)
    }

    pub fn list_segments(&self) -> Vec<SegmentName> {
        self.listing.segments.keys().copied().collect()
    }

    pub fn list_v2_names(&self, log: &ReplayedLog) -> V2OnDisk {
        V2OnDisk::new(self.snap.as_ref().map(|snap| &snap.v2), &log.v2_changes)
    }
}
