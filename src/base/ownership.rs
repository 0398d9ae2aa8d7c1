//! Decides whether etcdops owns a file, a directory or an object in a bucket, and deletes what it owns.
//!
//! A name or a location proves nothing. Only a marker that etcdops wrote does, and [`Kind::is_marker`] is the only function that recognizes
//! one. Deleting requires an [`Owned`], which only this module creates. `clippy.toml` forbids the deleting functions of libraries elsewhere.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

use rustix::fs::{AtFlags, FileType, OFlags, Stat, fstat};

use super::directory::{Directory, Entry};
use crate::base::sort::StableSort;

/// The marker file of a draft, of a key list, and of an upload to a bucket.
pub const MARKER_FILE: &str = ".made-by-etcdops";
/// The marker file of a directory with SSH control sockets.
pub const CONTROL_MARKER_FILE: &str = "made-by-etcdops";
/// The number of bytes at the start of a marker that must contain its signature.
const MARKER_HEAD_LEN: usize = 4096;
/// Limits the recursion of a deletion.
const MAX_DEPTH: usize = 128;

/// The kinds of data that etcdops deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The directory of a backup, in the backup store or in a bucket.
    Backup,
    /// The directory of an off-site copy that may not have a manifest yet.
    Upload,
    /// A temporary directory, such as an unfinished backup or a rehearsal.
    Draft,
    /// A directory with SSH control sockets.
    ControlSockets,
    /// The directory with the key lists of a `restore-keys` run.
    KeyLists,
    /// One key list.
    KeyList,
    /// The list of backups that an unfinished run needs.
    Pin,
    Playground,
    /// The journal of a run, or the progress file next to it.
    RunFile,
    /// The last known state of a cluster, or of its hosts.
    ClusterRecord,
    /// A systemd unit that `--install-timer` wrote.
    TimerUnit,
    /// The record of a scheduled job.
    JobRecord,
    FollowerRecord,
}

/// Where the marker is, relative to the data that it marks.
enum Location {
    /// The file is its own marker.
    Itself,
    Inside(&'static str),
    /// Any file in the directory.
    AnyInside,
    Beside(&'static str),
}

impl Kind {
    /// Reports whether etcdops wrote `content` to mark data of this kind.
    pub fn is_marker(self, content: &[u8]) -> bool {
        let head = &content[..content.len().min(MARKER_HEAD_LEN)];
        let contains = |signature: &str| memchr::memmem::find(head, signature.as_bytes()).is_some();
        match self {
            Self::Backup => contains("\"etcdops/backup/v"),
            Self::Upload => contains("\"etcdops/upload/v"),
            // The file holds a boot ID, which may be empty. Its reserved name is the signature.
            Self::Draft => true,
            Self::ControlSockets => head.starts_with(b"Control sockets of etcdops"),
            Self::KeyLists | Self::KeyList => head.starts_with(b"etcdops/key-changes/v"),
            Self::Pin => contains("\"etcdops/pin/v"),
            Self::Playground => contains("\"etcdops/playground/v"),
            Self::RunFile => contains("\"etcdops/journal/v"),
            Self::ClusterRecord => contains("\"etcdops/record/v") || contains("\"etcdops/last-healthy/v"),
            Self::TimerUnit => head.starts_with(b"# Written by `etcdops "),
            Self::JobRecord => contains("\"etcdops/job/v"),
            Self::FollowerRecord => contains("\"etcdops/follower/v"),
        }
    }

    fn location(self) -> Location {
        match self {
            Self::Backup => Location::Inside("manifest.json"),
            Self::Upload | Self::Draft => Location::Inside(MARKER_FILE),
            Self::ControlSockets => Location::Inside(CONTROL_MARKER_FILE),
            Self::Playground => Location::Inside("playground.json"),
            Self::KeyLists => Location::AnyInside,
            Self::RunFile => Location::Beside("journal.jsonl"),
            Self::KeyList
            | Self::Pin
            | Self::ClusterRecord
            | Self::TimerUnit
            | Self::JobRecord
            | Self::FollowerRecord => Location::Itself,
        }
    }

    /// These kinds are deleted without confirmation from directories that other users can write to, such as `/tmp`.
    fn must_belong_to_user(self) -> bool {
        matches!(self, Self::Draft | Self::ControlSockets)
    }
}

/// Proof that etcdops created the file or directory at a path.
#[derive(Debug)]
pub struct Owned {
    entry: Entry,
    /// The proof applies to this device and inode, and not to another file that takes over the name.
    identity: Stat,
    /// The name of the marker in a directory.
    marker: OsString,
}

/// Returns the proof of ownership of `path`.
///
/// # Errors
/// `NotFound` if the path does not exist, and another error if it has no marker of this kind.
pub fn claim(path: &Path, kind: Kind) -> io::Result<Owned> {
    let entry = Entry::at(path)?;
    let identity = entry.stat()?;
    let is_link = file_type(&identity) == FileType::Symlink;

    let open = || if is_link { entry.open_directory() } else { open_same_directory(&entry, &identity) };
    let candidates = match kind.location() {
        Location::Itself => vec![entry.clone()],
        Location::Inside(name) => open().iter().map(|directory| directory.entry(name)).collect(),
        Location::AnyInside => {
            let directory = open()?;
            directory.names()?.iter().map(|name| directory.entry(name)).collect()
        }
        Location::Beside(name) if file_type(&identity) == FileType::RegularFile => vec![entry.sibling(name)],
        Location::Beside(_) => Vec::new(),
    };

    let user = rustix::process::geteuid().as_raw();
    let is_trusted = |found: &Stat| !kind.must_belong_to_user() || (found.st_uid == user && !is_link);
    for marker in candidates {
        let is_file = marker.stat().is_ok_and(|found| file_type(&found) == FileType::RegularFile && is_trusted(&found));
        if is_file && is_trusted(&identity) && kind.is_marker(&read_head(&marker)?) {
            return Ok(Owned { entry, identity, marker: marker.name().into() });
        }
    }
    Err(not_owned(path))
}

/// Creates a file that must not exist yet, and returns it with the proof of ownership.
pub(super) fn create_file(entry: Entry) -> io::Result<(File, Owned)> {
    let file = entry.create_new_file()?;
    let identity = fstat(&file)?;
    Ok((file, Owned { entry, identity, marker: OsString::new() }))
}

/// Writes the marker into a directory that the caller has just created, and returns the proof of ownership.
///
/// This works on file systems that assign another owner to new files, such as NFS with `root_squash`.
///
/// # Errors
/// The directory is not empty, or the marker cannot be written.
pub fn mark_new_directory(path: &Path, content: &[u8]) -> io::Result<Owned> {
    let entry = Entry::at(path)?;
    let directory = entry.open_directory_with(OFlags::NOFOLLOW)?;
    if !directory.names()?.is_empty() {
        return Err(not_owned(path));
    }
    directory.entry(MARKER_FILE).create_new_file()?.write_all(content)?;
    Ok(Owned { entry, identity: fstat(directory.file())?, marker: MARKER_FILE.into() })
}

/// Claims and deletes `path`. A missing path is not an error.
pub fn delete(path: &Path, kind: Kind) -> io::Result<()> {
    match claim(path, kind) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        claimed => claimed?.delete(),
    }
}

/// Deletes a directory if it is empty. This needs no proof, because no data can be lost.
pub fn delete_empty_directory(path: &Path) -> io::Result<()> {
    unlink(&Entry::at(path)?, AtFlags::REMOVEDIR)
}

fn not_owned(path: &Path) -> io::Error {
    io::Error::other(format!("{} was not created by etcdops", path.display()))
}

fn read_head(marker: &Entry) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    marker.open(OFlags::RDONLY | OFlags::NOFOLLOW)?.take(MARKER_HEAD_LEN as u64).read_to_end(&mut head)?;
    Ok(head)
}

fn file_type(stat: &Stat) -> FileType {
    FileType::from_raw_mode(stat.st_mode)
}

fn check_identity(entry: &Entry, found: &Stat, expected: &Stat) -> io::Result<()> {
    if (found.st_dev, found.st_ino) != (expected.st_dev, expected.st_ino) {
        return Err(io::Error::other(format!("{} was replaced by another process", entry.path().display())));
    }
    Ok(())
}

fn open_same_directory(entry: &Entry, identity: &Stat) -> io::Result<Directory> {
    let directory = entry.open_directory_with(OFlags::NOFOLLOW)?;
    check_identity(entry, &fstat(directory.file())?, identity)?;
    Ok(directory)
}

#[expect(clippy::disallowed_methods, reason = "this is the only function that deletes files")]
fn unlink(entry: &Entry, flags: AtFlags) -> io::Result<()> {
    Ok(rustix::fs::unlinkat(entry.parent(), entry.name(), flags)?)
}

/// Deletes an entry with its contents, without following links. A missing entry is not an error.
fn delete_tree(entry: &Entry, depth: usize) -> io::Result<()> {
    let delete = || {
        if !entry.has_type(FileType::Directory) {
            return unlink(entry, AtFlags::empty());
        }
        if depth < MAX_DEPTH {
            let directory = entry.open_directory_with(OFlags::NOFOLLOW)?;
            directory.names()?.iter().try_for_each(|name| delete_tree(&directory.entry(name), depth + 1))?;
        }
        unlink(entry, AtFlags::REMOVEDIR)
    };
    delete().or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

impl Owned {
    pub fn path(&self) -> &Path {
        self.entry.path()
    }

    pub(super) fn entry(&self) -> &Entry {
        &self.entry
    }

    /// Opens the directory to which the proof applies.
    pub(super) fn open_directory(&self) -> io::Result<Directory> {
        open_same_directory(&self.entry, &self.identity)
    }

    /// Renames the file or directory within its parent. The proof then applies to the new name.
    pub fn rename(&mut self, name: &str) -> io::Result<()> {
        check_identity(&self.entry, &self.entry.stat()?, &self.identity)?;
        let renamed = self.entry.sibling(name);
        self.entry.rename_to(&renamed)?;
        self.entry = renamed;
        Ok(())
    }

    /// Deletes only the marker, so that the directory cannot be claimed as this kind again.
    pub fn delete_marker(&self) -> io::Result<()> {
        unlink(&self.open_directory()?.entry(&self.marker), AtFlags::empty())
    }

    /// Deletes the entry `name` in a subdirectory, which is reached through `parents` without following links.
    pub fn delete_below(&self, parents: &[&str], name: &str) -> io::Result<()> {
        let mut directory = self.open_directory()?;
        for parent in parents {
            directory = directory.entry(parent).open_directory_with(OFlags::NOFOLLOW)?;
        }
        delete_tree(&directory.entry(name), 0)
    }

    /// Deletes the file, or the directory with its contents. For a symbolic link, only the link is deleted.
    pub fn delete(&self) -> io::Result<()> {
        if file_type(&self.identity) != FileType::Directory {
            check_identity(&self.entry, &self.entry.stat()?, &self.identity)?;
            return unlink(&self.entry, AtFlags::empty());
        }
        let directory = self.open_directory()?;
        let mut names = directory.names()?;
        // Markers are deleted last, so that the remains of an interrupted deletion can be claimed again.
        names.stable_sort_by_key(|name| *name == self.marker || name == MARKER_FILE);
        names.iter().try_for_each(|name| delete_tree(&directory.entry(name), 0))?;
        unlink(&self.entry, AtFlags::REMOVEDIR)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    const MANIFEST: &str = r#"{"schema": "etcdops/backup/v1"}"#;

    fn write(path: &Path, content: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    #[test]
    fn data_is_deleted_only_with_the_marker_of_its_kind() {
        for (kind, target, marker, content) in [
            (Kind::Backup, "x", "x/manifest.json", MANIFEST),
            (Kind::Upload, "x", "x/.made-by-etcdops", r#"{"schema":"etcdops/upload/v1"}"#),
            (Kind::ControlSockets, "x", "x/made-by-etcdops", "Control sockets of etcdops, process 7."),
            (Kind::KeyLists, "x", "x/0a1b", "etcdops/key-changes/v1\n"),
            (Kind::Playground, "x", "x/playground.json", r#"{"schema": "etcdops/playground/v1"}"#),
            (Kind::RunFile, "x/data", "x/journal.jsonl", r#"{"created":{"schema":"etcdops/journal/v1"}}"#),
            (Kind::KeyList, "x/data", "x/data", "etcdops/key-changes/v1\n"),
            (Kind::ClusterRecord, "x/data", "x/data", r#"{"schema": "etcdops/record/v1"}"#),
            (Kind::TimerUnit, "x/data", "x/data", "# Written by `etcdops backup --install-timer`.\n"),
            (Kind::JobRecord, "x/data", "x/data", r#"{"schema": "etcdops/job/v1"}"#),
        ] {
            let root = tempfile::tempdir().unwrap();
            let [target, marker, data] = [target, marker, "x/data"].map(|name| root.path().join(name));
            write(&data, "data of another program");
            assert!(delete(&target, kind).is_err(), "{kind:?} without a marker");
            write(&marker, r#"{"schema": "other/backup/v1", "note": "copied with etcdops"}"#);
            let error = delete(&target, kind).unwrap_err().to_string();
            assert!(error.contains("was not created by etcdops") && data.exists(), "{kind:?}: {error}");
            write(&marker, content);
            delete(&target, kind).unwrap();
            assert!(!target.exists(), "{kind:?}");
            delete(&target, kind).unwrap();
        }
    }

    #[test]
    fn symbolic_links_are_not_followed() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        write(&path("usb/manifest.json"), MANIFEST);
        write(&path("usb/.made-by-etcdops"), "");
        symlink(path("usb"), path("link")).unwrap();
        assert!(claim(&path("link"), Kind::Draft).is_err());
        delete(&path("link"), Kind::Backup).unwrap();
        assert!(!path("link").exists() && path("usb/manifest.json").exists());

        write(&path("other/data"), "data");
        symlink(path("usb/manifest.json"), path("other/manifest.json")).unwrap();
        assert!(claim(&path("other"), Kind::Backup).is_err(), "a link is not a marker");
    }

    #[test]
    fn claim_does_not_cover_a_replaced_directory() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        write(&path("x/manifest.json"), MANIFEST);
        let owned = claim(&path("x"), Kind::Backup).unwrap();
        fs::rename(path("x"), path("moved")).unwrap();
        write(&path("x/data"), "data");
        assert!(mark_new_directory(&path("x"), b"").is_err(), "a directory with files is not new");
        assert!(owned.delete().is_err() && path("x/data").exists());
    }
}
