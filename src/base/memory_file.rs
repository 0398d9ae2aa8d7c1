//! Content that must not reach the disk, but that code can only be given as a path.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

fn lock_files() -> MutexGuard<'static, BTreeMap<PathBuf, Arc<[u8]>>> {
    static FILES: Mutex<BTreeMap<PathBuf, Arc<[u8]>>> = Mutex::new(BTreeMap::new());
    FILES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// While this value exists, [`super::files::read_limited`] returns its content for its path.
pub struct MemoryFile {
    path: PathBuf,
    content: Arc<[u8]>,
}

impl MemoryFile {
    pub fn new(name: &str, content: Vec<u8>) -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(1);
        let path = PathBuf::from(format!("/in-memory/{}/{name}", COUNT.fetch_add(1, Ordering::Relaxed)));
        let content: Arc<[u8]> = content.into();
        lock_files().insert(path.clone(), content.clone());
        Self { path, content }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn content(&self) -> &[u8] {
        &self.content
    }
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        lock_files().remove(&self.path);
    }
}

/// Provides the content at this path until the process exits.
pub fn keep(path: PathBuf, content: &[u8]) {
    lock_files().insert(path, content.into());
}

pub(super) fn read(path: &Path) -> Option<Vec<u8>> {
    lock_files().get(path).map(|content| content.to_vec())
}
