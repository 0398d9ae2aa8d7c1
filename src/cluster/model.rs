//! The expected cluster state at a point in a plan. All quorum arithmetic is in this module.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::member::Id;
use super::member_lookup::{self, Ambiguous};
use super::version::Version;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModelMember {
    /// `None` until the member has been added.
    pub id: Option<Id>,
    pub name: String,
    /// The inventory's host, if known.
    pub host: Option<String>,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub learner: bool,
    /// The process runs and takes part in the cluster.
    pub up: bool,
    pub version: Option<Version>,
}

/// The expected cluster state at a point in a plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Model {
    pub cluster_id: Option<Id>,
    pub members: Vec<ModelMember>,
    /// Hosts on which earlier steps stop etcd, including hosts without a member.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<String>,
    /// Running voters that are waiting for a quorum. They count as up only in forecasts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub waiting: BTreeSet<Id>,
    /// A linearizable read succeeded although too few voters responded, so the others are up but unreachable from this
    /// machine.
    #[serde(rename = "proved", default, skip_serializing_if = "std::ops::Not::not")]
    pub has_unobserved_quorum: bool,
    /// Members that are probably running, but unreachable from this machine. They never count as up for a change.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub out_of_reach: BTreeSet<Id>,
}

impl Model {
    pub fn voters(&self) -> impl Iterator<Item = &ModelMember> {
        self.members.iter().filter(|member| !member.learner)
    }

    pub fn voter_count(&self) -> usize {
        self.voters().count()
    }

    pub fn healthy_voters(&self) -> usize {
        self.voters().filter(|member| member.up).count()
    }

    /// Voters that must be up: a majority of all voters.
    pub fn quorum_size(&self) -> usize {
        quorum_size(self.voter_count())
    }

    pub fn has_quorum(&self) -> bool {
        self.voter_count() > 0 && self.healthy_voters() >= self.quorum_size()
    }

    /// Whether the cluster has a quorum that depends on voters this machine cannot reach.
    pub fn is_quorum_unreachable(&self) -> bool {
        self.has_unobserved_quorum && !self.has_quorum()
    }

    /// Whether the member is neither up nor only out of reach.
    pub fn is_down(&self, member: &ModelMember) -> bool {
        !member.up && member.id.is_none_or(|id| !self.out_of_reach.contains(&id))
    }

    /// Whether all serving members are outside the model, for example after one side of a split was fenced.
    pub fn is_served_elsewhere(&self) -> bool {
        self.has_unobserved_quorum && self.members.is_empty()
    }

    /// The number of further voters that may fail before the quorum is lost; `None` if it is already lost.
    pub fn fault_tolerance(&self) -> Option<usize> {
        if self.voter_count() == 0 {
            return None;
        }
        self.healthy_voters().checked_sub(self.quorum_size())
    }

    /// Counts the waiting voters as up if that results in a quorum. For display only: guards must not use a forecast to
    /// check quorum.
    #[must_use]
    pub fn forecast(&self) -> Self {
        let expected = self.with_waiting_up();
        if expected.has_quorum() { expected } else { self.clone() }
    }

    /// The cluster with the waiting voters counted as up, as `health` counts them.
    #[must_use]
    pub fn with_waiting_up(&self) -> Self {
        let mut expected = self.clone();
        let still_waits = |member: &ModelMember| {
            let is_stopped = member.host.as_ref().is_some_and(|host| self.stopped.contains(host));
            !member.learner && !is_stopped && member.id.is_some_and(|id| self.waiting.contains(&id))
        };
        for member in &mut expected.members {
            member.up |= still_waits(member);
        }
        expected
    }

    pub fn on_host(&self, host: &str) -> Option<&ModelMember> {
        self.members.iter().find(|member| member.host.as_deref() == Some(host))
    }

    pub fn on_host_mut(&mut self, host: &str) -> Option<&mut ModelMember> {
        self.members.iter_mut().find(|member| member.host.as_deref() == Some(host))
    }

    /// Finds a member by hex ID, name or host.
    ///
    /// # Errors
    /// Fails if `selector` matches several members.
    pub fn find(&self, selector: &str) -> Result<Option<&ModelMember>, Ambiguous> {
        member_lookup::find(&self.members, selector)
    }

    /// Like `find`, but host names take precedence over member names.
    ///
    /// # Errors
    /// Fails if `selector` matches several members.
    pub fn find_preferring_host(&self, selector: &str) -> Result<Option<&ModelMember>, Ambiguous> {
        member_lookup::find_preferring_host(&self.members, selector)
    }

    /// The lowest version among members that are up, which determines the cluster's behaviour.
    pub fn lowest_version(&self) -> Option<Version> {
        self.members.iter().filter(|member| member.up).filter_map(|member| member.version).min()
    }

    /// The first version of a member that satisfies the predicate.
    pub fn find_version(&self, predicate: impl Fn(Version) -> bool) -> Option<Version> {
        let mut versions = self.members.iter().filter_map(|member| member.version);
        versions.find(|version| predicate(*version))
    }

    /// A one-line summary such as `2 of 3 voters up, can lose 0`.
    pub fn quorum_summary(&self) -> String {
        let learners = self.members.len() - self.voter_count();
        let tolerance = match self.fault_tolerance() {
            Some(count) => format!("can lose {count}"),
            None if self.is_quorum_unreachable() => "the others are unreachable from here".to_owned(),
            None => format!("{} needed", self.quorum_size()),
        };
        let learners = match learners {
            0 => String::new(),
            1 => " (and 1 learner)".to_owned(),
            count => format!(" (and {count} learners)"),
        };
        format!("{} of {} voters up{learners}, {tolerance}", self.healthy_voters(), self.voter_count())
    }
}

/// The majority of `voters`.
pub const fn quorum_size(voters: usize) -> usize {
    voters / 2 + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_voter_counts_only_in_forecasts() {
        let member = |number: u64| ModelMember {
            id: Some(Id(number)),
            name: format!("etcd-{number}"),
            host: Some(format!("etcd-{number}")),
            ..ModelMember::default()
        };
        let members = (1..=3).map(member).collect();
        let mut model = Model { members, waiting: [Id(1)].into(), ..Model::default() };
        assert_eq!(model.forecast(), model, "it is alone");
        model.members[2].up = true;
        assert_eq!((model.healthy_voters(), model.has_quorum()), (1, false));
        assert_eq!((model.forecast().healthy_voters(), model.forecast().has_quorum()), (2, true));
        model.stopped.insert("etcd-1".to_owned());
        assert_eq!(model.forecast(), model, "the plan stops it");
    }
}
