//! Reports unfinished runs, and refuses changes while one of them locks the cluster.
//!
//! A run that stopped without active holds has no marker and blocks nothing. Only its summary shows that it can be resumed.

use super::advice::put_repairs_first;
use super::{LocalRuns, query_leftovers};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::id::RunId;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::cluster::runs::summary::RunSummary;
use crate::engine::plan::types::Plan;
use crate::engine::run::other_run::{OtherRun, RunProgress};
use crate::engine::runbook::command::COMMANDS;
use crate::findings::problem::{Code, Problem, Severity, notice};
use crate::findings::{Check, CheckResult, Outcome};
use crate::observe::Evidence;
use crate::observe::known_runs::KnownRuns;
use crate::op::host::Marker;
use crate::procedures::health::leftovers::{self, HostLeftovers};
use crate::procedures::health::notes::Note;
use crate::procedures::health::run_symptoms::{is_obstacle, is_symptom};
use crate::procedures::health::verdict::{Alert, ClusterVerdict, Health};
use crate::session::input::act_options::ActOptions;
use crate::session::runs::takeover;
use crate::session::{Context, Failure};
use crate::transport::Transport;

/// The locking commands that are not generated from a runbook header.
const LOCKING_COMMANDS: &[&str] = &[
    "add-member",
    "alarms disarm",
    "certs enable",
    "certs renew",
    "certs replace-ca",
    "certs retire-ca",
    "converge",
    "create-cluster",
    "downgrade",
    "promote-member",
    "recover",
    "remove-member",
    "replace-member",
    "restore-keys",
    "run",
    "update-member",
    "settings set",
    "settings unset",
    "upgrade",
];

/// The commands that are refused while another run locks the hosts. A test checks this list against the CLI.
pub(crate) fn list_locking_commands() -> impl Iterator<Item = &'static str> {
    let plain = COMMANDS.iter().map(|command| &command.header).filter(|header| !header.read_only);
    LOCKING_COMMANDS.iter().copied().chain(plain.map(|header| header.name.as_str()))
}

/// Whether the hint suggests a command that needs the lock.
pub(super) fn needs_lock(hint: &Hint) -> bool {
    hint.commands().any(|command| list_locking_commands().any(|name| name == command.name()))
}

/// Which unfinished runs block a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockPolicy {
    Strict,
    /// For a recovery that takes them over.
    IgnoreFailedRecoveries,
}

impl LockPolicy {
    pub(crate) fn from_options(options: &ActOptions) -> Self {
        if options.takes_over { Self::IgnoreFailedRecoveries } else { Self::Strict }
    }
}

/// A run with a marker, and the hosts that have it.
pub(crate) struct MarkedRun {
    marker: Marker,
    hosts: Vec<String>,
    other: OtherRun,
    /// Earlier versions write no summary.
    summary: Option<RunSummary>,
    /// `recover` can take it over.
    is_failed_recovery: bool,
}

/// The runs that have a marker on one of these hosts.
pub(crate) async fn find_marked_runs(
    context: &Context,
    left: &[HostLeftovers],
    runs: &KnownRuns,
    transport: &dyn Transport,
) -> Vec<MarkedRun> {
    let mut found = Vec::new();
    for (marker, hosts) in leftovers::markers(left) {
        let known = runs.find(&marker.run);
        let other = if let Some(run) = known.filter(|run| run.summary.operator.attempt() == marker.attempt()) {
            OtherRun::from_summary(&run.summary, run.source_host.clone())
        } else {
            // An earlier version writes no summary, and a resumed run sets its marker first.
            let responses = left.iter().filter(|(_, left)| left.is_ok()).map(|(host, _)| host.as_str());
            let asked: Vec<&str> =
                hosts.iter().copied().chain(responses.filter(|host| !hosts.contains(host))).collect();
            OtherRun::find(marker, context.runs().load(&marker.run).ok(), &asked, transport).await
        };

        let summary = known.map(|run| run.summary.clone());
        let has_ended = !matches!(other.progress, RunProgress::Running | RunProgress::Elsewhere);
        let is_failed_recovery = has_ended && known.is_some_and(takeover::can_take_over);
        let hosts = hosts.into_iter().map(str::to_owned).collect();
        found.push(MarkedRun { marker: marker.clone(), hosts, other, summary, is_failed_recovery });
    }
    found
}

/// Fails before the confirmation prompt if another run locks the hosts.
pub(crate) async fn check_lock(
    context: &Context,
    plan: &Plan,
    policy: LockPolicy,
    transport: &dyn Transport,
) -> Result<(), Failure> {
    if !plan.locks_hosts() {
        return Ok(());
    }
    let left = query_leftovers(&plan.cluster, &plan.dead, transport).await;
    if leftovers::markers(&left).is_empty() {
        return Ok(());
    }
    let runs = LocalRuns::read_known(context, &plan.cluster).with_leftovers(&plan.cluster, &Observed::default(), &left);
    refuse_if_unfinished(&find_marked_runs(context, &left, &runs, transport).await, policy)
}

/// The commands for this run, in one line.
pub(crate) fn suggest_commands_for_run(runs: &[MarkedRun], run: &RunId) -> Hint {
    let found = runs.iter().find(|marked| marked.other.run == *run);
    found.map_or_else(|| etcdops("runs show").arg(run.to_string()).into(), |marked| marked.other.hint().on_one_line())
}

impl MarkedRun {
    fn run(&self) -> &RunId {
        &self.marker.run
    }

    fn to_problem(&self, severity: Severity) -> Problem {
        let Marker { run, who, since, doing, .. } = &self.marker;
        let hosts = self.hosts.join(", ");
        Problem {
            severity,
            code: if matches!(self.other.progress, RunProgress::Finished) {
                Code::RunMarkerStale
            } else {
                Code::RunUnfinished
            },
            text: format!(
                "Run {run} ({doing}) {}. {who} has had {hosts} locked since {since}.",
                self.other.describe_state()
            ),
            hint: self.other.hint(),
        }
    }

    /// What has to be repaired first, and the commands that end the run.
    fn advise(&self, health: &Health, evidence: &Evidence) -> Hint {
        let mut hint = self.other.hint();
        if self.is_failed_recovery {
            hint = hint.or(Hint::when("plan again from the present state", etcdops("recover")));
        }

        let is_waiting = matches!(self.other.progress, RunProgress::Unfinished(_));
        match &self.summary {
            Some(run) if is_waiting => add_repairs(&hint, run, health, evidence),
            _ => hint,
        }
    }
}

fn add_repairs(hint: &Hint, run: &RunSummary, health: &Health, evidence: &Evidence) -> Hint {
    let missing: Vec<&String> = run.needed_hosts.iter().filter(|host| is_host_down(evidence, host)).collect();
    if !missing.is_empty() {
        return Hint::repair(format!("Bring {} back first.", and_list(&missing))).line(hint.clone());
    }

    match find_repair(run, health, evidence) {
        Some(repair) => put_repairs_first(&repair, hint),
        None => hint.clone(),
    }
}

/// The next step for the first fault that keeps the run from finishing.
fn find_repair(run: &RunSummary, health: &Health, evidence: &Evidence) -> Option<Hint> {
    let mut results = health.report.results.iter();
    let obstacle = results.find(|result| is_obstacle(result, run) && !is_symptom(result, run, evidence))?;
    let Outcome::Failed(problem) = &obstacle.outcome else { return None };
    Some(problem.hint.split_next_step().step)
}

/// Notes the problems that the run explains, and withdraws their advice. Returns the severity of the worst one.
fn mark_symptoms(health: &mut Health, run: &RunSummary, evidence: &Evidence) -> Option<Severity> {
    let mut severities = Vec::new();
    for result in &mut health.report.results {
        if is_symptom(result, run, evidence)
            && let Outcome::Failed(problem) = &mut result.outcome
        {
            problem.hint = suggest_check_after(&run.run);
            health.run_symptoms.push(problem.text.clone());
            severities.push(problem.severity);
        }
    }
    severities.into_iter().min()
}

fn suggest_check_after(run: &RunId) -> Hint {
    Hint::after(format!("once run {run} has finished"), etcdops("health"))
}

/// The members that serve so far are not the cluster that the operator has asked for.
fn mark_partly_recovered(health: &mut Health) {
    if matches!(health.verdict, ClusterVerdict::Healthy | ClusterVerdict::Degraded) {
        health.verdict = ClusterVerdict::Degraded;
        health.alert.get_or_insert(Alert::PartlyRecovered);
    }
}

/// Lists unfinished runs before all other problems, and replaces the hints that they would block.
pub(crate) fn prioritize_unfinished_runs(health: &mut Health, evidence: &Evidence, runs: &[MarkedRun]) {
    let is_over = |marked: &&MarkedRun| marked.other.progress.blocks_nothing();
    // The next run removes stale markers.
    health.add(runs.iter().filter(is_over).map(|marked| marked.to_problem(Severity::Notice)).collect());

    // Problems stay in the order of their severity.
    let severity = health.problems().first().map_or(Severity::Warning, |worst| worst.severity.min(Severity::Warning));
    let open: Vec<&MarkedRun> = runs.iter().filter(|marked| !is_over(marked)).collect();
    let mut first = Vec::new();
    for marked in &open {
        let problem = Problem { hint: marked.advise(health, evidence), ..marked.to_problem(severity) };
        first.push(CheckResult::failed(marked.hosts.clone(), problem));
    }

    for run in open.iter().filter_map(|marked| marked.summary.as_ref()) {
        mark_symptoms(health, run, evidence);
        if run.is_recovery() && run.rewrites_history() {
            mark_partly_recovered(health);
        }
    }
    if let Some(marked) = open.first() {
        for problem in health.problems_mut().filter(|problem| needs_lock(&problem.hint)) {
            problem.hint = suggest_check_after(marked.run());
        }
    }

    health
        .report
        .results
        .retain(|result| result.check != Check::Runs || result.outcome != Outcome::Passed || runs.is_empty());
    health.report.results.splice(..0, first);
}

/// Whether the host has a member, and responds neither to etcd requests nor to SSH.
fn is_host_down(evidence: &Evidence, host: &str) -> bool {
    let state = evidence.observed.on_host(host);
    state.is_some_and(|state| state.member.is_some() && state.standing == MemberHealth::Unreachable)
        && matches!(evidence.services.get(host), Some(Err(error)) if error.is_unreachable())
}

/// Fails if an unfinished run locks the cluster.
pub(crate) fn refuse_if_unfinished(runs: &[MarkedRun], policy: LockPolicy) -> Result<(), Failure> {
    let takes_over = policy == LockPolicy::IgnoreFailedRecoveries;
    let is_ignored = |marked: &MarkedRun| marked.other.is_known_stale() || takes_over && marked.is_failed_recovery;
    let Some(MarkedRun { marker, other, .. }) = runs.iter().find(|marked| !is_ignored(marked)) else {
        return Ok(());
    };
    let text = format!("the cluster is locked by the unfinished run {}", marker.run);
    Err(Failure::refused(text)
        .cause(format!("{}, started by {} at {}", marker.doing, marker.who, marker.since))
        .cause(format!("That run {}.", other.describe_state()))
        .cause("nothing was changed")
        .hint(other.hint()))
}

/// Reports the newest stopped run, unless it is already in `marked`. It blocks nothing, so it comes first only among
/// the problems that are no worse than its symptoms.
pub(crate) fn report_stopped_run(health: &mut Health, evidence: &Evidence, runs: &KnownRuns, marked: &[MarkedRun]) {
    let Some(StoppedRun { summary, other, text }) = find_newest_stopped_run(runs, |run| run.locks_hosts) else {
        return;
    };
    let known = marked.iter().find(|marked| *marked.run() == other.run);
    if known.is_some_and(|marked| !marked.other.progress.blocks_nothing()) {
        return;
    }

    let mut problem = notice(Code::RunUnfinished, text, other.hint());
    let is_locked = marked.iter().any(|marked| !marked.other.progress.blocks_nothing());
    let worst_symptom = if is_locked { None } else { mark_symptoms(health, summary, evidence) };
    let Some(severity) = worst_symptom else {
        // A resume would fail at the same fault. Without a lock, the command for that fault can run first.
        if !is_locked && let Some(repair) = find_repair(summary, health, evidence) {
            problem.hint = repair.or(problem.hint);
        }
        if known.is_none() {
            health.add(vec![problem]);
        }
        return;
    };

    // Its stale marker has been reported as a notice.
    if let Some(stale) = known.map(|marked| marked.to_problem(Severity::Notice)) {
        health.report.results.retain(|result| result.outcome != Outcome::Failed(stale.clone()));
    }
    problem.severity = severity;
    problem.hint = add_repairs(&problem.hint, summary, health, evidence);
    health.add_first(problem);
}

/// Reports a stopped run that only writes to the backup store. Other accounts cannot see it, so it is a note rather
/// than a cluster problem.
pub(crate) fn find_stopped_run_note(runs: &KnownRuns) -> Option<Note> {
    find_newest_stopped_run(runs, |run| !run.locks_hosts).map(|run| Note { text: run.text, hint: run.other.hint() })
}

struct StoppedRun<'a> {
    summary: &'a RunSummary,
    other: OtherRun,
    text: String,
}

fn find_newest_stopped_run(runs: &KnownRuns, is_wanted: fn(&RunSummary) -> bool) -> Option<StoppedRun<'_>> {
    runs.unfinished().filter(|run| is_wanted(&run.summary)).find_map(|run| {
        let other = OtherRun::from_summary(&run.summary, run.source_host.clone());
        let text = format!("Run {} ({}) {}.", other.run, run.summary.title, other.describe_state());
        let is_stopped = matches!(other.progress, RunProgress::Resumable | RunProgress::Unfinished(_));
        is_stopped.then_some(StoppedRun { summary: &run.summary, other, text })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::procedures::health::verdict::{ClusterVerdict, Quorum};
    use crate::procedures::health::writes::Writes;

    fn marked(progress: RunProgress) -> MarkedRun {
        let run: RunId = "2026-11-20-1304-k3f9".parse().unwrap();
        let marker = Marker {
            run: run.clone(),
            who: "ada@bastion-1".to_owned(),
            machine: "m".to_owned(),
            pid: 1,
            pid_started: 1,
            since: "2026-11-20T13:04:00Z".to_owned(),
            doing: "Bring lab back".to_owned(),
            unit: None,
        };
        MarkedRun {
            marker,
            hosts: vec!["etcd-3".to_owned()],
            other: OtherRun { run, progress, from: None, revert: None },
            summary: None,
            is_failed_recovery: false,
        }
    }

    fn hints(severity: Severity, progress: RunProgress) -> Vec<String> {
        let problem = |name| Problem {
            severity,
            code: Code::MemberUnhealthy,
            text: "etcd-1 is ill".to_owned(),
            hint: etcdops(name).arg("etcd-1").into(),
        };
        let mut health = Health {
            verdict: ClusterVerdict::Degraded,
            quorum: Quorum::default(),
            writes: Writes { accepted: Some(true), reason: None },
            alert: None,
            report: [problem("stop"), problem("logs")].into_iter().collect(),
            ..Health::default()
        };
        prioritize_unfinished_runs(&mut health, &Evidence::default(), &[marked(progress)]);
        assert!(health.problems().is_sorted_by_key(|problem| problem.severity), "{health:?}");
        health.problems().into_iter().map(|problem| problem.hint.to_string()).collect()
    }

    #[test]
    fn unfinished_run_is_reported_before_blocked_hints() {
        let holds = vec!["etcd is stopped and fenced on etcd-3".to_owned()];
        for severity in [Severity::Critical, Severity::Warning, Severity::Notice] {
            let hints = hints(severity, RunProgress::Unfinished(holds.clone()));
            assert_eq!(
                hints,
                [
                    "etcdops resume 2026-11-20-1304-k3f9\nif it cannot be resumed: etcdops runs abandon 2026-11-20-1304-k3f9",
                    "once run 2026-11-20-1304-k3f9 has finished: etcdops health",
                    "etcdops logs etcd-1",
                ]
            );
        }
    }

    #[test]
    fn blocking_matches_exact_command_names() {
        for hint in [
            etcdops("stop") + "; then look again",
            Hint::when("if it is gone", etcdops("certs replace-ca")),
            etcdops("debug-log off").into(),
        ] {
            assert!(needs_lock(&hint), "{hint}");
        }
        for hint in [etcdops("runs list").into(), Hint::text("start it there"), etcdops("logs").arg("start").into()] {
            assert!(!needs_lock(&hint), "{hint}");
        }
    }

    #[test]
    fn finished_run_blocks_no_hints() {
        let hints = hints(Severity::Warning, RunProgress::Finished);
        assert_eq!(hints, ["etcdops stop etcd-1", "etcdops logs etcd-1", "etcdops runs abandon 2026-11-20-1304-k3f9"]);
        let hints = self::hints(Severity::Warning, RunProgress::Resumable);
        assert_eq!(hints[..2], ["etcdops stop etcd-1", "etcdops logs etcd-1"]);
        assert!(hints[2].starts_with("etcdops resume 2026-11-20-1304-k3f9\n"), "resume comes first: {hints:?}");
        assert_eq!(refuse_if_unfinished(&[marked(RunProgress::Finished)], LockPolicy::Strict), Ok(()));
        assert!(
            refuse_if_unfinished(&[marked(RunProgress::Unfinished(Vec::new()))], LockPolicy::IgnoreFailedRecoveries)
                .is_err()
        );
    }
}
