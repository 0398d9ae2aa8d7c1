//! The directory for ssh's control sockets.

use std::fs::{self, DirEntry, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::base::machine;
use crate::base::ownership::{self, CONTROL_MARKER_FILE, Kind, Owned};
use crate::transport::lock;

/// The path of a control socket must fit into 104 bytes, with what ssh appends.
const MAX_PARENT_PATH_BYTES: usize = 40;

/// A private directory for control sockets, with a short path, removed at the end.
#[derive(Debug, Default)]
pub(in crate::transport::host) struct ControlDir(Mutex<Option<tempfile::TempDir>>);

impl ControlDir {
    pub(super) fn get_or_create(&self) -> io::Result<PathBuf> {
        let mut current = lock(&self.0);
        if let Some(dir) = &*current {
            return Ok(dir.path().to_owned());
        }

        let runtime = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let parent = runtime
            .filter(|path| path.is_dir() && path.as_os_str().len() <= MAX_PARENT_PATH_BYTES)
            .unwrap_or_else(|| PathBuf::from("/tmp"));
        remove_abandoned_dirs(&parent);
        let dir = create_marked_dir(&parent, std::process::id())?;
        let path = dir.path().to_owned();
        *current = Some(dir);
        Ok(path)
    }

    pub(in crate::transport::host) fn remove(&self) {
        lock(&self.0).take();
    }
}

fn create_marked_dir(parent: &Path, pid: u32) -> io::Result<tempfile::TempDir> {
    let dir = tempfile::Builder::new()
        .prefix(&format!("etcdops-{pid}-"))
        .rand_bytes(4)
        .permissions(fs::Permissions::from_mode(0o700))
        .tempdir_in(parent)?;
    let mut options = OpenOptions::new();
    let mut marker = options.write(true).create_new(true).mode(0o600).open(dir.path().join(CONTROL_MARKER_FILE))?;
    marker.write_all(marker_text(pid).as_bytes())?;
    Ok(dir)
}

fn marker_text(pid: u32) -> String {
    format!("Control sockets of etcdops, process {pid}. This folder goes when that has ended.\n")
}

/// Removes the directories that killed processes have left.
fn remove_abandoned_dirs(parent: &Path) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    for directory in entries.filter_map(|entry| claim_abandoned(&entry)) {
        // Another process may remove it at the same time.
        let _ = directory.delete();
    }
}

/// Returns the proof of ownership if this is a control directory whose process has exited.
fn claim_abandoned(entry: &DirEntry) -> Option<Owned> {
    let name = entry.file_name();
    let pid: u32 = name.to_str()?.strip_prefix("etcdops-")?.split_once('-')?.0.parse().ok()?;
    let directory = ownership::claim(&entry.path(), Kind::ControlSockets).ok()?;
    let names_process =
        fs::read_to_string(entry.path().join(CONTROL_MARKER_FILE)).is_ok_and(|text| text == marker_text(pid));
    (names_process && !machine::has_process(pid)).then_some(directory)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// Above every `pid_max`.
    const UNUSED_PID: u32 = 4_194_305;

    #[test]
    fn only_marked_dirs_of_exited_processes_are_removed() {
        let root = tempfile::tempdir().unwrap();
        let inside = |name: &str| root.path().join(name);
        let left = create_marked_dir(root.path(), UNUSED_PID).unwrap().keep();
        let alive = create_marked_dir(root.path(), std::process::id()).unwrap();
        // Another user with access to it might reach etcd through the sockets in it.
        let mode = fs::metadata(alive.path()).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700);
        // A copy that the operator has made: an earlier version deleted it.
        let copy = inside("etcdops-2026-12-21-before-upgrade");
        fs::create_dir(&copy).unwrap();
        fs::File::create(copy.join("snapshot.db")).unwrap();
        // A directory with the mark of another process, and a link to one of ours.
        let other = inside(&format!("etcdops-{}-x", UNUSED_PID + 1));
        fs::create_dir(&other).unwrap();
        fs::copy(left.join(CONTROL_MARKER_FILE), other.join(CONTROL_MARKER_FILE)).unwrap();
        let linked = inside(&format!("etcdops-{UNUSED_PID}-link"));
        symlink(&left, &linked).unwrap();

        remove_abandoned_dirs(root.path());
        assert!(!left.exists());
        assert!(copy.join("snapshot.db").exists() && alive.path().exists() && other.exists());
        assert!(fs::symlink_metadata(linked).is_ok());
    }
}
