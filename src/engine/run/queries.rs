//! Dispatches the queries of plans and runs. Queries about health go to the health checks, and all others to `observe`.

use futures_util::future::LocalBoxFuture;

use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::observe::losses::{CurrentState, LossKind};
use crate::observe::record::LastKnown;
use crate::observe::{self, Depth};
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{Observation, Query};
use crate::procedures::health::examine::{Request, examine};
use crate::procedures::health::summary;
use crate::transport::Transport;

pub(super) async fn dispatch_query(
    query: &Query,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    limit: Span,
) -> Observation {
    match query {
        Query::Health { hosts } => query_health(hosts, cluster, transport, limit).await,
        Query::HealthSummary { dead } => summarize_health(dead, cluster, transport, limit).await,
        _ => observe::execute_query(query, cluster, transport, limit).await,
    }
}

pub(super) async fn dispatch_in_parallel(
    queries: &[Query],
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    limit: Span,
) -> Vec<Observation> {
    let is_health = |query: &Query| matches!(query, Query::Health { .. } | Query::HealthSummary { .. });
    if !queries.iter().any(is_health) {
        return observe::parallel::query_in_parallel(queries, cluster, transport, limit).await;
    }

    let (health, others): (Vec<Query>, Vec<Query>) = queries.iter().cloned().partition(is_health);
    let (health, others) = tokio::join!(
        join_all(health.iter().map(|query| dispatch_query(query, cluster, transport, limit))),
        Box::pin(observe::parallel::query_in_parallel(&others, cluster, transport, limit))
    );

    let mut health = health.into_iter();
    let mut others = others.into_iter();
    queries.iter().filter_map(|query| if is_health(query) { health.next() } else { others.next() }).collect()
}

fn query_health<'a>(
    hosts: &'a [String],
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    limit: Span,
) -> LocalBoxFuture<'a, Observation> {
    Box::pin(async move {
        let names = cluster.hosts.iter().map(|host| &host.name);
        let skipped: Vec<String> = names.filter(|name| !hosts.contains(name)).cloned().collect();
        let before = LastKnown::load(cluster, transport);
        let request = Request {
            dead: &skipped,
            before: before.as_ref(),
            is_explained: &may_be_intended,
            // Several hosts are examined only if the change depends on peer links, whose state is in etcd's metrics.
            metrics: hosts.len() > 1,
            // No finding about the next version forbids a change, and the search reads up to 128 MB on each host.
            for_upgrade: false,
            ..Request::new(limit.max(HOST_QUERY_TIMEOUT), Depth::Brief)
        };
        Observation::Health(examine(cluster, transport, request).await.health.report)
    })
}

fn summarize_health<'a>(
    dead: &'a [String],
    cluster: &'a ClusterConfig,
    transport: &'a dyn Transport,
    limit: Span,
) -> LocalBoxFuture<'a, Observation> {
    Box::pin(async move {
        let before = LastKnown::load(cluster, transport);
        let request = Request {
            dead,
            before: before.as_ref(),
            is_explained: &may_be_intended,
            metrics: true,
            ..Request::new(limit.max(HOST_QUERY_TIMEOUT), Depth::Thorough)
        };
        let found = examine(cluster, transport, request).await;
        Observation::HealthSummary(summary::for_runbook(&cluster.name, &found.health, &found.evidence.observed))
    })
}

/// Missing keys and members may be intentional, as before a compaction or after a removal. They count as lost only if
/// `health` has already reported them.
fn may_be_intended(_result: &CurrentState<'_>, before: &LastKnown, lost: &LossKind) -> bool {
    matches!(lost, LossKind::Keys | LossKind::Members { .. }) && before.find_loss(lost).is_none()
}
