//! Takes the backup out of the directories, archives and compressed files around it. The content is written to files
//! without a name, which disappear with this process, however it ends.

use std::fs::{File, TryLockError};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;
use zip::ZipArchive;

use super::backup_list::MANIFEST;
use super::container::{Container, Tar, Tree, timestamp, zip_error};
use super::encrypted::HOW;
use super::intake::from_start;
use super::pack::{self, Packer};
use super::search::{Candidate, Metadata, is_visible, list_candidates, root_of};
use super::select::{Compared, are_comparable, describe_candidates, select};
use super::{CHUNK_SIZE, unnamed_file};
use crate::base::directory;
use crate::base::encryption::{DecryptionError, PrivateKeys, decrypt};
use crate::base::size::format_bytes;
use crate::etcd_files::bolt::Database;
use crate::etcd_files::data_dir::V2_DIR;
use crate::etcd_files::form::{UnknownForm, detect_form};
use crate::etcd_files::origin::Skipped;
use crate::etcd_files::packing::Packing;
use crate::etcd_files::source::FileSource;
use crate::etcd_files::{Form, Inspected, archive, inspect_any};
use crate::op::ProgressSink;
use crate::op::backup_store::Add;

/// The deepest nesting that is unpacked.
pub(super) const DEEPEST: usize = 5;
/// The limit for unpacked data, in bytes: more than any database of etcd. A few kilobytes can unpack to more.
const LARGEST: u64 = 128 << 30;
/// The space on the disk that is left free, in bytes.
const SPARE: u64 = 256 << 20;
/// The most bytes after the last page of a database. bbolt preallocates up to 16 MiB.
const UNUSED_TAIL: u64 = 256 << 20;
const UNPACK_AND_NAME: &str = "unpack it, and name one of them";

/// A file at any stage of unpacking, with what the layers around it have shown.
pub(super) struct Unpacked {
    pub(super) file: File,
    /// It is the operator's own file, which must stay unchanged.
    pub(super) is_theirs: bool,
    /// The digest of a file that was written here, if it was computed meanwhile.
    pub(super) sha256: Option<String>,
    /// A file is packed after the backup was taken, so this is the earliest modification time of all layers.
    pub(super) modified: Option<Timestamp>,
    pub(super) was_encrypted: bool,
    pub(super) metadata: Metadata,
    /// Its path in the outermost directory or archive.
    pub(super) path: Option<String>,
    pub(super) skipped: Vec<Skipped>,
}

impl Unpacked {
    fn of(file: File, modified: Option<Timestamp>) -> Self {
        Self {
            file,
            is_theirs: false,
            sha256: None,
            modified,
            was_encrypted: false,
            metadata: Metadata::default(),
            path: None,
            skipped: Vec::new(),
        }
    }

    /// Adds what is known of the file that it came from.
    fn within(mut self, outer: Self) -> Self {
        self.modified = self.modified.into_iter().chain(outer.modified).min();
        self.was_encrypted |= outer.was_encrypted;
        self.metadata = self.metadata.or(outer.metadata);
        self.path = outer.path.or(self.path);
        self.skipped.extend(outer.skipped);
        self
    }

    pub(super) fn source(&self) -> Result<FileSource, String> {
        self.file.try_clone().and_then(FileSource::new).map_err(|error| error.to_string())
    }
}

/// Where to unpack, and how much.
pub(super) struct Unpacker<'a> {
    add: &'a Add,
    /// Unpacked files are on the disk of this directory.
    dir: PathBuf,
    max_size: u64,
    /// For encrypted files; an error says why there are none.
    keys: Result<Arc<PrivateKeys>, String>,
    watch: &'a dyn ProgressSink,
}

impl<'a> Unpacker<'a> {
    pub(super) fn new(
        add: &'a Add,
        dir: PathBuf,
        free: u64,
        keys: Result<Arc<PrivateKeys>, String>,
        watch: &'a dyn ProgressSink,
    ) -> Self {
        let max_size = free.saturating_sub(SPARE).min(LARGEST);
        Self { add, dir, max_size, keys, watch }
    }

    /// `candidates` are those of `tree`, which lists `dir`.
    pub(super) fn open_directory(
        &self,
        dir: &Path,
        tree: &Tree,
        candidates: Vec<Candidate>,
    ) -> Result<Unpacked, String> {
        // Only the directory of a backup of etcdops is read with its manifest.
        let has_manifest = |candidate: &Candidate| dir.join(&candidate.path).with_file_name(MANIFEST).is_file();
        if candidates.iter().any(|candidate| candidate.path.contains('/') && has_manifest(candidate)) {
            return Err(format!("{}: name a single backup", describe_candidates(&candidates)));
        }

        self.choose(candidates, "name one of them", |candidate| match candidate.file {
            Some(number) => self.open_file(&tree.locate(number)),
            None => self.pack_data_dir(&dir.join(&candidate.path)).map_err(|error| error.to_string()),
        })
    }

    pub(super) fn open_file(&self, path: &Path) -> Result<Unpacked, String> {
        let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
        if self.add.wal_dir.is_some() {
            return Err("--wal-dir needs a data directory, not a file".to_owned());
        }
        // A pipe or a device may never end.
        if !metadata.is_file() {
            return Err("it is neither a file nor a directory: write it to a file first".to_owned());
        }

        let file = directory::open(path).map_err(|error| error.to_string())?;
        check_at_rest(&file)?;
        let modified = metadata.modified().ok().and_then(|at| Timestamp::try_from(at).ok());
        let metadata = Metadata::read_next_to(path);
        self.unpack(Unpacked { is_theirs: true, metadata, ..Unpacked::of(file, modified) }, DEEPEST)
    }

    fn pack_data_dir(&self, member: &Path) -> io::Result<Unpacked> {
        let file = unnamed_file::create(&self.dir)?;
        let (sha256, modified) = pack::pack(member, self.add.wal_dir.as_deref(), file.try_clone()?, self.watch)?;
        Ok(Unpacked { sha256: Some(sha256), ..Unpacked::of(file, modified) })
    }

    /// Removes up to `depth` layers.
    fn unpack(&self, outer: Unpacked, depth: usize) -> Result<Unpacked, String> {
        let Some(packing) = Packing::of(&outer.source()?) else { return Ok(outer) };
        let Some(depth) = depth.checked_sub(1) else {
            return Err(format!("it is packed more than {DEEPEST} times over: unpack it first"));
        };

        let in_layer = |reason: String| format!("{}: {reason}", packing.name());
        let packed = BufReader::with_capacity(CHUNK_SIZE, from_start(&outer.file).map_err(|error| error.to_string())?);
        let inner = match packing {
            Packing::Tar => self.open_tar(&outer, depth).map_err(in_layer)?,
            Packing::Zip => {
                let archive = ZipArchive::new(packed).map_err(|error| zip_error(&error));
                archive.and_then(|mut archive| self.open_archive(&mut archive, depth)).map_err(in_layer)?
            }
            Packing::Gzip | Packing::Zlib | Packing::Zstd | Packing::Age => {
                // The outer file may be large, and is closed before the next layer is written.
                return self.unpack(self.decode(packing, packed).map_err(in_layer)?.within(outer), depth);
            }
        };
        Ok(inner.within(outer))
    }

    fn decode(&self, packing: Packing, packed: BufReader<File>) -> Result<Unpacked, String> {
        match packing {
            Packing::Gzip => {
                let mut decoder = flate2::bufread::MultiGzDecoder::new(packed);
                let modified = decoder.header().and_then(|header| timestamp(u64::from(header.mtime())));
                self.write_out(&mut decoder, modified)
            }
            Packing::Zlib => self.write_out(&mut flate2::bufread::ZlibDecoder::new(packed), None),
            Packing::Zstd => {
                let mut decoder = zstd::Decoder::with_buffer(packed).map_err(|error| error.to_string())?;
                self.write_out(&mut decoder, None)
            }
            Packing::Age => {
                let keys = self.keys.as_ref().map_err(|reason| format!("{reason}; {HOW}"))?;
                let mut plain = decrypt(packed, keys).map_err(|reason| match reason {
                    DecryptionError::NoKey => format!("{reason}; {HOW}"),
                    DecryptionError::ByPassphrase => format!("{reason}: age -d FILE >NAME.db opens it"),
                    reason => reason.to_string(),
                })?;
                Ok(Unpacked { was_encrypted: true, ..self.write_out(&mut plain, None)? })
            }
            Packing::Tar | Packing::Zip => Err("it is an archive".to_owned()),
        }
    }

    /// An archive in the layout of the backup store stays unchanged, unless a snapshot in it has more data.
    fn open_tar(&self, outer: &Unpacked, depth: usize) -> Result<Unpacked, String> {
        let entries = archive::list_all_files(&outer.source()?).map_err(|damage| damage.to_string())?;
        let is_ours = is_ours(&entries);
        let mut tar = Tar { file: &outer.file, entries };
        if !is_ours {
            return self.open_archive(&mut tar, depth);
        }

        let mut candidates = list_candidates(&mut tar);
        candidates.retain(|candidate| candidate.file.is_some());
        candidates.insert(0, Candidate { path: "member".to_owned(), file: None });
        self.choose(candidates, UNPACK_AND_NAME, |candidate| {
            if candidate.file.is_some() {
                return self.extract(&mut tar, candidate, depth);
            }
            let file = outer.file.try_clone().map_err(|error| error.to_string())?;
            Ok(Unpacked { is_theirs: outer.is_theirs, ..Unpacked::of(file, None) })
        })
    }

    fn open_archive(&self, archive: &mut dyn Container, depth: usize) -> Result<Unpacked, String> {
        let mut candidates = list_candidates(archive);
        if candidates.is_empty() {
            candidates.push(find_only_file(archive)?);
        }
        self.choose(candidates, UNPACK_AND_NAME, |candidate| self.extract(archive, candidate, depth))
    }

    /// `advice` ends the message if the operator must choose.
    fn choose(
        &self,
        mut candidates: Vec<Candidate>,
        advice: &str,
        mut open: impl FnMut(&Candidate) -> Result<Unpacked, String>,
    ) -> Result<Unpacked, String> {
        let wants_data_dir = self.add.wal_dir.is_some() || self.add.v2_backup;
        if wants_data_dir && candidates.iter().any(|candidate| candidate.file.is_none()) {
            candidates.retain(|candidate| candidate.file.is_none());
        }

        let mut open = |candidate: &Candidate| {
            open(candidate).map(|content| Unpacked { path: Some(candidate.name().to_owned()), ..content })
        };
        if let [only] = candidates.as_slice() {
            let has_file_name = only.file.is_some();
            return open(only)
                .map_err(|reason| if has_file_name { format!("{}: {reason}", only.path) } else { reason });
        }

        let undecided = format!("{}: {advice}", describe_candidates(&candidates));
        if !are_comparable(&candidates) {
            return Err(undecided);
        }

        let mut compared = Vec::new();
        for candidate in &candidates {
            let content = open(candidate);
            let found = content.as_ref().map_err(String::clone).and_then(|content| self.inspect(content));
            compared.push(Compared { candidate, content, found });
        }
        select(compared, self.add.wants_damaged).unwrap_or(Err(undecided))
    }

    fn inspect(&self, content: &Unpacked) -> Result<Inspected, String> {
        let form = detect_form(&content.source()?).map_err(|UnknownForm(reason)| reason)?;
        let copy = Unpacked::of(content.file.try_clone().map_err(|error| error.to_string())?, None);
        let copy = if form == Form::V2Backup { self.move_to_v2_dir(copy)? } else { copy };
        inspect_any(copy.file).map_err(|damage| damage.to_string())
    }

    /// Gives the output of `etcdctl backup` the layout that it has in the backup store.
    pub(super) fn move_to_v2_dir(&self, content: Unpacked) -> Result<Unpacked, String> {
        let source = content.source()?;
        if !archive::is_archive(&source) {
            return Err("--v2-backup needs the directory that `etcdctl backup` wrote, or an archive of it".to_owned());
        }
        let entries = archive::list_contiguous_files(&source).map_err(|damage| damage.to_string())?;
        if entries.iter().any(|entry| entry.path.starts_with(V2_DIR)) {
            return Ok(content);
        }

        let file = self.fresh()?;
        let sha256 =
            pack::repack_as_etcdctl_backup(&content.file, &entries, &file).map_err(|error| error.to_string())?;
        Ok(Unpacked { file, is_theirs: false, sha256: Some(sha256), ..content })
    }

    fn extract(&self, archive: &mut dyn Container, candidate: &Candidate, depth: usize) -> Result<Unpacked, String> {
        let Some(number) = candidate.file else { return self.repack_data_dir(archive, &candidate.prefix()) };

        let mut found = None;
        archive.open(number, &mut |modified, content| {
            found = Some(self.write_out(content, modified)?);
            Ok(())
        })?;
        let found = found.ok_or("it holds no file")?;
        self.unpack(Unpacked { metadata: Metadata::read(archive, &candidate.path), ..found }, depth)
    }

    /// Packs the `snap` and `wal` directories below `prefix` in the backup store's format.
    fn repack_data_dir(&self, archive: &mut dyn Container, prefix: &str) -> Result<Unpacked, String> {
        let mut wanted = Vec::new();
        let mut total: u64 = 0;
        for (number, file) in archive.list().into_iter().enumerate() {
            let Some(name) = file.path.strip_prefix(prefix) else { continue };
            // A zip archive also lists its directories.
            let is_data = (name.starts_with("snap/") || name.starts_with("wal/")) && !name.ends_with('/');
            if is_data {
                wanted.push((number, format!("member/{name}"), file.size));
                total = total.saturating_add(file.size);
            }
        }
        if total > self.max_size {
            return Err(self.too_large());
        }

        let mut packer = Packer::begin(self.fresh()?, "", 0).map_err(|error| error.to_string())?;
        let mut newest = None;
        for (number, name, size) in wanted {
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
        unnamed_file::create(&self.dir).map_err(|error| format!("{}: {error}", self.dir.display()))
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

/// Whether the archive is a cold copy by etcdops, or has the same layout.
fn is_ours(entries: &[archive::ArchiveFile]) -> bool {
    if entries.iter().any(|entry| entry.sparse) {
        return false;
    }
    let mut names = entries.iter().map(|entry| entry.path.as_str());
    names.any(|name| ["", "v2/"].contains(&root_of(name).unwrap_or("-")))
}

/// The only file of an archive in which no backup was recognized. Its inspection says what it is.
fn find_only_file(archive: &dyn Container) -> Result<Candidate, String> {
    let mut visible = archive.list().into_iter().enumerate().filter(|(_, file)| is_visible(file));
    match (visible.next(), visible.count()) {
        (None, _) => Err("it holds no file".to_owned()),
        (Some((number, file)), 0) => Ok(Candidate { path: file.path, file: Some(number) }),
        (Some(_), more) => Err(format!("none of its {} files is a snapshot or part of a data directory", more + 1)),
    }
}

/// Refuses the database of a running etcd, which holds a lock on it: a copy would lack the last writes, or be torn. The shared lock
/// changes nothing.
fn check_at_rest(file: &File) -> Result<(), String> {
    match file.try_lock_shared() {
        Err(TryLockError::WouldBlock) => Err(
            "etcd runs on it, and a copy would lack what was written last: take a snapshot instead (etcdops backup), or stop etcd first"
                .to_owned(),
        ),
        // Not every file system can lock files.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(()),
    }
}

#[cfg(test)]
mod tests;
