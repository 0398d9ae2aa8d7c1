//! Distinguishes members that are down from members that only this machine cannot reach.
//!
//! The evidence is the peer connections in the metrics of the reachable members. etcd closes a silent connection only
//! after about five seconds. A member whose configured URL fails has therefore more likely just died, and counts as out
//! of reach only if the quorum depends on unreachable members.

use std::time::Duration;

use futures_util::future::join_all;

use super::Evidence;
use super::member_lists::member_label;
use super::streams::is_active;
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Symptom};
use crate::op::{Call, CallTarget, HttpRequest, HttpResponse, NoProgress, extract_response};
use crate::transport::Transport;

/// Unreachable members may have used up the time of the survey, so the metrics have their own timeout.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// Sets `connected_peers` and `is_out_of_reach` of the members to which no connection was made.
pub(super) async fn consult_peers(evidence: &mut Evidence, cluster: &ClusterConfig, transport: &dyn Transport) {
    if !evidence.observed.members.iter().any(has_no_connection) {
        return;
    }
    let is_quorum_unreachable = evidence.observed.model().is_quorum_unreachable();
    let is_candidate = |state: &MemberState| {
        // A forward also fails if only the kubelet of the pod's node is down.
        let has_no_forward = cluster.statefulset.is_some() && state.symptom() != Some(Symptom::ConnectionRefused);
        is_quorum_unreachable || has_no_forward || !cluster.lists_url(&state.endpoint)
    };
    if evidence.observed.members.iter().any(|state| has_no_connection(state) && is_candidate(state)) {
        refresh_metrics(evidence, transport).await;
    }
    for index in 0..evidence.observed.members.len() {
        let state = &evidence.observed.members[index];
        let is_stopped = evidence.service_of(state).is_some_and(|service| !service.is_active());
        let Some(id) = state.id().filter(|_| has_no_connection(state) && !is_stopped) else { continue };
        let peers = find_connected_peers(evidence, id);
        let state = &mut evidence.observed.members[index];
        state.is_out_of_reach =
            peers.as_ref().map_or(is_quorum_unreachable, |peers| !peers.is_empty() && is_candidate(state));
        state.connected_peers = peers;
    }
}

/// A TLS error or an accepted connection comes from the member itself, so it does not count.
fn has_no_connection(state: &MemberState) -> bool {
    state.standing == MemberHealth::Unreachable
        && state.member.as_ref().is_some_and(Member::started)
        && state.cause.as_ref().is_none_or(|cause| cause.kind != CauseKind::Tls)
        && state.symptom() != Some(Symptom::Silent)
}

fn healthy_members(evidence: &Evidence) -> impl Iterator<Item = (&MemberState, &Member)> {
    let healthy = evidence.observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy);
    healthy.filter_map(|state| Some((state, state.member.as_ref()?)))
}

/// The metrics of the survey may be older than the failure of a member.
async fn refresh_metrics(evidence: &mut Evidence, transport: &dyn Transport) {
    let requests = healthy_members(evidence).map(async |(state, member)| {
        let to = CallTarget::Http(HttpRequest::metrics(&state.endpoint, Some(member.id)));
        let reply = transport.perform(&Call { to, timeout: Span(METRICS_TIMEOUT) }, &NoProgress).await;
        let response: HttpResponse = extract_response(reply).ok()?;
        Some((state.endpoint.clone(), Metrics::parse(&response.body)))
    });
    let metrics = join_all(requests).await;
    evidence.metrics.extend(metrics.into_iter().flatten());
}

fn find_connected_peers(evidence: &Evidence, id: Id) -> Option<Vec<String>> {
    let reports = healthy_members(evidence).filter_map(|(state, peer)| {
        Some(is_active(evidence.metrics.get(&state.endpoint)?, state, peer.id, id)?.then(|| member_label(peer)))
    });
    let reports: Vec<Option<String>> = reports.collect();
    (!reports.is_empty()).then(|| reports.into_iter().flatten().collect())
}
