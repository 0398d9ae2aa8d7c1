//! The condition `quorum`.

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::model::{Model, ModelMember};
use crate::op::Observations;
use crate::step::condition::{Condition, ConditionKind, HostParameter, Verdict, refuse};
use crate::step::{Deferred, StepContext, membership};

/// The cluster keeps its quorum through a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QuorumSurvives {
    /// The kind of change.
    pub survives: Change,
    /// The affected member: host, name or hex ID. Not needed for `add`. Default: the step's host.
    #[serde(default)]
    pub of: Option<Deferred<String>>,
    /// The member is added as a learner, which does not vote.
    #[serde(default)]
    pub learner: bool,
}

pub const KIND: ConditionKind =
    ConditionKind::new::<QuorumSurvives>("quorum").overridable().defaults_to_step_host(HostParameter::One("of"));

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    Stop,
    Restart,
    Add,
    Remove,
    Promote,
}

/// Advice if etcd's ports cannot be reached from here.
pub fn unreachable_ports_hint() -> Hint {
    etcdops("config check") + "; if only the hosts can reach etcd's ports: `api: ssh` in the inventory"
}

impl QuorumSurvives {
    fn target_member<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        self.of.as_ref().and_then(Deferred::known).map_or_else(|| context.host_name(), String::as_str)
    }

    /// Applies the change and reports whether there is a quorum before and after.
    fn simulate(&self, context: &StepContext<'_>, model: &Model) -> Verdict {
        if model.is_quorum_unreachable() {
            return refuse(
                format!(
                    "the cluster has quorum, but some of its members are unreachable from here: {}",
                    model.quorum_summary()
                ),
                unreachable_ports_hint(),
            );
        }
        if !model.has_quorum() {
            let saw = format!("quorum is lost already: {}", model.quorum_summary());
            return refuse(saw, etcdops("recover"));
        }

        let word = if self.survives == Change::Add { "" } else { self.target_member(context) };
        let target = match model.find_preferring_host(word) {
            Ok(target) => target,
            Err(ambiguous) => return refuse(ambiguous.to_string(), ambiguous.hint()),
        };
        let is_target = |member: &ModelMember| target == Some(member);

        let mut after = model.clone();
        match self.survives {
            Change::Stop | Change::Restart => {
                for member in after.members.iter_mut().filter(|member| is_target(member)) {
                    member.up = false;
                }
            }
            Change::Remove => after.members.retain(|member| !is_target(member)),
            Change::Promote => {
                for member in after.members.iter_mut().filter(|member| is_target(member)) {
                    member.learner = false;
                }
            }
            Change::Add => after.members.push(membership::unstarted_member(self.learner)),
        }

        if self.survives == Change::Add && !self.learner && model.voter_count() == 1 {
            // This outage is inevitable: etcd allows it, and the plan asks the operator about it.
            return Ok("a single voter: no quorum until the new one has started".to_owned());
        }
        if after.has_quorum() {
            return Ok(format!("afterwards {}", after.quorum_summary()));
        }
        let saw = format!("quorum would be lost ({})", after.quorum_summary());
        refuse(saw, etcdops("health"))
    }
}

impl Condition for QuorumSurvives {
    fn describe(&self, context: &StepContext<'_>) -> String {
        let change = match self.survives {
            Change::Stop => "the stop",
            Change::Restart => "the restart",
            Change::Add => "one more member",
            Change::Remove => "the removal",
            Change::Promote => "the promotion",
        };
        let of =
            if self.survives == Change::Add { String::new() } else { format!(" of {}", self.target_member(context)) };
        format!("quorum survives {change}{of}")
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        self.simulate(context, &observations.cluster()?.model())
    }

    fn evaluate_on_model(&self, context: &StepContext<'_>, model: &Model) -> Option<Verdict> {
        Some(self.simulate(context, model))
    }
}
