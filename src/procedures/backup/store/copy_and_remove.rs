//! Copies backups out of the backup store, removes them, and makes the directories of new ones.

use std::fs::File;
use std::io;
use std::path::Path;

use super::intake::{check_digest, copy_into};
use super::{BackupStore, backup_list, file_error, in_use, publish_backup, refused, unnamed_file};
use crate::base::directory;
use crate::base::draft::{self, DirDraft};
use crate::base::id::RunId;
use crate::base::ownership::{self, Kind};
use crate::etcd_files::StoredBackup;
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

    /// Copies a backup file and publishes it with its manifest. An unencrypted file is encrypted like a new backup,
    /// because the copy may leave this machine.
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

        let mut manifest = backup.manifest;
        if manifest.encrypted.is_some() {
            let path = dir.join(&manifest.file);
            unnamed_file::link(&file, &path).map_err(|error| not_copied(what, from, &path, &error))?;
        } else {
            self.store(&file, dir, &[], &mut manifest, what, watch)?;
        }
        publish_backup(draft, manifest, what)
    }

    /// Hides each backup with one rename before its files are deleted. Nothing is deleted if any of the names is not a backup of etcdops.
    pub(super) fn remove(&self, names: &[String]) -> Result<(), CallError> {
        self.remove_unless(names, |name| self.pinned_by(name))
    }

    /// Removes a corrupt backup that an intact copy replaces, even if it is pinned.
    pub(super) fn remove_corrupt(&self, name: &str) -> Result<(), CallError> {
        self.remove_unless(&[name.to_owned()], |_| None)
    }

    fn remove_unless(&self, names: &[String], pinned_by: impl Fn(&str) -> Option<RunId>) -> Result<(), CallError> {
        let failed = |name: &str, error: &io::Error| {
            CallError::new(Fault::Refused, format!("remove backup {name}"), self.label(), error.to_string())
        };

        let mut backups = Vec::new();
        for name in names.iter().filter(|name| backup_list::is_dir(name)) {
            match ownership::claim(&self.dir.join(name), Kind::Backup) {
                Ok(owned) => backups.push((name, owned)),
                // Another process may have removed it while its manifest was read.
                Err(_) if is_missing(&self.dir.join(name)) => {}
                Err(error) => return Err(failed(name, &error)),
            }
        }

        let mut used = None;
        for (name, mut owned) in backups {
            let Ok(_lock) = in_use::exclude_others(owned.path()) else {
                used = Some(failed(name, &io::Error::other("another etcdops process is using it")));
                continue;
            };
            if let Some(run) = pinned_by(name) {
                used = Some(failed(name, &io::Error::other(format!("unfinished run {run} needs it"))));
                continue;
            }

            // A new backup of this name may be in the making.
            match owned.rename(&format!(".{name}{}", draft::DELETED_SUFFIX)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                moved => moved.map_err(|error| failed(name, &error))?,
            }
            draft::mark_and_delete(&owned).map_err(|error| failed(name, &error))?;
        }

        used.map_or(Ok(()), Err)
    }
}

pub(super) fn not_copied(what: &str, from: &Path, to: &Path, error: &io::Error) -> CallError {
    let message = format!("{} to {}: {error}", from.display(), to.display());
    CallError::new(Fault::from_disk_error(error), what, THIS_MACHINE, message)
}

fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}
