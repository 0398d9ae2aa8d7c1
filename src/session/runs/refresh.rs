//! Refreshes a local run record from the hosts. Another bastion may have resumed the run, or its leftovers may be gone.

use std::collections::BTreeMap;

use futures_util::future::join;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::base::timeouts;
use crate::cluster::host::ClusterConfig;
use crate::connect::RealTransport;
use crate::engine::registry;
use crate::engine::run::left_behind::{self, Leftover};
use crate::engine::run::store::StoredRun;
use crate::observe;
use crate::op::Observations;
use crate::session::Context;
use crate::session::runs::adopt::fetch_newer_record;
use crate::step::NotDone;
use crate::transport::Transport;
use crate::ui::runs_view::{self, RunRow, RunStanding};

/// How long listing runs waits for the hosts.
const HOST_TIMEOUT: Span = Span::seconds(2);

/// Connections to the clusters of the listed runs.
#[derive(Default)]
pub(crate) struct Connections(BTreeMap<String, Option<Connection>>);

struct Connection {
    cluster: ClusterConfig,
    transport: RealTransport,
}

/// Whether hosts may know more about the run than its record.
pub(crate) fn may_be_outdated(row: &RunRow) -> bool {
    row.state.is_resumable() || row.state != RunStanding::Running && !row.left.is_empty()
}

impl Connections {
    /// Connects to the clusters of runs about which hosts may know more.
    pub(crate) async fn for_runs(context: &Context, runs: impl Iterator<Item = &StoredRun>) -> Self {
        if context.global.no_ssh {
            return Self::default();
        }
        let mut connections = BTreeMap::new();
        for stored in runs.filter(|stored| may_be_outdated(&runs_view::build_row(stored))) {
            let cluster = &stored.plan.cluster;
            if !connections.contains_key(&cluster.name) {
                connections.insert(cluster.name.clone(), connect_for_run(context, cluster).await);
            }
        }
        Self(connections)
    }

    /// Builds a run's row from its record and any host responses that arrive within `HOST_TIMEOUT`.
    pub(crate) async fn build_row(&self, stored: &StoredRun) -> RunRow {
        let row = runs_view::build_row(stored);
        if !may_be_outdated(&row) {
            return row;
        }
        let Some(Some(Connection { cluster, transport })) = self.0.get(&stored.plan.cluster.name) else { return row };

        let queries =
            join(fetch_newer_record(stored, transport), describe_remaining_leftovers(stored, cluster, transport));
        match timeouts::timeout(HOST_TIMEOUT.0, queries).await {
            Ok((Some(later), _)) => runs_view::build_row(&later),
            Ok((None, left)) => RunRow { left, ..row },
            Err(_) => row,
        }
    }
}

async fn connect_for_run(context: &Context, cluster: &ClusterConfig) -> Option<Connection> {
    let settings = context.settings_for_run(cluster).await.ok()?;
    let transport = context.connect_to_hosts(&settings.cluster).await.ok()?;
    Some(Connection { cluster: settings.cluster, transport })
}

/// Returns the hosts' record if another bastion has continued the run, or else `stored`. Waits at most `HOST_TIMEOUT`.
pub(crate) async fn fetch_latest_record(context: &Context, stored: StoredRun) -> StoredRun {
    let connections = Connections::for_runs(context, std::iter::once(&stored)).await;
    let Some(Connection { transport, .. }) = connections.0.into_values().flatten().next() else {
        return stored;
    };
    let query = fetch_newer_record(&stored, &transport);
    let later = timeouts::timeout(HOST_TIMEOUT.0, query).await.ok().flatten();
    later.unwrap_or(stored)
}

async fn describe_remaining_leftovers(
    stored: &StoredRun,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> Vec<String> {
    let all = left_behind::find_leftovers(&stored.plan, &stored.state);
    let checks = all.iter().map(async |left| is_still_present(stored, left, cluster, transport).await.then_some(left));
    left_behind::describe_together(join_all(checks).await.into_iter().flatten())
}

async fn is_still_present(
    stored: &StoredRun,
    left: &Leftover<'_>,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
) -> bool {
    let (Some(_), Ok(action)) = (&left.call.host, registry::build_action(&left.probe_call.action)) else {
        return true;
    };
    let context = stored.plan.context(left.step, left.probe_call);
    let queries = Observations::required_queries(|observations| action.probe(&context, None, observations));
    let observations =
        join_all(queries.iter().map(|query| observe::execute_query(query, cluster, transport, HOST_TIMEOUT))).await;
    match action.probe(&context, None, &queries.into_iter().zip(observations).collect()) {
        Ok(_) => !left.is_hold,
        Err(NotDone::NotYet(_) | NotDone::Conflict(_) | NotDone::Interference(_) | NotDone::Refused { .. }) => {
            left.is_hold
        }
        Err(NotDone::Unknown(_)) => true,
    }
}
