//! Finds the files of a data directory in a tar archive.

use std::collections::BTreeSet;
use std::io::{self, Read, Seek, SeekFrom};

use tar::{EntryType, Header};

use super::damage::Damage;
use super::source::ReadAt;

/// The block size of tar archives, in bytes.
pub const BLOCK: u64 = 512;

/// The largest description of a file (its name and attributes) that is read into memory, in bytes.
const MAX_DESCRIPTION: u64 = 1 << 20;

/// One regular file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveFile {
    /// Without a leading `./`.
    pub path: String,
    /// The start of its content, in bytes.
    pub offset: u64,
    /// Bytes.
    pub size: u64,
    /// The time of its last change in seconds since 1970; 0: unknown.
    pub modified: u64,
    /// The archive omits its holes: the bytes at `offset` are not the whole file.
    pub sparse: bool,
}

/// Whether the file is a tar archive, by its first header.
pub fn is_archive<S: ReadAt + ?Sized>(source: &S) -> bool {
    let mut magic = [0; 5];
    source.read_at(257, &mut magic).is_ok() && magic == *b"ustar"
}

/// Lists the regular files in the archive's order. A sparse file is an error, because it cannot be read in place.
pub fn list_contiguous_files<S: ReadAt + ?Sized>(source: &S) -> Result<Vec<ArchiveFile>, Damage> {
    let found = list_all_files(source)?;
    match found.iter().find(|entry| entry.sparse) {
        Some(entry) => Err(Damage::file(format!(
            "archive: {} is packed as a sparse file, which cannot be read in place",
            entry.path
        ))),
        None => Ok(found),
    }
}

/// Includes sparse files, which cannot be read in place.
pub fn list_all_files<S: ReadAt + ?Sized>(source: &S) -> Result<Vec<ArchiveFile>, Damage> {
    Ok(scan_archive(source)?.files)
}

/// Accepts only regular files and directories that are safe to unpack with any tool: relative paths without `..`, no duplicates, and no
/// setuid or setgid files.
pub fn check_safe<S: ReadAt + ?Sized>(source: &S) -> Result<(), Damage> {
    scan_archive(source)?.first_unsafe.map_or(Ok(()), |entry| {
        Err(Damage::file(format!(
            "the archive is unsafe: {entry}. A backup may contain only regular files and directories. Repack it without that entry"
        )))
    })
}

/// The contents of an archive.
#[derive(Default)]
struct Listing {
    files: Vec<ArchiveFile>,
    /// The first entry that is unsafe to unpack, with the reason.
    first_unsafe: Option<String>,
}

fn find_unpack_hazard(header: &Header, path: &str) -> Option<&'static str> {
    const SETUID_OR_SETGID: u32 = 0o6000;
    /// A directory in an incremental archive of GNU tar.
    const DUMPED_DIRECTORY: u8 = b'D';
    match header.entry_type() {
        // It holds attributes, and its name is not a path.
        EntryType::XGlobalHeader => None,
        _ if path.starts_with('/') || path.split('/').any(|part| part == "..") => Some("is outside the data directory"),
        EntryType::Regular | EntryType::GNUSparse => {
            header.mode().is_ok_and(|mode| mode & SETUID_OR_SETGID != 0).then_some("is a setuid or setgid file")
        }
        kind if kind.is_dir() || kind.as_byte() == DUMPED_DIRECTORY => None,
        EntryType::Symlink => Some("is a symbolic link"),
        EntryType::Link => Some("is a hard link"),
        _ => Some("is a device or another special file"),
    }
}

fn scan_archive<S: ReadAt + ?Sized>(source: &S) -> Result<Listing, Damage> {
    let corrupt_at = |offset: u64, reason: &str| Damage::file(format!("archive, byte {offset}: {reason}"));
    let read_error_at = |offset: u64, error: &io::Error| match error.kind() {
        io::ErrorKind::UnexpectedEof => corrupt_at(offset, "it is cut off"),
        io::ErrorKind::Other | io::ErrorKind::InvalidData => {
            corrupt_at(offset, &format!("no file begins there ({error})"))
        }
        _ => Damage::from_read_error(None, error),
    };

    let mut listing = Listing::default();
    let mut names = BTreeSet::new();
    let mut end = 0;
    let mut archive = tar::Archive::new(ArchiveReader::new(source));
    let files = archive.entries_with_seek().map_err(|error| read_error_at(end, &error))?;
    for file in files {
        let file = file.map_err(|error| read_error_at(end, &error))?;
        let path =
            String::from_utf8(file.path_bytes().into_owned()).map_err(|_| corrupt_at(end, "a file without a name"))?;
        let kind = file.header().entry_type();
        let size = file.size();
        let offset = file.raw_file_position();
        let sparse = kind == EntryType::GNUSparse;
        let stored = if sparse { file.header().entry_size().unwrap_or(size) } else { size };
        end = stored
            .checked_next_multiple_of(BLOCK)
            .and_then(|size| offset.checked_add(size))
            .filter(|next| *next <= source.size())
            .ok_or_else(|| corrupt_at(end, &format!("it is cut off in {path}")))?;

        let name = path.trim_start_matches("./");
        let is_file = kind.is_file() || sparse;
        let is_duplicate = is_file && !names.insert(name.to_owned());
        if let Some(reason) = find_unpack_hazard(file.header(), &path) {
            listing.first_unsafe.get_or_insert_with(|| format!("{} {reason}", path.escape_debug()));
        } else if is_duplicate {
            listing.first_unsafe.get_or_insert_with(|| format!("{} occurs more than once", path.escape_debug()));
        }
        if is_file {
            listing.files.push(ArchiveFile {
                path: name.to_owned(),
                offset,
                size,
                modified: file.header().mtime().unwrap_or_default(),
                sparse,
            });
        }
    }

    // A complete archive ends with a block of zeros.
    let mut last = [0; 512];
    source.read_at(end, &mut last).map_err(|error| read_error_at(end, &error))?;
    Ok(listing)
}

/// Encodes the header of a file, or of a directory if there is no size. The path must fit into 99 bytes.
pub fn encode_header(path: &str, size: Option<u64>, modified: u64) -> Option<[u8; 512]> {
    let mut header = Header::new_gnu();
    // `set_path` would drop the `./`, which hosts need when they unpack.
    header.as_old_mut().name[..99].get_mut(..path.len())?.copy_from_slice(path.as_bytes());
    header.set_entry_type(if size.is_some() { EntryType::Regular } else { EntryType::Directory });
    header.set_mode(if size.is_some() { 0o600 } else { 0o700 });
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(size.unwrap_or_default());
    header.set_mtime(modified);
    header.set_cksum();
    Some(*header.as_bytes())
}

/// Reads the descriptions of an archive's files and seeks over their contents.
struct ArchiveReader<'s, S: ?Sized> {
    source: &'s S,
    position: u64,
    /// The number of bytes that may still be read before the next file is skipped.
    read_budget: u64,
}

impl<'s, S: ReadAt + ?Sized> ArchiveReader<'s, S> {
    fn new(source: &'s S) -> Self {
        Self { source, position: 0, read_budget: MAX_DESCRIPTION }
    }
}

impl<S: ReadAt + ?Sized> Read for ArchiveReader<'_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining = self.source.size().saturating_sub(self.position);
        let count = usize::try_from(remaining).unwrap_or(usize::MAX).min(buffer.len());
        self.read_budget = self
            .read_budget
            .checked_sub(count as u64)
            .ok_or_else(|| io::Error::other("what describes it is too long"))?;
        self.source.read_at(self.position, &mut buffer[..count])?;
        self.position += count as u64;
        Ok(count)
    }
}

impl<S: ReadAt + ?Sized> Seek for ArchiveReader<'_, S> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(by) => self.position.checked_add_signed(by),
            SeekFrom::End(by) => self.source.size().checked_add_signed(by),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        self.read_budget = MAX_DESCRIPTION;
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(archive: &mut Vec<u8>, name: &str, content: &[u8]) {
        archive.extend_from_slice(&encode_header(name, Some(content.len() as u64), 7).unwrap());
        archive.extend_from_slice(content);
        archive.resize(archive.len().next_multiple_of(512), 0);
    }

    #[test]
    fn files_are_found_and_a_truncated_archive_is_reported() {
        let mut archive = encode_header("./member/", None, 7).unwrap().to_vec();
        add(&mut archive, "./member/wal/0.wal", &[7; 700]);
        add(&mut archive, "./member/snap/db", b"database");
        let intact = [archive.clone(), vec![0; 1024]].concat();
        let found = list_contiguous_files(intact.as_slice()).unwrap();
        let names: Vec<&str> = found.iter().map(|entry| entry.path.as_str()).collect();
        assert_eq!(names, ["member/wal/0.wal", "member/snap/db"]);
        let start = usize::try_from(found[1].offset).unwrap();
        assert_eq!((&intact[start..start + 8], found[1].size), (&b"database"[..], 8));
        assert!(is_archive(intact.as_slice()) && !is_archive(&[0_u8; 600][..]));

        let cut = |end: usize| list_contiguous_files(&archive[..end]).unwrap_err().to_string();
        assert_eq!(cut(archive.len()), format!("archive, byte {}: it is cut off", archive.len()));
        assert_eq!(cut(1500), "archive, byte 512: it is cut off in ./member/wal/0.wal");
        for junk in [vec![0xff; 4000], vec![b'x'; 511], vec![]] {
            assert!(list_contiguous_files(junk.as_slice()).is_err());
        }
        let mut changed = intact.clone();
        changed[600] ^= 1;
        assert_eq!(
            list_contiguous_files(changed.as_slice()).unwrap_err().to_string(),
            "archive, byte 512: no file begins there (archive header checksum mismatch)"
        );
    }

    #[test]
    fn only_regular_files_and_directories_are_safe() {
        let with = |name: &str, kind: EntryType, mode: u32| {
            let mut archive = Vec::new();
            add(&mut archive, "./member/snap/db", b"database");
            let mut header = Header::from_byte_slice(&encode_header(name, Some(0), 7).unwrap()).clone();
            header.set_entry_type(kind);
            header.set_mode(mode);
            header.set_cksum();
            [&archive[..], header.as_bytes(), &[0; 1024]].concat()
        };
        for (name, kind, mode, reason) in [
            ("./member/wal/1.wal", EntryType::Symlink, 0o777, "is a symbolic link"),
            ("./member/wal/1.wal", EntryType::Link, 0o600, "is a hard link"),
            ("./member/disk", EntryType::Block, 0o600, "is a device"),
            ("./member/pipe", EntryType::Fifo, 0o600, "is a device"),
            ("./member/sh", EntryType::Regular, 0o4755, "is a setuid"),
            ("./member/sh", EntryType::Regular, 0o2755, "is a setuid"),
            ("./member/../../x", EntryType::Regular, 0o600, "is outside"),
            ("/etc/x/", EntryType::Directory, 0o700, "is outside"),
            ("member/snap/db", EntryType::Regular, 0o600, "occurs more than once"),
        ] {
            let archive = with(name, kind, mode);
            let refused = check_safe(archive.as_slice()).unwrap_err().to_string();
            assert!(refused.contains(&format!("{name} {reason}")), "{refused}");
            assert_eq!(
                list_contiguous_files(archive.as_slice()).unwrap()[0].path,
                "member/snap/db",
                "a stored backup still opens"
            );
        }
        assert_eq!(check_safe(with("./member/", EntryType::Directory, 0o2750).as_slice()), Ok(()));
        assert_eq!(check_safe(with("./member/a..b", EntryType::Regular, 0o644).as_slice()), Ok(()));
    }

    #[test]
    fn a_header_holds_a_size_above_8_gib_but_no_name_of_100_bytes() {
        let head = encode_header("x", Some(9 << 30), 0).unwrap();
        assert_eq!(Header::from_byte_slice(&head).entry_size().unwrap(), 9 << 30);
        assert!(super::encode_header(&"x".repeat(100), None, 0).is_none());
    }
}
