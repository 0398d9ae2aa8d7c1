//! The state of a member's data directory, and the judgments about it.
//!
//! - Can etcd start from it? See `integrity`.
//! - Which of two has the newer data? See `relation`.
//! - Does the host have better data elsewhere? See `set_aside`.

mod entry_evidence;
mod exit_message;
mod integrity;
mod key_evidence;
mod listing;
mod member_dir;
mod membership;
mod peer_address;
mod raft_evidence;
mod relation;
mod set_aside;

use std::collections::BTreeSet;

use serde::Serialize;

pub use self::integrity::{CheckedFiles, SegmentSelection};
pub use self::key_evidence::MIN_BUMP;
pub use self::listing::Listing;
pub use self::member_dir::{MemberDir, MemberPaths};
pub use self::peer_address::{DoubtedPeerUrl, resolves_to_host};
pub use self::raft_evidence::MIN_COMMON_VOTERS;
pub use self::relation::{Proof, Relation};
pub use self::set_aside::{FoundData, SetAsideData, SetAsideSearch};
use crate::cluster::member::{Id, Member, MemberIds};
use crate::cluster::version::Version;
use crate::etcd_files::Manifest;
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::leased::Leased;
use crate::etcd_files::wal::{EntryId, Position, WalSample, WalSpan};
use crate::host::service::ServiceState;

/// The content of a host's data directory. Read without changing it; while etcd runs it may be a moment old.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataDirState {
    pub data_dir: Option<String>,
    /// The WAL directory, if it is outside the data directory.
    pub wal_dir: Option<String>,
    /// The data directory exists, and is not empty.
    pub has_data: bool,
    /// The database is blank, although the cluster had keys. See [`Self::into_reinitialized`].
    pub was_reinitialized: bool,
    /// The IDs of that blank data. They are the old ones if etcd has bootstrapped with the same settings.
    pub reinitialized_as: Option<MemberIds>,
    /// etcd is running with this data directory.
    pub running: bool,
    /// The host has a unit for etcd.
    pub has_unit: bool,
    pub fenced: bool,
    /// The installed version of etcd.
    pub version: Option<Version>,
    /// The cluster version in the database. After a restore, it is that of the backup.
    pub cluster_version: Option<Version>,
    /// etcd is a binary of the host, so it can also run on temporary data. The one in a container image cannot.
    pub has_etcd_binary: bool,
    /// The bytes that a temporary etcd can use, in /var/tmp or in the data directory.
    pub scratch_space: u64,
    /// The bytes of all WAL segments.
    pub wal_size: u64,
    pub member: Option<Id>,
    pub cluster: Option<Id>,
    /// The highest raft term known to this member, which does not show how new its data is.
    pub term: u64,
    /// The commit index in the WAL.
    pub commit: u64,
    /// The index of the last log entry that the database contains.
    pub consistent_index: u64,
    /// The term of the last entry in the log.
    pub last_term: u64,
    pub last_index: u64,
    pub revision: u64,
    pub role: MemberRole,
    /// The voters, according to this data directory.
    pub voters: Vec<Id>,
    pub members: Vec<Member>,
    /// It contains keys of the v2 API, which are outside the database.
    pub v2_data: bool,
    /// The alarms in the database, such as `NOSPACE`. Most callers need [`Self::alarms_after_replay`].
    pub alarms: Vec<String>,
    /// The alarms that the unapplied requests raise.
    pub unapplied_alarms: Vec<String>,
    pub auth_enabled: bool,
    /// Present members that the database also lists as removed: etcd 3.6 would remove them.
    pub wrongly_removed: Vec<Id>,
    /// The size of the database file in bytes.
    pub db_size: u64,
    /// The reasons why etcd cannot start from this data. Empty if it is intact.
    pub damage: Vec<String>,
    /// Remarks other than damage.
    pub notes: Vec<String>,
    /// Why some pages of the database were not read: a start may still find damage there.
    pub unread_reason: Option<String>,
    /// The database can be restored, even if the WAL is damaged.
    pub database_intact: bool,
    /// It contains keys of Kubernetes.
    pub kubernetes: bool,
    /// The number of WAL requests that the database has not applied yet.
    pub unapplied: u64,
    /// The peer URL that the other members use for this one, if it no longer leads to this host.
    pub stale_peer_url: Option<String>,
    /// Other usable data directories on this host, sorted by [`SetAsideData::sort_newest_first`]. If the current data
    /// is intact, only newer ones are listed.
    pub set_aside: Vec<SetAsideData>,
    /// The leased keys in the database and in the unapplied requests.
    pub leased: Leased,
    pub wal_end: WalEnd,
    /// Set if the WAL is intact, but etcd cannot apply it to the database next to it.
    pub wal_span: Option<WalSpan>,
    /// The members that the database lists as removed.
    pub removed: Vec<Id>,
    /// It was made by a restore. etcd purges the evidence after some raft snapshots.
    pub restored: bool,
    /// The database as of `revision`, and as of the earlier revisions that were looked up.
    pub samples: Vec<KeySample>,
    /// Where the terms begin in the part of the WAL that was read.
    pub term_starts: Vec<Position>,
    pub wal_sample: WalSample,
    /// Its own entries at the indexes of other members' samples.
    pub looked_up_entries: Vec<EntryId>,
}

/// The position at which new records are appended to a WAL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WalEnd {
    /// The path of the last segment.
    pub segment: String,
    /// The offset after its last valid record.
    pub offset: u64,
    /// The checksum of that record.
    pub crc: u32,
    /// An incomplete record follows it.
    pub torn: bool,
    /// The member's vote in its current term.
    pub vote: u64,
    /// The request ID of the last entry, or 0.
    pub request: u64,
}

/// The member's role, according to its data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum MemberRole {
    Voter,
    Learner,
    /// Its data says that it was removed from the cluster.
    Removed,
    #[default]
    Unknown,
}

/// The disk space that a temporary etcd needs for a database and a WAL of this many bytes.
pub fn replay_space(data_size: u64) -> u64 {
    // For the WAL segments that etcd preallocates, and for a member on the same disk.
    const RESERVED_BYTES: u64 = 256 << 20;
    data_size.saturating_mul(2).saturating_add(RESERVED_BYTES)
}

impl DataDirState {
    /// What is known before any file is read.
    pub fn from_service(service: &ServiceState) -> Self {
        Self {
            data_dir: service.storage.data_dir.clone(),
            wal_dir: service.storage.wal_dir.clone(),
            has_data: service.storage.data_dir_exists && !service.storage.data_dir_empty,
            running: service.process.main_pid.is_some() || !service.storage.holders.is_empty(),
            has_unit: service.unit.exists,
            fenced: service.changes.fenced,
            version: service.software.version,
            ..Self::default()
        }
    }

    /// A database outside a data directory, for [`Self::relation_to`].
    pub fn from_database(cluster: Option<Id>, revision: u64, samples: Vec<KeySample>) -> Self {
        Self { has_data: true, database_intact: true, cluster, revision, samples, ..Self::default() }
    }

    pub fn from_backup(manifest: &Manifest, samples: Vec<KeySample>) -> Self {
        let content = &manifest.content;
        let wal_end = content.log_end.unwrap_or_default();
        Self {
            member: manifest.source.member_id.filter(|_| manifest.salvaged.is_none()),
            consistent_index: content.applied_index,
            last_term: wal_end.term,
            last_index: wal_end.index,
            alarms: content.alarms.clone(),
            ..Self::from_database(manifest.source.cluster_id, content.store_revision(), samples)
        }
    }

    /// Whether the cluster has ever elected a leader. Until then, restored data has only entries of term 1.
    pub fn has_served(&self) -> bool {
        self.has_data && self.last_term > 1
    }

    /// Whether the data was restored without etcdops and has not served yet. etcdops would have kept the host fenced.
    pub fn is_restored_by_hand(&self) -> bool {
        self.restored && !self.has_served() && !self.fenced
    }

    /// Whether the database is intact and has never had a key.
    pub fn is_blank(&self) -> bool {
        self.has_data && self.database_intact && self.revision <= 1 && self.unapplied == 0 && !self.v2_data
    }

    /// The alarms that may be active once etcd has applied the WAL.
    pub fn alarms_after_replay(&self) -> BTreeSet<&String> {
        self.alarms.iter().chain(&self.unapplied_alarms).collect()
    }

    /// Whether a restore also applies the entries that are only in the WAL.
    pub fn restore_replays_wal(&self) -> bool {
        if !self.database_intact || self.unapplied == 0 {
            return false;
        }
        // With an alarm, etcd may have rejected the entries.
        if !self.alarms.is_empty() {
            return false;
        }

        // v2 data is restored by another method.
        let is_intact_v3_data = self.is_intact() && !self.v2_data && self.revision > 0;
        let wal_continues_database = self.consistent_index > 0 && self.wal_continues(self.consistent_index);
        is_intact_v3_data || wal_continues_database
    }

    /// Whether [`Self::wal_span`] has every entry that follows this index.
    pub fn wal_continues(&self, index: u64) -> bool {
        self.wal_span.as_ref().is_some_and(|span| (span.after..=self.last_index).contains(&index))
    }

    /// Whether the WAL was read up to its last entry. The end of a corrupt WAL is unknown.
    pub fn has_readable_wal(&self) -> bool {
        self.is_intact() || self.wal_span.is_some()
    }

    /// The entries that follow the database, but precede the readable part of the WAL. Each may have been a write.
    pub fn count_purged_entries(&self) -> u64 {
        self.wal_span.as_ref().map_or(0, |span| span.after.saturating_sub(self.consistent_index))
    }

    /// The index up to which entries are known to be committed.
    pub fn committed(&self) -> u64 {
        self.commit.max(self.consistent_index)
    }

    /// Whether the WAL's commit index is behind the database. `force-new-cluster` truncates the WAL at that index, so
    /// members that join later would miss entries.
    pub fn is_wal_commit_behind(&self) -> bool {
        self.commit < self.consistent_index
    }

    /// Entries that a forced start discards: some of them may have been acknowledged.
    pub fn uncommitted(&self) -> u64 {
        self.last_index.saturating_sub(self.committed())
    }

    /// Describes the commit index and any uncommitted entries.
    pub fn describe_position(&self) -> String {
        let text = format!("committed up to {}", self.committed());
        match self.uncommitted() {
            0 => text,
            1 => text + ", 1 entry after that, possibly acknowledged",
            many => format!("{text}, {many} entries after that, possibly acknowledged"),
        }
    }

    /// A sort key for voters of the same cluster. Newer data ranks higher.
    pub fn rank(&self) -> (u64, u64, u64) {
        (self.committed(), self.last_term, self.last_index)
    }

    /// The revision after a start, when etcd has applied the committed entries of the log.
    pub fn revision_after_replay(&self) -> u64 {
        let committed_after_database = self.committed().saturating_sub(self.consistent_index);
        self.revision + self.unapplied.min(committed_after_database)
    }

    /// Whether etcd has committed requests to apply at its next start.
    pub fn has_unapplied(&self) -> bool {
        self.revision_after_replay() > self.revision
    }

    /// The revision of the database as etcd reports it, or `None` if the database could not be read.
    pub fn store_revision(&self) -> Option<u64> {
        if self.revision == 0 && !self.database_intact {
            return None;
        }
        // An empty database stores 0, and etcd starts it at 1.
        Some(self.revision.max(1))
    }

    /// Like [`Self::revision_after_replay`], but based on [`Self::store_revision`].
    pub fn revision_after_start(&self) -> Option<u64> {
        let replayed_writes = self.revision_after_replay() - self.revision;
        Some(self.store_revision()? + replayed_writes)
    }

    /// Treats a blank database as missing data. Use this if the cluster is known to have had keys.
    #[must_use]
    pub fn into_reinitialized(self) -> Self {
        Self {
            was_reinitialized: true,
            reinitialized_as: self.cluster.zip(self.member).map(|(cluster, member)| MemberIds { cluster, member }),
            data_dir: self.data_dir,
            wal_dir: self.wal_dir,
            running: self.running,
            has_unit: self.has_unit,
            fenced: self.fenced,
            version: self.version,
            has_etcd_binary: self.has_etcd_binary,
            scratch_space: self.scratch_space,
            set_aside: self.set_aside,
            ..Self::default()
        }
    }

    /// Whether its blank member has the IDs of a voter of `other`, and can therefore vote there.
    pub fn is_reinitialized_voter_of(&self, other: &Self) -> bool {
        self.reinitialized_as
            .is_some_and(|ids| other.cluster == Some(ids.cluster) && other.voters.contains(&ids.member))
    }

    /// Whether this is the data of that member. A wrong `ssh:` or `service:` leads to the data of another etcd.
    pub fn belongs_to(&self, ids: MemberIds) -> bool {
        self.cluster == Some(ids.cluster) && self.member == Some(ids.member)
    }

    /// Neither a unit nor a data directory is known: the host may or may not have etcd.
    pub fn is_unknown(&self) -> bool {
        !self.has_unit && self.data_dir.is_none()
    }

    /// Whether this member can be the survivor and counts toward quorum.
    pub fn is_intact_voter(&self) -> bool {
        self.is_intact() && self.role == MemberRole::Voter
    }

    /// Its member is the only voter.
    pub fn is_sole_voter(&self) -> bool {
        self.member.is_some_and(|own| self.voters == [own])
    }

    /// The data directory was searched, and has no data.
    pub fn is_empty(&self) -> bool {
        self.data_dir.is_some() && !self.has_data
    }

    /// The voters, according to this data directory.
    pub fn voting_members(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| self.voters.contains(&member.id))
    }

    /// This member's own entry in the stored member list.
    pub fn own_member(&self) -> Option<&Member> {
        self.members.iter().find(|member| Some(member.id) == self.member)
    }

    /// The peer URL that the other members use for this one.
    pub fn peer_url(&self) -> Option<&str> {
        self.own_member()?.peer_urls.first().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A restore begins a new cluster, whose log is shorter.
    #[test]
    fn indexes_are_compared_only_within_one_cluster() {
        let old = |cluster, modified, commit| SetAsideData {
            cluster: Some(Id(cluster)),
            modified,
            commit,
            ..SetAsideData::default()
        };
        let mut found = [old(1, 10, 900), old(2, 20, 7), old(2, 15, 9)];
        SetAsideData::sort_newest_first(&mut found);
        assert_eq!(found.map(|old| old.commit), [9, 7, 900]);
    }

    #[test]
    fn old_data_without_a_cluster_id_is_of_an_unknown_cluster() {
        let old = SetAsideData { revision: 36, ..SetAsideData::default() };
        assert_eq!(old.describe_origin(), "an unknown cluster (revision 36, last written 1970-01-01 00:00 UTC)");
        let old = SetAsideData { cluster: Some(Id(9)), ..old };
        assert!(old.describe_origin().starts_with("cluster 9 (revision 36"));
    }
}
