//! Reads and verifies the change files of a backup.

use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use super::encrypted::describe_missing_key;
use super::{BackupStore, backup_list, disk_error};
use crate::backup_list::StoredBackup;
use crate::backup_list::chain::{ChangeFile, ChangeFiles, DAMAGED_ENDING};
use crate::base::directory;
use crate::base::encryption::{DecryptionError, PrivateKeys, decrypt};
use crate::base::files::read_limited;
use crate::base::ownership::{self, Kind};
use crate::etcd_files::Damage;
use crate::etcd_files::changes::{Change, for_each_change};
use crate::etcd_files::keys::ChangeVisitor;
use crate::op::CallError;

/// The limit of a change file, before and after decompression. It is far above the largest response of a watch.
pub(super) const MAX_FILE_SIZE: u64 = 1 << 30;

/// The last revision that was stored up to some time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RevisionAtTime {
    pub revision: u64,
    /// `None` for the revision of the backup itself.
    pub written: Option<Timestamp>,
    /// The follower was disconnected when the next revision was written, which may have been before that time.
    pub is_next_late: bool,
}

pub(super) fn list_change_files(dir: &Path) -> ChangeFiles {
    ChangeFiles::from_names(directory::list_names(dir))
}

pub(super) fn directory_of(backup: &StoredBackup) -> &Path {
    Path::new(&backup.path).parent().unwrap_or(Path::new("."))
}

/// The stored bytes of a change file. `None`: the follower has merged and deleted it.
fn read_stored(dir: &Path, file: &ChangeFile) -> Result<Option<Vec<u8>>, CallError> {
    let path = dir.join(file.name());
    match read_limited(&path, MAX_FILE_SIZE) {
        Ok(stored) => Ok(Some(stored)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(disk_error("read the stored changes", &path, &error)),
    }
}

/// Like [`read_stored`]. A corrupt file counts as missing, and is renamed, so that every listing ends the chain there.
pub(super) fn read_intact(dir: &Path, file: &ChangeFile) -> Result<Option<Vec<u8>>, CallError> {
    let stored = read_stored(dir, file)?;
    if stored.as_ref().is_none_or(|stored| file.matches(stored)) {
        return Ok(stored);
    }

    let path = dir.join(file.name());
    let renamed = directory::Entry::at(&path)
        .and_then(|entry| entry.rename_to(&entry.sibling(&format!("{}{DAMAGED_ENDING}", file.name()))));
    renamed.map(|()| None).map_err(|error| disk_error("set aside a corrupt change file", &path, &error))
}

/// Deletes the files that are part of another one.
pub(super) fn delete_merged(dir: &Path, files: &ChangeFiles) -> io::Result<()> {
    if files.merged.is_empty() {
        return Ok(());
    }
    let owned = ownership::claim(dir, Kind::Backup)?;
    files.merged.iter().try_for_each(|file| owned.delete_below(&[], &file.name()))
}

impl BackupStore {
    /// Compares each change file with its digest, which needs no private key. Returns the backup with the chain that
    /// remains.
    pub fn verify_chain(&self, name: &str) -> Result<StoredBackup, CallError> {
        let what = format!("verify the changes of backup {name}");
        let backup = self.kept(name, &what)?;
        if backup.chain.is_none() {
            return Ok(backup);
        }

        let dir = directory_of(&backup);
        let files = list_change_files(dir);
        for file in files.needed.iter().chain(&files.merged) {
            read_intact(dir, file)?;
        }
        self.kept(name, &what)
    }

    /// Verifies the chain that a recovery would use by default. An error appears again when the chain is read.
    pub fn verify_latest_chain(&self) {
        if let Some(backup) = backup_list::list(&self.dir).unwrap_or_default().with_latest_chain() {
            let _ = self.verify_chain(&backup.manifest.name);
        }
    }

    /// Visits exactly these revisions of the chain, and all leases in their files.
    pub(super) fn read_changes(
        &self,
        backup: &StoredBackup,
        revisions: RangeInclusive<u64>,
        visit: ChangeVisitor<'_>,
    ) -> Result<(), Damage> {
        let (mut next, end) = revisions.into_inner();
        let mut reader = ChainReader::new(self, backup);

        while next <= end {
            let (file, content) = reader.read_file_with(next)?;
            let in_file = |damage: Damage| damage.in_file(&file.name());

            // An error of the visitor is not a fault of this file.
            let mut visited = Ok(());
            let decoded = for_each_change(content, |change| {
                let is_next = change.revision == next && next <= end;
                if visited.is_ok() && (is_next || change.events.is_empty()) {
                    next += u64::from(is_next);
                    visited = visit(&change);
                }
                Ok(())
            });
            visited?;
            decoded.map_err(in_file)?;

            if next <= end.min(file.last) {
                return Err(in_file(Damage::file(format!("it lacks revision {next}"))));
            }
        }
        Ok(())
    }

    /// Reads at most one file.
    pub fn find_revision_at(&self, backup: &StoredBackup, time: Timestamp) -> Result<RevisionAtTime, Damage> {
        let revision = backup.manifest.content.store_revision();
        let mut found = RevisionAtTime { revision, written: None, is_next_late: false };

        for file in list_change_files(directory_of(backup)).after(revision) {
            if file.last_write <= time {
                found = RevisionAtTime { revision: file.last, written: Some(file.last_write), is_next_late: false };
                continue;
            }

            let mut has_passed = false;
            self.read_changes(backup, found.revision + 1..=file.last, &mut |change| {
                if has_passed || change.events.is_empty() {
                    return Ok(());
                }
                has_passed = change.time() > time;
                if has_passed {
                    found.is_next_late = change.is_late;
                } else {
                    found.revision = change.revision;
                    found.written = Some(change.time());
                }
                Ok(())
            })?;
            break;
        }
        Ok(found)
    }

    /// The times at which these revisions were written, for those whose time the chain has.
    pub fn find_times(&self, backup: &StoredBackup, revisions: &[u64]) -> Result<Vec<(u64, Timestamp)>, Damage> {
        let mut wanted: Vec<u64> = revisions.iter().copied().filter(|at| backup.needs_chain_for(*at)).collect();
        wanted.sort_unstable();
        let (Some(first), Some(last)) = (wanted.first(), wanted.last()) else { return Ok(Vec::new()) };

        let mut times = Vec::new();
        self.read_changes(backup, *first..=*last, &mut |change: &Change| {
            if !change.is_late && wanted.binary_search(&change.revision).is_ok() {
                times.push((change.revision, change.time()));
            }
            Ok(())
        })?;
        Ok(times)
    }
}

/// Opens the files of one chain, also while the follower merges them.
struct ChainReader<'a> {
    backup: &'a StoredBackup,
    files: ChangeFiles,
    keys: Result<Arc<PrivateKeys>, String>,
}

impl<'a> ChainReader<'a> {
    fn new(store: &BackupStore, backup: &'a StoredBackup) -> Self {
        Self { backup, files: list_change_files(directory_of(backup)), keys: store.private_keys() }
    }

    fn read_file_with(&mut self, revision: u64) -> Result<(ChangeFile, Vec<u8>), Damage> {
        let dir = directory_of(self.backup);
        for _ in 0..2 {
            if let Some(file) = self.files.after(revision - 1).first()
                && let Some(stored) = read_stored(dir, file).map_err(|error| Damage::file(error.message))?
            {
                let content =
                    self.unpack(file, &stored).map_err(|reason| Damage::file(reason).in_file(&file.name()))?;
                return Ok((file.clone(), content));
            }
            self.files = list_change_files(dir);
        }
        Err(Damage::file(format!("the change file with revision {revision} is missing")))
    }

    fn unpack(&self, file: &ChangeFile, stored: &[u8]) -> Result<Vec<u8>, String> {
        if !file.matches(stored) {
            return Err("it is corrupt".to_owned());
        }

        let mut compressed: Box<dyn Read + '_> = Box::new(stored);
        if file.is_encrypted {
            let to = self.backup.manifest.encrypted.as_ref().map_or_default(|encrypted| encrypted.to.as_slice());
            let keys = self.keys.as_ref().map_err(|reason| describe_missing_key(reason, to))?;
            compressed = decrypt(stored, keys).map_err(|error| match error {
                DecryptionError::Damaged(_) => error.to_string(),
                _ => describe_missing_key(&error.to_string(), to),
            })?;
        }

        let mut content = Vec::new();
        let decoder = zstd::Decoder::new(compressed).map_err(|error| error.to_string())?;
        decoder.take(MAX_FILE_SIZE).read_to_end(&mut content).map_err(|error| error.to_string())?;
        Ok(content)
    }
}
