//! Makes the looks of plans and runs. `observe` answers most of them, and the health checks answer `Look::Health`.

use futures_util::future::{LocalBoxFuture, join_all};

use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::engine::run::streams::{self, Logs, StreamState};
use crate::findings::Outcome;
use crate::observe::losses::{LookResult, Lost};
use crate::observe::record::LastKnown;
use crate::observe::{self, Depth};
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{Look, Observation};
use crate::procedures::health::examine::{Request, examine};
use crate::transport::Transport;

pub(super) async fn see(look: &Look, cluster: &ClusterConfig, transport: &dyn Transport, limit: Span) -> Observation {
    match look {
        Look::Health { hosts } => health(hosts, cluster, transport, limit).await,
        _ => observe::see(look, cluster, transport, limit).await,
    }
}

/// Makes all looks in parallel.
pub(super) async fn together(
    looks: &[Look],
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    limit: Span,
) -> Vec<Observation> {
    let is_health = |look: &Look| matches!(look, Look::Health { .. });
    if !looks.iter().any(is_health) {
        return observe::together::together(looks, cluster, transport, limit).await;
    }
    let (health, others): (Vec<Look>, Vec<Look>) = looks.iter().cloned().partition(is_health);
    let (health, others) = tokio::join!(
        join_all(health.iter().map(|look| see(look, cluster, transport, limit))),
        Box::pin(observe::together::together(&others, cluster, transport, limit))
    );
    let (mut health, mut others) = (health.into_iter(), others.into_iter());
    looks.iter().filter_map(|look| if is_health(look) { health.next() } else { others.next() }).collect()
}

fn health<'a>(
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
            metrics: hosts.len() > 1,
            ..Request::new(limit.max(HOST_LOOK_BOUND), Depth::Brief)
        };
        let found = examine(cluster, transport, request).await;
        let mut report = found.health.report;
        // A change that depends on peer links has the hosts of all voters examined.
        if hosts.len() > 1 {
            let all = streams::all(&found.evidence, Logs { hosts, always: false }, transport, limit).await;
            for stream in all.into_iter().filter(|stream| stream.state == StreamState::Failing) {
                if !matches!(report.links.connection(&stream.from, &stream.to), Outcome::Failed(_)) {
                    let cause = format!("etcd on {} logs that it cannot connect", stream.from);
                    report.links.tested.insert((stream.from, stream.to), Outcome::Failed(cause));
                }
            }
        }
        Observation::Health(report)
    })
}

/// Operators delete keys in order to compact them away, and runs remove members. Both count only after `health` has
/// reported them.
fn may_be_intended(_seen: &LookResult<'_>, before: &LastKnown, lost: &Lost) -> bool {
    matches!(lost, Lost::Keys | Lost::Members { .. }) && before.finding(lost).is_none()
}
