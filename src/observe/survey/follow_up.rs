//! The follow-up queries that each response triggers.

use super::Survey;
use super::destination::guess_direct_urls;
use crate::cluster::member::Member;
use crate::cluster::model::quorum_size;
use crate::cluster::url_policy::UrlPolicy;
use crate::cluster::version::Version;
use crate::host::settings::quota::DEFAULT_QUOTA;
use crate::observe::Depth;
use crate::observe::responses::{EndpointQuery, EndpointResponses};
use crate::observe::separate_clusters::have_same_ids;
use crate::op::etcd::EndpointStatus;
use crate::op::{CallError, Fault};

/// Above this size in bytes, one member is asked for the quota, if its status does not report it.
const QUERY_ONE_QUOTA_ABOVE: u64 = 1 << 20;
/// Above this size, every member's quota is queried, because quotas can differ between hosts.
const QUERY_ALL_QUOTAS_ABOVE: u64 = 100 << 20;
/// Up to this size in use, keys are counted on every member. Above it, only on the first member that responds.
const MAX_SMALL_DB_BYTES: u64 = 64 << 20;

impl Survey<'_> {
    pub(super) fn after_status(&mut self, endpoint: usize) {
        if self.depth == Depth::Brief {
            self.query_quota_if_needed(endpoint);
            self.retry_late_read(endpoint);
            return;
        }

        let entry = &self.responses.endpoints[endpoint];
        let Some(error) = entry.status_error() else {
            self.after_good_status(endpoint);
            return;
        };
        match error.fault {
            Fault::NoResponse | Fault::Timeout => {
                if self.retried.insert((endpoint, EndpointQuery::Status)) {
                    self.send(endpoint, EndpointQuery::Status, self.timeout);
                }
                let peer_timeout = if self.drops_connections(endpoint) { self.short_timeout() } else { self.timeout };
                self.send(endpoint, EndpointQuery::PeerVersion, peer_timeout);
                self.send(endpoint, EndpointQuery::PeerMembers, peer_timeout);
                // Authenticated requests may hang without quorum, but this one does not.
                self.send(endpoint, EndpointQuery::Live, self.short_timeout());
            }
            Fault::Auth => {
                self.send(endpoint, EndpointQuery::Version, self.timeout);
                self.send(endpoint, EndpointQuery::Live, self.timeout);
                self.send(endpoint, EndpointQuery::PeerMembers, self.timeout);
                return;
            }
            _ => {}
        }
        self.inspect_service(endpoint);
    }

    /// A brief survey queries the quota only if a plan may depend on it, that is, if the database is full or may reach
    /// the default quota.
    fn query_quota_if_needed(&mut self, endpoint: usize) {
        let decides = |status: &EndpointStatus| {
            let is_full = status.errors.iter().flatten().any(|error| error.contains("NOSPACE"));
            status.db_quota.is_none() && (is_full || status.db_size >= DEFAULT_QUOTA / 2)
        };
        if self.responses.endpoints[endpoint].status_ok().is_some_and(decides) {
            self.send(endpoint, EndpointQuery::Quota, self.short_timeout());
        }
    }

    fn after_good_status(&mut self, endpoint: usize) {
        let Some(status) = self.responses.endpoints[endpoint].status_ok() else {
            return;
        };
        let has_v2_api = status.version.is_some_and(Version::has_v2_api);
        let has_leader = status.leader.is_some();
        let unhealthy = !has_leader || status.errors.as_ref().is_some_and(|errors| !errors.is_empty());

        let entries = &self.responses.endpoints;
        let mut outstanding = self.outstanding.iter();
        let is_first = outstanding.all(|(_, query)| *query != EndpointQuery::Quota)
            && entries.iter().all(|entry| entry.quota.is_none());
        // etcd 3.3 reports no alarms, so only its metrics show a full database.
        let asks_quota = status.db_quota.is_none()
            && entries[endpoint].all_metrics.is_none()
            && (unhealthy
                || status.errors.is_none()
                || status.db_size > QUERY_ALL_QUOTAS_ABOVE
                || is_first && status.db_size > QUERY_ONE_QUOTA_ABOVE);

        let is_small = status.db_size_in_use.unwrap_or(status.db_size) <= MAX_SMALL_DB_BYTES;
        let responding = entries.iter().filter(|entry| entry.status_ok().is_some());
        let counts_keys = is_small || responding.count() == 1;
        let counts_leases = has_leader && self.lease_queried_clusters.insert(status.cluster_id);

        if counts_keys || counts_leases {
            self.send(endpoint, EndpointQuery::Keys, self.short_timeout());
        }
        if counts_leases {
            self.send(endpoint, EndpointQuery::Leases, self.short_timeout());
        }
        if has_v2_api && self.needs_v2_query {
            self.query_v2_keys(endpoint);
        }
        self.retry_timed_out_queries(endpoint);
        if asks_quota {
            self.send(endpoint, EndpointQuery::Quota, self.short_timeout());
        }
        if !has_leader {
            self.await_leader(endpoint);
        }
        self.query_duplicate_start_times(endpoint);
        if unhealthy {
            self.inspect_service(endpoint);
        }
    }

    /// Metrics that were requested before the status arrived may come from another member behind a load balancer.
    pub(super) fn replace_foreign_metrics(&mut self, endpoint: usize) {
        let entry = &mut self.responses.endpoints[endpoint];
        let Some(member) = entry.status_ok().map(|status| status.member_id) else { return };
        if entry.metrics_source.take_if(|source| source.0 != member).is_some() {
            (entry.quota, entry.refused_writes, entry.started, entry.all_metrics) = (None, false, None, None);
            self.send(endpoint, EndpointQuery::Quota, self.short_timeout());
        }
    }

    /// Retries the status query if enough voters may be running to elect a leader. They may have just started.
    fn await_leader(&mut self, endpoint: usize) {
        let dead = |entry: &EndpointResponses| {
            let failed = entry.status_error().map(|error| error.fault);
            failed.is_some_and(|fault| !matches!(fault, Fault::NoResponse | Fault::Timeout | Fault::Auth))
        };
        let configured = self.responses.endpoints.iter().filter(|entry| entry.configured).count();
        let voters = self.known_members.iter().filter(|member| !member.learner).count().max(configured);
        let entries = self.responses.endpoints.iter();
        let entries = entries.filter(|entry| entry.configured || entry.expected_member.is_some());
        let may_vote = entries.filter(|entry| !dead(entry)).count();
        if may_vote >= quorum_size(voters.max(1)) {
            self.retry_later(endpoint, EndpointQuery::Status);
        }
    }

    /// Default installations all have the same IDs. The start times show whether two endpoints lead to the same process.
    fn query_duplicate_start_times(&mut self, endpoint: usize) {
        let entries = &self.responses.endpoints;
        let same = |other: &usize| *other != endpoint && have_same_ids(&entries[*other], &entries[endpoint]);
        let twins: Vec<usize> = (0..entries.len()).filter(same).collect();
        if twins.is_empty() {
            return;
        }
        for index in twins.into_iter().chain([endpoint]) {
            if self.responses.endpoints[index].started.is_none() && self.retried.insert((index, EndpointQuery::Quota)) {
                self.send(index, EndpointQuery::Quota, self.short_timeout());
            }
        }
    }

    /// After a successful status query, retries the other queries that timed out.
    fn retry_timed_out_queries(&mut self, endpoint: usize) {
        let entry = &self.responses.endpoints[endpoint];
        let read = entry.read.as_ref().and_then(|read| read.as_ref().err());
        let members = entry.members.as_ref().and_then(|members| members.as_ref().err());
        let late = [(EndpointQuery::Read, read), (EndpointQuery::Members, members)];
        let late = late.map(|(query, error)| error.is_some_and(is_timeout).then_some(query));
        for query in late.into_iter().flatten() {
            if self.retried.insert((endpoint, query)) {
                self.send(endpoint, query, self.timeout);
            }
        }
    }

    /// Retries a brief survey once if every endpoint timed out. This machine or its network may be slow, and the
    /// members would wrongly count as lost. Returns whether queries are pending.
    pub(super) fn retry_if_all_timed_out(&mut self) -> bool {
        let silent = |entry: &EndpointResponses| entry.status_error().is_some_and(is_timeout);
        if self.depth == Depth::Thorough || !self.responses.endpoints.iter().all(silent) {
            return false;
        }
        if self.outstanding.is_empty() {
            self.round_started = self.transport.timeout_clock();
            for endpoint in 0..self.responses.endpoints.len() {
                if self.retried.insert((endpoint, EndpointQuery::Status)) {
                    let entry = &mut self.responses.endpoints[endpoint];
                    (entry.status, entry.members, entry.read) = (None, None, None);
                    for query in [EndpointQuery::Status, EndpointQuery::Members, EndpointQuery::Read] {
                        self.send(endpoint, query, self.timeout);
                    }
                }
            }
        }
        !self.outstanding.is_empty()
    }

    /// Queries the v2 keys. The first endpoint is queried before its version is known, to save a round trip.
    pub(super) fn query_v2_keys(&mut self, endpoint: usize) {
        self.needs_v2_query = false;
        self.send(endpoint, EndpointQuery::V2Keys, self.short_timeout());
    }

    /// Tries another endpoint if the query failed.
    pub(super) fn after_v2_keys(&mut self, endpoint: usize) {
        if !matches!(self.responses.endpoints[endpoint].v2_keys, Some(Err(_))) {
            return;
        }
        self.needs_v2_query = true;
        let responds = |entry: &EndpointResponses| entry.status_ok().is_some() && entry.v2_keys.is_none();
        if let Some(other) = self.responses.endpoints.iter().position(responds) {
            self.after_good_status(other);
        }
    }

    /// Inspects the hosts of failed endpoints that may have no member. If all members are healthy, these hosts are
    /// spares and are skipped. Returns whether queries are pending.
    pub(super) fn inspect_possible_spares(&mut self) -> bool {
        let strays = std::mem::take(&mut self.possible_spares);
        let responds = |member: &Member| {
            let mut responses = self.responses.endpoints.iter().filter_map(EndpointResponses::status_ok);
            responses.any(|status| status.member_id == member.id.0)
        };
        if self.is_quorum_verified() && self.known_members.iter().all(responds) {
            return false;
        }
        for endpoint in strays {
            self.inspect_service_now(endpoint);
        }
        !self.outstanding.is_empty() && !self.is_complete()
    }

    /// Inspects the service on the endpoint's host once. This is postponed for a possible spare.
    pub(super) fn inspect_service(&mut self, endpoint: usize) {
        let entry = &self.responses.endpoints[endpoint];
        if !entry.configured && entry.expected_member.is_none() {
            self.possible_spares.push(endpoint);
        } else {
            self.inspect_service_now(endpoint);
        }
    }

    fn inspect_service_now(&mut self, endpoint: usize) {
        let Some(host) = self.host(endpoint) else { return };
        if self.transport.can_reach_hosts() && self.inspected_hosts.insert(host.name.clone()) {
            self.send(endpoint, EndpointQuery::Service, self.timeout);
        }
    }

    pub(super) fn after_members(&mut self, endpoint: usize) {
        let entry = &self.responses.endpoints[endpoint];
        if let Some(Ok((_, members))) = &entry.members
            && !entry.is_proxy()
        {
            let new = members.iter().filter(|member| !self.known_members.contains(member));
            self.add_members(new.cloned().collect());
        }
    }

    /// Adds and queries the endpoints of newly discovered members.
    pub(super) fn add_members(&mut self, members: Vec<Member>) {
        let all: Vec<Member> = self.known_members.iter().chain(&members).cloned().collect();
        let policy = UrlPolicy::of(self.cluster);
        for member in members {
            if self.known_members.contains(&member) {
                continue;
            }
            let host = self.cluster.host_of_member(&member).and_then(|host| host.client_url.as_deref());
            let own = if host.is_none() { guess_direct_urls(&member, &all) } else { Vec::new() };
            let urls = member.client_urls.iter().chain(&own).map(String::as_str);
            // All URLs of a pod lead through the same forward.
            let urls = urls.filter(|_| host.is_none() || self.cluster.statefulset.is_none());
            for url in policy.urls_to_contact(urls.chain(host)) {
                self.add_endpoint(url, false, Some(member.id));
            }
            self.known_members.push(member);
        }
    }

    pub(super) fn after_read(&mut self, endpoint: usize) {
        let entry = &self.responses.endpoints[endpoint];
        // The read had to wait for a leader, so by now the status names it.
        if matches!(entry.read, Some(Ok(_))) && entry.status_ok().is_some_and(|status| status.leader.is_none()) {
            self.send(endpoint, EndpointQuery::Status, self.short_timeout());
            return;
        }
        let error = entry.read.as_ref().and_then(|read| read.as_ref().err());
        if self.depth == Depth::Thorough
            && error.is_some_and(|error| error.fault == Fault::Auth)
            && !self.is_quorum_verified()
        {
            self.send(endpoint, EndpointQuery::Live, self.timeout);
            return;
        }
        self.retry_late_read(endpoint);
    }

    /// Repeats a read that timed out although a leader is known, up to the time limit, and asks for the leader again.
    fn retry_late_read(&mut self, endpoint: usize) {
        let entry = &self.responses.endpoints[endpoint];
        let timed_out = matches!(&entry.read, Some(Err(error)) if is_timeout(error));
        let knows_leader = entry.status_ok().is_some_and(|status| status.leader.is_some());
        if !timed_out || !knows_leader || !self.retried.insert((endpoint, EndpointQuery::Read)) {
            return;
        }

        self.send(endpoint, EndpointQuery::Read, self.timeout);
        self.send(endpoint, EndpointQuery::Status, self.short_timeout());

        // The survey may end without the retry. The first attempt then proves no more than a read that was skipped.
        if self.outstanding.contains(&(endpoint, EndpointQuery::Read)) {
            self.responses.endpoints[endpoint].read = None;
        }
    }
}

pub(super) fn is_timeout(error: &CallError) -> bool {
    matches!(error.fault, Fault::NoResponse | Fault::Timeout)
}

/// The value of a metric without labels.
pub(super) fn parse_metric(metrics: &str, name: &str) -> Option<f64> {
    let mut lines = metrics.lines();
    let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    value.trim().parse().ok()
}

/// Whether the member has refused a write with the status that etcd uses for a full database.
pub(super) fn has_refused_writes(metrics: &str) -> bool {
    let exhausted = "grpc_server_handled_total{grpc_code=\"ResourceExhausted\",grpc_method=\"";
    let mut counters = metrics.lines().filter_map(|line| line.strip_prefix(exhausted)?.split_once('"'));
    counters.any(|(method, rest)| matches!(method, "Put" | "Txn" | "LeaseGrant") && !rest.ends_with(" 0"))
}

/// Returns the quota in bytes, or `u64::MAX` if a negative value disables it.
pub(super) fn parse_quota(metrics: &str) -> Option<u64> {
    let bytes = parse_metric(metrics, "etcd_server_quota_backend_bytes")?;
    if bytes < 0.0 {
        return Some(u64::MAX);
    }
    format!("{bytes:.0}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::parse_quota;

    #[test]
    fn the_quota_is_read_from_the_metrics() {
        let reported = |value: &str| {
            parse_quota(&format!(
                "# TYPE etcd_server_quota_backend_bytes gauge\netcd_server_quota_backend_bytes {value}\nx 1\n"
            ))
        };
        assert_eq!(reported("2.147483648e+09"), Some(2 << 30));
        assert_eq!(reported("5e+08"), Some(500_000_000));
        assert_eq!(reported("-1"), Some(u64::MAX), "there is none");
        assert_eq!(parse_quota("etcd_server_is_leader 1\n"), None);
    }
}
