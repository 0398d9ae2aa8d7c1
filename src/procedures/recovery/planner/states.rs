//! The input of the planner: the state of each member, and what else is available.

use std::collections::BTreeSet;

use super::{Basis, HostFault};
use crate::cluster::member::Id;
use crate::cluster::model::quorum_size;
use crate::op::data_dir::DataDirState;

/// Whether etcdops can work on a member's host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reach {
    Reachable,
    /// etcd cannot run there until the operator repairs or abandons the host.
    Faulty,
    /// The host is fenced, and gets no member.
    Abandoned,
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
pub(super) enum Process {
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
pub(super) enum Data {
    /// It is intact, and has every write that is known to be committed.
    Current,
    /// Like `Current`, but some database pages were not read.
    Unverified,
    /// It is intact, but lacks committed writes.
    Stale,
    /// It is stale, and its member would not vote for one with current data: it has a later term, or knows none of
    /// them.
    Forked,
    Damaged,
    /// There is no data, or it could not be read.
    Absent,
    /// It belongs to another member or cluster.
    Foreign,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Voter,
    Learner,
    /// A voter that was added, but has never started.
    Unstarted,
    /// A former member whose host still has its data.
    Removed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberCondition {
    /// The member's host, or its ID if the inventory has no host for it.
    pub name: String,
    pub reach: Reach,
    pub process: Process,
    pub data: Data,
    pub role: Role,
}

impl MemberCondition {
    /// Whether the member counts in the size of the quorum.
    pub(super) fn votes(&self) -> bool {
        matches!(self.role, Role::Voter | Role::Unstarted)
    }

    pub(super) fn serves(&self) -> bool {
        self.process == Process::Serves
    }

    pub(super) fn is_intact(&self) -> bool {
        matches!(self.data, Data::Current | Data::Unverified | Data::Stale)
    }

    /// Whether etcdops can start this voter from its own data.
    pub(super) fn can_start(&self) -> bool {
        self.can_survive() && self.process != Process::Fenced
    }

    /// Whether this is a voter with intact data on a host where etcd can run.
    pub(super) fn can_survive(&self) -> bool {
        self.role == Role::Voter && self.reach == Reach::Reachable && self.is_intact()
    }

    /// Whether etcdops can read the data and fence etcd.
    pub(super) fn is_managed(&self) -> bool {
        matches!(self.reach, Reach::Reachable | Reach::Faulty | Reach::Abandoned)
    }
}

/// Whether the cluster has quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Service {
    Down,
    Up,
    /// It has quorum, but serves older data than it had before.
    RolledBack,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Situation {
    pub service: Service,
    /// The cluster that is recovered. `None`: no data directory names it.
    pub id: Option<Id>,
    /// The member with the newest data comes first.
    pub members: Vec<MemberCondition>,
    /// The pairs of hosts whose peer connection fails in at least one direction.
    pub cuts: BTreeSet<(String, String)>,
    /// The hosts without a member that are ready for one, the preferred one first.
    pub spares: Vec<String>,
    /// The hosts that have too little disk space to get a member, or to be rebuilt from.
    pub full: Vec<HostFault>,
    /// The hosts without a member that could take one after a repair.
    pub unfit_spares: Vec<HostFault>,
    /// The number of voters that the inventory declares, or 0.
    pub declared: usize,
    pub faults: Vec<HostFault>,
    /// Every host with a fault is abandoned.
    pub abandons_faulty: bool,
    /// The members' peer URLs still lead to their hosts.
    pub can_start: bool,
    /// etcd can be started with `force-new-cluster`.
    pub can_force: bool,
}

impl Situation {
    /// The sorted names of the members that `wanted` selects.
    pub(super) fn names(&self, wanted: impl Fn(&MemberCondition) -> bool) -> Vec<String> {
        let mut names: Vec<String> =
            self.members.iter().filter(|member| wanted(member)).map(|member| member.name.clone()).collect();
        names.sort();
        names
    }

    /// The number of voters that a quorum needs.
    pub(super) fn quorum(&self) -> usize {
        quorum_size(self.members.iter().filter(|member| member.votes()).count())
    }

    /// A data directory whose WAL cannot be read does not name its cluster.
    pub(super) fn includes(&self, data_dir: &DataDirState) -> bool {
        data_dir.cluster.zip(self.id).is_none_or(|(own, id)| own == id)
    }

    pub(super) fn list_faults_on(&self, hosts: &[String]) -> Vec<HostFault> {
        self.faults.iter().filter(|fault| hosts.contains(&fault.host)).cloned().collect()
    }

    pub(super) fn is_full(&self, host: &str) -> bool {
        self.full.iter().any(|fault| fault.host == host)
    }

    /// Whether a fault rules out a start of etcd on this host.
    pub(super) fn is_blocked(&self, host: &str) -> bool {
        self.faults.iter().any(|fault| fault.host == host && (self.abandons_faulty || fault.is_certain()))
    }

    /// The faults on the members' hosts that are more than a suspicion, or that the plan avoids anyway.
    pub(super) fn list_blocking_faults(&self) -> impl Iterator<Item = &HostFault> {
        let hosts = self.names(|member| member.role != Role::Removed);
        let counts = |fault: &&HostFault| fault.basis > Basis::Log || self.abandons_faulty;
        self.faults.iter().filter(counts).filter(move |fault| hosts.contains(&fault.host))
    }

    /// A voter with all data, and the quorum of intact voters that can reach it. Stale voters must be too few to elect
    /// each other.
    pub(super) fn find_start_group(&self) -> Option<(&MemberCondition, Vec<String>)> {
        if self.service == Service::RolledBack || !self.can_start {
            return None;
        }

        let quorum = self.quorum();
        let stale = self.names(|member| member.can_start() && member.data == Data::Stale);
        if stale.len() >= quorum {
            return None;
        }

        for leader in self.members.iter().filter(|member| member.can_start() && member.data != Data::Stale) {
            let group = self.names(|member| member.can_start() && self.are_linked(&leader.name, &member.name));
            if group.len() >= quorum {
                return Some((leader, group));
            }
        }
        None
    }

    /// The newest voter on whose host a new cluster can be forced.
    pub(super) fn find_survivor(&self) -> Option<&MemberCondition> {
        if !self.can_force || !self.can_start {
            return None;
        }

        // A full disk rules out a host only if another host has space.
        let hosts = [self.names(|member| member.reach == Reach::Reachable), self.spares.clone()].concat();
        let is_space_elsewhere = hosts.iter().any(|host| !self.is_full(host));
        let lacks_space = |member: &MemberCondition| is_space_elsewhere && self.is_full(&member.name);

        let usable = self
            .members
            .iter()
            .filter(|member| member.can_survive() && !self.is_blocked(&member.name) && !lacks_space(member));
        // Of equal members the first is taken, which has the newest data.
        usable.min_by_key(|member| (member.data == Data::Stale, self.has_closed_port(&member.name)))
    }

    /// Whether the peer port of this host explains all blocked connections.
    pub(super) fn has_closed_port(&self, host: &str) -> bool {
        !self.cuts.is_empty() && self.cuts.iter().all(|(_, to)| to == host)
    }

    pub(super) fn are_linked(&self, one: &str, other: &str) -> bool {
        !self.cuts.iter().any(|(from, to)| (from == one && to == other) || (from == other && to == one))
    }
}
