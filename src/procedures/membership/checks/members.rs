//! The condition `members`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::{MemberListView, MemberState, Observed};
use crate::op::Observations;
use crate::step::condition::{Condition, ConditionKind, Verdict, enabled_labels, refuse};
use crate::step::{Deferred, StepContext, membership};

/// Checks the member list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Members {
    /// The number of members, including learners.
    pub count: Option<usize>,
    /// The number of voters.
    pub voters: Option<usize>,
    /// No member has this name.
    pub no_name: Option<String>,
    /// No member has this peer URL.
    pub no_peer_url: Option<String>,
    /// All member names are unique.
    pub distinct: bool,
    /// There is no learner.
    pub no_learner: bool,
    /// All of these (hex ID, name or host) are members.
    pub include: Vec<Deferred<String>>,
    /// All responding members report the same leader, cluster ID, members, peer URLs and learners.
    pub agree: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<Members>("members");

/// The message about a learner, with the commands to promote or remove it.
fn learner(member: &ModelMember) -> (String, Hint) {
    let host = member.host.as_deref();
    let id = member.id.map_or_default(|id| id.to_string());
    let place = host.map_or_default(|host| format!(" on {host}"));

    // etcd does not promote a learner that is down, and such a learner has nothing that the voters lack.
    let removal = Hint::from(etcdops("remove-member").arg(&id));
    match (member.id, member.name.as_str(), host) {
        (Some(id), "", Some(_)) => return membership::describe_unstarted_member(id, host),
        (Some(_), "", None) => return (format!("{id} is a learner that has never started"), removal),
        (Some(_), name, _) if !member.up => return (format!("the learner {name} ({id}){place} is down"), removal),
        _ => {}
    }

    (
        format!("{} ({id}){place} is a learner", member.name),
        Hint::when(etcdops("promote-member").arg(&id) + "; or remove it", removal),
    )
}

impl Members {
    fn on(&self, members: &[ModelMember]) -> Verdict {
        if let Some(member) = members.iter().find(|member| member.learner && self.no_learner) {
            let (saw, hint) = learner(member);
            return refuse(saw, hint);
        }
        match self.differs(members) {
            Some(saw) => refuse(saw, etcdops("members")),
            None => Ok(format!("{} members", members.len())),
        }
    }

    fn differs(&self, members: &[ModelMember]) -> Option<String> {
        let voters = members.iter().filter(|member| !member.learner).count();
        if self.count.is_some_and(|count| count != members.len()) {
            return Some(format!("there are {} members", members.len()));
        }
        if self.voters.is_some_and(|count| count != voters) {
            return Some(format!("there are {voters} voters"));
        }

        if let Some(name) = &self.no_name
            && members.iter().any(|member| member.name == *name)
        {
            return Some(format!("a member is called {name} already"));
        }
        if let Some(url) = &self.no_peer_url {
            let url = url.trim_end_matches('/');
            let has = |member: &&ModelMember| member.peer_urls.iter().any(|own| own.trim_end_matches('/') == url);
            if let Some(member) = members.iter().find(has) {
                let label = member.id.map_or_else(|| member.name.clone(), |id| id.to_string());
                return Some(format!("{label} has the peer URL {url} already"));
            }
        }
        if self.distinct {
            let mut names = BTreeSet::new();
            let twice = members.iter().find(|member| !member.name.is_empty() && !names.insert(&member.name));
            if let Some(member) = twice {
                return Some(format!("two members are called {}", member.name));
            }
        }

        let is_named = |member: &ModelMember, word: &String| {
            member.name == *word
                || member.host.as_ref() == Some(word)
                || member.id.is_some_and(|id| id.to_string() == *word)
        };
        let mut included = self.include.iter().filter_map(Deferred::known);
        let missing = included.find(|word| !members.iter().any(|member| is_named(member, word)))?;
        Some(format!("{missing} is not a member"))
    }
}

/// The first difference between what the responding members report.
fn disagreement(observed: &Observed) -> Option<String> {
    let responds = |state: &&MemberState| state.member.is_some() && state.raft_term.is_some();
    let responding = || observed.members.iter().filter(responds);
    let views: BTreeSet<_> = responding().map(|state| (state.leader, state.cluster_id)).collect();
    if views.len() > 1 {
        return Some("members report different leaders or clusters".to_owned());
    }
    if views.iter().any(|(leader, _)| leader.is_none()) {
        return Some("the members know no leader".to_owned());
    }
    responding().find_map(|state| {
        let member = state.member.as_ref()?;
        let whose = state.host.as_ref().unwrap_or(&member.name);
        match &state.own_list {
            MemberListView::Other(difference) => Some(format!("the member list of {whose} differs: {difference}")),
            // Older versions have no list from a learner.
            MemberListView::Unknown if !member.learner => Some(format!("{whose} does not report its own member list")),
            MemberListView::Unknown | MemberListView::Same => None,
        }
    })
}

impl Condition for Members {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let mut parts = Vec::new();
        parts.extend(self.count.map(|count| format!("there are {count} members")));
        parts.extend(self.voters.map(|count| format!("there are {count} voters")));
        parts.extend(self.no_name.as_ref().map(|name| format!("no member is called {name}")));
        parts.extend(self.no_peer_url.as_ref().map(|url| format!("no member has the peer URL {url}")));
        let texts = enabled_labels(&[
            (self.distinct, "no two members have one name"),
            (self.no_learner, "there is no learner"),
            (self.agree, "all members agree on the leader, the cluster ID and the member list"),
        ]);
        parts.extend(texts.into_iter().map(str::to_owned));
        if !self.include.is_empty() {
            let names: Vec<String> = self.include.iter().map(|member| member.describe_as("member")).collect();
            parts.push(format!("{} in the member list", names.join(", ")));
        }
        if parts.is_empty() {
            parts.push("the member list is known".to_owned());
        }
        parts.join(", ")
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = membership::require_member_list(observations)?;
        let saw = self.on(&observed.model().members)?;
        match disagreement(observed).filter(|_| self.agree) {
            Some(reason) => refuse(reason, etcdops("members")),
            None => Ok(saw),
        }
    }

    fn evaluate_on_model(&self, _context: &StepContext<'_>, model: &Model) -> Option<Verdict> {
        (!self.agree).then(|| self.on(&model.members))
    }
}

#[cfg(test)]
mod tests {
    use super::Members;
    use crate::cluster::observed::{MemberListView, MemberState};
    use crate::step::condition::Unmet;
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::membership::tests::{cluster_observations, member, three_voters, with_context};

    fn holds(text: &str, extra: Option<(u64, &str, bool)>) -> bool {
        let condition: Members = serde_json::from_str(text).unwrap();
        let mut members = three_voters();
        members.extend(extra.map(|(number, name, learner)| member(number, name, learner)));
        let mut responds = false;
        with_context(|context| responds = condition.evaluate_with(context, &cluster_observations(members)).is_ok());
        responds
    }

    #[test]
    fn each_parameter_is_checked() {
        assert!(holds(r#"{"count": 3, "voters": 3, "distinct": true, "no_learner": true, "agree": true}"#, None));
        assert!(!holds(r#"{"no_learner": true}"#, Some((4, "etcd-4", true))));
        assert!(!holds(r#"{"distinct": true}"#, Some((4, "etcd-3", false))));
        assert!(!holds(r#"{"no_peer_url": "http://etcd-2:2380/"}"#, None));
        assert!(!holds(r#"{"no_name": "etcd-2"}"#, None));
        assert!(!holds(r#"{"include": ["etcd-9"]}"#, None));
        assert!(holds(r#"{"include": ["etcd-3", "2"], "no_name": "etcd-4"}"#, None));
    }

    #[test]
    fn a_learner_is_reported_with_the_commands_to_promote_or_remove_it() {
        let condition: Members = serde_json::from_str(r#"{"no_learner": true}"#).unwrap();
        let told = |name: &str| {
            let mut members = three_voters();
            members.push(member(0xd4, name, true));
            members[3].host = Some("etcd-4".to_owned());
            let mut told = (String::new(), None);
            with_context(|context| {
                if let Err(Unmet::Failed { detail, hint }) =
                    condition.evaluate_with(context, &cluster_observations(members))
                {
                    told = (detail, hint.map(|hint| hint.to_string()));
                }
            });
            (told.0, told.1.unwrap_or_default())
        };
        let (saw, hint) = told("etcd-4");
        assert!(saw.contains("etcd-4 (d4)"), "{saw}");
        assert!(hint.contains("etcdops promote-member d4") && hint.contains("etcdops remove-member d4"), "{hint}");
        let (saw, hint) = told("");
        assert!(saw.contains("d4 on etcd-4") && saw.contains("never started"), "{saw}");
        assert!(hint.contains("etcdops add-member etcd-4") && hint.contains("etcdops remove-member d4"), "{hint}");
    }

    /// The observation of `agree` if it does not hold.
    fn disagreement(change: impl FnOnce(&mut [MemberState])) -> Option<String> {
        let agree: Members = serde_json::from_str(r#"{"agree": true}"#).unwrap();
        let mut members = three_voters();
        change(&mut members);
        let mut saw = None;
        with_context(|context| {
            if let Err(Unmet::Failed { detail: found, .. }) =
                agree.evaluate_with(context, &cluster_observations(members))
            {
                saw = Some(found);
            }
        });
        saw
    }

    #[test]
    fn members_agree_only_when_each_ones_own_list_is_the_same() {
        assert_eq!(disagreement(|_| {}), None);
        let other =
            disagreement(|members| members[1].own_list = MemberListView::Other("it does not list 4".to_owned()));
        let text = other.unwrap();
        assert!(text.contains("etcd-2") && text.contains("it does not list 4"), "{text}");
        let mute = disagreement(|members| members[2].own_list = MemberListView::Unknown).unwrap();
        assert!(mute.contains("etcd-3 does not report"), "{mute}");
        let learner = |members: &mut [MemberState]| {
            members[2].own_list = MemberListView::Unknown;
            members[2].member.as_mut().unwrap().learner = true;
        };
        assert_eq!(disagreement(learner), None);
        let down = |members: &mut [MemberState]| {
            members[2].own_list = MemberListView::Unknown;
            members[2].raft_term = None;
        };
        assert_eq!(disagreement(down), None);
    }
}
