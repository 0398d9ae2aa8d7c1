//! Identifies the members of a survey by the IDs that the hosts report.

use std::collections::BTreeMap;

use super::belongs_to_cluster;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::member::{Id, Member};
use crate::cluster::member_hosts::{IdSource, MemberHosts, Sighting, host_at_client_url};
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
            let host = host_at_client_url(cluster, &endpoint.url)?;
            Some(Sighting { host: &host.name, member: Id(status.member_id), source: IdSource::Process })
        }));
    }
    MemberHosts::new(cluster, &members, &sightings)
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
