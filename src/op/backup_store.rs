//! Requests to the backup store on the bastion. The store has a directory per cluster, with a subdirectory per backup.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::DataDirState;
use super::host::old_data_dirs::LeavingData;
use super::keys::{CompareKeys, KeysCompared, KeysRestored, RestoreKeys};
use super::v2::V2Member;
use crate::backup_list::off_site::{Deletions, OffSiteCopies, OffSiteRecord};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::id::RunId;
use crate::cluster::description::ClusterDescription;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::cluster::version::Version;
use crate::etcd_files::host_files::FileListing;
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::{Agreement, BackupSource, Form};

/// An operation on the backup store of the transport's cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum BackupStoreOp {
    // Queries.
    /// All backups.
    List,
    /// Finds a backup by name. A directory without a manifest is incomplete and is ignored.
    Find { name: String },
    /// Like `Find`, but also verifies the file's digest. Corruption is recorded, so that the backup is not selected
    /// again.
    Check { name: String },
    /// The leased keys in the file of a backup.
    LeasedKeys(Box<StoredBackup>),
    /// The description of the cluster in a backup, which may be an off-site copy. Fails if the backup has none.
    ReadDescription(Box<StoredBackup>),
    /// Decrypts the host files of such a backup, and lists those that may be put back. Fails if it has none.
    ListHostFiles(Box<StoredBackup>),
    /// Samples the file of a backup at these revisions.
    SampleKeys { backup: Box<StoredBackup>, revisions: Vec<u64> },
    /// The free space for backups, in bytes.
    FreeSpace,
    /// Compares keys of a backup with those of the cluster, and keeps the list of differences for a run.
    CompareKeys(CompareKeys),
    /// Finds an etcd binary on this machine, for upload to hosts that lack it.
    Tool { name: String },
    /// This machine's last record of the off-site copies.
    UploadRecord,
    /// Lists the current copies in every off-site location.
    OffSiteCopies,

    // Changes.
    /// Streams a snapshot from one endpoint into the store, and renames it into place once its hash is verified. The
    /// snapshot is at least as new as a preceding linearizable read from that endpoint.
    ///
    /// The call's timeout applies to each response, so the stream can run as long as it makes progress.
    Take(TakeSnapshot),
    /// Like `Take`, for a history snapshot. It has the data of the member, and needs no quorum.
    SaveHistory(TakeSnapshot),
    /// Verifies the digests, pages and keys of a backup again, with `boot` also by starting a temporary etcd from it, and records the result.
    Verify { name: String, boot: bool, run: Option<RunId> },
    /// Downloads a file or directory from a host into the store.
    Fetch(Fetch),
    /// Stores old data of a host as a suspect backup, even if it is corrupt. Then deletes it there, if it is still
    /// identical. Returns the backup, or none for an empty directory. If the name is taken, the next free one is used.
    MoveOldData { data: LeavingData, name: String },
    /// Imports a local file or directory created by another tool. Returns the backup.
    Add(Add),
    /// Creates and returns a backup of the readable parts of damaged data.
    Salvage(Salvage),
    /// Extracts the database from a data directory archive. Returns it as a new, restorable backup.
    Extract { from: String, name: String },
    /// Rewrites a backup's keys into a database that every etcd version can restore. Returns the new backup.
    Rewrite { from: String, name: String },
    /// Copies a backup with authentication disabled. Returns the new backup.
    DisableAuth { from: String, name: String },
    /// Copies a backup as of an earlier revision. Returns the new backup.
    Rewind { from: String, revision: u64, name: String },
    /// Copies a backup and its manifest to a directory outside the store.
    Copy { name: String, to: String },
    /// Removes backups that the retention rules no longer keep.
    Remove { names: Vec<String> },
    /// Updates the off-site copies: sends missing ones, then removes those that the retention rules no longer keep.
    SyncOffSite {
        /// The copies that may be deleted. `None` sets no limit.
        only: Option<Deletions>,
    },
    /// Downloads and returns a backup from off-site storage.
    Download { name: String },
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
    /// The member has no quorum, so the snapshot cannot be compared with the cluster's revision.
    pub without_quorum: bool,
    /// The members that may serve the v2 API. The keys of the first one that does are saved too.
    pub v2_members: Vec<V2Member>,
    /// The hosts that the backup describes.
    pub hosts: MemberHosts,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Fetch {
    pub name: String,
    pub host: String,
    /// The path of a tar archive on the host.
    pub path: String,
    pub sha256: String,
    pub form: Form,
    /// Corrupt data is stored and marked as damaged instead of refused.
    pub keep_damaged: bool,
    /// The time of the copy; `None`: unknown.
    pub taken: Option<Timestamp>,
    pub source: BackupSource,
    /// The hosts that the backup describes. `None` for old data, which the present hosts would not describe.
    pub hosts: Option<MemberHosts>,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

/// The hosts of the members, by their names in the inventory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberHosts {
    pub all: Vec<String>,
    /// Those whose member has responded.
    pub responding: Vec<String>,
    /// The hosts that the operator has declared dead, with or without a member.
    pub dead: Vec<String>,
}

impl MemberHosts {
    /// `observed` is `None` if the cluster could not be queried.
    pub fn new(observed: Option<&Observed>, dead: &[String]) -> Self {
        let mut hosts = Self { dead: dead.to_vec(), ..Self::default() };
        let Some(observed) = observed else { return hosts };

        // An endpoint outside the member list is a spare host, or belongs to another cluster.
        for state in observed.members.iter().filter(|state| state.member.is_some() || !observed.member_list_known) {
            let Some(host) = &state.host else { continue };
            hosts.all.push(host.clone());
            if state.standing != MemberHealth::Unreachable {
                hosts.responding.push(host.clone());
            }
        }
        hosts
    }
}

/// A request to salvage a backup from a cluster's damaged data directories.
#[derive(Clone, Debug, PartialEq)]
pub struct Salvage {
    pub name: String,
    pub from: Vec<DamagedData>,
    /// Only replay the first source's WAL onto the newest intact database or backup that it continues.
    pub replay: bool,
    /// The hosts whose etcd binary may apply the WAL, in the order of preference.
    pub etcd_hosts: Vec<String>,
    pub source: BackupSource,
    pub run: Option<RunId>,
    pub step: Option<String>,
}

/// The location of damaged data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DamagedData {
    /// `None`: on this machine.
    pub host: Option<String>,
    /// The data directory; on this machine also a database file or a backup.
    pub data: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
}

/// A request to import a file or directory created by another tool.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Add {
    pub name: String,
    /// A snapshot, a database or a data directory, also compressed or within a directory or archive.
    pub from: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
    /// Take it for the output of `etcdctl backup` instead of detecting its form.
    pub v2_backup: bool,
    /// Reuse an existing backup with the same content. If the name is taken, use the next free one.
    pub reuse: bool,
    /// Of several backups in a directory or archive, take a damaged one.
    pub wants_damaged: bool,
}

impl BackupStoreOp {
    /// The query that makes a backup comparable with these data directories. `None`: all of them are ahead of it.
    pub fn sample_for<'d>(
        backup: &StoredBackup,
        data_dirs: impl IntoIterator<Item = &'d DataDirState>,
    ) -> Option<Self> {
        let own = backup.manifest.content.store_revision();
        let revisions = data_dirs.into_iter().map(|data_dir| data_dir.revision);
        let mut revisions: BTreeSet<u64> = revisions.filter(|revision| (2..=own).contains(revision)).collect();
        if revisions.is_empty() {
            return None;
        }

        revisions.insert(own);
        Some(Self::SampleKeys { backup: Box::new(backup.clone()), revisions: revisions.into_iter().collect() })
    }

    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::List
                | Self::Find { .. }
                | Self::Check { .. }
                | Self::LeasedKeys(_)
                | Self::ReadDescription(_)
                | Self::ListHostFiles(_)
                | Self::SampleKeys { .. }
                | Self::FreeSpace
                | Self::CompareKeys(_)
                | Self::Tool { .. }
                | Self::UploadRecord
                | Self::OffSiteCopies
        )
    }

    /// For errors and traces.
    pub fn description(&self) -> String {
        match self {
            Self::List => "list the backups".to_owned(),
            Self::Find { name } => format!("find backup {name}"),
            Self::Check { name } => format!("check backup {name}"),
            Self::SampleKeys { backup, .. } => format!("look up revisions in backup {}", backup.manifest.name),
            Self::LeasedKeys(backup) => format!("read the leased keys of backup {}", backup.manifest.name),
            Self::ReadDescription(backup) => format!("read the description in backup {}", backup.manifest.name),
            Self::ListHostFiles(backup) => format!("read the host files of backup {}", backup.manifest.name),
            Self::FreeSpace => "check the disk space for backups".to_owned(),
            Self::Tool { name } => format!("find {name} on this machine"),
            Self::UploadRecord => "read the record of off-site copies".to_owned(),
            Self::OffSiteCopies => "list the off-site copies".to_owned(),
            Self::SyncOffSite { .. } => "sync the off-site copies".to_owned(),
            Self::Download { name } => format!("fetch backup {name}"),
            Self::Take(_) | Self::SaveHistory(_) => "take a snapshot".to_owned(),
            Self::Verify { name, .. } => format!("verify backup {name}"),
            Self::Fetch(fetch) => format!("fetch {}", fetch.path),
            Self::MoveOldData { data, .. } => format!("move {} on {} to the backup store", data.path, data.host),
            Self::Add(add) => format!("add {} to the backups", add.from),
            Self::Salvage(_) => "salvage damaged data".to_owned(),
            Self::Extract { from, .. } => format!("extract the database from backup {from}"),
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
pub enum BackupStoreResponse {
    BackupList(BackupList),
    Found(Option<Box<StoredBackup>>),
    Leased(Box<Leased>),
    Description(Box<ClusterDescription>),
    HostFiles(FileListing),
    KeySamples(Box<[KeySample]>),
    FreeSpace(u64),
    KeysCompared(Box<KeysCompared>),
    KeysRestored(KeysRestored),
    Tool(Option<LocalTool>),
    UploadRecord(OffSiteRecord),
    OffSiteCopies(Vec<OffSiteCopies>),
    Done,
}

/// An etcd binary on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalTool {
    pub path: String,
    pub sha256: String,
    pub version: Version,
}
