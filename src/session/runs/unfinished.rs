//! Reports unfinished runs, and refuses changes while one of them locks the cluster.
//!
//! A run that stopped without active holds has no marker and blocks nothing. Only its summary shows that it can be resumed.

use super::{LocalRuns, query_leftovers};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::id::RunId;
use crate::cluster::observed::{MemberHealth, Observed};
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
use crate::procedures::health::verdict::Health;
use crate::session::{Context, Failure, takeover};
use crate::transport::Transport;

/// The locking commands that are not generated from a runbook header.
const LOCKING_COMMANDS: &[&str] = &[
    "add-member",
    "alarms disarm",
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
pub(crate) fn locking_commands() -> impl Iterator<Item = &'static str> {
    let plain = COMMANDS.iter().map(|command| &command.header).filter(|header| !header.read_only);
    LOCKING_COMMANDS.iter().copied().chain(plain.map(|header| header.name.as_str()))
}

/// Whether the hint suggests a command that needs the lock.
fn is_blocked(hint: &Hint) -> bool {
    hint.commands().any(|command| locking_commands().any(|name| name == command.name()))
}

/// A run with a marker, and the hosts that have it.
pub(crate) struct MarkedRun {
    marker: Marker,
    hosts: Vec<String>,
    other: OtherRun,
    /// The run cannot be resumed while one of these hosts is down.
    needed_hosts: Vec<String>,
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

        let needed_hosts = known.map(|run| run.summary.needed_hosts.clone()).unwrap_or_default();
        let has_ended = !matches!(other.progress, RunProgress::Running | RunProgress::Elsewhere);
        let is_failed_recovery = has_ended && known.is_some_and(takeover::can_take_over);
        let hosts = hosts.into_iter().map(str::to_owned).collect();
        found.push(MarkedRun { marker: marker.clone(), hosts, other, needed_hosts, is_failed_recovery });
    }
    found
}

/// Fails before the confirmation prompt if another run locks the hosts.
pub(crate) async fn check_lock(
    context: &Context,
    plan: &Plan,
    takes_over: bool,
    transport: &dyn Transport,
) -> Result<(), Failure> {
    if !plan.locks_hosts() {
        return Ok(());
    }
    let left = query_leftovers(&plan.cluster, &plan.dead, transport).await;
    if leftovers::markers(&left).is_empty() {
        return Ok(());
    }
    let runs =
        LocalRuns::read(context).for_cluster(&plan.cluster).with_leftovers(&plan.cluster, &Observed::default(), &left);
    refuse_if_unfinished(&find_marked_runs(context, &left, &runs, transport).await, takes_over)
}

/// The commands for this run, in one line.
pub(crate) fn hint_for_run(runs: &[MarkedRun], run: &RunId) -> Hint {
    let found = runs.iter().find(|marked| marked.other.run == *run);
    found.map_or_else(|| etcdops("runs show").arg(run.to_string()).into(), |marked| marked.other.hint().on_one_line())
}

impl MarkedRun {
    fn run(&self) -> &RunId {
        &self.marker.run
    }

    fn problem(&self, severity: Severity) -> Problem {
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
}

/// Lists unfinished runs before all other problems, and replaces the hints that they would block.
pub(crate) fn prioritize_unfinished_runs(health: &mut Health, evidence: &Evidence, runs: &[MarkedRun]) {
    let is_over = |marked: &&MarkedRun| marked.other.progress.blocks_nothing();
    // The next run removes stale markers.
    health.add(runs.iter().filter(is_over).map(|marked| marked.problem(Severity::Notice)).collect());

    if let Some(first) = runs.iter().find(|marked| !is_over(marked)) {
        for problem in health.problems_mut() {
            if is_blocked(&problem.hint) {
                problem.hint = Hint::when(format!("once run {} has finished", first.other.run), etcdops("health"));
            }
        }
    }

    // Problems stay in the order of their severity.
    let severity = health.problems().first().map_or(Severity::Warning, |worst| worst.severity.min(Severity::Warning));
    let open = runs.iter().filter(|marked| !is_over(marked)).map(|marked| {
        let mut problem = marked.problem(severity);
        let missing: Vec<&String> = marked.needed_hosts.iter().filter(|host| is_host_down(evidence, host)).collect();
        let is_unfinished = matches!(marked.other.progress, RunProgress::Unfinished(_));
        if is_unfinished && !missing.is_empty() {
            problem.hint = Hint::text(format!("Bring {} back first.", and_list(&missing))).line(problem.hint);
        }
        if marked.is_failed_recovery {
            problem.hint = problem.hint.line(Hint::when("or plan again from the present state", etcdops("recover")));
        }
        CheckResult::failed(marked.hosts.clone(), problem)
    });

    health
        .report
        .results
        .retain(|result| result.check != Check::Runs || result.outcome != Outcome::Passed || runs.is_empty());
    health.report.results.splice(..0, open.collect::<Vec<_>>());
}

/// Whether the host has a member, and responds neither to etcd requests nor to SSH.
fn is_host_down(evidence: &Evidence, host: &str) -> bool {
    let state = evidence.observed.on_host(host);
    state.is_some_and(|state| state.member.is_some() && state.standing == MemberHealth::Unreachable)
        && matches!(evidence.services.get(host), Some(Err(error)) if error.is_unreachable())
}

/// Fails if an unfinished run locks the cluster. With `takes_over`, failed recoveries are ignored.
pub(crate) fn refuse_if_unfinished(runs: &[MarkedRun], takes_over: bool) -> Result<(), Failure> {
    let is_ignored = |marked: &MarkedRun| marked.other.is_known_stale() || takes_over && marked.is_failed_recovery;
    let Some(MarkedRun { marker, other, .. }) = runs.iter().find(|marked| !is_ignored(marked)) else {
        return Ok(());
    };
    let text = format!("the cluster is locked by the unfinished run {}", marker.run);
    Err(Failure::refused(text)
        .cause(format!("{}, started by {} at {}", marker.doing, marker.who, marker.since))
        .cause(format!("That run {}.", other.describe_state()))
        .cause("nothing was changed")
        .hint(other.hint().to_string()))
}

/// Reports the newest stopped run, unless it is already in `marked`.
pub(crate) fn stopped_run_problem(runs: &KnownRuns, marked: &[MarkedRun]) -> Option<Problem> {
    let (other, text) = newest_stopped_run(runs, true)?;
    (!marked.iter().any(|marked| *marked.run() == other.run)).then(|| notice(Code::RunUnfinished, text, other.hint()))
}

/// Reports a stopped run that only writes to the backup store. Other accounts cannot see it, so it is a note rather
/// than a cluster problem.
pub(crate) fn stopped_run_note(runs: &KnownRuns) -> Option<Note> {
    newest_stopped_run(runs, false).map(|(other, text)| Note { text, hint: other.hint() })
}

fn newest_stopped_run(runs: &KnownRuns, locks_hosts: bool) -> Option<(OtherRun, String)> {
    runs.unfinished().filter(|run| run.summary.locks_hosts == locks_hosts).find_map(|run| {
        let other = OtherRun::from_summary(&run.summary, run.source_host.clone());
        let text = format!("Run {} ({}) {}.", other.run, run.summary.title, other.describe_state());
        matches!(other.progress, RunProgress::Resumable | RunProgress::Unfinished(_)).then_some((other, text))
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
            other: OtherRun { run, progress, from: None },
            needed_hosts: Vec::new(),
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
            assert!(is_blocked(&hint), "{hint}");
        }
        for hint in [etcdops("runs list").into(), Hint::text("start it there"), etcdops("logs").arg("start").into()] {
            assert!(!is_blocked(&hint), "{hint}");
        }
    }

    #[test]
    fn finished_run_blocks_no_hints() {
        let hints = hints(Severity::Warning, RunProgress::Finished);
        assert_eq!(hints, ["etcdops stop etcd-1", "etcdops logs etcd-1", "etcdops runs abandon 2026-11-20-1304-k3f9"]);
        let hints = self::hints(Severity::Warning, RunProgress::Resumable);
        assert_eq!(hints[..2], ["etcdops stop etcd-1", "etcdops logs etcd-1"]);
        assert!(hints[2].starts_with("etcdops resume 2026-11-20-1304-k3f9\n"), "resume comes first: {hints:?}");
        assert_eq!(refuse_if_unfinished(&[marked(RunProgress::Finished)], false), Ok(()));
        assert!(refuse_if_unfinished(&[marked(RunProgress::Unfinished(Vec::new()))], true).is_err());
    }
}
