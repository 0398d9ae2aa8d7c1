//! Turns the endpoints' responses into one row per member.

mod endpoint_row;
mod evidence;
mod identity;

use std::collections::{BTreeMap, BTreeSet};

use super::alarms::Alarm;
use super::member_lists::{compare_lists, most_reported_list};
use super::responses::EndpointResponses;
use super::separate_clusters::SeparateCluster;
use crate::base::sort::StableSort;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::MemberHosts;
use crate::cluster::observed::{Cause, MemberHealth, MemberListView, MemberState, Role};
use crate::cluster::url_policy::UrlPolicy;
use crate::op::Fault;
use crate::op::etcd::EndpointStatus;

use self::endpoint_row::{distinct_alarm_kinds, etcd_cause, row_from_endpoint};
pub use self::evidence::build_evidence;

/// Whether the client port accepts connections but never responds, although the peer or metrics port does. A TLS error
/// from the peer port counts as a response.
pub fn is_stalled(endpoint: &EndpointResponses) -> bool {
    let silent = matches!(endpoint.status_error(), Some(error) if error.fault == Fault::NoResponse);
    let metrics_live = matches!(&endpoint.metrics, Some(Ok(response)) if response.status == 200);
    silent && (peer_port_responds(endpoint) || metrics_live)
}

fn peer_port_responds(endpoint: &EndpointResponses) -> bool {
    match &endpoint.peer_version {
        Some(Ok(response)) => response.status == 200,
        Some(Err(error)) => error.fault == Fault::Tls,
        None => false,
    }
}

/// Whether `/health` reports that linearizable reads fail.
pub fn is_not_ready(endpoint: &EndpointResponses) -> bool {
    let no_read = |body: &str| body.contains("RAFT NO LEADER") || body.contains("RANGE ERROR");
    matches!(&endpoint.ready, Some(Ok(response)) if response.status == 503 && no_read(&response.body))
}

/// Builds the member rows from the responses of all endpoints.
struct RowBuilder<'a> {
    cluster: &'a ClusterConfig,
    hosts: &'a MemberHosts<'a>,
    cluster_id: Option<Id>,
    member_list_known: bool,
    endpoints: &'a [EndpointResponses],
    /// The endpoints that serve a separate cluster, by index.
    separate: &'a BTreeMap<usize, SeparateCluster>,
}

impl RowBuilder<'_> {
    /// A row for each member, then one for each endpoint that belongs to none.
    fn rows(&self, members: &[Member]) -> Vec<MemberState> {
        let common = most_reported_list(self.endpoints, self.cluster_id).unwrap_or(members);
        let mut rows = Vec::new();
        let mut used = vec![false; self.endpoints.len()];
        for member in members {
            let impersonator = self.hosts.find_impersonator(member);
            let corrected = impersonator.map(|host| identity::undo_impersonation(self.hosts, member, host, members));
            let mut row = self.member_row(corrected.as_ref().unwrap_or(member), impersonator, common, &mut used);
            row.listed_as = impersonator.map(|host| host.name.clone());
            if let Some((index, found)) = self.separate.iter().find(|(_, found)| found.member == Some(member.id)) {
                used[*index] = true;
                mark_as_separate(&mut row, found);
            }
            rows.push(row);
        }
        if rows.iter().any(|row| row.listed_as.is_some()) {
            rows.stable_sort_by_key(|row| {
                row.member.as_ref().map(|member| (!member.has_started(), member.name.clone()))
            });
        }

        for (index, endpoint) in self.endpoints.iter().enumerate().filter(|(index, _)| !used[*index]) {
            if let Some(twin) = self.separate.get(&index).filter(|found| found.has_same_ids) {
                rows.push(duplicate_id_row(endpoint, twin));
            } else if let Some(row) = self.non_member_row(endpoint) {
                rows.push(row);
            }
        }

        let leader = most_reported_leader(&rows);
        for row in &mut rows {
            set_role(row, leader);
        }
        rows
    }

    /// Builds a member's row. Endpoints are matched by the member ID that they report, or else by URL.
    fn member_row(
        &self,
        member: &Member,
        impersonator: Option<&Host>,
        common: &[Member],
        used: &mut [bool],
    ) -> MemberState {
        let host = self.hosts.host_of(member);
        let mut best: Option<&EndpointResponses> = None;
        let mut impostor = None;
        let others = self.endpoints.iter().enumerate();
        for (index, endpoint) in others.filter(|(index, _)| !self.separate.contains_key(index)) {
            let status = endpoint.status_ok();
            let by_url = endpoint.expected_member == Some(member.id) || has_url(member, host, &endpoint.url);
            let by_id = status.is_some_and(|status| self.is_from(status, member));

            // The response of a copy says nothing about the member's own host.
            if impersonator.is_some_and(|other| other.client_url.as_ref() == Some(&endpoint.url)) {
                continue;
            }
            if !(by_id || by_url && status.is_none()) {
                if by_url && !endpoint.configured {
                    impostor = Some(endpoint);
                    used[index] = true;
                }
                continue;
            }

            // A second configured endpoint of the same member, such as a load balancer or an alias, gets its own row.
            let second = by_id && best.is_some_and(|best| best.status_ok().is_some());
            if second && endpoint.configured && !by_url {
                continue;
            }

            used[index] = true;
            if best.is_none_or(|best| {
                rank_endpoint(endpoint, by_url) > rank_endpoint(best, has_url(member, host, &best.url))
            }) {
                best = Some(endpoint);
            }
        }

        let url = best
            .map(|endpoint| endpoint.url.clone())
            .or_else(|| Some((*UrlPolicy::of(self.cluster).urls_to_contact(&member.client_urls).first()?).to_owned()))
            .or_else(|| host.and_then(|host| host.client_url.clone()))
            .unwrap_or_default();
        let mut row = best.map_or_else(|| MemberState::unreachable(&url), row_from_endpoint);
        if row.cause.is_none() && best.is_none() {
            row.cause = Some(cause_of_missing_response(member, impostor));
        }

        let list = self.endpoints.iter().find_map(|endpoint| {
            let status = endpoint.status_ok()?;
            endpoint.member_list().filter(|_| self.is_from(status, member))
        });
        if let Some(list) = list {
            row.own_list = compare_lists(list, common);
        }
        if row.alarms.is_none() {
            row.alarms = self.alarms_reported_by_peers(member);
        }
        if !member.has_started() {
            row.standing = MemberHealth::Unhealthy;
            row.cause = Some(etcd_cause("the member was added, but has never started"));
        }
        row.member = Some(member.clone());
        row.host = host.map(|host| host.name.clone());
        row
    }

    /// Whether this member of the cluster reported the status.
    fn is_from(&self, status: &EndpointStatus, member: &Member) -> bool {
        status.member_id == member.id.0 && belongs_to_cluster(status, self.cluster_id)
    }

    /// The member's alarms according to its peers. Alarms stay active while a member is down.
    fn alarms_reported_by_peers(&self, member: &Member) -> Option<Vec<String>> {
        let raised = distinct_alarm_kinds(self.alarms().iter().filter(|alarm| alarm.raised_by == Some(member.id)));
        (!raised.is_empty()).then_some(raised)
    }

    /// All alarms that members of this cluster report.
    fn alarms(&self) -> Vec<Alarm> {
        let responding = self.endpoints.iter().filter_map(EndpointResponses::status_ok);
        let ours = responding.filter(|status| belongs_to_cluster(status, self.cluster_id));
        let errors = ours.filter_map(|status| status.errors.as_ref()).flatten();
        let all: BTreeSet<Alarm> = errors.filter_map(|error| Alarm::parse(error)).collect();
        all.into_iter().collect()
    }

    /// A row for an endpoint that is not a member, or has no known member.
    fn non_member_row(&self, endpoint: &EndpointResponses) -> Option<MemberState> {
        // Endpoints from the inventory or a member list that belong to no member only matter if nothing else is known.
        if !endpoint.configured && (self.member_list_known || endpoint.expected_member.is_some()) {
            return None;
        }
        let mut row = row_from_endpoint(endpoint);
        row.host = self.cluster.host_of_url(&endpoint.url).map(|host| host.name.clone());
        if let Some(status) = endpoint.status_ok().filter(|_| self.member_list_known) {
            let id = Id(status.member_id);
            row.cause = Some(etcd_cause(&if belongs_to_cluster(status, self.cluster_id) {
                format!("member {id} responds there. It may be a load balancer, a second address or a removed member")
            } else {
                format!("another cluster ({:x}) responds there", status.cluster_id)
            }));
            if !belongs_to_cluster(status, self.cluster_id) {
                row.standing = MemberHealth::Unhealthy;
            }
        }
        Some(row)
    }
}

fn belongs_to_cluster(status: &EndpointStatus, cluster_id: Option<Id>) -> bool {
    cluster_id.is_none_or(|id| id.0 == status.cluster_id)
}

/// The leader that most members report. The highest term breaks ties.
pub(super) fn most_reported_leader(rows: &[MemberState]) -> Option<Id> {
    let mut named: BTreeMap<Id, (usize, u64)> = BTreeMap::new();
    for row in rows.iter().filter(|row| row.member.is_some()) {
        if let Some(leader) = row.leader {
            let entry = named.entry(leader).or_default();
            entry.0 += 1;
            entry.1 = entry.1.max(row.raft_term.unwrap_or(0));
        }
    }
    named.into_iter().max_by_key(|(_, weight)| *weight).map(|(id, _)| id)
}

fn set_role(row: &mut MemberState, leader: Option<Id>) {
    let Some(member) = &row.member else { return };
    row.role = if !member.has_started() {
        Some(Role::Unstarted)
    } else if member.learner {
        Some(Role::Learner)
    } else if leader == Some(member.id) {
        Some(Role::Leader)
    } else if row.standing == MemberHealth::Unreachable {
        None
    } else {
        Some(Role::Follower)
    };
}

/// Marks a member whose endpoint serves another cluster.
fn mark_as_separate(row: &mut MemberState, found: &SeparateCluster) {
    row.standing = MemberHealth::Unhealthy;
    row.endpoint.clone_from(&found.endpoint);
    row.cause = Some(etcd_cause("etcd serves a separate cluster"));
    row.own_list = MemberListView::Other("a cluster of its own".to_owned());
}

/// The row of a separate etcd process that has the same IDs as a member.
fn duplicate_id_row(endpoint: &EndpointResponses, found: &SeparateCluster) -> MemberState {
    MemberState {
        host: found.host.clone(),
        standing: MemberHealth::Unhealthy,
        cause: Some(etcd_cause("etcd serves a separate cluster with the same IDs")),
        ..row_from_endpoint(endpoint)
    }
}

fn has_url(member: &Member, host: Option<&Host>, url: &str) -> bool {
    let url = url.trim_end_matches('/');
    let host_url = host.and_then(|host| host.client_url.as_ref());
    member.client_urls.iter().chain(host_url).any(|known| known.trim_end_matches('/') == url)
}

/// Ranks the endpoints of one member; the highest is shown. First comes one with a status, then its own URL, then a configured one.
fn rank_endpoint(endpoint: &EndpointResponses, own_url: bool) -> (bool, bool, bool) {
    (endpoint.status_ok().is_some(), own_url, endpoint.configured)
}

fn cause_of_missing_response(member: &Member, impostor: Option<&EndpointResponses>) -> Cause {
    match impostor.and_then(|endpoint| Some((endpoint, endpoint.status_ok()?))) {
        Some((endpoint, status)) => {
            etcd_cause(&format!("the client URL {} leads to another member ({:x})", endpoint.url, status.member_id))
        }
        None if member.client_urls.is_empty() => etcd_cause("no client URL is published yet"),
        None => etcd_cause("not queried"),
    }
}

#[cfg(test)]
mod tests;
