//! Opens the database of a backup of any form.

use std::fs::File;
use std::path::Path;

use crate::etcd_files::archive::{entries, is_archive};
use crate::etcd_files::damage::Damage;
use crate::etcd_files::data_dir::DATABASE;
use crate::etcd_files::source::{FileSource, ReadAt, SourcePart};

/// The part of a file that is a database.
pub type DatabasePart = SourcePart<FileSource>;

impl DatabasePart {
    /// Opens a backup. If it is an archive, the database in it is used.
    pub fn open(path: &Path) -> Result<Self, Damage> {
        let missing = || Damage::file("it has no database: it holds data of the v2 API alone");
        Self::within(path, "")?.ok_or_else(missing)
    }

    /// Like `open`, for the data directory in a folder of an archive. `None`: it has no database.
    pub fn within(path: &Path, folder: &str) -> Result<Option<Self>, Damage> {
        let file = FileSource::new(File::open(path)?)?;
        if !is_archive(&file) {
            let size = file.size();
            return Ok(Some(Self::of(file, 0, size)));
        }
        let mut entries = entries(&file)?.into_iter();
        let database = entries.find(|entry| entry.path.strip_prefix(folder) == Some(DATABASE));
        Ok(database.map(|entry| Self::of(file, entry.offset, entry.size)))
    }
}
