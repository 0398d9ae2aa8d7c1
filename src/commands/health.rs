//! `etcdops health`: the state of every member and of the cluster, whatever is down.

mod accept;
mod backups;
mod fleet;
mod jobs;
mod preview;
mod round;
mod trends;
mod watch;

use std::time::Duration;

use self::preview::Preview;
use self::round::{Rounds, examine};
use crate::base::duration::Span;
use crate::base::humanize::and_list;
use crate::base::humanize::format_count;
use crate::base::timeouts::Instant;
use crate::findings::problem::{Code, Problem, Severity};
use crate::observe::Evidence;
use crate::observe::compare::Comparison;
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::procedures::health::notes::{self, Note};
use crate::procedures::health::verdict::{ClusterVerdict, Health};
use crate::procedures::health::{unchecked, unfenced};
use crate::session::advice::{Examination, ask_planner, needs_planner, point_to_recover};
use crate::session::advice::{failed_starts, next_step};
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::cluster_flags::ClusterFlags;
use crate::ui::{Format, fleet_view, health_view};

/// Healthy members have responded by then.
const LATE: Duration = Duration::from_secs(1);

/// Monitoring usually ends a check after 10 s, the default time limit: the result must be there so much earlier.
const MONITORING_MARGIN: Duration = Duration::from_secs(2);

/// A silent host can use up the default time limit. For a person, the choice of the next step and its
/// check then still get this long each.
const LEAST_TIME_FOR_STEP: Duration = Duration::from_secs(10);

/// A shorter interval would be a load for a cluster that has problems.
const SHORTEST_WATCH: Span = Span(Duration::from_millis(100));

#[derive(Clone, Debug, Default, clap::Args)]
pub struct HealthArgs {
    /// Refresh every INTERVAL (default: 2s)
    #[arg(long, value_name = "INTERVAL", num_args = 0..=1, default_missing_value = "2s", require_equals = false)]
    pub watch: Option<Span>,

    /// Compare the data hashes of a large database too (5s per 8 GB)
    #[arg(long, conflicts_with_all = ["watch", "accept_state"])]
    pub deep: bool,

    /// Also test a write that changes no data
    #[arg(long)]
    pub try_write: bool,

    /// Accept the current state as correct and clear earlier findings
    #[arg(long, conflicts_with = "watch")]
    pub accept_state: bool,

    /// Raise no alert for problems with this code (repeatable)
    #[arg(long, value_name = "CODE", value_delimiter = ',')]
    pub ignore: Vec<Code>,

    /// Check every cluster in the inventory, without SSH
    #[arg(long, conflicts_with_all = ["watch", "deep", "accept_state"])]
    pub all: bool,
}

pub async fn run(context: &Context, args: &HealthArgs) -> Result<Exit, Failure> {
    if args.watch.is_some_and(|interval| interval.0 < SHORTEST_WATCH.0) {
        return Err(Failure::usage(format!("invalid --watch interval: the minimum is {SHORTEST_WATCH}")));
    }
    if args.all {
        return fleet::run(context, args).await;
    }
    let (settings, transport, left) = context.load_and_connect_timed().await?;
    let timeout = time_limit(context.ui.options.format, settings.timeout, left);
    let mut rounds = Rounds::new(args);
    let Some(interval) = args.watch else {
        let mode = match (args.accept_state, args.deep) {
            (true, _) => Mode::Accepting,
            (_, true) => Mode::Deep,
            _ => Mode::Once,
        };
        return Ok(once(context, &settings, &transport, timeout, &mut rounds, mode).await);
    };
    Ok(watch::run(context, &settings, &transport, interval, rounds).await)
}

/// The time for the cluster to respond. `given`: by the operator, who knows how long the check may take.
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
pub(crate) async fn run_with_suggestions(context: &Context) -> Result<(Exit, Vec<Problem>), Failure> {
    let (settings, transport) = context.load_and_connect().await?;
    let timeout = settings.query_timeout();
    let mut rounds = Rounds::default();
    let deadline = Instant::now() + timeout.0;
    let (evidence, mut health) = examine(context, &settings, &transport, timeout, &mut rounds, Mode::Once).await;
    let store = rounds.backup_store.found.as_ref();
    let examination =
        Examination { settings: &settings, transport: &transport, evidence: &evidence, runs: &rounds.runs, store };
    choose_next_step(context, examination, &mut health, deadline).await;
    show(context, &settings, &evidence, &health, &advice(context, &settings, &evidence, &health, &rounds), false);
    Ok((exit(context.ui.options.format, &health), with_flags(&health, &context.ui.cluster_flags()).problems()))
}

async fn once(
    context: &Context,
    settings: &Settings,
    transport: &dyn Transport,
    timeout: Span,
    rounds: &mut Rounds,
    mode: Mode,
) -> Exit {
    let deadline = Instant::now() + timeout.0;
    let (evidence, mut health) = examine(context, settings, transport, timeout, rounds, mode).await;
    if mode == Mode::Again {
        point_to_recover(settings, &evidence, &mut health);
    } else {
        let store = rounds.backup_store.found.as_ref();
        let examination = Examination { settings, transport, evidence: &evidence, runs: &rounds.runs, store };
        choose_next_step(context, examination, &mut health, deadline).await;
    }

    if mode == Mode::Deep
        && let Some(same) = evidence.comparison.as_ref().and_then(same_data)
    {
        context.ui.info(&same);
    }
    let notes = if mode == Mode::Again { Vec::new() } else { advice(context, settings, &evidence, &health, rounds) };
    show(context, settings, &evidence, &health, &notes, mode == Mode::Again);
    exit(context.ui.options.format, &health)
}

/// Takes the steps of a bad `health` from the planner, and replaces the first one if its command would be refused.
async fn choose_next_step(context: &Context, examination: Examination<'_>, health: &mut Health, deadline: Instant) {
    let Examination { settings, transport, evidence, runs, .. } = examination;
    let format = context.ui.options.format;
    let least =
        if format == Format::Table && settings.timeout.is_none() { LEAST_TIME_FOR_STEP } else { Duration::ZERO };
    let time_left = || (deadline - Instant::now()).max(least);

    let preview = Preview::new(context, settings, true);
    let is_monitoring = matches!(format, Format::Nagios | Format::Prometheus);
    if is_monitoring || !settings.knows_hosts || !transport.can_reach_hosts() {
        point_to_recover(settings, evidence, health);
    } else if needs_planner(settings, evidence, health) {
        preview.show_waiting(evidence, health, "Reading the data of the members...");
        Box::pin(ask_planner(context, examination, health, time_left())).await;
        failed_starts::replace_advice(runs, context.now(), health);
        preview.end();
    }

    let Some(first) = health.alerting().next().filter(|_| health.is_bad()).cloned() else { return };
    if first.hint.command_to_run_now().is_none() {
        return;
    }

    preview.show_message(evidence, health, "Checking the next step...");
    let chosen = Box::pin(next_step::choose(context, &first.hint, time_left())).await;
    preview.end();

    if let Some(problem) = health.problems_mut().find(|problem| **problem == first) {
        problem.hint = chosen;
    }
}

/// The notes about a cluster. Only one of the inventory gets advice. The playground is temporary, and etcd 2 cannot follow it.
fn advice(context: &Context, settings: &Settings, evidence: &Evidence, health: &Health, rounds: &Rounds) -> Vec<Note> {
    let cluster = &settings.cluster;
    let events = rounds.run_notes(context.now()).chain(rounds.notes.clone());
    if !settings.knows_hosts || cluster.name == PLAYGROUND || evidence.observed.etcd_2_version().is_some() {
        return events.collect();
    }
    let first = (rounds.is_first_check && evidence.observed.quorum_verified).then(|| notes::first_check(cluster));
    let single = notes::single_member(cluster, &evidence.observed, health, &unfenced::dead_hosts(&rounds.runs));
    let backup =
        rounds.backup_store.found.as_ref().and_then(|backups| notes::no_backup(cluster, health, backups, &rounds.runs));
    events.chain(first).chain(single).chain(backup).collect()
}

/// `None`: they differ, or not all could be compared.
fn same_data(found: &Comparison) -> Option<String> {
    let [group] = found.groups.as_slice() else { return None };
    (found.unknown.is_empty() && found.matched_by_count.is_empty()).then(|| {
        format!(
            "The data is identical on {} at revision {}: {}, hash {:08x}.",
            and_list(&group.names),
            found.revision,
            format_count(group.store.keys, "key", "keys"),
            group.store.hash
        )
    })
}

/// The same health with cluster flags in the commands of its hints.
fn with_flags(health: &Health, flags: &ClusterFlags) -> Health {
    let mut health = health.clone();
    for problem in health.problems_mut() {
        problem.hint = flags.adapt(&problem.hint);
    }
    health
}

fn show(context: &Context, settings: &Settings, evidence: &Evidence, health: &Health, notes: &[Note], again: bool) {
    let ui = &context.ui;
    let cluster = &settings.cluster;
    let observed = &evidence.with_last_known_members(cluster);
    let health = with_flags(health, &ui.cluster_flags());
    match ui.options.format {
        Format::Json => health_view::print_health_json(ui, cluster, observed, &health, again),
        Format::Nagios => ui.data(&health_view::render_nagios_line(cluster, observed, &health, nagios(&health))),
        Format::Prometheus => {
            let row = fleet_view::ClusterRow { cluster: cluster.name.clone(), observed: observed.clone(), health };
            ui.data(&fleet_view::render_prometheus(&[row], context.now()));
        }
        Format::Table if again => {
            let when = crate::base::clock::rfc3339(context.now());
            ui.data(&format!("{when}\n{}\n", health_view::render_health(ui, cluster, observed, &health, notes)));
        }
        Format::Table | Format::Yaml => ui.data(&health_view::render_health(ui, cluster, observed, &health, notes)),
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
    let severities = || health.alerting().map(|problem| problem.severity);
    let outages = [Code::QuorumReadFailed, Code::CertificateChainInvalid, Code::CertificateExpired];
    match health.verdict {
        // The members are up, and clients are not served.
        ClusterVerdict::Unknown if outages.into_iter().any(|code| health.has(code)) => 2,
        ClusterVerdict::Unknown => 3,
        ClusterVerdict::NoQuorum => 2,
        _ if severities().any(|severity| severity == Severity::Critical) => 2,
        ClusterVerdict::Healthy if !unchecked::failed_to_run(health).is_empty() => 1,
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
