//! Chooses the names of a new member's certificate, so that clients can verify it as they verify the other members.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::cluster::description::{ClusterDescription, HostDescription};
use crate::cluster::inventory::address::{check_server_name, parse_url};

/// The certificate of an existing member.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberCertificate {
    /// The subject alternative names.
    pub(super) names: Vec<String>,
    /// The names of the host, and the names and addresses in its URLs.
    pub(super) host_names: Vec<String>,
    /// The host's addresses. `None`: unknown.
    pub(super) addresses: Option<Vec<IpAddr>>,
}

/// The names that a new certificate takes from the existing ones.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct InheritedNames {
    pub(super) names: BTreeSet<String>,
    /// The members' certificates have their IP addresses, and that of the new host is unknown.
    pub(super) lacks_address: bool,
}

/// `addresses` are those of the new host.
///
/// If the members' certificates have their IP addresses, the new one gets the host's address in the closest subnet. A
/// single member passes on every name except its own host name and addresses.
pub(super) fn inherit_names(members: &[MemberCertificate], addresses: &[IpAddr]) -> InheritedNames {
    let shared = list_shared_names(members);
    let mut inherited = InheritedNames { names: shared.clone(), lacks_address: false };

    // An address that several hosts have, such as that of docker's bridge, leads to none of them.
    let is_on_a_member =
        |address: &IpAddr| members.iter().any(|member| member.addresses.iter().flatten().any(|own| own == address));
    let candidates: Vec<IpAddr> =
        addresses.iter().copied().filter(|address| is_routable(*address) && !is_on_a_member(address)).collect();

    for theirs in members.iter().flat_map(|member| member.list_own_addresses(&shared)) {
        let in_family = candidates.iter().filter_map(|own| Some((count_common_bits(*own, theirs)?, own)));
        match in_family.max_by_key(|(bits, _)| *bits) {
            Some((_, nearest)) => {
                inherited.names.insert(nearest.to_string());
            }
            None => inherited.lacks_address |= candidates.is_empty(),
        }
    }
    inherited
}

/// Like [`inherit_names`], for the certificates of `flag` that a backup describes. A host that has been reinstalled also
/// gets its own names back, except for addresses that it no longer has.
pub(super) fn inherit_described_names(
    cluster: &ClusterDescription,
    flag: &str,
    host: &str,
    addresses: &[IpAddr],
) -> InheritedNames {
    let read =
        |(name, description): (&String, &HostDescription)| MemberCertificate::from_description(name, description, flag);
    let members: Vec<MemberCertificate> = cluster.hosts.iter().filter_map(read).collect();
    let mut inherited = inherit_names(&members, addresses);

    let Some(own) = cluster.hosts.get_key_value(host).and_then(read) else { return inherited };
    for name in &own.names {
        let address = name.parse::<IpAddr>().ok().filter(|_| own.identifies_host(name));
        if address.is_none_or(|address| addresses.contains(&address)) {
            inherited.lacks_address &= address.is_none();
            inherited.names.insert(name.clone());
        }
    }
    inherited
}

/// Two certificates are enough, so that one member that lacks a name does not keep it from all later ones.
fn list_shared_names(members: &[MemberCertificate]) -> BTreeSet<String> {
    if let [only] = members {
        return only.names.iter().filter(|name| !only.identifies_host(name)).cloned().collect();
    }

    let count_holders = |name: &String| members.iter().filter(|member| member.names.contains(name)).count();
    let names = members.iter().flat_map(|member| &member.names);
    let mut shared: BTreeSet<String> = names.filter(|name| count_holders(name) > 1).cloned().collect();

    // A member's own name is not passed on, even if other certificates have it too.
    shared.retain(|name| !members.iter().any(|member| member.is_called(name)));
    shared
}

impl MemberCertificate {
    fn from_description(host: &str, description: &HostDescription, flag: &str) -> Option<Self> {
        let is_name =
            |name: &&String| check_server_name(name.trim_start_matches("*.")).is_ok() || name.parse::<IpAddr>().is_ok();
        let urls = description.setting("initial-advertise-peer-urls").unwrap_or_default().split(',');
        let mut host_names: Vec<String> = urls.filter_map(|url| Some(parse_url(url)?.host)).collect();
        host_names.push(host.to_owned());
        host_names.extend(description.setting("name").map(str::to_owned));

        Some(Self {
            names: description.certificates.get(flag)?.names.iter().filter(is_name).cloned().collect(),
            host_names,
            addresses: description.addresses.as_ref().map(|addresses| addresses.iter().copied().collect()),
        })
    }

    /// Whether a name belongs to this host alone. No other host may get a certificate for it.
    fn identifies_host(&self, name: &str) -> bool {
        if let Ok(address) = name.parse::<IpAddr>() {
            let is_own = self.addresses.as_ref().is_none_or(|own| own.contains(&address));
            return !address.is_loopback() && (is_own || self.host_names.iter().any(|own| own == name));
        }
        self.host_names.iter().any(|own| first_label(own).eq_ignore_ascii_case(first_label(name)))
    }

    /// Whether the inventory or a URL calls the host by this name.
    fn is_called(&self, name: &str) -> bool {
        let is_loopback = name == "localhost" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        !is_loopback && self.host_names.iter().any(|own| own.eq_ignore_ascii_case(name))
    }

    /// The addresses in the certificate that lead to its own host.
    fn list_own_addresses(&self, shared: &BTreeSet<String>) -> Vec<IpAddr> {
        let mut own = Vec::new();
        for name in &self.names {
            let Ok(address) = name.parse::<IpAddr>() else { continue };
            let is_on_host = self.addresses.iter().flatten().any(|known| *known == address);
            if is_routable(address) && (is_on_host || !shared.contains(name)) {
                own.push(address);
            }
        }
        own
    }
}

fn first_label(name: &str) -> &str {
    name.split_once('.').map_or(name, |(label, _)| label)
}

fn is_routable(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !is_link_local && !address.is_loopback() && !address.is_unspecified()
}

/// The length of the common prefix. `None` for addresses of different families.
fn count_common_bits(one: IpAddr, other: IpAddr) -> Option<u32> {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => Some((one.to_bits() ^ other.to_bits()).leading_zeros()),
        (IpAddr::V6(one), IpAddr::V6(other)) => Some((one.to_bits() ^ other.to_bits()).leading_zeros()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_addresses(text: &str) -> Vec<IpAddr> {
        text.split_whitespace().map(|address| address.parse().unwrap()).collect()
    }

    /// `etcd-N` at 10.0.N.1, with docker's bridge.
    fn member(number: u8, names: &str) -> MemberCertificate {
        MemberCertificate {
            names: names.split(' ').map(str::to_owned).collect(),
            host_names: vec![format!("etcd-{number}")],
            addresses: Some(parse_addresses(&format!("127.0.0.1 172.17.0.1 10.0.{number}.1"))),
        }
    }

    fn inherit(members: &[MemberCertificate]) -> String {
        let addresses = parse_addresses("127.0.0.1 172.17.0.1 192.168.0.4 10.0.4.1 fe80::4");
        inherit_names(members, &addresses).names.into_iter().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_name_of_a_member_is_not_inherited_from_other_certificates() {
        let members = [member(1, "etcd-1 lb.example.com"), member(2, "etcd-1 etcd-2 lb.example.com")];
        assert_eq!(inherit(&members), "lb.example.com");
    }

    #[test]
    fn a_name_in_two_certificates_is_shared() {
        let members =
            [member(1, "etcd-1 rack-a lb.test *.db.test"), member(2, "etcd-2 lb.test *.db.test"), member(3, "etcd-3")];
        assert_eq!(inherit(&members), "*.db.test lb.test");
    }

    #[test]
    fn the_only_member_shares_everything_but_its_own_names() {
        let only = member(1, "etcd-1 ETCD-1.example.test lb.test 10.0.1.1 10.9.9.9 ::1");
        assert_eq!(inherit(std::slice::from_ref(&only)), "10.0.4.1 10.9.9.9 ::1 lb.test");

        let without_addresses = MemberCertificate { addresses: None, ..only };
        assert_eq!(inherit(&[without_addresses]), "10.0.4.1 ::1 lb.test", "10.9.9.9 may be the member's own");
    }

    #[test]
    fn the_host_gets_its_address_in_the_network_of_the_members() {
        assert_eq!(inherit(&[member(1, "10.0.1.1"), member(2, "10.0.2.1")]), "10.0.4.1");
        assert_eq!(inherit(&[member(1, "10.9.9.9"), member(2, "10.9.9.9")]), "10.9.9.9", "a virtual address");

        let everyone = "10.0.1.1 10.0.2.1";
        assert_eq!(inherit(&[member(1, everyone), member(2, everyone)]), "10.0.1.1 10.0.2.1 10.0.4.1");
    }

    #[test]
    fn an_unknown_address_is_reported_only_if_the_members_have_theirs() {
        assert!(inherit_names(&[member(1, "10.0.1.1")], &[]).lacks_address);
        assert!(!inherit_names(&[member(1, "etcd-1 127.0.0.1")], &[]).lacks_address);
    }
}
