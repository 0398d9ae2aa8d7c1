//! Uploads and downloads the file of a copy in parts. Each part is retried on its own.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use object_store::buffered::BufWriter;
use object_store::{BackoffConfig, GetOptions, ObjectStore, ObjectStoreExt, RetryConfig};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::ObjectBucket;
use super::errors::explain;
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::hash::Sha256Writer;
use crate::etcd_files::Manifest;
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};
use crate::procedures::backup::store::backup_list::MANIFEST;
use crate::procedures::backup::store::take::to_json;
use crate::procedures::backup::store::{stored_sha256, unreadable};

/// The size of an uploaded part in bytes. S3 takes 10,000 parts: 80 GB, more than any database of etcd.
pub(super) const PART: usize = 8 << 20;
/// The number of parts that are sent in parallel.
const AT_ONCE: usize = 2;
/// The size of a downloaded part in bytes. `object_store` resumes a response that breaks off, but counts all retries of
/// one request together.
const DOWNLOAD_PART: usize = 32 << 20;
const ABORT_TIMEOUT: Duration = Duration::from_secs(20);

/// Only their number limits the retries of a part. `retry_timeout` counts from the start of the first attempt, which can
/// take minutes on a slow link. A transfer begins only after the server has responded to a small request.
pub(super) const RETRIES: RetryConfig = RetryConfig {
    max_retries: 4,
    retry_timeout: Duration::MAX,
    backoff: BackoffConfig { init_backoff: Duration::from_secs(1), max_backoff: Duration::from_secs(15), base: 3.0 },
};

impl ObjectBucket {
    /// Sends the file in parts and compares the digest of what was read before the upload is completed. Then sends the
    /// attachments, each given with its file name, and the manifest.
    pub(in crate::procedures::backup::store) async fn put(
        &self,
        from: &std::path::Path,
        attachments: Vec<(&'static str, Vec<u8>)>,
        manifest: &Manifest,
        watch: &dyn ProgressSink,
    ) -> Result<(), CallError> {
        let what = format!("copy backup {}", manifest.name);
        let known = stored_sha256(manifest);
        let path = self.path(&[&manifest.name, &manifest.file])?;
        self.write_upload_marker(&manifest.name, &manifest.file).await?;

        let store: Arc<dyn ObjectStore> = self.transfers.clone();
        let mut writer = BufWriter::with_capacity(store, path, PART).with_max_concurrency(AT_ONCE);
        match self.upload(from, manifest.stored_size(), &mut writer, watch).await {
            Ok(digest) if digest == *known => {
                writer.shutdown().await.map_err(|error| self.broken(&what, &error))?;
            }
            result => {
                // Parts that have arrived would be charged.
                let _ = tokio::time::timeout(ABORT_TIMEOUT, writer.abort()).await;
                let digest = result?;
                let reason = format!("its SHA-256 is {digest}, not {known}: it is damaged here, and was not copied");
                return Err(CallError::new(Fault::Refused, what, from.display().to_string(), reason));
            }
        }

        for (file, content) in attachments {
            let path = self.path(&[&manifest.name, file])?;
            self.transfers.put(&path, content.into()).await.map_err(|error| self.failed(&what, &error))?;
        }

        let path = self.path(&[&manifest.name, MANIFEST])?;
        let sent = self.store.put(&path, to_json(manifest).into()).await;
        sent.map(drop).map_err(|error| self.failed(&what, &error))
    }

    async fn upload(
        &self,
        from: &std::path::Path,
        total: u64,
        goal: &mut BufWriter,
        watch: &dyn ProgressSink,
    ) -> Result<String, CallError> {
        let unread = |error: std::io::Error| unreadable(from, error);
        let mut source = tokio::fs::File::from_std(directory::open(from).map_err(unread)?);
        let mut digest = Sha256Writer::new(std::io::sink());
        let mut buffer = vec![0; 1 << 20];
        let mut done = 0;
        loop {
            let count = source.read(&mut buffer).await.map_err(unread)?;
            if count == 0 {
                return Ok(digest.finish().1);
            }
            std::io::Write::write_all(&mut digest, &buffer[..count]).map_err(unread)?;
            let sent = goal.write_all(&buffer[..count]).await;
            sent.map_err(|error| self.broken("copy a backup", &error))?;
            done += count as u64;
            watch.bytes(done, Some(total));
        }
    }

    /// Downloads the file of an intact copy and returns its SHA-256.
    pub(in crate::procedures::backup::store) async fn get(
        &self,
        backup: &StoredBackup,
        target: std::fs::File,
        watch: &dyn ProgressSink,
    ) -> Result<String, CallError> {
        let what = format!("fetch backup {}", backup.manifest.name);
        let failed = |error| self.failed(&what, &error);
        let on_disk = |error: std::io::Error| {
            CallError::new(Fault::from_disk_error(&error), &what, THIS_MACHINE, error.to_string())
        };

        let path = self.path(&[&backup.manifest.name, &backup.manifest.file])?;
        let total = backup.manifest.stored_size();
        let mut writer = Sha256Writer::new(target);
        let mut done = 0;
        for start in (0..total).step_by(DOWNLOAD_PART) {
            let range = start..total.min(start + DOWNLOAD_PART as u64);
            let options = GetOptions { range: Some(range.into()), ..GetOptions::default() };
            let mut chunks = self.transfers.get_opts(&path, options).await.map_err(failed)?.into_stream();

            while let Some(chunk) = chunks.try_next().await.map_err(failed)? {
                tokio::task::block_in_place(|| std::io::Write::write_all(&mut writer, &chunk)).map_err(on_disk)?;
                done += chunk.len() as u64;
                watch.bytes(done, Some(total));
            }
        }

        let (file, digest) = writer.finish();
        tokio::task::block_in_place(|| file.sync_all()).map_err(on_disk)?;
        Ok(digest)
    }

    fn broken(&self, what: &str, error: &std::io::Error) -> CallError {
        let (fault, reason) =
            explain(error.get_ref().map_or(error as &(dyn Error + 'static), |inner| inner), &self.access);
        CallError::new(fault, what, &self.shown, reason)
    }
}
