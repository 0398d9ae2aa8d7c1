//! Requests to the backup library on the bastion: one folder per cluster, one folder per backup in it.

use jiff::Timestamp;

use super::keys::{CompareKeys, KeysCompared, KeysRestored, RestoreKeys};
use crate::base::id::RunId;
use crate::cluster::version::Version;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::off_site::{Deletions, OffSiteCopies, Sent};
use crate::etcd_files::summary::WriteDigest;
use crate::etcd_files::{Agreement, BackupSource, Form, Shelf, StoredBackup};

/// An operation on the library of the transport's cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum LibraryOp {
    // ---- looks ----
    /// All backups.
    List,
    /// One backup. A folder without a manifest is an incomplete backup, and not found.
    Find { name: String },
    /// The same, after its file was compared with its digest. Damage is recorded, so that nothing chooses the backup again.
    Check { name: String },
    /// The leased keys in the file of a backup.
    LeasedKeys(Box<StoredBackup>),
    /// The last writes in the file of a backup.
    RecentWrites(Box<StoredBackup>),
    /// The free space for backups, in bytes.
    Room,
    /// Compares keys of a backup with those of the cluster, and keeps the list of differences for a run.
    CompareKeys(CompareKeys),
    /// One of etcd's programs on this machine, to be sent to hosts that lack it.
    Tool { name: String },
    /// This machine's last record of the off-site copies.
    Sent,
    /// The present copies in every off-site place.
    Copies,

    // ---- changes ----
    /// Streams a snapshot from one endpoint into the library. The snapshot is at least as new as a linearizable read through the same
    /// endpoint just before. It is hashed on the way, and gets its name once it is verified. The call's timeout is for each answer: the stream
    /// may take any time as long as it makes progress.
    Take(TakeSnapshot),
    /// Like `Take`, for a history snapshot. It has the data of the member, and needs no quorum.
    SaveHistory(TakeSnapshot),
    /// Verifies the digests, pages and keys of a backup again, with `boot` also by starting a temporary etcd from it, and records the result.
    Verify { name: String, boot: bool, run: Option<RunId> },
    /// Brings a file or folder of a host into the library.
    Fetch(Fetch),
    /// Adds a file or folder of the bastion that another tool made; the answer is the backup.
    Add(Add),
    /// Makes a backup from the readable parts of damaged data; the answer is the backup.
    Salvage(Salvage),
    /// Extracts the database from the archive of a data directory, as a separate backup that can be restored; the answer is that backup.
    Extract { from: String, name: String },
    /// Writes the keys of a backup into a new database, as a separate backup that every version of etcd can restore; the answer is that backup.
    Rewrite { from: String, name: String },
    /// Copies a backup with authentication disabled, as a separate backup; the answer is that backup.
    DisableAuth { from: String, name: String },
    /// Copies a backup as of an earlier revision, as a separate backup; the answer is that backup.
    Rewind { from: String, revision: u64, name: String },
    /// Copies the file of a backup, and its manifest, to a folder outside the library.
    Copy { name: String, to: String },
    /// Removes backups that the retention rules no longer keep.
    Remove { names: Vec<String> },
    /// Updates the off-site copies: sends missing ones, then removes those that the retention rules no longer keep.
    Send {
        /// The copies that may be deleted. `None` sets no limit.
        only: Option<Deletions>,
    },
    /// Fetches a backup from an off-site copy; the answer is the backup.
    Bring { name: String },
    /// Writes the differences that `CompareKeys` found into the cluster. After an interruption, the same call continues.
    RestoreKeys(RestoreKeys),
}

#[derive(Clone, Debug, PartialEq)]
pub struct TakeSnapshot {
    pub name: String,
    /// The client URL of the queried member.
    pub endpoint: String,
    /// Its host in the inventory.
    pub host: Option<String>,
    /// Set if its hash was compared because of a CORRUPT alarm.
    pub agreement: Option<Agreement>,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Fetch {
    pub name: String,
    pub host: String,
    /// A tar archive there.
    pub path: String,
    pub sha256: String,
    pub form: Form,
    /// Corrupt data is stored and marked as damaged instead of refused.
    pub keep_damaged: bool,
    /// The time of the copy; `None`: unknown.
    pub taken: Option<Timestamp>,
    pub source: BackupSource,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

/// Damaged copies of one cluster's data.
#[derive(Clone, Debug, PartialEq)]
pub struct Salvage {
    pub name: String,
    pub from: Vec<Damaged>,
    /// Use only the WAL of the first copy, and the newest intact database or backup that it continues.
    pub replay: bool,
    pub source: BackupSource,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

/// A damaged copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Damaged {
    /// `None`: on this machine.
    pub host: Option<String>,
    /// The data directory; on this machine also a database file or a backup.
    pub data: String,
    /// The folder of its log, if it is not in the data directory.
    pub log: Option<String>,
}

/// A file or folder made by another tool.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Add {
    pub name: String,
    /// A snapshot, a database or a data directory, also packed in gzip, zstd, zip or tar.
    pub from: String,
    /// The log of that data directory, if it is separate.
    pub wal_dir: Option<String>,
    /// The directory is what `etcdctl backup` made.
    pub v2_backup: bool,
    /// Use a backup with the same content if the library has one, and the next free name if this one is taken.
    pub reuse: bool,
}

impl LibraryOp {
    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::List
                | Self::Find { .. }
                | Self::Check { .. }
                | Self::LeasedKeys(_)
                | Self::RecentWrites(_)
                | Self::Room
                | Self::CompareKeys(_)
                | Self::Tool { .. }
                | Self::Sent
                | Self::Copies
        )
    }

    /// For errors and traces.
    pub fn what(&self) -> String {
        match self {
            Self::List => "list the backups".to_owned(),
            Self::Find { name } => format!("look for backup {name}"),
            Self::Check { name } => format!("check backup {name}"),
            Self::RecentWrites(kept) => format!("read the last writes of backup {}", kept.manifest.name),
            Self::LeasedKeys(kept) => format!("read the leased keys of backup {}", kept.manifest.name),
            Self::Room => "check the disk space for backups".to_owned(),
            Self::Tool { name } => format!("look for {name} on this machine"),
            Self::Sent => "read the record of copies".to_owned(),
            Self::Copies => "list the copies".to_owned(),
            Self::Send { .. } => "bring the copies up to date".to_owned(),
            Self::Bring { name } => format!("fetch backup {name}"),
            Self::Take(_) | Self::SaveHistory(_) => "take a snapshot".to_owned(),
            Self::Verify { name, .. } => format!("verify backup {name}"),
            Self::Fetch(fetch) => format!("fetch {}", fetch.path),
            Self::Add(add) => format!("add {} to the backups", add.from),
            Self::Salvage(_) => "salvage damaged data".to_owned(),
            Self::Extract { from, .. } => format!("take the database out of backup {from}"),
            Self::Rewrite { from, .. } => format!("write the keys of backup {from} into a new one"),
            Self::DisableAuth { from, .. } => format!("copy backup {from} with authentication disabled"),
            Self::Rewind { from, revision, .. } => format!("copy backup {from} as of revision {revision}"),
            Self::Copy { name, to } => format!("copy backup {name} to {to}"),
            Self::Remove { names } => format!("remove {} backups", names.len()),
            Self::CompareKeys(compare) => format!("compare the cluster with backup {}", compare.backup),
            Self::RestoreKeys(restore) => format!("write keys of backup {} into the cluster", restore.backup),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum LibraryAnswer {
    Shelf(Shelf),
    Found(Option<Box<StoredBackup>>),
    Leased(Box<Leased>),
    RecentWrites(Vec<WriteDigest>),
    Room(u64),
    KeysCompared(Box<KeysCompared>),
    KeysRestored(KeysRestored),
    Tool(Option<LocalTool>),
    Sent(Sent),
    Copies(Vec<OffSiteCopies>),
    Done,
}

/// A program of etcd on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalTool {
    pub path: String,
    pub sha256: String,
    pub version: Version,
}
