//! Members that serve reads and writes under one leader. A healthy cluster has one such side.

use super::member::Id;

/// Members that follow one leader, and have answered a linearizable read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServingSide {
    pub cluster_id: Id,
    pub leader: Id,
    /// The hosts that have responded, or endpoints if the inventory has no host for them.
    pub places: Vec<String>,
    /// The IDs in its member list, if a member has reported it.
    pub members: Vec<Id>,
    pub revision: u64,
}

impl ServingSide {
    /// Whether this side has removed the leader of another one with the same cluster ID, as `force-new-cluster` does.
    pub fn has_dropped(&self, other: &Self) -> bool {
        self.cluster_id == other.cluster_id
            && self.leader != other.leader
            && !self.members.is_empty()
            && !self.members.contains(&other.leader)
    }

    /// Whether the two have the same cluster ID and different histories. During an election, members also name
    /// different leaders, but each of them is in every member list.
    pub fn is_fork_of(&self, other: &Self) -> bool {
        self.has_dropped(other) || other.has_dropped(self)
    }
}
