//! The action `member.remove`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::member::Id;
use crate::cluster::member_lookup::Ambiguous;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::cluster::version::Version;
use crate::op::{Call, CallError, EtcdOp, Observations, Rejection};
use crate::step::effects::ClusterEffect;
use crate::step::majority::{DataRisk, Majority};
use crate::step::{
    Action, ActionKind, Brief, Effects, Infeasible, Output, Probe, Risk, StepContext, membership, not_yet, observation,
};

/// Removes a member permanently. If it is already removed, the step is done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberRemove {
    /// The member: hex ID, name or host.
    pub member: String,
}

pub const KIND: ActionKind = ActionKind::new::<MemberRemove>("member.remove").with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::text("id", "The removed member's ID in hex."), Output::number("members", "How many members are left.")];

impl MemberRemove {
    /// The member's ID, which is known even after the removal: it was given, or recorded before the first attempt.
    fn id(&self, before: Option<&Value>, observed: &Observed) -> Result<Option<Id>, Ambiguous> {
        let earlier =
            before.and_then(|before| before.get("id")).and_then(Value::as_str).and_then(|text| text.parse().ok());
        if earlier.is_some() {
            return Ok(earlier);
        }
        Ok(observation::member_to_change(observed, &self.member)?.map(|member| member.id))
    }
}

impl Action for MemberRemove {
    fn effects(&self) -> Effects {
        ClusterEffect::RemovesMember { member: self.member.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::Description
    }

    fn risk(&self) -> Risk {
        Risk::Destroy
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("remove member {} from the cluster", self.member)
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn describe_loss(&self, _context: &StepContext<'_>) -> Option<String> {
        Some(format!("{} cannot rejoin with its current data", self.member))
    }

    fn check_model(&self, _context: &StepContext<'_>, model: &Model) -> Result<(), Infeasible> {
        let found = model.find(&self.member).map_err(|twice| twice.to_string())?;
        if found.is_none_or(|member| member.learner) || model.voter_count() != 1 {
            return Ok(());
        }

        let replace = etcdops("replace-member").arg(&self.member).arg("--host").placeholder("HOST");
        Err(Infeasible {
            reason: format!("{} is the only voter and cannot be removed", self.member),
            hint: Some(Hint::when("To move it to another host", replace)),
        })
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        let found = model.find(&self.member).map_err(|twice| twice.to_string())?.cloned();
        model.members.retain(|member| Some(member) != found.as_ref());
        Ok(())
    }

    fn plan_note(&self, model: &Model) -> Option<String> {
        let version = model.find_version(Version::keeps_zombies)?;
        Some(format!(
            "With etcd {version}, a removed member may reappear after an upgrade to 3.6. Upgrade \
             every member to the newest 3.5 (3.5.32 or newer) before 3.6. No action is needed until then."
        ))
    }

    fn check_majority(
        &self,
        _context: &StepContext<'_>,
        model: &Model,
        observations: &Observations,
    ) -> Result<(), DataRisk> {
        let id = model.find(&self.member).ok().flatten().and_then(|member| member.id);
        id.zip(Majority::in_model(observations, model)).map_or(Ok(()), |(id, majority)| majority.check_removal(id))
    }

    fn probe(&self, _context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = membership::require_member_list(observations)?;
        let id = self.id(before, observed)?;
        let members = observation::members(observed).count();
        match id {
            Some(id) if observed.by_id(id).is_some() => {
                if let Some(majority) = Majority::from_observations(observations) {
                    majority.check_removal(id)?;
                }
                not_yet(format!("{} is still a member", self.member))
            }
            _ => Ok(json!({ "id": id, "members": members })),
        }
    }

    fn capture_before(&self, _context: &StepContext<'_>, observations: &Observations) -> Value {
        let id = observations.cluster().ok().and_then(|observed| self.id(None, observed).ok()?);
        json!({ "id": id })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let id = self.id(None, observations.cluster().ok()?).ok()??;
        membership::call_leader(context, observations, EtcdOp::MemberRemove { id })
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let typed = |id| membership::manual_calls(context, EtcdOp::MemberRemove { id });
        self.member.parse().map_or_default(typed)
    }

    fn settle_time(&self) -> Span {
        membership::PROPOSAL_TIMEOUT
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error) || error.is(Rejection::MemberNotFound)
    }

    fn retry_delay_after_start(&self, error: &CallError) -> Option<Span> {
        membership::retry_delay_after_start(error)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::MemberRemove;
    use crate::step::membership::tests::{
        ActionTestExt, cluster_observations, member, observed, three_voters, with_context,
    };
    use crate::step::{Action, NotDone};

    fn remove(word: &str) -> MemberRemove {
        MemberRemove { member: word.to_owned() }
    }

    #[test]
    fn gone_is_done_and_a_successor_on_the_same_host_is_not_the_one() {
        with_context(|context| {
            assert!(matches!(
                remove("etcd-3").probe_with(context, None, &cluster_observations(three_voters())),
                Err(NotDone::NotYet(_))
            ));
            let two = three_voters()[..2].to_vec();
            assert!(remove("3").probe_with(context, None, &cluster_observations(two.clone())).is_ok());
            let mut successor = member(9, "etcd-3", false);
            successor.host = Some("etcd-3".to_owned());
            let mut replaced = two;
            replaced.push(successor);
            let before = json!({ "id": "3" });
            assert!(remove("etcd-3").probe_with(context, Some(&before), &cluster_observations(replaced)).is_ok());
        });
    }

    #[test]
    fn plan_warns_if_a_removed_member_may_return() {
        let mut model = observed(three_voters()).model();
        let told = remove("3").plan_note(&model).unwrap();
        assert!(told.contains("3.5.16") && told.contains("newest 3.5"), "{told}");
        for member in &mut model.members {
            member.version = "3.5.26".parse().ok();
        }
        assert_eq!(remove("3").plan_note(&model), None);
    }

    #[test]
    fn the_last_voter_stays() {
        with_context(|context| {
            let model = observed(three_voters()[..1].to_vec()).model();
            assert!(remove("etcd-1").check_model(context, &model).is_err());
        });
    }
}
