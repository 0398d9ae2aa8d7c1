//! Whether the inventory knows every member's host, and every host's peer URL: what it lacks, as lines to paste.

use super::findings::{CheckVerdict, Finding, finding};
use crate::cluster::host::{ClusterConfig, Host, Shell};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;
use crate::cluster::observed::Observed;
use crate::cluster::url_policy::UrlPolicy;
use crate::host::service::ServiceState;
use crate::procedures::health::spares::{correct_scheme, has_tls_peers};

/// `services` has the units of the hosts that responded, in host order.
pub(super) fn missing_lines(
    cluster: &ClusterConfig,
    observed: &Observed,
    services: &[Option<Box<ServiceState>>],
) -> Vec<Finding> {
    if !observed.member_list_known {
        return Vec::new();
    }

    let rows = observed.members.iter();
    let members: Vec<(&Member, Option<&str>)> =
        rows.filter_map(|state| Some((state.member.as_ref()?, state.host.as_deref()))).collect();

    let of_hosts = cluster.hosts.iter().zip(services).filter_map(|(host, service)| {
        let member = members.iter().find(|(_, on)| *on == Some(host.name.as_str()));
        match member {
            Some((member, _)) => of_member(host, member),
            None if is_balancer(cluster, observed, host) => None,
            None => of_spare(host, service.as_deref(), observed),
        }
    });

    let policy = UrlPolicy::of(cluster);
    let nowhere =
        members.iter().filter(|(_, host)| host.is_none()).map(|(member, _)| of_unlisted_member(member, &policy));
    of_hosts.chain(nowhere).collect()
}

/// Whether the host is only an endpoint that leads to members elsewhere. The endpoint of a spare host does not
/// respond, and therefore has a row of its own.
pub(super) fn is_balancer(cluster: &ClusterConfig, observed: &Observed, host: &Host) -> bool {
    let Some(url) = host.client_url.as_ref().filter(|url| cluster.endpoints.contains(url)) else { return false };
    let is_proxy = observed.proxies.iter().any(|proxy| proxy.url == *url);
    let has_row = observed.members.iter().any(|state| state.host.as_ref() == Some(&host.name));
    (is_proxy || observed.member_list_known) && !has_row && host.peer_url.is_none()
}

/// The fault of a host, with its line below `hosts:`.
fn missing_line(host: &str, text: String, keys: &str) -> Finding {
    let line = Some(format!("{host}: {{{keys}}}"));
    Finding { line, ..finding(host, "peer URL", CheckVerdict::Wrong, text) }
}

fn of_member(host: &Host, member: &Member) -> Option<Finding> {
    let written = host.peer_url.as_deref()?.trim_end_matches('/');
    let url = member.peer_urls.first()?;
    let same = member.peer_urls.iter().any(|url| url.trim_end_matches('/') == written);
    let text = format!("the member uses {url}, but the inventory says {written}");
    (!same).then(|| missing_line(&host.name, text, &format!("peer_url: \"{url}\"")))
}

/// Only the inventory can contain the peer URL of a future member.
fn of_spare(host: &Host, service: Option<&ServiceState>, observed: &Observed) -> Option<Finding> {
    let is_https = has_tls_peers(observed);
    if let Some(url) = &host.peer_url {
        let right = correct_scheme(url, observed)?;
        let scheme = if is_https { "https" } else { "http" };
        let text = format!("this spare host has {url}, but all members use {scheme}");
        return Some(missing_line(&host.name, text, &format!("peer_url: \"{right}\"")));
    }
    let own = service.and_then(|service| service.settings.get("initial-advertise-peer-urls"));
    if own.and_then(|urls| parse_url(&urls.value)).is_some_and(|at| !at.is_loopback()) {
        return None;
    }
    let machine = match &host.shell {
        Shell::Ssh { destination, .. } => destination,
        Shell::Local | Shell::Pod => &host.name,
    };
    let at = Address { is_https, host: machine.clone(), port: 2380 };
    let text = "this spare host needs a peer URL before it can join".to_owned();
    Some(missing_line(&host.name, text, &format!("peer_url: \"{}\"", at.url())))
}

fn of_unlisted_member(member: &Member, policy: &UrlPolicy) -> Finding {
    let client = policy.pick_client_url(&member.client_urls);
    let peer = member.peer_urls.first().map(String::as_str);
    let machine = peer.or(client).and_then(parse_url).map_or_else(|| member.name.clone(), |at| at.host);
    let keys = [("client_url", client), ("peer_url", peer)];
    let keys: Vec<String> = keys.iter().filter_map(|(key, url)| Some(format!("{key}: \"{}\"", (*url)?))).collect();
    let name = if member.name.is_empty() { member.id.to_string() } else { member.name.clone() };
    missing_line(&machine, format!("the host of member {name} is not in the inventory"), &keys.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::inventory::ClusterEntry;
    use crate::cluster::member::Id;
    use crate::cluster::observed::MemberState;

    fn lines(hosts: Vec<Host>, on: Option<&str>) -> Vec<String> {
        let cluster = ClusterConfig { hosts, ..ClusterEntry::empty("c").config };
        let member = Member {
            id: Id(1),
            name: "one".to_owned(),
            peer_urls: vec!["https://e1:2380".to_owned()],
            client_urls: vec!["https://e1:2379".to_owned()],
            learner: false,
        };
        let state = MemberState {
            member: Some(member),
            host: on.map(str::to_owned),
            ..MemberState::unreachable("https://e1:2379")
        };
        let observed = Observed { members: vec![state], member_list_known: true, ..Observed::default() };
        let services: Vec<Option<Box<ServiceState>>> = cluster.hosts.iter().map(|_| None).collect();
        let found = missing_lines(&cluster, &observed, &services);
        found.into_iter().filter_map(|one| one.line).collect()
    }

    fn host(name: &str, peer: Option<&str>) -> Host {
        Host { peer_url: peer.map(str::to_owned), ..Host::named(name) }
    }

    #[test]
    fn missing_and_wrong_urls_are_reported_with_a_line_to_paste() {
        assert_eq!(lines(vec![host("e1", None)], Some("e1")), [""; 0]);
        let right = ["e2: {peer_url: \"https://e2:2380\"}"];
        assert_eq!(lines(vec![host("e1", None), host("e2", None)], Some("e1")), right);
        let mistyped = host("e2", Some("http://e2:2380"));
        assert_eq!(lines(vec![host("e1", None), mistyped], Some("e1")), right);
        let other = host("e1", Some("https://e1:2390"));
        assert_eq!(lines(vec![other], Some("e1")), ["e1: {peer_url: \"https://e1:2380\"}"]);
        let unknown_member = ["e1: {client_url: \"https://e1:2379\", peer_url: \"https://e1:2380\"}"];
        assert_eq!(lines(Vec::new(), None), unknown_member);
    }
}
