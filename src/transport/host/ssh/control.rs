//! The directory for ssh's control sockets.

use std::fs::{self, DirEntry, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::base::machine;
use crate::base::ownership::{self, CONTROL_MARKER_FILE as MARK, Kind, Owned};
use crate::transport::lock;

/// The longest path of the parent directory: control sockets must fit into 104 bytes, with what ssh appends.
const LONGEST_DIR: usize = 40;

/// A private directory for control sockets, with a short path, removed at the end.
#[derive(Debug, Default)]
pub(in crate::transport::host) struct ControlDir(Mutex<Option<tempfile::TempDir>>);

impl ControlDir {
    pub(super) fn path(&self) -> io::Result<PathBuf> {
        let mut kept = lock(&self.0);
        if let Some(dir) = &*kept {
            return Ok(dir.path().to_owned());
        }
        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let parent = runtime
            .filter(|path| path.is_dir() && path.as_os_str().len() <= LONGEST_DIR)
            .unwrap_or_else(|| PathBuf::from("/tmp"));
        sweep(&parent);
        let dir = make(&parent, std::process::id())?;
        let path = dir.path().to_owned();
        *kept = Some(dir);
        Ok(path)
    }

    pub(in crate::transport::host) fn remove(&self) {
        lock(&self.0).take();
    }
}

fn make(parent: &Path, process: u32) -> io::Result<tempfile::TempDir> {
    let dir = tempfile::Builder::new()
        .prefix(&format!("etcdops-{process}-"))
        .rand_bytes(4)
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in(parent)?;
    let mut options = OpenOptions::new();
    let mut mark = options.write(true).create_new(true).mode(0o600).open(dir.path().join(MARK))?;
    mark.write_all(mark_of(process).as_bytes())?;
    Ok(dir)
}

fn mark_of(process: u32) -> String {
    format!("Control sockets of etcdops, process {process}. This folder goes when that has ended.\n")
}

/// Removes the directories that killed processes have left.
fn sweep(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for directory in entries.filter_map(|entry| claim_abandoned(&entry)) {
        // Another process may remove it at the same time.
        let _ = directory.delete();
    }
}

/// Returns the proof of ownership if this is a control directory whose process has exited.
fn claim_abandoned(entry: &DirEntry) -> Option<Owned> {
    let name = entry.file_name();
    let process: u32 = name.to_str()?.strip_prefix("etcdops-")?.split_once('-')?.0.parse().ok()?;
    let directory = ownership::claim(&entry.path(), Kind::ControlSockets).ok()?;
    let names_process = fs::read_to_string(entry.path().join(MARK)).is_ok_and(|text| text == mark_of(process));
    (names_process && !machine::has_process(process)).then_some(directory)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Above every `pid_max`.
    const GONE: u32 = 4_194_305;

    #[test]
    fn only_dirs_with_our_mark_are_swept_away() {
        let root = tempfile::tempdir().unwrap();
        let inside = |name: &str| root.path().join(name);
        let left = make(root.path(), GONE).unwrap().keep();
        let alive = make(root.path(), std::process::id()).unwrap();
        // Another user with access to it might reach etcd through the sockets in it.
        let mode = fs::metadata(alive.path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        // A copy that the operator has made: an earlier version deleted it.
        let copy = inside("etcdops-2026-12-21-before-upgrade");
        fs::create_dir(&copy).unwrap();
        fs::File::create(copy.join("snapshot.db")).unwrap();
        // A directory with the mark of another process, and a link to one of ours.
        let other = inside(&format!("etcdops-{}-x", GONE + 1));
        fs::create_dir(&other).unwrap();
        fs::copy(left.join(MARK), other.join(MARK)).unwrap();
        let linked = inside(&format!("etcdops-{GONE}-link"));
        symlink(&left, &linked).unwrap();

        sweep(root.path());
        assert!(!left.exists());
        assert!(copy.join("snapshot.db").exists() && alive.path().exists() && other.exists());
        assert!(fs::symlink_metadata(linked).is_ok());
    }
}
