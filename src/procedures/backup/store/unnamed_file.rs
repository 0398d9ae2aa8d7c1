//! Files without a name, in which backups are made: no other process can open them, and they disappear with this process, however it
//! ends.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Mode};

use crate::base::directory::{Directory, Entry};
use crate::base::file_draft::FileDraft;
use crate::base::machine::{self, NeedsLinux};

/// A new file on the disk of this directory.
pub(super) fn create(dir: &Path) -> io::Result<File> {
    #[cfg(target_os = "linux")]
    if let Ok(file) = Entry::at(dir)?.open(rustix::fs::OFlags::TMPFILE | rustix::fs::OFlags::RDWR) {
        return Ok(file);
    }
    // Not every file system supports `O_TMPFILE`. Dropping the draft removes its name.
    FileDraft::create_next_to(&Directory::open(dir)?.entry("unnamed"))?.file().try_clone()
}

/// On macOS, all readers of `/dev/fd/N` would share one offset, and a file with a name would leave plaintext after a crash.
pub(super) fn check_paths_supported() -> Result<(), NeedsLinux> {
    machine::require_linux("an encrypted or packed backup")
}

/// The path at which this process, and the programs that it starts, can open the file again while it is held.
pub(super) fn path(file: &File) -> Result<PathBuf, NeedsLinux> {
    check_paths_supported()?;
    Ok(PathBuf::from(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd())))
}

/// Gives the file a name. It becomes private, and is synced to the disk.
pub(super) fn link(file: &File, to: &Path) -> io::Result<()> {
    // If it was made with a name, its mode depends on the umask.
    rustix::fs::fchmod(file, Mode::RUSR | Mode::WUSR)?;
    file.sync_all()?;
    let to = Entry::at(to)?;
    if path(file)
        .is_ok_and(|from| rustix::fs::linkat(CWD, from, to.parent(), to.name(), AtFlags::SYMLINK_FOLLOW).is_ok())
    {
        return Ok(());
    }
    let mut from = file.try_clone()?;
    from.seek(SeekFrom::Start(0))?;
    let mut goal = to.create_new_file()?;
    io::copy(&mut from, &mut goal)?;
    goal.sync_all()
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_file_has_no_name_before_it_is_given_one() {
        let dir = tempfile::tempdir().unwrap();
        for mut made in [create(dir.path()).unwrap(), tempfile::tempfile_in(dir.path()).unwrap()] {
            made.write_all(b"secret").unwrap();
            assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
            assert_eq!(std::fs::read(path(&made).unwrap()).unwrap(), b"secret");
            let named = dir.path().join("x");
            link(&made, &named).unwrap();
            assert_eq!(std::fs::read(&named).unwrap(), b"secret");
            assert_eq!(std::fs::metadata(&named).unwrap().permissions().mode() & 0o777, 0o600);
            std::fs::remove_file(named).unwrap();
        }
    }
}
