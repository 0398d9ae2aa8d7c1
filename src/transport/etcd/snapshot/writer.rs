//! Writes a snapshot to a file, and verifies the digest at its end.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use tokio::task::JoinHandle;

use crate::base::directory;
use crate::base::hash::{Sha256, hex};

/// Length of the digest that ends each snapshot.
const TRAILER_BYTES: usize = 32;
/// The file is synced in the background after this many bytes, which leaves little for the final sync.
const SYNC_INTERVAL_BYTES: u64 = 16 << 20;

pub(super) struct SnapshotWriter {
    file: File,
    pub(super) digests: StreamDigests,
    /// The size at which the next sync starts. A file without a name is temporary, and is never synced.
    next_sync: u64,
    syncing: Option<JoinHandle<io::Result<()>>>,
}

impl SnapshotWriter {
    /// Truncates an existing file.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = directory::create(path)?;
        let next_sync = if file.metadata()?.nlink() == 0 { u64::MAX } else { SYNC_INTERVAL_BYTES };
        Ok(Self { file, digests: StreamDigests::default(), next_sync, syncing: None })
    }

    pub(super) async fn write(&mut self, blob: &[u8]) -> io::Result<()> {
        self.file.write_all(blob)?;
        self.digests.update(blob);
        if self.digests.bytes >= self.next_sync && self.syncing.as_ref().is_none_or(JoinHandle::is_finished) {
            self.wait_for_sync().await?;
            let file = self.file.try_clone()?;
            self.syncing = Some(tokio::task::spawn_blocking(move || file.sync_data()));
            self.next_sync = self.digests.bytes + SYNC_INTERVAL_BYTES;
        }
        Ok(())
    }

    /// The kernel reports a write error only once, so the result of every sync counts.
    pub(super) async fn wait_for_sync(&mut self) -> io::Result<()> {
        match self.syncing.take() {
            Some(syncing) => syncing.await?,
            None => Ok(()),
        }
    }
}

/// The digests of a stream: of all bytes, and of all but the last 32, which are the digest of the others.
#[derive(Default)]
pub(super) struct StreamDigests {
    blake3: blake3::Hasher,
    body: Sha256,
    held_back: Vec<u8>,
    pub(super) bytes: u64,
}

/// The digests of a whole file, in hex.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FileDigests {
    pub(super) sha256: String,
    pub(super) blake3: String,
}

impl StreamDigests {
    fn update(&mut self, blob: &[u8]) {
        self.bytes += blob.len() as u64;
        self.blake3.update(blob);
        self.held_back.extend_from_slice(blob);
        let body_bytes = self.held_back.len().saturating_sub(TRAILER_BYTES);
        self.body.update(&self.held_back[..body_bytes]);
        self.held_back.drain(..body_bytes);
    }

    /// Fails unless the stream ends with the digest of the bytes before.
    pub(super) fn finish(self) -> Result<FileDigests, String> {
        if self.bytes % 512 != TRAILER_BYTES as u64 {
            return Err(format!("{} bytes arrived, which is not a whole snapshot", self.bytes));
        }
        let mut whole = self.body.clone();
        if self.body.finish().as_slice() != self.held_back {
            return Err("the digest at its end does not match its content".to_owned());
        }
        whole.update(&self.held_back);
        Ok(FileDigests { sha256: hex(&whole.finish()), blake3: hex(self.blake3.finalize().as_bytes()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest_in_chunks(content: &[u8], trailer: &[u8], step: usize) -> Result<FileDigests, String> {
        let mut all = content.to_vec();
        all.extend_from_slice(trailer);
        let mut digests = StreamDigests::default();
        for blob in all.chunks(step) {
            digests.update(blob);
        }
        digests.finish()
    }

    #[test]
    fn only_a_complete_snapshot_with_its_digest_is_accepted() {
        let content = vec![7_u8; 1024];
        let trailer = Sha256::digest(&content);
        for step in [1, 31, 33, 512, 5000] {
            let whole = [content.as_slice(), &trailer].concat();
            let expected =
                FileDigests { sha256: hex(&Sha256::digest(&whole)), blake3: blake3::hash(&whole).to_hex().to_string() };
            assert_eq!(digest_in_chunks(&content, &trailer, step).unwrap(), expected);
        }
        assert!(digest_in_chunks(&content, &[0; 32], 100).unwrap_err().contains("does not match"));
        assert!(digest_in_chunks(&content, &trailer[..31], 100).unwrap_err().contains("not a whole"));
        assert!(digest_in_chunks(&[], &[], 1).is_err());
    }
}
