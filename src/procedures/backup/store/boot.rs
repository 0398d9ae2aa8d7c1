//! Verifies a backup by starting a temporary etcd from it. That etcd listens only on sockets in a directory of mode
//! 0700, and is removed afterwards with all its files. Querying it needs no credentials, even if the backup has
//! authentication enabled.
//!
//! The backup counts as corrupt only if its content is wrong or etcd reports corruption. Other failures, such as a full
//! disk or a binary that does not start, are inconclusive.

mod client;
mod process;
pub(super) mod tools;

use std::path::Path;

use client::{Hashed, ServedContent};
use tools::Tools;

use super::{BackupStore, disk_error, file_error, link_or_copy, unreadable, workspace};
use crate::backup_list::StoredBackup;
use crate::etcd_files::BootVerification;
use crate::etcd_files::hash_kv::compute_hash_kv;
use crate::etcd_files::keys::DatabasePart;
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};

const WHAT: &str = "boot a backup";

/// Why booting did not verify the backup.
pub(super) enum BootFailure {
    /// The content differs from the manifest, or etcd reports corruption. The backup is marked as damaged.
    Damage(String),
    /// The failure is unrelated to the backup.
    Failed(CallError),
    /// The etcd of this machine is not suitable for this data.
    NotTried(String),
}

impl BootFailure {
    fn failed(reason: impl Into<String>) -> Self {
        let reason = reason.into();
        let fault = if reports_disk_full(&reason) { Fault::DiskFull } else { Fault::Refused };
        Self::Failed(CallError::new(fault, WHAT, THIS_MACHINE, reason))
    }

    /// Classifies the failure of a binary by its output.
    fn from_output(binary: &str, output: &str, last: &str) -> Self {
        let reason = format!("{binary}: {last}");
        if !reports_disk_full(output) && CORRUPT.iter().any(|mark| output.contains(mark)) {
            Self::Damage(reason)
        } else {
            Self::failed(reason)
        }
    }
}

/// Parts of the messages with which etcd and its tools report a digest or checksum that does not match.
const CORRUPT: &[&str] = &["expected sha256", "crc mismatch", "checksum error", "invalid database"];

fn reports_disk_full(output: &str) -> bool {
    output.contains("no space left on device") || output.contains("No space left on device")
}

impl BackupStore {
    pub(super) async fn boot(
        &self,
        backup: &StoredBackup,
        watch: &dyn ProgressSink,
    ) -> Result<BootVerification, BootFailure> {
        let tools = tools::find(backup, self.tools.as_deref()).await.map_err(BootFailure::NotTried)?;
        // etcd's binaries can open the file by its path as long as `plain` exists.
        let plain = self.plain(backup).map_err(BootFailure::Failed)?;
        let draft = self.create_etcd_dir().map_err(|error| BootFailure::Failed(file_error(WHAT, &error)))?;
        let mut file = plain.path().to_owned();
        if workspace(&self.dir) != self.dir && file.starts_with(&self.dir) {
            file = tokio::task::block_in_place(|| link_or_copy(backup, &draft.dir().join("backup")))
                .map_err(|error| BootFailure::Failed(disk_error(WHAT, draft.dir(), &error)))?;
        }
        let backup = &StoredBackup::new(backup.manifest.clone(), file.display().to_string());
        watch.line("restoring the backup into a temporary directory");
        process::restore(backup, draft.dir(), &tools).await?;
        watch.line("starts etcd from it");
        let mut etcd = process::BootedEtcd::from(draft.dir(), &tools)?;
        let served = etcd.serves().await?;
        compare(backup, &tools, served, draft.dir()).await
    }
}

/// Compares what etcd serves with the manifest, and with our own hash of the file.
async fn compare(
    backup: &StoredBackup,
    tools: &Tools,
    served: ServedContent,
    dir: &Path,
) -> Result<BootVerification, BootFailure> {
    let content = &backup.manifest.content;
    let revision = content.store_revision();
    // The WAL may have more than the database next to it, and leases may expire in the meantime.
    if served.revision < revision || (served.revision == revision && served.keys != content.keys) {
        return Err(BootFailure::Damage(format!(
            "etcd {} started from it serves revision {} with {} keys, not {revision} with {}",
            tools.version, served.revision, served.keys, content.keys
        )));
    }

    let theirs = client::hashed(dir, revision)
        .await
        .map_err(|reason| BootFailure::failed(format!("etcd {} was asked for its hash: {reason}", tools.version)))?;
    if let Some(theirs) = theirs
        && let Some(ours) = own_hash(backup, revision, theirs).await.map_err(BootFailure::Failed)?
        && ours != theirs.hash
    {
        return Err(BootFailure::Damage(format!(
            "etcd {} started from it has the hash {:x} at revision {revision}, the file {ours:x}",
            tools.version, theirs.hash
        )));
    }

    let version = tools.version;
    let v2_keys = if tools.v2_data { client::v2_keys(dir).await } else { None };
    if v2_keys == Some(0) {
        return Err(BootFailure::NotTried(format!(
            "etcd {version} started from it lists no key of the v2 API. Its v2 data is hidden, was deleted, or has only users and roles"
        )));
    }

    Ok(BootVerification::Booted { version, v2_keys })
}

/// `HashKV` of the file, computed outside the threads of the async runtime.
async fn own_hash(kept: &StoredBackup, revision: u64, theirs: Hashed) -> Result<Option<u32>, CallError> {
    if kept.manifest.omits_v3_data() {
        return Ok(None);
    }

    let path = kept.path.clone();
    let reading = tokio::task::spawn_blocking(move || {
        compute_hash_kv(&DatabasePart::open(Path::new(&path))?, revision, theirs.compacted)
    });
    let backup = Path::new(&kept.path);
    let read = reading.await.map_err(|error| unreadable(backup, format!("cannot be read: {error}")))?;
    read.map_err(|damage| unreadable(backup, damage))
}
