//! Tests the endpoints of Kubernetes API servers that are not members.

use super::HostResponse;
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::observed::Observed;
use crate::findings::CheckResult;
use crate::observe::parallel::query_in_parallel;
use crate::op::{Observation, Observations, Query};
use crate::procedures::health::api_servers;
use crate::transport::Transport;

/// Sends no request if every endpoint is a member.
pub(super) async fn check_endpoints(
    cluster: &ClusterConfig,
    observed: &Observed,
    hosts: &[HostResponse],
    transport: &dyn Transport,
    left: Span,
) -> Vec<CheckResult> {
    let services = hosts.iter().filter_map(|(host, response)| Some((host, response.as_ref().ok()?)));
    if services.clone().all(|(_, service)| service.kubernetes.api_server_endpoints.is_empty()) {
        return Vec::new();
    }

    let mut observations: Observations =
        services.map(|(host, service)| (Query::service(host), Observation::Host(service.clone().into()))).collect();
    let without_tests = api_servers::check(cluster, observed, &observations);
    let tests = observations.take_missing();
    if tests.is_empty() || left.0.is_zero() {
        return without_tests;
    }

    let results = query_in_parallel(&tests, cluster, transport, left).await;
    for (test, result) in tests.into_iter().zip(results) {
        observations.add(test, result);
    }
    api_servers::check(cluster, observed, &observations)
}
