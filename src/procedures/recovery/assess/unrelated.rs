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
        let is_other_id = data_dir.cluster.is_some_and(|id| !self.has_id(id));
        let has_only_other_members =
            !data_dir.members.is_empty() && !data_dir.members.iter().any(|member| self.has_place_of(member));
        has_keys && self.can_compare(host) && is_other_id && has_only_other_members
    }

    /// Whether enough is known about this cluster to tell the data on this host from it.
    fn can_compare(self, host: &Host) -> bool {
        if self.known.cluster_id.is_some() {
            return true;
        }
        host.peer_url.is_some() && self.cluster.hosts.iter().any(|host| self.has_host(host))
    }

    /// Whether a spare host is in use by another cluster.
    pub fn is_taken(self, host: &Host, data_dir: &DataDirState) -> bool {
        self.excludes(host, data_dir) && !self.has_host(host)
    }

    /// Whether this member has an address of this cluster, or the name of one of its hosts.
    fn has_place_of(self, member: &Member) -> bool {
        if member.peer_urls.iter().chain(&member.client_urls).any(|url| self.has_url(url)) {
            return true;
        }

        // Many clusters use the same member names, so a name counts only for lack of better evidence.
        let is_unconfigured = member.peer_urls.iter().filter_map(|url| parse_url(url)).all(|url| url.is_loopback());
        let lacks_evidence = is_unconfigured || self.known.cluster_id.is_none();
        lacks_evidence && self.cluster.host(&member.name).is_some_and(|host| self.has_host(host))
    }

    fn has_url(self, url: &str) -> bool {
        let mut known_urls = self.known.members.iter().flat_map(|member| &member.peer_urls);
        if known_urls.any(|known| known == url) {
            return true;
        }

        let host = self.cluster.host_of_url(url).or_else(|| self.cluster.host(&parse_url(url)?.host));
        host.is_some_and(|host| self.has_host(host))
    }
}
