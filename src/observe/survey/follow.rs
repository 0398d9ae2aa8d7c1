//! The follow-up queries that each response triggers.

use super::Survey;
use super::destination::own_urls;
use crate::cluster::member::Member;
use crate::cluster::model::needed;
use crate::cluster::url_policy::UrlPolicy;
use crate::cluster::version::Version;
use crate::host::settings::quota::DEFAULT;
use crate::observe::Depth;
use crate::observe::responses::{EndpointQuestion, EndpointResponses};
use crate::observe::separate::have_same_ids;
use crate::op::etcd::EndpointStatus;
use crate::op::{CallError, Fault};

/// Above this size in bytes, one member is asked for the quota, if its status does not report it.
const ASK_QUOTA_ABOVE: u64 = 1 << 20;
/// Above this size, every member's quota is queried, because quotas can differ between hosts.
const ASK_EACH_QUOTA_ABOVE: u64 = 100 << 20;
/// Up to this size in use, keys are counted on every member. Above it, only on the first member that responds.
const COUNTED_EVERYWHERE: u64 = 64 << 20;

impl Survey<'_> {
    pub(super) fn after_status(&mut self, endpoint: usize) {
        if self.depth == Depth::Brief {
            self.ask_decisive_quota(endpoint);
            return;
        }
        let place = &self.responses.endpoints[endpoint];
        let Some(error) = place.status_error() else {
            self.after_good_status(endpoint);
            return;
        };
        match error.fault {
            Fault::NoResponse | Fault::Timeout => {
                if self.asked_twice.insert((endpoint, EndpointQuestion::Status)) {
                    self.ask(endpoint, EndpointQuestion::Status, self.timeout);
                }
                self.ask(endpoint, EndpointQuestion::PeerVersion, self.timeout);
                self.ask(endpoint, EndpointQuestion::PeerMembers, self.timeout);
                // Authenticated requests may hang without quorum, but this one does not.
                self.ask(endpoint, EndpointQuestion::Live, self.short_timeout());
            }
            Fault::Auth => {
                self.ask(endpoint, EndpointQuestion::Version, self.timeout);
                self.ask(endpoint, EndpointQuestion::Live, self.timeout);
                self.ask(endpoint, EndpointQuestion::PeerMembers, self.timeout);
                return;
            }
            _ => {}
        }
        self.ask_service(endpoint);
    }

    /// A brief survey queries the quota only if a plan may depend on it, that is, if the database is full or may reach
    /// the default quota.
    fn ask_decisive_quota(&mut self, endpoint: usize) {
        let decides = |status: &EndpointStatus| {
            let is_full = status.errors.iter().flatten().any(|error| error.contains("NOSPACE"));
            status.db_quota.is_none() && (is_full || status.db_size >= DEFAULT / 2)
        };
        if self.responses.endpoints[endpoint].status_ok().is_some_and(decides) {
            self.ask(endpoint, EndpointQuestion::Quota, self.short_timeout());
        }
    }

    fn after_good_status(&mut self, endpoint: usize) {
        let Some(status) = self.responses.endpoints[endpoint].status_ok() else {
            return;
        };
        let has_old_api = status.version.is_some_and(|version| version < Version::new(3, 6, 0));
        let has_leader = status.leader.is_some();
        let unhealthy = !has_leader || status.errors.as_ref().is_some_and(|errors| !errors.is_empty());
        let places = &self.responses.endpoints;
        let mut outstanding = self.outstanding.iter();
        let is_first = outstanding.all(|(_, question)| *question != EndpointQuestion::Quota)
            && places.iter().all(|place| place.quota.is_none());
        // etcd 3.3 reports no alarms, so only its metrics show a full database.
        let asks_quota = status.db_quota.is_none()
            && places[endpoint].all_metrics.is_none()
            && (unhealthy
                || status.errors.is_none()
                || status.db_size > ASK_EACH_QUOTA_ABOVE
                || is_first && status.db_size > ASK_QUOTA_ABOVE);
        let is_small = status.db_size_in_use.unwrap_or(status.db_size) <= COUNTED_EVERYWHERE;
        let answering = places.iter().filter(|place| place.status_ok().is_some());
        let counts_keys = is_small || answering.count() == 1;
        let counts_leases = has_leader && self.lease_queried_clusters.insert(status.cluster_id);
        if counts_keys || counts_leases {
            self.ask(endpoint, EndpointQuestion::Keys, self.short_timeout());
        }
        if counts_leases {
            self.ask(endpoint, EndpointQuestion::Leases, self.short_timeout());
        }
        if has_old_api && self.asks_old_keys {
            self.ask_old_keys(endpoint);
        }
        self.repeat_late_questions(endpoint);
        if asks_quota {
            self.ask(endpoint, EndpointQuestion::Quota, self.short_timeout());
        }
        if !has_leader {
            self.await_leader(endpoint);
        }
        self.tell_twins_apart(endpoint);
        if unhealthy {
            self.ask_service(endpoint);
        }
    }

    /// Retries the status query if enough voters may be running to elect a leader. They may have just started.
    fn await_leader(&mut self, endpoint: usize) {
        let dead = |place: &EndpointResponses| {
            let failed = place.status_error().map(|error| error.fault);
            failed.is_some_and(|fault| !matches!(fault, Fault::NoResponse | Fault::Timeout | Fault::Auth))
        };
        let configured = self.responses.endpoints.iter().filter(|place| place.configured).count();
        let voters = self.known.iter().filter(|member| !member.learner).count().max(configured);
        let places = self.responses.endpoints.iter();
        let places = places.filter(|place| place.configured || place.expected.is_some());
        let may_vote = places.filter(|place| !dead(place)).count();
        if may_vote >= needed(voters.max(1)) {
            self.ask_later(endpoint, EndpointQuestion::Status);
        }
    }

    /// Default installations all have the same IDs. The start times show whether two endpoints lead to the same process.
    fn tell_twins_apart(&mut self, endpoint: usize) {
        let places = &self.responses.endpoints;
        let same = |other: &usize| *other != endpoint && have_same_ids(&places[*other], &places[endpoint]);
        let twins: Vec<usize> = (0..places.len()).filter(same).collect();
        if twins.is_empty() {
            return;
        }
        for place in twins.into_iter().chain([endpoint]) {
            if self.responses.endpoints[place].started.is_none()
                && self.asked_twice.insert((place, EndpointQuestion::Quota))
            {
                self.ask(place, EndpointQuestion::Quota, self.short_timeout());
            }
        }
    }

    /// After a successful status query, retries the other queries that timed out.
    fn repeat_late_questions(&mut self, endpoint: usize) {
        let place = &self.responses.endpoints[endpoint];
        let read = place.read.as_ref().and_then(|read| read.as_ref().err());
        let members = place.members.as_ref().and_then(|members| members.as_ref().err());
        let late = [(EndpointQuestion::Read, read), (EndpointQuestion::Members, members)];
        let late = late.map(|(question, error)| error.is_some_and(is_timeout).then_some(question));
        for question in late.into_iter().flatten() {
            if self.asked_twice.insert((endpoint, question)) {
                self.ask(endpoint, question, self.timeout);
            }
        }
    }

    /// Retries a brief survey once if every endpoint timed out. This machine or its network may be slow, and the
    /// members would wrongly count as lost. Returns whether queries are pending.
    pub(super) fn repeat_if_all_are_silent(&mut self) -> bool {
        let silent = |place: &EndpointResponses| place.status_error().is_some_and(is_timeout);
        if self.depth == Depth::Thorough || !self.responses.endpoints.iter().all(silent) {
            return false;
        }
        if self.outstanding.is_empty() {
            self.asked = self.transport.now();
            for endpoint in 0..self.responses.endpoints.len() {
                if self.asked_twice.insert((endpoint, EndpointQuestion::Status)) {
                    let place = &mut self.responses.endpoints[endpoint];
                    (place.status, place.members, place.read) = (None, None, None);
                    for question in [EndpointQuestion::Status, EndpointQuestion::Members, EndpointQuestion::Read] {
                        self.ask(endpoint, question, self.timeout);
                    }
                }
            }
        }
        !self.outstanding.is_empty()
    }

    /// Queries the v2 keys. The first endpoint is queried before its version is known, to save a round trip.
    pub(super) fn ask_old_keys(&mut self, endpoint: usize) {
        self.asks_old_keys = false;
        self.ask(endpoint, EndpointQuestion::OldKeys, self.short_timeout());
    }

    /// Tries another endpoint if the query failed.
    pub(super) fn after_old_keys(&mut self, endpoint: usize) {
        if !matches!(self.responses.endpoints[endpoint].old_keys, Some(Err(_))) {
            return;
        }
        self.asks_old_keys = true;
        let well = |place: &EndpointResponses| place.status_ok().is_some() && place.old_keys.is_none();
        if let Some(other) = self.responses.endpoints.iter().position(well) {
            self.after_good_status(other);
        }
    }

    /// Inspects the hosts of failed endpoints that may have no member. If all members are healthy, these hosts are
    /// spares and are skipped. Returns whether queries are pending.
    pub(super) fn explain_strays(&mut self) -> bool {
        let strays = std::mem::take(&mut self.strays);
        let well = |member: &Member| {
            let mut responses = self.responses.endpoints.iter().filter_map(EndpointResponses::status_ok);
            responses.any(|status| status.member_id == member.id.0)
        };
        if self.is_quorum_verified() && self.known.iter().all(well) {
            return false;
        }
        for endpoint in strays {
            self.ask_service_now(endpoint);
        }
        !self.outstanding.is_empty() && !self.settled()
    }

    /// Inspects the service on the endpoint's host once. This is postponed for a possible spare.
    pub(super) fn ask_service(&mut self, endpoint: usize) {
        let place = &self.responses.endpoints[endpoint];
        if !place.configured && place.expected.is_none() {
            self.strays.push(endpoint);
        } else {
            self.ask_service_now(endpoint);
        }
    }

    fn ask_service_now(&mut self, endpoint: usize) {
        let Some(host) = self.host(endpoint) else { return };
        if self.transport.reaches_hosts() && self.services_asked.insert(host.name.clone()) {
            self.ask(endpoint, EndpointQuestion::Service, self.timeout);
        }
    }

    pub(super) fn after_members(&mut self, endpoint: usize) {
        let place = &self.responses.endpoints[endpoint];
        if let Some(Ok((_, members))) = &place.members
            && !place.is_proxy()
        {
            let new = members.iter().filter(|member| !self.known.contains(member));
            self.learn(new.cloned().collect());
        }
    }

    /// Adds and queries the endpoints of newly discovered members.
    pub(super) fn learn(&mut self, members: Vec<Member>) {
        let all: Vec<Member> = self.known.iter().chain(&members).cloned().collect();
        let policy = UrlPolicy::of(self.cluster);
        for member in members {
            if self.known.contains(&member) {
                continue;
            }
            let host = self.cluster.host_of_member(&member).and_then(|host| host.client_url.as_deref());
            let own = if host.is_none() { own_urls(&member, &all) } else { Vec::new() };
            let urls = member.client_urls.iter().chain(&own).map(String::as_str);
            for url in policy.to_contact(urls.chain(host)) {
                self.add_endpoint(url, false, Some(member.id));
            }
            self.known.push(member);
        }
    }

    /// Repeats a read that timed out although a leader is known, up to the time limit, and asks for the leader again.
    pub(super) fn after_read(&mut self, endpoint: usize) {
        let place = &self.responses.endpoints[endpoint];
        // The read had to wait for a leader, so by now the status names it.
        if matches!(place.read, Some(Ok(_))) && place.status_ok().is_some_and(|status| status.leader.is_none()) {
            self.ask(endpoint, EndpointQuestion::Status, self.short_timeout());
            return;
        }
        let error = place.read.as_ref().and_then(|read| read.as_ref().err());
        if self.depth == Depth::Thorough
            && error.is_some_and(|error| error.fault == Fault::Auth)
            && !self.is_quorum_verified()
        {
            self.ask(endpoint, EndpointQuestion::Live, self.timeout);
            return;
        }
        let timed_out = error.is_some_and(is_timeout);
        let knows_leader = place.status_ok().is_some_and(|status| status.leader.is_some());
        if self.depth == Depth::Brief || !timed_out || !knows_leader || self.is_quorum_verified() {
            return;
        }
        if self.asked_twice.insert((endpoint, EndpointQuestion::Read)) {
            self.ask(endpoint, EndpointQuestion::Read, self.timeout);
            self.ask(endpoint, EndpointQuestion::Status, self.short_timeout());
        }
    }
}

pub(super) fn is_timeout(error: &CallError) -> bool {
    matches!(error.fault, Fault::NoResponse | Fault::Timeout)
}

/// The value of a metric without labels.
pub(super) fn metric(metrics: &str, name: &str) -> Option<f64> {
    let mut lines = metrics.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    value.trim().parse().ok()
}

/// Whether the member has refused a write with the status that etcd uses for a full database.
pub(super) fn refused_writes(metrics: &str) -> bool {
    let exhausted = "grpc_server_handled_total{grpc_code=\"ResourceExhausted\",grpc_method=\"";
    let mut counters = metrics.lines().filter_map(|line| line.strip_prefix(exhausted)?.split_once('"'));
    counters.any(|(method, rest)| matches!(method, "Put" | "Txn" | "LeaseGrant") && !rest.ends_with(" 0"))
}

/// Returns the quota in bytes, or `u64::MAX` if a negative value disables it.
pub(super) fn quota(metrics: &str) -> Option<u64> {
    let bytes = metric(metrics, "etcd_server_quota_backend_bytes")?;
    if bytes < 0.0 {
        return Some(u64::MAX);
    }
    format!("{bytes:.0}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::quota;

    #[test]
    fn the_quota_is_read_from_the_metrics() {
        let reported = |value: &str| {
            quota(&format!(
                "# TYPE etcd_server_quota_backend_bytes gauge\netcd_server_quota_backend_bytes {value}\nx 1\n"
            ))
        };
        assert_eq!(reported("2.147483648e+09"), Some(2 << 30));
        assert_eq!(reported("5e+08"), Some(500_000_000));
        assert_eq!(reported("-1"), Some(u64::MAX), "there is none");
        assert_eq!(quota("etcd_server_is_leader 1\n"), None);
    }
}
