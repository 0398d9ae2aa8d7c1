//! Follows symbolic links that belong to root or to this account, and no others.

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, openat, readlinkat};
use rustix::io::Errno;

/// The limit of Linux for one path.
const MAX_LINKS: u32 = 40;

/// Opens the directory behind `link`. Every link on the way must be trusted, because another account may be able to
/// replace a directory in the target.
pub(super) fn open_directory(link: &Path, flags: OFlags) -> io::Result<File> {
    // The operator has chosen the store's root, so the operating system resolves it.
    let (root, name) = link.parent().zip(link.file_name()).ok_or(io::ErrorKind::NotFound)?;
    let start = openat(CWD, root, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;

    let mut resolver = Resolver { current: start.into(), path: root.to_owned(), links: 0 };
    resolver.enter(Path::new(name))?;
    Ok(openat(&resolver.current, ".", flags | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)?.into())
}

struct Resolver {
    current: File,
    /// The path of `current`, for errors.
    path: PathBuf,
    links: u32,
}

impl Resolver {
    fn enter(&mut self, path: &Path) -> io::Result<()> {
        for name in path {
            // The owner and the target are read from one handle, so the link cannot be replaced in between.
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let next = File::from(openat(&self.current, name, flags, Mode::empty())?);

            if next.metadata()?.is_symlink() {
                self.follow(&next, name)?;
            } else {
                self.current = next;
                self.path.push(name);
            }
        }
        Ok(())
    }

    fn follow(&mut self, link: &File, name: &OsStr) -> io::Result<()> {
        self.links += 1;
        if self.links > MAX_LINKS {
            return Err(Errno::LOOP.into());
        }

        let found = link.metadata()?;
        let is_own = found.uid() == 0 || found.uid() == rustix::process::geteuid().as_raw();
        // Another account may have made a hard link to a trusted link.
        if !is_own || found.nlink() > 1 {
            let reason = format!(
                "{} is a symbolic link that another account may have placed, which is not allowed in a shared backup store",
                self.path.join(name).display()
            );
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }

        let target = readlinkat(link, "", Vec::new())?;
        self.enter(Path::new(OsStr::from_bytes(target.as_bytes())))
    }
}
