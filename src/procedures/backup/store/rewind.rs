//! Reads a backup as of an earlier revision, and stores that state as a backup of its own.

use std::path::Path;

use super::derived::Derived;
use super::{BackupStore, Plain, SNAPSHOT, disk_error, refused, unnamed_file, unreadable, v2_keys};
use crate::backup_list::StoredBackup;
use crate::etcd_files::keys::{DatabasePart, write_rewound};
use crate::etcd_files::manifest::Rewound;
use crate::etcd_files::{Extracted, WantedDigests, inspect};
use crate::op::{CallError, ProgressSink};

impl BackupStore {
    /// The database of a backup as of `revision`, or at its last revision. `Plain` lets other readers share a decrypted file.
    pub(crate) fn database(
        &self,
        backup: &StoredBackup,
        revision: Option<u64>,
    ) -> Result<(DatabasePart, Plain), CallError> {
        let manifest = &backup.manifest;
        let path = Path::new(&backup.path);
        if manifest.lacks_history() && revision.is_some_and(|revision| !manifest.revisions().contains(&revision)) {
            return Err(unreadable(path, format!("it has only revision {}", manifest.revisions().end())));
        }
        let plain = self.plain(backup)?;
        let opened = DatabasePart::open(plain.path()).and_then(|database| database.as_of(revision));
        Ok((opened.map_err(|damage| unreadable(path, damage))?, plain))
    }

    /// The source is verified first, because the copy gets digests of its own.
    pub(super) async fn rewind(
        &self,
        from: &str,
        revision: u64,
        name: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let what = format!("copy backup {from} as of revision {revision}");
        let backup = self.find_checked(from).await?.ok_or_else(|| refused(&what, "the backup was not found"))?;
        if let Some(damage) = &backup.manifest.damage {
            return Err(refused(&what, format!("the backup is corrupt: {damage}")));
        }

        tokio::task::block_in_place(|| {
            let draft = self.begin(name, &what)?;
            let (source, plain) = self.database(&backup, Some(revision))?;

            watch.line("copying the database");
            let dir = draft.dir();
            let to = unnamed_file::create(dir).map_err(|error| disk_error(&what, dir, &error))?;
            let file = write_rewound(&source, to).map_err(|damage| refused(&what, damage))?;
            v2_keys::carry_over(plain.path(), &file, &what)?;

            let read = file.try_clone().map_err(|error| refused(&what, error))?;
            let found = inspect(read, WantedDigests::Both).map_err(|damage| unreadable(&dir.join(SNAPSHOT), damage))?;
            if found.content.store_revision() > revision {
                return Err(refused(&what, "the copy has later revisions"));
            }

            let rewound = Some(Rewound { revision, source_revision: backup.manifest.highest_seen_revision() });
            let before = backup.manifest.extracted.clone().unwrap_or_default();
            // The entries that the source lacks come after the revision.
            let extracted =
                Extracted { from: from.to_owned(), rewound, missing_entries: 0, uncertain_entries: 0, ..before };
            let made = Derived { name, file: &file, found, extracted, from: &backup };
            self.store_derived(made, draft, &what, watch)
        })
    }
}
