//! Writes the keys of a backup into a new one, which every version of etcd can restore.

use super::derived::Derived;
use super::{BackupStore, SNAPSHOT, backup_list, disk_error, refused, unnamed_file, unreadable, v2_keys};
use crate::backup_list::StoredBackup;
use crate::etcd_files::keys::{DatabasePart, write_logical_copy};
use crate::etcd_files::{Extracted, WantedDigests, inspect};
use crate::op::{CallError, ProgressSink};

impl BackupStore {
    pub fn holds(&self, name: &str) -> bool {
        backup_list::find(&self.dir, name).is_ok_and(|found| found.is_some())
    }

    /// The new backup is read again, and must have the same number of keys.
    pub(super) fn rewrite(&self, from: &str, name: &str, watch: &dyn ProgressSink) -> Result<StoredBackup, CallError> {
        let what = format!("write the keys of backup {from} into a new one");
        let backup = self.kept(from, &what)?;
        let draft = self.begin(name, &what)?;
        let plain = self.plain(&backup)?;

        watch.line("writes its keys into a new database");
        let source = DatabasePart::open(plain.path()).map_err(|damage| unreadable(plain.path(), damage))?;
        let dir = draft.dir();
        let to = unnamed_file::create(dir).map_err(|error| disk_error(&what, dir, &error))?;
        let file = write_logical_copy(&source, to).map_err(|damage| refused(&what, damage))?;
        v2_keys::carry_over(plain.path(), &file, &what)?;

        let read = file.try_clone().map_err(|error| refused(&what, error))?;
        let found = inspect(read, WantedDigests::Both).map_err(|damage| unreadable(&dir.join(SNAPSHOT), damage))?;
        let had = backup.manifest.content.keys;
        let has = found.content.keys;
        if had != has {
            return Err(refused(&what, format!("it has {had} keys, and {has} were written")));
        }

        let before = backup.manifest.extracted.clone().unwrap_or_default();
        let made = Derived {
            name,
            file: &file,
            found,
            extracted: Extracted { logical: true, from: backup.manifest.name.clone(), ..before },
            from: &backup,
        };
        self.store_derived(made, draft, &what, watch)
    }
}
