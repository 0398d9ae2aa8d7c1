//! The action `defrag.selection`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::base::sort::StableSort;
use crate::cluster::member::Id;
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides which members are defragmented, and which are skipped. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DefragSelection {
    /// The requested members.
    pub members: Vec<String>,
    /// The operator has named no members, so those that are down count as work that is left out.
    #[serde(default)]
    pub all: bool,
    /// Skip members with less than this percentage of reclaimable space.
    pub min_gain: i64,
    /// The key history is compacted first.
    #[serde(default)]
    pub compact: bool,
    /// Earlier steps of the same plan restore the quorum and save the key history.
    #[serde(default)]
    pub recovering: bool,
    /// All members as they will be after the earlier steps of the plan, in JSON.
    #[schemars(extend("x-supplied" = "cluster.members | tojson"))]
    pub expected: String,
}

pub const KIND: ActionKind = ActionKind::fact::<DefragSelection>("defrag.selection");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Selection {
    /// The percentage of reclaimable space that a member needs.
    min_gain: i64,
    /// The members with less reclaimable space.
    skipped: Vec<String>,
    /// The learners to stop and defragment offline.
    learners: Vec<String>,
    /// The hosts whose free disk space is known.
    measured: Vec<String>,
    /// Those of them whose member has enough reclaimable space.
    checked: Vec<String>,
    /// The members in the order in which they receive a compaction.
    compaction_order: Vec<String>,
    /// For each member, `keep` for `etcd.compact`, and the hosts that are `checked` first.
    compactions: BTreeMap<String, Compaction>,
    /// A message if nothing is done because there is too little to reclaim. Otherwise empty.
    no_gain: String,
    /// A message if nothing is done and a learner cannot be stopped. Otherwise empty.
    no_access: String,
    #[serde(flatten)]
    briefing: Briefing,
}

#[derive(Debug, PartialEq, Eq, Serialize, schemars::JsonSchema)]
struct Compaction {
    /// The number of revisions that are left for the compactions of later members.
    keep: usize,
    /// The hosts that must have disk space for the defragmentation.
    checked: Vec<String>,
}

/// An item of `cluster.members`.
#[derive(Clone, Debug, Deserialize)]
struct ExpectedMember {
    /// `None` for a member that the same plan creates.
    id: Option<Id>,
    name: String,
    host: Option<String>,
    learner: bool,
    down: bool,
    db_free_percent: i64,
}

impl ExpectedMember {
    /// The text that stands for this member in a runbook.
    fn selector(&self) -> String {
        match (self.id, &self.host) {
            (Some(id), _) => id.to_string(),
            (None, Some(host)) => host.clone(),
            (None, None) => self.name.clone(),
        }
    }
}

/// A requested member, and what is known about its host.
#[derive(Clone, Debug)]
struct Candidate {
    member: ExpectedMember,
    /// The free disk space of its host is known.
    is_measured: bool,
    /// Its host is reachable and has the unit.
    can_stop: bool,
}

impl Candidate {
    fn inspect(member: ExpectedMember, context: &StepContext<'_>, observations: &Observations) -> Self {
        let host = member.host.as_ref().filter(|host| !context.dead_hosts.contains(host));
        // A voter is defragmented through its client port, so a host that cannot be inspected only causes a warning.
        let service = host.and_then(|host| observations.service(host).ok());

        Self {
            is_measured: service.is_some_and(|service| service.storage.data_dir.is_some()),
            can_stop: service.is_some_and(|service| service.unit.exists),
            member,
        }
    }

    /// etcd cannot defragment a running learner.
    fn is_running_learner(&self) -> bool {
        self.member.learner && !self.can_stop
    }
}

/// The requested members by what happens to them, each group in the requested order.
#[derive(Default)]
struct Groups<'a> {
    /// They have too little to reclaim.
    skipped: Vec<&'a Candidate>,
    voters: Vec<&'a Candidate>,
    learners: Vec<&'a Candidate>,
    running_learners: Vec<&'a Candidate>,
}

impl Groups<'_> {
    fn has_work(&self) -> bool {
        !self.voters.is_empty() || !self.learners.is_empty()
    }
}

impl DefragSelection {
    /// Members report the pages that a compaction frees with a delay, so none is skipped after a compaction.
    fn effective_min_gain(&self) -> i64 {
        if self.compact { 0 } else { self.min_gain }
    }

    fn has_enough_gain(&self, candidate: &Candidate) -> bool {
        candidate.member.db_free_percent >= self.effective_min_gain()
    }

    fn group_candidates<'a>(&self, candidates: &'a [Candidate]) -> Groups<'a> {
        let mut groups = Groups::default();
        for candidate in candidates {
            if !self.has_enough_gain(candidate) {
                groups.skipped.push(candidate);
            } else if candidate.is_running_learner() {
                groups.running_learners.push(candidate);
            } else if candidate.member.learner {
                groups.learners.push(candidate);
            } else {
                groups.voters.push(candidate);
            }
        }
        groups
    }

    fn select_members(&self, candidates: &[Candidate], all_members: &[ExpectedMember]) -> Selection {
        let groups = self.group_candidates(candidates);
        let min_gain = self.effective_min_gain();
        let checked = list_measured_hosts(candidates.iter().filter(|candidate| self.has_enough_gain(candidate)));
        let compaction_order = self.order_compactions(candidates);

        let is_idle = !self.compact && !groups.has_work();
        let mut no_gain = String::new();
        if is_idle && !groups.skipped.is_empty() {
            let skipped = list_names(&groups.skipped).join(", ");
            no_gain = format!("Less than {min_gain}% is reclaimable on {skipped}; nothing to do");
        }

        let unreachable: Vec<&Candidate> = candidates.iter().filter(|one| one.is_running_learner()).collect();
        let mut no_access = String::new();
        if is_idle && !unreachable.is_empty() {
            let learners = list_names(&unreachable).join(", ");
            no_access = format!("Cannot defragment a learner on an unknown or unreachable host: {learners}");
        }

        Selection {
            min_gain,
            skipped: list_selectors(&groups.skipped),
            learners: list_selectors(&groups.learners),
            measured: list_measured_hosts(candidates.iter()),
            compactions: plan_compactions(&compaction_order, &checked),
            checked,
            compaction_order,
            no_gain,
            no_access,
            briefing: self.write_briefing(&groups, all_members),
        }
    }

    fn order_compactions(&self, candidates: &[Candidate]) -> Vec<String> {
        let mut ordered: Vec<&Candidate> = candidates.iter().collect();
        // Members that a recovery creates have no ID yet.
        if self.recovering {
            ordered.stable_sort_by_key(|candidate| candidate.member.name.to_lowercase());
        } else {
            ordered.stable_sort_by_key(|candidate| candidate.member.id.map(|id| id.to_string()));
        }
        list_selectors(&ordered)
    }

    fn write_briefing(&self, groups: &Groups<'_>, all_members: &[ExpectedMember]) -> Briefing {
        let mut briefing = Briefing { incomplete: self.list_left_out(groups, all_members), ..Briefing::default() };

        let skipped = list_names(&groups.skipped);
        if !skipped.is_empty() {
            briefing.warn(format!(
                "Members with less than {}% reclaimable space are skipped: {}.",
                self.effective_min_gain(),
                skipped.join(", ")
            ));
            let command = etcdops("defrag").args(&skipped).args(["--min-gain", "0"]);
            briefing.add_next_step("To defragment the skipped members anyway", command);
        }

        let unmeasured: Vec<&Candidate> = groups.voters.iter().copied().filter(|voter| !voter.is_measured).collect();
        if !unmeasured.is_empty() {
            briefing.warn(format!(
                "Free disk space on {} could not be checked. Without space for a second copy of the database, etcd \
                 fills the disk.",
                list_names(&unmeasured).join(", ")
            ));
        }
        if !groups.voters.is_empty() {
            briefing.warn("A member does not serve clients while it is being defragmented.");
        }
        if self.compact && !self.recovering {
            briefing.warn(format!(
                "Compaction discards the key history, which is needed to undo deletions. To save it first: {}",
                etcdops("history")
            ));
        }

        if groups.has_work() {
            // The planner replaces member IDs with names.
            let selected = [list_selectors(&groups.voters), list_selectors(&groups.learners)].concat();
            briefing.result = format!("Defragmented {}", selected.join(", "));
        }
        briefing
    }

    /// The members that may need a defragmentation and do not get it. Such a run must not look like a full success.
    fn list_left_out(&self, groups: &Groups<'_>, all_members: &[ExpectedMember]) -> Vec<String> {
        let mut warnings = Vec::new();

        let down: Vec<&str> = all_members.iter().filter(|one| one.down).map(|one| one.name.as_str()).collect();
        if self.all && !self.recovering && !down.is_empty() {
            warnings.push(format!("Members that are down or could not be queried are skipped: {}.", down.join(", ")));
        }

        if !groups.running_learners.is_empty() {
            warnings.push(format!(
                "Learners on unknown or unreachable hosts are skipped, because etcd cannot defragment a running \
                 learner: {}.",
                list_names(&groups.running_learners).join(", ")
            ));
        }
        warnings
    }
}

/// The first compaction checks the disk space of all hosts, so that the key history is not discarded in vain.
fn plan_compactions(order: &[String], checked: &[String]) -> BTreeMap<String, Compaction> {
    let mut compactions = BTreeMap::new();
    for (index, member) in order.iter().enumerate() {
        let is_first = order.first() == Some(member);
        let checked = if is_first { checked.to_vec() } else { Vec::new() };
        compactions.insert(member.clone(), Compaction { keep: order.len() - 1 - index, checked });
    }
    compactions
}

fn list_measured_hosts<'a>(candidates: impl Iterator<Item = &'a Candidate>) -> Vec<String> {
    let measured = candidates.filter(|candidate| candidate.is_measured);
    measured.filter_map(|candidate| candidate.member.host.clone()).collect()
}

fn list_names<'a>(candidates: &[&'a Candidate]) -> Vec<&'a str> {
    candidates.iter().map(|candidate| candidate.member.name.as_str()).collect()
}

fn list_selectors(candidates: &[&Candidate]) -> Vec<String> {
    candidates.iter().map(|candidate| candidate.member.selector()).collect()
}

impl Fact for DefragSelection {
    type Output = Selection;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "select the members to defragment".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Selection, NotDone> {
        let all_members: Vec<ExpectedMember> = serde_json::from_str(&self.expected)
            .map_err(|error| format!("`expected` is not a list of members: {error}"))?;

        let mut candidates = Vec::new();
        for selector in &self.members {
            let member = all_members.iter().find(|member| member.selector() == *selector);
            let member = member.ok_or_else(|| format!("`{selector}` is not an item of `cluster.members`"))?;
            candidates.push(Candidate::inspect(member.clone(), context, observations));
        }
        Ok(self.select_members(&candidates, &all_members))
    }
}

#[cfg(test)]
mod tests;
