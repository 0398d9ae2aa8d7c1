//! Where `restore-keys` keeps its lists and undo records.
//!
//! An undo record is stored and encrypted like a backup, in a directory of its own that no other command reads.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use super::{BackupStore, SNAPSHOT, backup_list, disk_error, publish_backup, refused, unnamed_file};
use crate::backup_list::StoredBackup;
use crate::base::clock;
use crate::base::draft::DirDraft;
use crate::base::id::RunId;
use crate::base::ownership::{self, Kind};
use crate::etcd_files::wal::Unapplied;
use crate::etcd_files::{BackupContent, BackupMethod, Form, Inspected, compute_blake3};
use crate::op::{CallError, ProgressSink};

const SAVE: &str = "save the previous state of the keys";
pub(super) const DIRECTORY: &str = "restore-keys.undo";
/// The names of the directories with lists of keys begin with this.
pub(crate) const KEY_LIST_PREFIX: &str = ".keys-";
/// The time for which undo records, and the lists of abandoned runs, are kept.
pub(crate) const KEY_RECORD_AGE: Duration = Duration::from_hours(14 * 24);

/// An undo record that is being written.
pub(crate) struct UndoDraft {
    records: BackupStore,
    draft: DirDraft,
    run: RunId,
}

impl BackupStore {
    /// The directory of this cluster in the backup store.
    pub(crate) fn directory(&self) -> &Path {
        &self.dir
    }

    /// The store of undo records. Each record has the name of its run.
    pub(crate) fn undo_records(&self) -> Self {
        Self { dir: self.dir.join(DIRECTORY), off_site: Vec::new(), ..self.clone() }
    }

    /// The records of the runs that can be undone, newest first.
    pub fn undoable(&self) -> Vec<StoredBackup> {
        backup_list::list(&self.undo_records().dir).map_or_default(|backup_list| backup_list.backups)
    }

    /// Deletes old records, and begins the record of a run. `None`: the run already has one.
    pub(crate) fn begin_undo_record(&self, run: &RunId) -> Result<Option<UndoDraft>, CallError> {
        let records = self.undo_records();
        if records.holds(run.as_str()) {
            return Ok(None);
        }
        let pins = self.pins();
        for record in self.undoable() {
            let age = Duration::try_from(clock::now().duration_since(record.manifest.taken));
            if age.is_ok_and(|age| age > KEY_RECORD_AGE) && !pins.iter().any(|pin| pin.covers(&record.manifest)) {
                // The next run tries again.
                let _ = ownership::delete(&records.dir.join(&record.manifest.name), Kind::Backup);
            }
        }
        let draft = records.begin(run.as_str(), SAVE)?;
        Ok(Some(UndoDraft { records, draft, run: run.clone() }))
    }
}

impl UndoDraft {
    /// An empty file for the record's database.
    pub(crate) fn new_file(&self) -> std::io::Result<File> {
        unnamed_file::create(self.draft.dir())
    }

    pub(crate) fn error(&self, error: &std::io::Error) -> CallError {
        disk_error(SAVE, self.draft.dir(), error)
    }

    pub(crate) fn finish(self, file: &File, watch: &dyn ProgressSink) -> Result<(), CallError> {
        let reopened = super::intake::from_start(file).map_err(|error| self.error(&error))?;
        let found = Inspected {
            form: Form::Database,
            size: file.metadata().map_err(|error| self.error(&error))?.len(),
            sha256: None,
            blake3: compute_blake3(&reopened).map_err(|damage| refused(SAVE, damage))?,
            content: BackupContent::default(),
            identity: None,
            v2_data: false,
            forced: None,
            unapplied: Unapplied::default(),
        };
        let mut manifest =
            self.records.new_manifest(self.run.as_str(), BackupMethod::Added, Some(&self.run), SNAPSHOT, found);
        self.records.store(file, self.draft.dir(), &[], &mut manifest, SAVE, watch)?;
        publish_backup(self.draft, manifest, SAVE).map(drop)
    }
}
