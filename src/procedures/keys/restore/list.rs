//! The list of differences between a cluster and a backup, and the progress of writing it to the cluster.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::handling::Handling;
use super::refused;
use crate::base::directory::{self, Directory, Entry};
use crate::base::file_draft::FileDraft;
use crate::base::files::{create_private_dir, read_prefix, write_cache};
use crate::base::format;
use crate::base::hash::Blake3Writer;
use crate::base::ownership::{self, Kind};
use crate::etcd_files::key_value::Revision;
use crate::op::keys::KeysRestored;
use crate::op::{CallError, THIS_MACHINE};

const PROGRESS: &str = "progress.json";
/// The format of the list and of its progress.
const SCHEMA: &str = "etcdops/key-changes/v1";
/// The format of a list with Kubernetes objects, whose entries have a [`Handling`] and are not sorted by key.
const ORDERED_SCHEMA: &str = "etcdops/key-changes/v2";
const FORMAT: u32 = 2;

/// One difference.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    #[serde(serialize_with = "encoded", deserialize_with = "decoded")]
    pub key: Vec<u8>,
    /// The revision of its last change in the cluster; 0: the cluster has no such key.
    #[serde(rename = "seen")]
    pub mod_revision: u64,
    /// The main and the sub revision of its value in the backup; `None`: the key is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<(u64, u64)>,
    /// The key is overwritten even if it is attached to a lease (`--leased`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub despite_lease: bool,
    #[serde(default, skip_serializing_if = "Handling::is_default")]
    pub(super) object: Handling,
}

impl Difference {
    /// `+` added, `~` another value, `-` deleted.
    pub fn sign(&self) -> char {
        match (self.mod_revision, self.value) {
            (_, None) => '-',
            (0, Some(_)) => '+',
            _ => '~',
        }
    }

    /// False for the first of two writes of one key.
    pub fn is_final(&self) -> bool {
        !self.object.reserve
    }

    pub(super) fn is_in_cluster(&self) -> bool {
        self.mod_revision > 0
    }

    pub fn revision(&self) -> Option<Revision> {
        self.value.map(|(main, sub)| Revision { main, sub })
    }
}

fn encoded<S: Serializer>(key: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&BASE64_STANDARD.encode(key))
}

fn decoded<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    BASE64_STANDARD.decode(text).map_err(serde::de::Error::custom)
}

/// How much of a list has been written to the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WrittenKeys {
    schema: String,
    /// Bytes of the list.
    pub(super) place: u64,
    /// Bytes of values.
    pub(super) bytes: u64,
    pub(super) complete: bool,
    pub(super) restored: KeysRestored,
    /// Kubernetes objects were written, and must be verified at the end.
    #[serde(default)]
    pub(super) verify: bool,
    /// The places of the objects that were skipped, and are therefore not verified.
    #[serde(default)]
    pub(super) unwritten: Vec<u64>,
}

/// A new list. Its digest becomes its name.
pub(super) struct ListDraft {
    dir: PathBuf,
    out: Blake3Writer<BufWriter<FileDraft>>,
}

impl ListDraft {
    pub(super) fn begin(dir: &Path) -> Result<Self, CallError> {
        Self::with_schema(dir, SCHEMA)
    }

    pub(super) fn begin_ordered(dir: &Path) -> Result<Self, CallError> {
        Self::with_schema(dir, ORDERED_SCHEMA)
    }

    fn with_schema(dir: &Path, schema: &str) -> Result<Self, CallError> {
        create_private_dir(dir).map_err(|error| refused("keep a list of keys", error))?;
        let begin = || {
            if ownership::claim(dir, Kind::KeyLists).is_err() {
                // Without the marker, the only consequence is that the directory is not deleted later.
                let _ = ownership::mark_new_directory(dir, SCHEMA.as_bytes());
            }
            let mut out =
                Blake3Writer::new(BufWriter::new(FileDraft::create_next_to(&Directory::open(dir)?.entry("list"))?));
            writeln!(out, "{schema}")?;
            Ok(out)
        };
        let out = begin().map_err(|error| failed(&error))?;
        Ok(Self { dir: dir.to_owned(), out })
    }

    pub(super) fn add(&mut self, difference: &Difference) -> Result<(), CallError> {
        let mut add = || {
            serde_json::to_writer(&mut self.out, difference)?;
            self.out.write_all(b"\n")
        };
        add().map_err(|error: io::Error| failed(&error))
    }

    /// Syncs the list to the disk, and returns its BLAKE3.
    pub(super) fn finish(self) -> Result<String, CallError> {
        let (out, digest) = self.out.finish();
        let finish = || {
            let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
            file.commit(&Entry::at(&self.dir.join(&digest))?)
        };
        finish().map_err(|error| failed(&error))?;
        Ok(digest)
    }
}

fn failed(error: &io::Error) -> CallError {
    CallError::new(crate::op::Fault::from_disk_error(error), "keep a list of keys", THIS_MACHINE, error.to_string())
}

/// The list of a run.
pub struct KeyChangeList {
    path: PathBuf,
    file: BufReader<File>,
    /// Where the next line begins, in bytes.
    place: u64,
    line: String,
}

impl KeyChangeList {
    pub(super) fn open(path: PathBuf) -> Result<Option<Self>, CallError> {
        let file = match directory::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(failed(&error)),
        };
        let mut opened = Self { path, file: BufReader::new(file), place: 0, line: String::new() };
        opened.next_line()?;
        format::parse_format_version(Some(opened.line.trim()), FORMAT, None)
            .map_err(|reason| refused("read a list of keys", reason))?;
        Ok(Some(opened))
    }

    /// Removes the list, which is written. The progress stays, in case the end of the run was not recorded.
    pub(super) fn remove(self) {
        let _ = ownership::delete(&self.path, Kind::KeyList);
    }

    /// The BLAKE3 of the whole file.
    pub(super) fn digest(&self) -> Result<String, CallError> {
        let read = || {
            let mut hash = Blake3Writer::new(io::sink());
            io::copy(&mut directory::open(&self.path)?, &mut hash)?;
            Ok(hash.finish().1)
        };
        read().map_err(|error| failed(&error))
    }

    pub(super) fn progress(dir: &Path) -> WrittenKeys {
        let text = read_prefix(&dir.join(PROGRESS), u64::MAX).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    /// Stores the progress without waiting for the disk: after a power cut some keys are compared again.
    pub(super) fn keep(dir: &Path, progress: &WrittenKeys) -> Result<(), CallError> {
        let progress = WrittenKeys { schema: SCHEMA.to_owned(), ..progress.clone() };
        let text = serde_json::to_vec(&progress).unwrap_or_default();
        write_cache(&dir.join(PROGRESS), &text).map_err(|error| refused("keep the progress", error))
    }

    /// Continues with the line that begins there.
    pub(super) fn go_to(&mut self, place: u64) -> Result<(), CallError> {
        self.file.seek(SeekFrom::Start(place)).map_err(|error| failed(&error))?;
        self.place = place;
        Ok(())
    }

    /// Where the next line begins, in bytes.
    pub(super) fn place(&self) -> u64 {
        self.place
    }

    fn next_line(&mut self) -> Result<(), CallError> {
        self.line.clear();
        let read = self.file.read_line(&mut self.line).map_err(|error| failed(&error))?;
        self.place += read as u64;
        Ok(())
    }

    /// The highest revision that one of the remaining values has in the backup.
    pub(super) fn find_last_revision(mut self) -> Result<u64, CallError> {
        let mut last = 0;
        while let Some(difference) = self.next_difference()? {
            last = last.max(difference.revision().unwrap_or_default().main);
        }
        Ok(last)
    }

    /// The next difference, in the order of the writes.
    pub fn next_difference(&mut self) -> Result<Option<Difference>, CallError> {
        self.next_line()?;
        if self.line.is_empty() {
            return Ok(None);
        }
        let read = serde_json::from_str(&self.line);
        read.map(Some).map_err(|error| refused("read a list of keys", error))
    }
}
