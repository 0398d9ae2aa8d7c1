//! `health --all`: every cluster of the inventory at once, one line each.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::sync::Semaphore;

use super::{HealthArgs, Mode, Rounds, examine, exit, nagios, time_limit};
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::Observed;
use crate::findings::problem::{Code, critical};
use crate::findings::{Check, CheckResult, Gap, Outcome, Report};
use crate::playground::layout::CLUSTER as PLAYGROUND;
use crate::procedures::health::verdict::Health;
use crate::procedures::health::writes::Writes;
use crate::session::runs::LocalRuns;
use crate::session::settings::{
    GlobalOptions, LoadedInventory, ProcessEnv, control_plane, load, resolve_with_inventory,
};
use crate::session::{Context, Exit, Failure};
use crate::transport::process;
use crate::ui::Format;
use crate::ui::fleet_view::{self, ClusterRow};

/// The number of clusters that are asked in parallel: connections take memory.
const AT_ONCE: usize = 24;
/// A cluster that takes longer than this lets the next one begin.
const TIMEOUT: Duration = Duration::from_millis(500);

pub(super) async fn run(context: &Context, args: &HealthArgs) -> Result<Exit, Failure> {
    let global = &context.global;
    if global.cluster.is_some() || !global.endpoints.is_empty() || global.discovery_srv.is_some() {
        return Err(Failure::usage("cannot combine --all with a flag that selects one cluster")
            .hint("remove --cluster, --endpoints and --discovery-srv"));
    }
    let surroundings = context.process_env();
    let loaded = load(global, &surroundings)?;
    let names = names(&loaded, &surroundings)?;
    // Three members of each of a hundred clusters take more connections than a shell allows by default.
    process::allow_many_files();
    let own_runs = Arc::new(LocalRuns::read(context));
    let rounds = || {
        let mut rounds = Rounds::new(args);
        rounds.own_runs = Some(own_runs.clone());
        rounds
    };
    let turns = Semaphore::new(AT_ONCE);
    let asked = names.iter().map(async |name| {
        let turn = turns.acquire().await;
        let mut query = pin!(one(context, &surroundings, &loaded, name, rounds()));
        if let Ok(row) = tokio::time::timeout(TIMEOUT, &mut query).await {
            return row;
        }
        drop(turn);
        query.await
    });
    let mut rows = join_all(asked).await;
    fleet_view::sort(&mut rows);
    let ui = &context.ui;
    let format = ui.options.format;
    match format {
        Format::Table | Format::Yaml => ui.data(&fleet_view::text(ui, &rows)),
        Format::Json => fleet_view::json(ui, &rows),
        Format::Nagios => {
            let codes: Vec<u8> = rows.iter().map(|row| nagios(&row.health)).collect();
            let (line, code) = fleet_view::nagios_line(&rows, &codes);
            ui.data(&line);
            return Ok(Exit::Nagios(code));
        }
        Format::Prometheus => ui.data(&fleet_view::prometheus(&rows, context.now())),
    }
    let exits = rows.iter().map(|row| exit(format, &row.health));
    Ok(exits.fold(Exit::Done, Exit::most_severe))
}

/// The clusters of the file; the playground only if there is no other.
fn names<'a>(loaded: &'a LoadedInventory, surroundings: &ProcessEnv) -> Result<Vec<&'a str>, Failure> {
    let all = loaded.inventory.names();
    let own: Vec<&str> = all.iter().copied().filter(|name| *name != PLAYGROUND).collect();
    match (own.is_empty(), all.is_empty()) {
        (false, _) => Ok(own),
        (true, false) => Ok(all),
        (true, true) if surroundings.control_plane()?.is_some() => Ok(vec![control_plane::NAME]),
        (true, true) => Err(Failure::usage("no cluster is configured").hint("etcdops init")),
    }
}

/// The row of a cluster. A failure is shown in it, and does not keep the other clusters from being shown.
async fn one(
    context: &Context,
    surroundings: &ProcessEnv,
    loaded: &LoadedInventory,
    name: &str,
    rounds: Rounds,
) -> ClusterRow {
    let global = GlobalOptions { cluster: Some(name.to_owned()), ..context.global.clone() };
    let (observed, health) = match check_cluster(context, &global, surroundings, loaded, rounds).await {
        Ok(found) => found,
        Err(failure) => (Observed::default(), unknown(context, &failure, name)),
    };
    ClusterRow { cluster: name.to_owned(), observed, health }
}

async fn check_cluster(
    context: &Context,
    global: &GlobalOptions,
    surroundings: &ProcessEnv,
    loaded: &LoadedInventory,
    mut rounds: Rounds,
) -> Result<(Observed, Health), Failure> {
    let settings = resolve_with_inventory(global, surroundings, loaded).await?;
    let transport = context.connect_without_prompts(&settings).await?;
    let timeout = time_limit(context.ui.options.format, settings.timeout, settings.query_timeout());
    let (evidence, health) = examine(context, &settings, &transport, timeout, &mut rounds, Mode::InFleet).await;
    let health = super::with_flags(&health, &context.ui.cluster_flags().of_cluster(&settings.cluster.name));
    Ok((evidence.with_last_known_members(&settings.cluster), health))
}

/// The health of a cluster that could not be asked.
fn unknown(context: &Context, failure: &Failure, name: &str) -> Health {
    let hint = failure.hint.as_ref().map_or_else(|| etcdops("health").into(), Hint::text);
    let hint = context.ui.cluster_flags().of_cluster(name).add_to(&hint);
    let mut report: Report = std::iter::once(critical(Code::ClusterUnreachable, failure.one_line(), hint)).collect();
    let gap = Outcome::NotChecked(Gap::Failed("cannot connect to the cluster".to_owned()));
    report.add(Check::ALL.iter().map(|check| CheckResult::of_cluster(*check, gap.clone())));
    Health {
        writes: Writes { accepted: None, reason: Some("the cluster could not be asked".to_owned()) },
        report,
        ..Health::default()
    }
}
