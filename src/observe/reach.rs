//! Distinguishes members that are down from members that only this machine cannot reach.
//!
//! The evidence is the peer connections in the metrics of the reachable members. etcd can take minutes to close a silent
//! connection. A member whose configured URL fails has therefore more likely just died, and counts as out of reach only
//! if the quorum depends on unreachable members. If the command has [watched the traffic](super::peer_watch) of a
//! member, that result takes precedence.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Evidence;
use super::member_lists::member_label;
use super::peer_watch::{POLL_INTERVAL, PeerReport, PeerWatch, SILENT_POLLS};
use crate::base::duration::Span;
use crate::base::join::join_all;
use crate::base::sort::CollectMap;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::{Id, Member};
use crate::cluster::metrics::Metrics;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Observed, Symptom};
use crate::op::{Call, CallTarget, HttpRequest, HttpResponse, NoProgress, extract_response};
use crate::transport::{Responsiveness, Transport};

/// Unreachable members may have used up the time of the survey, so the metrics have their own timeout.
const METRICS_TIMEOUT: Duration = Duration::from_secs(2);

/// Sets `connected_peers` and `is_out_of_reach` of the members to which no connection was made.
pub(super) async fn consult_peers(
    evidence: &mut Evidence,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
) {
    if !evidence.observed.members.iter().any(has_no_connection) {
        return;
    }

    find_members_lost_during_survey(evidence, transport, timeout).await;

    let is_quorum_unreachable = evidence.observed.model().is_quorum_unreachable();
    let is_candidate = |state: &MemberState| {
        // A forward also fails if only the kubelet of the pod's node is down.
        let has_no_forward = cluster.statefulset.is_some() && state.symptom() != Some(Symptom::ConnectionRefused);
        is_quorum_unreachable || has_no_forward || !cluster.lists_url(&state.endpoint)
    };
    let needs_metrics = |state: &MemberState| {
        let was_seen = transport.responsiveness(&state.endpoint) == Responsiveness::SeenOnlyByPeers;
        has_no_connection(state) && (is_candidate(state) || was_seen)
    };

    // The metrics of the survey may be older than the failure of a member.
    if evidence.observed.members.iter().any(needs_metrics) {
        let metrics = fetch_metrics(&healthy_members(&evidence.observed), transport).await;
        evidence.metrics.extend(metrics);
    }

    for index in 0..evidence.observed.members.len() {
        let state = &evidence.observed.members[index];
        let is_stopped = evidence.service_of(state).is_some_and(|service| !service.is_active());
        let Some(id) = state.id().filter(|_| has_no_connection(state) && !is_stopped) else { continue };
        let mut peers = find_connected_peers(&healthy_members(&evidence.observed), &evidence.metrics, id);
        if transport.responsiveness(&state.endpoint) == Responsiveness::LostByPeers {
            peers.iter_mut().for_each(Vec::clear);
        }

        let state = &mut evidence.observed.members[index];
        state.is_out_of_reach =
            peers.as_ref().map_or(is_quorum_unreachable, |peers| !peers.is_empty() && is_candidate(state));
        state.connected_peers = peers;
    }
}

/// A login to a dead host behind a proxy can use up the timeout, which leaves no time to watch the heartbeats. The
/// metrics from the start of such a survey are old enough to compare with.
async fn find_members_lost_during_survey(evidence: &Evidence, transport: &dyn Transport, timeout: Span) {
    let Some(read_at) = evidence.metrics_read_at else { return };
    let age = transport.now().duration_since(read_at).unsigned_abs();
    let is_old_enough = age.as_millis() / POLL_INTERVAL.as_millis() >= SILENT_POLLS as u128;
    if !is_old_enough || age < timeout.0 / 2 {
        return;
    }

    let peers = healthy_members(&evidence.observed);
    let mut baseline = evidence.metrics.clone();
    baseline.retain(|endpoint, _| peers.iter().any(|peer| peer.endpoint == *endpoint));

    for state in evidence.observed.members.iter().filter(|state| has_no_connection(state)) {
        let mut watch = PeerWatch::new(state.id(), &peers, baseline.clone(), transport);
        watch.update(SILENT_POLLS).await;
        if watch.report == PeerReport::Lost {
            transport.set_responsiveness(&state.endpoint, Responsiveness::LostByPeers);
        }
    }
}

/// A TLS error or an accepted connection comes from the member itself, so it does not count.
pub(super) fn has_no_connection(state: &MemberState) -> bool {
    state.standing == MemberHealth::Unreachable
        && state.member.as_ref().is_some_and(Member::has_started)
        && state.cause.as_ref().is_none_or(|cause| cause.kind != CauseKind::Tls)
        && state.symptom() != Some(Symptom::Silent)
}

fn healthy_members(observed: &Observed) -> Vec<&MemberState> {
    observed.members.iter().filter(|state| state.standing == MemberHealth::Healthy).collect()
}

/// Returns the metrics by endpoint. A member that does not report them is left out.
pub(super) async fn fetch_metrics(members: &[&MemberState], transport: &dyn Transport) -> BTreeMap<String, Metrics> {
    let requests = members.iter().map(async |state| {
        let to = CallTarget::Http(HttpRequest::metrics(&state.endpoint, Some(state.id()?)));
        let reply = transport.perform(&Call { to, timeout: Span(METRICS_TIMEOUT) }, &NoProgress).await;
        let response: HttpResponse = extract_response(reply).ok()?;
        Some((state.endpoint.clone(), Metrics::parse(&response.body)))
    });
    join_all(requests).await.into_iter().flatten().collect_map()
}

/// The names of the peers that are connected to the member `id`, or `None` if no peer reports its connections.
pub(super) fn find_connected_peers(
    peers: &[&MemberState],
    metrics: &BTreeMap<String, Metrics>,
    id: Id,
) -> Option<Vec<String>> {
    let reports = peers.iter().filter_map(|state| {
        let peer = state.member.as_ref()?;
        Some(metrics.get(&state.endpoint)?.is_peer_active(state.version, peer.id, id)?.then(|| member_label(peer)))
    });
    let reports: Vec<Option<String>> = reports.collect();
    (!reports.is_empty()).then(|| reports.into_iter().flatten().collect())
}
