//! Verifies every page of a database on this machine, for hosts on which our reader cannot run or runs out of time.

use std::io::{self, Write};

use super::HostCall;
use super::on_host::Cached;
use crate::etcd_files::judge::DataDirReport;
use crate::etcd_files::source::FileSource;
use crate::etcd_files::summary::{self, ReadingDepth};
use crate::host::service::ServiceState;
use crate::op::data_dir::{MemberDir, MemberPaths};
use crate::op::host::FilePart;
use crate::op::{CallError, Fault};
use crate::transport::lock;

const BYTES_PER_REQUEST: u64 = 16 << 20;

impl HostCall<'_> {
    /// Downloads the database into a file without a name and verifies it. The result counts until the database changes.
    pub(in super::super) async fn verify_database(&self, service: &ServiceState) -> Result<(), CallError> {
        let Some(data) = &service.storage.data_dir else { return Ok(()) };
        let paths = MemberPaths::new(data, service.storage.wal_dir.as_deref());
        let file_state = self.list_files(&paths).await?.database_state;
        if file_state.is_empty() || lock(&self.state.data_dir_cache).find_download(&paths, &file_state).is_some() {
            return Ok(());
        }

        let failed = |error: io::Error| {
            self.error(
                Fault::Refused,
                format!("failed to keep a temporary copy on this machine (see $TMPDIR): {error}"),
            )
        };
        let mut file = tempfile::tempfile().map_err(failed)?;
        let mut offset = 0;
        loop {
            let FilePart { bytes, size } = self.read_range(&paths.database(), offset, BYTES_PER_REQUEST).await?;
            file.write_all(&bytes).map_err(failed)?;
            offset += bytes.len() as u64;
            self.watch.bytes(offset, Some(size));
            if bytes.is_empty() || offset >= size {
                break;
            }
        }

        let source = FileSource::new(file).map_err(failed)?;
        let depth = ReadingDepth::All(std::time::Instant::now() + self.remaining_time());
        let read = tokio::task::spawn_blocking(move || {
            summary::read_summary(&source, depth).map_err(|damage| damage.to_string())
        });
        let result = read.await.map_err(|error| failed(io::Error::other(error)))?;
        lock(&self.state.data_dir_cache).downloaded.insert(paths.member, Cached { file_state, result });
        Ok(())
    }

    /// Completes a partial read. A database that has changed since the download began stays unverified.
    pub(super) fn apply_download(&self, dir: &MemberDir, judged: &mut DataDirReport) {
        if judged.database.as_ref().is_none_or(|summary| summary.fully_verified) {
            return;
        }

        if let Some(result) = lock(&self.state.data_dir_cache).find_download(&dir.paths, &dir.listing.database_state) {
            judged.database = result.clone().ok();
            judged.database_damage = result.clone().err();
        }
    }
}
