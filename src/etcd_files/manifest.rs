//! The description of a backup, kept next to it in the backup store.

pub mod attachments;
mod verified;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::base::humanize::{format_count, format_seconds, format_thousands};
use crate::base::id::RunId;
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;

use self::attachments::Attachments;
pub use self::verified::{BootVerification, DigestAlgorithm, Verified};
use super::client_data::ClientData;
use super::origin::Origin;
pub use super::rewound::Rewound;
use super::rewound::{ChainMismatch, Replayed};
use super::salvage::Salvaged;
use super::store_position::StorePosition;
use super::suspect::Agreement;
use super::v2_export::V2Summary;
use super::wal::Position;

/// The format of manifests.
pub const SCHEMA: &str = "etcdops/backup/v1";
/// The format of the manifests of encrypted backups. Number 2 was for encrypted backups without compression. Versions that do not know the format
/// refuse such backups instead of calling them damaged.
pub const ENCRYPTED_SCHEMA: &str = "etcdops/backup/v3";
/// The format of history snapshots and of copies as of a revision. Older versions would take them for the newest backup.
pub const HISTORY_SCHEMA: &str = "etcdops/backup/v4";
/// The newest format that this version reads.
pub const FORMAT: u32 = 4;

/// The largest normal difference between the clocks of machines that share a backup store.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);

/// The origin of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupMethod {
    /// Streamed over etcd's API while the member served.
    Live,
    /// Copied from the disk of a member that was verified to be stopped.
    Cold,
    /// Made by another tool, and added with `backups add`.
    Added,
    /// Streamed by `history` or `restore-keys --revision`, usually after an accident.
    History,
}

/// The kind of file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Form {
    /// A snapshot with the digest at its end, as `etcdctl snapshot save` writes.
    Snapshot,
    /// A bare database: `member/snap/db` of a stopped member. A restore needs `--skip-hash-check`.
    Database,
    /// A tar archive of a whole data directory, with its write-ahead log and v2 data.
    DataDir,
    /// A tar archive with the output of `etcdctl backup` under `v2/`, with or without the data directory. The form does
    /// not tell whether there is any v2 data.
    V2Backup,
}

impl Form {
    /// A tar archive, not a database.
    pub fn is_archive(self) -> bool {
        matches!(self, Self::DataDir | Self::V2Backup)
    }
}

/// The member that a backup was taken from; unknown fields are `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSource {
    pub cluster_id: Option<Id>,
    pub member_id: Option<Id>,
    /// The host of the inventory.
    pub host: Option<String>,
    /// The version of etcd that it was taken from.
    pub version: Option<Version>,
    /// Set if its hash was compared because the members' data was in doubt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<Agreement>,
    /// The member had no quorum. `agreement` is then set too, so that versions without this key distrust the backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub possibly_behind: bool,
    /// The Raft index that a member without quorum had committed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_index: Option<u64>,
    /// The earlier backup whose keys are of another history. Only imports and snapshots without quorum are compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diverges_from: Option<String>,
    /// What the directory or archive around an imported file has shown.
    #[serde(default, skip_serializing_if = "Origin::is_empty")]
    pub origin: Origin,
    /// Why the keys that the v2 API serves are not in the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub v2_error: Option<String>,
}

/// The content of the database, as our reader found it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupContent {
    /// The revision of the last entry, as `snapshot status` prints it.
    pub revision: u64,
    /// The revision up to which the history was compacted.
    pub compacted: Option<u64>,
    /// The raft term of the last applied entry; not stored before 3.5.
    pub term: Option<u64>,
    /// The last applied raft index. 0: unknown.
    pub applied_index: u64,
    /// The last entry of the log that a data directory has next to its database. Backups of older versions get it at their next check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_end: Option<Position>,
    /// The number of keys, as `etcdutl snapshot status` counts from 3.6 on.
    pub keys: u64,
    /// One of the keys is empty: `snapshot restore --bump-revision` leaves an empty entry, which no client can read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nameless: bool,
    /// The number of entries in all buckets, which `etcdctl snapshot status` calls keys up to 3.5.
    pub entries: u64,
    /// Bytes of the database, as in `snapshot status`. The file may be larger, because etcd enlarges it in advance.
    pub database_size: u64,
    /// etcd's hash of the database, as `snapshot status` prints it: hex, unpadded.
    pub hash: String,
    /// `3.6.0`; not stored before 3.6.
    pub storage_version: Option<String>,
    /// The cluster's version when it was taken.
    pub cluster_version: Option<String>,
    /// The members recorded in it.
    pub members: Vec<Member>,
    /// Raised alarms, such as `NOSPACE`.
    pub alarms: Vec<String>,
    /// Users of etcd's auth.
    pub users: u64,
    /// Auth is enabled.
    pub auth: bool,
    /// `None` in the manifests of older versions. `BackupStoreOp::Check` then reads it from the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<ClientData>,
    /// Set if keys of the v2 API follow the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub v2_keys: Option<V2Summary>,
}

impl BackupContent {
    /// The first revision of an etcd that starts from it. Up to 3.4.33 and 3.5.15 a compaction drops the last entry if that is a deletion. An
    /// empty store has revision 1.
    pub fn store_revision(&self) -> u64 {
        self.revision.max(self.compacted.unwrap_or(0)).max(1)
    }

    pub fn store_position(&self) -> StorePosition {
        StorePosition { index: self.applied_index, revision: self.store_revision() }
    }

    /// Those of all recorded members.
    pub fn peer_urls(&self) -> impl Iterator<Item = &String> {
        self.members.iter().flat_map(|member| &member.peer_urls)
    }

    /// The number of keys that a client can read.
    pub fn readable_keys(&self) -> u64 {
        self.keys.saturating_sub(u64::from(self.nameless))
    }
}

/// The IDs that a start with `force-new-cluster` from a backup leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedIds {
    pub member_id: Id,
    pub cluster_id: Id,
}

/// The archive of a data directory from which a database was extracted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Extracted {
    /// The backup's name.
    pub from: String,
    /// Entries of its log that the database had not applied, and that were applied when it was extracted.
    #[serde(default)]
    pub applied_entries: u64,
    /// etcd has applied them. Otherwise etcdops has estimated their effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub applied_by_etcd: bool,
    /// Why no etcd could apply them, if that was tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_error: Option<String>,
    /// Committed entries of its log that the database had not applied. Their writes are missing.
    pub missing_entries: u64,
    /// Further entries that the log does not mark as committed. They may have been acknowledged.
    pub uncertain_entries: u64,
    /// The keys were written into a new database, which every version of etcd reads and which has no history.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub logical: bool,
    /// Authentication was enabled in the other backup, and is disabled in this one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auth_disabled: bool,
    /// Set if the later revisions of the other backup were left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewound: Option<Rewound>,
    /// Set if changes from the chain of the other backup were applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replayed: Option<Replayed>,
}

/// The encrypted file. All other sizes and digests in the manifest are those of its content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encrypted {
    /// Bytes.
    pub size: u64,
    /// Of the encrypted file, hex.
    pub sha256: String,
    pub blake3: String,
    /// The public keys to which it is encrypted.
    pub to: Vec<String>,
    /// When its content was last checked: before it was encrypted, or later with a private key.
    pub content_read: Option<Timestamp>,
    /// The content holds objects of Kubernetes.
    pub kubernetes: bool,
    /// The content was compressed with zstd before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub compressed: bool,
}

/// One backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub schema: String,
    /// The version of etcdops that wrote it. Only set in formats that not every version reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
    /// Its name in the backup store.
    pub name: String,
    /// The cluster's name in the inventory.
    pub cluster: String,
    pub taken: Timestamp,
    /// The dates of the backups that already existed and are dated later, because a clock was wrong.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taken_after: Vec<Timestamp>,
    pub how: BackupMethod,
    pub form: Form,
    pub run: Option<RunId>,
    pub step: Option<String>,
    /// The file, next to the manifest.
    pub file: String,
    /// Bytes of the file; if it is encrypted, of its content.
    pub size: u64,
    /// Of the whole file, hex.
    pub sha256: String,
    /// Of the whole file, hex. Faster to compare than SHA-256. Backups of older versions get it at their next check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blake3: Option<String>,
    /// The version of our reader that checked every page (`file::READER_VERSION`), so that the same bytes need not be checked again. `None`: an earlier
    /// version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader: Option<u32>,
    #[serde(flatten)]
    pub source: BackupSource,
    #[serde(flatten)]
    pub content: BackupContent,
    /// It is a data directory with data of etcd's v2 API. Snapshots have `v2_keys` instead.
    pub v2_data: bool,
    /// Set if it has the output of `etcdctl backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub forced: Option<ForcedIds>,
    /// Set if it was extracted from another backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extracted: Option<Extracted>,
    /// The file is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<Encrypted>,
    /// Set if it was salvaged from damaged data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salvaged: Option<Box<Salvaged>>,
    /// Set if it is old data that was deleted on its host: `HOST:PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_from: Option<String>,
    /// The cluster IDs that restores of this backup have created, the newest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_as: Vec<Id>,
    /// The description of the cluster and the host files.
    #[serde(default, skip_serializing_if = "Attachments::is_empty")]
    pub attachments: Attachments,
    /// Set if its chain has failed the comparison with the next base.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chain_mismatch: Option<ChainMismatch>,
    pub verified: Option<Verified>,
    /// The damage that the last check found.
    #[serde(default)]
    pub damage: Option<String>,
}

impl Manifest {
    /// Verified, and not found damaged since.
    pub fn is_good(&self) -> bool {
        self.verified.is_some() && self.damage.is_none()
    }

    /// The data was already corrupt on its host, so no other copy of this backup is intact.
    pub fn was_taken_damaged(&self) -> bool {
        self.damage.is_some() && self.verified.is_none() && self.how == BackupMethod::Cold
    }

    /// The warning for such a backup.
    pub fn damage_warning(&self) -> Option<String> {
        let name = &self.name;
        let damage = self.damage.as_ref().filter(|_| self.was_taken_damaged())?;
        Some(format!(
            "Backup {name} is damaged and cannot be restored ({damage}). To recover the readable data, run: {}",
            etcdops("backups salvage").arg(name)
        ))
    }

    /// The raft index from which a WAL of its cluster can be replayed onto it. A database that etcdops has rewritten keeps an outdated index.
    pub fn replay_index(&self) -> Option<u64> {
        let is_unchanged = self.salvaged.is_none() && self.extracted.is_none() && self.content.alarms.is_empty();
        Some(self.content.applied_index)
            .filter(|index| *index > 0 && is_unchanged && self.is_good() && !self.may_have_wrong_data())
    }

    /// Whether it was made from data that had more writes than could be read or replayed.
    pub fn lacks_writes(&self) -> bool {
        self.extracted.as_ref().is_some_and(|made| made.missing_entries + made.uncertain_entries > 0)
            || self.salvaged.as_ref().is_some_and(|salvaged| !salvaged.is_complete())
    }

    /// Whether etcdops has replayed WAL entries without etcd. Such a backup never counts as free of loss.
    pub fn has_estimated_writes(&self) -> bool {
        self.extracted.as_ref().is_some_and(|made| made.applied_entries > 0 && !made.applied_by_etcd)
            || self.salvaged.as_ref().is_some_and(|salvaged| salvaged.has_replay())
    }

    /// Why no etcd could apply the WAL from which this backup was made.
    pub fn replay_error(&self) -> Option<&str> {
        let of_extraction = self.extracted.as_ref().and_then(|extracted| extracted.etcd_error.as_deref());
        of_extraction.or_else(|| self.salvaged.as_ref()?.etcd_error.as_deref())
    }

    /// Whether it has only the keys of another backup, in the form that every version of etcd reads.
    pub fn is_logical(&self) -> bool {
        self.extracted.as_ref().is_some_and(|extracted| extracted.logical)
    }

    /// Whether it is a copy of another backup with authentication disabled.
    pub fn has_auth_disabled(&self) -> bool {
        self.extracted.as_ref().is_some_and(|extracted| extracted.auth_disabled)
    }

    /// Whether it is an altered copy of another backup, which it cannot replace.
    pub fn is_altered(&self) -> bool {
        self.is_logical() || self.has_auth_disabled() || self.rewound().is_some()
    }

    /// Whether it has data of the v2 API and can restore it: one host starts from it, and the others join.
    pub fn is_v2_backup(&self) -> bool {
        self.v2_data && self.forced_ids().is_some()
    }

    /// Whether it is an archive whose database has all its data, and can be restored like a snapshot.
    pub fn is_cold(&self) -> bool {
        self.form.is_archive() && !self.is_v2_backup() && self.content.revision > 0
    }

    /// Whether it has only the output of `etcdctl backup`, without the data directory of a member.
    pub fn is_etcdctl_backup(&self) -> bool {
        self.form == Form::V2Backup && self.how != BackupMethod::Cold && self.content.log_end.is_none()
    }

    /// Whether it is the output of `etcdctl backup` and has no v3 data, as without `--with-v3`.
    pub fn omits_v3_data(&self) -> bool {
        self.is_etcdctl_backup() && self.content.revision == 0
    }

    /// The IDs after a forced start from it. `etcdctl backup` invents new ones; a data directory keeps its own.
    pub fn forced_ids(&self) -> Option<ForcedIds> {
        match self.form {
            Form::V2Backup => self.forced,
            Form::DataDir if self.v2_data && self.source.version.is_none_or(Version::has_v2_api) => self.source_ids(),
            _ => None,
        }
    }

    /// The member's IDs, if its v2 data is restored from its own data directory.
    ///
    /// The output of `etcdctl backup` is the second choice. It omits the membership entries of the WAL, which shifts the
    /// v2 index. A replay then loses writes with `prevIndex`, and gives in-order keys other names.
    pub fn own_v2_ids(&self) -> Option<ForcedIds> {
        self.source_ids().filter(|_| self.v2_data && !self.is_etcdctl_backup())
    }

    fn source_ids(&self) -> Option<ForcedIds> {
        Some(ForcedIds { member_id: self.source.member_id?, cluster_id: self.source.cluster_id? })
    }

    /// The version of the member that it is from, or else that of the data.
    pub fn etcd_version(&self) -> Option<Version> {
        self.source.version.or_else(|| self.content.cluster_version.as_deref()?.parse().ok())
    }

    /// Bytes of the stored file.
    pub fn stored_size(&self) -> u64 {
        self.encrypted.as_ref().map_or(self.size, |encrypted| encrypted.size)
    }

    /// Whether `snapshot restore` accepts it. From an archive of a data directory, the database must be extracted first.
    pub fn is_restorable(&self) -> bool {
        matches!(self.form, Form::Snapshot | Form::Database)
    }

    /// Whether it is dated in the future, by more than a normal difference of clocks. Its age is then unknown.
    pub fn is_dated_in_future(&self, now: Timestamp) -> bool {
        self.taken.duration_since(now) > CLOCK_SKEW
    }

    /// Its age as text, to go before "ago". For files of other tools only the file's time is known, which copying may have changed. Of the
    /// moment at which a plan was begun, only the minute is known.
    pub fn format_age(&self, now: Timestamp) -> String {
        if self.is_dated_in_future(now) {
            return "an unknown time".to_owned();
        }
        match (self.how, now.duration_since(self.taken).as_secs().max(0)) {
            (BackupMethod::Added, age) if self.source.origin.dated_by.is_some() => format_seconds(age),
            (BackupMethod::Added, age) => format!("at least {} (by the time of its file)", format_seconds(age)),
            (BackupMethod::Live | BackupMethod::Cold | BackupMethod::History, ..120) => {
                "less than 2 minutes".to_owned()
            }
            (BackupMethod::Live | BackupMethod::Cold | BackupMethod::History, age) => format_seconds(age),
        }
    }

    /// Describes how it falls short of a complete and trusted backup.
    pub fn describe_shortcomings(&self) -> Option<String> {
        let warnings = self
            .describe_suspicion()
            .into_iter()
            .chain(self.describe_missing_parts())
            .chain(self.describe_v2_omissions())
            .chain(self.source.origin.list_omissions());
        warnings.reduce(|first, second| format!("{first}; {second}"))
    }

    /// Describes the parts that it lacks, compared with a complete backup.
    pub fn describe_missing_parts(&self) -> Option<String> {
        if let Some(salvaged) = &self.salvaged {
            return Some(salvaged.describe());
        }
        if self.replayed().is_some() && self.content.v2_keys.is_some() {
            return Some("its v2 keys are those of its base, because changes of the v2 API are not stored".to_owned());
        }
        if let Some(rewound) = self.rewound().filter(|_| self.replayed().is_none()) {
            return Some(rewound.describe());
        }
        if self.omits_v3_data() {
            let content = if self.v2_data { "only v2 data" } else { "no keys at all" };
            return Some(format!("it has {content}, and `etcdctl backup` omits all v3 keys without --with-v3"));
        }
        if (self.form, self.how, &self.extracted) == (Form::Database, BackupMethod::Added, &None) {
            let text = "it is a bare database: if it was copied while etcd ran, its last changes may be missing; a restore skips its hash check";
            return Some(text.to_owned());
        }

        let Extracted { from, applied_entries, missing_entries, uncertain_entries, logical, .. } =
            self.extracted.as_ref()?;
        let entries = match (missing_entries, uncertain_entries) {
            (0, 0) if *logical => {
                return Some(format!(
                    "it has the keys of backup {from} with their last values, revisions and leases, and users and roles, but no history: \
                     clients that watch must read everything again"
                ));
            }
            (0, 0) if self.has_estimated_writes() => {
                return Some(format!(
                    "etcdops has estimated the effect of {} in the WAL of backup {from}, because no etcd of that version could run here. \
                     It has no key history, so watch clients must resync",
                    format_count(*applied_entries, "entry", "entries")
                ));
            }
            (0, 0) => return None,
            (0, more) => format!("{}, possibly acknowledged,", format_count(*more, "entry", "entries")),
            (known, 0) => format_count(*known, "committed entry", "committed entries"),
            (known, more) => format!(
                "{} and {} more, possibly acknowledged,",
                format_count(*known, "committed entry", "committed entries"),
                format_thousands(*more)
            ),
        };
        Some(format!(
            "{entries} in the log of backup {from} had not reached its database: what was written there is missing. With the data directory that \
             {from} was made from, `etcdops backups salvage DIRECTORY` also reads the log"
        ))
    }
}

#[cfg(test)]
pub(crate) mod tests;
