//! The action `members.resizing`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::humanize::format_count;
use crate::base::sort::StableSort;
use crate::cluster::observed::{LastKnownState, Observed};
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Chooses the members to promote, add and remove, so that the cluster has a number of voters. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersResizing {
    /// The desired number of voters.
    pub to: usize,
    /// The voters, sorted by name.
    #[schemars(extend("x-supplied" = "cluster.voters"))]
    pub voters: Vec<String>,
    /// The learners.
    #[schemars(extend("x-supplied" = "cluster.learners"))]
    pub learners: Vec<String>,
    /// The learners that are up.
    #[schemars(extend("x-supplied" = "cluster.learners | selectattr('up') | list"))]
    pub running_learners: Vec<String>,
    /// The hosts without a member.
    #[schemars(extend("x-supplied" = "inventory.spare_hosts"))]
    pub spare_hosts: Vec<String>,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<MembersResizing>("members.resizing");

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Resizing {
    /// The cluster has the desired voters, and no learner.
    is_settled: bool,
    /// Something must change, and the condition `spares` allows it.
    proceeds: bool,
    /// The number of voters changes.
    changes_voters: bool,
    /// The IDs of the learners to remove.
    idle: Vec<String>,
    /// The IDs of the learners to promote.
    promoted: Vec<String>,
    /// The hosts that join.
    joining: Vec<String>,
    /// The IDs of the voters to remove, in order.
    leaving: Vec<String>,
    /// The hosts that could join, for the condition `spares`.
    free: Vec<String>,
    /// The number of hosts that must join.
    needed: usize,
    /// The IDs of the learners that have started but are not up.
    silent: Vec<String>,
    /// The unreachable hosts of members that were added but never started.
    unreachable: Vec<String>,
    /// The client URLs of the present voters, for `members.tell`.
    client_urls: Vec<String>,
    #[serde(flatten)]
    briefing: Briefing,
}

struct Learner<'a> {
    id: &'a str,
    state: LearnerState<'a>,
}

#[derive(Clone, Copy, PartialEq)]
enum LearnerState<'a> {
    Up,
    Down,
    /// It was added, and its join can be completed on this host.
    Unstarted(&'a str),
    UnstartedOnUnreachableHost(&'a str),
    UnstartedOnUnknownHost,
}

impl Fact for MembersResizing {
    type Output = Resizing;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "choose the members to add and to remove".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Resizing, NotDone> {
        let observed = observations.cluster()?;

        let mut learners = Vec::new();
        for id in &self.learners {
            learners.push(Learner { id, state: self.classify_learner(id, context, observed, observations) });
        }
        let leader = observed.leader.map(|id| id.to_string());
        let mut resizing = self.decide(&learners, self.list_spare_hosts(context), leader.as_deref());

        if resizing.proceeds {
            let size = format_count(self.to as u64, "member", "members");
            resizing.briefing.result = format!("Resized {} to {size}", context.cluster.name);
        }
        Ok(resizing)
    }
}

impl MembersResizing {
    fn classify_learner<'a>(
        &self,
        id: &String,
        context: &StepContext<'_>,
        observed: &'a Observed,
        observations: &Observations,
    ) -> LearnerState<'a> {
        if self.running_learners.contains(id) {
            return LearnerState::Up;
        }

        let state = id.parse().ok().and_then(|id| observed.by_id(id));
        let unstarted = state.filter(|state| state.member.as_ref().is_some_and(|member| member.name.is_empty()));
        match unstarted.map(|state| &state.host) {
            None => LearnerState::Down,
            Some(None) => LearnerState::UnstartedOnUnknownHost,
            Some(Some(host)) if context.dead_hosts.contains(host) || observations.service(host).is_err() => {
                LearnerState::UnstartedOnUnreachableHost(host)
            }
            Some(Some(host)) => LearnerState::Unstarted(host),
        }
    }

    /// A host whose member an earlier step of the plan has removed is not a spare host.
    fn list_spare_hosts(&self, context: &StepContext<'_>) -> Vec<String> {
        let had_member = |name: &str| {
            let url = context.cluster.host(name).and_then(|host| host.peer_url.as_ref());
            url.is_some_and(|url| self.known.members.iter().any(|member| member.peer_urls.contains(url)))
        };
        self.spare_hosts.iter().filter(|name| !had_member(name)).cloned().collect()
    }

    /// Learners leave before voters. If a voter is missing, a learner is started and promoted instead. On an
    /// unreachable host, a learner that never started is removed, and any other is refused.
    fn decide(&self, learners: &[Learner<'_>], spare_hosts: Vec<String>, leader: Option<&str>) -> Resizing {
        let missing = self.to.saturating_sub(self.voters.len());
        let mut resizing = Resizing {
            changes_voters: self.to != self.voters.len(),
            is_settled: self.to == self.voters.len() && learners.is_empty(),
            leaving: self.choose_leaving_voters(leader),
            client_urls: self.list_served_urls(),
            ..Resizing::default()
        };

        // Running learners come first, then unfinished additions, then spare hosts.
        for learner in learners {
            match learner.state {
                LearnerState::Up if resizing.promoted.len() < missing => resizing.promoted.push(learner.id.to_owned()),
                LearnerState::Up | LearnerState::UnstartedOnUnknownHost => {}
                LearnerState::Down => resizing.silent.push(learner.id.to_owned()),
                LearnerState::Unstarted(host) => resizing.free.push(host.to_owned()),
                LearnerState::UnstartedOnUnreachableHost(host) => resizing.unreachable.push(host.to_owned()),
            }
        }
        resizing.free.extend(spare_hosts);
        resizing.needed = missing - resizing.promoted.len();
        resizing.joining = resizing.free.iter().take(resizing.needed).cloned().collect();

        for learner in learners {
            if !resizing.will_vote(learner) {
                resizing.idle.push(learner.id.to_owned());
            }
        }

        resizing.proceeds = !resizing.is_settled && resizing.can_grow();
        resizing
    }

    /// The last names leave first. The leader stays as long as possible, which saves an election.
    fn choose_leaving_voters(&self, leader: Option<&str>) -> Vec<String> {
        let mut voters: Vec<String> = self.voters.iter().rev().cloned().collect();
        voters.stable_sort_by_key(|voter| Some(voter.as_str()) == leader);
        voters.truncate(self.voters.len().saturating_sub(self.to));
        voters
    }

    /// A learner serves no clients, so its URL is announced once it votes.
    fn list_served_urls(&self) -> Vec<String> {
        let voters = self.known.members.iter().filter(|member| !member.learner);
        voters.flat_map(|member| &member.client_urls).cloned().collect()
    }
}

impl Resizing {
    fn will_vote(&self, learner: &Learner<'_>) -> bool {
        match learner.state {
            LearnerState::Unstarted(host) => self.joining.iter().any(|joining| joining == host),
            _ => self.promoted.iter().any(|id| id == learner.id),
        }
    }

    /// A learner that is down may come back, so it is not removed to make room for another.
    fn can_grow(&self) -> bool {
        self.needed == 0 || (self.free.len() >= self.needed && self.silent.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three voters, of which `a3` leads, and the spare host etcd-9.
    fn resize(to: usize, learners: &[Learner<'_>]) -> Resizing {
        let voters = ["a1", "a2", "a3"].map(str::to_owned).to_vec();
        MembersResizing { to, voters, ..MembersResizing::default() }.decide(
            learners,
            vec!["etcd-9".to_owned()],
            Some("a3"),
        )
    }

    #[test]
    fn learners_and_unfinished_additions_come_before_spare_hosts() {
        let learners = [
            Learner { id: "a5", state: LearnerState::Unstarted("etcd-5") },
            Learner { id: "a4", state: LearnerState::Up },
        ];

        let four = resize(4, &learners);
        assert!(four.promoted == ["a4"] && four.joining.is_empty() && four.idle == ["a5"], "{four:?}");

        let six = resize(6, &learners);
        assert!(six.proceeds && six.promoted == ["a4"] && six.idle.is_empty(), "{six:?}");
        assert_eq!(six.joining, ["etcd-5", "etcd-9"]);

        assert!(!resize(7, &learners).proceeds);
    }

    #[test]
    fn a_learner_that_is_down_blocks_growth_and_is_removed_otherwise() {
        let learners = [Learner { id: "a4", state: LearnerState::Down }];
        assert!(!resize(4, &learners).proceeds);

        let three = resize(3, &learners);
        assert!(three.proceeds && !three.changes_voters && three.idle == ["a4"], "{three:?}");
    }

    #[test]
    fn an_unreachable_host_does_not_join() {
        let four = resize(4, &[Learner { id: "a4", state: LearnerState::UnstartedOnUnreachableHost("etcd-4") }]);
        assert!(four.joining == ["etcd-9"] && four.idle == ["a4"] && four.unreachable == ["etcd-4"], "{four:?}");
    }

    #[test]
    fn the_leader_leaves_last() {
        assert_eq!(resize(1, &[]).leaving, ["a2", "a1"]);
        assert_eq!(resize(0, &[]).leaving, ["a2", "a1", "a3"]);

        let three = resize(3, &[]);
        assert!(three.is_settled && !three.proceeds && three.leaving.is_empty(), "{three:?}");
    }
}
