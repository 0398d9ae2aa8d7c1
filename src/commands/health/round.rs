//! One health check: the examination of the cluster, and what the records of this machine add to it.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::backups::LibraryReading;
use super::preview::Preview;
use super::{LATE, Mode};
use crate::base::duration::Span;
use crate::cluster::host::Host;
use crate::findings::problem::Code;
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::observe::losses::{LookResult, Lost};
use crate::observe::record::LastKnown;
use crate::observe::{Depth, Evidence};
use crate::procedures::health::examine::{self, Examined, HostAnswer, Request, host_gap};
use crate::procedures::health::leftovers::{self, LeftOnHost};
use crate::procedures::health::notes::Note;
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::maintenance::old_copies;
use crate::procedures::recovery::rehearsal::Rehearsal;
use crate::session::remembered::{self, last_record};
use crate::session::settings::Settings;
use crate::session::{Context, failed_starts, folders, marked_runs, stopped_run, unfenced, visited_hosts};
use crate::transport::Transport;

/// `--watch` inspects the hosts of a healthy cluster at most this often, because each inspection runs a script as root.
const INSPECT_EVERY: Duration = Duration::from_secs(10);

/// What one round of `--watch` passes on to the next.
pub(super) struct Rounds {
    try_write: bool,
    pub(super) library: LibraryReading,
    /// The notes of the last round about elections and restarts.
    pub(super) notes: Vec<Note>,
    /// The last inspection, with the hosts that responded. It is kept only while the cluster is healthy.
    inspected: Option<(Instant, Vec<HostAnswer>)>,
}

impl Rounds {
    pub(super) fn new(try_write: bool) -> Self {
        Self { try_write, library: LibraryReading::default(), notes: Vec::new(), inspected: None }
    }
}

/// Runs every check once.
pub(super) async fn examine(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    bound: Span,
    rounds: &mut Rounds,
    mode: Mode,
) -> (Evidence, Health) {
    let started = Instant::now();
    let remaining = || Span(bound.0.saturating_sub(started.elapsed()));
    let cluster = &settings.cluster;
    rounds.library.look(settings);
    let (asked, verbose) = (mode != Mode::InFleet, context.ui.manner.verbose > 0);
    let (suspects, others) = hosts_by_suspicion(settings, asked, verbose);
    let before = last_record(&cluster.name);
    let no_record = why_no_record(&cluster.name);
    let is_explained = |seen: &LookResult<'_>, before: &LastKnown, lost: &Lost| {
        remembered::is_explained(context, settings, (seen, before), lost)
    };
    let preview = Preview::new(context, settings, matches!(mode, Mode::Once | Mode::Deep));
    let (healthy, is_healthy) = watch::channel(None);
    let progress = |evidence: &Evidence, health: &Health, awaited: &[String]| {
        preview.show(evidence, health, awaited);
        healthy.send_replace(Some(health.verdict == ClusterVerdict::Healthy));
    };
    let recent = rounds.inspected.take().filter(|(at, _)| at.elapsed() < INSPECT_EVERY);
    let request = Request {
        inventory: settings.knows_hosts,
        no_hosts: (!asked).then_some("--all"),
        inspected: recent.as_ref().map_or(&[][..], |(_, hosts)| hosts),
        deep: mode == Mode::Deep,
        try_write: rounds.try_write,
        metrics: true,
        accept: mode == Mode::Accepting,
        before: before.as_ref(),
        is_explained: &is_explained,
        progress: Some(&progress),
        ..Request::new(bound, Depth::Thorough)
    };
    let (Examined { mut evidence, mut health, mut hosts, record }, mut left, early, old_copies) = tokio::join!(
        preview.during(examine::examine(cluster, transport, request), transport),
        leftovers::ask(&suspects, transport, bound),
        leftovers_unless_healthy(&others, transport, bound, is_healthy),
        old_copies::ask(
            if verbose && transport.reaches_hosts() { &suspects[..] } else { &[] },
            transport,
            bound,
            false
        )
    );
    if mode == Mode::Accepting {
        report_acceptance(context, settings, &evidence);
    }
    if let Some(record) = &record {
        remembered::save(context, before.as_ref(), record);
    }
    rounds.notes = super::trends::add(context, (&cluster.name, before.is_some()), &hosts, &mut evidence, &mut health);
    if health.verdict != ClusterVerdict::Healthy {
        left.extend(match early {
            Some(early) => early,
            None => leftovers::ask(&others, transport, remaining()).await,
        });
    } else if mode == Mode::Again {
        hosts.retain(|(host, answer)| answer.is_ok() && !has_findings(&health, host));
        rounds.inspected = Some((recent.map_or(started, |(at, _)| at), hosts));
    }
    health.add(old_copies::problems(&old_copies));
    if before.is_none() && mode != Mode::Accepting {
        health.report.add([CheckResult::of_cluster(Check::DataLoss, Outcome::NotChecked(no_record))]);
    }
    add_backups(context, settings, &evidence, &mut health, &mut rounds.library, remaining()).await;
    add_runs(context, settings, transport, (&evidence, &mut health), &left, asked).await;
    let errors = left.iter().filter_map(|(host, found)| Some((host, found.as_ref().err()?)));
    let errors = errors.chain(old_copies.iter().filter_map(|(host, found)| Some((host, found.as_ref().err()?))));
    health.report.add(errors.map(|(host, error)| search_gap(&evidence, host, host_gap(error, bound))));
    let skipped = others.iter().chain(&suspects).filter(|host| left.iter().all(|(name, _)| *name != host.name));
    let needs = || Gap::NotRequested(if transport.reaches_hosts() { "needs -v" } else { "--no-ssh" }.to_owned());
    health.report.add(skipped.map(|host| search_gap(&evidence, &host.name, needs())));
    preview.end();
    (evidence, health)
}

/// Why there is no last known state to compare with. The next record replaces one that cannot be read.
fn why_no_record(cluster: &str) -> Gap {
    if LastKnown::is_stored(&folders::records(), cluster) {
        Gap::Failed("the last known state is unreadable".to_owned())
    } else {
        Gap::NotRequested("no earlier state is known".to_owned())
    }
}

/// A host that was not searched for leftovers of runs. Nothing depends on a spare host.
fn search_gap(evidence: &Evidence, host: &str, gap: Gap) -> CheckResult {
    let is_spare = evidence.observed.member_list_known && evidence.observed.on_host(host).is_none();
    let gap = if is_spare { Gap::NotRequested(gap.reason().to_owned()) } else { gap };
    CheckResult::of_host(Check::Runs, host, Outcome::NotChecked(gap))
}

fn has_findings(health: &Health, host: &str) -> bool {
    let mut results = health.report.results.iter();
    results.any(|result| {
        matches!(result.outcome, Outcome::Failed(_) | Outcome::NotChecked(Gap::Failed(_)))
            && result.hosts.iter().any(|own| own == host)
    })
}

/// The hosts on which runs may have left something, and the other hosts. The search costs a second SSH round trip.
fn hosts_by_suspicion(settings: &Settings, asked: bool, verbose: bool) -> (Vec<&Host>, Vec<&Host>) {
    let cluster = &settings.cluster;
    let mut visited = visited_hosts::hosts(&cluster.name);
    visited.extend(unfenced::hosts(&cluster.name));
    let hosts = cluster.hosts.iter().filter(|_| asked && settings.knows_hosts);
    hosts.partition(|host| verbose || visited.contains(&host.name))
}

/// Searches the hosts for leftovers of runs as soon as the cluster turns out to be unhealthy or slow to respond.
async fn leftovers_unless_healthy(
    hosts: &[&Host],
    transport: &dyn Transport,
    bound: Span,
    mut is_healthy: watch::Receiver<Option<bool>>,
) -> Option<Vec<LeftOnHost>> {
    let started = Instant::now();
    let _ = tokio::time::timeout(LATE.min(bound.0 / 3), is_healthy.changed()).await;
    if *is_healthy.borrow() == Some(true) {
        return None;
    }
    let remaining = Span(bound.0.saturating_sub(started.elapsed()));
    tokio::select! {
        found = leftovers::ask(hosts, transport, remaining) => Some(found),
        _ = is_healthy.wait_for(|healthy| *healthy == Some(true)) => None,
    }
}

/// Replaces the placeholder that `examine` has for a check of this machine's records.
fn begin(health: &mut Health, check: Check) {
    health.report.results.retain(|result| result.check != check || !matches!(result.outcome, Outcome::NotChecked(_)));
    health.report.add([CheckResult::of_cluster(check, Outcome::Passed)]);
}

async fn add_backups(
    context: &Context,
    settings: &Settings,
    evidence: &Evidence,
    health: &mut Health,
    library: &mut LibraryReading,
    remaining: Span,
) {
    begin(health, Check::Backups);
    health.add(library.problems(context, settings, &evidence.observed, remaining.0).await);
    if let Some(found) = &library.found {
        health.with_library(evidence, found);
    }
    health.rehearsed = Rehearsal::read(&folders::rehearsals(), &settings.cluster.name);
    if let Some(rehearsed) = &health.rehearsed {
        let problems = rehearsed.problems(context.now());
        health.add(problems);
    }
    let gap = if health.rehearsed.is_none() && Rehearsal::is_stored(&folders::rehearsals(), &settings.cluster.name) {
        Some(Gap::Failed("the record of the last rehearsal is unreadable".to_owned()))
    } else {
        let is_empty = library.found.as_ref().is_some_and(|found| found.regular().next().is_none());
        (is_empty && !health.has(Code::BackupMissing))
            .then(|| Gap::NotRequested("no backup store is in use".to_owned()))
    };
    health.report.add(gap.map(|gap| CheckResult::of_cluster(Check::Backups, Outcome::NotChecked(gap))));
    health.defer_backups();
}

async fn add_runs(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    (evidence, health): (&Evidence, &mut Health),
    left: &[LeftOnHost],
    asked: bool,
) {
    let name = &settings.cluster.name;
    begin(health, Check::Runs);
    if health.verdict != ClusterVerdict::Healthy {
        health.add(leftovers::unanswered_host(left, &evidence.observed));
    }
    visited_hosts::forget_clean(name, left);
    let marked = marked_runs::find(context, left, transport).await;
    health.add(leftovers::problems(left, &|run| marked_runs::commands(&marked, run)));
    health.add(unfenced::problems(settings, &evidence.observed, left));
    // The warning about a dead host covers its endpoint.
    let dead = unfenced::hosts(name);
    health.report.results.retain(|result| {
        let is_stray = matches!(&result.outcome, Outcome::Failed(problem) if problem.code == Code::StrayEndpoint);
        !(is_stray && result.hosts.iter().all(|host| dead.contains(host)))
    });
    failed_starts::replace_advice(context, name, health);
    marked_runs::put_first(health, evidence, &marked);
    if asked {
        health.report.add(stopped_run::check(context, name, &marked));
    }
}

fn report_acceptance(context: &Context, settings: &Settings, evidence: &Evidence) {
    let ui = &context.ui;
    let name = &settings.cluster.name;
    if evidence.observed.is_identified() {
        ui.say(&format!("Accepted the current state of {name}."));
    } else {
        ui.warn(&format!("cannot accept the state of {name}: no member reports the cluster ID and member list"));
    }
}
