//! Opens the database of a backup of any form, at its last revision or an earlier one.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::read_revision_range;
use crate::base::directory;
use crate::etcd_files::archive::{is_archive, list_contiguous_files};
use crate::etcd_files::bolt::{Database, Edit, Patch};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::data_dir::find_database;
use crate::etcd_files::key_value::Revision;
use crate::etcd_files::source::{FileSource, ReadAt, SourcePart};

/// The part of a file that is a database.
#[derive(Debug)]
pub struct DatabasePart {
    part: SourcePart<FileSource>,
    /// Hides the entries after a revision. It is never written to the file.
    patch: Option<Patch>,
}

impl ReadAt for DatabasePart {
    fn size(&self) -> u64 {
        self.patch.as_ref().map_or(self.part.size(), Patch::patched_size)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match &self.patch {
            Some(patch) => patch.read_patched(&self.part, offset, buffer),
            None => self.part.read_at(offset, buffer),
        }
    }
}

impl DatabasePart {
    fn new(file: FileSource, offset: u64, size: u64) -> Self {
        Self { part: SourcePart::of(file, offset, size), patch: None }
    }

    /// The database with its keys as of this revision, for every reader. Only one path of the tree is read. Leases, users and roles have no
    /// history, and stay as they are.
    pub fn as_of(self, revision: Option<u64>) -> Result<Self, Damage> {
        let Some(revision) = revision else { return Ok(self) };
        let available = read_revision_range(&self.part)?;
        if !available.contains(&revision) {
            let (oldest, newest) = available.into_inner();
            return Err(Damage::file(format!("it has the revisions {oldest} to {newest}, but not {revision}")));
        }
        let end = Edit::Truncate(Revision::first_of(revision.saturating_add(1)).encode());
        let patch = Database::open(&self.part)?.patch_buckets(&BTreeMap::from([(&b"key"[..], end)]))?;
        Ok(Self { patch: Some(patch), ..self })
    }

    /// Opens a backup. If it is an archive, the database in it is used.
    pub fn open(path: &Path) -> Result<Self, Damage> {
        let file = FileSource::new(directory::open(path)?)?;
        if !is_archive(&file) {
            let size = file.size();
            return Ok(Self::new(file, 0, size));
        }

        let entries = list_contiguous_files(&file)?;
        let database = find_database(&entries).ok_or_else(|| Damage::file("the archive has no database"))?;
        Ok(Self::new(file, database.offset, database.size))
    }
}
