//! Data of a member that was moved aside, by an earlier run or by a person, and from which etcd could start.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{DataDirState, MemberPaths, MemberRole};
use crate::base::frame::Frame;
use crate::base::printable::escape_line;
use crate::base::sort::StableSort;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::{Id, Member};
use crate::cluster::version::Version;
use crate::etcd_files::key_sample::KeySample;
use crate::etcd_files::leased::Leased;
use crate::host::service::{ServiceState, list_titled_records};

/// The limit for each reason to ignore a directory.
const MAX_IGNORED_NOTES: usize = 6;

/// An intact data directory that was moved aside, by hand or by an earlier run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetAsideData {
    pub path: String,
    pub member: Option<Id>,
    pub cluster: Option<Id>,
    pub voters: Vec<Id>,
    pub commit: u64,
    pub last_term: u64,
    pub last_index: u64,
    /// The highest revision that it can have after a start.
    pub revision: u64,
    /// When its database was written to last, in seconds since the epoch.
    pub modified: i64,
    /// It depends on the separate WAL directory that etcd currently uses.
    pub uses_current_wal: bool,
    /// Its separate WAL directory, if that was moved aside too.
    pub wal_dir: Option<String>,
    /// `path` is the `member` subdirectory rather than a full data directory.
    pub is_member_subdir: bool,
    pub leased: Leased,
    pub members: Vec<Member>,
    /// The size of the database file in bytes.
    pub db_size: u64,
    /// It contains keys of Kubernetes.
    pub kubernetes: bool,
    /// The committed requests in its WAL that its database has not applied. `revision` counts each as a write.
    pub unapplied: u64,
    /// It has an alarm or authentication, either of which can keep etcdops from changing its membership.
    pub is_restricted: bool,
    /// The oldest version of etcd that can start from it.
    pub needed_version: Option<Version>,
    pub samples: Vec<KeySample>,
}

impl SetAsideData {
    /// A sort key for voters of the same cluster. Newer data ranks higher.
    pub fn rank(&self) -> (u64, u64, u64) {
        (self.commit, self.last_term, self.last_index)
    }

    /// Whether a restore has built it, and has not put it in place yet.
    pub fn is_staged(&self) -> bool {
        self.path.rsplit_once('.').is_some_and(|(stem, suffix)| suffix == "new" && stem.contains(".etcdops-"))
    }

    /// A lower bound on the revision. Unapplied requests, such as lease grants and failed transactions, may not raise
    /// it.
    pub fn stored_revision(&self) -> u64 {
        self.revision.saturating_sub(self.unapplied)
    }

    /// Sorts by cluster, the most recently written first, and then by descending rank.
    pub fn sort_newest_first(found: &mut [Self]) {
        let mut last_written: BTreeMap<Option<Id>, i64> = BTreeMap::new();
        for data in &*found {
            let latest = last_written.entry(data.cluster).or_default();
            *latest = data.modified.max(*latest);
        }

        found.stable_sort_by_key(|data| Reverse((last_written[&data.cluster], data.cluster, data.rank())));
    }

    /// `cluster 9 (revision 36, last written 2026-11-20 03:00 UTC)`
    pub fn describe_origin(&self) -> String {
        let cluster = self.cluster.map_or_else(|| "an unknown cluster".to_owned(), |id| format!("cluster {id}"));
        let written = Timestamp::from_second(self.modified).unwrap_or_default();
        format!("{cluster} (revision {}, last written {})", self.revision, written.strftime("%Y-%m-%d %H:%M UTC"))
    }
}

/// A directory on the host that holds the data of some member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundData {
    /// When its database was changed last, in seconds since the epoch.
    modified: i64,
    is_member_subdir: bool,
    is_on_other_file_system: bool,
    path: String,
}

impl FoundData {
    fn parse(text: &str) -> Option<Self> {
        let (modified, rest) = text.split_once(' ')?;
        let (kind, path) = rest.split_once(' ')?;
        let far_kind = kind.strip_prefix("far-");
        Some(Self {
            modified: modified.parse().ok()?,
            is_member_subdir: far_kind.unwrap_or(kind) == "member",
            is_on_other_file_system: far_kind.is_some(),
            path: path.trim_end_matches('\n').to_owned(),
        })
    }

    fn member_path(&self) -> String {
        if self.is_member_subdir { self.path.clone() } else { format!("{}/member", self.path) }
    }

    /// `nested` is relative to the data directory. A WAL next to `member` was not moved with it.
    fn find_nested_wal(&self, nested: &str) -> Option<String> {
        if !self.is_member_subdir {
            return Some(format!("{}/{nested}", self.path));
        }
        Some(format!("{}/{}", self.path, nested.strip_prefix("member/")?))
    }
}

/// The search for such data next to the data directory of one service.
pub struct SetAsideSearch<'a> {
    pub service: &'a ServiceState,
    pub data_dir: &'a str,
}

impl SetAsideSearch<'_> {
    /// The WAL directory, if it is outside the data directory.
    pub fn separate_wal(&self) -> Option<&str> {
        self.service.storage.wal_dir.as_deref().filter(|_| self.service.nested_wal_dir().is_none())
    }

    pub fn parse_newest_first(records: &Frame) -> Vec<FoundData> {
        let mut found: Vec<FoundData> =
            records.all_texts("old").iter().filter_map(|text| FoundData::parse(text)).collect();
        found.stable_sort_by_key(|data| Reverse(data.modified));
        found
    }

    /// Notes about the directories that were not read because of their owner.
    pub fn describe_ignored(&self, records: &Frame) -> Vec<String> {
        let list_owners = |key| {
            let records = list_titled_records(records, key)
                .into_iter()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .take(MAX_IGNORED_NOTES);
            records.map(|(owner, path)| (owner, escape_line(&path)))
        };

        let data = self.data_dir;
        let owned = list_owners("foreign").map(|(owner, path)| {
            format!("Ignored {path}: it contains data owned by {owner}, not by root or etcd's account.")
        });
        let below = list_owners("foreign_parent").map(|(owner, path)| {
            format!(
                "Ignored {path}: {owner} owns a directory above it and could replace it. To use it, move it next to {data}."
            )
        });
        below.chain(owned).collect()
    }

    /// The WALs that the data may belong to, in the order in which they are tried. A separate WAL may still be in use,
    /// or may have been moved aside too.
    pub fn list_candidates(&self, found: &FoundData, records: &Frame) -> Vec<MemberPaths> {
        let member = found.member_path();
        let wals: Vec<String> = match (self.service.nested_wal_dir(), self.separate_wal()) {
            (Some(nested), _) => found.find_nested_wal(nested).into_iter().collect(),
            (None, Some(in_use)) => std::iter::once(in_use.to_owned()).chain(records.all_texts("old_log")).collect(),
            (None, None) => vec![format!("{member}/wal")],
        };
        wals.into_iter().map(|wal| MemberPaths { member: member.clone(), wal }).collect()
    }

    pub fn is_usable(&self, found: &FoundData, contents: &DataDirState, in_use: &DataDirState) -> bool {
        can_replace(contents, in_use)
            && (found.path.starts_with(self.data_dir) || is_of_this_host(contents, self.service))
    }

    /// Adds usable data to `in_use`. Data on another file system cannot be renamed into place, so it only gets a note.
    pub fn add_usable(&self, found: &FoundData, wal: String, contents: DataDirState, in_use: &mut DataDirState) {
        if found.is_on_other_file_system {
            in_use.notes.push(format!(
                "{} has intact data of this member, on another file system: copy it with its times (cp -a) to {}.1 and it can be put back",
                found.path, self.data_dir
            ));
            return;
        }

        let uses_current_wal = self.separate_wal() == Some(wal.as_str());
        let wal_dir = (self.separate_wal().is_some() && !uses_current_wal).then_some(wal);
        in_use.set_aside.push(SetAsideData { uses_current_wal, wal_dir, ..describe_set_aside(found, contents) });
    }
}

impl DataDirState {
    /// If `data-dir` points to the wrong directory, etcd creates new data there and the old data still exists. A restore
    /// that was abandoned before it started etcd also leaves old data.
    pub fn may_have_set_aside_data(&self, has_raft_snapshot: bool) -> bool {
        if self.is_intact() { !has_raft_snapshot || !self.has_served() } else { !self.running }
    }
}

/// Whether `old` is the intact data of a voter, and has more to offer than the data in use.
fn can_replace(old: &DataDirState, in_use: &DataDirState) -> bool {
    if !old.is_intact() || old.role != MemberRole::Voter {
        return false;
    }

    let is_same_cluster = old.cluster == in_use.cluster;
    // Only the revision of the database in use is compared: the WAL in use may not belong to it.
    if is_same_cluster && old.revision_after_replay() < in_use.revision {
        return false;
    }

    if !in_use.is_intact() {
        return true;
    }
    if is_same_cluster { old.revision_after_replay() > in_use.revision_after_replay() } else { !in_use.has_served() }
}

fn describe_set_aside(found: &FoundData, data_dir: DataDirState) -> SetAsideData {
    SetAsideData {
        path: found.path.clone(),
        is_member_subdir: found.is_member_subdir,
        member: data_dir.member,
        cluster: data_dir.cluster,
        commit: data_dir.committed(),
        last_term: data_dir.last_term,
        last_index: data_dir.last_index,
        revision: data_dir.revision_after_replay(),
        modified: found.modified,
        db_size: data_dir.db_size,
        kubernetes: data_dir.kubernetes,
        unapplied: data_dir.revision_after_replay() - data_dir.revision,
        is_restricted: data_dir.auth_enabled || !data_dir.alarms_after_replay().is_empty(),
        needed_version: data_dir.cluster_version.filter(|_| data_dir.has_served()),
        members: data_dir.members,
        voters: data_dir.voters,
        leased: data_dir.leased,
        samples: data_dir.samples,
        uses_current_wal: false,
        wal_dir: None,
    }
}

/// Whether the data belongs to the member of this host, known by its peer URL. Other members may run here, too, even of other clusters.
fn is_of_this_host(data_dir: &DataDirState, service: &ServiceState) -> bool {
    let urls = service.settings.get("initial-advertise-peer-urls");
    let known = data_dir.own_member().map_or_default(|own| own.peer_urls.as_slice());
    urls.is_some_and(|urls| {
        let mut own = urls.value.split(',').filter_map(parse_url);
        own.any(|own| known.iter().filter_map(|url| parse_url(url)).any(|known| known == own))
    })
}

#[cfg(test)]
mod tests {
    use super::FoundData;

    #[test]
    fn a_dir_named_member_is_part_of_a_data_directory() {
        let old = |text: &str| FoundData::parse(text).unwrap();
        let intact = old("9 data /var/lib/etcd/default 1");
        assert_eq!((intact.is_on_other_file_system, intact.path.as_str()), (false, "/var/lib/etcd/default 1"));
        assert_eq!(intact.member_path(), "/var/lib/etcd/default 1/member");
        assert_eq!(intact.find_nested_wal("wal").unwrap(), "/var/lib/etcd/default 1/wal");
        let part = old("9 far-member /root/member.old\n");
        assert!(part.is_on_other_file_system && part.is_member_subdir);
        assert_eq!(part.member_path(), "/root/member.old");
        assert_eq!(part.find_nested_wal("member/log").unwrap(), "/root/member.old/log");
        assert_eq!(part.find_nested_wal("log"), None, "the log stayed where it was");
        assert_eq!(FoundData::parse("x"), None);
    }
}
