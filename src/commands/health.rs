//! `etcdops health`: the state of every member and of the cluster, whatever is down.

mod backups;
mod fleet;
mod watch;

use std::time::{Duration, Instant};

use self::backups::LibraryReading;
use crate::base::counted::counted;
use crate::base::duration::Span;
use crate::cluster::host::{ClusterConfig, Host};
use crate::findings::problem::{Problem, Severity};
use crate::observe::compare::{Comparison, compare};
use crate::observe::{Depth, Evidence, observe_with_evidence};
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::procedures::health::notes::Note;
use crate::procedures::health::problems::and_list;
use crate::procedures::health::verdict::{Circumstances, ClusterVerdict, Health, verdict};
use crate::procedures::health::{data_disks, leftovers, next_start, notes};
use crate::procedures::maintenance::old_copies;
use crate::procedures::recovery::rehearsal::Rehearsal;
use crate::session::remembered::{self, last_record};
use crate::session::settings::Settings;
use crate::session::{
    Context, Exit, Failure, failed_starts, folders, marked_runs, stopped_run, unfenced, visited_hosts,
};
use crate::transport::Transport;
use crate::ui::cluster_flags::ClusterFlags;
use crate::ui::{Format, fleet_view, health_view};

/// Healthy members have answered by then.
const LATE: Duration = Duration::from_secs(1);

/// The time limit for hosts to report the effect of their settings on the next start: a host that is down is not waited for.
const NEXT_START: Duration = Duration::from_secs(2);

/// Monitoring usually ends a check after 10 s, the default time limit: the result must be there so much earlier.
const MONITORING_MARGIN: Duration = Duration::from_secs(2);

/// A shorter interval would be a load for a cluster that has problems.
const SHORTEST_WATCH: Span = Span(Duration::from_millis(100));

/// `--watch` inspects hosts that had no problem at most this often, because each inspection runs a script as root.
const INSPECT_EVERY: Duration = Duration::from_secs(10);

/// What one round of `--watch` passes on to the next.
#[derive(Default)]
struct Rounds {
    library: LibraryReading,
    /// When the hosts were last inspected and had no problem.
    hosts_clean: Option<Instant>,
}

#[derive(Clone, Debug, Default, clap::Args)]
pub struct HealthArgs {
    /// Refresh every INTERVAL (default: 2s)
    #[arg(long, value_name = "INTERVAL", num_args = 0..=1, default_missing_value = "2s", require_equals = false)]
    pub watch: Option<Span>,

    /// Also compare the members' data hashes (5s per 8 GB)
    #[arg(long, conflicts_with_all = ["watch", "accept_state"])]
    pub deep: bool,

    /// Accept the current state as correct and clear earlier findings
    #[arg(long, conflicts_with = "watch")]
    pub accept_state: bool,

    /// Check every cluster in the inventory, without SSH
    #[arg(long, conflicts_with_all = ["watch", "deep", "accept_state"])]
    pub all: bool,
}

pub async fn run(context: &Context, args: &HealthArgs) -> Result<Exit, Failure> {
    if args.watch.is_some_and(|interval| interval.0 < SHORTEST_WATCH.0) {
        return Err(Failure::usage(format!("invalid --watch interval: the minimum is {SHORTEST_WATCH}")));
    }
    if args.all {
        return fleet::run(context).await;
    }
    let (settings, transport, left) = context.connected_to_look().await?;
    let bound = time_limit(context.ui.manner.format, settings.timeout, left);
    let mut rounds = Rounds::default();
    let Some(interval) = args.watch else {
        let mode = match (args.accept_state, args.deep) {
            (true, _) => Mode::Accepting,
            (_, true) => Mode::Deep,
            _ => Mode::Once,
        };
        return Ok(once(context, &settings, &transport, bound, &mut rounds, mode).await);
    };
    Ok(watch::run(context, &settings, &transport, interval).await)
}

/// The time for the cluster to answer. `given`: by the operator, who knows how long the check may take.
fn time_limit(format: Format, given: Option<Span>, left: Span) -> Span {
    let is_early = format == Format::Nagios && given.is_none();
    if is_early { Span(left.0.saturating_sub(MONITORING_MARGIN)) } else { left }
}

/// Why the cluster is examined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Once,
    /// Again and again, for `--watch`.
    Again,
    /// The present state is accepted as correct.
    Accepting,
    /// The members' data is compared, too.
    Deep,
    /// With many other clusters, for `--all`: no host is asked.
    InFleet,
}

/// The same as `health`, and the problems that it shows.
pub(super) async fn run_with_suggestions(context: &Context) -> Result<(Exit, Vec<Problem>), Failure> {
    let (settings, transport) = context.connected().await?;
    let bound = settings.look_timeout();
    let mut rounds = Rounds::default();
    let (evidence, health) = examine(context, &settings, &transport, bound, &mut rounds, Mode::Once).await;
    show(context, &settings, &evidence, &health, &advice(&settings, &evidence, &health, &rounds), false);
    Ok((exit(context.ui.manner.format, &health), with_flags(&health, context.ui.cluster_flags()).problems))
}

async fn once(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    bound: Span,
    rounds: &mut Rounds,
    mode: Mode,
) -> Exit {
    let (evidence, health) = examine(context, settings, transport, bound, rounds, mode).await;
    if mode == Mode::Deep
        && let Some(same) = evidence.compared.as_ref().and_then(same_data)
    {
        context.ui.say(&same);
    }
    let notes = if mode == Mode::Again { Vec::new() } else { advice(settings, &evidence, &health, rounds) };
    show(context, settings, &evidence, &health, &notes, mode == Mode::Again);
    exit(context.ui.manner.format, &health)
}

/// Collects the evidence about the cluster, and evaluates it.
async fn examine(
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
    // Leftovers of runs are only searched for on hosts that may have some, unless something is wrong: ssh takes longer than everything
    // else.
    let mut visited = visited_hosts::hosts(&cluster.name);
    visited.extend(unfenced::hosts(&cluster.name));
    let (asked, verbose) = (mode != Mode::InFleet, context.ui.manner.verbose > 0);
    let suspects = inventory_hosts(settings, |host| asked && (verbose || visited.contains(&host.name)));
    let others = inventory_hosts(settings, |host| asked && !suspects.iter().any(|suspect| suspect.name == host.name));
    let known_clean = !verbose && rounds.hosts_clean.is_some_and(|at| at.elapsed() < INSPECT_EVERY);
    let next_start_hosts = inventory_hosts(settings, |_| asked && !known_clean);
    let old_copies_hosts = inventory_hosts(settings, |_| asked && verbose);
    // `--timeout` means that hosts may be slow.
    let patience = settings.timeout.map_or(NEXT_START, |given| NEXT_START.max(given.0 / 3));
    let ((mut evidence, early), mut left, units, old_copies) = tokio::join!(
        look_and_ask(cluster, &others, transport, bound),
        leftovers::ask(&suspects, transport, bound),
        next_start::ask_for_problems(&next_start_hosts, transport, bound.0.min(patience)),
        old_copies::ask(&old_copies_hosts, transport, bound, false)
    );
    let members = last_record(&cluster.name).map(|record| record.members).unwrap_or_default();
    let voters = evidence.recall(cluster, &members);
    evidence.lost = if mode == Mode::Accepting {
        accept(context, settings, &evidence);
        None
    } else {
        remembered::compare(context, settings, &evidence.observed, evidence.keys())
    };
    evidence.compared = compare(&evidence, cluster, transport, remaining(), mode == Mode::Deep).await;
    let mut health =
        verdict(&evidence, cluster, Circumstances { now: context.now(), inventory: settings.file.is_some(), voters });
    if health.verdict != ClusterVerdict::Healthy {
        left.extend(match early {
            Some(early) => early,
            None => leftovers::ask(&others, transport, remaining()).await,
        });
        health.add(leftovers::unanswered_host(&left, &evidence.observed));
    }
    visited_hosts::forget_clean(&cluster.name, &left);
    let marked = marked_runs::find(context, &left, transport).await;
    health.add(leftovers::problems(&left, &|run| marked_runs::commands(&marked, run)));
    health.add(old_copies::problems(&old_copies));
    let mut next = next_start::problems(cluster, &units, &evidence.observed);
    next.extend(data_disks::problems(&units));
    if !next_start_hosts.is_empty() {
        rounds.hosts_clean = next.is_empty().then(Instant::now);
    }
    health.add(next);
    health.add(unfenced::problems(settings, &evidence.observed, &left));
    health.add(rounds.library.problems(context, settings, &evidence.observed, remaining().0).await);
    if let Some(found) = &rounds.library.found {
        health.with_library(&evidence, found, context.now());
    }
    health.rehearsed = Rehearsal::read(&folders::rehearsals(), &cluster.name);
    if let Some(rehearsed) = &health.rehearsed {
        let problems = rehearsed.problems(context.now());
        health.add(problems);
    }
    health.defer_backups();
    failed_starts::replace_advice(context, &cluster.name, &mut health);
    marked_runs::put_first(&mut health, &marked);
    if asked {
        health.add(stopped_run::problem(context, &cluster.name, &marked).into_iter().collect());
    }
    (evidence, health)
}

/// The notes about a cluster of the inventory. The playground is temporary and needs none.
fn advice(settings: &Settings, evidence: &Evidence, health: &Health, rounds: &Rounds) -> Vec<Note> {
    let cluster = &settings.cluster;
    if settings.file.is_none() || cluster.name == PLAYGROUND {
        return Vec::new();
    }
    let single = notes::single_member(cluster, &evidence.observed, health, &unfenced::hosts(&cluster.name));
    let backup = rounds.library.found.as_ref().and_then(|backups| notes::no_backup(cluster, health, backups));
    single.into_iter().chain(backup).collect()
}

/// `None`: they differ, or not all could be compared.
fn same_data(found: &Comparison) -> Option<String> {
    let [group] = found.groups.as_slice() else { return None };
    found.unknown.is_empty().then(|| {
        format!(
            "The data is identical on {} at revision {}: {}, hash {:08x}.",
            and_list(&group.places),
            found.revision,
            counted(group.store.keys, "key", "keys"),
            group.store.hash
        )
    })
}

fn accept(context: &Context, settings: &Settings, evidence: &Evidence) {
    let ui = &context.ui;
    let name = &settings.cluster.name;
    if remembered::accept(context, settings, &evidence.observed, evidence.keys()) {
        ui.say(&format!("Accepted the current state of {name}."));
    } else {
        ui.warn(&format!("cannot accept the state of {name}: no member reports the cluster ID and member list"));
    }
}

/// Observes the cluster. A member that has not answered by `LATE` has a problem: these hosts are then asked in parallel what runs have left on
/// them, while there is time.
async fn look_and_ask(
    cluster: &ClusterConfig,
    hosts: &[&Host],
    transport: &dyn Transport,
    bound: Span,
) -> (Evidence, Option<Vec<leftovers::LeftOnHost>>) {
    let late = LATE.min(bound.0 / 3);
    let mut look = std::pin::pin!(observe_with_evidence(cluster, transport, bound, Depth::Thorough));
    tokio::select! {
        evidence = &mut look => (evidence, None),
        () = transport.pause(late) => {
            let remaining = Span(bound.0.saturating_sub(late));
            let (evidence, found) = tokio::join!(look, leftovers::ask(hosts, transport, remaining));
            (evidence, Some(found))
        }
    }
}

/// The wanted hosts of the inventory; none without an inventory.
fn inventory_hosts(settings: &Settings, wanted: impl Fn(&Host) -> bool) -> Vec<&Host> {
    let known = settings.file.is_some();
    let hosts = settings.cluster.hosts.iter();
    hosts.filter(|host| known && wanted(host)).collect()
}

/// The same health with cluster flags in the commands of its hints.
fn with_flags(health: &Health, flags: &ClusterFlags) -> Health {
    let mut health = health.clone();
    for problem in &mut health.problems {
        problem.hint = flags.add_to(&problem.hint);
    }
    health
}

fn show(context: &Context, settings: &Settings, evidence: &Evidence, health: &Health, notes: &[Note], again: bool) {
    let ui = &context.ui;
    let cluster = &settings.cluster;
    let observed = &evidence.named(cluster);
    let health = with_flags(health, ui.cluster_flags());
    match ui.manner.format {
        Format::Json => health_view::health_json(ui, cluster, observed, &health, again),
        Format::Nagios => ui.data(&health_view::nagios_line(cluster, observed, &health, nagios(&health))),
        Format::Prometheus => {
            let row = fleet_view::ClusterRow { cluster: cluster.name.clone(), observed: observed.clone(), health };
            ui.data(&fleet_view::prometheus(&[row], context.now()));
        }
        Format::Table if again => {
            let when = crate::base::clock::rfc3339(context.now());
            ui.data(&format!("{when}\n{}\n", health_view::health_text(ui, cluster, observed, &health)));
        }
        Format::Table => {
            let text = health_view::health_text(ui, cluster, observed, &health);
            ui.data(&format!("{text}{}", health_view::notes_text(ui, notes)));
        }
    }
}

fn exit(format: Format, health: &Health) -> Exit {
    if format == Format::Nagios {
        return Exit::Nagios(nagios(health));
    }
    match health.verdict {
        ClusterVerdict::Healthy => Exit::Done,
        ClusterVerdict::Degraded => Exit::Degraded,
        ClusterVerdict::NoQuorum => Exit::NoQuorum,
        ClusterVerdict::Unknown => Exit::Unknown,
    }
}

/// The exit code of a monitoring plugin.
fn nagios(health: &Health) -> u8 {
    let severities = || health.problems.iter().map(|problem| problem.severity);
    match health.verdict {
        ClusterVerdict::Unknown => 3,
        ClusterVerdict::NoQuorum => 2,
        _ if severities().any(|severity| severity == Severity::Critical) => 2,
        ClusterVerdict::Healthy if severities().all(|severity| severity == Severity::Notice) => 0,
        ClusterVerdict::Healthy | ClusterVerdict::Degraded => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_of_monitoring_ends_before_monitoring_ends_it() {
        let ten = Span::seconds(10);
        assert_eq!(time_limit(Format::Nagios, None, ten), Span::seconds(8));
        assert_eq!(time_limit(Format::Nagios, Some(ten), ten), ten);
        assert_eq!(time_limit(Format::Table, None, ten), ten);
    }
}
