//! Identifies the members of a survey by the IDs that the hosts report.

use std::collections::BTreeMap;

use super::belongs_to_cluster;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::{IdSource, MemberHosts, Sighting, find_host_by_client_url};
use crate::host::service::ServiceState;
use crate::host::sightings::list_disk_sightings;
use crate::observe::responses::EndpointResponses;
use crate::op::CallError;

pub(super) fn locate_members<'c>(
    cluster: &'c ClusterConfig,
    cluster_id: Option<Id>,
    members: &[Member],
    endpoints: &[EndpointResponses],
    services: &BTreeMap<String, Result<ServiceState, CallError>>,
) -> MemberHosts<'c> {
    let members = Vec::from_iter(members);
    let inspected = services.iter().filter_map(|(host, service)| Some((host, service.as_ref().ok()?)));
    let mut sightings = list_disk_sightings(cluster, &members, inspected);

    // With fewer hosts than members, an endpoint may be a load balancer that leads to several of them.
    if cluster.hosts.len() >= members.len() {
        sightings.extend(endpoints.iter().filter_map(|endpoint| {
            let status = endpoint.status_ok().filter(|status| belongs_to_cluster(status, cluster_id))?;
            let host = find_host_by_client_url(cluster, &endpoint.url)?;
            let id = Id(status.member_id);
            let is_relayed = members.iter().any(|member| member.id == id && is_behind_balancer(cluster, member, host));
            (!is_relayed).then_some(Sighting { host: &host.name, member: id, source: IdSource::Process })
        }));
    }
    MemberHosts::new(cluster, &members, &sightings)
}

/// Whether the inventory places the member on a host that has no endpoint of its own. An endpoint without a peer URL
/// then only leads to that host.
fn is_behind_balancer(cluster: &ClusterConfig, member: &Member, endpoint: &Host) -> bool {
    let own = member.peer_urls.iter().find_map(|url| cluster.host_of_url(url));
    endpoint.peer_url.is_none() && own.is_some_and(|own| own.client_url.is_none())
}

/// The member with the name and client URL of its own host, in place of those of `impersonator`.
pub(super) fn undo_impersonation(
    hosts: &MemberHosts<'_>,
    member: &Member,
    impersonator: &Host,
    all: &[Member],
) -> Member {
    let mut corrected = member.clone();
    let Some(own) = hosts.host_of(member) else { return corrected };

    corrected.client_urls = Vec::from_iter(own.client_url.clone());
    let is_shared = all.iter().any(|other| other.id != member.id && other.name == member.name);
    if is_shared || member.name == impersonator.name {
        corrected.name.clone_from(&own.name);
    }
    corrected
}
