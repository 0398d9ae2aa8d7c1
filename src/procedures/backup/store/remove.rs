//! Deletes backups. Each is hidden with one rename before its files are deleted.

use std::fs::File;
use std::io;
use std::path::Path;

use rustix::fs::Access;
use rustix::io::Errno;

use super::{BackupStore, Pin, backup_list, in_use};
use crate::base::draft;
use crate::base::humanize::{abbreviate, format_count};
use crate::base::ownership::{self, Kind, Owned};
use crate::op::{CallError, Fault};
use crate::transport::process;

/// The number of backups that are locked at once. Each needs two open files, and each batch lists the store for pins.
const BATCH_SIZE: usize = 256;

/// A backup that no other process can start to use.
struct LockedBackup<'n> {
    name: &'n str,
    owned: Owned,
    _lock: Option<File>,
}

struct FailedDeletion<'n> {
    name: &'n str,
    error: io::Error,
}

impl BackupStore {
    /// Deletes every backup that can be deleted, and then reports the others.
    pub(super) fn remove(&self, names: &[String]) -> Result<(), CallError> {
        // The default limit of macOS is lower than a batch needs.
        process::raise_open_file_limit();

        let mut failures = Vec::new();
        for batch in names.chunks(BATCH_SIZE) {
            failures.extend(self.remove_batch(batch, || self.pins()));
        }
        self.report_failures(&failures)
    }

    /// Removes a corrupt backup that an intact copy replaces, even if it is pinned.
    pub(super) fn remove_corrupt(&self, name: &str) -> Result<(), CallError> {
        self.report_failures(&self.remove_batch(&[name.to_owned()], Vec::new))
    }

    fn remove_batch<'n>(&self, names: &'n [String], read_pins: impl FnOnce() -> Vec<Pin>) -> Vec<FailedDeletion<'n>> {
        let mut failures = Vec::new();

        let mut locked = Vec::new();
        for name in names.iter().filter(|name| backup_list::is_dir(name)) {
            match self.lock_for_deletion(name) {
                Ok(backup) => locked.extend(backup),
                Err(error) => failures.push(FailedDeletion { name, error }),
            }
        }

        // A run that begins waits only briefly for these locks. So the pins are read under them, and the whole batch is
        // hidden before the slow deletions.
        let pins = read_pins();
        let mut hidden = Vec::new();
        for mut backup in locked {
            match self.hide_unless_pinned(&mut backup, &pins) {
                Ok(()) => hidden.push(backup),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => failures.push(FailedDeletion { name: backup.name, error }),
            }
        }

        for backup in hidden {
            if let Err(error) = draft::mark_and_delete(&backup.owned) {
                let error = io::Error::other(format!("{}: {error}", backup.owned.path().display()));
                failures.push(FailedDeletion { name: backup.name, error });
            }
        }
        failures
    }

    /// `None`: the backup is gone.
    fn lock_for_deletion<'n>(&self, name: &'n str) -> io::Result<Option<LockedBackup<'n>>> {
        let path = self.dir.join(name);
        let owned = match ownership::claim(&path, Kind::Backup) {
            Ok(owned) => owned,
            // Another process may have removed it while its manifest was read.
            Err(_) if is_missing(&path) => return Ok(None),
            Err(error) => return Err(error),
        };

        let Ok(lock) = in_use::exclude_others(&path) else {
            return Err(io::Error::other("another etcdops process is using it"));
        };
        Ok(Some(LockedBackup { name, owned, _lock: lock }))
    }

    fn hide_unless_pinned(&self, backup: &mut LockedBackup<'_>, pins: &[Pin]) -> io::Result<()> {
        if let Some(run) = self.find_pinning_run(pins, backup.name) {
            return Err(io::Error::other(format!("unfinished run {run} needs it")));
        }
        // The suffix differs from that of a draft, because a new backup of this name may be in the making.
        backup.owned.rename(&format!(".{}{}", backup.name, draft::DELETED_SUFFIX))
    }

    fn report_failures(&self, failures: &[FailedDeletion<'_>]) -> Result<(), CallError> {
        let failed = |what: String, reason: String| Err(CallError::new(Fault::Refused, what, self.label(), reason));
        match failures {
            [] => Ok(()),
            [only] => failed(format!("remove backup {}", only.name), only.error.to_string()),
            _ => {
                let count = format_count(failures.len() as u64, "backup", "backups");
                let reasons: Vec<String> = failures.iter().map(|one| format!("{}: {}", one.name, one.error)).collect();
                failed(format!("remove {count}"), abbreviate(&reasons).join("; "))
            }
        }
    }
}

/// Whether this account is forbidden to delete the files of a backup, as after `chmod a-w` or `chattr +i`.
pub(super) fn is_write_protected(backup: &Path) -> bool {
    matches!(rustix::fs::access(backup, Access::WRITE_OK), Err(Errno::ACCESS | Errno::PERM))
}

fn is_missing(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound)
}
