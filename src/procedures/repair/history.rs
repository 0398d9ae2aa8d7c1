//! What the runs of all bastions mean for a repair. Only the summaries on the hosts count, so that every bastion and
//! `health` reach the same result.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::members::Reason;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_seconds;
use crate::base::id::RunId;
use crate::base::sort::StableSort;
use crate::cluster::host::ClusterConfig;
use crate::cluster::runs::summary::{REPAIR_RUNBOOK, RunSummary};
use crate::findings::problem::{Code, Problem, warning};
use crate::host::service::LeftoversState;

/// A host that needs two repairs within this time has a fault that repairs do not fix.
const REPEAT_WINDOW: SignedDuration = SignedDuration::from_hours(24);

/// The wait after the first repeated attempt. It doubles with each further one.
const FIRST_BACKOFF: SignedDuration = SignedDuration::from_mins(15);

#[derive(Clone, Debug, Default)]
pub struct History {
    /// The oldest comes first.
    runs: Vec<RunSummary>,
    /// The runs that have a marker on a host.
    locking: Vec<RunId>,
}

/// Why automatic repair has stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairStop {
    Failed { host: String, run: RunId },
    Repeated { host: String, run: RunId },
}

impl RepairStop {
    pub fn explain(&self) -> Reason {
        let (cause, run) = match self {
            Self::Failed { host, run } => (format!("run {run} did not complete the repair of {host}"), run),
            Self::Repeated { host, run } => (format!("{host} was repaired twice within a day"), run),
        };
        let rearm = Hint::when("To re-arm it", etcdops("converge").args(["--repair", "--rearm"]));
        let details = Hint::when("For the last repair", etcdops("runs show").arg(run.to_string()));
        Reason::new(format!("Automatic repair has stopped, because {cause}."), rearm.otherwise(details))
    }

    pub fn to_problem(&self) -> Problem {
        let Reason { text, hint } = self.explain();
        warning(Code::RepairStopped, text, hint)
    }
}

impl History {
    /// Leaves out `own_run`, and the runs of other clusters.
    pub fn from_hosts<'a>(
        cluster: &ClusterConfig,
        own_run: Option<&RunId>,
        hosts: impl IntoIterator<Item = &'a LeftoversState>,
    ) -> Self {
        let mut latest: BTreeMap<&RunId, &RunSummary> = BTreeMap::new();
        let mut locking = Vec::new();
        for host in hosts {
            for summary in host.runs.iter().filter(|summary| summary.belongs_to(cluster)) {
                if latest.get(&summary.run).is_none_or(|known| summary.is_later_than(known)) {
                    latest.insert(&summary.run, summary);
                }
            }
            locking.extend(host.marker.iter().map(|marker| marker.run.clone()));
        }

        let mut runs: Vec<RunSummary> = latest.into_values().cloned().collect();
        runs.retain(|summary| Some(&summary.run) != own_run);
        runs.stable_sort_by_key(|summary| summary.began);
        locking.retain(|run| Some(run) != own_run);
        Self { runs, locking }
    }

    /// The repairs that still count, each with its host. A re-arm names the runs that it covers, so it needs no clock.
    pub fn list_repairs(&self) -> Vec<(&RunSummary, &str)> {
        let counted = self.runs.iter().filter(|summary| summary.progress.changes_began && !self.is_rearmed(summary));
        counted.filter_map(|summary| Some((summary, summary.changes.repaired.as_deref()?))).collect()
    }

    fn is_rearmed(&self, repair: &RunSummary) -> bool {
        self.runs.iter().any(|summary| summary.changes.rearmed.contains(&repair.run))
    }

    /// A stop does not expire. A repair that may still be running is an unfinished run, and has not failed.
    pub fn find_stop(&self) -> Option<RepairStop> {
        let repairs = self.list_repairs();
        for (index, (repair, host)) in repairs.iter().enumerate().rev() {
            let has_ended = repair.progress.ended.is_some() || repair.progress.abandoned;
            if !has_ended {
                continue;
            }
            if !repair.is_done() {
                return Some(RepairStop::Failed { host: (*host).to_owned(), run: repair.run.clone() });
            }

            let mut earlier = repairs[..index].iter().filter(|(_, other)| other == host);
            if earlier.any(|(earlier, _)| repair.began.duration_since(earlier.began) < REPEAT_WINDOW) {
                return Some(RepairStop::Repeated { host: (*host).to_owned(), run: repair.run.clone() });
            }
        }
        None
    }

    /// Why an unattended pass must wait. A repair that always fails after its backup would otherwise fill the store.
    pub fn explain_backoff(&self, now: Timestamp) -> Option<Reason> {
        let repairs = self.runs.iter().rev().filter(|run| run.runbook == REPAIR_RUNBOOK);
        let attempts: Vec<&RunSummary> = repairs
            .take_while(|run| run.changes.repaired.is_none())
            .filter(|run| run.changes.backup.is_some() && now.duration_since(run.last).abs() < REPEAT_WINDOW)
            .collect();
        let [last, _, earlier @ ..] = attempts.as_slice() else { return None };

        let backoff = earlier.iter().fold(FIRST_BACKOFF, |wait, _| wait.saturating_mul(2)).min(REPEAT_WINDOW);
        let remaining = backoff - now.duration_since(last.last);
        if !remaining.is_positive() {
            return None;
        }

        let (count, wait) = (attempts.len(), format_seconds(remaining.as_secs()));
        let text = format!("{count} attempts failed after their backup. The next one is in {wait}.");
        let details = Hint::when("For the cause", etcdops("runs show").arg(last.run.to_string()));
        Some(Reason::new(text, details.otherwise(Hint::when("To try now", etcdops("converge").arg("--repair")))))
    }

    /// Another run may have stopped the member on purpose, and may be resumed at any time.
    pub fn explain_unfinished_run(&self) -> Option<Reason> {
        let locking = self.locking.iter().find(|run| !self.has_stale_marker(run));
        let resumable = (0..self.runs.len()).rfind(|index| self.is_resumable(*index));

        let run = locking.or(resumable.map(|index| &self.runs[index].run))?;
        Some(Reason::new(format!("Run {run} has not finished."), etcdops("health")))
    }

    /// A marker remains on a host that was unreachable when its run ended.
    fn has_stale_marker(&self, run: &RunId) -> bool {
        let Some(summary) = self.runs.iter().find(|summary| summary.run == *run) else { return false };
        summary.is_closed() || (summary.progress.ended.is_some() && !summary.progress.changes_began)
    }

    fn is_resumable(&self, index: usize) -> bool {
        let run = &self.runs[index];
        let is_over = run.is_closed() || !run.progress.changes_began || run.progress.reverted_stop;
        let is_superseded = self.runs[index + 1..].iter().any(|later| later.supersedes(run));
        !is_over && !is_superseded && !self.is_rearmed(run)
    }

    /// The run of `stop` on this host, unless a later run has started etcd there. The host cannot show such a stop if
    /// it is powered off, or if its unit had already failed.
    pub fn find_last_stop(&self, host: &str) -> Option<&RunId> {
        let has_acted = |run: &&RunSummary| run.is_done() || run.progress.changes_began;
        let on_host = self.runs.iter().rev().filter(has_acted).filter(|run| run.hosts.iter().any(|own| own == host));

        for run in on_host {
            if run.runbook == "stop" {
                return Some(&run.run);
            }
            if run.kind().only_starts || run.changes.joined.iter().any(|joined| joined == host) {
                return None;
            }
        }
        None
    }

    /// Like [`Self::find_last_stop`], if that run can no longer stop anything.
    pub fn find_finished_stop(&self, host: &str) -> Option<&RunId> {
        let stop = self.find_last_stop(host)?;
        self.runs.iter().any(|run| run.run == *stop && run.is_closed()).then_some(stop)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::cluster::runs::summary::RunOutcome::{self, Done, Failed, Refused, Stopped};
    use crate::cluster::runs::summary::tests::sample;

    const DAY: i64 = 24 * 60;

    fn cluster() -> ClusterConfig {
        ClusterConfig { name: "lab".to_owned(), ..ClusterConfig::default() }
    }

    fn host_with(runs: &[RunSummary]) -> LeftoversState {
        LeftoversState { runs: runs.to_vec(), ..LeftoversState::default() }
    }

    pub(crate) fn history(runs: &[RunSummary]) -> History {
        History::from_hosts(&cluster(), None, [&host_with(runs)])
    }

    fn run_on(minute: i64, runbook: &str, host: &str, outcome: Option<RunOutcome>) -> RunSummary {
        let mut run = RunSummary { hosts: vec![host.to_owned()], ..sample(minute, runbook) };
        run.progress.ended = outcome;
        run.progress.changes_began = outcome != Some(Refused);
        run
    }

    pub(crate) fn repair(minute: i64, host: &str, outcome: Option<RunOutcome>) -> RunSummary {
        let mut run = run_on(minute, "repair-member", host, outcome);
        run.changes.repaired = Some(host.to_owned());
        run
    }

    #[test]
    fn a_repair_that_ends_without_success_stops_all_further_repairs() {
        let mut abandoned = repair(1, "etcd-3", None);
        abandoned.progress.abandoned = true;

        for failed in [repair(1, "etcd-3", Some(Failed)), repair(1, "etcd-3", Some(Stopped)), abandoned] {
            let stop = history(&[failed.clone(), sample(9 * DAY, "restart")]).find_stop();
            assert_eq!(stop, Some(RepairStop::Failed { host: "etcd-3".to_owned(), run: failed.run }));
        }
    }

    #[test]
    fn a_repair_that_is_running_or_was_refused_has_not_failed() {
        let running = history(&[repair(1, "etcd-3", None)]);
        assert!(running.find_stop().is_none() && running.explain_unfinished_run().is_some());

        let refused = history(&[repair(1, "etcd-3", Some(Refused)), repair(2, "etcd-3", Some(Done))]);
        assert!(refused.find_stop().is_none() && refused.explain_unfinished_run().is_none());
    }

    #[test]
    fn only_a_second_repair_of_the_same_host_within_a_day_stops_repairs() {
        let stop_after =
            |minute, host| history(&[repair(0, "etcd-3", Some(Done)), repair(minute, host, Some(Done))]).find_stop();
        assert!(matches!(stop_after(DAY - 1, "etcd-3"), Some(RepairStop::Repeated { .. })));
        assert_eq!(stop_after(DAY, "etcd-3"), None);
        assert_eq!(stop_after(1, "etcd-2"), None);
    }

    #[test]
    fn a_rearm_covers_only_the_runs_that_it_names_whatever_the_clocks_say() {
        let failed = repair(50, "etcd-3", Some(Failed));
        let mut rearm = sample(10, "rearm-repair");
        rearm.changes.rearmed = vec![failed.run.clone()];

        let rearmed = history(&[failed.clone(), rearm.clone()]);
        assert!(rearmed.find_stop().is_none() && rearmed.explain_unfinished_run().is_none());
        assert!(history(&[failed, rearm, repair(5, "etcd-2", Some(Failed))]).find_stop().is_some());
    }

    #[test]
    fn the_latest_summary_of_a_run_counts_on_whichever_host_it_is() {
        let hosts = [host_with(&[repair(1, "etcd-3", Some(Done))]), host_with(&[repair(1, "etcd-3", None)])];
        assert!(History::from_hosts(&cluster(), None, &hosts).explain_unfinished_run().is_none());
    }

    #[test]
    fn an_unfinished_run_blocks_until_it_is_superseded_unless_it_is_the_own_run() {
        let failed = run_on(1, "restart", "etcd-1", Some(Failed));
        let hosts = [host_with(std::slice::from_ref(&failed))];

        assert!(History::from_hosts(&cluster(), None, &hosts).explain_unfinished_run().is_some());
        assert!(History::from_hosts(&cluster(), Some(&failed.run), &hosts).explain_unfinished_run().is_none());
        assert!(history(&[failed, sample(2, "restart")]).explain_unfinished_run().is_none());
    }

    #[test]
    fn a_stop_lasts_until_a_run_starts_etcd_on_that_host() {
        let stop = run_on(1, "stop", "etcd-3", Some(Done));
        let is_stopped_after = |later| history(&[stop.clone(), later]).find_last_stop("etcd-3").is_some();

        assert!(!is_stopped_after(run_on(2, "start", "etcd-3", Some(Done))));
        assert!(is_stopped_after(run_on(2, "start", "etcd-3", Some(Refused))));
        assert!(is_stopped_after(run_on(2, "start", "etcd-2", Some(Done))));
        assert!(is_stopped_after(run_on(2, "renew-certificates", "etcd-3", Some(Done))));
    }
}
