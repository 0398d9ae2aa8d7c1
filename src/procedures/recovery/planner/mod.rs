//! The recovery planner. The menu, `--full`, the step of `health` and the hints after a failure all come from it.
//!
//! 1. `findings` surveys the hosts. Everything after it is pure.
//! 2. `host_faults` decides where etcd cannot run, and `situation` reduces each member to the values in `states`.
//! 3. `options` lists the methods that regain quorum, ranked by their loss.
//! 4. `sequence` extends the best method into the steps of the runbook `recover-full`.
//! 5. `next_step` gives each problem of a health check its step, and `first_repair` finds what precedes them all.

mod advice;
mod backups;
mod choice;
mod findings;
mod first_repair;
mod histories;
mod host_faults;
mod links;
mod next_step;
mod obstacle;
mod options;
mod revision_drop;
mod sequence;
mod situation;
mod states;
#[cfg(test)]
mod tests;
mod text;
mod upgrade_backups;

pub use self::backups::BackupFound;
pub use self::choice::{Choice, Choices, Rank};
pub use self::findings::{Findings, find, find_data, find_without};
pub use self::first_repair::FirstRepair;
pub use self::host_faults::FailedAttempt;
pub use self::next_step::{needs_planner, point_to_recover};
pub use self::obstacle::Obstacle;
pub use self::revision_drop::RevisionDrop;
pub use self::sequence::{Gap, Impasse, Sequence};
use self::states::{Reach, Service, Situation};
pub use self::text::GapAdvice;
pub use self::upgrade_backups::HostUpgradeBackup;
use super::assess::{Assessment, History, Loss};
pub use super::assess::{Basis, HostFault};
use super::method::Method;
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::old_data_place::OldDataPlace;
use crate::observe::record::LastKnown;

/// The operator's constraints on the recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    pub dead: Vec<String>,
    /// Hosts to abandon although they are reachable.
    pub without: Vec<String>,
    /// The number of voters that the inventory declares, or 0.
    pub declared: usize,
    /// The value of `--old-data-to`.
    pub old_data_to: Option<OldDataPlace>,
}

impl Goal {
    fn with_dead(&self, hosts: &[String]) -> Self {
        Self { dead: [&self.dead, hosts].concat(), ..self.clone() }
    }

    fn without_hosts<'h>(&self, hosts: impl IntoIterator<Item = &'h String>) -> Self {
        let mut goal = self.clone();
        goal.without.extend(hosts.into_iter().filter(|host| !self.without.contains(host)).cloned());
        goal
    }

    fn without_faulty(&self, faults: &[HostFault]) -> Self {
        self.without_hosts(faults.iter().map(|fault| &fault.host))
    }
}

#[derive(Clone, Copy)]
pub struct Planner<'a> {
    pub cluster: &'a ClusterConfig,
    pub findings: &'a Findings,
    pub backups: &'a [BackupFound],
    pub record: Option<&'a LastKnown>,
    pub goal: &'a Goal,
}

struct PlanningResult {
    /// The individual recovery methods, ordered by increasing data loss.
    options: Vec<Choice>,
    full: Result<Sequence, Impasse>,
}

impl<'a> Planner<'a> {
    /// Plans a full recovery.
    pub fn plan_full(self) -> Result<Sequence, Impasse> {
        self.plan().full
    }

    /// The hosts of the voters that are neither dead nor abandoned.
    pub fn list_voter_hosts(self) -> Vec<String> {
        let situation = Situation::of(self, &self.assess(), &[], false);
        let mut hosts = situation.names(|member| member.votes() && member.reach != Reach::Dead);
        hosts.retain(|host| self.cluster.host(host).is_some() && !self.goal.without.contains(host));
        hosts
    }

    /// Lists the options and the recommendation. The full recovery includes any `--dead` and `--without` flags that it
    /// requires.
    pub fn list_choices(self) -> Choices {
        self.list_choices_after(None)
    }

    /// The same, without other advice for the hosts of the repair that comes first.
    pub fn list_choices_after(self, first: Option<&FirstRepair>) -> Choices {
        let PlanningResult { mut options, mut full } = self.plan();
        let requested = full.clone().unwrap_or_default();

        // Give up further hosts as long as the full recovery needs that, unless it then becomes impossible.
        let mut goal = self.goal.clone();
        while let Some(extended) = self.extend_goal(&goal, full.as_ref()) {
            let planned = Planner { goal: &extended, ..self }.plan_full();
            if planned.is_err() && full.is_ok() {
                break;
            }
            goal = extended;
            full = planned;
        }

        let offer = match &full {
            Ok(sequence) if !sequence.is_empty() && self.findings.wrong_services.is_empty() => {
                Some(self.offer_full(sequence, goal))
            }
            _ => None,
        };
        if let (Some(_), Ok(sequence)) = (&offer, &full) {
            options::distinguish_from_full(&mut options, sequence);
        }
        let is_next_step = offer.as_ref().is_some_and(|offer| offer.sound);
        let advise =
            |repaired: &[String]| self.advise(full.as_ref().err(), (!is_next_step).then_some(&requested), repaired);
        let mut better = advise(&[]);
        if let Some(first) = first.filter(|first| !first.is_named_in(better.as_ref())) {
            better = advise(&first.hosts);
        }

        // The start comes first, and refused options come last.
        options.stable_sort_by_key(|choice| (choice.method != Method::Start, choice.refused.is_some()));
        let mut choices = Choices { all: options, recommended: None, full: offer, better, repair: None };
        if !self.list_low_quotas().is_empty() {
            for choice in choices.all.iter_mut().chain(&mut choices.full) {
                choice.sound = false;
            }
        }
        choices.recommend();
        choices
    }

    /// Adds the hosts that the operator must abandon for a full recovery. Returns `None` if there are none to add.
    fn extend_goal(self, goal: &Goal, planned: Result<&Sequence, &Impasse>) -> Option<Goal> {
        let mut extended = give_up_obstacles(goal, planned);

        // `--full` plans around a host that a guard refuses only if it still reaches full strength.
        if extended == *goal && planned.is_ok_and(|sequence| !sequence.gaps.is_empty()) {
            extended = goal.without_faulty(&self.findings.refused_hosts);
        }
        (extended != *goal).then_some(extended)
    }

    fn offer_full(self, sequence: &Sequence, goal: Goal) -> Choice {
        let backup = sequence.method.as_ref().and_then(|method| self.find_backup(method));
        let taken = backup.map(|backup| format!("the backup from {}", backup.taken.strftime("%b %d %H:%M UTC")));
        let detail = sequence.describe(&taken.unwrap_or_default());
        let choice = Choice::new(Method::Full, sequence.label(), goal.to_command()).with_detail(Some(detail));

        // Only the operator may give up a host.
        let gives_up_more_hosts = goal != *self.goal;
        // Repairing the network is better than any recovery.
        let is_partitioned = !self.findings.cuts.is_empty() && goal.without.is_empty();
        let may_fail_again = self.find_lasting_failure().is_some() || !sequence.retried.is_empty();

        Choice {
            sound: !gives_up_more_hosts && !is_partitioned && !may_fail_again,
            loss: sequence.loss.clone(),
            dead: goal.dead,
            without: goal.without,
            ..choice
        }
    }

    fn assess(self) -> Assessment<'a> {
        self.assess_hosts(|host| !self.goal.dead.contains(host))
    }

    fn assess_hosts(self, is_wanted: impl Fn(&String) -> bool) -> Assessment<'a> {
        self.assess_with(self.findings.history(self.backups, self.record), is_wanted)
    }

    /// The assessment that the runbook `recover-put-back` makes.
    fn assess_put_back(self) -> Assessment<'a> {
        let history = self.findings.history(self.backups, self.record).for_put_back();
        self.assess_with(history, |host| !self.goal.dead.contains(host))
    }

    fn assess_with(self, history: History, is_wanted: impl Fn(&String) -> bool) -> Assessment<'a> {
        let data_dirs = self.findings.data_dirs.iter().filter(|(host, _)| is_wanted(host));
        let data_dirs = data_dirs.map(|(host, data_dir)| (host.as_str(), data_dir.as_ref()));
        Assessment::new(self.cluster, data_dirs, history).with_local_etcd(self.findings.local_etcd)
    }

    /// Abandons a faulty host automatically only if the other hosts can provide all voters. Otherwise the host stays a
    /// member, and etcd is started there again unless a check still shows the fault.
    fn plan(self) -> PlanningResult {
        let assessment = self.assess();
        let faults = self.find_host_faults();

        let keeping = self.plan_for_situation(&assessment, &Situation::of(self, &assessment, &faults, false));
        if faults.iter().all(|fault| fault.basis == Basis::Operator) {
            return keeping;
        }

        let replacing = self.plan_for_situation(&assessment, &Situation::of(self, &assessment, &faults, true));
        match &replacing.full {
            Ok(sequence) if should_replace_faulty_hosts(sequence, keeping.full.as_ref().ok()) => replacing,
            _ => keeping,
        }
    }

    fn plan_for_situation(self, assessment: &Assessment<'_>, situation: &Situation) -> PlanningResult {
        let start_loss = self.find_start_loss(situation);
        let can_start = start_loss.is_some();
        let mut options = self.list_options(assessment, situation, can_start);
        let full = self.complete_best(assessment, situation, &options, start_loss);

        // Only a start that restores quorum comes before the repair of a host with intact data.
        if situation.service == Service::Down && situation.faults.iter().any(|fault| fault.awaits_repair) {
            for choice in &mut options {
                choice.sound &= choice.method == Method::Start && can_start;
            }
        }
        PlanningResult { options, full }
    }

    /// What a plain start loses. `None`: it does not restore quorum.
    fn find_start_loss(self, situation: &Situation) -> Option<Loss> {
        let (_, hosts) = situation.find_start_group()?;

        // `--start` has the same guard, for all hosts.
        let start = self.assess_hosts(|host| hosts.contains(host)).start();
        start.outcome.is_ok().then_some(start.loss)
    }

    /// Builds the full recovery on a plain start if possible, or else on the best option that can be its first step.
    fn complete_best(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        options: &[Choice],
        start_loss: Option<Loss>,
    ) -> Result<Sequence, Impasse> {
        if let Some(sequence) = self.fence_returned_hosts(assessment) {
            return Ok(sequence);
        }
        self.check_service()?;

        let planned = if situation.service == Service::Up {
            self.complete(assessment, situation, None, None)
        } else if situation.service == Service::Down && assessment.has_rival_clusters() {
            Err(Impasse::SeveralClusters)
        } else if start_loss.is_some() {
            self.complete(assessment, situation, Some(&Method::Start), start_loss)
        } else {
            let best = options.iter().find(|choice| choice.can_complete);
            self.complete(assessment, situation, best.map(|best| &best.method), best.map(|best| best.loss.clone()))
        };

        // There is nothing to choose if one database has the writes of all histories.
        if matches!(planned, Err(Impasse::SeveralClusters | Impasse::Histories(_)))
            && let Some(best) = options.iter().find(|choice| choice.refused.is_none())
            && best.sound
            && matches!(best.method, Method::DataDir(_))
        {
            return self.complete(assessment, situation, Some(&best.method), Some(best.loss.clone()));
        }

        planned
    }

    /// The full recovery that begins with this method, which has this loss.
    fn complete(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        method: Option<&Method>,
        loss: Option<Loss>,
    ) -> Result<Sequence, Impasse> {
        if situation.service != Service::Up {
            let cluster_id = situation.id.or_else(|| self.record?.cluster_id);
            histories::check_set_aside(assessment, cluster_id, loss.as_ref())?;
        }

        let mut sequence = Sequence { loss: loss.unwrap_or_default(), ..Sequence::of(situation, method)? };
        self.check_histories(assessment, &mut sequence)?;

        let backup = method.and_then(|method| self.find_backup(method));
        sequence.fence_first.extend(self.findings.empty_clusters.iter().cloned());
        sequence.is_unfinished = self.findings.has_unfinished_recovery;
        sequence.defragment = self.findings.is_out_of_space(&sequence, backup);
        sequence.unforce = self.findings.list_forced_hosts(&self.goal.dead);
        Ok(sequence)
    }
}

/// Whether the sequence that abandons the faulty hosts is better than the one that keeps them, if that exists.
fn should_replace_faulty_hosts(replacing: &Sequence, keeping: Option<&Sequence>) -> bool {
    if !replacing.gaps.is_empty() {
        return false;
    }

    // An abandoned host may have data that cannot be read until its fault is repaired.
    let may_miss_data = replacing.replaces_cluster() && replacing.abandoned.iter().any(|fault| fault.hides_data);
    if may_miss_data {
        return false;
    }

    let Some(keeping) = keeping else { return true };
    let may_succeed = keeping.retried.is_empty() && keeping.gaps.is_empty();
    let is_worth_a_try = may_succeed && keeping.loss.size() < replacing.loss.size();
    !is_worth_a_try
}

/// The goal without the hosts that are in the way of this plan.
fn give_up_obstacles(goal: &Goal, planned: Result<&Sequence, &Impasse>) -> Goal {
    match planned {
        Err(Impasse::Unreachable(hosts)) => goal.with_dead(hosts),
        Err(Impasse::Faulty(faults)) => goal.without_faulty(faults),
        Err(_) => goal.clone(),
        Ok(sequence) => match sequence.gaps.as_slice() {
            [Gap::Unreachable(hosts), ..] => goal.with_dead(hosts),
            [Gap::CutOff(hosts) | Gap::Unhealthy(hosts)] => goal.without_hosts(hosts),
            // The other members restore quorum, and the hosts are repaired afterwards.
            [Gap::Faulty(faults)] if sequence.method.is_some() && faults.iter().all(|fault| fault.awaits_repair) => {
                goal.clone()
            }
            [Gap::Faulty(faults)] => goal.without_faulty(faults),
            _ => goal.without_faulty(&sequence.retried),
        },
    }
}
