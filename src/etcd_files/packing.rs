//! Recognises packed and encrypted files, and files that are not backups, by their first bytes.

use std::fs::File;
use std::path::Path;

use super::archive;
use super::source::{FileSource, ReadAt};
use crate::base::hint::{Command, Hint};
use crate::base::quote::quote;

/// A packed or encrypted form of a backup that etcdops can open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    Gzip,
    Zstd,
    /// One of the compression policies of gardener.
    Zlib,
    Zip,
    Tar,
    /// Encrypted to keys, by age.
    Age,
}

impl Packing {
    /// Recognises the form by the first bytes, not by the file's name.
    pub fn of<S: ReadAt + ?Sized>(source: &S) -> Option<Self> {
        match read_magic(source)?.as_slice() {
            [0x1f, 0x8b, _, _, ..] => Some(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Self::Zstd),
            [0x78, 0x01 | 0x9c | 0xda, ..] => Some(Self::Zlib),
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Some(Self::Zip),
            start if AGE_MAGIC.iter().any(|magic| start.starts_with(magic)) => Some(Self::Age),
            _ => archive::is_archive(source).then_some(Self::Tar),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip file",
            Self::Zstd => "zstd file",
            Self::Zlib => "zlib file",
            Self::Zip => "zip archive",
            Self::Tar => "tar archive",
            Self::Age => "file encrypted by age",
        }
    }
}

const AGE_MAGIC: [&[u8]; 2] = [b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----"];

/// The first bytes of a file: more than the longest known magic number has, or all of them.
fn read_magic<S: ReadAt + ?Sized>(source: &S) -> Option<Vec<u8>> {
    let mut start = vec![0; usize::try_from(source.size().min(40)).ok()?];
    source.read_at(0, &mut start).ok()?;
    Some(start)
}

/// A kind of file that etcdops does not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnsupportedFormat {
    magic: &'static [u8],
    /// Its name, with an article.
    pub what: &'static str,
    /// The command that writes the content of the file in its last argument to the standard output. Only files that may
    /// contain a backup have one.
    unpack_command: Option<&'static str>,
}

const fn packed(magic: &'static [u8], what: &'static str, unpack_command: &'static str) -> UnsupportedFormat {
    UnsupportedFormat { magic, what, unpack_command: Some(unpack_command) }
}

const fn non_backup(magic: &'static [u8], what: &'static str) -> UnsupportedFormat {
    UnsupportedFormat { magic, what, unpack_command: None }
}

const FOREIGN: &[UnsupportedFormat] = &[
    packed(b"\xfd7zXZ\0", "an xz file", "xz -dc"),
    packed(b"BZh", "a bzip2 file", "bzip2 -dc"),
    packed(b"\x04\x22\x4d\x18", "an lz4 file", "lz4 -dc"),
    packed(b"\x1f\x9d", "a compress (.Z) file", "gzip -dc"),
    packed(b"LZIP", "an lzip file", "lzip -dc"),
    packed(b"7z\xbc\xaf\x27\x1c", "a 7z archive", "7z x -so"),
    packed(b"Rar!", "a rar archive", "unrar p -inul"),
    packed(b"-----BEGIN PGP MESSAGE-----", "encrypted by PGP", "gpg -d"),
    packed(b"Salted__", "encrypted by `openssl enc`", "openssl enc -d -aes-256-cbc -pbkdf2 -in"),
    non_backup(b"SQLite format 3\0", "a SQLite database, which k3s keeps when it runs without etcd"),
    non_backup(b"{", "a text file (JSON)"),
    non_backup(b"apiVersion:", "a text file (YAML of Kubernetes)"),
];

impl UnsupportedFormat {
    pub fn of<S: ReadAt + ?Sized>(source: &S) -> Option<Self> {
        let start = read_magic(source)?;
        FOREIGN.iter().find(|kind| start.starts_with(kind.magic)).copied()
    }

    pub fn may_contain_backup(self) -> bool {
        self.unpack_command.is_some()
    }
}

/// The commands that unpack a file that etcdops cannot open, and continue with `next_command` and the new file.
pub fn suggest_unpack_command(file: &Path, next_command: Command) -> Option<Hint> {
    let source = FileSource::new(File::open(file).ok()?).ok()?;
    let unpack_command = UnsupportedFormat::of(&source)?.unpack_command?;
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let name = if Path::new(stem.as_ref()).extension().is_some() { stem.into_owned() } else { format!("{stem}.db") };
    let from = quote(&file.display().to_string());
    let to = quote(&name);
    Some(Hint::text(format!("{unpack_command} {from} >{to} && ")) + next_command.arg(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hint::etcdops;

    #[test]
    fn files_are_recognised_by_their_first_bytes() {
        let packing = |bytes: &[u8]| Packing::of(bytes);
        assert_eq!(packing(&[0x1f, 0x8b, 8, 0, 0]), Some(Packing::Gzip));
        assert_eq!(packing(b"PK\x03\x04rest"), Some(Packing::Zip));
        assert_eq!(packing(&[0x28, 0xb5, 0x2f, 0xfd, 0]), Some(Packing::Zstd));
        assert_eq!(packing(&[0; 600]), None);
        assert_eq!(packing(b""), None);
        let what = |bytes: &[u8]| UnsupportedFormat::of(bytes).map(|kind| kind.what);
        assert_eq!(what(b"\xfd7zXZ\0more"), Some("an xz file"));
        assert_eq!(what(b"{\"a\":1}"), Some("a text file (JSON)"));
        assert_eq!((what(b""), what(&[0; 64])), (None, None));
    }

    #[test]
    fn the_unpack_hint_quotes_its_paths() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("my snap.db.xz");
        crate::base::files::write_private(&file, b"\xfd7zXZ\0").unwrap();
        let shown = quote(&file.display().to_string());
        assert_eq!(
            suggest_unpack_command(&file, etcdops("backups add")).unwrap().to_string(),
            format!("xz -dc {shown} >'my snap.db' && etcdops backups add 'my snap.db'")
        );
        crate::base::files::write_private(&file, b"{}").unwrap();
        assert_eq!(suggest_unpack_command(&file, etcdops("backups add")), None);
    }
}
