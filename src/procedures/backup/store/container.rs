//! Gives uniform access to the files of a directory, a tar archive and a zip archive.

use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use zip::ZipArchive;

use crate::base::directory;
use crate::etcd_files::archive::ArchiveFile;

/// A directory with more entries is not searched. It is probably not the one that the operator means.
const MAX_ENTRIES: usize = 50_000;

pub(super) struct ListedFile {
    /// Relative to the container, without a leading `./`.
    pub(super) path: String,
    pub(super) size: u64,
}

/// Receives the time of a file's last change, and its content.
pub(super) type FileTaker<'t> = &'t mut dyn FnMut(Option<Timestamp>, &mut dyn Read) -> Result<(), String>;

pub(super) trait Container {
    fn list(&self) -> Vec<ListedFile>;

    /// `number` is a position in the list.
    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String>;
}

/// The regular files below a directory of this machine.
#[derive(Default)]
pub(super) struct Tree {
    root: PathBuf,
    files: Vec<(PathBuf, u64)>,
}

impl Tree {
    /// `depth` is the number of levels of subdirectories to read. Links to directories are not followed.
    pub(super) fn read(root: &Path, depth: usize) -> io::Result<Self> {
        let mut files = Vec::new();
        let mut pending = vec![(PathBuf::new(), depth)];
        let mut seen = 0;

        while let Some((dir, depth)) = pending.pop() {
            let entries = match fs::read_dir(root.join(&dir)) {
                Ok(entries) => entries,
                Err(error) if dir.as_os_str().is_empty() => return Err(error),
                Err(error) => return Err(io::Error::new(error.kind(), format!("{}: {error}", dir.display()))),
            };

            for entry in entries {
                let entry = entry?;
                seen += 1;
                if seen > MAX_ENTRIES {
                    return Err(io::Error::other("it has too many files to search them for a backup"));
                }

                let path = dir.join(entry.file_name());
                if entry.file_type()?.is_dir() {
                    if depth > 0 && !is_ignored(&entry.file_name().to_string_lossy()) {
                        pending.push((path, depth - 1));
                    }
                } else if let Ok(metadata) = fs::metadata(entry.path())
                    && metadata.is_file()
                {
                    files.push((path, metadata.len()));
                }
            }
        }

        files.sort();
        Ok(Self { root: root.to_owned(), files })
    }

    pub(super) fn locate(&self, number: usize) -> PathBuf {
        self.root.join(&self.files[number].0)
    }
}

/// Whether a file or directory with this name is hidden, belongs to the file system, or is an unfinished transfer.
pub(super) fn is_ignored(name: &str) -> bool {
    let extension = name.rsplit_once('.').map(|(_, extension)| extension);
    name.starts_with('.') || matches!(name, "__MACOSX" | "lost+found") || matches!(extension, Some("part" | "chunk"))
}

impl Container for Tree {
    fn list(&self) -> Vec<ListedFile> {
        let list = |(path, size): &(PathBuf, u64)| ListedFile { path: path.display().to_string(), size: *size };
        self.files.iter().map(list).collect()
    }

    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String> {
        let mut file = directory::open(self.locate(number)).map_err(|error| error.to_string())?;
        take(None, &mut file)
    }
}

pub(super) struct Tar<'f> {
    pub(super) file: &'f File,
    pub(super) entries: Vec<ArchiveFile>,
}

impl Container for Tar<'_> {
    fn list(&self) -> Vec<ListedFile> {
        let list =
            |entry: &ArchiveFile| ListedFile { path: entry.path.trim_start_matches('/').to_owned(), size: entry.size };
        self.entries.iter().map(list).collect()
    }

    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String> {
        let wanted = &self.entries[number];
        let text = |error: io::Error| error.to_string();
        let mut file = self.file.try_clone().map_err(text)?;
        if !wanted.sparse {
            file.seek(SeekFrom::Start(wanted.offset)).map_err(text)?;
            return take(timestamp(wanted.modified), &mut file.take(wanted.size));
        }

        // Unlike reading at the offset, this reader fills the holes.
        file.rewind().map_err(text)?;
        let mut archive = tar::Archive::new(file);
        for entry in archive.entries_with_seek().map_err(text)? {
            let mut entry = entry.map_err(text)?;
            if entry.raw_file_position() == wanted.offset {
                return take(timestamp(wanted.modified), &mut entry);
            }
        }
        Err(format!("{} is gone", wanted.path))
    }
}

impl Container for ZipArchive<BufReader<File>> {
    fn list(&self) -> Vec<ListedFile> {
        let list = |number| {
            let name = self.name_for_index(number)?.ok()?;
            let size = self.by_index_data(number).ok()?.size();
            Some(ListedFile { path: name.trim_start_matches("./").trim_start_matches('/').to_owned(), size })
        };
        // A file whose name cannot be read keeps its index, and is never chosen.
        (0..self.len()).map(|number| list(number).unwrap_or(ListedFile { path: String::new(), size: 0 })).collect()
    }

    /// zip records times without a time zone: the time of the archive itself is more reliable.
    fn open(&mut self, number: usize, take: FileTaker<'_>) -> Result<(), String> {
        let mut file = self.by_index(number).map_err(|error| zip_error(&error))?;
        take(None, &mut file)
    }
}

pub(super) fn zip_error(error: &zip::result::ZipError) -> String {
    use zip::result::ZipError;
    match error {
        ZipError::UnsupportedArchive(reason) if *reason == ZipError::PASSWORD_REQUIRED => {
            "it has a password: unpack it with `unzip`, then take what comes out".to_owned()
        }
        ZipError::InvalidArchive(reason) => format!("it is cut off or damaged ({reason})"),
        error => error.to_string(),
    }
}

pub(super) fn timestamp(seconds: u64) -> Option<Timestamp> {
    let seconds = i64::try_from(seconds).ok().filter(|seconds| *seconds > 0)?;
    Timestamp::from_second(seconds).ok()
}
