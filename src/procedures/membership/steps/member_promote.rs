//! The action `member.promote`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::cluster::version::Version;
use crate::op::{Call, CallError, EtcdOp, Observations, Rejection};
use crate::step::effects::ClusterEffect;
use crate::step::majority::{DataRisk, Majority};
use crate::step::{
    Action, ActionKind, Brief, Deferred, Effects, Output, Probe, StepContext, conflict, membership, not_yet,
    observation,
};

/// Promotes a learner to voter once it has caught up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberPromote {
    /// The learner: hex ID, name or host.
    pub id: Deferred<String>,
}

pub const KIND: ActionKind =
    ActionKind::new::<MemberPromote>("member.promote").with_outputs(&[Output::text("id", "The member's ID in hex.")]);

impl MemberPromote {
    /// The learner in the model: the one named, or else the one on the step's host.
    fn find<'m>(&self, context: &StepContext<'_>, model: &'m mut Model) -> Result<Option<&'m mut ModelMember>, String> {
        let named = match self.id.known() {
            Some(word) => model.find(word).map_err(|twice| twice.to_string())?.cloned(),
            None => None,
        };
        let host = context.host_name();
        Ok(model.members.iter_mut().find(|member| match &named {
            Some(named) => **member == *named,
            None => member.learner && (host.is_empty() || member.host.as_deref() == Some(host)),
        }))
    }
}

impl Action for MemberPromote {
    fn effects(&self) -> Effects {
        ClusterEffect::PromotesMember.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("promote to voter")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("promote {} to voter", self.id.describe_as("learner"))
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        match self.find(context, model)? {
            Some(member) => {
                member.learner = false;
                Ok(())
            }
            None => Err(format!("there is no learner {}", self.id)),
        }
    }

    fn plan_note(&self, model: &Model) -> Option<String> {
        let version = model.find_version(Version::forgets_promotions)?;
        Some(format!(
            "With etcd {version}, a promoted member may become a learner again after an upgrade to 3.6. Upgrade every member to the newest 3.5 (3.5.32 or newer) before 3.6. No action is needed until then."
        ))
    }

    fn check_majority(
        &self,
        _context: &StepContext<'_>,
        model: &Model,
        observations: &Observations,
    ) -> Result<(), DataRisk> {
        Majority::in_model(observations, model).map_or(Ok(()), |majority| majority.check_new_voter())
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = membership::require_member_list(observations)?;
        let found = observation::member_to_change(observed, self.id.known_text())?;
        match found {
            None => conflict(format!("{} is not in the member list", self.id.known_text())),
            Some(member) if member.learner => {
                self.check_majority(context, &observed.model(), observations)?;
                not_yet(format!("{} is a learner", self.id.known_text()))
            }
            Some(member) => Ok(json!({ "id": member.id })),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        let id = observation::member_to_change(observed, self.id.known_text()).ok()??.id;
        membership::call_leader(context, observations, EtcdOp::MemberPromote { id })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let typed = |id| membership::manual_calls(context, EtcdOp::MemberPromote { id });
        self.id.known_text().parse().map_or_default(typed)
    }

    fn settle_time(&self) -> Span {
        membership::PROPOSAL_TIMEOUT
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error)
            || error.is(Rejection::LearnerNotReady)
            // Another client has promoted it, or the response to our own call was lost: the probe will find a voter.
            || error.is(Rejection::NotLearner)
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(120)
    }
}

#[cfg(test)]
mod tests {
    use super::MemberPromote;
    use crate::step::membership::tests::{
        ActionTestExt, cluster_observations, member, observed, three_voters, with_context,
    };
    use crate::step::{Action, Deferred, NotDone};

    #[test]
    fn probe_distinguishes_voter_learner_and_unknown_member() {
        let promote = MemberPromote { id: Deferred::Known("4".to_owned()) };
        with_context(|context| {
            let with = |learner| {
                let mut members = three_voters();
                members.push(member(4, "etcd-4", learner));
                members
            };
            assert!(matches!(
                promote.probe_with(context, None, &cluster_observations(with(true))),
                Err(NotDone::NotYet(_))
            ));
            assert!(promote.probe_with(context, None, &cluster_observations(with(false))).is_ok());
            assert!(matches!(
                promote.probe_with(context, None, &cluster_observations(three_voters())),
                Err(NotDone::Conflict(_))
            ));
            let mut model = observed(with(true)).model();
            promote.apply_to_model(context, &mut model).unwrap();
            assert_eq!(model.voter_count(), 4);
        });
    }

    #[test]
    fn plan_warns_if_a_promotion_does_not_persist() {
        let promote = MemberPromote { id: Deferred::Known("3".to_owned()) };
        let mut model = observed(three_voters()).model();
        let told = promote.plan_note(&model).unwrap();
        assert!(told.contains("3.5.16") && told.contains("newest 3.5"), "{told}");
        for member in &mut model.members {
            member.version = "3.5.35".parse().ok();
        }
        assert_eq!(promote.plan_note(&model), None);
    }
}
