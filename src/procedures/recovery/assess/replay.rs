//! Chooses the database onto which a WAL is replayed. The backup store compares their writes before it does so.

use super::Assessment;
use super::loss::{OtherLoss, ScratchShortage};
use crate::base::sort::StableSort;
use crate::cluster::version::Version;
use crate::op::data_dir::{DataDirState, replay_space};

/// The database from which a restore of one host's data starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplayBase {
    Own,
    Host(String),
    Backup,
    /// The WAL has every write since the bootstrap.
    Empty,
}

/// What can be restored from one host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restorable {
    pub base: ReplayBase,
    /// The host's data directory as if it contained that database.
    pub data: DataDirState,
}

impl Restorable {
    pub fn replays_wal(&self) -> bool {
        self.base != ReplayBase::Own || self.data.restore_replays_wal()
    }

    /// An upper bound, because a request in the WAL may have changed nothing.
    pub(super) fn revision(&self) -> u64 {
        let replayed = if self.replays_wal() { self.data.unapplied } else { 0 };
        self.data.revision.max(1) + replayed
    }

    /// As in `onto the database of etcd-2`.
    pub fn describe_base(&self) -> String {
        match &self.base {
            ReplayBase::Own => "its database".to_owned(),
            ReplayBase::Host(host) => format!("the database of {host}"),
            ReplayBase::Backup => format!("the backup at revision {}", self.data.revision),
            ReplayBase::Empty => "an empty database".to_owned(),
        }
    }
}

impl Assessment<'_> {
    /// `None`: the host has neither an intact database nor a WAL that reaches back to one.
    pub fn restorable(&self, data_dir: &DataDirState) -> Option<Restorable> {
        let own = data_dir.database_intact.then(|| Restorable { base: ReplayBase::Own, data: data_dir.clone() });
        if data_dir.restore_replays_wal() || data_dir.unread_reason.is_some() {
            return own;
        }

        let own_revision = own.as_ref().map_or(1, Restorable::revision);
        match self.replay_onto_other(data_dir) {
            Some(replayed) if replayed.revision() > own_revision => Some(replayed),
            _ => own,
        }
    }

    /// The result of replaying this host's WAL onto the newest database that it continues.
    fn replay_onto_other(&self, data_dir: &DataDirState) -> Option<Restorable> {
        let span = data_dir.wal_span.as_ref()?;
        let peers = self.databases_related_to(data_dir);

        // Of equal databases the last is chosen. Backups come after hosts, because they need no other host.
        let mut bases = Vec::new();
        for &(host, database) in &peers {
            bases.push((ReplayBase::Host(host.to_owned()), database.clone()));
        }
        for backup in self.history.backups_of(data_dir.cluster) {
            if let Some(database) = backup.to_replay_base() {
                bases.push((ReplayBase::Backup, database));
            }
        }
        let empty = DataDirState { revision: 1, db_size: data_dir.db_size, ..DataDirState::default() };
        bases.push((ReplayBase::Empty, empty));

        // With an alarm, etcd may have rejected the requests in the WAL.
        bases.retain(|(_, database)| database.alarms.is_empty() && data_dir.wal_continues(database.consistent_index));
        let (base, database) = bases.into_iter().max_by_key(|(_, database)| database.consistent_index)?;

        let mut sources = [data_dir, &database].into_iter().chain(peers.iter().map(|(_, peer)| *peer));
        let with_members = sources.find(|source| !source.members.is_empty());
        let data = DataDirState {
            members: with_members.map_or_default(|source| source.members.clone()),
            database_intact: true,
            consistent_index: database.consistent_index,
            revision: database.revision.max(1),
            unapplied: span.writes_after(database.consistent_index),
            db_size: database.db_size,
            auth_enabled: database.auth_enabled,
            kubernetes: database.kubernetes,
            leased: database.leased.clone(),
            samples: database.samples.clone(),
            ..data_dir.clone()
        };
        Some(Restorable { base, data })
    }

    /// The hosts whose etcd binary can apply the WAL of this data directory, its own host first.
    pub fn list_etcd_hosts(&self, data_dir: &DataDirState) -> Vec<String> {
        let mut hosts = self.data_dirs().read;
        hosts.retain(|(_, other)| {
            let is_same_series =
                data_dir.version.is_none_or(|own| other.version.map(Version::series) == Some(own.series()));
            other.has_etcd_binary && is_same_series
        });

        hosts.stable_sort_by_key(|(_, other)| other.member != data_dir.member);
        hosts.into_iter().map(|(host, _)| host.to_owned()).collect()
    }

    /// Why no etcd can apply the WAL of this data directory, if none can.
    pub(super) fn find_replay_obstacle(&self, data_dir: &DataDirState) -> Option<OtherLoss> {
        let versions = self.local_etcd.zip(data_dir.version);
        if versions.is_some_and(|(local, own)| local.series() == own.series()) {
            return None;
        }

        let needed = replay_space(data_dir.db_size.saturating_add(data_dir.wal_size));
        let hosts = self.list_etcd_hosts(data_dir);
        let has_space = |host: &String| self.data_dirs().on(host).is_some_and(|found| found.scratch_space >= needed);
        if hosts.iter().any(has_space) {
            return None;
        }
        Some(OtherLoss::EstimatedReplay(hosts.into_iter().next().map(|host| ScratchShortage { host, needed })))
    }

    /// Whether a WAL may have to be replayed, and no host can do that.
    pub fn may_need_local_etcd(&self) -> bool {
        self.data_dirs().states().any(|data_dir| {
            let has_wal_to_replay = data_dir.unapplied > 0 || data_dir.wal_span.is_some();
            has_wal_to_replay && self.find_replay_obstacle(data_dir).is_some()
        })
    }

    /// Adds the version of the etcd binary on this machine.
    #[must_use]
    pub fn with_local_etcd(self, local_etcd: Option<Version>) -> Self {
        Self { local_etcd, ..self }
    }

    /// The intact databases that nothing shows to be of another history.
    pub(super) fn databases_related_to(&self, data_dir: &DataDirState) -> Vec<(&str, &DataDirState)> {
        let mut others = self.data_dirs().read;
        others.retain(|(_, other)| {
            // Without its WAL, a data directory does not name its cluster.
            let is_listed =
                other.cluster.is_some() || other.members.iter().any(|member| Some(member.id) == data_dir.member);
            other.database_intact && other.consistent_index > 0 && is_listed && !other.is_separate_from(data_dir)
        });
        others
    }
}
