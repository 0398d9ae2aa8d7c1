//! The member IDs that the inspections of hosts have found.

use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::member_hosts::{IdSource, MemberHosts, Sighting};
use crate::cluster::observed::Observed;
use crate::host::service::ServiceState;

/// Locates `members` by the IDs of the responding processes and of these hosts' disks.
pub fn locate_members<'c, 's>(
    cluster: &'c ClusterConfig,
    members: &[&Member],
    observed: &'s Observed,
    services: impl IntoIterator<Item = (&'s String, &'s ServiceState)>,
) -> MemberHosts<'c> {
    let responding = observed.members.iter().filter(|row| row.raft_term.is_some());
    let mut sightings: Vec<Sighting<'_>> = responding
        .filter_map(|row| Some(Sighting { host: row.host.as_deref()?, member: row.id()?, source: IdSource::Process }))
        .collect();
    sightings.extend(list_disk_sightings(cluster, members, services));
    MemberHosts::new(cluster, members, &sightings)
}

pub fn list_disk_sightings<'s>(
    cluster: &ClusterConfig,
    members: &[&Member],
    services: impl IntoIterator<Item = (&'s String, &'s ServiceState)>,
) -> Vec<Sighting<'s>> {
    let mut sightings = Vec::new();
    for (host, service) in services {
        let Some(member) = members.iter().find(|member| service.storage.ids.is_some_and(|ids| ids.member == member.id))
        else {
            continue;
        };

        // SSH leads to the machine of another host, which `misplaced` reports.
        let is_listed_elsewhere = cluster.host_of_member(member).is_some_and(|listed| listed.name != *host);
        if !(is_listed_elsewhere && is_configured_as(service, member)) {
            sightings.push(Sighting { host, member: member.id, source: IdSource::Disk });
        }
    }
    sightings
}

/// Whether etcd's settings have a peer URL of this member.
pub fn is_configured_as(service: &ServiceState, member: &Member) -> bool {
    let mut urls = service.setting("initial-advertise-peer-urls").unwrap_or_default().split(',');
    urls.any(|url| member.peer_urls.iter().any(|own| own.trim_end_matches('/') == url.trim().trim_end_matches('/')))
}
