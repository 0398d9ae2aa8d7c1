//! File access through directory handles, so that no symbolic link is followed in a shared backup store.
//!
//! Paths into a store pass through plans and operations as text. Each store is therefore registered once with
//! [`register_store`], and [`Entry::at`] opens every path into it one level at a time. The operating system resolves
//! all other paths, including that of the store's root, which the operator has chosen. If no group is set up to share the
//! store, the directory of a cluster may be a trusted link.

#[cfg(target_os = "linux")]
mod trusted_link;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

const SETGID: u32 = 0o2000;

/// The directories of clusters in backup stores, and whether the inventory shares each with a group.
static STORES: Mutex<BTreeMap<PathBuf, bool>> = Mutex::new(BTreeMap::new());

/// Registers the directory of a cluster in a backup store. This does not access the store.
pub fn register_store(directory: &Path, has_group: bool) {
    let directory = std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    *STORES.lock().unwrap_or_else(PoisonError::into_inner).entry(directory).or_default() |= has_group;
}

/// The root of the store that contains `path`, the rest of the path, and whether the store has a group.
fn find_store(path: &Path) -> Option<(PathBuf, PathBuf, bool)> {
    let path = std::path::absolute(path).ok()?;
    let stores = STORES.lock().unwrap_or_else(PoisonError::into_inner);
    let (directory, has_group) = path.ancestors().find_map(|ancestor| stores.get_key_value(ancestor))?;
    let root = directory.parent()?;
    Some((root.to_owned(), path.strip_prefix(root).ok()?.to_owned(), *has_group))
}

/// The root of the backup store that contains `path`.
pub(super) fn store_root(path: &Path) -> Option<PathBuf> {
    find_store(path).map(|(root, ..)| root)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Zone {
    Outside,
    PrivateStore,
    /// Other accounts can replace this level or a level above it.
    SharedStore,
    /// The directory of a cluster in a root that other accounts can write to, but that no group is set up to share.
    WritableRoot,
}

impl Zone {
    /// The zone of the entries of a directory that is in this zone.
    fn for_children(self, directory: &Metadata) -> Self {
        // With a umask of 002, directories are writable by the personal group of their owner.
        let has_personal_group = directory.gid() == directory.uid() && directory.mode() & SETGID == 0;
        let others_write = if has_personal_group { 0o002 } else { 0o022 };
        match self {
            Self::PrivateStore if directory.mode() & others_write != 0 => Self::SharedStore,
            Self::WritableRoot => Self::SharedStore,
            _ => self,
        }
    }

    /// The zone of the directories of clusters in a store without a group in the inventory.
    fn for_clusters(root: &Metadata) -> Self {
        match Self::PrivateStore.for_children(root) {
            // Another inventory may name a group, and that makes the root a setgid directory.
            Self::SharedStore if root.mode() & SETGID == 0 => Self::WritableRoot,
            zone => zone,
        }
    }
}

/// A name in an open directory. The file need not exist.
#[derive(Clone, Debug)]
pub struct Entry {
    /// `None`: `name` is a path whose directories the operating system may resolve.
    parent: Option<Arc<File>>,
    name: PathBuf,
    path: PathBuf,
    zone: Zone,
}

impl Entry {
    /// Opens the directories that lead to `path`.
    pub fn at(path: &Path) -> io::Result<Self> {
        Self::walk(path, |_| Ok(()))
    }

    /// Like [`Self::at`], but calls `visit` for each level below the root of a store before it is opened.
    pub(super) fn walk(path: &Path, visit: impl Fn(&Self) -> io::Result<()>) -> io::Result<Self> {
        let Some((root, rest, has_group)) = find_store(path) else {
            return Ok(Self { parent: None, name: path.to_owned(), path: path.to_owned(), zone: Zone::Outside });
        };
        let zone = if has_group { Zone::SharedStore } else { Zone::for_clusters(&root.metadata()?) };
        let mut names = rest.iter();
        let first = root.join(names.next().unwrap_or_default());
        let mut entry = Self { parent: None, name: first.clone(), path: first, zone };
        visit(&entry)?;
        for name in names {
            entry = entry.open_directory()?.entry(name);
            visit(&entry)?;
        }
        Ok(Self { path: path.to_owned(), ..entry })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory argument of the `*at` system calls.
    pub fn parent(&self) -> BorrowedFd<'_> {
        self.parent.as_ref().map_or(CWD, AsFd::as_fd)
    }

    /// The path argument of the `*at` system calls.
    pub fn name(&self) -> &Path {
        &self.name
    }

    pub(super) fn is_shared(&self) -> bool {
        matches!(self.zone, Zone::SharedStore | Zone::WritableRoot)
    }

    /// Another name in the same directory.
    #[must_use]
    pub fn sibling(&self, name: &str) -> Self {
        Self { name: self.name.with_file_name(name), path: self.path.with_file_name(name), ..self.clone() }
    }

    /// The status of the entry itself, also if it is a link.
    pub fn stat(&self) -> io::Result<Stat> {
        Ok(rustix::fs::statat(self.parent(), &self.name, AtFlags::SYMLINK_NOFOLLOW)?)
    }

    pub fn has_type(&self, wanted: FileType) -> bool {
        self.stat().is_ok_and(|found| FileType::from_raw_mode(found.st_mode) == wanted)
    }

    /// Opens the entry. A new file gets mode 0600.
    ///
    /// In a shared store, this refuses symbolic links, special files, and writes to a file that has hard links.
    pub fn open(&self, flags: OFlags) -> io::Result<File> {
        // Opening a FIFO would block.
        let guards = if self.is_shared() { OFlags::NOFOLLOW | OFlags::NONBLOCK } else { OFlags::empty() };
        let opened =
            rustix::fs::openat(self.parent(), &self.name, flags | guards | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR);
        if !self.is_shared() {
            return Ok(opened?.into());
        }

        let refuse = |what: &str| {
            let reason = format!("{} is {what}, which is not allowed in a shared backup store", self.path.display());
            Err(io::Error::new(io::ErrorKind::InvalidInput, reason))
        };
        if opened.is_err() && self.has_type(FileType::Symlink) {
            #[cfg(target_os = "linux")]
            if self.zone == Zone::WritableRoot && flags.contains(OFlags::DIRECTORY) && !flags.contains(OFlags::NOFOLLOW)
            {
                return trusted_link::open_directory(&self.name, flags);
            }
            return refuse("a symbolic link");
        }

        let file = File::from(opened?);
        let found = file.metadata()?;
        if !found.is_file() && !found.is_dir() {
            return refuse("a special file");
        }
        if flags.contains(OFlags::WRONLY) && found.nlink() > 1 {
            return refuse("a hard link");
        }
        Ok(file)
    }

    /// Creates a private file, or empties the existing one.
    pub fn create_file(&self) -> io::Result<File> {
        let file = self.open(OFlags::WRONLY | OFlags::CREATE)?;
        // `O_TRUNC` would take effect before the checks.
        if file.metadata()?.len() > 0 {
            file.set_len(0)?;
        }
        Ok(file)
    }

    /// Creates a private file that must not exist yet.
    pub fn create_new_file(&self) -> io::Result<File> {
        self.open(OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)
    }

    /// Creates a private directory unless the name exists.
    pub(super) fn create_directory(&self) -> io::Result<()> {
        match rustix::fs::mkdirat(self.parent(), &self.name, Mode::RWXU) {
            Ok(()) => self.sync_parent(),
            Err(error) if error == Errno::EXIST || self.stat().is_ok() => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    pub fn open_directory(&self) -> io::Result<Directory> {
        self.open_directory_with(OFlags::empty())
    }

    pub(super) fn open_directory_with(&self, flags: OFlags) -> io::Result<Directory> {
        let file = self.open(OFlags::RDONLY | OFlags::DIRECTORY | flags)?;
        Ok(Directory { zone: self.zone.for_children(&file.metadata()?), file: Arc::new(file), path: self.path.clone() })
    }

    pub fn rename_to(&self, to: &Self) -> io::Result<()> {
        Ok(rustix::fs::renameat(self.parent(), &self.name, to.parent(), &to.name)?)
    }

    /// Flushes the directory that contains the entry.
    pub(super) fn sync_parent(&self) -> io::Result<()> {
        match &self.parent {
            Some(parent) => parent.sync_all(),
            None => File::open(self.name.with_file_name("."))?.sync_all(),
        }
    }
}

/// An open directory. Renaming or replacing its path does not affect it.
#[derive(Debug)]
pub struct Directory {
    file: Arc<File>,
    path: PathBuf,
    /// The zone of its entries.
    zone: Zone,
}

impl Directory {
    pub fn open(path: &Path) -> io::Result<Self> {
        Entry::at(path)?.open_directory()
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    /// Whether this is part of a backup store in which other accounts can replace entries.
    pub fn is_shared(&self) -> bool {
        self.zone == Zone::SharedStore
    }

    /// `name` must be a single path component.
    pub fn entry(&self, name: impl AsRef<Path>) -> Entry {
        let name = name.as_ref();
        Entry { parent: Some(self.file.clone()), name: name.to_owned(), path: self.path.join(name), zone: self.zone }
    }

    pub fn names(&self) -> io::Result<Vec<OsString>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(self.file())? {
            names.push(OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned());
        }
        names.retain(|name| name != "." && name != "..");
        Ok(names)
    }
}

/// Replaces [`File::open`] for a path that may be in a backup store.
pub fn open(path: impl AsRef<Path>) -> io::Result<File> {
    Entry::at(path.as_ref())?.open(OFlags::RDONLY)
}

/// See [`Entry::create_file`].
pub fn create(path: &Path) -> io::Result<File> {
    Entry::at(path)?.create_file()
}

/// See [`Entry::create_new_file`].
pub fn create_new(path: &Path) -> io::Result<File> {
    Entry::at(path)?.create_new_file()
}

/// The UTF-8 names in a directory. An unreadable directory has none.
pub fn list_names(path: &Path) -> Vec<String> {
    let names = Directory::open(path).and_then(|directory| directory.names()).unwrap_or_default();
    names.into_iter().filter_map(|name| name.into_string().ok()).collect()
}
