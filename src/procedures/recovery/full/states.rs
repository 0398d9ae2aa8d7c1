//! The input of the planner: the state of each member, and what else is available.

use std::collections::BTreeSet;

/// Whether etcdops can work on a member's host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    Reachable,
    /// Nothing responds there. The host may only be powered off.
    Unreachable,
    /// The operator has declared the host dead.
    Dead,
    /// The host responds, but has neither etcd nor its data.
    Uninstalled,
    /// The member may be alive, but etcdops cannot read or control it.
    Unmanaged,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Process {
    Serves,
    /// etcd runs and responds, but is not healthy. Usually it has no leader.
    Waits,
    Hangs,
    Crashes,
    Stopped,
    /// A fence blocks the start, and lifting it is not known to be safe.
    Fenced,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    /// It is intact, and has every write that is known to be committed.
    Current,
    /// Like `Current`, but some database pages were not read.
    Unverified,
    /// It is intact, but lacks committed writes.
    Stale,
    /// No voter can start from it, but its database is intact and newer than the data of every intact voter.
    DatabaseOnly,
    Damaged,
    /// There is no data, or it could not be read.
    Absent,
    /// It belongs to another member or cluster.
    Foreign,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Voter,
    Learner,
    /// A voter that was added, but has never started.
    Unstarted,
    /// A former member whose host still has its data.
    Removed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberState {
    /// The member's host, or its ID if the inventory has no host for it.
    pub name: String,
    pub reach: Reach,
    pub process: Process,
    pub data: Data,
    pub role: Role,
}

impl MemberState {
    /// Whether the member counts in the size of the quorum.
    pub(super) fn votes(&self) -> bool {
        matches!(self.role, Role::Voter | Role::Unstarted)
    }

    pub(super) fn is_intact(&self) -> bool {
        matches!(self.data, Data::Current | Data::Unverified | Data::Stale)
    }

    /// Whether etcdops can start this voter from its own data.
    pub(super) fn can_start(&self) -> bool {
        self.can_survive() && self.process != Process::Fenced
    }

    /// Whether a cluster can be rebuilt from this member.
    pub(super) fn can_survive(&self) -> bool {
        self.role == Role::Voter && self.reach == Reach::Reachable && self.is_intact()
    }
}

/// Whether the cluster has quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    Down,
    Up,
    /// It has quorum, but serves older data than it had before.
    RolledBack,
}

/// The best verified backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub name: String,
    /// No usable data directory is newer, and each lacks writes.
    pub is_newest: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Situation {
    pub service: Service,
    /// The member with the newest data comes first.
    pub members: Vec<MemberState>,
    /// The pairs of hosts whose peer connection fails in at least one direction.
    pub cuts: BTreeSet<(String, String)>,
    /// The hosts without a member that are ready for one, the preferred one first.
    pub spares: Vec<String>,
    /// The hosts that have too little disk space to get a member, or to be rebuilt from.
    pub full: Vec<String>,
    /// The number of voters that the inventory declares, or 0.
    pub declared: usize,
    pub backup: Option<Backup>,
    /// The members' peer URLs still lead to their hosts.
    pub can_start: bool,
    /// etcd can be started with `force-new-cluster`.
    pub can_force: bool,
}

impl Situation {
    pub(super) fn are_linked(&self, one: &str, other: &str) -> bool {
        !self.cuts.iter().any(|(from, to)| from == one && to == other || from == other && to == one)
    }
}
