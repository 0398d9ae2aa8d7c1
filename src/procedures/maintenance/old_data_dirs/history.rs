//! Compares the Raft positions of members, backups and data directories.
//!
//! Users, leases and v2 data have no revisions, so equal keys are not enough to delete a data directory.

use crate::cluster::member::Id;
use crate::cluster::observed::{MemberState, Observed};
use crate::etcd_files::Manifest;
use crate::etcd_files::store_position::{StorePosition, is_one_store};
use crate::etcd_files::wal::Position;
use crate::op::data_dir::MIN_COMMON_VOTERS;
use crate::op::host::OldDataDir;

/// The entries of a member, a backup or a data directory.
pub(super) struct History {
    cluster: Id,
    /// Whose data directory it is; `None`: that of a member that serves.
    member: Option<Id>,
    last: Position,
    store: StorePosition,
    /// Its WAL has requests that its store lacks.
    has_unapplied: bool,
    members: Vec<Id>,
    /// The run that put older data back in its place. If etcd had begun again without its data, both have the same IDs.
    ended_by: Option<String>,
}

impl History {
    /// `None`: the data directory cannot be read.
    pub(super) fn from_data_dir(data_dir: &OldDataDir) -> Option<Self> {
        let held = data_dir.contents.as_ref()?;
        Some(Self {
            cluster: held.cluster.filter(|_| held.is_intact())?,
            member: held.member,
            last: Position { term: held.last_term, index: held.last_index },
            store: held.store_position(),
            has_unapplied: held.unapplied > 0,
            members: held.voters.clone(),
            ended_by: data_dir.run.clone().filter(|_| data_dir.is_superseded),
        })
    }

    pub(super) fn of_member(state: &MemberState, observed: &Observed) -> Option<Self> {
        let index = state.raft_applied_index.or(state.raft_index)?;
        let members = observed.members.iter().filter_map(|state| state.member.as_ref());
        Some(Self {
            cluster: state.cluster_id.or(observed.cluster_id)?,
            member: None,
            last: Position { term: state.raft_term?, index },
            store: StorePosition { index, revision: state.revision? },
            has_unapplied: false,
            members: members.map(|member| member.id).collect(),
            ended_by: None,
        })
    }

    /// `None`: its cluster is unknown.
    pub(super) fn of_backup(manifest: &Manifest) -> Option<Self> {
        let content = &manifest.content;
        // A database has only committed entries: those of any term count. It does not always know its own.
        let applied = Position { term: content.term.unwrap_or(u64::MAX), index: content.applied_index };
        Some(Self {
            cluster: manifest.source.cluster_id?,
            member: manifest.source.member_id,
            last: content.log_end.unwrap_or(applied),
            store: content.store_position(),
            has_unapplied: false,
            members: content.members.iter().map(|member| member.id).collect(),
            ended_by: None,
        })
    }

    /// Whether both are the same data of one member.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let place = |history: &Self| (history.cluster, history.member, history.store);
        self.member.is_some() && place(self) == place(other) && (self.last == other.last || !other.has_unapplied)
    }

    /// Whether this has every committed entry of the other one, provided that both have the same history.
    pub(super) fn includes(&self, other: &Self) -> bool {
        let common = other.members.iter().filter(|id| self.members.contains(id)).count();
        // A longer log is not enough: a leader that is cut off keeps writing entries in a lower term, and they are never committed.
        let reaches = self.last.term >= other.last.term && self.last.index >= other.last.index;
        (self.cluster, &self.ended_by) == (other.cluster, &other.ended_by)
            && common >= MIN_COMMON_VOTERS
            && reaches
            && is_one_store(self.store, other.store)
    }
}
