//! The recovery planner. The menu, the recommendation, `--full` and the hints after a failure all come from it.
//!
//! 1. `findings` surveys the hosts. Everything after it is pure.
//! 2. `host_faults` decides where etcd cannot run, and `situation` reduces each member to the values in `states`.
//! 3. `options` lists the methods that regain quorum, ranked by their loss.
//! 4. `sequence` extends the best method into the steps of the runbook `recover-full`.

mod advice;
mod backups;
mod choice;
mod findings;
mod histories;
mod host_faults;
mod links;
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
pub use self::choice::{Choice, Choices};
pub use self::findings::{Findings, find, find_without};
pub use self::host_faults::FailedAttempt;
pub use self::obstacle::Obstacle;
pub use self::revision_drop::RevisionDrop;
pub use self::sequence::{Gap, Impasse, Sequence};
use self::states::{Reach, Service, Situation};
use super::assess::{Assessment, History, Loss};
pub use super::assess::{Basis, HostFault};
use super::method::Method;
use crate::cluster::host::ClusterConfig;
use crate::observe::record::LastKnown;

/// The operator's constraints on the recovery.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Goal {
    pub dead: Vec<String>,
    /// Hosts to abandon although they are reachable.
    pub without: Vec<String>,
    /// The number of voters that the inventory declares, or 0.
    pub declared: usize,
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
        let PlanningResult { mut options, mut full } = self.plan();
        let mut goal = self.goal.clone();
        while let Some(extended) = extend_goal(&goal, full.as_ref()) {
            let planned = Planner { goal: &extended, ..self }.plan_full();
            if planned.is_err() && full.is_ok() {
                break;
            }
            (goal, full) = (extended, planned);
        }
        let impasse = full.as_ref().err().cloned();
        let full = full.ok().filter(|sequence| !sequence.is_empty() && self.findings.wrong_services.is_empty());
        options.sort_by_key(|choice| (choice.method != Method::Start, choice.refused.is_some()));
        let mut choices = Choices {
            better: self.advise(impasse.as_ref()),
            full: full.map(|sequence| self.offer_full(&sequence, goal)),
            all: options,
            recommended: None,
        };
        choices.recommend();
        choices
    }

    fn offer_full(self, sequence: &Sequence, goal: Goal) -> Choice {
        let backup = sequence.method.as_ref().and_then(|method| self.find_backup(method));
        let taken = backup.map(|backup| format!("the backup from {}", backup.taken.strftime("%b %d %H:%M UTC")));
        let choice = Choice::new(Method::Full, sequence.label(), goal.command());
        // Repairing the network is better than any recovery.
        let is_partitioned = !self.findings.cuts.is_empty() && goal.without.is_empty();
        Choice {
            sound: goal == *self.goal
                && !is_partitioned
                && self.find_lasting_failure().is_none()
                && sequence.retried.is_empty(),
            loss: sequence.loss.clone(),
            dead: goal.dead,
            without: goal.without,
            ..choice.with_detail(Some(sequence.describe(&taken.unwrap_or_default())))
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
        Assessment::new(self.cluster, data_dirs, history)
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
        let is_better = replacing.full.as_ref().is_ok_and(|sequence| {
            let is_worth_a_try = keeping.full.as_ref().is_ok_and(|other| {
                other.retried.is_empty() && other.gaps.is_empty() && other.loss.size() < sequence.loss.size()
            });
            let may_miss_data = sequence.replaces_cluster() && sequence.abandoned.iter().any(|fault| fault.hides_data);
            sequence.gaps.is_empty() && !is_worth_a_try && !may_miss_data
        });
        if is_better { replacing } else { keeping }
    }

    fn plan_for_situation(self, assessment: &Assessment<'_>, situation: &Situation) -> PlanningResult {
        // `--start` has the same guard, for all hosts.
        let start =
            situation.find_start_group().map(|(_, hosts)| self.assess_hosts(|host| hosts.contains(host)).start());
        let start_loss = start.filter(|start| start.outcome.is_ok()).map(|start| start.loss);
        let options = self.list_options(assessment, situation, start_loss.is_some());
        let full = self.complete_best(assessment, situation, &options, start_loss);
        PlanningResult { options, full }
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
        let best = options.iter().find(|choice| choice.can_complete);
        let (method, loss) = match start_loss {
            _ if situation.service == Service::Up => (None, None),
            Some(loss) => (Some(&Method::Start), Some(loss)),
            None => best.map(|choice| (&choice.method, choice.loss.clone())).unzip(),
        };
        let planned = if situation.service == Service::Down && assessment.has_rival_clusters() {
            Err(Impasse::SeveralClusters)
        } else {
            self.complete(assessment, situation, method, loss)
        };
        // There is nothing to choose if one database has the writes of all histories.
        let first = options.iter().find(|choice| choice.refused.is_none());
        match (planned, first.filter(|choice| choice.sound && matches!(choice.method, Method::DataDir(_)))) {
            (Err(Impasse::SeveralClusters | Impasse::Histories(_)), Some(restore)) => {
                self.complete(assessment, situation, Some(&restore.method), Some(restore.loss.clone()))
            }
            (planned, _) => planned,
        }
    }

    fn complete(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        method: Option<&Method>,
        loss: Option<Loss>,
    ) -> Result<Sequence, Impasse> {
        if situation.service != Service::Up {
            histories::check_set_aside(assessment, situation.id.or_else(|| self.record?.cluster_id), loss.as_ref())?;
        }
        let mut sequence = Sequence { loss: loss.unwrap_or_default(), ..Sequence::of(situation, method)? };
        self.check_histories(assessment, &mut sequence)?;
        sequence.fence_first.extend(self.findings.empty_clusters.iter().cloned());
        sequence.is_unfinished = self.findings.has_unfinished_recovery;
        sequence.defragment =
            self.findings.is_out_of_space(&sequence, method.and_then(|method| self.find_backup(method)));
        sequence.unforce = self.findings.list_forced_hosts(&self.goal.dead);
        Ok(sequence)
    }
}

/// Adds the hosts that the operator must abandon for a full recovery. Returns `None` if there are none to add.
fn extend_goal(goal: &Goal, planned: Result<&Sequence, &Impasse>) -> Option<Goal> {
    let extended = match planned.map(|sequence| (sequence.gaps.as_slice(), sequence.retried.as_slice())) {
        Err(Impasse::Unreachable(hosts)) | Ok(([Gap::Unreachable(hosts), ..], _)) => goal.with_dead(hosts),
        Ok(([Gap::CutOff(hosts) | Gap::Unhealthy(hosts)], _)) => goal.without_hosts(hosts),
        Err(Impasse::Faulty(faults)) | Ok(([Gap::Faulty(faults)], _)) => goal.without_faulty(faults),
        Ok((_, retried)) => goal.without_faulty(retried),
        Err(_) => return None,
    };
    (extended != *goal).then_some(extended)
}
