//! Finds the backups among the files of a directory or archive. No layout of a tool is assumed: the content decides.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::ARCHIVE;
use super::container::{Container, ListedFile, Tree, is_ignored};
use super::pack::find_member_dir;
use super::unpack::DEEPEST;
use crate::base::sort::StableSort;
use crate::etcd_files::bolt::Database;
use crate::etcd_files::manifest::attachments::HOST_FILES_FILE;
use crate::etcd_files::origin::{
    KOPS_METADATA, RecordedDate, is_kops_snapshot, parse_delta_revision, parse_full_revision,
};
use crate::etcd_files::packing::{Packing, UnsupportedFormat};

/// The levels of subdirectories that are searched. A copy of the state store of kOps needs five.
const SEARCH_DEPTH: usize = 6;
/// Enough for both meta pages of a database.
const HEAD_BYTES: u64 = 16 << 10;
/// A compressed archive that shows no backup within this many bytes is not ruled out.
const MAX_SCANNED_BYTES: u64 = 256 << 20;
const MAX_METADATA_BYTES: u64 = 1 << 20;

/// Something in a container that may be a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Candidate {
    /// Relative to the container. For a data directory, this is the directory with `snap` and `wal`.
    pub(super) path: String,
    /// Its position in the container's list. `None`: it is a data directory.
    pub(super) file: Option<usize>,
}

impl Candidate {
    fn data_dir(path: &str) -> Self {
        Self { path: path.trim_end_matches('/').to_owned(), file: None }
    }

    /// The text before `snap/` and `wal/` in the paths of a data directory.
    pub(super) fn prefix(&self) -> String {
        if self.path.is_empty() { String::new() } else { format!("{}/", self.path) }
    }

    pub(super) fn name(&self) -> &str {
        if self.path.is_empty() { "." } else { &self.path }
    }
}

/// What a tool has recorded next to a snapshot.
#[derive(Clone, Debug, Default)]
pub(super) struct Metadata {
    pub(super) date: Option<RecordedDate>,
    pub(super) delta_revision: Option<u64>,
}

/// The backups in a directory, the latest date first. Each path can be named in place of the directory.
pub fn list_backups_in(dir: &Path) -> Vec<PathBuf> {
    let candidates = search_directory(dir).map_or_default(|(_, candidates)| candidates);
    candidates.iter().map(|candidate| dir.join(&candidate.path)).collect()
}

pub(super) fn search_directory(dir: &Path) -> io::Result<(Tree, Vec<Candidate>)> {
    let Some(member) = find_member_dir(dir) else {
        let mut tree = Tree::read(dir, SEARCH_DEPTH)?;
        let candidates = list_candidates(&mut tree);
        return Ok((tree, candidates));
    };

    // The other subdirectories of a data directory have old or restored data, which the operator has not named.
    if member == dir {
        return Ok((Tree::default(), vec![Candidate::data_dir("")]));
    }
    let mut tree = Tree::read(dir, 0).unwrap_or_default();
    let mut candidates = vec![Candidate::data_dir("member")];
    candidates.extend(list_candidates(&mut tree));
    Ok((tree, candidates))
}

/// The data directories, followed by the files from the latest date back.
pub(super) fn list_candidates(container: &mut dyn Container) -> Vec<Candidate> {
    let files = container.list();
    let data_dirs = list_member_dirs(&files);

    let mut found = Vec::new();
    for (number, file) in files.iter().enumerate() {
        let nearest_dir = data_dirs.range(..=file.path.clone()).next_back();
        let is_in_data_dir = nearest_dir.is_some_and(|dir| file.path.starts_with(dir));
        // Any other encrypted file may be a backup.
        let is_attachment = split_path(&file.path).1 == HOST_FILES_FILE;
        if is_in_data_dir || is_attachment {
            continue;
        }
        if is_visible(file) && (has_database_name(&file.path) || has_backup(container, number)) {
            found.push(Candidate { path: file.path.clone(), file: Some(number) });
        }
    }

    found.stable_sort_by_key(|file| Reverse((RecordedDate::from_path(&file.path).map(|date| date.at), file.file)));
    data_dirs.iter().map(|dir| Candidate::data_dir(dir)).chain(found).collect()
}

pub(super) fn is_visible(file: &ListedFile) -> bool {
    file.size > 0 && !file.path.split('/').any(is_ignored)
}

/// The path before the `member/` of a data directory.
pub(super) fn root_of(name: &str) -> Option<&str> {
    ["member/snap/", "member/wal/"].iter().find_map(|inner| {
        let place = name.find(inner)?;
        let root = &name[..place];
        (root.is_empty() || root.ends_with('/')).then_some(root)
    })
}

/// The paths of the `member` directories. Under another name, or at the top level, one needs a database and a WAL.
fn list_member_dirs(files: &[ListedFile]) -> BTreeSet<String> {
    let names = || files.iter().map(|file| file.path.as_str());
    let member_dirs: BTreeSet<String> = names().filter_map(root_of).map(|root| format!("{root}member/")).collect();
    if !member_dirs.is_empty() {
        return member_dirs;
    }

    let with_wal: BTreeSet<&str> = names().filter_map(|name| Some(name.rsplit_once("wal/")?.0)).collect();
    let with_database = names().filter_map(|name| name.strip_suffix("snap/db"));
    with_database.filter(|dir| with_wal.contains(dir)).map(str::to_owned).collect()
}

/// Such a file counts even if its beginning is destroyed.
fn has_database_name(name: &str) -> bool {
    let path = Path::new(name);
    path.extension().is_some_and(|ending| ending == "db") || path.ends_with("db") || path.ends_with(ARCHIVE)
}

/// A file that cannot be read is not ruled out.
fn has_backup(container: &mut dyn Container, number: usize) -> bool {
    let mut found = true;
    let _unreadable = container.open(number, &mut |_, content| {
        found = scan(content, DEEPEST).unwrap_or(true);
        Ok(())
    });
    found
}

/// Whether the content is a database, or may contain one. It reads no more than it needs, and stores nothing.
fn scan(content: &mut dyn Read, depth: usize) -> io::Result<bool> {
    let mut head = Vec::new();
    content.take(HEAD_BYTES).read_to_end(&mut head)?;
    let head = head.as_slice();

    let Some(packing) = Packing::of(head) else {
        return Ok(Database::has_valid_meta(head)
            || UnsupportedFormat::of(head).is_some_and(UnsupportedFormat::may_contain_backup));
    };
    let Some(depth) = depth.checked_sub(1) else { return Ok(true) };

    let mut whole = head.chain(content);
    match packing {
        Packing::Gzip => scan(&mut flate2::read::MultiGzDecoder::new(whole), depth),
        Packing::Zlib => scan(&mut flate2::read::ZlibDecoder::new(whole), depth),
        Packing::Zstd => scan(&mut zstd::Decoder::new(whole)?, depth),
        Packing::Tar => scan_tar(&mut whole, depth),
        Packing::Zip | Packing::Age => Ok(true),
    }
}

fn scan_tar(content: &mut dyn Read, depth: usize) -> io::Result<bool> {
    let mut archive = tar::Archive::new(content.take(MAX_SCANNED_BYTES));
    for entry in archive.entries()? {
        let mut entry = entry?;
        let is_in_data_dir = root_of(&String::from_utf8_lossy(&entry.path_bytes())).is_some();
        if is_in_data_dir || scan(&mut entry, depth)? {
            return Ok(true);
        }
    }
    Ok(archive.into_inner().limit() == 0)
}

impl Metadata {
    /// For the file with this path in the container.
    pub(super) fn read(container: &mut dyn Container, path: &str) -> Self {
        let (dir, name) = split_path(path);
        let files = container.list();
        let neighbors = files.iter().enumerate().filter(|(_, file)| split_path(&file.path).0 == dir);

        let mut metadata = Self { date: RecordedDate::from_path(path), delta_revision: None };
        for (number, file) in neighbors {
            let (_, neighbor) = split_path(&file.path);
            if is_kops_snapshot(name) && neighbor == KOPS_METADATA {
                metadata.date = read_kops_date(container, number).or(metadata.date);
            }
            if let Some((own, delta)) = parse_full_revision(name).zip(parse_delta_revision(neighbor))
                && delta > own
            {
                metadata.delta_revision = metadata.delta_revision.max(Some(delta));
            }
        }
        metadata
    }

    /// For a file of this machine.
    pub(super) fn read_next_to(file: &Path) -> Self {
        let file = std::path::absolute(file).unwrap_or_else(|_| file.to_owned());
        let path = file.display().to_string();
        let (dir, name) = split_path(&path);

        let has_neighbors = is_kops_snapshot(name) || parse_full_revision(name).is_some();
        let neighbors = if has_neighbors { Tree::read(Path::new(dir), 0).ok() } else { None };
        let found = neighbors.map_or_default(|mut tree| Self::read(&mut tree, name));
        found.or(Self { date: RecordedDate::from_path(&path), delta_revision: None })
    }

    /// Fills the gaps with what is recorded about the file around this one.
    pub(super) fn or(self, outer: Self) -> Self {
        Self { date: self.date.or(outer.date), delta_revision: self.delta_revision.or(outer.delta_revision) }
    }
}

fn split_path(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

fn read_kops_date(container: &mut dyn Container, number: usize) -> Option<RecordedDate> {
    let mut text = Vec::new();
    let read = container.open(number, &mut |_, content| {
        content.take(MAX_METADATA_BYTES).read_to_end(&mut text).map(drop).map_err(|error| error.to_string())
    });
    read.ok().and_then(|()| RecordedDate::from_kops_metadata(&text))
}
