//! Takes the database of a data directory out of its archive, for a restore.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Take};
use std::path::Path;

use tokio::task::block_in_place;

use super::apply_wal::EtcdSearch;
use super::check::difference;
use super::copy::not_copied;
use super::derived::Derived;
use super::intake::copy_into;
use super::take::check_written;
use super::{BackupStore, SNAPSHOT, unnamed_file, unreadable};
use crate::backup_list::StoredBackup;
use crate::base::directory;
use crate::base::hint::etcdops;
use crate::etcd_files::archive::{ArchiveFile, list_contiguous_files};
use crate::etcd_files::data_dir::find_database;
use crate::etcd_files::salvage::{DamagedReplica, salvage};
use crate::etcd_files::source::FileSource;
use crate::etcd_files::wal::{Entries, Unapplied};
use crate::etcd_files::{Extracted, Inspected, Manifest, WantedDigests, inspect, inspect_archive};
use crate::op::{CallError, ProgressSink};

impl BackupStore {
    /// Reads the whole archive before the copy, and the whole database after it. Both must match their digests, and
    /// have the same content. If only the WAL has the last writes and leaves no doubt about them, they are in the new
    /// database as well.
    pub(super) async fn extract(
        &self,
        from: &str,
        name: &str,
        watch: &dyn ProgressSink,
    ) -> Result<StoredBackup, CallError> {
        let what = format!("extract the database from backup {from}");
        let backup = block_in_place(|| self.named(from, &what))?;
        let refused = |reason: String| super::refused(&what, reason);
        if backup.manifest.is_restorable() {
            let recover = etcdops("recover").arg("--from-backup").arg(from);
            return Err(refused(format!("it is a file that a restore takes already: {recover}")));
        }
        let draft = self.begin(name, &what)?;

        watch.line("reads the archive");
        let plain = block_in_place(|| self.plain(&backup))?;
        let archive = plain.path();
        let (inspected, entries) = block_in_place(|| read(archive, &backup.manifest))?;
        if let Some(reason) = difference(&backup.manifest, &inspected) {
            return Err(refused(format!("it is damaged: {reason}")));
        }
        let entry = find_database(&entries).filter(|_| !only_v2(&inspected) && !backup.manifest.omits_v3_data());
        let entry = entry.ok_or_else(|| refused(describe_missing_v3_keys(&backup.manifest)))?;

        let path = draft.dir().join(SNAPSHOT);
        let (exact, etcd_error) =
            match self.apply_archived_wal(archive, &backup.manifest, &inspected, draft.dir(), watch).await {
                Ok(exact) => (exact, None),
                Err(error) => (None, Some(error.to_string())),
            };
        let applied_by_etcd = exact.is_some();
        let copied = block_in_place(|| {
            let replayed = if applied_by_etcd { exact } else { with_log(archive, &inspected, draft.dir())? };
            match replayed {
                Some(file) => Ok((file, None)),
                None => copy_into(part(archive, entry)?, entry.size, draft.dir(), watch)
                    .map(|(file, digest)| (file, Some(digest))),
            }
        });
        let (file, written) = copied.map_err(|error| not_copied(&what, archive, &path, &error))?;
        let is_wal_applied = written.is_none();

        watch.line("reads every page of it");
        let read = file.try_clone().map_err(|error| unreadable(&path, error))?;
        let found =
            block_in_place(|| inspect(read, WantedDigests::Both)).map_err(|damage| unreadable(&path, damage))?;
        check_written(is_wal_applied || found.sha256 == written, &what, &path)?;
        if !is_wal_applied && found.content.hash != inspected.content.hash {
            return Err(refused("it changed while its database was copied".to_owned()));
        }

        let Unapplied { committed, uncertain } = inspected.unapplied;
        let (applied_entries, missing_entries, uncertain_entries) =
            if is_wal_applied { (committed + uncertain, 0, 0) } else { (0, committed, uncertain) };
        let from = backup.manifest.name.clone();
        let extracted = Extracted {
            from,
            applied_entries,
            applied_by_etcd,
            etcd_error,
            missing_entries,
            uncertain_entries,
            ..Extracted::default()
        };
        let made = Derived { name, file: &file, found, extracted, from: &backup };
        block_in_place(|| self.store_derived(made, draft, &what, watch))
    }

    /// `None`: there is nothing to apply.
    async fn apply_archived_wal(
        &self,
        archive: &Path,
        manifest: &Manifest,
        inspected: &Inspected,
        dir: &Path,
        watch: &dyn ProgressSink,
    ) -> io::Result<Option<File>> {
        if inspected.unapplied == Unapplied::default() {
            return Ok(None);
        }
        let data = DamagedReplica::from_file("", directory::open(archive)?)?;
        let database = data.database.as_ref().ok_or_else(|| io::Error::other("the archive has no database"))?;
        let wal = block_in_place(|| Entries::read(data.log.iter().collect()));

        let search = EtcdSearch { version: manifest.etcd_version(), hosts: None };
        self.apply_wal(&wal, Some(database), search, dir, watch).await.map(Some)
    }
}

/// A new database with the estimated effect of the entries that only the log has. `None`: there are none, or their results are not certain.
fn with_log(archive: &Path, inspected: &Inspected, dir: &Path) -> io::Result<Option<File>> {
    // An alarm may have made etcd refuse them.
    if inspected.unapplied == Unapplied::default() || !inspected.content.alarms.is_empty() {
        return Ok(None);
    }
    let made = salvage(&[DamagedReplica::from_file("", directory::open(archive)?)?], unnamed_file::create(dir)?)?;
    Ok(made.salvaged.is_complete().then_some(made.file))
}

/// The content of the archive, and its files.
fn read(archive: &Path, manifest: &Manifest) -> Result<(Inspected, Vec<ArchiveFile>), CallError> {
    let open = || directory::open(archive).map_err(|error| unreadable(archive, error));
    let wanted = match manifest.blake3 {
        Some(_) => WantedDigests::Blake3,
        None => WantedDigests::Both,
    };
    let inspected = inspect_archive(open()?, wanted).map_err(|damage| unreadable(archive, damage))?;
    let source = FileSource::new(open()?).map_err(|error| unreadable(archive, error))?;
    let entries = list_contiguous_files(&source).map_err(|damage| unreadable(archive, damage))?;
    Ok((inspected, entries))
}

/// The content of a file in the archive.
pub(super) fn part(archive: &Path, entry: &ArchiveFile) -> io::Result<Take<File>> {
    let mut source = directory::open(archive)?;
    source.seek(SeekFrom::Start(entry.offset))?;
    Ok(source.take(entry.size))
}

/// The database has nothing that a recovery could bring back.
fn only_v2(inspected: &Inspected) -> bool {
    inspected.v2_data && inspected.content.keys == 0
}

/// Why no snapshot can be made from an intact backup.
pub(super) fn describe_missing_v3_keys(manifest: &Manifest) -> String {
    if !manifest.v2_data {
        return "it is intact, but has no keys".to_owned();
    }
    let restore = etcdops("recover").args(["--from-backup", &manifest.name]);
    format!("it is intact, but has only v2 data. To restore it, run: {restore}")
}
