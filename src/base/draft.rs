//! Atomic directory creation: write to a hidden draft directory, then rename it.

use std::ffi::OsStr;
use std::fs::{File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use jiff::SignedDuration;
use rustix::fs::FileType;

use super::clock;
use super::directory::{self, Directory};
use super::file_draft::FileDraft;
use super::files::{FileError, create_private_dir, read_prefix, wrap_io_error};
use super::group::Group;
use super::machine::boot_id;
use super::ownership::{self, Kind, MARKER_FILE, Owned};

/// A draft directory is named `.NAME.part`.
const DRAFT_SUFFIX: &str = ".part";

/// The suffix of a backup that is being deleted.
pub const DELETED_SUFFIX: &str = ".old.part";

/// How long another machine's draft must be unmodified before it is deleted. Its lock may be invisible on a network
/// file system. The value allows for clock skew.
const MIN_IDLE_TIME: SignedDuration = SignedDuration::from_hours(3);

/// A directory under construction. Dropping it before `finish` deletes it with its contents.
#[derive(Debug)]
pub struct DirDraft {
    dir: Owned,
    name: String,
    /// Tells other processes that the draft is in use.
    _lock: File,
    finished: bool,
    /// The group to share the finished directory with.
    group: Option<Group>,
}

impl DirDraft {
    /// Starts a draft of `parent/name`. Creates `parent` if needed, and deletes a draft left by a killed process.
    pub fn begin(parent: &Path, name: &str) -> Result<Self, FileError> {
        create_private_dir(parent)?;
        let dir = parent.join(format!(".{name}{DRAFT_SUFFIX}"));
        if dir.exists() {
            let Some(_lock) = lock_if_unused(&dir) else {
                let busy = io::Error::new(io::ErrorKind::ResourceBusy, "another etcdops process is using it");
                return Err(wrap_io_error("create the directory", &dir)(busy));
            };
            let remains = claim_leftover(&dir).map_err(wrap_io_error("create the directory", &dir))?;
            mark_and_delete(&remains).map_err(wrap_io_error("remove", &dir))?;
        }
        create_private_dir(&dir)?;
        let begin = || -> io::Result<(File, Owned)> {
            let lock = directory::open(&dir)?;
            lock.try_lock()?;
            // Lock before marking, because other processes delete drafts that are marked but unlocked.
            Ok((lock, ownership::mark_new_directory(&dir, boot_id().as_bytes())?))
        };
        let (lock, dir) = begin().map_err(wrap_io_error("lock the directory", &dir))?;
        Ok(Self { name: name.to_owned(), dir, _lock: lock, finished: false, group: None })
    }

    #[must_use]
    pub fn shared_with(mut self, group: Option<Group>) -> Self {
        self.group = group;
        self
    }

    /// The draft's temporary path.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Renames the draft to its final name. The caller must have synced the files in it.
    pub fn finish(mut self) -> Result<PathBuf, FileError> {
        let target = self.dir.entry().sibling(&self.name);
        if let Some(group) = self.group {
            group.share_entry(self.dir.entry(), 1).map_err(wrap_io_error("change the group of", self.dir.path()))?;
        }

        let failed = || wrap_io_error("rename the directory to", target.path());
        self.dir.open_directory().and_then(|directory| directory.file().sync_all()).map_err(failed())?;
        self.dir.rename(&self.name).map_err(failed())?;
        self.finished = true;
        target.sync_parent().map_err(failed())?;

        // The marker goes last, because nothing would remove a draft without it. Under the final name it has no effect.
        let _ = self.dir.delete_marker();
        Ok(target.path().to_owned())
    }
}

impl Drop for DirDraft {
    fn drop(&mut self) {
        if !self.finished {
            // Best effort. The caller reports the original error, and the next draft deletes any leftovers.
            let _ = mark_and_delete(&self.dir);
        }
    }
}

/// Deletes the drafts that killed processes left in `parent`. Drafts from another machine or boot must have been idle
/// for `MIN_IDLE_TIME`.
pub fn remove_stale_drafts(parent: &Path) {
    for name in directory::list_names(parent) {
        let path = parent.join(&name);
        if name.starts_with('.')
            && name.ends_with(DRAFT_SUFFIX)
            && let Ok(remains) = claim_leftover(&path)
            && (is_from_this_boot(&path) || is_idle(&path))
            && let Some(_lock) = lock_if_unused(&path)
        {
            // Best effort, because a leftover draft blocks nothing.
            let _ = mark_and_delete(&remains);
        }
    }
}

/// A hidden backup has its manifest as proof. It may lack the marker after an interrupted deletion or a kill of an
/// earlier version, and may belong to another account of the group.
fn claim_leftover(path: &Path) -> io::Result<Owned> {
    ownership::claim(path, Kind::Draft).or_else(|_| ownership::claim(path, Kind::Backup))
}

/// Whether a process works on this draft.
pub fn is_in_use(dir: &Path) -> bool {
    let lock = directory::open(dir).map(|dir| dir.try_lock());
    matches!(lock, Ok(Err(std::fs::TryLockError::WouldBlock)))
}

/// Deletes the draft of a process that has exited. Fails if the directory has no draft marker.
pub fn discard(dir: &Path) -> io::Result<()> {
    if !dir.exists() {
        return Ok(());
    }
    mark_and_delete(&ownership::claim(dir, Kind::Draft)?)
}

fn is_idle(dir: &Path) -> bool {
    let latest = clock::now() - MIN_IDLE_TIME;
    let Ok(directory) = Directory::open(dir) else { return false };
    let is_old = |name: &OsStr| directory.entry(name).stat().is_ok_and(|found| found.st_mtime < latest.as_second());
    is_old(OsStr::new(".")) && directory.names().is_ok_and(|names| names.iter().all(|name| is_old(name)))
}

/// Locks a draft unless it is in use. Hold the lock while deleting, so that a new draft with the same name is not
/// deleted too.
fn lock_if_unused(dir: &Path) -> Option<File> {
    let lock = directory::open(dir).ok()?;
    lock.try_lock().ok()?;
    let now = dir.symlink_metadata().ok()?;
    (lock.metadata().ok()?.ino() == now.ino()).then_some(lock)
}

fn write_marker(directory: &Directory) -> io::Result<()> {
    let marker = directory.entry(MARKER_FILE);
    let mut draft = FileDraft::create_next_to(&marker)?;
    // Another account of the group may complete the deletion.
    draft.file().set_permissions(Permissions::from_mode(0o644))?;
    draft.write_all(boot_id().as_bytes())?;
    draft.rename(&marker)
}

/// Whether this machine created the draft since it booted, in which case the lock is reliable.
fn is_from_this_boot(dir: &Path) -> bool {
    read_prefix(&dir.join(MARKER_FILE), 1024).is_ok_and(|made| !made.is_empty() && made == boot_id().as_bytes())
}

/// Deletes a hidden directory. It is marked as a draft first, so that [`remove_stale_drafts`] completes an interrupted
/// deletion.
pub fn mark_and_delete(directory: &Owned) -> io::Result<()> {
    if directory.entry().has_type(FileType::Symlink) {
        return directory.delete();
    }
    // Lock before marking, or another process could start deleting it concurrently.
    let opened = directory.open_directory()?;
    let _held_already = opened.file().try_lock();
    // A full disk may have no space for the marker, which must not prevent the deletion.
    let _ = write_marker(&opened);
    directory.delete()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::files::write_private;

    fn names(dir: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(dir).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .filter(|name| name != MARKER_FILE)
            .collect();
        names.sort();
        names
    }

    #[test]
    fn draft_is_hidden_until_finished_and_deleted_on_drop() {
        let root = tempfile::tempdir().unwrap();
        let parent = root.path().join("a/b");
        let draft = DirDraft::begin(&parent, "x").unwrap();
        write_private(&draft.dir().join("file"), b"1").unwrap();
        assert_eq!(names(&parent), [".x.part"]);
        assert!(DirDraft::begin(&parent, "x").unwrap_err().to_string().contains("another etcdops"));
        remove_stale_drafts(&parent);
        assert_eq!(names(draft.dir()), ["file"], "a draft in use is not swept");
        assert!(is_in_use(draft.dir()));
        drop(draft);
        assert!(names(&parent).is_empty());
        discard(&parent.join(".x.part")).unwrap();
        assert!(discard(&parent).is_err() && parent.exists(), "it has no mark");
        let draft = DirDraft::begin(&parent, "x").unwrap();
        write_private(&draft.dir().join("file"), b"2").unwrap();
        let path = draft.finish().unwrap();
        assert_eq!((names(&parent), names(&path)), (vec!["x".to_owned()], vec!["file".to_owned()]));
    }

    #[test]
    fn a_draft_is_idle_after_three_hours() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("half");
        write_private(&file, b"1").unwrap();

        for (minutes, expected) in [(170, false), (190, true)] {
            let modified = crate::base::clock::now() - jiff::SignedDuration::from_mins(minutes);
            for path in [dir.path(), &file] {
                File::open(path).unwrap().set_modified(modified.try_into().unwrap()).unwrap();
            }
            assert_eq!(super::is_idle(dir.path()), expected);
        }
    }

    #[test]
    fn a_hidden_backup_without_a_marker_is_removed_once_it_is_idle() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join(".x.part");
        let manifest = dir.join("manifest.json");
        std::fs::create_dir(&dir).unwrap();
        write_private(&manifest, br#"{"schema": "etcdops/backup/v1"}"#).unwrap();
        remove_stale_drafts(root.path());
        assert!(manifest.exists(), "another machine may be about to rename it");

        for path in [&manifest, &dir] {
            File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        }
        remove_stale_drafts(root.path());
        assert!(!dir.exists());
    }

    #[test]
    fn stale_drafts_are_removed() {
        let root = tempfile::tempdir().unwrap();
        let backdate = |path: &Path| File::open(path).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        for name in [".x.part", ".y.part", ".z.part"] {
            let dir = root.path().join(name);
            std::fs::create_dir(&dir).unwrap();
            write_private(&dir.join("half"), b"1").unwrap();
            write_private(&dir.join(MARKER_FILE), b"another machine").unwrap();
            backdate(&dir.join(MARKER_FILE));
            backdate(&dir);
        }
        backdate(&root.path().join(".y.part/half"));
        let draft = DirDraft::begin(root.path(), "x").unwrap();
        assert!(names(draft.dir()).is_empty());
        remove_stale_drafts(root.path());
        assert_eq!(names(root.path()), [".x.part", ".z.part"], "another machine may be writing in the last one");
        // A local draft is deleted immediately, because it may contain decrypted data.
        let own = root.path().join(".own.part");
        std::fs::create_dir(&own).unwrap();
        write_marker(&Directory::open(&own).unwrap()).unwrap();
        remove_stale_drafts(root.path());
        assert!(!own.exists());
        // A matching name without a marker does not establish ownership.
        let foreign = root.path().join(".mine.part");
        std::fs::create_dir(&foreign).unwrap();
        backdate(&foreign);
        remove_stale_drafts(root.path());
        let refused = DirDraft::begin(root.path(), "mine").unwrap_err().to_string();
        assert!(refused.contains("was not created by etcdops") && foreign.exists(), "{refused}");
    }
}
