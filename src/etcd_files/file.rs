//! Inspects a backup file: its form, its digests and its content.

use std::fs::File;

use super::archive;
use super::bolt::Database;
use super::content;
use super::damage::Damage;
use super::data_dir::V2_DIR;
use super::data_dir::{self, DATABASE};
use super::digests::{self, FileSha256, WantedDigests};
use super::manifest::{BackupContent, ForcedIds, Form};
use super::source::{FileSource, ReadAt, SourcePart};
use super::v2_export::V2Export;
use super::wal::Unapplied;
use crate::cluster::member::Id;

/// The version of this module's checks and results. Raise it when they change: files that an earlier version checked are then read again.
pub const READER_VERSION: u32 = 2;

/// Bytes of the digest at the end of a snapshot.
pub const TRAILER: u64 = 32;

/// The findings in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inspected {
    pub form: Form,
    /// Bytes of the file.
    pub size: u64,
    /// Of the whole file, hex; `None`: not requested.
    pub sha256: Option<String>,
    /// Of the whole file, hex.
    pub blake3: String,
    pub content: BackupContent,
    /// Member and cluster, from a log next to the database.
    pub identity: Option<(Id, Id)>,
    /// It has keys of the v2 API.
    pub v2_data: bool,
    /// The result of a start with `force-new-cluster` from its `etcdctl backup`.
    pub forced: Option<ForcedIds>,
    /// Requests in a log next to the database that the database has not applied.
    pub unapplied: Unapplied,
}

impl Inspected {
    /// A file whose content is not known.
    pub fn unread(form: Form, size: u64, blake3: String) -> Self {
        let content = BackupContent::default();
        let unapplied = Unapplied::default();
        Self { form, size, sha256: None, blake3, content, identity: None, v2_data: false, forced: None, unapplied }
    }
}

/// The form of a file by its size. A database consists of whole pages; a snapshot has 32 more bytes.
pub fn infer_form_from_size(size: u64) -> Result<Form, Damage> {
    match size % 512 {
        _ if size == 0 => Err(Damage::file("the file is empty")),
        0 => Ok(Form::Database),
        TRAILER => Ok(Form::Snapshot),
        _ => {
            Err(Damage::file(format!("it is cut off: {size} bytes are neither a whole snapshot nor a whole database")))
        }
    }
}

/// Inspects a file of any form before it enters the backup store, with both digests.
pub fn inspect_any(file: File) -> Result<Inspected, Damage> {
    let source = FileSource::new(file.try_clone()?)?;
    if archive::is_archive(&source) {
        archive::check_safe(&source)?;
        return inspect_archive(file, WantedDigests::Both);
    }
    inspect(file, WantedDigests::Both)
}

/// Reads and checks a whole snapshot or database: the digests on other threads, the pages on this one. Files are never written to.
pub fn inspect(file: File, wanted: WantedDigests) -> Result<Inspected, Damage> {
    let file_to_hash = file.try_clone()?;
    let source = FileSource::new(file)?;
    let size = source.size();
    let form = infer_form_from_size(size)?;

    let body = if form == Form::Snapshot { size - TRAILER } else { size };
    let read = || read_database_content(&SourcePart::of(&source, 0, body));
    let (digests, content) = digests::hash_while(&file_to_hash, body, size, wanted, read)?;

    // Damage of the content is reported first, because it names the page.
    let mut content = content?;
    if form == Form::Snapshot {
        content.v2_keys = V2Export::read(&SourcePart::of(&source, 0, body))?.map(|export| export.summarize());
    }
    let trailer_is_wrong = |sha: &FileSha256| form == Form::Snapshot && !sha.is_trailer_valid;
    if digests.sha256.as_ref().is_some_and(trailer_is_wrong) {
        // Pages have no checksums: a changed value looks like any other.
        return Err(Damage::file("the digest at its end does not match: bytes were changed, perhaps within values"));
    }

    Ok(Inspected {
        form,
        size,
        sha256: digests.sha256.map(|sha| sha.hex),
        blake3: digests.blake3,
        content,
        identity: None,
        v2_data: false,
        forced: None,
        unapplied: Unapplied::default(),
    })
}

/// Returns the digest in hex.
pub fn compute_blake3(file: &File) -> Result<String, Damage> {
    let size = file.metadata()?.len();
    let (digests, ()) = digests::hash_while(file, size, size, WantedDigests::Blake3, || ())?;
    Ok(digests.blake3)
}

/// Reads and checks the data directories in an archive.
pub fn inspect_archive(file: File, wanted: WantedDigests) -> Result<Inspected, Damage> {
    let file_to_hash = file.try_clone()?;
    let source = FileSource::new(file)?;
    let size = source.size();
    let (digests, found) = digests::hash_while(&file_to_hash, size, size, wanted, || read_data_dirs(&source))?;
    Ok(Inspected { sha256: digests.sha256.map(|sha| sha.hex), blake3: digests.blake3, ..found? })
}

/// Reads a data directory, the output of `etcdctl backup` under `v2/`, or both. The digests are not computed here.
fn read_data_dirs(source: &FileSource) -> Result<Inspected, Damage> {
    let entries = archive::list_contiguous_files(source)?;
    let read = |dir: &str, prefix: &str| {
        let exists = entries.iter().any(|entry| entry.path.starts_with(dir));
        exists.then(|| data_dir::read_archived_data_dir(source, &entries, prefix)).transpose()
    };
    let own = read("member/", "")?;
    let v2 = read(V2_DIR, V2_DIR)?;

    let main = match (&own, &v2) {
        (Some(own), _) if own.content.is_some() || v2.is_some() => own.clone(),
        (None, Some(v2)) => v2.clone(),
        _ => return Err(Damage::file(format!("the archive has no {DATABASE}"))),
    };

    let mut content = main.content.unwrap_or_default();
    content.term = content.term.or(main.log_end.map(|last| last.term));
    content.log_end = own.as_ref().and_then(|found| found.log_end);
    let forced = v2.as_ref().and_then(|found| Some(ForcedIds { member_id: found.member?, cluster_id: found.cluster? }));
    Ok(Inspected {
        form: if v2.is_some() { Form::V2Backup } else { Form::DataDir },
        size: source.size(),
        sha256: None,
        blake3: String::new(),
        content,
        unapplied: main.unapplied,
        // `etcdctl backup` invents new IDs.
        identity: own.and_then(|found| found.member.zip(found.cluster)),
        v2_data: main.v2_data || v2.is_some_and(|found| found.v2_data),
        forced,
    })
}

pub fn read_database_content<S: ReadAt + ?Sized>(source: &S) -> Result<BackupContent, Damage> {
    content::read_content(&Database::open(source)?, content::REQUIRED_BUCKETS)
}
