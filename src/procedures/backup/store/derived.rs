//! Backups made from another one in the backup store: the same time and member, in a new file.

use std::fs::File;

use super::intact_attachments::copy_attachments;
use super::{BackupStore, SNAPSHOT, publish_backup};
use crate::backup_list::StoredBackup;
use crate::base::draft::DirDraft;
use crate::etcd_files::{BackupSource, Extracted, Inspected, Manifest};
use crate::op::{CallError, ProgressSink};

/// The new file, and the backup that it was made from.
pub(super) struct Derived<'a> {
    pub(super) from: &'a StoredBackup,
    pub(super) name: &'a str,
    pub(super) file: &'a File,
    /// The content of the new file.
    pub(super) found: Inspected,
    pub(super) extracted: Extracted,
}

impl BackupStore {
    /// Stores the new file with its manifest, encrypted to the same keys as the original. It inherits the attachments.
    pub(super) fn store_derived(
        &self,
        made: Derived<'_>,
        draft: DirDraft,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let attachments = copy_attachments(made.from, draft.dir(), what, watch)?;

        let from = made.from.manifest.clone();
        // The new database may have no alarms.
        let agreement = from.agreement();
        let keys = from.encrypted.map_or(Vec::new(), |encrypted| encrypted.to);
        let mut manifest = Manifest {
            cluster: from.cluster,
            taken: from.taken,
            taken_after: from.taken_after,
            source: BackupSource { agreement, ..from.source },
            extracted: Some(made.extracted),
            salvaged: from.salvaged,
            attachments,
            ..self.new_manifest(made.name, from.how, None, SNAPSHOT, made.found)
        };
        self.store(made.file, draft.dir(), &keys, &mut manifest, what, watch)?;
        publish_backup(draft, manifest, what)
    }
}
