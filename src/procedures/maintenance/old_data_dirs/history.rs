//! Decides whether one member, backup or data directory certainly has all Raft entries of another.

use crate::cluster::member::Id;
use crate::cluster::observed::{MemberState, Observed};
use crate::etcd_files::Manifest;
use crate::etcd_files::wal::Position;
use crate::op::host::OldDataDir;

/// This many common voters rule out a `--force-new-cluster` in between. That keeps only one voter, and then reuses
/// indexes for different entries under the same cluster ID.
const MIN_COMMON_VOTERS: usize = 2;

/// The entries of a member, a backup or a data directory.
pub(super) struct History {
    cluster: Id,
    /// Whose data directory it is; `None`: that of a member that serves.
    member: Option<Id>,
    last: Position,
    /// An index that the store has applied, and its revision there.
    store: (u64, u64),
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
            store: (held.consistent_index, held.revision.max(1)),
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
            store: (index, state.revision?),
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
            store: (content.applied_index, content.store_revision()),
            members: content.members.iter().map(|member| member.id).collect(),
            ended_by: None,
        })
    }

    /// Whether both are the same data of one member.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let place = |history: &Self| (history.cluster, history.member, history.last, history.store);
        self.member.is_some() && place(self) == place(other)
    }

    /// Whether this surely has every committed entry of the other one. In doubt it has not.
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

/// Whether a store can come from one of these states to the other: an entry raises the revision by one at most. With the settings of the old
/// cluster, a restore by hand gives the new one the same IDs; its log begins again, and its revision does not.
fn is_one_store(one: (u64, u64), other: (u64, u64)) -> bool {
    let (earlier, later) = (one.min(other), one.max(other));
    later.1.checked_sub(earlier.1).is_some_and(|writes| writes <= later.0 - earlier.0)
}
