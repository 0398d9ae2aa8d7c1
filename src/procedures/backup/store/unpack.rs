//! Unpacks backups from gzip, zstd, zip and tar, also nested. The content is written to files without a name, which disappear with this
//! process, however it ends.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use zip::ZipArchive;

use super::encrypted::HOW;
use super::pack::Packer;
use super::{ARCHIVE, CHUNK_SIZE, unnamed_file};
use crate::base::encryption::{DecryptionError, PrivateKeys, decrypt};
use crate::base::size::format_bytes;
use crate::etcd_files::archive;
use crate::etcd_files::bolt::Database;
use crate::etcd_files::packing::Packing;
use crate::etcd_files::source::FileSource;
use crate::op::ProgressSink;

/// The deepest nesting that is unpacked.
const DEEPEST: usize = 5;
/// The limit for unpacked data, in bytes: more than any database of etcd. A few kilobytes can unpack to more.
const LARGEST: u64 = 128 << 30;
/// The space on the disk that is left free, in bytes.
const SPARE: u64 = 256 << 20;
/// The most bytes after the last page of a database. bbolt preallocates up to 16 MiB.
const UNUSED_TAIL: u64 = 256 << 20;
/// The number of file names in the message that asks for a choice.
const SHOWN: usize = 5;

/// A file after unpacking.
pub(super) struct Unpacked {
    pub(super) file: File,
    /// When the packed file was last changed, if its archive records that.
    pub(super) modified: Option<Timestamp>,
    pub(super) was_encrypted: bool,
}

impl Unpacked {
    fn of(file: File, modified: Option<Timestamp>) -> Self {
        Self { file, modified, was_encrypted: false }
    }
}

/// Where to unpack, and how much.
pub(super) struct Unpacker<'a> {
    /// Unpacked files are on the disk of this directory.
    dir: &'a Path,
    max_size: u64,
    /// For encrypted files; an error says why there are none.
    keys: Result<Arc<PrivateKeys>, String>,
    watch: &'a dyn ProgressSink,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(
        dir: &'a Path,
        free: u64,
        keys: Result<Arc<PrivateKeys>, String>,
        watch: &'a dyn ProgressSink,
    ) -> Self {
        let max_size = free.saturating_sub(SPARE).min(LARGEST);
        Self { dir, max_size, keys, watch }
    }

    /// Unpacks the file as often as necessary. `None`: it is not packed, or is an archive that the backup store keeps
    /// unchanged.
    pub(super) fn unpacked(&self, file: &File) -> Result<Option<Unpacked>, String> {
        let mut found: Option<Unpacked> = None;
        for _ in 0..DEEPEST {
            let current = found.as_ref().map_or(file, |found| &found.file);
            let source = current.try_clone().and_then(FileSource::new).map_err(|error| error.to_string())?;
            let Some(packing) = Packing::of(&source) else {
                return Ok(found);
            };
            let next = self.opened(packing, current).map_err(|reason| format!("{}: {reason}", packing.name()))?;
            let Some(next) = next else { return Ok(found) };
            let (modified, before) = found.map_or((None, false), |found| (found.modified, found.was_encrypted));
            found = Some(Unpacked {
                modified: next.modified.or(modified),
                was_encrypted: before || packing == Packing::Age,
                ..next
            });
        }
        Err(format!("it is packed more than {DEEPEST} times over: unpack it first"))
    }

    fn opened(&self, packing: Packing, file: &File) -> Result<Option<Unpacked>, String> {
        let mut packed = file.try_clone().map_err(|error| error.to_string())?;
        packed.seek(SeekFrom::Start(0)).map_err(|error| error.to_string())?;
        let packed = BufReader::with_capacity(CHUNK_SIZE, packed);

        match packing {
            Packing::Gzip => {
                let mut decoder = flate2::bufread::MultiGzDecoder::new(packed);
                let modified = decoder.header().and_then(|header| timestamp(u64::from(header.mtime())));
                self.write_out(&mut decoder, modified).map(Some)
            }
            Packing::Age => {
                let keys = self.keys.as_ref().map_err(|reason| format!("{reason}; {HOW}"))?;
                let mut plain = decrypt(packed, keys).map_err(|reason| match reason {
                    DecryptionError::NoKey => format!("{reason}; {HOW}"),
                    DecryptionError::ByPassphrase => format!("{reason}: age -d FILE >NAME.db opens it"),
                    reason => reason.to_string(),
                })?;
                self.write_out(&mut plain, None).map(Some)
            }
            Packing::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(packed).map_err(|error| error.to_string())?;
                self.write_out(&mut decoder, None).map(Some)
            }
            Packing::Zip => {
                let mut archive = ZipArchive::new(packed).map_err(|error| zip_error(&error))?;
                self.unpack_one(&mut archive).map(Some)
            }
            Packing::Tar => {
                let source = FileSource::new(file.try_clone().map_err(|error| error.to_string())?);
                let source = source.map_err(|error| error.to_string())?;
                let entries = archive::files(&source).map_err(|damage| damage.to_string())?;
                if is_ours(&entries) {
                    return Ok(None);
                }
                self.unpack_one(&mut Tar { file, entries }).map(Some)
            }
        }
    }

    /// Unpacks the one backup in an archive of several files: a file, or a data directory, which is packed again in the
    /// backup store's format.
    fn unpack_one(&self, archive: &mut dyn Archive) -> Result<Unpacked, String> {
        let names = archive.names();
        match choose(&names)? {
            BackupInArchive::File(number) => {
                let mut found = None;
                archive.open(number, &mut |modified, content| {
                    found = Some(self.write_out(content, modified)?);
                    Ok(())
                })?;
                found.ok_or_else(|| "it holds no file".to_owned())
            }
            BackupInArchive::DataDir(prefix) => self.repack_data_dir(archive, &names, &prefix),
        }
    }

    /// Packs the `snap` and `wal` directories below `prefix` in the backup store's format.
    fn repack_data_dir(
        &self,
        archive: &mut dyn Archive,
        names: &[(String, u64)],
        prefix: &str,
    ) -> Result<Unpacked, String> {
        let mut wanted = Vec::new();
        let mut total: u64 = 0;
        for (number, (name, size)) in names.iter().enumerate() {
            let Some(name) = name.strip_prefix(prefix) else { continue };
            // A zip archive also lists its directories.
            let is_data = (name.starts_with("snap/") || name.starts_with("wal/")) && !name.ends_with('/');
            if is_data {
                wanted.push((number, format!("member/{name}")));
                total = total.saturating_add(*size);
            }
        }
        if total > self.max_size {
            return Err(self.too_large());
        }

        let mut packer = Packer::begin(self.fresh()?, "", 0).map_err(|error| error.to_string())?;
        let mut newest = None;
        for (number, name) in wanted {
            let size = names[number].1;
            archive.open(number, &mut |modified, content| {
                newest = newest.max(modified);
                let seconds = modified.map_or(0, |at| u64::try_from(at.as_second()).unwrap_or_default());
                packer.file(&name, size, seconds, content, &mut |_| {}).map_err(|error| format!("{name}: {error}"))
            })?;
        }

        let file = packer.finish().map_err(|error| error.to_string())?;
        Ok(Unpacked::of(file, newest))
    }

    fn too_large(&self) -> String {
        let max_size = format_bytes(self.max_size);
        let dir = self.dir.display();
        format!(
            "it unpacks to more than {max_size}: not enough disk space in {dir}, because {} must stay free",
            format_bytes(SPARE)
        )
    }

    fn fresh(&self) -> Result<File, String> {
        unnamed_file::create(self.dir).map_err(|error| format!("{}: {error}", self.dir.display()))
    }

    /// Writes the content to a new file, up to the limit.
    fn write_out(&self, content: &mut dyn Read, modified: Option<Timestamp>) -> Result<Unpacked, String> {
        let mut writer = BufWriter::with_capacity(CHUNK_SIZE, self.fresh()?);
        let mut buffer = vec![0; CHUNK_SIZE];
        let mut done = 0;
        let mut head = Vec::new();
        let mut useful = u64::MAX;

        while done <= useful {
            let count = content.read(&mut buffer).map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => format!("it is cut off: what it holds breaks off after {done} bytes"),
                _ => format!("it is damaged: what it holds cannot be read after {done} bytes ({error})"),
            })?;
            if count == 0 {
                break;
            }

            done += count as u64;
            if done > self.max_size {
                return Err(self.too_large());
            }
            writer.write_all(&buffer[..count]).map_err(|error| error.to_string())?;
            self.watch.bytes(done, None);

            if head.len() < CHUNK_SIZE {
                head.extend_from_slice(&buffer[..count]);
                if head.len() >= CHUNK_SIZE {
                    useful = useful_size(&head);
                }
            }
        }

        if done > useful && useful > 0 {
            return Err(format!(
                "it unpacks to more than {}, far more than the database at its start",
                format_bytes(useful)
            ));
        }
        let file = writer.into_inner().map_err(|error| error.to_string())?;
        Ok(Unpacked::of(file, modified))
    }
}

/// The most bytes to unpack of a file with this beginning. Of a file that is no backup, the beginning is enough to say so.
fn useful_size(head: &[u8]) -> u64 {
    match Database::declared_size(head) {
        Some(size) => size.saturating_add(UNUSED_TAIL),
        None if Packing::of(head).is_some() => u64::MAX,
        None => 0,
    }
}

/// `a, b, c, d, e, …`
fn first_names<'n>(mut names: impl Iterator<Item = &'n str>) -> String {
    let mut shown: Vec<&str> = names.by_ref().take(SHOWN).collect();
    shown.extend(names.next().map(|_| "…"));
    shown.join(", ")
}

fn timestamp(seconds: u64) -> Option<Timestamp> {
    let seconds = i64::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Timestamp::from_second(seconds).ok()
}

/// Receives a file of an archive and the time of its last change.
type FileTaker<'t> = &'t mut dyn FnMut(Option<Timestamp>, &mut dyn Read) -> Result<(), String>;

/// An archive of several files.
trait Archive {
    /// Names without a leading `./`, and sizes.
    fn names(&self) -> Vec<(String, u64)>;

    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String>;
}

struct Tar<'f> {
    file: &'f File,
    entries: Vec<archive::ArchiveFile>,
}

impl Archive for Tar<'_> {
    fn names(&self) -> Vec<(String, u64)> {
        let named = |entry: &archive::ArchiveFile| (entry.path.trim_start_matches('/').to_owned(), entry.size);
        self.entries.iter().map(named).collect()
    }

    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String> {
        let wanted = &self.entries[number];
        let text = |error: io::Error| error.to_string();
        let mut file = self.file.try_clone().map_err(text)?;
        file.seek(SeekFrom::Start(0)).map_err(text)?;
        let mut archive = tar::Archive::new(file);
        // Unlike reading at the offset, this reader fills the holes of sparse files.
        for entry in archive.entries_with_seek().map_err(text)? {
            let mut entry = entry.map_err(text)?;
            if entry.raw_file_position() == wanted.offset {
                return take(timestamp(wanted.modified), &mut entry);
            }
        }
        Err(format!("{} is gone", wanted.path))
    }
}

impl Archive for ZipArchive<BufReader<File>> {
    fn names(&self) -> Vec<(String, u64)> {
        let named = |number| {
            let name = self.name_for_index(number)?.ok()?.into_owned();
            let size = self.by_index_data(number).ok()?.size();
            Some((name, size))
        };
        // A file whose name cannot be read keeps its index, and is never chosen.
        (0..self.len()).map(|number| named(number).unwrap_or_default()).collect()
    }

    /// zip records times without a time zone: the time of the archive itself is more reliable.
    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String> {
        let mut file = self.by_index(number).map_err(|error| zip_error(&error))?;
        take(None, &mut file)
    }
}

fn zip_error(error: &zip::result::ZipError) -> String {
    use zip::result::ZipError;
    match error {
        ZipError::UnsupportedArchive(reason) if *reason == ZipError::PASSWORD_REQUIRED => {
            "it has a password: unpack it with `unzip`, then take what comes out".to_owned()
        }
        ZipError::InvalidArchive(reason) => format!("it is cut off or damaged ({reason})"),
        error => error.to_string(),
    }
}

/// The part of an archive that is the backup.
#[derive(Debug, PartialEq, Eq)]
enum BackupInArchive {
    File(usize),
    /// The text before `snap/` and `wal/` in its names.
    DataDir(String),
}

/// Whether the archive is a cold copy by etcdops, or has the same layout.
fn is_ours(entries: &[archive::ArchiveFile]) -> bool {
    if entries.iter().any(|entry| entry.sparse) {
        return false;
    }
    let mut names = entries.iter().map(|entry| entry.path.as_str());
    names.any(|name| ["", "v2/"].contains(&root_of(name).unwrap_or("-")))
}

/// The path before the `member/` of a data directory.
fn root_of(name: &str) -> Option<&str> {
    ["member/snap/", "member/wal/"].iter().find_map(|inner| {
        let place = name.find(inner)?;
        let root = &name[..place];
        (root.is_empty() || root.ends_with('/')).then_some(root)
    })
}

/// The paths of the `member` directories. Under another name, or at the top level, one needs a database and a WAL.
fn list_member_dirs(names: &[(String, u64)]) -> BTreeSet<String> {
    let names = || names.iter().map(|(name, _)| name.as_str());
    let member_dirs: BTreeSet<String> = names().filter_map(root_of).map(|root| format!("{root}member/")).collect();
    if !member_dirs.is_empty() {
        return member_dirs;
    }

    let with_wal: BTreeSet<&str> = names().filter_map(|name| Some(name.rsplit_once("wal/")?.0)).collect();
    let with_database = names().filter_map(|name| name.strip_suffix("snap/db"));
    with_database.filter(|dir| with_wal.contains(dir)).map(str::to_owned).collect()
}

fn choose(names: &[(String, u64)]) -> Result<BackupInArchive, String> {
    let roots: Vec<String> = list_member_dirs(names).into_iter().collect();
    match roots.as_slice() {
        [] => {}
        [root] => return Ok(BackupInArchive::DataDir(root.clone())),
        several => {
            return Err(format!(
                "it holds {} data directories ({}): unpack it, and take one of them",
                several.len(),
                first_names(several.iter().map(|dir| dir.strip_suffix("member/").unwrap_or(dir)))
            ));
        }
    }

    // Files that macOS and editors add are not part of the backup.
    let is_hidden = |name: &str| name.split('/').any(|part| part.starts_with('.') || part == "__MACOSX");
    let files: Vec<usize> =
        (0..names.len()).filter(|number| names[*number].1 > 0 && !is_hidden(&names[*number].0)).collect();
    let databases: Vec<usize> = files.iter().copied().filter(|number| has_database_name(&names[*number].0)).collect();

    match (files.as_slice(), databases.as_slice()) {
        ([], _) => Err("it holds no file".to_owned()),
        ([only], _) | (_, [only]) => Ok(BackupInArchive::File(*only)),
        (several, _) => Err(format!(
            "it holds {} files ({}): unpack it, and take the one that is the backup",
            several.len(),
            first_names(several.iter().map(|number| names[*number].0.as_str()))
        )),
    }
}

fn has_database_name(name: &str) -> bool {
    let path = Path::new(name);
    path.extension().is_some_and(|ending| ending == "db") || path.ends_with("db") || path.ends_with(ARCHIVE)
}

#[cfg(test)]
mod tests;
