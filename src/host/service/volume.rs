//! The disks of a member's data and WAL: how full they are, and what uses their space.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{DiskState, ServiceState};
use crate::base::humanize::{and_list, format_thousands};
use crate::base::quote::join;
use crate::base::size::format_bytes;
use crate::base::sort::StableSort;

/// With less free space than this, etcd exits when it starts its next WAL file.
const WAL_SEGMENT: u64 = 64_000_000;

/// etcd cannot even open its database with fewer free bytes.
const MIN_FREE: u64 = 1 << 20;

/// The space that the smallest file takes.
const BLOCK: u64 = 4096;

/// A disk with less free space than this, in percent, is nearly full.
const NEARLY_FULL_PERCENT: u64 = 10;

/// With this many free bytes no disk is nearly full, however large it is.
const PLENTY: u64 = 4 << 30;

/// With this many free inodes no disk is nearly full.
const PLENTY_OF_INODES: u64 = 1000;

/// The most files that one `rm` command names.
const MAX_LISTED_FILES: usize = 20;

/// What a disk holds. The sizes are in bytes, and are measured only if the disk is running low.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// The free space that only root may use.
    pub reserved: u64,
    /// `None`: the file system has no fixed number of them.
    pub inodes: Option<Inodes>,
    pub database: u64,
    pub wal: u64,
    /// What runs have left, and `clean` releases.
    pub old_data: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inodes {
    pub free: u64,
    pub total: u64,
}

/// The disk of the data directory or of a separate WAL directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Volume {
    /// `data` or `WAL`.
    pub name: &'static str,
    /// The bytes that etcd's user can write.
    pub free: u64,
    pub total: u64,
    pub usage: DiskUsage,
    /// The temporary files that etcd has left and does not need, with their sizes.
    pub leftovers: BTreeMap<String, u64>,
    /// The bytes of all files that are not etcd's or left by runs.
    pub other: u64,
}

/// The best way to get space on a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SpaceRemedy {
    DeleteLeftovers,
    ReleaseOldData,
    FreeInodes,
    DeleteOtherFiles,
    Enlarge,
}

impl Volume {
    fn new(
        name: &'static str,
        disk: &DiskState,
        usage: &DiskUsage,
        leftovers: BTreeMap<String, u64>,
        is_root: bool,
    ) -> Self {
        let known = [disk.free, usage.reserved, usage.database, usage.wal, usage.old_data].into_iter();
        let other = known.chain(leftovers.values().copied()).fold(disk.total, u64::saturating_sub);
        let free = if is_root { disk.free.saturating_add(usage.reserved) } else { disk.free };
        Self { name, free, total: disk.total, usage: usage.clone(), leftovers, other }
    }

    pub fn lacks_inodes(&self) -> bool {
        self.usage.inodes.is_some_and(|inodes| inodes.free == 0)
    }

    fn is_low_on_inodes(&self) -> bool {
        let is_low = |inodes: Inodes| inodes.free < PLENTY_OF_INODES.min(inodes.total / NEARLY_FULL_PERCENT);
        self.lacks_inodes() || self.usage.inodes.is_some_and(is_low)
    }

    pub fn is_nearly_full(&self) -> bool {
        self.is_low_on_inodes() || self.free < PLENTY && self.free < self.total / 100 * NEARLY_FULL_PERCENT
    }

    /// Whether etcd can create its next WAL file.
    pub fn has_space_for_wal(&self) -> bool {
        self.free >= WAL_SEGMENT && !self.lacks_inodes()
    }

    pub fn leftover_bytes(&self) -> u64 {
        self.leftovers.values().sum()
    }

    /// Whether releasing this many bytes makes a difference.
    fn is_significant(&self, bytes: u64) -> bool {
        bytes > 0 && bytes >= WAL_SEGMENT.min(self.total / 20)
    }

    pub fn choose_remedy(&self) -> SpaceRemedy {
        if self.is_low_on_inodes() {
            return SpaceRemedy::FreeInodes;
        }

        let leftovers = self.leftover_bytes();
        if self.is_significant(leftovers) && leftovers >= self.usage.old_data {
            SpaceRemedy::DeleteLeftovers
        } else if self.is_significant(self.usage.old_data) {
            SpaceRemedy::ReleaseOldData
        } else if self.is_significant(self.other) {
            SpaceRemedy::DeleteOtherFiles
        } else {
            SpaceRemedy::Enlarge
        }
    }

    /// Whether only the member's own database and WAL could make space for a new member.
    pub fn is_filled_by_member(&self) -> bool {
        let free_without_member = self.free + self.usage.database + self.usage.wal;
        self.choose_remedy() == SpaceRemedy::Enlarge && free_without_member >= 2 * WAL_SEGMENT
    }

    /// Whether not even root can create a file.
    pub fn is_exhausted_for_root(&self) -> bool {
        self.total > 0 && (self.free.max(self.usage.reserved) < BLOCK || self.lacks_inodes())
    }

    /// Whether the WAL is so large that an operator may be tempted to delete it.
    pub fn is_mostly_wal(&self) -> bool {
        self.usage.wal > self.total / 2
    }

    /// `0 B of 400 MiB free (old data 192 MiB, WAL 122 MiB, database 70 MiB)`.
    pub fn describe(&self) -> String {
        if let Some(Inodes { free, total }) = self.usage.inodes.filter(|_| self.is_low_on_inodes()) {
            return format!("{} of {} inodes free", format_thousands(free), format_thousands(total));
        }

        let mut parts = vec![
            (self.usage.old_data, "old data"),
            (self.leftover_bytes(), "etcd's leftovers"),
            (self.usage.wal, "the WAL"),
            (self.usage.database, "the database"),
            (self.other, "other files"),
        ];
        parts.retain(|(bytes, _)| self.is_significant(*bytes));
        parts.stable_sort_by_key(|(bytes, _)| Reverse(*bytes));
        let parts: Vec<String> =
            parts.iter().map(|(bytes, name)| format!("{name} ({})", format_bytes(*bytes))).collect();

        let free = format!("{} of {} free", format_bytes(self.free), format_bytes(self.total));
        if parts.is_empty() { free } else { format!("{free}, and holds {}", and_list(&parts)) }
    }

    /// The shell command that deletes the largest leftovers. It names each file, because a pattern could match a file
    /// that etcd needs.
    pub fn format_leftover_removal(&self) -> String {
        let mut files: Vec<(&String, &u64)> = self.leftovers.iter().collect();
        files.stable_sort_by_key(|(_, size)| Reverse(**size));
        files.truncate(MAX_LISTED_FILES);
        if let [(path, _)] = files.as_slice() {
            return join(["rm", path.as_str()]);
        }

        let parts: Vec<(&str, &str)> = files.iter().filter_map(|(path, _)| path.rsplit_once('/')).collect();
        let directory = parts.first().map_or("/", |(directory, _)| directory);
        let names = parts.iter().map(|(_, name)| *name);
        format!("{} && {}", join(["cd", directory]), join(["rm", "--"].into_iter().chain(names)))
    }
}

impl ServiceState {
    /// The disk of the data directory, and that of a separate WAL directory.
    pub fn list_volumes(&self) -> Vec<Volume> {
        let storage = &self.storage;
        let is_root = self.unit.user.as_deref().is_none_or(|user| user == "root");

        let mut volumes = Vec::new();
        if let Some(disk) = &storage.data_disk {
            let mut leftovers = storage.defrag_leftovers.clone();
            leftovers.extend(storage.snapshot_leftovers.clone());
            volumes.push(Volume::new("data", disk, &storage.data_usage, leftovers, is_root));
        }
        if let Some(disk) = &storage.wal_disk {
            volumes.push(Volume::new("WAL", disk, &storage.wal_usage, BTreeMap::new(), is_root));
        }
        volumes
    }

    /// A disk on which etcd cannot run. A little free space counts as none if it was too little for the last start.
    pub fn find_full_volume(&self) -> Option<Volume> {
        let is_full = |volume: &Volume| {
            let is_exhausted = volume.free < MIN_FREE || volume.lacks_inodes();
            volume.total > 0 && (is_exhausted || !volume.has_space_for_wal() && self.ran_out_of_space())
        };
        self.list_volumes().into_iter().find(is_full)
    }
}
