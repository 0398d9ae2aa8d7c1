//! Tests whether new files fit into the backup store.

use rustix::fs::FallocateFlags;

use super::{BackupStore, unnamed_file};
use crate::base::files::{free_space, is_disk_full};

impl BackupStore {
    /// Briefly allocates the space, because the free space shows neither quotas nor a lack of inodes.
    pub fn lacks_space_for(&self, bytes: u64) -> bool {
        if free_space(&self.dir).is_ok_and(|free| free < bytes) {
            return true;
        }

        let allocated = unnamed_file::create(&self.dir)
            .and_then(|file| Ok(rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, bytes)?));
        allocated.is_err_and(|error| is_disk_full(&error))
    }
}
