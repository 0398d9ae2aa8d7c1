//! Copies a backup with authentication disabled, for a restore after the root password was lost.

use super::derived::Derived;
use super::{BackupStore, SNAPSHOT, disk_error, refused, unnamed_file, unreadable, v2_keys};
use crate::backup_list::StoredBackup;
use crate::etcd_files::disable_auth::disable_auth;
use crate::etcd_files::keys::DatabasePart;
use crate::etcd_files::{BackupContent, Extracted, WantedDigests, inspect};
use crate::op::{CallError, ProgressSink};

impl BackupStore {
    /// The new backup is read again, and must have the same content apart from authentication.
    pub(super) fn disable_auth(
        &self,
        from: &str,
        name: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let what = format!("copy backup {from} with authentication disabled");
        let backup = self.kept(from, &what)?;
        let draft = self.begin(name, &what)?;
        let plain = self.plain(&backup)?;

        watch.line("copying the database");
        let source = DatabasePart::open(plain.path()).map_err(|damage| unreadable(plain.path(), damage))?;
        let dir = draft.dir();
        let to = unnamed_file::create(dir).map_err(|error| disk_error(&what, dir, &error))?;
        let file = disable_auth(&source, to).map_err(|damage| refused(&what, damage))?;
        v2_keys::carry_over(plain.path(), &file, &what)?;

        let read = file.try_clone().map_err(|error| refused(&what, error))?;
        let found = inspect(read, WantedDigests::Both).map_err(|damage| unreadable(&dir.join(SNAPSHOT), damage))?;
        let counts = |content: &BackupContent| (content.revision, content.keys, content.entries, content.users);
        if found.content.auth || counts(&found.content) != counts(&backup.manifest.content) {
            return Err(refused(&what, "the copy does not match the backup"));
        }

        let before = backup.manifest.extracted.clone().unwrap_or_default();
        let extracted = Extracted { auth_disabled: true, from: backup.manifest.name.clone(), ..before };
        let made = Derived { name, file: &file, found, extracted, from: &backup };
        self.store_derived(made, draft, &what, watch)
    }
}
