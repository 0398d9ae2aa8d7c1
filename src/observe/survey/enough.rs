//! Decides which responses a survey still has to wait for.

use super::Survey;
use crate::cluster::member::Id;
use crate::cluster::version::Version;
use crate::observe::responses::{EndpointQuestion, EndpointResponses};
use crate::observe::{Depth, rows};
use crate::op::Fault;

impl Survey<'_> {
    /// Whether quorum is verified, and all pending queries are to endpoints that have not responded at all.
    pub(super) fn only_the_silent_remain(&self) -> bool {
        let is_silent =
            |place: &EndpointResponses| place.status.is_none() && place.members.is_none() && place.read.is_none();
        let mut outstanding = self.outstanding.iter();
        self.is_quorum_verified() && outstanding.all(|(endpoint, _)| is_silent(&self.responses.endpoints[*endpoint]))
    }

    pub(super) fn is_quorum_verified(&self) -> bool {
        self.responses.endpoints.iter().any(EndpointResponses::proves_quorum)
    }

    /// Whether all pending queries can be skipped.
    pub(super) fn settled(&self) -> bool {
        let has_quorum = self.is_quorum_verified();
        let mut outstanding = self.outstanding.iter();
        outstanding.all(|(endpoint, question)| self.is_needless(*endpoint, *question, has_quorum))
    }

    /// Whether the known members outnumber the other hosts that may run etcd. Those hosts could form a separate
    /// cluster.
    fn outnumbers_others(&self) -> bool {
        let places = (0..self.responses.endpoints.len()).filter(|place| self.member(*place).is_none());
        let serving = places.filter(|place| {
            let failed = self.responses.endpoints[*place].status_error();
            failed.is_none_or(|error| error.fault != Fault::Connect)
        });
        serving.count() < self.known.len()
    }

    /// Whether each member's host is known. If not, a pending response may be needed to identify it.
    fn hosts_are_known(&self) -> bool {
        let mut members = self.known.iter();
        members.all(|member| self.cluster.host_of_member(member).is_some())
    }

    /// Whether the endpoint names a leader under which no read has succeeded yet. It may serve a second cluster.
    fn names_unverified_leader(&self, place: &EndpointResponses) -> bool {
        let leader = |place: &EndpointResponses| place.status_ok()?.leader;
        let with_quorum = self.responses.endpoints.iter().filter(|other| other.proves_quorum());
        let leaders: Vec<Id> = with_quorum.filter_map(leader).collect();
        leader(place).is_some_and(|own| !leaders.contains(&own))
    }

    /// Whether a read is outstanding that may show a second cluster to be serving.
    pub(super) fn awaits_other_side(&self) -> bool {
        self.outstanding.iter().any(|(endpoint, question)| {
            *question == EndpointQuestion::Read && self.names_unverified_leader(&self.responses.endpoints[*endpoint])
        })
    }

    /// Whether the survey can finish without the response to this query.
    fn is_needless(&self, endpoint: usize, question: EndpointQuestion, has_quorum: bool) -> bool {
        let place = &self.responses.endpoints[endpoint];
        // For a grpc-proxy, only the read matters.
        if place.is_proxy() {
            return question != EndpointQuestion::Read;
        }
        // The member has responded at another endpoint.
        let elsewhere = |has_response: fn(&EndpointResponses) -> bool| {
            let same =
                |other: &EndpointResponses, id: Id| other.status_ok().is_some_and(|status| status.member_id == id.0);
            let mut others = self.responses.endpoints.iter();
            !place.configured
                && place.expected.is_some_and(|id| others.any(|other| same(other, id) && has_response(other)))
        };
        // A host of the inventory without a member is not waited for.
        let stranger =
            self.depth == Depth::Brief && has_quorum && self.member(endpoint).is_none() && self.outnumbers_others();
        let spare = (!place.configured && place.expected.is_none() || stranger)
            && !self.known.is_empty()
            && !self.names_unverified_leader(place);
        match question {
            EndpointQuestion::Status if spare && self.hosts_are_known() => true,
            EndpointQuestion::Members | EndpointQuestion::Read if spare => true,
            EndpointQuestion::Read => {
                let enough = has_quorum && self.depth == Depth::Brief && !self.names_unverified_leader(place);
                enough && !matches!(place.status_error(), Some(error) if error.fault == Fault::Auth)
                    || place.status_error().is_some_and(|error| error.fault != Fault::Auth)
            }
            EndpointQuestion::Status => elsewhere(|_| true) || rows::is_mute(place) || rows::is_not_ready(place),
            EndpointQuestion::Members => {
                let has_list = |other: &EndpointResponses| other.member_list().is_some();
                // Wait for the lists of healthy members. They arrive quickly, and all lists are compared.
                elsewhere(has_list) || place.status_error().is_some() && self.responses.endpoints.iter().any(has_list)
            }
            EndpointQuestion::Live | EndpointQuestion::Ready => rows::is_mute(place),
            EndpointQuestion::Quota => place.status_ok().is_none(),
            // etcd 3.6 has removed the v2 API.
            EndpointQuestion::OldKeys => {
                place.status_ok().and_then(|status| status.version) >= Some(Version::new(3, 6, 0))
            }
            _ => false,
        }
    }
}
