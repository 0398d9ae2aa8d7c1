//! Copies backups out of the backup store, and makes the directories of new ones.

use std::fs::File;
use std::io;
use std::path::Path;

use super::intact_attachments::copy_attachments;
use super::intake::{check_digest, copy_into};
use super::{BackupStore, backup_list, file_error, publish_backup, refused, unnamed_file};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::draft::DirDraft;
use crate::etcd_files::Manifest;
use crate::op::{CallError, Fault, ProgressSink, THIS_MACHINE};

impl BackupStore {
    /// The directory for a new backup; no other backup may have its name.
    pub(super) fn begin(&self, name: &str, what: &str) -> Result<DirDraft, CallError> {
        if !backup_list::is_name(name) {
            return Err(refused(what, backup_list::not_a_name(name)));
        }
        if backup_list::find(&self.dir, name)?.is_some() {
            let reason = format!("there is a backup {name} already");
            return Err(CallError::new(Fault::Refused, what, self.label(), reason));
        }
        self.begin_draft(name, what)
    }

    /// Copies the backup to a directory with its name under `to`, which is visible only when it is complete.
    pub(super) fn copy(&self, name: &str, to: &str, watch: &dyn ProgressSink) -> Result<(), CallError> {
        let what = format!("copy backup {name} to {to}");
        let kept = self.kept(name, &what)?;
        let goal = Path::new(to).join(name);
        if goal.exists() {
            return Err(refused(&what, format!("{} already exists", goal.display())));
        }
        let draft = DirDraft::begin(Path::new(to), name).map_err(|error| file_error(&what, &error))?;
        self.duplicate(kept, draft, &what, watch).map(drop)
    }

    /// Copies a backup file and publishes it with its attachments and its manifest. An unencrypted file is encrypted like
    /// a new backup, because the copy may leave this machine.
    pub(super) fn duplicate(
        &self,
        backup: StoredBackup,
        draft: DirDraft,
        what: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let from = Path::new(&backup.path);
        let dir = draft.dir();
        let copy = || -> io::Result<(File, String)> {
            let source = directory::open(from)?;
            let total = source.metadata()?.len();
            copy_into(source, total, dir, watch)
        };
        let (file, digest) = copy().map_err(|error| not_copied(what, from, dir, &error))?;
        check_digest(&backup, &digest, what)?;

        let attachments = copy_attachments(&backup, dir, what, watch)?;
        let mut manifest = Manifest { attachments, ..backup.manifest };
        if manifest.encrypted.is_some() {
            let path = dir.join(&manifest.file);
            unnamed_file::link(&file, &path).map_err(|error| not_copied(what, from, &path, &error))?;
        } else {
            self.store(&file, dir, &[], &mut manifest, what, watch)?;
        }
        publish_backup(draft, manifest, what)
    }
}

pub(super) fn not_copied(what: &str, from: &Path, to: &Path, error: &io::Error) -> CallError {
    let message = format!("{} to {}: {error}", from.display(), to.display());
    CallError::new(Fault::from_disk_error(error), what, THIS_MACHINE, message)
}
