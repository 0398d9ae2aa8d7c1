//! One health check: the examination of the cluster, and what the records of this machine add to it.

use std::sync::Arc;
use std::time::Duration;

use super::backups::BackupStoreReading;
use super::preview::Preview;
use super::{Mode, jobs};
use crate::base::duration::Span;
use crate::base::timeouts::{Instant, observe_after_logins};
use crate::cluster::host::Host;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, Problem};
use crate::findings::{Check, CheckResult, Gap, Outcome};
use crate::observe::compare::HashPolicy;
use crate::observe::known_runs::{HostLeftovers, KnownRuns};
use crate::observe::record::LastKnown;
use crate::observe::slow_members::{Deadline, SlowMembers, WaitResult};
use crate::observe::{Depth, Evidence};
use crate::op::v2::V2Content;
use crate::procedures::health::acceptance;
use crate::procedures::health::examine::{self, Examined, HostResponse, Request, host_gap};
use crate::procedures::health::notes::{self, Note};
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::health::{etcd2, leftovers, unfenced};
use crate::procedures::maintenance::old_data_dirs;
use crate::procedures::recovery::rehearsal::Rehearsal;
use crate::procedures::repair::examination::list_serving_hosts;
use crate::procedures::repair::history::History;
use crate::session::advice::failed_starts;
use crate::session::bastion::dirs;
use crate::session::connection::slow_members::wait_with_message;
use crate::session::last_known::accepted::IntendedLosses;
use crate::session::last_known::descriptions::Inspected;
use crate::session::last_known::remembered::{self, read_last_record};
use crate::session::runs::LocalRuns;
use crate::session::settings::Settings;
use crate::session::{Context, runs};
use crate::transport::Transport;

/// `--watch` inspects the hosts of a healthy cluster at most this often, because each inspection runs a script as root.
const INSPECT_EVERY: Duration = Duration::from_secs(10);
/// The same for the v2 store, which needs the whole WAL.
const READ_V2_EVERY: Duration = Duration::from_secs(60);

/// What one round of `--watch` passes on to the next.
#[derive(Default)]
pub(super) struct Rounds {
    try_write: bool,
    /// The codes of `--ignore`.
    ignored: Vec<Code>,
    /// The runs of this account, if the caller has read them.
    pub(super) own_runs: Option<Arc<LocalRuns>>,
    pub(super) backup_store: BackupStoreReading,
    /// The notes of the last round about elections and restarts.
    pub(super) notes: Vec<Note>,
    /// The runs that the last round knew.
    pub(super) runs: KnownRuns,
    /// The last round had no earlier state to compare with.
    pub(super) is_first_check: bool,
    /// The last inspection, with the hosts that responded. It is kept only while the cluster is healthy.
    inspected: Option<(Instant, Vec<HostResponse>)>,
    v2: Option<(Instant, Box<V2Content>)>,
}

impl Rounds {
    pub(super) fn new(args: &super::HealthArgs) -> Self {
        Self { try_write: args.try_write, ignored: args.ignore.clone(), ..Self::default() }
    }

    /// The notes about runs.
    pub(super) fn run_notes(&self, now: jiff::Timestamp) -> impl Iterator<Item = Note> {
        notes::recovery_elsewhere(&self.runs, now).into_iter().chain(runs::find_stopped_run_note(&self.runs))
    }
}

/// Runs every check once.
pub(super) async fn examine(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    timeout: Span,
    rounds: &mut Rounds,
    mode: Mode,
) -> (Evidence, Health) {
    let started = Instant::now();
    let cluster = &settings.cluster;
    rounds.backup_store.query(settings);

    let before = read_last_record(&cluster.name);
    let no_record = why_no_record(&cluster.name);
    let own = rounds.own_runs.clone().unwrap_or_else(|| Arc::new(LocalRuns::read(context, &cluster.name)));
    // Hosts report their runs during the examination. Pods are not inspected there.
    let in_lease =
        if cluster.statefulset.is_some() { runs::query_leftovers(cluster, &[], transport).await } else { Vec::new() };
    let own_runs = own.for_cluster(cluster).with_leftovers(cluster, &Observed::default(), &in_lease);

    let intended = IntendedLosses::new(settings);
    let preview = Preview::new(context, settings, matches!(mode, Mode::Once | Mode::Deep));
    let recent = rounds.inspected.take().filter(|(at, _)| at.elapsed() < INSPECT_EVERY);
    rounds.v2.take_if(|(at, _)| at.elapsed() >= READ_V2_EVERY);
    let request = Request {
        v2: rounds.v2.as_ref().map(|(_, content)| &**content),
        inventory: settings.knows_hosts,
        no_hosts: (mode == Mode::InFleet).then_some("--all"),
        inspected: recent.as_ref().map_or(&[][..], |(_, hosts)| hosts),
        hashing: hashing(mode, recent.is_some()),
        try_write: rounds.try_write,
        metrics: true,
        accept: mode == Mode::Accepting,
        before: before.as_ref(),
        runs: Some(&own_runs),
        is_explained: &|current, before, lost| intended.covers(current, before, lost),
        progress: Some(&|evidence, health, awaited| preview.show(evidence, health, awaited)),
        ..Request::new(timeout, Depth::Thorough)
    };

    // With `-v`, further queries look for old data and for freezes by other tools.
    let is_searched = context.ui.options.verbose > 0
        && mode != Mode::InFleet
        && settings.knows_hosts
        && cluster.statefulset.is_none();
    let searched: Vec<&Host> = cluster.hosts.iter().filter(|_| is_searched && transport.can_reach_hosts()).collect();

    let (Examined { mut evidence, mut health, mut hosts, record, runs }, left, old_data_dirs) = tokio::join!(
        observe_after_logins(|| examine_with_slow_members(context, settings, transport, request, &preview, mode)),
        leftovers::ask(&searched, transport, timeout),
        old_data_dirs::ask(&searched, transport, timeout, false)
    );
    rounds.v2.get_or_insert_with(|| (started, evidence.v2.clone()));
    let left = if left.is_empty() { [leftovers::from_responses(&hosts), in_lease].concat() } else { left };

    if let Some(record) = &record
        && (mode == Mode::Accepting || !runs.placement().has_replaced(&evidence.observed))
    {
        remembered::save_if_changed(context, before.as_ref(), record);
    }

    if mode == Mode::Accepting {
        let obstacle = acceptance::find_obstacle(cluster, &evidence.observed, before.as_ref(), &own_runs);
        super::accept::finish(context, settings, &evidence, record.as_ref(), obstacle);
        rounds.backup_store = BackupStoreReading::default();
        rounds.backup_store.query(settings);
    }

    rounds.is_first_check = before.is_none() && mode != Mode::Accepting;
    rounds.notes =
        super::trends::add(context, &cluster.name, before.is_some(), &hosts, &runs, &mut evidence, &mut health);

    let inspected = Inspected::from_responses(&cluster.name, &evidence.observed, &hosts);
    inspected.add_changes(context, &runs, &mut health);
    inspected.remember(context, &health);

    let unread = unread_runs(&hosts, &left);
    if health.verdict == ClusterVerdict::Healthy && mode == Mode::Again {
        hosts.retain(|(host, response)| response.is_ok() && !has_findings(&health, host) && is_idle(&left, host));
        rounds.inspected = Some((recent.map_or(started, |(at, _)| at), hosts));
    }

    health.add(old_data_dirs::problems(&old_data_dirs));
    if rounds.is_first_check {
        health.report.add([CheckResult::of_cluster(Check::DataLoss, Outcome::NotChecked(no_record))]);
    }

    let remaining = Span(timeout.0.saturating_sub(started.elapsed()));
    add_backups(context, settings, &evidence, &mut health, &mut rounds.backup_store, remaining).await;
    super::backups::check_access(settings, transport, &evidence, &mut health, rounds.backup_store.found.as_ref()).await;
    add_runs(context, settings, transport, &evidence, &mut health, left, &runs).await;
    jobs::add_team_runbooks(settings, &mut health);
    if rounds.backup_store.found.is_some() {
        jobs::add_jobs(context, settings, &mut health);
    }

    let errors = old_data_dirs.iter().filter_map(|(host, found)| Some((host, found.as_ref().err()?)));
    let errors = errors.filter(|(host, _)| health.report.of(Check::Runs).all(|known| !known.hosts.contains(host)));
    let errors: Vec<_> = errors.map(|(host, error)| search_gap(&evidence, host, host_gap(error))).collect();
    health
        .report
        .add(errors.into_iter().chain(unread.into_iter().map(|(host, gap)| search_gap(&evidence, &host, gap))));
    if mode != Mode::InFleet
        && let Some(gap) = own.gap.clone()
    {
        health.report.add([CheckResult::of_cluster(Check::Runs, Outcome::NotChecked(gap))]);
    }

    etcd2::replace_refused_hints(&mut health, &evidence);
    apply_settings(&mut health, settings, &rounds.ignored);
    rounds.runs = runs;
    preview.end();
    (evidence, health)
}

/// Examines the cluster, waits for members that timed out, and examines it again if their state has changed.
async fn examine_with_slow_members(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    request: Request<'_>,
    preview: &Preview<'_>,
    mode: Mode,
) -> Examined {
    let cluster = &settings.cluster;
    let deadline = Deadline::start(transport, request.limit);
    let examined = preview.during(examine::examine(cluster, transport, request), transport).await;

    let slow = SlowMembers::find(&examined.evidence, &[], transport, deadline).await;
    let is_message_needed = matches!(mode, Mode::Once | Mode::Deep | Mode::Accepting) && !preview.is_enabled();
    if let Some(message) = slow.describe_wait() {
        preview.show_waiting(&examined.evidence, &examined.health, &message);
    }
    let waited = if is_message_needed { wait_with_message(context, &slow).await } else { slow.wait().await };

    if waited != WaitResult::Changed {
        return examined;
    }
    examine::examine(cluster, transport, Request { limit: deadline.recheck_timeout(transport), ..request }).await
}

fn apply_settings(health: &mut Health, settings: &Settings, also_ignored: &[Code]) {
    health.ignored = [&settings.ignored, also_ignored].concat();
}

/// `is_recent`: an earlier round of `--watch` has just made the routine checks.
fn hashing(mode: Mode, is_recent: bool) -> HashPolicy {
    match mode {
        Mode::Deep => HashPolicy::Always,
        Mode::Again if is_recent => HashPolicy::InDoubt,
        Mode::Once | Mode::Accepting | Mode::Again | Mode::InFleet => HashPolicy::Routine,
    }
}

/// Whether no run is at work on the host, so that its response can be used again.
fn is_idle(left: &[HostLeftovers], host: &str) -> bool {
    leftovers::markers(left).iter().all(|(_, hosts)| !hosts.contains(&host))
}

/// The hosts that were inspected, but whose runs could not all be read.
fn unread_runs(hosts: &[HostResponse], left: &[HostLeftovers]) -> Vec<(String, Gap)> {
    let inspected =
        left.iter().filter(|(host, _)| hosts.iter().any(|(name, response)| name == host && response.is_ok()));
    let gap = |(host, left): &HostLeftovers| match left {
        Ok(left) if left.unreadable_runs == 0 => None,
        Ok(_) => Some((host.clone(), Gap::Unavailable("a record is damaged, or is from a newer etcdops".to_owned()))),
        Err(error) => Some((host.clone(), Gap::Failed(error.message.clone()))),
    };
    inspected.filter_map(gap).collect()
}

/// Why there is no last known state to compare with. The next record replaces one that cannot be read.
fn why_no_record(cluster: &str) -> Gap {
    if LastKnown::is_stored(&dirs::records(), cluster) {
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

/// Replaces the placeholder that `examine` has for a check of this machine's records.
fn begin(health: &mut Health, check: Check) {
    let is_placeholder = |result: &CheckResult| {
        result.check == check
            && result.hosts.is_empty()
            && matches!(result.outcome, Outcome::NotChecked(Gap::NotRequested(_)))
    };
    health.report.results.retain(|result| !is_placeholder(result));
    health.report.add([CheckResult::of_cluster(check, Outcome::Passed)]);
}

async fn add_backups(
    context: &Context,
    settings: &Settings,
    evidence: &Evidence,
    health: &mut Health,
    backup_store: &mut BackupStoreReading,
    remaining: Span,
) {
    begin(health, Check::Backups);
    health.add(backup_store.problems(context, settings, &evidence.observed, remaining.0).await);
    if let Some(found) = &backup_store.found {
        health.add_backup_hints(evidence, found);
        health.newest_backup = backup_store.newest;
        health.restore_point = backup_store.restore_point;
    }

    health.rehearsed = Rehearsal::read(&dirs::rehearsals(), &settings.cluster.name);
    if let Some(rehearsed) = &health.rehearsed {
        let problems = rehearsed.problems(context.now());
        health.add(problems);
    }

    let is_empty = backup_store.found.as_ref().is_some_and(|found| found.regular().next().is_none());
    let gap = if health.rehearsed.is_none() && Rehearsal::is_stored(&dirs::rehearsals(), &settings.cluster.name) {
        Some(Gap::Failed("the record of the last rehearsal is unreadable".to_owned()))
    } else if is_empty && !health.has(Code::BackupMissing) {
        Some(Gap::NotRequested("no backup store is in use".to_owned()))
    } else {
        None
    };
    health.report.add(gap.map(|gap| CheckResult::of_cluster(Check::Backups, Outcome::NotChecked(gap))));
    health.defer_backups();
}

/// Reads the same hosts as `converge --repair`.
fn find_repair_stop(settings: &Settings, observed: &Observed, left: &[HostLeftovers]) -> Option<Problem> {
    let serving = list_serving_hosts(observed);
    let states = left.iter().filter(|(host, _)| serving.contains(host)).filter_map(|(_, left)| left.as_ref().ok());
    Some(History::from_hosts(&settings.cluster, None, states).find_stop()?.to_problem())
}

async fn add_runs(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    evidence: &Evidence,
    health: &mut Health,
    mut left: Vec<HostLeftovers>,
    runs: &KnownRuns,
) {
    begin(health, Check::Runs);
    if settings.cluster.statefulset.is_some() {
        health.report.results.retain(|result| result.check != Check::Runs || result.hosts.is_empty());
        let gap = left.iter().find_map(|(_, left)| Some(Gap::Failed(left.as_ref().err()?.message.clone())));
        health.report.add(gap.map(|gap| CheckResult::of_cluster(Check::Runs, Outcome::NotChecked(gap))));
    } else if health.verdict != ClusterVerdict::Healthy {
        health.add(leftovers::report_unreachable_hosts(&left, &evidence.observed));
    }

    for (host, left) in &mut left {
        if let Ok(left) = left {
            // Not every kind of service can be disabled.
            left.departed |= runs.has_departed(host);
        }
    }

    let marked = runs::find_marked_runs(context, &left, runs, transport).await;
    health.add(leftovers::problems(&left, &|run| runs::suggest_commands_for_run(&marked, run)));
    unfenced::add(health, runs, &settings.cluster, &evidence.observed, &left);
    health.add(find_repair_stop(settings, &evidence.observed, &left).into_iter().collect());
    failed_starts::replace_advice(runs, context.now(), health);
    runs::prioritize_unfinished_runs(health, evidence, &marked);
    runs::report_stopped_run(health, evidence, runs, &marked);
}
