//! Reads a backup as of another revision, and stores that state as a backup of its own. An earlier revision comes from
//! the history in its file, and a later one from its chain.

use std::cell::Cell;
use std::fs::File;
use std::path::Path;

use jiff::Timestamp;

use super::derived::Derived;
use super::{BackupStore, Plain, SNAPSHOT, disk_error, refused, unnamed_file, unreadable, v2_keys};
use crate::backup_list::StoredBackup;
use crate::base::files::nearest_existing_dir;
use crate::etcd_files::keys::{ChangeVisitor, DatabasePart, KeptHistory, Replay};
use crate::etcd_files::{Extracted, Replayed, Rewound, WantedDigests, inspect};
use crate::op::{CallError, ProgressSink};

/// A new snapshot without a name.
pub(super) struct Written {
    pub(super) file: File,
    /// When its last revision was stored, if that comes from the chain.
    last_write: Option<Timestamp>,
}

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

        let plain = match revision {
            Some(later) if later > manifest.content.store_revision() && backup.chain.is_some() => {
                self.plain(&backup.replayed_to(later))?
            }
            _ => self.plain(backup)?,
        };
        let opened = DatabasePart::open(plain.path()).and_then(|database| database.as_of(revision));
        Ok((opened.map_err(|damage| unreadable(path, damage))?, plain))
    }

    /// Writes the backup's own file as of `revision`, in a new file on the disk of the store.
    pub(super) fn write_as_of(
        &self,
        backup: &StoredBackup,
        revision: u64,
        kept: KeptHistory,
        what: &str,
    ) -> Result<Written, CallError> {
        let base_revision = backup.chain.as_ref().map_or(revision, |chain| chain.base_revision);
        let plain = self.plain_file(backup)?;
        let source = DatabasePart::open(plain.path())
            .and_then(|database| database.as_of(Some(revision.min(base_revision))))
            .map_err(|damage| unreadable(Path::new(&backup.path), damage))?;

        let last_write = Cell::new(None);
        let changes = |visit: ChangeVisitor<'_>| {
            self.read_changes(backup, base_revision + 1..=revision, &mut |change| {
                if change.revision == revision {
                    last_write.set(Some(change.time()));
                }
                visit(change)
            })
        };

        let dir = nearest_existing_dir(&self.dir);
        let to = unnamed_file::create(&dir).map_err(|error| disk_error(what, &dir, &error))?;
        let file = Replay { source: &source, changes: &changes }.write(kept, to);
        let file = file.map_err(|damage| refused(what, damage))?;
        v2_keys::carry_over(plain.path(), &file, what)?;
        Ok(Written { file, last_write: last_write.get() })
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
        if !backup.revisions().contains(&revision) {
            return Err(refused(&what, "the backup does not have that revision"));
        }

        tokio::task::block_in_place(|| {
            let draft = self.begin(name, &what)?;

            watch.line("copying the database");
            let Written { file, last_write } = self.write_as_of(&backup, revision, KeptHistory::Recent, &what)?;

            let read = file.try_clone().map_err(|error| refused(&what, error))?;
            let path = draft.dir().join(SNAPSHOT);
            let found = inspect(read, WantedDigests::Both).map_err(|damage| unreadable(&path, damage))?;
            if found.content.store_revision() > revision {
                return Err(refused(&what, "the copy has later revisions"));
            }

            let extracted = describe_origin(&backup, revision, last_write);
            let mut dated = backup.clone();
            dated.manifest.taken = backup.manifest.taken.max(last_write.unwrap_or_default());
            let made = Derived { name, file: &file, found, extracted, from: &dated };
            self.store_derived(made, draft, &what, watch)
        })
    }
}

fn describe_origin(backup: &StoredBackup, revision: u64, last_write: Option<Timestamp>) -> Extracted {
    let before = backup.manifest.extracted.clone().unwrap_or_default();
    let replayed = last_write.map(|_| {
        let at_end = backup.chain.as_ref().filter(|chain| chain.revision == revision);
        Replayed { last_write, ends_early: at_end.and_then(|chain| chain.ends_early.clone()) }
    });

    // The entries that the source lacks come after the revision.
    Extracted {
        from: backup.manifest.name.clone(),
        rewound: Rewound::of(backup.manifest.highest_seen_revision(), backup.last_revision(), revision),
        replayed,
        missing_entries: 0,
        uncertain_entries: 0,
        ..before
    }
}
