//! Atomic file creation: write to a temporary file, then rename it.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Write};

use super::directory::Entry;
use super::ownership::{self, Owned};

/// A private temporary file. It is deleted on drop unless it has been renamed.
#[derive(Debug)]
pub struct FileDraft {
    file: File,
    owned: Owned,
    is_renamed: bool,
}

impl FileDraft {
    /// Creates the file in the directory of `entry`.
    pub fn create_next_to(entry: &Entry) -> io::Result<Self> {
        let name = format!(".etcdops-{:016x}", RandomState::new().hash_one(std::process::id()));
        let (file, owned) = ownership::create_file(entry.sibling(&name))?;
        Ok(Self { file, owned, is_renamed: false })
    }

    pub fn file(&self) -> &File {
        &self.file
    }

    /// Replaces `target` atomically, without waiting for the disk.
    pub fn rename(mut self, target: &Entry) -> io::Result<()> {
        self.owned.entry().rename_to(target)?;
        self.is_renamed = true;
        Ok(())
    }

    /// Replaces `target` atomically and durably.
    pub fn commit(self, target: &Entry) -> io::Result<()> {
        self.file.sync_all()?;
        self.rename(target)?;
        target.sync_parent()
    }
}

impl Write for FileDraft {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Drop for FileDraft {
    fn drop(&mut self) {
        if !self.is_renamed {
            // The caller reports the error that interrupted the write.
            let _ = self.owned.delete();
        }
    }
}
