//! Builds the data directory for a restore that does not use etcd's tools.

use std::path::Path;

use super::{BackupStore, refused};
use crate::base::directory;
use crate::etcd_files::restore::{RestoreSpec, build_data_dir_archive};
use crate::etcd_files::source::FileSource;
use crate::op::host::restore::Build;
use crate::op::{CallError, Restore};
use crate::step::snapshot_restore::parse_initial_cluster;

impl BackupStore {
    /// The operation, with the archive that the host needs for it.
    pub(crate) fn with_archive(&self, restore: &Restore, backup: &str) -> Result<Restore, CallError> {
        let what = format!("build a data directory from backup {backup}");
        let not_sent = |error: CallError| CallError { maybe_done: false, ..error };
        let kept = self.kept(backup, &what).map_err(not_sent)?;
        // The patch fits only the file from which it is computed.
        if kept.manifest.sha256 != restore.sha256 {
            return Err(not_sent(refused(&what, format!("{} is not a copy of this backup", restore.file))));
        }
        let plain = self.plain(&kept)?;
        with_archive(restore, plain.path()).map_err(|reason| not_sent(refused(&what, reason)))
    }
}

/// The operation, with the archive that is built from this backup file.
pub fn with_archive(restore: &Restore, file: &Path) -> Result<Restore, String> {
    let Some(wanted) = restore.build.as_deref() else { return Ok(restore.clone()) };
    // The host patches this very file, so a database inside an archive must not be accepted.
    let source =
        directory::open(file).and_then(FileSource::new).map_err(|error| format!("{}: {error}", file.display()))?;
    let restoration = RestoreSpec {
        members: &parse_initial_cluster(&restore.initial_cluster)?,
        name: &restore.name,
        token: &restore.token,
        bump: restore.bump,
    };
    let built = Build { archive: build_data_dir_archive(&source, &restoration)?, backup: wanted.backup.clone() };
    Ok(Restore { build: Some(Box::new(built)), ..restore.clone() })
}
