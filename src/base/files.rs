//! Atomic and durable file writes, private files, and size-limited reads.

use std::fs::{DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use encoding_rs::UTF_8;
use rustix::fs::{Access, OFlags};

use crate::base::directory::{self, Entry};
use crate::base::file_draft::FileDraft;
use crate::base::quote::quote;
use crate::base::secret::Secret;
use crate::base::size::format_bytes;

/// The size limit of an inventory, a runbook or a certificate file, in bytes.
pub const MAX_TEXT_FILE_SIZE: u64 = 4 << 20;

/// The longest secret that is read from a file, in bytes.
const MAX_SECRET_SIZE: u64 = 64 * 1024;

/// A failed file operation.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The attempted operation, such as `write`.
        action: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// A secret is in a file that others can read.
    #[error(
        "{} is readable by other users (mode {mode:03o}); run `chmod 600 {}`",
        path.display(),
        quote(&path.to_string_lossy())
    )]
    InsecurePermissions {
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file holds no usable secret.
    #[error("{} holds no usable secret: {reason}", path.display())]
    InvalidSecret { path: PathBuf, reason: &'static str },
}

impl FileError {
    /// Whether the disk is full or the user's quota is exceeded.
    pub fn is_disk_full(&self) -> bool {
        matches!(self, Self::Io { source, .. } if is_disk_full(source))
    }
}

pub(super) fn wrap_io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    let path = path.to_owned();
    move |source| FileError::Io { action, path, source }
}

/// Whether the disk is full or the user's quota is exceeded.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Converts text to a file name that is neither hidden nor a path. Unsafe characters become `_`.
pub fn sanitize_file_name(text: &str) -> String {
    let safe = |c: char| {
        if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' }
    };
    let name: String = text.chars().map(safe).collect();
    if name.is_empty() || name.starts_with('.') {
        return format!("_{name}");
    }
    name
}

/// Durably creates a directory and its missing parents with mode 0700. Existing directories are unchanged.
pub fn create_private_dir(path: &Path) -> Result<(), FileError> {
    let make = || -> io::Result<()> {
        let root = directory::store_root(path);
        let outside_store = root.as_deref().unwrap_or(path);
        let dirs_to_sync = parents_of_missing_dirs(outside_store);
        DirBuilder::new().recursive(true).mode(0o700).create(outside_store)?;
        dirs_to_sync.iter().try_for_each(|dir| sync_dir(dir))?;
        if root.is_some() {
            Entry::walk(path, Entry::create_directory)?.open_directory()?;
        }
        Ok(())
    };
    make().map_err(wrap_io_error("create the directory", path))
}

/// The directories that gain an entry when `path` is created, and so must be synced.
fn parents_of_missing_dirs(path: &Path) -> Vec<PathBuf> {
    let missing = path.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.exists());
    missing.map(|dir| parent_dir(dir).to_owned()).collect()
}

/// Replaces the content of a file atomically, and keeps its owner and mode. A link is followed, except in a shared backup store.
pub fn replace(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let write = || -> io::Result<()> {
        let entry = Entry::at(path)?;
        let real = if entry.is_shared() { entry } else { Entry::at(&path.canonicalize()?)? };
        let original = real.open(OFlags::RDONLY)?.metadata()?;
        let draft = write_draft(&real, content, original.mode() & 0o777)?;
        let set_owner = |owner| std::os::unix::fs::fchown(draft.file(), owner, Some(original.gid()));
        // Only root can preserve another user's ownership. For a group-writable file, preserving the group is enough.
        set_owner(Some(original.uid()))
            .or_else(|error| if original.mode() & 0o060 == 0o060 { set_owner(None) } else { Err(error) })?;
        draft.commit(&real)
    };
    write().map_err(wrap_io_error("write", path))
}

/// Whether this account has the permissions that [`replace`] needs.
pub fn can_replace(path: &Path) -> bool {
    let (Ok(real), Ok(file)) = (path.canonicalize(), path.metadata()) else { return false };
    let is_writable = |path: &Path| rustix::fs::access(path, Access::WRITE_OK).is_ok();
    is_writable(parent_dir(&real)) && (file.uid() == rustix::process::geteuid().as_raw() || is_writable(&real))
}

/// Writes a file with mode 0600 atomically and durably.
pub fn write_private(path: &Path, content: &[u8]) -> Result<(), FileError> {
    write_with_mode(path, content, 0o600)
}

/// Writes a file with this mode atomically and durably.
pub fn write_with_mode(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    Entry::at(path)
        .and_then(|entry| write_draft(&entry, content, mode)?.commit(&entry))
        .map_err(wrap_io_error("write", path))
}

/// Writes a private file atomically, without waiting for the disk.
pub fn write_cache(path: &Path, content: &[u8]) -> Result<(), FileError> {
    write_unsynced(path, content, 0o600)
}

/// Writes a file with this mode atomically, without waiting for the disk.
pub fn write_unsynced(path: &Path, content: &[u8], mode: u32) -> Result<(), FileError> {
    Entry::at(path)
        .and_then(|entry| write_draft(&entry, content, mode)?.rename(&entry))
        .map_err(wrap_io_error("write", path))
}

/// Writes a world-readable file atomically, creating missing parent directories.
pub fn write_public(path: &Path, content: &[u8]) -> Result<(), FileError> {
    std::fs::create_dir_all(parent_dir(path)).map_err(wrap_io_error("write", path))?;
    write_with_mode(path, content, 0o644)
}

/// A temporary file next to `target`, with this content.
fn write_draft(target: &Entry, content: &[u8], mode: u32) -> io::Result<FileDraft> {
    let mut draft = FileDraft::create_next_to(target)?;
    draft.file().set_permissions(Permissions::from_mode(mode))?;
    draft.write_all(content)?;
    Ok(draft)
}

/// An append-only file of lines. Each line is synced before `append_line` returns.
#[derive(Debug)]
pub struct Appender {
    path: PathBuf,
    file: File,
    /// The offset after the last complete line.
    end: u64,
}

impl Appender {
    /// Opens the file, or creates it with mode 0600. A line that a crash cut off is closed with a line feed, so that the next one is
    /// separate.
    pub fn open(path: &Path) -> Result<Self, FileError> {
        let open = || -> io::Result<Self> {
            let mut file = OpenOptions::new().create(true).append(true).read(true).mode(0o600).open(path)?;
            let mut end = file.seek(SeekFrom::End(0))?;
            if end > 0 {
                let mut last = [0];
                file.seek(SeekFrom::End(-1))?;
                file.read_exact(&mut last)?;
                if last != *b"\n" {
                    file.write_all(b"\n")?;
                    end += 1;
                }
            }
            file.sync_all()?;
            sync_dir(parent_dir(path))?;
            Ok(Self { path: path.to_owned(), file, end })
        };
        open().map_err(wrap_io_error("open", path))
    }

    /// Appends a line. On failure, such as a full disk, the partial line is removed.
    pub fn append_line(&mut self, line: &str) -> Result<(), FileError> {
        let written = self.try_append(line);
        if written.is_err() {
            // Best effort: the error that matters is the first one.
            let _ = self.file.set_len(self.end);
        }
        written.map_err(wrap_io_error("append to", &self.path))
    }

    fn try_append(&mut self, line: &str) -> io::Result<()> {
        if line.contains('\n') {
            return Err(io::Error::new(io::ErrorKind::InvalidInput, "a line may not hold a line feed"));
        }
        let bytes = format!("{line}\n");
        self.file.write_all(bytes.as_bytes())?;
        self.file.sync_data()?;
        self.end += bytes.len() as u64;
        Ok(())
    }
}

/// Reads a secret from a file that only its owner can read. Strips a byte-order mark and trailing newlines.
pub fn read_private_secret(path: &Path) -> Result<Secret<String>, FileError> {
    let no_secret = |reason| FileError::InvalidSecret { path: path.to_owned(), reason };
    let bytes = read_private_bytes(path)?;
    let (text, _, is_malformed) = UTF_8.decode(bytes.expose());

    let secret = text.trim_end_matches(['\r', '\n']);
    if secret.is_empty() {
        return Err(no_secret("it is empty"));
    }
    if is_malformed || secret.contains('\0') {
        return Err(no_secret("it is not UTF-8 text"));
    }
    if secret.contains(['\r', '\n']) {
        return Err(no_secret("it has more than one line"));
    }
    Ok(Secret::new(secret.to_owned()))
}

/// The content of a file that only its owner can read.
pub fn read_private_bytes(path: &Path) -> Result<Secret<Vec<u8>>, FileError> {
    if let Some(content) = super::memory_file::read(path) {
        return Ok(Secret::new(content));
    }
    let file = File::open(path).map_err(wrap_io_error("read", path))?;
    let mode = file.metadata().map_err(wrap_io_error("read", path))?.permissions().mode() & 0o777;
    if mode & 0o077 != 0 {
        return Err(FileError::InsecurePermissions { path: path.to_owned(), mode });
    }
    let mut bytes = Vec::new();
    file.take(MAX_SECRET_SIZE + 1).read_to_end(&mut bytes).map_err(wrap_io_error("read", path))?;
    if bytes.len() as u64 > MAX_SECRET_SIZE {
        return Err(FileError::InvalidSecret { path: path.to_owned(), reason: "it is longer than 64 KiB" });
    }
    Ok(Secret::new(bytes))
}

fn parent_dir(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns the directory or its nearest existing ancestor, which identifies the file system it will be on.
pub fn nearest_existing_dir(dir: &Path) -> PathBuf {
    let dir = std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned());
    let existing = dir.ancestors().find(|dir| dir.is_dir());
    existing.unwrap_or(&dir).to_owned()
}

/// The directory for large temporary files. The default is not /tmp, which is often in memory.
pub fn scratch_dir() -> PathBuf {
    let large = Path::new("/var/tmp");
    if std::env::var_os("TMPDIR").is_none() && large.is_dir() {
        return large.to_owned();
    }
    std::env::temp_dir()
}

/// The first bytes of a file, at most `limit`.
pub fn read_prefix(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    directory::open(path)?.take(limit).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Reads a file that the operator has named, unless it has more than `limit` bytes.
pub fn read_limited(path: &Path, limit: u64) -> io::Result<Vec<u8>> {
    let content = super::memory_file::read(path).map_or_else(|| read_prefix(path, limit + 1), Ok)?;
    if content.len() as u64 > limit {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("the file is larger than {}", format_bytes(limit)),
        ));
    }
    Ok(content)
}

/// The free bytes on the file system of a directory, which need not exist yet.
pub fn free_space(dir: &Path) -> Result<u64, FileError> {
    let stats = rustix::fs::statvfs(nearest_existing_dir(dir));
    let stats = stats.map_err(|error| wrap_io_error("read the free space of", dir)(error.into()))?;
    // A file system without a fixed size, such as ramfs or a mounted bucket, reports no blocks at all.
    if stats.f_blocks == 0 {
        return Ok(u64::MAX);
    }
    Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
}

/// Whether two directories, which need not exist yet, are on the same file system.
pub fn share_file_system(one: &Path, other: &Path) -> bool {
    let device = |dir| nearest_existing_dir(dir).metadata().ok().map(|found| found.dev());
    device(one).is_some_and(|own| device(other) == Some(own))
}

fn sync_dir(dir: &Path) -> io::Result<()> {
    directory::open(dir)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o777
    }

    #[test]
    fn writes_are_private_and_atomic() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("a/b");
        // Unless these are synced, a power failure can lose a journal even though its contents were synced.
        assert_eq!(parents_of_missing_dirs(&dir), [root.path().join("a"), root.path().to_owned()]);
        create_private_dir(&dir).unwrap();
        assert_eq!(parents_of_missing_dirs(&dir), Vec::<PathBuf>::new());
        create_private_dir(&dir).unwrap();
        assert_eq!((mode(&dir), mode(&root.path().join("a"))), (0o700, 0o700));
        let file = dir.join("x");
        write_private(&file, b"one").unwrap();
        write_private(&file, b"two").unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"two");
        assert_eq!(mode(&file), 0o600);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1, "no temporary file stays");
        let error = write_private(&root.path().join("none/x"), b"").unwrap_err();
        assert!(error.to_string().contains("none/x"), "{error}");
    }

    #[test]
    fn a_replaced_file_keeps_its_mode_whatever_the_umask() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join("etcdops.yaml");
        write_private(&file, b"one").unwrap();
        for shared in [0o666, 0o640, 0o400] {
            fs::set_permissions(&file, Permissions::from_mode(shared)).unwrap();
            replace(&file, b"two").unwrap();
            assert_eq!((mode(&file), fs::read(&file).unwrap()), (shared, b"two".to_vec()));
        }
    }

    #[test]
    fn appender_terminates_a_partial_line() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("journal");
        let mut appender = Appender::open(&path).unwrap();
        appender.append_line("one").unwrap();
        assert!(appender.append_line("a\nb").is_err());
        appender.append_line("two").unwrap();
        assert_eq!(mode(&path), 0o600);
        OpenOptions::new().append(true).open(&path).unwrap().write_all(b"tor").unwrap();
        Appender::open(&path).unwrap().append_line("three").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "one\ntwo\ntor\nthree\n");
    }

    #[test]
    fn full_disk_is_reported() {
        let mut appender = Appender {
            path: "/dev/full".into(),
            file: OpenOptions::new().write(true).open("/dev/full").unwrap(),
            end: 0,
        };
        assert!(appender.append_line("x").unwrap_err().is_disk_full());
    }

    #[test]
    fn a_secret_that_others_can_read_is_refused() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("pass word");
        write_private(&path, b"hunter2\n").unwrap();
        assert_eq!(read_private_secret(&path).unwrap().expose(), "hunter2");
        for open in [0o640, 0o604, 0o660] {
            fs::set_permissions(&path, Permissions::from_mode(open)).unwrap();
            let error = read_private_secret(&path).unwrap_err().to_string();
            assert!(error.contains("chmod 600 '"), "{error}");
            assert!(!error.contains("hunter2"));
        }
    }

    /// An invisible byte order mark would become part of the password, and etcd would refuse it.
    #[test]
    fn secrets_ignore_bom_and_line_endings() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("p");
        for content in [
            &b"s3 cret "[..],
            b"s3 cret \n",
            b"s3 cret \r\n",
            b"s3 cret \n\n",
            b"\xef\xbb\xbfs3 cret \r\n",
            b"\xff\xfes\x003\0 \0c\0r\0e\0t\0 \0\r\0\n\0",
        ] {
            write_private(&path, content).unwrap();
            assert_eq!(read_private_secret(&path).unwrap().expose(), "s3 cret ", "{content:?}");
        }
    }

    #[test]
    fn invalid_secret_files_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("p");
        let long = vec![b'x'; 70_000];
        for (content, reason) in [
            (&b""[..], "empty"),
            (b"\n", "empty"),
            (b"a\nb", "more than one line"),
            (b"a\rb\r", "more than one line"),
            (b"\xff", "UTF-8"),
            (b"\xff\xfea", "UTF-8"),
            (b"a\0b\0\n\0", "UTF-8"),
            (&long, "longer"),
        ] {
            write_private(&path, content).unwrap();
            let error = read_private_secret(&path).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        assert!(read_private_secret(&root.path().join("none")).is_err());
    }
}
