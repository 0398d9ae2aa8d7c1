//! `health --all`: every cluster of the inventory at once, one line each.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;

use super::backups::BackupStoreReading;
use super::{HealthArgs, Mode, Rounds, examine, exit, nagios, time_limit};
use crate::base::hint::etcdops;
use crate::cluster::host::Route;
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, critical};
use crate::findings::{Check, CheckResult, Gap, Outcome, Report};
use crate::procedures::health::duplicates::Identity;
use crate::procedures::health::verdict::Health;
use crate::procedures::health::writes::Writes;
use crate::session::advice::point_to_recover;
use crate::session::fleet::{Fleet, Parallelism};
use crate::session::runs::LocalRuns;
use crate::session::{Context, Exit, Failure};
use crate::ui::Format;
use crate::ui::cluster_flags::ClusterFlags;
use crate::ui::fleet_view::{self, ClusterRow, NagiosResult};

/// The failed connection may have used up the timeout of the command.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn run(context: &Context, args: &HealthArgs) -> Result<Exit, Failure> {
    let fleet = Fleet::load(context)?;
    let check = async |name: &str, of_cluster: Context| {
        let mut rounds = Rounds::new(args);
        rounds.own_runs = read_runs_in_background(&of_cluster, name).await;
        match check_cluster(of_cluster.clone(), rounds).await {
            Ok(checked) => checked,
            Err(failure) => {
                let newest_backup = find_newest_backup(&of_cluster).await;
                let health = Health { newest_backup, ..unknown(context, &failure, name) };
                (ClusterRow { cluster: name.to_owned(), observed: Observed::default(), health }, None)
            }
        }
    };
    let (mut rows, identities): (Vec<ClusterRow>, Vec<_>) = fleet.for_each(Parallelism::QUERIES, &check).unzip().await;

    for (row, identity) in rows.iter_mut().zip(&identities) {
        let duplicate = identity.as_ref().and_then(|own| own.find_duplicates(identities.iter().flatten()));
        row.health.add(duplicate.into_iter().collect());
    }
    fleet_view::sort_by_urgency(&mut rows);

    let ui = &context.ui;
    let format = ui.options.format;
    match format {
        Format::Table | Format::Yaml => ui.data(&fleet_view::render(ui, &rows, context.now())),
        Format::Json => fleet_view::print_json(ui, &rows),
        Format::Nagios => {
            let codes: Vec<u8> = rows.iter().map(|row| nagios(&row.health)).collect();
            let NagiosResult { line, exit_code: code } = fleet_view::summarize_for_nagios(&rows, &codes);
            ui.data(&line);
            return Ok(Exit::Nagios(code));
        }
        Format::Prometheus => ui.data(&fleet_view::render_prometheus(&rows, context.now())),
    }

    let exits = rows.iter().map(|row| exit(format, &row.health));
    Ok(exits.fold(Exit::Done, Exit::most_severe))
}

/// Reading many runs on this thread would delay the responses of other clusters, which would then seem slow.
async fn read_runs_in_background(context: &Context, cluster: &str) -> Option<Arc<LocalRuns>> {
    let context = context.clone();
    let cluster = cluster.to_owned();
    tokio::task::spawn_blocking(move || Arc::new(LocalRuns::read(&context, &cluster))).await.ok()
}

async fn check_cluster(mut context: Context, mut rounds: Rounds) -> Result<(ClusterRow, Option<Identity>), Failure> {
    let settings = context.settings().await?;
    let cluster = &settings.cluster;
    // SSH is used only for tunnels.
    let mut routes = cluster.hosts.iter().map(|host| cluster.route_to(host)).chain([cluster.route]);
    context.global.no_ssh |= routes.all(|route| route == Route::Direct);
    context.global.ask_sudo_password = false;
    let transport = context.connect(&settings).await?;
    let timeout = time_limit(context.ui.options.format, settings.timeout, settings.query_timeout());
    let (evidence, mut health) = examine(&context, &settings, &transport, timeout, &mut rounds, Mode::InFleet).await;
    point_to_recover(&settings, &evidence, &mut health);

    let flags = ClusterFlags { is_statefulset: cluster.statefulset.is_some(), ..context.ui.cluster_flags() };
    let health = super::with_flags(&health, &flags.of_cluster(&cluster.name));
    let row = ClusterRow { cluster: cluster.name.clone(), observed: evidence.with_last_known_members(cluster), health };
    Ok((row, Identity::from_evidence(&cluster.name, &evidence)))
}

/// The backup store is local, so it can be read even if no connection to the cluster can be set up.
async fn find_newest_backup(context: &Context) -> Option<jiff::Timestamp> {
    // Without stored endpoints, the settings wait for DNS, which may be what has failed.
    let settings = tokio::time::timeout(STORE_TIMEOUT, context.local_settings()).await.ok()?.ok()?;
    let mut store = BackupStoreReading::default();
    store.query(&settings);
    store.problems(context, &settings, &Observed::default(), STORE_TIMEOUT).await;
    store.newest
}

/// The health of a cluster that could not be asked.
fn unknown(context: &Context, failure: &Failure, name: &str) -> Health {
    let hint = failure.hint.clone().unwrap_or_else(|| etcdops("health").into());
    let hint = ClusterFlags { is_statefulset: false, ..context.ui.cluster_flags() }.of_cluster(name).adapt(&hint);
    let mut report: Report = std::iter::once(critical(Code::ClusterUnreachable, failure.one_line(), hint)).collect();
    let gap = Outcome::NotChecked(Gap::Failed("cannot connect to the cluster".to_owned()));
    report.add(Check::ALL.iter().map(|check| CheckResult::of_cluster(*check, gap.clone())));
    Health {
        writes: Writes { accepted: None, reason: Some("the cluster could not be asked".to_owned()) },
        report,
        ..Health::default()
    }
}
