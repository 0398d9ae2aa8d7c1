//! Allows one `playground up` or `down` at a time. The playground's directory itself is locked, so that no lock file stays behind.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use super::{PlaygroundError, map_io_error};
use crate::base::files::create_private_dir;

/// Held until dropped. Not inherited by the processes that are started.
#[derive(Debug)]
pub(super) struct Lock {
    _dir: File,
}

/// Makes the directory, private, and locks it.
pub(super) fn make_and_lock(root: &Path) -> Result<Lock, PlaygroundError> {
    create_private_dir(root)?;
    let lock = lock(root)?;
    fs::set_permissions(root, Permissions::from_mode(0o700)).map_err(map_io_error("make private", root))?;
    Ok(lock)
}

/// Locks the directory, which must be there.
pub(super) fn lock(root: &Path) -> Result<Lock, PlaygroundError> {
    let dir = File::open(root).map_err(map_io_error("open", root))?;
    let busy = || PlaygroundError::Busy { path: root.to_owned() };
    match dir.try_lock() {
        Ok(()) => {}
        Err(fs::TryLockError::WouldBlock) => return Err(busy()),
        Err(fs::TryLockError::Error(error)) => return Err(map_io_error("lock", root)(error)),
    }
    // A `down` may have removed the directory between the opening and the lock.
    let locked = dir.metadata().map_err(map_io_error("check", root))?;
    let same = fs::metadata(root).is_ok_and(|found| (found.dev(), found.ino()) == (locked.dev(), locked.ino()));
    if !same {
        return Err(busy());
    }
    Ok(Lock { _dir: dir })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_lock_is_refused_and_the_dir_is_private() {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().join("a/playground");
        let first = make_and_lock(&root).unwrap();
        assert!(matches!(lock(&root), Err(PlaygroundError::Busy { .. })));
        drop(first);
        fs::set_permissions(&root, Permissions::from_mode(0o755)).unwrap();
        let _again = make_and_lock(&root).unwrap();
        assert_eq!(fs::metadata(&root).unwrap().mode() & 0o777, 0o700);
    }
}
