//! Adds the v2 data that a listing of the keys does not show.

use super::HostResponse;
use crate::base::duration::Span;
use crate::cluster::observed::MemberState;
use crate::cluster::version::Version;
use crate::observe::Evidence;
use crate::observe::v2::find_content;
use crate::op::v2::{V2Sources, WARNING_TIMEOUT};
use crate::step::membership::is_healthy_voter;
use crate::transport::Transport;

/// Reads the v2 store of one member. Sends no request if the v2 API is disabled and no host shows traces of its use.
pub(super) async fn complete_content(
    evidence: &mut Evidence,
    hosts: &[HostResponse],
    transport: &dyn Transport,
    left: Span,
) {
    // etcd 2 has no other data.
    if evidence.observed.etcd_2_version().is_some() {
        return;
    }

    // `None` for a host that was not inspected.
    let has_traces = |state: &MemberState| {
        let (_, service) = hosts.iter().find(|(host, _)| state.host.as_ref() == Some(host))?;
        Some(service.as_ref().ok()?.storage.has_v2_traces)
    };
    let members = evidence
        .observed
        .members
        .iter()
        .filter(|state| is_healthy_voter(state) && state.version.is_some_and(Version::has_v2_api));
    let Some(member) = members.clone().max_by_key(|state| has_traces(state)) else { return };
    let traces = has_traces(member);
    if left.0.is_zero() || traces != Some(true) && !evidence.v2.api.is_enabled() {
        return;
    }

    let sources = V2Sources {
        endpoints: members.map(|state| state.endpoint.clone()).collect(),
        hosts: member.host.clone().filter(|_| traces.is_some()).into_iter().collect(),
        timeout: left.min(WARNING_TIMEOUT),
    };
    let mut content = find_content(&sources, transport).await;

    content.disk_error = content.disk_error.filter(|_| traces == Some(true));
    content.api = content.api.max(evidence.v2.api);
    content.served.append(&mut evidence.v2.served);
    *evidence.v2 = content;
}
