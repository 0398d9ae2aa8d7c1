//! The condition `cluster`.

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberHealth, MemberState, Observed};
use crate::op::Observations;
use crate::step::condition::progress::{WaitContext, WaitProgress};
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, enabled_labels, refuse};
use crate::step::{StepContext, observation};

/// Checks the cluster's health, quorum or leader.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClusterIs {
    /// All voters are healthy and quorum is verified.
    pub healthy: bool,
    /// A linearizable read succeeds.
    pub quorum: bool,
    /// A leader is known.
    pub leader: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<ClusterIs>("cluster");

impl Condition for ClusterIs {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let parts = enabled_labels(&[
            (self.healthy, "every voter is healthy"),
            (self.quorum, "the cluster has quorum"),
            (self.leader, "a leader is known"),
        ]);
        if parts.is_empty() { "the cluster responds".to_owned() } else { parts.join(", ") }
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster()?;
        let unhealthy: Vec<String> = observed
            .members
            .iter()
            .filter(|state| is_unhealthy_voter(state))
            .map(observation::describe_member)
            .collect();
        if self.healthy && !unhealthy.is_empty() {
            return refuse(format!("not healthy: {}", unhealthy.join(", ")), etcdops("health"));
        }

        if (self.quorum || self.healthy) && !observed.quorum_verified {
            return refuse("no linearizable read succeeded", etcdops("recover"));
        }
        if self.healthy && !observed.member_list_known {
            return Err(Unmet::Unknown("no member returned the member list".to_owned()));
        }
        if self.leader && observed.leader.is_none() {
            return refuse("no member knows a leader", etcdops("recover"));
        }

        Ok(summary(observed))
    }

    /// If no member responds, or a read fails in spite of a leader, the other refusals may say why.
    fn causes_other_refusals(&self, _context: &StepContext<'_>, observations: &Observations) -> bool {
        let Ok(observed) = observations.cluster() else { return false };
        observed.member_list_known && observed.leader.is_none() && !observed.quorum_verified
    }

    fn progress(
        &self,
        context: &StepContext<'_>,
        latest: &Observations,
        periodic: &Observations,
    ) -> Option<WaitProgress> {
        Some(WaitProgress::for_cluster(WaitContext { context, latest, periodic }, latest.cluster().ok()?, &|_| {
            self.healthy
        }))
    }

    fn awaited_hosts(&self, _context: &StepContext<'_>, model: &Model) -> Vec<String> {
        model.voters().filter(|voter| self.healthy && voter.up).filter_map(|voter| voter.host.clone()).collect()
    }

    fn evaluate_on_model(&self, _context: &StepContext<'_>, model: &Model) -> Option<Verdict> {
        if model.has_quorum() || model.has_unobserved_quorum && !model.out_of_reach.is_empty() {
            return None;
        }
        Some(refuse(model.quorum_summary(), etcdops("recover")))
    }
}

fn is_unhealthy_voter(state: &MemberState) -> bool {
    let voter = state.member.as_ref().is_some_and(|member| !member.learner);
    voter && state.standing != MemberHealth::Healthy
}

fn summary(observed: &Observed) -> String {
    // An endpoint of the inventory may no longer belong to a member.
    let members = || observed.members.iter().filter(|state| state.member.is_some());
    let healthy = members().filter(|state| state.standing == MemberHealth::Healthy).count();
    format!("{healthy} of {} members healthy", members().count())
}
