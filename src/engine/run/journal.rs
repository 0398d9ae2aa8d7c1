//! The journal: one JSON line for each event, which is on disk before the run continues.

use std::fs;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Deserialize;

use super::store::{Store, StoredRun};
use crate::base::files::{Appender, FileError};
use crate::base::format;
use crate::base::id::RunId;
use crate::engine::event::{Event, FORMAT};

/// An event with its line in the journal. Clones share both.
#[derive(Clone, Debug)]
pub struct Record(Arc<SerializedEvent>);

#[derive(Debug)]
struct SerializedEvent {
    event: Event,
    line: String,
}

impl Record {
    /// # Errors
    /// Fails if the event cannot be serialized.
    pub fn from_event(event: Event) -> Result<Self, JournalError> {
        let line = serde_json::to_string(&event).map_err(|error| JournalError::Other(error.to_string()))?;
        Ok(Self(Arc::new(SerializedEvent { event, line })))
    }

    /// Without the line break.
    pub fn line(&self) -> &str {
        &self.0.line
    }
}

impl Deref for Record {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.0.event
    }
}

/// The store of records. A record that cannot be stored stops the run before the next change.
pub trait Journal: Send {
    /// Returns once the record is on disk.
    fn append(&mut self, record: &Record) -> Result<(), JournalError>;

    /// Loads another run from the same store. Returns `None` if it is missing or unreadable.
    fn load_other_run(&self, _run: &RunId) -> Option<StoredRun> {
        None
    }
}

impl<J: Journal> Journal for &mut J {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        (**self).append(record)
    }

    fn load_other_run(&self, run: &RunId) -> Option<StoredRun> {
        (**self).load_other_run(run)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    #[error("failed to write the journal: {0}")]
    Write(#[from] FileError),
    #[error("failed to read {path}: {source}")]
    Read { path: PathBuf, source: std::io::Error },
    #[error("{path}, line {line}: {reason}")]
    Damaged { path: PathBuf, line: usize, reason: String },
    #[error("{path}: {reason}")]
    Newer { path: PathBuf, reason: String },
    #[error("{path} is too large for a journal: {mebibytes} MiB, the limit is {} MiB", MAX_JOURNAL_BYTES >> 20)]
    TooLong { path: PathBuf, mebibytes: u64 },
    #[error("{0}")]
    Other(String),
}

/// Why the directory of the journals takes no data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteFault {
    DiskFull,
    NotWritable,
}

impl From<&FileError> for WriteFault {
    fn from(error: &FileError) -> Self {
        if error.is_disk_full() { Self::DiskFull } else { Self::NotWritable }
    }
}

impl JournalError {
    pub fn write_fault(&self) -> Option<WriteFault> {
        match self {
            Self::Write(error) => Some(error.into()),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub struct FileJournal {
    appender: Appender,
    /// The runs of this machine.
    store: Store,
    /// Locked for as long as this process may write.
    _lock: fs::File,
}

impl FileJournal {
    pub fn open(path: &Path, store: Store, lock: fs::File) -> Result<Self, JournalError> {
        drop_torn_line(path)?;
        Ok(Self { appender: Appender::open(path)?, store, _lock: lock })
    }
}

impl Journal for FileJournal {
    fn append(&mut self, record: &Record) -> Result<(), JournalError> {
        Ok(self.appender.append_line(record.line())?)
    }

    fn load_other_run(&self, run: &RunId) -> Option<StoredRun> {
        self.store.load(run).ok()
    }
}

/// Removes a last line without a line break: a crash has interrupted its write, so it is not a record.
fn drop_torn_line(path: &Path) -> Result<(), JournalError> {
    let read = |source| JournalError::Read { path: path.to_owned(), source };
    let text = match fs::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(read(error)),
    };

    let intact_len = complete_lines_len(&text);
    if intact_len < text.len() {
        let file = fs::OpenOptions::new().write(true).open(path).map_err(read)?;
        file.set_len(intact_len as u64).map_err(read)?;
        file.sync_all().map_err(read)?;
    }
    Ok(())
}

/// The length up to and including the last line break.
fn complete_lines_len(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1)
}

/// Larger journals are not read. For scale, a hundred steps on nine hosts take about 1 MiB.
pub const MAX_JOURNAL_BYTES: u64 = 256 << 20;

pub fn read(path: &Path) -> Result<Vec<u8>, JournalError> {
    let failed = |source| JournalError::Read { path: path.to_owned(), source };
    let bytes = fs::metadata(path).map_err(failed)?.len();
    if bytes > MAX_JOURNAL_BYTES {
        return Err(JournalError::TooLong { path: path.to_owned(), mebibytes: bytes >> 20 });
    }
    fs::read(path).map_err(failed)
}

/// The few fields of the first record that all formats have. Reading them skips most of the plan.
#[derive(Deserialize)]
struct Head {
    schema: Option<String>,
    plan: PlanHead,
}

#[derive(Deserialize)]
struct PlanHead {
    made_by: Option<String>,
    /// A newer format may have another type here.
    #[serde(default)]
    cluster: serde_json::Value,
}

fn read_head(first_line: &str) -> Option<Head> {
    #[derive(Deserialize)]
    struct FirstRecord {
        kind: RecordKind,
    }
    #[derive(Deserialize)]
    struct RecordKind {
        created: Option<Head>,
    }

    serde_json::from_str::<FirstRecord>(first_line).ok()?.kind.created
}

pub(super) fn read_cluster_name(first_line: &str) -> Option<String> {
    read_head(first_line)?.plan.cluster["name"].as_str().map(str::to_owned)
}

/// The format version in the first line. It is read separately, because a newer format may have changed all other fields.
fn read_format_version(line: &str) -> Result<u32, String> {
    // If even this part is missing, reading the whole record will fail with a better message.
    let Some(created) = read_head(line) else {
        return Ok(1);
    };
    format::parse_format_version(created.schema.as_deref(), FORMAT, created.plan.made_by.as_deref())
}

/// All records of a journal. An incomplete last line is ignored; any other damage is an error with its line number.
pub fn parse(path: &Path, bytes: &[u8]) -> Result<Vec<Event>, JournalError> {
    let damaged = |line: usize, reason: String| JournalError::Damaged { path: path.to_owned(), line, reason };
    let complete = &bytes[..complete_lines_len(bytes)];
    let text = std::str::from_utf8(complete).map_err(|error| damaged(0, error.to_string()))?;

    if let Some(first) = text.lines().next() {
        read_format_version(first).map_err(|reason| JournalError::Newer { path: path.to_owned(), reason })?;
    }

    let mut events: Vec<Event> = Vec::new();
    for (index, line) in text.lines().enumerate() {
        let event: Event = serde_json::from_str(line).map_err(|error| damaged(index + 1, error.to_string()))?;
        let last = events.last().map_or(0, |last| last.seq);
        if event.seq != last + 1 {
            return Err(damaged(index + 1, format!("record {} follows record {last}", event.seq)));
        }
        events.push(event);
    }
    Ok(events)
}
