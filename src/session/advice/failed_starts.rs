//! Keeps `health` from recommending a start that has just failed, according to the records of runs.

use jiff::Timestamp;

use crate::base::clock::rfc3339;
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::runs::summary::RunSummary;
use crate::engine::event::RunOutcome;
use crate::engine::run::store::StoredRun;
use crate::observe::known_runs::KnownRuns;
use crate::procedures::health::verdict::Health;
use crate::session::Context;

/// After this time another attempt may succeed.
const RETRY_AFTER: jiff::SignedDuration = jiff::SignedDuration::from_hours(1);

/// Whether a run that was last active at this time still says something about the next attempt.
pub(in crate::session) fn is_recent(last_active: Timestamp, now: Timestamp) -> bool {
    now.duration_since(last_active) < RETRY_AFTER
}

/// Replaces the advice to start members whose start has just failed.
pub(crate) fn replace_advice(runs: &KnownRuns, now: Timestamp, health: &mut Health) {
    // A run that was refused has started nothing.
    let attempts = runs.summaries().filter(|run| run.progress.changes_began && is_recent(run.last, now));
    let attempts: Vec<&RunSummary> = attempts.collect();
    for problem in health.problems_mut() {
        if let Some(hint) = advise_after_failed_start(&problem.hint, &attempts) {
            problem.hint = hint;
        }
    }
}

/// The cluster's recent runs that have not ended, newest first.
pub(crate) fn list_recent_open_runs(context: &Context, cluster: &str) -> impl Iterator<Item = StoredRun> {
    let store = context.runs();
    let summaries =
        store.summaries(Some(cluster)).unwrap_or_default().into_iter().filter_map(|(_, summary)| summary.ok());
    let open = summaries.filter(|run| run.progress.ended.is_none() && is_recent(run.last, context.now()));
    open.filter_map(move |run| store.load(&run.run).ok())
}

/// The hosts that the hint starts first and unconditionally.
fn find_hosts_to_start(hint: &Hint) -> Option<&[String]> {
    hint.first_step().filter(|command| command.name() == "start").map(Command::arguments)
}

/// Replaces the advice to start hosts if the newest run on them was a start that did not succeed.
fn advise_after_failed_start(hint: &Hint, attempts: &[&RunSummary]) -> Option<Hint> {
    let hosts = find_hosts_to_start(hint)?;
    let newest = attempts.iter().find(|attempt| hosts.iter().any(|host| attempt.hosts.contains(host)))?;
    let at = newest.last;
    let outcome = newest.progress.ended?;
    if outcome == RunOutcome::Done || !newest.kind().only_starts {
        return None;
    }
    let failed = Hint::when(
        format!("A start already failed at {}. For details", rfc3339(at)),
        etcdops("runs show").arg(newest.run.to_string()),
    );
    let logs = Hint::when("Find the cause", etcdops("logs").args(hosts).args(["--since", "10m"]));
    Some(failed.line(logs).line(Hint::text("Fix it").and_run(etcdops("start").args(hosts))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(runbook: &str, hosts: &[&str], outcome: RunOutcome) -> Option<String> {
        let mut attempt = crate::cluster::runs::summary::tests::sample(0, runbook);
        attempt.hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        attempt.progress.ended = Some(outcome);
        advise_after_failed_start(&etcdops("start").arg("etcd-1").into(), &[&attempt]).map(|hint| hint.to_string())
    }

    #[test]
    fn only_a_failed_start_is_not_recommended_again() {
        let failed = advice("start", &["etcd-1"], RunOutcome::Failed).unwrap();
        assert!(failed.contains("etcdops logs etcd-1 --since 10m"), "{failed}");
        assert_eq!(advice("restart", &["etcd-1"], RunOutcome::Done), None, "it has been stopped since");
        assert_eq!(advice("start", &["etcd-2"], RunOutcome::Failed), None, "another host");
        assert_eq!(advice("backup-offline", &["etcd-1"], RunOutcome::Failed), None);
    }

    #[test]
    fn a_start_that_only_removes_an_override_is_not_replaced() {
        assert_eq!(find_hosts_to_start(&(etcdops("start").args(["etcd-1", "etcd-2"]) + ", which removes it")), None);
    }
}
