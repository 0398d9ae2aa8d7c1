//! Decides whether etcdops owns a file, a directory or an object in a bucket, and deletes what it owns.
//!
//! A name or a location proves nothing. Only a marker that etcdops wrote does, and [`Kind::is_marker`] is the only function that recognizes
//! one. Deleting requires an [`Owned`], which only this module creates. `clippy.toml` forbids the deleting functions of libraries elsewhere.

use std::fs::{self, File, Metadata};
use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The marker file of a draft, of a key list, and of an upload to a bucket.
pub const MARKER_FILE: &str = ".made-by-etcdops";
/// The marker file of a directory with SSH control sockets.
pub const CONTROL_MARKER_FILE: &str = "made-by-etcdops";
/// The number of bytes at the start of a marker that must contain its signature.
const HEAD: usize = 4096;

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
    Playground,
    /// The journal of a run, or the progress file next to it.
    RunFile,
    /// The last known state of a cluster.
    ClusterRecord,
    /// A systemd unit that `--install-timer` wrote.
    TimerUnit,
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
        let head = &content[..content.len().min(HEAD)];
        let contains = |signature: &str| memchr::memmem::find(head, signature.as_bytes()).is_some();
        match self {
            Self::Backup => contains("\"etcdops/backup/v"),
            Self::Upload => contains("\"etcdops/upload/v"),
            // The file holds a boot ID, which may be empty. Its reserved name is the signature.
            Self::Draft => true,
            Self::ControlSockets => head.starts_with(b"Control sockets of etcdops"),
            Self::KeyLists | Self::KeyList => head.starts_with(b"etcdops/key-changes/v"),
            Self::Playground => contains("\"etcdops/playground/v"),
            Self::RunFile => contains("\"etcdops/journal/v"),
            Self::ClusterRecord => contains("\"etcdops/record/v"),
            Self::TimerUnit => head.starts_with(b"# Written by `etcdops "),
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
            Self::KeyList | Self::ClusterRecord | Self::TimerUnit => Location::Itself,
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
    path: PathBuf,
    /// Device and inode. The proof does not apply to another file that takes over the path.
    identity: (u64, u64),
    marker: PathBuf,
}

/// Returns the proof of ownership of `path`.
///
/// # Errors
/// `NotFound` if the path does not exist, and another error if it has no marker of this kind.
pub fn claim(path: &Path, kind: Kind) -> io::Result<Owned> {
    let metadata = path.symlink_metadata()?;
    let candidates = match kind.location() {
        Location::Itself => vec![path.to_owned()],
        Location::Inside(name) => vec![path.join(name)],
        Location::AnyInside => fs::read_dir(path)?.flatten().map(|entry| entry.path()).collect(),
        Location::Beside(name) if metadata.is_file() => vec![path.with_file_name(name)],
        Location::Beside(_) => Vec::new(),
    };
    let user = rustix::process::geteuid().as_raw();
    let is_trusted = |found: &Metadata| !kind.must_belong_to_user() || found.uid() == user && !found.is_symlink();
    for marker in candidates {
        let is_file = marker.symlink_metadata().is_ok_and(|found| found.is_file() && is_trusted(&found));
        if is_file && is_trusted(&metadata) && kind.is_marker(&read_head(&marker)?) {
            return Ok(Owned { path: path.to_owned(), identity: (metadata.dev(), metadata.ino()), marker });
        }
    }
    Err(not_owned(path))
}

/// Writes the marker into a directory that the caller has just created, and returns the proof of ownership.
///
/// This works on file systems that assign another owner to new files, such as NFS with `root_squash`.
///
/// # Errors
/// The directory is not empty, or the marker cannot be written.
pub fn mark_new_directory(path: &Path, content: &[u8]) -> io::Result<Owned> {
    if fs::read_dir(path)?.next().is_some() {
        return Err(not_owned(path));
    }
    let marker = path.join(MARKER_FILE);
    File::create_new(&marker)?.write_all(content)?;
    let metadata = path.symlink_metadata()?;
    Ok(Owned { path: path.to_owned(), identity: (metadata.dev(), metadata.ino()), marker })
}

/// Claims and deletes `path`. A missing path is not an error.
pub fn delete(path: &Path, kind: Kind) -> io::Result<()> {
    match claim(path, kind) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        claimed => claimed?.delete(),
    }
}

/// Deletes a directory if it is empty. This needs no proof, because no data can be lost.
#[expect(clippy::disallowed_methods, reason = "this module is the only one that deletes files")]
pub fn delete_empty_directory(path: &Path) -> io::Result<()> {
    fs::remove_dir(path)
}

fn not_owned(path: &Path) -> io::Error {
    io::Error::other(format!("{} was not created by etcdops", path.display()))
}

fn read_head(path: &Path) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    File::open(path)?.take(HEAD as u64).read_to_end(&mut head)?;
    Ok(head)
}

#[expect(clippy::disallowed_methods, reason = "this module is the only one that deletes files")]
impl Owned {
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Renames the file or directory. The proof then applies to the new path.
    pub fn rename(&mut self, to: &Path) -> io::Result<()> {
        self.check_identity()?;
        fs::rename(&self.path, to)?;
        if let Ok(inside) = self.marker.strip_prefix(&self.path) {
            self.marker = to.join(inside);
        }
        to.clone_into(&mut self.path);
        Ok(())
    }

    /// Deletes only the marker, so that the directory cannot be claimed as this kind again.
    pub fn delete_marker(&self) -> io::Result<()> {
        self.check_identity()?;
        fs::remove_file(&self.marker)
    }

    /// Deletes the file, or the directory with its contents. For a symbolic link, only the link is deleted.
    pub fn delete(&self) -> io::Result<()> {
        if !self.check_identity()?.is_dir() {
            return fs::remove_file(&self.path);
        }
        // Markers are deleted last, so that the remains of an interrupted deletion can be claimed again.
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.path() == self.marker || entry.file_name() == MARKER_FILE {
                continue;
            }
            if entry.file_type()?.is_dir() {
                fs::remove_dir_all(entry.path())?;
            } else {
                fs::remove_file(entry.path())?;
            }
        }
        fs::remove_dir_all(&self.path)
    }

    fn check_identity(&self) -> io::Result<Metadata> {
        let metadata = self.path.symlink_metadata()?;
        if (metadata.dev(), metadata.ino()) != self.identity {
            return Err(io::Error::other(format!("{} was replaced by another process", self.path.display())));
        }
        Ok(metadata)
    }
}

#[cfg(test)]
mod tests {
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
    fn a_proof_does_not_apply_to_a_directory_that_takes_over_the_path() {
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
