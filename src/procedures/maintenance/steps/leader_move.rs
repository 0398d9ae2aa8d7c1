//! The action `leader.move`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::cluster::member::Id;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberHealth, MemberState, Observed, Role};
use crate::op::{Call, CallTarget, EtcdOp, Observations};
use crate::step::effects::ClusterEffect;
use crate::step::majority::Majority;
use crate::step::membership::is_healthy_voter;
use crate::step::{Action, ActionKind, Brief, Effects, Output, Probe, StepContext, conflict, not_yet, observation};

/// Transfers leadership away from a member if it is the leader. Before etcd 3.3 it does nothing, and the plan warns.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LeaderMove {
    /// The member (host, name or hex ID) that must not lead.
    pub away_from: String,
    /// The new leader: host, name or hex ID. Default: the voter with the highest Raft index.
    #[serde(default)]
    pub to: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<LeaderMove>("leader.move").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("leader", "The current leader's ID, or none."),
    Output::bool("alone", "The member is still the leader, because no other voter can take over."),
];

impl Action for LeaderMove {
    fn effects(&self) -> Effects {
        ClusterEffect::MovesLeader { away_from: self.away_from.clone() }.into()
    }

    fn brief(&self) -> Brief {
        if self.to.is_some() { Brief::Description } else { Brief::text("hand over leadership") }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        match &self.to {
            Some(to) => format!("move leadership to {to}"),
            None => format!("move leadership away from {} if it leads", self.away_from),
        }
    }

    fn needs_root_role(&self, observed: &Observed) -> bool {
        // Some versions show the leader only to root.
        let Some(leader) = observed.leader else { return observed.members.iter().any(MemberState::denies_access) };
        let leads = |word: &str| new_leader(observed, word) == Ok(leader);
        let moves = match &self.to {
            Some(to) => !leads(to),
            None => leads(&self.away_from) && successor(observed, None).is_some(),
        };
        moves && observed.restricts_maintenance()
    }

    fn apply_to_model(&self, _context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        // Without a member list, the step finds out.
        let Some(to) = self.to.as_ref().filter(|_| !model.members.is_empty()) else {
            return Ok(());
        };
        match model.find_preferring_host(to).map_err(|twice| twice.to_string())? {
            Some(member) if member.up && !member.learner => Ok(()),
            Some(_) => Err(cannot_lead(to)),
            None => Err(no_member(to)),
        }
    }

    fn required_members<'o>(&self, observed: &'o Observed) -> Vec<&'o MemberState> {
        let find = |name: &str| observation::find_member(observed, name).ok()?;
        let leader = observed.leader.and_then(|leader| observed.by_id(leader));
        let source = leader.filter(|_| self.to.is_some() || find(&self.away_from) == leader);
        source.into_iter().chain(self.to.as_deref().and_then(find)).filter(|state| state.is_out_of_reach).collect()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = observations.cluster()?;
        let Some(leader) = observed.leader else {
            return match self.to {
                Some(_) => not_yet("there is no leader: an election is in progress"),
                // There is no leadership to move. The guard decides whether the next step may stop the member.
                None => Ok(json!({ "leader": null })),
            };
        };

        if observed.leader_version_without_transfer().is_some() {
            return Ok(json!({ "leader": leader }));
        }

        if let Some(to) = &self.to {
            return match new_leader(observed, to) {
                Ok(wanted) if wanted == leader => Ok(json!({ "leader": leader })),
                Ok(_) => not_yet(format!("{leader} leads")),
                Err(reason) => conflict(reason),
            };
        }

        let found = observation::find_member(observed, &self.away_from)?;
        let id = found.and_then(|state| state.member.as_ref()).map(|member| member.id);
        if id != Some(leader) {
            return Ok(json!({ "leader": leader }));
        }
        if successor(observed, None).is_none() {
            return Ok(json!({ "leader": leader, "alone": true }));
        }
        not_yet(format!("{} leads", self.away_from))
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        let observed = observations.cluster().ok()?;
        let leader = observed.by_id(observed.leader?)?;
        let to = match &self.to {
            Some(to) => new_leader(observed, to).ok()?,
            None => successor(observed, Majority::from_observations(observations).as_ref())?.member.as_ref()?.id,
        };
        Some(context.call(CallTarget::Etcd { endpoint: leader.endpoint.clone(), op: EtcdOp::MoveLeader { to } }))
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(15)
    }
}

fn cannot_lead(word: &str) -> String {
    format!("{word} cannot become leader: it is not a healthy voter")
}

fn no_member(word: &str) -> String {
    format!("there is no member `{word}`")
}

/// The named voter, if it can lead.
fn new_leader(observed: &Observed, word: &str) -> Result<Id, String> {
    let found = observation::find_member(observed, word).map_err(|twice| twice.to_string())?;
    let found = found.ok_or_else(|| no_member(word))?;
    let able = found.member.as_ref().filter(|_| is_healthy_voter(found));
    let able = able.ok_or_else(|| cannot_lead(word))?;
    Ok(able.id)
}

/// The running voter, other than the leader, that is furthest in the log. During a CORRUPT alarm, members of the majority come first.
fn successor<'o>(observed: &'o Observed, majority: Option<&Majority>) -> Option<&'o MemberState> {
    let is_excluded = |state: &MemberState| {
        state.member.as_ref().zip(majority).is_some_and(|(member, majority)| majority.excludes(member.id))
    };
    observed
        .members
        .iter()
        .filter(|state| state.standing == MemberHealth::Healthy || state.is_up_for_peers())
        .filter(|state| state.is_voter() && state.role != Some(Role::Leader))
        .max_by_key(|state| (!is_excluded(state), state.raft_applied_index.or(state.raft_index)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Observation;
    use crate::step::NotDone;
    use crate::step::membership::tests::{ActionTestExt, member, with_context};

    fn member_state(id: u64, role: Role) -> MemberState {
        MemberState { role: Some(role), ..member(id, &format!("etcd-{id}"), role == Role::Learner) }
    }

    #[test]
    fn a_named_voter_leads_and_a_learner_is_refused() {
        let members =
            vec![member_state(1, Role::Leader), member_state(2, Role::Follower), member_state(3, Role::Learner)];
        let cluster = Observation::Cluster(Box::new(Observed { leader: Some(Id(1)), members, ..Observed::default() }));
        with_context(|context| {
            let to = |name: &str| LeaderMove { away_from: "1".to_owned(), to: Some(name.to_owned()) };
            let probe = |name| to(name).probe_with(context, None, std::slice::from_ref(&cluster));
            assert!(probe("etcd-1").is_ok());
            assert!(
                matches!(probe("etcd-3"), Err(NotDone::Conflict(reason)) if reason.contains("cannot become leader"))
            );
            assert!(matches!(probe("etcd-2"), Err(NotDone::NotYet(_))));
            let call = to("etcd-2").call_with(context, std::slice::from_ref(&cluster)).unwrap();
            assert!(matches!(call.to, CallTarget::Etcd { op: EtcdOp::MoveLeader { to: Id(2) }, .. }));
            let election = Observation::Cluster(Box::default());
            assert!(matches!(to("etcd-2").probe_with(context, None, &[election]), Err(NotDone::NotYet(_))));
        });
    }
}
