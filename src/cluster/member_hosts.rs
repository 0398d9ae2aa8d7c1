//! Matches members to hosts. A member is on the host whose process or disk has its ID. Names and URLs come second,
//! because faults change them: hosts get new addresses, and a copied data directory publishes another host's name.

use std::collections::BTreeMap;

use super::host::{ClusterConfig, Host, Shell};
use super::inventory::address::{Address, parse_url};
use super::member::{Id, Member};
use crate::base::sort::CollectMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdSource {
    /// etcd has reported the ID at the host's own client URL.
    Process,
    Disk,
}

/// A member ID that was found on a host.
#[derive(Clone, Copy, Debug)]
pub struct Sighting<'a> {
    pub host: &'a str,
    pub member: Id,
    pub source: IdSource,
}

/// The host of each member.
#[derive(Clone, Debug)]
pub struct MemberHosts<'a> {
    cluster: &'a ClusterConfig,
    by_id: BTreeMap<Id, &'a Host>,
}

impl<'a> MemberHosts<'a> {
    pub fn new(cluster: &'a ClusterConfig, members: &[&Member], sightings: &[Sighting<'_>]) -> Self {
        let listed = members.iter().map(|member| ListedMember {
            id: member.id,
            host: cluster.host_of_member(member).map(|host| host.name.as_str()),
        });
        let matching = Matching { listed: listed.collect(), sightings };

        let by_id = matching.listed.iter().filter_map(|member| {
            let host = matching.find_host(member)?;
            Some((member.id, cluster.host(host)?))
        });
        Self { cluster, by_id: by_id.collect_map() }
    }

    pub fn host_of(&self, member: &Member) -> Option<&'a Host> {
        self.by_id.get(&member.id).copied().or_else(|| self.cluster.host_of_member(member))
    }

    pub fn is_on(&self, member: &Member, host: &str) -> bool {
        self.host_of(member).is_some_and(|own| own.name == host)
    }

    /// The other host whose client URL this member is listed with. An etcd that starts from a copy of a member's data
    /// publishes its own name and client URL under that member's ID. They stay until the real member restarts.
    pub fn find_impersonator(&self, member: &Member) -> Option<&'a Host> {
        let own = self.host_of(member)?;
        let [url] = member.client_urls.as_slice() else { return None };

        let address = parse_url(url).filter(|address| !address.is_local())?;
        if member.peer_urls.iter().filter_map(|url| parse_url(url)).any(|peer| peer.host == address.host) {
            return None;
        }

        find_host_on_machine(self.cluster, &address).filter(|host| host.name != own.name)
    }
}

/// The only host that has this client URL. A URL that several hosts share belongs to a load balancer.
pub fn find_host_by_client_url<'a>(cluster: &'a ClusterConfig, url: &str) -> Option<&'a Host> {
    let is_url = |own: &String| own.trim_end_matches('/') == url.trim_end_matches('/');
    find_only_host(cluster, |host| host.client_url.as_ref().is_some_and(is_url))
}

impl ClusterConfig {
    /// The host that a member's URLs and name lead to. Use [`MemberHosts`] if processes or disks have been inspected.
    pub fn host_of_member(&self, member: &Member) -> Option<&Host> {
        find_host_by_peer_url(self, member)
            .or_else(|| list_urls(member).find_map(|url| self.host_of_url(url)))
            .or_else(|| self.host(&member.name))
            .or_else(|| find_host_by_machine(self, member))
    }
}

fn list_urls(member: &Member) -> impl Iterator<Item = &String> {
    member.client_urls.iter().chain(&member.peer_urls)
}

/// Only an operator changes the peer URL, whereas any process with the member's ID can publish a client URL. The client
/// URL is more exact if both are on one machine, which may have several members.
fn find_host_by_peer_url<'a>(cluster: &'a ClusterConfig, member: &Member) -> Option<&'a Host> {
    let clients: Vec<Address> = member.client_urls.iter().filter_map(|url| parse_url(url)).collect();
    member.peer_urls.iter().find_map(|url| {
        let peer = parse_url(url)?;
        if peer.is_local() || clients.iter().any(|client| client.host == peer.host) {
            return None;
        }
        cluster.host_of_url(url).or_else(|| find_host_on_machine(cluster, &peer).filter(|_| member.has_started()))
    })
}

/// The only host on a machine that the member's URLs name. An unstarted member has only a peer URL, whose address is
/// also compared with the hosts' client URLs.
fn find_host_by_machine<'a>(cluster: &'a ClusterConfig, member: &Member) -> Option<&'a Host> {
    let addresses: Vec<Address> = list_urls(member).filter_map(|url| parse_url(url)).collect();
    find_only_host(cluster, |host| {
        addresses.iter().any(|address| {
            is_on_machine(host, &address.host) || !member.has_started() && has_client_url_at(host, address)
        })
    })
}

/// The only host on the machine with this address.
fn find_host_on_machine<'a>(cluster: &'a ClusterConfig, address: &Address) -> Option<&'a Host> {
    find_only_host(cluster, |host| is_on_machine(host, &address.host) || has_client_url_at(host, address))
}

fn find_only_host(cluster: &ClusterConfig, is_wanted: impl Fn(&Host) -> bool) -> Option<&Host> {
    let mut hosts = cluster.hosts.iter().filter(|host| is_wanted(host));
    let first = hosts.next()?;
    if hosts.next().is_some() { None } else { Some(first) }
}

fn is_on_machine(host: &Host, machine: &str) -> bool {
    host.name == machine
        || host.is_pod_at(machine)
        || matches!(&host.shell, Shell::Ssh { destination, .. } if destination == machine)
}

fn has_client_url_at(host: &Host, address: &Address) -> bool {
    host.client_url.as_deref().and_then(parse_url).is_some_and(|own| own.host == address.host)
}

struct ListedMember<'a> {
    id: Id,
    /// The host that its URLs and name lead to.
    host: Option<&'a str>,
}

struct Matching<'a> {
    listed: Vec<ListedMember<'a>>,
    sightings: &'a [Sighting<'a>],
}

impl<'a> Matching<'a> {
    fn find_host(&self, member: &ListedMember<'_>) -> Option<&'a str> {
        if let Some(host) = self.find_only_sighting(member.id, IdSource::Process) {
            return Some(host);
        }

        // A disk may have an old copy, so it does not overrule a listed host that is unreachable or empty.
        if member.host.is_some_and(|host| !self.has_other_member(host, member.id)) {
            return None;
        }
        self.find_only_sighting(member.id, IdSource::Disk)
    }

    fn has_other_member(&self, host: &str, member: Id) -> bool {
        let is_listed = |id: Id| self.listed.iter().any(|listed| listed.id == id);
        let mut on_host = self.sightings.iter().filter(|sighting| sighting.host == host);
        on_host.any(|sighting| sighting.member != member && is_listed(sighting.member))
    }

    fn find_only_sighting(&self, member: Id, source: IdSource) -> Option<&'a str> {
        let found = self.sightings.iter().filter(|sighting| sighting.member == member && sighting.source == source);
        let mut hosts = found.map(|sighting| sighting.host).filter(|host| !self.is_copy(member, host));
        let first = hosts.next()?;
        hosts.all(|host| host == first).then_some(first)
    }

    /// Whether the host belongs to another member that was not found elsewhere, so that this ID has replaced its own.
    fn is_copy(&self, member: Id, host: &str) -> bool {
        let has_moved = |id: Id| self.sightings.iter().any(|sighting| sighting.member == id && sighting.host != host);
        self.listed.iter().any(|other| other.id != member && other.host == Some(host) && !has_moved(other.id))
    }
}

#[cfg(test)]
mod tests {
    use super::IdSource::{Disk, Process};
    use super::*;

    fn cluster() -> ClusterConfig {
        let host = |(name, number): (&str, u8)| Host {
            client_url: Some(format!("http://10.0.0.{number}:2379")),
            ..Host::named(name)
        };
        let hosts = [("a", 1), ("b", 2), ("c", 3), ("spare", 4)].map(host).to_vec();
        ClusterConfig { hosts, ..ClusterConfig::default() }
    }

    fn member(id: u64, peer: &str, client: &str) -> Member {
        Member {
            id: Id(id),
            name: "default".to_owned(),
            peer_urls: vec![format!("http://{peer}:2380")],
            client_urls: vec![format!("http://{client}:2379")],
            learner: false,
        }
    }

    fn members_at(addresses: [&str; 3]) -> Vec<Member> {
        addresses.iter().zip(1..).map(|(at, id)| member(id, at, at)).collect()
    }

    /// The host of each member, or `-`.
    fn locate_members(members: &[Member], found: &[(&str, u64, IdSource)]) -> String {
        let sightings: Vec<Sighting<'_>> =
            found.iter().map(|&(host, id, source)| Sighting { host, member: Id(id), source }).collect();
        let inventory = cluster();
        let located = MemberHosts::new(&inventory, &Vec::from_iter(members), &sightings);
        let hosts = members.iter().map(|member| located.host_of(member).map_or("-", |host| &host.name));
        hosts.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn members_follow_their_disks_to_new_addresses() {
        let disks = [("a", 1, Disk), ("b", 2, Disk), ("c", 3, Disk)];
        let gone = members_at(["10.9.0.1", "10.9.0.2", "10.9.0.3"]);
        assert_eq!(locate_members(&gone, &[]), "- - -");
        assert_eq!(locate_members(&gone, &disks), "a b c");
        assert_eq!(locate_members(&members_at(["10.0.0.2", "10.0.0.3", "10.0.0.1"]), &disks), "a b c");
    }

    #[test]
    fn a_copy_does_not_move_its_member() {
        let members = members_at(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
        for found in [("c", 2, Disk), ("c", 2, Process), ("spare", 2, Disk)] {
            assert_eq!(locate_members(&members, &[found]), "a b c", "{found:?}");
        }

        let gone = members_at(["10.9.0.1", "10.9.0.2", "10.9.0.3"]);
        assert_eq!(locate_members(&gone, &[("a", 1, Disk), ("b", 2, Disk), ("c", 2, Disk)]), "a - -");
    }

    #[test]
    fn a_client_url_that_a_copy_has_published_is_ignored() {
        let mut members = members_at(["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
        members[1] = member(2, "10.0.0.2", "10.0.0.3");
        assert_eq!(locate_members(&members, &[]), "a b c");
        let inventory = cluster();
        assert_eq!(inventory.host_of_member(&members[1]).unwrap().name, "b");
        let hosts = MemberHosts::new(&inventory, &[], &[]);
        let impersonators: Vec<_> =
            members.iter().map(|member| Some(hosts.find_impersonator(member)?.name.as_str())).collect();
        assert_eq!(impersonators, [None, Some("c"), None]);

        // The peers have a network of their own.
        members[1] = member(2, "10.9.0.2", "10.0.0.3");
        assert_eq!(locate_members(&members, &[("b", 2, Process), ("c", 2, Process), ("c", 2, Disk)]), "a b c");
    }
}
