//! The action `member.update`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::model::Model;
use crate::cluster::observed::Observed;
use crate::cluster::version::Version;
use crate::op::{Call, CallError, EtcdOp, Observations};
use crate::step::effects::ClusterEffect;
use crate::step::{
    Action, ActionKind, Brief, Effects, Infeasible, NotDone, Output, Probe, StepContext, conflict, membership, not_yet,
    observation,
};

/// Changes a member's peer URLs. The member must already listen on the new URLs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberUpdate {
    /// The member: hex ID, name or host.
    pub member: String,
    /// The new peer URLs, separated by commas.
    pub peer_url: String,
}

pub const KIND: ActionKind = ActionKind::new::<MemberUpdate>("member.update").with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::text("id", "The member's ID in hex."), Output::list("peer_urls", "The member's new peer URLs.")];

impl MemberUpdate {
    fn urls(&self) -> Vec<String> {
        membership::split_urls(&self.peer_url)
    }
}

fn refusal(learner: bool, version: Option<Version>) -> Option<String> {
    (learner && version.is_none_or(Version::promotes_updated_learners)).then(|| {
        "it is a learner, and etcd before 3.5.31 and 3.6.12 would silently make it a voter. Promote it first, or remove and add it".to_owned()
    })
}

impl Action for MemberUpdate {
    fn effects(&self) -> Effects {
        ClusterEffect::UpdatesMember.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("change the peer URL")
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("change the peer URL of {} to {}", self.member, self.peer_url)
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn check_model(&self, _context: &StepContext<'_>, model: &Model) -> Result<(), Infeasible> {
        let found = model.find(&self.member).map_err(|twice| twice.to_string())?;
        let found = found.ok_or_else(|| format!("{} is not a member", self.member))?;
        if let Some(reason) = refusal(found.learner, model.lowest_version()) {
            return Err(reason.into());
        }
        membership::check_urls(&self.urls(), Some(found), model)
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        let found = model.find(&self.member).map_err(|twice| twice.to_string())?.cloned();
        for member in model.members.iter_mut().filter(|member| Some(&**member) == found.as_ref()) {
            member.peer_urls = self.urls();
        }
        Ok(())
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = membership::require_member_list(observations)?;
        let found = observation::member_to_change(observed, &self.member)?;
        let Some(member) = found else {
            return conflict(format!("{} is not in the member list", self.member));
        };
        if membership::same_urls(&member.peer_urls, &self.urls()) {
            return Ok(json!({ "id": member.id, "peer_urls": member.peer_urls }));
        }
        // An old plan may have been made without this check.
        membership::check_url_syntax(&self.urls()).map_err(NotDone::Conflict)?;
        let lowest = observed.model().lowest_version();
        match refusal(member.learner, lowest) {
            Some(reason) => conflict(reason),
            None => not_yet(format!("its peer URL is {}", member.peer_urls.join(", "))),
        }
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        let id = observation::member_to_change(observed, &self.member).ok()??.id;
        let op = EtcdOp::MemberUpdate { id, peer_urls: self.urls() };
        membership::call_leader(context, observations, op)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        let peer_urls = self.urls();
        let typed = |id| membership::manual_calls(context, EtcdOp::MemberUpdate { id, peer_urls });
        self.member.parse().map_or_default(typed)
    }

    fn settle_time(&self) -> Span {
        membership::PROPOSAL_TIMEOUT
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        membership::is_temporary(error)
    }
}

#[cfg(test)]
mod tests {
    use super::MemberUpdate;
    use crate::step::membership::tests::{
        ActionTestExt, cluster_observations, member, observed, three_voters, with_context,
    };
    use crate::step::{Action, NotDone};

    fn update(word: &str) -> MemberUpdate {
        MemberUpdate { member: word.to_owned(), peer_url: "http://new:2380".to_owned() }
    }

    #[test]
    fn a_learner_is_not_updated_where_that_would_promote_it() {
        with_context(|context| {
            let mut members = three_voters();
            members.push(member(4, "etcd-4", true));
            assert!(matches!(
                update("4").probe_with(context, None, &cluster_observations(members.clone())),
                Err(NotDone::Conflict(_))
            ));
            assert!(update("4").check_model(context, &observed(members.clone()).model()).is_err());
            assert!(matches!(
                update("3").probe_with(context, None, &cluster_observations(members.clone())),
                Err(NotDone::NotYet(_))
            ));
            members[2].member.as_mut().unwrap().peer_urls = vec!["http://new:2380/".to_owned()];
            assert!(update("3").probe_with(context, None, &cluster_observations(members)).is_ok());
        });
    }

    #[test]
    fn a_url_that_would_end_the_other_members_is_neither_planned_nor_sent() {
        let fatal = MemberUpdate { peer_url: "https://new:2380/etcd".to_owned(), ..update("3") };
        with_context(|context| {
            let reason = fatal.check_model(context, &observed(three_voters()).model()).unwrap_err().reason;
            assert!(reason.contains("etcd cannot read the peer URL `https://new:2380/etcd`"), "{reason}");
            assert!(matches!(
                fatal.probe_with(context, None, &cluster_observations(three_voters())),
                Err(NotDone::Conflict(_))
            ));
        });
    }
}
