//! Packs a data directory of this machine into one archive. Nothing is written to the directory.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use jiff::Timestamp;

use super::CHUNK_SIZE;
use crate::base::hash::Sha256Writer;
use crate::base::sort::StableSort;
use crate::etcd_files::archive::{ArchiveFile, BLOCK, encode_header};
use crate::etcd_files::data_dir::V2_DIR;
use crate::etcd_files::wal::check_segment_size;
use crate::op::ProgressSink;

/// A block of zeros.
const NOTHING: [u8; 512] = [0; 512];

/// A file to pack, and its name in the archive.
struct PackedFile {
    from: PathBuf,
    name: String,
    size: u64,
    modified: u64,
}

/// The directory with `snap` and `wal`, given its own path under any name or that of the data directory.
pub(super) fn find_member_dir(from: &Path) -> Option<PathBuf> {
    let has_parts = |dir: &Path| dir.join("snap").is_dir() || dir.join("wal").is_dir();
    if has_parts(&from.join("member")) {
        return Some(from.join("member"));
    }

    let is_named_member = std::path::absolute(from).is_ok_and(|path| path.ends_with("member"));
    (is_named_member && has_parts(from) || from.join("snap/db").is_file()).then(|| from.to_owned())
}

/// Writes the archive. Returns its SHA-256, and when its content was last changed.
pub(super) fn pack(
    member: &Path,
    wal_dir: Option<&str>,
    to: File,
    watch: &dyn ProgressSink,
) -> io::Result<(String, Option<Timestamp>)> {
    // etcd locks its database as long as it runs; a shared lock changes nothing.
    let database = match File::open(member.join("snap/db")) {
        Ok(file) => {
            file.try_lock_shared().map_err(|_| {
                io::Error::new(io::ErrorKind::ResourceBusy, "etcd runs on it, and a copy would be torn: stop it first")
            })?;
            Some(file)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(error),
    };

    let log = wal_dir.map_or_else(|| member.join("wal"), PathBuf::from);
    let mut files = files_in(&log, "member/wal/")?;
    for file in &files {
        check_segment_size(file.from.display(), file.size)?;
    }
    files.extend(files_in_snap(member)?);

    let newest = files.iter().map(|file| file.modified).max().unwrap_or_default();
    let mut packer = Packer::begin(Sha256Writer::new(to), "", newest)?;
    let total: u64 = files.iter().map(|file| file.size).sum();
    let mut done = 0;
    for file in &files {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", file.from.display()));
        let mut source = File::open(&file.from).map_err(named)?;
        let mut count = |bytes| {
            done += bytes;
            watch.bytes(done, Some(total));
        };
        packer.file(&file.name, file.size, file.modified, &mut source, &mut count).map_err(named)?;
    }
    let (_, digest) = packer.finish()?.finish();
    drop(database);

    let taken = i64::try_from(newest).ok().and_then(|at| Timestamp::from_second(at).ok());
    Ok((digest, taken))
}

/// Copies the data directory in an archive to [`V2_DIR`] in a new archive, where a restore expects the output of
/// `etcdctl backup`. Returns the SHA-256 of the new archive.
pub(super) fn repack_as_etcdctl_backup(mut archive: &File, entries: &[ArchiveFile], to: &File) -> io::Result<String> {
    let files = || entries.iter().filter(|entry| entry.path.starts_with("member/"));
    let newest = files().map(|file| file.modified).max().unwrap_or_default();

    let mut packer = Packer::begin(Sha256Writer::new(to), V2_DIR, newest)?;
    for file in files() {
        archive.seek(SeekFrom::Start(file.offset))?;
        packer.file(&file.path, file.size, file.modified, &mut archive, &mut |_| {})?;
    }
    Ok(packer.finish()?.finish().1)
}

/// An archive in the backup store's format that is being written.
pub(super) struct Packer<W> {
    goal: W,
    prefix: String,
}

impl<W: Write> Packer<W> {
    /// `dir`: the path of the data directory in the archive, with a trailing slash.
    pub(super) fn begin(mut goal: W, dir: &str, modified: u64) -> io::Result<Self> {
        let mut dirs = vec!["./".to_owned()];
        if !dir.is_empty() {
            dirs.push(format!("./{dir}"));
        }
        dirs.extend(["member/", "member/wal/", "member/snap/"].map(|name| format!("./{dir}{name}")));
        for name in dirs {
            goal.write_all(&header(&name, None, modified)?)?;
        }
        let prefix = format!("./{dir}");
        Ok(Self { goal, prefix })
    }

    /// Adds a file with exactly `size` bytes.
    pub(super) fn file(
        &mut self,
        name: &str,
        size: u64,
        modified: u64,
        source: &mut dyn Read,
        count: &mut dyn FnMut(u64),
    ) -> io::Result<()> {
        let head = header(&format!("{}{name}", self.prefix), Some(size), modified)?;
        self.goal.write_all(&head)?;
        let mut buffer = vec![0; CHUNK_SIZE];
        let mut left = size;
        while left > 0 {
            let stride = usize::try_from(left).unwrap_or(CHUNK_SIZE).min(CHUNK_SIZE);
            source.read_exact(&mut buffer[..stride])?;
            self.goal.write_all(&buffer[..stride])?;
            left -= stride as u64;
            count(stride as u64);
        }
        let padding = size.next_multiple_of(BLOCK) - size;
        self.goal.write_all(&NOTHING[..usize::try_from(padding).unwrap_or_default()])
    }

    pub(super) fn finish(mut self) -> io::Result<W> {
        self.goal.write_all(&NOTHING)?;
        self.goal.write_all(&NOTHING)?;
        Ok(self.goal)
    }
}

fn files_in_snap(member: &Path) -> io::Result<Vec<PackedFile>> {
    match files_in(&member.join("snap"), "member/snap/") {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        other => other,
    }
}

/// The regular files of a directory, sorted by name, without the log segments that etcd only keeps ready.
fn files_in(dir: &Path, dir_name: &str) -> io::Result<Vec<PackedFile>> {
    let unreadable = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", dir.display()));
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let metadata = std::fs::metadata(entry.path()).map_err(unreadable)?;
        let name = entry.file_name();
        let Some(name) = name.to_str().filter(|name| metadata.is_file() && !is_spare(name)) else {
            continue;
        };
        let modified = metadata.modified().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        found.push(PackedFile {
            from: entry.path(),
            name: format!("{dir_name}{name}"),
            size: metadata.len(),
            modified: modified.map_or(0, |since| since.as_secs()),
        });
    }
    found.stable_sort_by(|one, other| one.name.cmp(&other.name));
    Ok(found)
}

fn is_spare(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|ending| ending == "tmp")
}

fn header(name: &str, size: Option<u64>, modified: u64) -> io::Result<[u8; 512]> {
    encode_header(name, size, modified)
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidFilename, format!("{name}: too long a name")))
}
