//! Decides which answers are still worth waiting for.

use super::Survey;
use crate::cluster::member::Id;
use crate::cluster::version::Version;
use crate::observe::answers::{EndpointAnswers, EndpointQuestion};
use crate::observe::{Depth, rows};
use crate::op::Fault;

impl Survey<'_> {
    /// Whether the quorum is proved and only endpoints without any answer are outstanding.
    pub(super) fn only_the_silent_remain(&self) -> bool {
        let is_silent =
            |place: &EndpointAnswers| place.status.is_none() && place.members.is_none() && place.read.is_none();
        let mut outstanding = self.outstanding.iter();
        self.quorum_proved() && outstanding.all(|(endpoint, _)| is_silent(&self.answers.endpoints[*endpoint]))
    }

    pub(super) fn quorum_proved(&self) -> bool {
        self.answers.endpoints.iter().any(EndpointAnswers::proves_quorum)
    }

    /// Whether no outstanding answer is waited for any more.
    pub(super) fn settled(&self) -> bool {
        let proved = self.quorum_proved();
        let mut outstanding = self.outstanding.iter();
        outstanding.all(|(endpoint, question)| self.is_needless(*endpoint, *question, proved))
    }

    /// Whether the cluster that has answered has more members than there are hosts without one on which etcd may run: these could be a separate
    /// cluster.
    fn outnumbers_others(&self) -> bool {
        let places = (0..self.answers.endpoints.len()).filter(|place| self.member(*place).is_none());
        let serving = places.filter(|place| {
            let failed = self.answers.endpoints[*place].status_error();
            failed.is_none_or(|error| error.fault != Fault::Connect)
        });
        serving.count() < self.known.len()
    }

    /// Whether the host of each member is known. If not, an answer may be the only clue to it.
    fn hosts_are_known(&self) -> bool {
        let mut members = self.known.iter();
        members.all(|member| self.cluster.host_of_member(member).is_some())
    }

    /// Whether the endpoint names a leader under which no read has succeeded yet. It may serve a second cluster.
    fn names_unverified_leader(&self, place: &EndpointAnswers) -> bool {
        let leader = |place: &EndpointAnswers| place.status_ok()?.leader;
        let proved = self.answers.endpoints.iter().filter(|other| other.proves_quorum());
        let leaders: Vec<Id> = proved.filter_map(leader).collect();
        leader(place).is_some_and(|own| !leaders.contains(&own))
    }

    /// Whether a read is outstanding that may show a second cluster to be serving.
    pub(super) fn awaits_other_side(&self) -> bool {
        self.outstanding.iter().any(|(endpoint, question)| {
            *question == EndpointQuestion::Read && self.names_unverified_leader(&self.answers.endpoints[*endpoint])
        })
    }

    /// Whether the answer to a question is no longer waited for.
    fn is_needless(&self, endpoint: usize, question: EndpointQuestion, proved: bool) -> bool {
        let place = &self.answers.endpoints[endpoint];
        // Of a grpc-proxy only the read is used.
        if place.is_proxy() {
            return question != EndpointQuestion::Read;
        }
        // The member has answered at another endpoint.
        let elsewhere = |has_answer: fn(&EndpointAnswers) -> bool| {
            let same =
                |other: &EndpointAnswers, id: Id| other.status_ok().is_some_and(|status| status.member_id == id.0);
            let mut others = self.answers.endpoints.iter();
            !place.configured
                && place.expected.is_some_and(|id| others.any(|other| same(other, id) && has_answer(other)))
        };
        // A host of the inventory without a member is not waited for.
        let stranger =
            self.depth == Depth::Brief && proved && self.member(endpoint).is_none() && self.outnumbers_others();
        let spare = (!place.configured && place.expected.is_none() || stranger)
            && !self.known.is_empty()
            && !self.names_unverified_leader(place);
        match question {
            EndpointQuestion::Status if spare && self.hosts_are_known() => true,
            EndpointQuestion::Members | EndpointQuestion::Read if spare => true,
            EndpointQuestion::Read => {
                let enough = proved && self.depth == Depth::Brief && !self.names_unverified_leader(place);
                enough && !matches!(place.status_error(), Some(error) if error.fault == Fault::Auth)
                    || place.status_error().is_some_and(|error| error.fault != Fault::Auth)
            }
            EndpointQuestion::Status => elsewhere(|_| true) || rows::is_mute(place) || rows::is_not_ready(place),
            EndpointQuestion::Members => {
                let has_list = |other: &EndpointAnswers| other.member_list().is_some();
                // The lists of healthy members are waited for: they answer soon, and all lists are compared.
                elsewhere(has_list) || place.status_error().is_some() && self.answers.endpoints.iter().any(has_list)
            }
            EndpointQuestion::Live | EndpointQuestion::Ready => rows::is_mute(place),
            EndpointQuestion::Quota => place.status_ok().is_none(),
            // Newer versions have no old API.
            EndpointQuestion::OldKeys => {
                place.status_ok().and_then(|status| status.version) >= Some(Version::new(3, 6, 0))
            }
            _ => false,
        }
    }
}
