//! Verifies every page of a database on this machine, for hosts on which our reader cannot run or runs out of time.

use std::io::{self, Write};

use super::{HostCall, MemberDir};
use crate::etcd_files::judge::Judged;
use crate::etcd_files::source::FileSource;
use crate::etcd_files::summary::{self, ReadingDepth};
use crate::host::service::ServiceState;
use crate::op::{CallError, Fault};
use crate::transport::lock;

/// The number of bytes that are requested at a time.
const PART: u64 = 16 << 20;

impl HostCall<'_> {
    /// Downloads the database into a file without a name and verifies it. The result counts until the database changes.
    pub(in super::super) async fn verify_database(&self, service: &ServiceState) -> Result<(), CallError> {
        let Some(data) = &service.storage.data_dir else { return Ok(()) };
        let member = format!("{data}/member");
        let log = service.storage.wal_dir.clone().unwrap_or_else(|| format!("{member}/wal"));
        let state = self.list_files(&member, &log).await?.database_state;
        if state.is_empty()
            || lock(&self.state.data_dir_cache).downloaded.get(&member).is_some_and(|(then, _)| *then == state)
        {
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
            let (bytes, size) = self.read_range(&format!("{member}/snap/db"), offset, PART).await?;
            file.write_all(&bytes).map_err(failed)?;
            offset += bytes.len() as u64;
            self.watch.bytes(offset, Some(size));
            if bytes.is_empty() || offset >= size {
                break;
            }
        }

        let source = FileSource::new(file).map_err(failed)?;
        let depth = ReadingDepth::All(std::time::Instant::now() + self.left());
        let read =
            tokio::task::spawn_blocking(move || summary::read(&source, depth).map_err(|damage| damage.to_string()));
        let found = read.await.map_err(|error| failed(io::Error::other(error)))?;
        lock(&self.state.data_dir_cache).downloaded.insert(member, (state, found));
        Ok(())
    }

    /// Completes a partial read. A database that has changed since the download began stays unverified.
    pub(super) fn apply_download(&self, dir: &MemberDir<'_>, judged: &mut Judged) {
        let known = lock(&self.state.data_dir_cache);
        let found = known.downloaded.get(dir.member).filter(|(then, _)| *then == dir.listing.database_state);
        if let Some((_, found)) =
            found.filter(|_| judged.database.as_ref().is_some_and(|summary| !summary.fully_verified))
        {
            (judged.database, judged.database_damage) = (found.clone().ok(), found.clone().err());
        }
    }
}
