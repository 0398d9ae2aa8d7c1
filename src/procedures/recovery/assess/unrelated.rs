//! Tells an unrelated cluster from an earlier or later form of this one. The cluster ID alone cannot, because every
//! restore changes it.

use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::{Id, Member};
use crate::cluster::observed::LastKnownState;
use crate::op::DataDirState;

/// The hosts, addresses and IDs that are known to belong to a cluster.
#[derive(Clone, Copy)]
pub struct Footprint<'a> {
    /// The inventory as it is written.
    pub cluster: &'a ClusterConfig,
    pub known: &'a LastKnownState,
}

impl Footprint<'_> {
    pub fn has_id(self, id: Id) -> bool {
        self.known.cluster_id == Some(id) || self.known.earlier.clusters.contains(&id)
    }

    /// Whether the host has or had a member, unlike a spare host.
    pub fn has_host(self, host: &Host) -> bool {
        let is_host = |found: Option<&Host>| found.is_some_and(|found| found.name == host.name);
        self.known.members.iter().any(|member| is_host(self.cluster.host_of_member(member)))
            || self.cluster.endpoints.iter().any(|url| is_host(self.cluster.host_of_url(url)))
            || self.known.placement.joined.contains(&host.name)
    }

    /// Whether the data that was found through this host has keys, and no tie to this cluster.
    pub fn excludes(self, host: &Host, data_dir: &DataDirState) -> bool {
        let has_keys = data_dir.revision > 1 || data_dir.v2_data;
        let is_comparable = self.known.cluster_id.is_some()
            || host.peer_url.is_some() && self.cluster.hosts.iter().any(|host| self.has_host(host));
        has_keys
            && is_comparable
            && data_dir.cluster.is_some_and(|id| !self.has_id(id))
            && !data_dir.members.is_empty()
            && !data_dir.members.iter().any(|member| self.has_place_of(member))
    }

    /// Whether a spare host is in use by another cluster.
    pub fn is_taken(self, host: &Host, data_dir: &DataDirState) -> bool {
        self.excludes(host, data_dir) && !self.has_host(host)
    }

    fn has_place_of(self, member: &Member) -> bool {
        let is_own = |host: Option<&Host>| host.is_some_and(|host| self.has_host(host));
        let mut urls = member.peer_urls.iter().chain(&member.client_urls);
        let has_address = urls.any(|url| {
            self.known.members.iter().any(|known| known.peer_urls.contains(url))
                || is_own(self.cluster.host_of_url(url).or_else(|| self.cluster.host(&parse_url(url)?.host)))
        });
        // Many clusters use the same member names, so a name counts only for lack of better evidence.
        let is_unconfigured = member.peer_urls.iter().filter_map(|url| parse_url(url)).all(|at| at.is_loopback());
        has_address || (is_unconfigured || self.known.cluster_id.is_none()) && is_own(self.cluster.host(&member.name))
    }
}
