//! A Unix group with which files are shared.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{Dir, FileType, Gid, Mode, OFlags, RawMode, fchmod, fchown, fstat, openat};
use rustix::process::{getegid, geteuid, getgroups};

use super::directory::Entry;
use super::files::{FileError, create_private_dir, wrap_io_error};

/// New entries of such a directory belong to its group.
const DIRECTORY_MODE: RawMode = 0o2770;
const FILE_MODE: RawMode = 0o660;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Group(u32);

impl Group {
    /// The group with this number, or with this name in the name service.
    pub fn find(name: &str) -> Option<Self> {
        let listed = || uzers::get_group_by_name(name).map(|group| group.gid());
        name.parse().ok().or_else(listed).filter(|number| *number != u32::MAX).map(Self)
    }

    /// Whether this process can give files to the group.
    pub fn includes_this_process(self) -> bool {
        let groups = getgroups().unwrap_or_default();
        geteuid().is_root() || groups.into_iter().chain([getegid()]).any(|group| group.as_raw() == self.0)
    }

    /// Creates a directory and its missing parents for the group. Existing parents stay as they are.
    pub fn create_dir(self, path: &Path) -> Result<(), FileError> {
        let missing = path.ancestors().skip(1).take_while(|parent| !parent.as_os_str().is_empty() && !parent.exists());
        let missing: Vec<&Path> = missing.collect();
        create_private_dir(path)?;
        missing.into_iter().chain([path]).try_for_each(|one| self.share(one, 0))
    }

    /// Opens a file, or a directory with `levels` levels of its contents, to the group. Links are not followed, and
    /// the files of other users are left alone, because every member of the group can write to the directory.
    pub fn share(self, path: &Path, levels: usize) -> Result<(), FileError> {
        let shared = Entry::at(path).and_then(|entry| self.share_entry(&entry, levels));
        shared.map_err(wrap_io_error("change the group of", path))
    }

    /// Like [`Self::share`], for an entry of an open directory.
    pub fn share_entry(self, entry: &Entry, levels: usize) -> io::Result<()> {
        self.share_at(entry.parent(), entry.name().as_os_str(), levels)
    }

    fn share_at(self, parent: BorrowedFd<'_>, name: &OsStr, levels: usize) -> io::Result<()> {
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        // It is a link, belongs to another user, or was just deleted.
        let Ok(file) = openat(parent, name, flags, Mode::empty()) else { return Ok(()) };
        let found = fstat(&file)?;
        let mode = match FileType::from_raw_mode(found.st_mode) {
            FileType::Directory => DIRECTORY_MODE,
            FileType::RegularFile if found.st_nlink == 1 => FILE_MODE,
            _ => return Ok(()),
        };
        if mode == DIRECTORY_MODE && levels > 0 {
            for entry in Dir::read_from(&file)?.flatten() {
                let name = OsStr::from_bytes(entry.file_name().to_bytes());
                if name != "." && name != ".." {
                    self.share_at(file.as_fd(), name, levels - 1)?;
                }
            }
        }
        if found.st_uid == geteuid().as_raw() && (found.st_gid, found.st_mode & 0o7777) != (self.0, mode) {
            fchown(&file, None, Some(Gid::from_raw(self.0)))?;
            fchmod(&file, Mode::from_raw_mode(mode))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt, symlink};

    use super::*;
    use crate::base::files::write_private;

    #[test]
    fn group_lookup_needs_an_exact_name() {
        assert_eq!(Group::find("root"), Some(Group(0)));
        assert_eq!(Group::find("roo"), None);
        assert_eq!(Group::find("900"), Some(Group(900)));
    }

    #[test]
    fn sharing_skips_existing_parents_and_links() {
        let (root, group) = (tempfile::tempdir().unwrap(), Group(getegid().as_raw()));
        let mode = |name: &str| root.path().join(name).metadata().unwrap().mode() & 0o7777;
        let (before, store) = (mode(""), root.path().join("store/prod"));
        group.create_dir(&store).unwrap();
        for file in ["store/prod/own", "linked", "hard"] {
            write_private(&root.path().join(file), b"x").unwrap();
        }
        symlink(root.path().join("linked"), store.join("link")).unwrap();
        std::fs::hard_link(root.path().join("hard"), store.join("hard")).unwrap();
        group.share(&store, 1).unwrap();
        let modes = ["", "store", "store/prod", "store/prod/own", "linked", "hard"].map(mode);
        assert_eq!(modes, [before, 0o2770, 0o2770, 0o660, 0o600, 0o600]);
    }
}
