//! Keeps one process from deleting a backup that another one is using. A user holds a shared lock on the backup's
//! directory until it exits. On a file system without locks, no backup counts as in use.
//!
//! This covers planning and confirmation. Once a run has begun, its pin protects the backup.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use crate::base::directory;
use crate::transport::lock;

/// The backups that this process has used last, the oldest first.
static USED: Mutex<Vec<(PathBuf, File)>> = Mutex::new(Vec::new());

/// Each lock is an open file, and a command may go through all backups.
const MAX_USED: usize = 16;

/// Another process holds an exclusive lock only for a moment, to test it or to rename the directory.
const TRIES: usize = 20;
const PAUSE: Duration = Duration::from_millis(5);

/// Another process uses the backup.
pub(super) struct InUse;

/// `None`: the directory is gone, or cannot be locked.
fn try_lock(
    directory: &Path,
    take: fn(&File) -> Result<(), TryLockError>,
    tries: usize,
) -> Result<Option<File>, InUse> {
    let Ok(file) = directory::open(directory) else { return Ok(None) };
    for attempt in 0..tries {
        if attempt > 0 {
            std::thread::sleep(PAUSE);
        }
        match take(&file) {
            Ok(()) => return Ok(Some(file)),
            Err(TryLockError::Error(_)) => return Ok(None),
            Err(TryLockError::WouldBlock) => {}
        }
    }
    Err(InUse)
}

/// Marks a backup as used for as long as the result exists. It then counts as used by others in this process too.
pub(super) fn share(directory: &Path) -> Option<File> {
    try_lock(directory, File::try_lock_shared, TRIES).ok()?
}

/// For a process that goes on after its run.
pub fn release_used_backups() {
    lock(&USED).clear();
}

/// Marks a backup as used by this process.
pub(super) fn hold(directory: &Path) {
    if let Some(file) = share(directory) {
        let mut used = lock(&USED);
        used.retain(|(known, _)| known != directory);
        if used.len() == MAX_USED {
            used.remove(0);
        }
        used.push((directory.to_owned(), file));
    }
}

/// Whether other processes use the backup.
pub(super) fn by_others(directory: &Path) -> bool {
    let is_own = lock(&USED).iter().any(|(known, _)| known == directory);
    !is_own && try_lock(directory, File::try_lock, 2).is_err()
}

/// The lock under which a backup is deleted.
pub(super) fn exclude_others(directory: &Path) -> Result<Option<File>, InUse> {
    lock(&USED).retain(|(known, _)| known != directory);
    try_lock(directory, File::try_lock, TRIES)
}

/// The lock under which a manifest of this store is read and written again. After a short wait, the update is made without it.
pub(super) fn exclude_updates(store: &Path) -> Option<File> {
    try_lock(store, File::try_lock, 20 * TRIES).ok()?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_use_by_another_process_prevents_a_deletion() {
        let backup = tempfile::tempdir().unwrap();
        hold(backup.path());
        assert!(!by_others(backup.path()));
        // A lock belongs to its open file, so this one is like that of another process.
        let other = File::open(backup.path()).unwrap();
        assert!(other.try_lock().is_err());
        other.lock_shared().unwrap();
        assert!(exclude_others(backup.path()).is_err() && by_others(backup.path()));
        other.unlock().unwrap();
        assert!(matches!(exclude_others(backup.path()), Ok(Some(_))));
    }
}
