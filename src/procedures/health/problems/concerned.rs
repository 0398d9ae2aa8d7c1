//! The hosts that a problem is about, for problems that are derived from the evidence as a whole.

use super::space;
use crate::cluster::observed::{MemberHealth, MemberState, Role};
use crate::cluster::version::Version;
use crate::findings::problem::Code;
use crate::observe::Evidence;
use crate::op::comparison::{Comparison, host_or_endpoint};

/// The hosts, or the endpoints of members without a host. Empty: the problem is about the cluster as a whole.
pub(super) fn hosts(evidence: &Evidence, code: Code) -> Vec<String> {
    let members = |is_affected: &dyn Fn(&MemberState) -> bool| -> Vec<String> {
        let rows = evidence.observed.members.iter();
        rows.filter(|state| state.member.is_some() && is_affected(state)).map(host_or_endpoint).collect()
    };
    match code {
        Code::DataDiffers => {
            let majority = evidence.comparison.as_ref().and_then(Comparison::majority);
            majority.iter().flat_map(|(_, others)| *others).flat_map(|group| group.names.clone()).collect()
        }
        Code::SplitBrain | Code::ForeignCluster | Code::UnconfiguredEtcd => {
            let separate = evidence.separate_clusters.iter();
            let forked = evidence.observed.forks().into_iter().flat_map(|side| side.places.clone());
            separate.map(|found| found.host.clone().unwrap_or_else(|| found.endpoint.clone())).chain(forked).collect()
        }
        Code::DatabaseNearlyFull => members(&|state| space::is_nearly_full(evidence, state)),
        Code::MemberNotInInventory => members(&|state| state.host.is_none()),
        Code::StaleMemberStore => members(&|state| state.version.is_some_and(Version::keeps_zombies)),
        Code::LearnerNotPromoted => {
            members(&|state| state.role == Some(Role::Learner) && state.standing == MemberHealth::Healthy)
        }
        _ => Vec::new(),
    }
}
