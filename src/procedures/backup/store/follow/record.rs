//! The lock and the record of the follower, in the cluster's directory.

use std::fs::{File, TryLockError};
use std::path::Path;

use rustix::fs::OFlags;

use super::WHAT;
use crate::backup_list::follower::FollowerRecord;
use crate::base::clock::rfc3339;
use crate::base::directory::Entry;
use crate::base::files::{read_limited, write_unsynced};
use crate::base::ownership::{self, Kind};
use crate::op::CallError;
use crate::procedures::backup::store::{BackupStore, backup_list, disk_error, file_error, refused};

pub(in crate::procedures::backup::store) const RECORD: &str = ".follower.json";
pub(in crate::procedures::backup::store) const LOCK: &str = ".follower.lock";

/// While it exists, no other follower can write to the store.
pub struct FollowerLock {
    _file: File,
}

pub fn read_follower_record(dir: &Path) -> Option<FollowerRecord> {
    FollowerRecord::parse(&read_limited(&dir.join(RECORD), backup_list::LONGEST).ok()?)
}

impl BackupStore {
    pub fn lock_for_following(&self) -> Result<FollowerLock, CallError> {
        self.create(WHAT)?;
        let path = self.dir.join(LOCK);
        let file = Entry::at(&path).and_then(|lock| lock.open(OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW));
        let file = file.map_err(|error| disk_error(WHAT, &path, &error))?;
        self.share_own_entries();

        match file.try_lock() {
            Ok(()) => Ok(FollowerLock { _file: file }),
            Err(TryLockError::Error(error)) => Err(disk_error(WHAT, &path, &error)),
            Err(TryLockError::WouldBlock) => {
                let known = read_follower_record(&self.dir).map_or_default(|FollowerRecord { process, .. }| {
                    format!(" ({}@{}, since {})", process.account, process.machine, rfc3339(process.started))
                });
                Err(refused("lock the backup store", format!("another follower is running{known}")))
            }
        }
    }

    /// It is written every second, and losing it loses no data, so this does not wait for the disk.
    pub(super) fn write_follower_record(&self, record: &FollowerRecord) -> Result<(), CallError> {
        write_unsynced(&self.dir.join(RECORD), &record.to_json(), self.file_mode())
            .map_err(|error| file_error("record the follower", &error))
    }

    /// Tells `health` that no follower is expected. The next follower still continues the chain.
    pub fn mark_follower_ended(&self, _lock: &FollowerLock) -> Result<(), CallError> {
        let Some(mut record) = read_follower_record(&self.dir) else { return Ok(()) };
        record.is_ended = true;
        self.write_follower_record(&record)
    }

    /// For a follower that has failed before it had a base.
    pub fn remove_unused_follower_record(&self, _lock: &FollowerLock) {
        if read_follower_record(&self.dir).is_some_and(|record| record.bases.is_empty()) {
            // If it stays, `health` reports the error that the command is about to print.
            let _ = ownership::delete(&self.dir.join(RECORD), Kind::FollowerRecord);
        }
    }
}
