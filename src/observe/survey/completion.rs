//! Decides which responses a survey still has to wait for.

use super::Survey;
use crate::cluster::member::Id;
use crate::observe::responses::{EndpointQuery, EndpointResponses};
use crate::observe::{Depth, rows};
use crate::op::Fault;
use crate::transport::SILENCE_THRESHOLD;

impl Survey<'_> {
    /// Whether quorum is verified, and all pending queries are to endpoints that have not responded at all.
    pub(super) fn only_unresponsive_remain(&self) -> bool {
        let is_silent = |endpoint: usize| {
            let entry = &self.responses.endpoints[endpoint];
            entry.status.is_none() && entry.members.is_none() && entry.read.is_none() && !self.is_slow(endpoint)
        };
        self.is_quorum_verified() && self.outstanding.iter().all(|(endpoint, _)| is_silent(*endpoint))
    }

    pub(super) fn is_quorum_verified(&self) -> bool {
        self.responses.endpoints.iter().any(EndpointResponses::confirms_quorum)
    }

    /// Whether all pending queries can be skipped.
    pub(super) fn is_complete(&self) -> bool {
        let has_quorum = self.is_quorum_verified();
        let mut outstanding = self.outstanding.iter();
        outstanding.all(|(endpoint, query)| self.can_skip(*endpoint, *query, has_quorum))
    }

    /// Whether the known members outnumber the other hosts that may run etcd. Those hosts could form a separate
    /// cluster.
    fn outnumbers_spare_hosts(&self) -> bool {
        let non_members = (0..self.responses.endpoints.len()).filter(|index| self.member(*index).is_none());
        let serving = non_members.filter(|index| {
            let failed = self.responses.endpoints[*index].status_error();
            failed.is_none_or(|error| error.fault != Fault::Connect)
        });
        serving.count() < self.known_members.len()
    }

    /// Whether each member's host is known. If not, a pending response may be needed to identify it.
    fn hosts_are_known(&self) -> bool {
        let mut members = self.known_members.iter();
        members.all(|member| self.cluster.host_of_member(member).is_some())
    }

    /// Whether the endpoint names a leader under which no read has succeeded yet. It may serve a second cluster.
    fn has_unverified_leader(&self, entry: &EndpointResponses) -> bool {
        let leader = |entry: &EndpointResponses| entry.status_ok()?.leader;
        let with_quorum = self.responses.endpoints.iter().filter(|other| other.confirms_quorum());
        let leaders: Vec<Id> = with_quorum.filter_map(leader).collect();
        leader(entry).is_some_and(|own| !leaders.contains(&own))
    }

    /// Whether a read is outstanding that may show a second cluster to be serving.
    pub(super) fn has_pending_split_brain_read(&self) -> bool {
        self.outstanding.iter().any(|(endpoint, query)| {
            *query == EndpointQuery::Read && self.has_unverified_leader(&self.responses.endpoints[*endpoint])
        })
    }

    /// Whether the client port ignores TCP handshakes. The kernel completes them even for a slow or hung etcd.
    pub(super) fn drops_connections(&self, endpoint: usize) -> bool {
        self.transport.silent_for(&self.responses.endpoints[endpoint].url) >= SILENCE_THRESHOLD
    }

    /// Whether neither the client port nor SSH is reachable.
    fn is_host_down(&self, endpoint: usize) -> bool {
        let service = self.host(endpoint).and_then(|host| self.responses.services.get(&host.name));
        matches!(service, Some(Err(error)) if error.is_unreachable()) && self.drops_connections(endpoint)
    }

    /// Whether a read was retried on a member that has since lost its leader. A thorough survey without quorum still
    /// waits for that read, because it may succeed after an election.
    fn is_retried_without_leader(&self, endpoint: usize, has_quorum: bool) -> bool {
        let has_no_leader =
            self.responses.endpoints[endpoint].status_ok().is_some_and(|status| status.leader.is_none());
        let is_retried = self.retried.contains(&(endpoint, EndpointQuery::Read));
        has_no_leader && is_retried && (has_quorum || self.depth == Depth::Brief)
    }

    /// Whether the survey can finish without the response to this query.
    fn can_skip(&self, endpoint: usize, query: EndpointQuery, has_quorum: bool) -> bool {
        let entry = &self.responses.endpoints[endpoint];
        if has_quorum && entry.status_error().is_some() && self.is_host_down(endpoint) {
            return true;
        }
        // For a grpc-proxy, only the read matters.
        if entry.is_proxy() {
            return query != EndpointQuery::Read;
        }

        // A host of the inventory without a member is not waited for.
        let is_non_member = self.depth == Depth::Brief
            && has_quorum
            && self.member(endpoint).is_none()
            && self.outnumbers_spare_hosts();
        let spare = (!entry.configured && entry.expected_member.is_none() || is_non_member)
            && !self.known_members.is_empty()
            && !self.has_unverified_leader(entry);

        match query {
            EndpointQuery::Status if spare && self.hosts_are_known() => true,
            EndpointQuery::Members | EndpointQuery::Read if spare => true,
            EndpointQuery::Read if self.is_retried_without_leader(endpoint, has_quorum) => true,
            EndpointQuery::Read => {
                let enough = has_quorum && self.depth == Depth::Brief && !self.has_unverified_leader(entry);
                enough && !matches!(entry.status_error(), Some(error) if error.fault == Fault::Auth)
                    || entry.status_error().is_some_and(|error| error.fault != Fault::Auth)
            }
            EndpointQuery::Status => {
                self.has_responded_elsewhere(entry, |_| true) || rows::is_stalled(entry) || rows::is_not_ready(entry)
            }
            EndpointQuery::Members => {
                let has_list = |other: &EndpointResponses| other.member_list().is_some();
                // Wait for the lists of healthy members. They arrive quickly, and all lists are compared.
                self.has_responded_elsewhere(entry, has_list)
                    || entry.status_error().is_some() && self.responses.endpoints.iter().any(has_list)
            }
            EndpointQuery::Live | EndpointQuery::Ready => rows::is_stalled(entry),
            EndpointQuery::Quota => entry.status_ok().is_none(),
            EndpointQuery::V2Keys => {
                entry.status_ok().and_then(|status| status.version).is_some_and(|version| !version.has_v2_api())
            }
            _ => false,
        }
    }

    /// Whether the member expected at `entry` has responded at another endpoint. Never true of a configured endpoint.
    fn has_responded_elsewhere(&self, entry: &EndpointResponses, has_response: fn(&EndpointResponses) -> bool) -> bool {
        if entry.configured {
            return false;
        }
        let Some(Id(expected)) = entry.expected_member else { return false };
        let is_same_member =
            |other: &EndpointResponses| other.status_ok().is_some_and(|status| status.member_id == expected);
        self.responses.endpoints.iter().any(|other| is_same_member(other) && has_response(other))
    }
}
