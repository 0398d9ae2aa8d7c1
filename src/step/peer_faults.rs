//! The causes of failing peer connections that show when the hosts are compared: odd TLS files and stale name records.
//! They are measured, so they outrank what a probe or a log line suggests.

use std::collections::BTreeMap;
use std::net::IpAddr;

use super::peer_links::peer_urls;
use crate::base::hint::{Command, Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::certificate::peers::{PeerFiles, Standing, find_odd_files};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::host::service::{LinkFault, PeerLinkState, PeerReply, ServiceState};

/// A host and its inspection.
pub type InspectedHost<'a> = (&'a str, &'a ServiceState);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerFault {
    pub kind: PeerFaultKind,
    /// The hosts that it cuts off.
    pub hosts: Vec<String>,
    /// A clause that names the hosts.
    pub text: String,
    pub hint: Hint,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerFaultKind {
    Files,
    /// These hosts resolve the name to a wrong address.
    StaleName(Vec<String>),
}

impl PeerFault {
    /// The text as a sentence. A host name keeps its spelling.
    pub fn sentence(&self) -> String {
        match self.text.strip_prefix("the ") {
            Some(rest) => format!("The {rest}."),
            None => format!("{}.", self.text),
        }
    }

    pub fn list_resolvers(&self) -> &[String] {
        match &self.kind {
            PeerFaultKind::Files => &[],
            PeerFaultKind::StaleName(resolvers) => resolvers,
        }
    }

    /// Whether it explains this failure of a connection.
    pub fn explains(&self, from: &str, to: &str, fault: &LinkFault) -> bool {
        let has = |hosts: &[String], host: &str| hosts.iter().any(|own| own == host);
        match &self.kind {
            PeerFaultKind::Files => fault.is_of_certificate() && (has(&self.hosts, from) || has(&self.hosts, to)),
            // etcd also resolves the names in the certificate of a peer that connects to it.
            PeerFaultKind::StaleName(resolvers) if matches!(fault, LinkFault::SourceAddress(_)) => {
                has(&self.hosts, from) && has(resolvers, to)
            }
            PeerFaultKind::StaleName(resolvers) => has(resolvers, from) && has(&self.hosts, to),
        }
    }
}

/// All faults between the members on these hosts.
pub fn find_peer_faults(observed: &Observed, hosts: &[InspectedHost<'_>]) -> Vec<PeerFault> {
    let is_member = |(host, service): &InspectedHost<'_>| match observed.on_host(host) {
        Some(_) => true,
        None => !observed.member_list_known && service.describe_missing_data().is_none(),
    };
    let members: Vec<InspectedHost<'_>> = hosts.iter().copied().filter(is_member).collect();

    let mut faults = find_file_faults(observed, &members);
    faults.extend(members.iter().flat_map(|member| find_stale_names(observed, *member, &members)));
    faults
}

/// The faults in the TLS files of these hosts, whether they have a member or are about to get one.
pub fn find_file_faults(observed: &Observed, hosts: &[InspectedHost<'_>]) -> Vec<PeerFault> {
    let mut all = Vec::new();
    for (host, service) in hosts.iter().filter(|(_, service)| uses_peer_tls(service)) {
        let standing = if observed.on_host(host).is_some_and(|state| state.standing == MemberHealth::Healthy) {
            Standing::Healthy
        } else if service.describe_missing_data().is_none() {
            Standing::HasData
        } else {
            Standing::Unknown
        };
        all.push(PeerFiles { standing, ..service.read_peer_files(host) });
    }
    if all.len() < 2 {
        return Vec::new();
    }

    let mut faults = Vec::new();
    for odd in find_odd_files(&all) {
        let hint = match choose_reload(observed, hosts, &odd.hosts).filter(|_| odd.needs_start) {
            Some(reload) => odd.hint.then(reload),
            None => odd.hint,
        };
        faults.push(PeerFault { kind: PeerFaultKind::Files, hosts: odd.hosts, text: odd.text, hint });
    }
    faults
}

/// The restart of the members that have started with a wrong file. A healthy member still has the earlier one.
fn choose_reload(observed: &Observed, hosts: &[InspectedHost<'_>], odd: &[String]) -> Option<Command> {
    let has_wrong_file = |(host, service): &&InspectedHost<'_>| {
        let is_unhealthy = observed.on_host(host).is_some_and(|state| state.standing != MemberHealth::Healthy);
        odd.iter().any(|own| own == host) && is_unhealthy && !service.is_down()
    };
    let names: Vec<&str> = hosts.iter().filter(has_wrong_file).map(|(host, _)| *host).collect();
    (!names.is_empty()).then(|| etcdops("restart").args(names))
}

/// TLS files may be set long before a member uses them.
pub fn uses_peer_tls(service: &ServiceState) -> bool {
    service.config.value("listen-peer-urls").is_some_and(|urls| urls.contains("https:"))
}

/// One fault for each wrong address that the other hosts have for the name of this one.
fn find_stale_names(
    observed: &Observed,
    (host, service): InspectedHost<'_>,
    all: &[InspectedHost<'_>],
) -> Vec<PeerFault> {
    // A container may have addresses of its own.
    let Some(own) = service.list_own_addresses().filter(|_| service.config.container.is_none()) else {
        return Vec::new();
    };
    let urls = observed.on_host(host).map_or_default(peer_urls);
    let links = all.iter().flat_map(|(from, source)| source.network.peer_links.iter().map(move |link| (*from, link)));
    let links: Vec<(&str, &PeerLinkState)> = links.filter(|(_, link)| urls.contains(&link.url)).collect();

    let mut resolvers: BTreeMap<(String, IpAddr), Vec<String>> = BTreeMap::new();
    for (from, link) in &links {
        let name = parse_url(&link.url).map(|url| url.host).filter(|name| name.parse::<IpAddr>().is_err());
        let is_wrong = |address: &IpAddr| !own.contains(address) && matches!(link.reply, PeerReply::Failed(_));
        if let Some(key) = name.zip(link.address.filter(is_wrong)) {
            resolvers.entry(key).or_default().push((*from).to_owned());
        }
    }

    let mut faults = Vec::new();
    for ((name, wrong), resolvers) in resolvers {
        // An address in another network is not stale by itself, because a router may forward it.
        let known_to_others = links.iter().filter_map(|(_, link)| link.address).find(|address| own.contains(address));
        let Some(right) = known_to_others.or_else(|| own.iter().copied().find(|own| is_near(*own, wrong))) else {
            continue;
        };

        let names = and_list(&resolvers);
        let resolve = if resolvers.len() == 1 { "resolves" } else { "resolve" };
        let owner = if name == host { "it" } else { host };
        faults.push(PeerFault {
            hosts: vec![host.to_owned()],
            text: format!("{names} {resolve} {name} to {wrong}, but {owner} has {right}"),
            hint: Hint::repair(format!("On {names}, change the address of {name} to {right} in /etc/hosts or DNS")),
            kind: PeerFaultKind::StaleName(resolvers),
        });
    }
    faults
}

/// Whether both addresses are in one /16, or in one /64.
fn is_near(one: IpAddr, other: IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => one.octets()[..2] == other.octets()[..2],
        (IpAddr::V6(one), IpAddr::V6(other)) => one.segments()[..4] == other.segments()[..4],
        _ => false,
    }
}
