//! The action `member.add`. The peer URLs distinguish the new member from existing ones.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::member::{Id, Member};
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::op::{Call, CallError, EtcdOp, Observations, Rejection};
use crate::step::effects::ClusterEffect;
use crate::step::majority::{DataRisk, Majority};
use crate::step::membership::{self, format_initial_cluster, initial_cluster_entries};
use crate::step::{
    Action, ActionKind, Brief, Effects, Infeasible, Output, Probe, StepContext, conflict, not_yet, observation,
};

/// Adds a learner or a voter. If `learner` is set and a learner with these peer URLs exists, the step is already
/// done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberAdd {
    /// The new member's peer URLs, separated by commas.
    pub peer_url: String,
    /// Add it as a non-voting learner (etcd 3.4 and later).
    #[serde(default)]
    pub learner: bool,
    /// The cluster's `--max-learners` (etcd 3.6 and later). Default: 1.
    #[serde(default)]
    pub most_learners: Option<usize>,
    /// The new member's name. Default: the step's host, or the host with this peer URL.
    #[serde(default)]
    pub name: Option<String>,
}

pub const KIND: ActionKind = ActionKind::new::<MemberAdd>("member.add").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("id", "The new member's ID in hex."),
    Output::text("name", "The new member's name."),
    Output::text("initial_cluster", "The `initial-cluster` value for the new member."),
];

impl MemberAdd {
    fn is_added(&self, model: &Model) -> bool {
        let urls = self.urls();
        model.members.iter().any(|member| {
            membership::same_urls(&member.peer_urls, &urls) && self.can_continue(member.learner, member.name.is_empty())
        })
    }

    fn urls(&self) -> Vec<String> {
        membership::split_urls(&self.peer_url)
    }

    fn name<'a>(&'a self, context: &'a StepContext<'_>) -> &'a str {
        if let Some(name) = &self.name {
            return name;
        }
        if let Some(host) = context.host {
            return &host.name;
        }
        let by_url = self.urls().iter().find_map(|url| context.cluster.host_of_url(url));
        by_url.map_or("", |host| host.name.as_str())
    }

    /// Whether a listed member with these peer URLs comes from an unfinished earlier addition. A voter that has never started always does: it
    /// will vote from its first start.
    fn can_continue(&self, learner: bool, unstarted: bool) -> bool {
        self.learner && learner || unstarted && !learner
    }

    fn op(&self) -> EtcdOp {
        EtcdOp::MemberAdd { peer_urls: self.urls(), learner: self.learner }
    }

    fn output(&self, context: &StepContext<'_>, added: &Member, observed: &Observed) -> Value {
        json!({
            "id": added.id,
            "name": self.name(context),
            "initial_cluster": initial_cluster(context, added.id, self.name(context), observed),
        })
    }
}

/// `name=url,…` for `ETCD_INITIAL_CLUSTER`, which must have every member, even one that has not started.
fn initial_cluster(context: &StepContext<'_>, own: Id, name: &str, observed: &Observed) -> String {
    let (own, others): (Vec<&Member>, Vec<&Member>) =
        observation::members(observed).partition(|member| member.id == own);
    let own_urls = own.iter().flat_map(|member| &member.peer_urls);
    let own_urls = own_urls.map(|url| format!("{name}={url}"));
    format_initial_cluster(own_urls.chain(initial_cluster_entries(context, &others, name)))
}

impl Action for MemberAdd {
    fn effects(&self) -> Effects {
        ClusterEffect::AddsMember { peer_url: self.peer_url.clone() }.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("add as a member")
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        let kind = if self.learner { "learner" } else { "voter" };
        format!("add {} ({}) to the cluster as a {kind}", self.name(context), self.peer_url)
    }

    fn needs_root_role(&self, _observed: &Observed) -> bool {
        true
    }

    fn check_model(&self, context: &StepContext<'_>, model: &Model) -> Result<(), Infeasible> {
        if self.is_added(model) {
            return Ok(());
        }

        let name = self.name(context);
        membership::check_urls(&self.urls(), None, model)?;
        if !name.is_empty() && model.members.iter().any(|member| member.name == name) {
            return Err(format!("another member is already called {name}, and names must be unique").into());
        }

        let learners = model.members.iter().filter(|member| member.learner);
        let most = self.most_learners.unwrap_or(1);
        if self.learner
            && learners.clone().count() >= most
            && let Some(other) = learners.clone().next()
        {
            let id = other.id.map_or_default(|id| id.to_string());
            let remove = etcdops("remove-member").arg(&id);
            let (name, hint) = if other.name.is_empty() {
                ("never started", remove.into())
            } else {
                (other.name.as_str(), Hint::from(etcdops("promote-member").arg(&id)).or(remove))
            };
            let reason = format!("member {id} ({name}) is a learner already, and etcd takes {most} at a time");
            return Err(Infeasible { reason, hint: Some(hint) });
        }
        Ok(membership::check_can_add(model)?)
    }

    fn apply_to_model(&self, context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        if self.is_added(model) {
            return Ok(());
        }

        let urls = self.urls();
        let name = self.name(context);
        let host = context.host.or_else(|| context.cluster.host(name));
        let host = host.or_else(|| urls.iter().find_map(|url| context.cluster.host_of_url(url)));
        model.members.push(ModelMember {
            host: host.map(|host| host.name.clone()),
            peer_urls: urls,
            ..membership::unstarted_member(self.learner)
        });
        Ok(())
    }

    fn check_majority(
        &self,
        _context: &StepContext<'_>,
        model: &Model,
        observations: &Observations,
    ) -> Result<(), DataRisk> {
        Majority::in_model(observations, model).map_or(Ok(()), |majority| majority.check_new_voter())
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = membership::require_member_list(observations)?;
        let urls = self.urls();
        let members = || observation::members(observed);

        let Some(found) = members().find(|member| membership::same_urls(&member.peer_urls, &urls)) else {
            let other = members().find(|member| member.peer_urls.iter().any(|url| urls.contains(url)));
            if let Some(other) = other {
                return conflict(format!(
                    "member {} ({}) has one of these peer URLs already: {}",
                    other.id,
                    other.name,
                    other.peer_urls.join(", ")
                ));
            }
            if let Some(majority) = Majority::from_observations(observations) {
                majority.check_new_voter()?;
                majority.check_leader(observed.leader)?;
            }
            return not_yet(format!("no member has the peer URL {}", self.peer_url));
        };

        let known: Option<BTreeSet<Id>> =
            before.and_then(|before| before.get("members")).and_then(|ids| serde_json::from_value(ids.clone()).ok());
        // This step has not added a member that existed before its first attempt.
        let was_added_by_this_step = known.is_some_and(|known| !known.contains(&found.id));
        if was_added_by_this_step || self.can_continue(found.learner, !found.has_started()) {
            return Ok(self.output(context, found, observed));
        }

        conflict(format!(
            "member {} with the peer URL {} already exists, as a {}",
            found.id,
            self.peer_url,
            if found.learner { "learner" } else { "voter" }
        ))
    }

    fn capture_before(&self, _context: &StepContext<'_>, observations: &Observations) -> Value {
        let Ok(observed) = observations.cluster() else {
            return Value::Null;
        };
        let ids: Vec<Id> = observation::members(observed).map(|member| member.id).collect();
        json!({ "members": ids })
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        membership::call_leader(context, observations, self.op())
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        membership::manual_calls(context, self.op())
    }

    fn settle_time(&self) -> Span {
        membership::PROPOSAL_TIMEOUT
    }

    fn is_temporary(&self, error: &CallError) -> bool {
        // Within a second of a removal, the same URL gives the same ID, which etcd does not accept again.
        membership::is_temporary(error) || error.is(Rejection::MemberExists) || error.is(Rejection::MemberNotFound)
    }

    fn retry_delay_after_start(&self, error: &CallError) -> Option<Span> {
        membership::retry_delay_after_start(error)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::MemberAdd;
    use crate::base::hint::etcdops;
    use crate::step::membership::tests::{ActionTestExt, cluster_observations, member, three_voters, with_context};
    use crate::step::{Action, Infeasible, NotDone};

    fn add(learner: bool) -> MemberAdd {
        MemberAdd {
            peer_url: "http://etcd-4:2380".to_owned(),
            learner,
            most_learners: None,
            name: Some("etcd-4".to_owned()),
        }
    }

    #[test]
    fn as_many_learners_as_etcd_takes() {
        with_context(|context| {
            let mut with = three_voters();
            with.push(member(5, "etcd-5", true));
            let model = crate::step::membership::tests::observed(with).model();
            let refused = add(true).check_model(context, &model).unwrap_err().reason;
            assert!(refused.contains("etcd takes 1 at a time"), "{refused}");
            let two = MemberAdd { most_learners: Some(2), ..add(true) };
            assert_eq!(two.check_model(context, &model), Ok(()));
        });
    }

    #[test]
    fn not_yet_until_the_url_is_listed_then_done_with_the_whole_initial_cluster() {
        with_context(|context| {
            assert!(matches!(
                add(true).probe_with(context, None, &cluster_observations(three_voters())),
                Err(NotDone::NotYet(_))
            ));
            let mut with = three_voters();
            with.push(member(4, "", true));
            let Ok(output) = add(true).probe_with(context, None, &cluster_observations(with)) else {
                panic!("a learner with these URLs is the one that was wanted");
            };
            assert_eq!(output["id"], "4");
            let text = output["initial_cluster"].as_str().unwrap();
            assert_eq!(text.split(',').count(), 4, "{text}");
            assert!(text.contains("etcd-4=http://etcd-4:2380"), "{text}");
        });
    }

    #[test]
    fn a_voter_that_was_there_before_us_is_a_conflict_and_one_of_our_own_is_not() {
        with_context(|context| {
            let mut with = three_voters();
            with.push(member(4, "etcd-4", false));
            for wanted in [true, false] {
                assert!(matches!(
                    add(wanted).probe_with(context, None, &cluster_observations(with.clone())),
                    Err(NotDone::Conflict(_))
                ));
            }
            let before = json!({ "members": ["1", "2", "3"] });
            assert!(add(false).probe_with(context, Some(&before), &cluster_observations(with)).is_ok());
        });
    }

    #[test]
    fn one_that_was_added_and_never_started_is_carried_on_with() {
        with_context(|context| {
            let mut with = three_voters();
            with.push(member(4, "", false));
            // 3.3 has no learners; on other versions it was added by hand.
            for wanted in [false, true] {
                let Ok(output) = add(wanted).probe_with(context, None, &cluster_observations(with.clone())) else {
                    panic!("it is there");
                };
                assert_eq!(output["id"], "4");
                let mut model = crate::step::membership::tests::observed(with.clone()).model();
                assert_eq!(add(wanted).check_model(context, &model), Ok(()));
                assert_eq!(add(wanted).apply_to_model(context, &mut model), Ok(()));
                assert_eq!(model.members.len(), 4);
            }
            let mut other = with.clone();
            other[3].member.as_mut().unwrap().peer_urls.push("http://more:2380".to_owned());
            let model = crate::step::membership::tests::observed(other).model();
            let Infeasible { reason, hint } = add(false).check_model(context, &model).unwrap_err();
            assert!(reason.contains("member 4, which has never started"), "{reason}");
            assert_eq!(hint.unwrap().command_to_run_now(), Some(&etcdops("remove-member").arg(4)));
        });
    }

    #[test]
    fn the_plan_is_refused_where_etcd_would_refuse() {
        with_context(|context| {
            let mut model = crate::step::membership::tests::observed(three_voters()).model();
            assert_eq!(add(false).check_model(context, &model), Ok(()));
            model.members[2].up = false;
            assert!(add(false).check_model(context, &model).unwrap_err().reason.contains("etcd refuses"));
        });
    }
}
