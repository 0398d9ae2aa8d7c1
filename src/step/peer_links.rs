//! Which peer connections to test, and what their results mean. `health` and the wait after a restart share this.

use std::net::IpAddr;

use super::peer_faults::{PeerFault, find_peer_faults};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::cluster::observed::{CauseKind, MemberHealth, MemberState, Observed};
use crate::findings::{Gap, Outcome};
use crate::host::service::{LinkFault, PeerLinkState, PeerReply, ServiceState};
use crate::host::settings::called::LISTEN_PEER_URLS;

/// The name of a member in `Links` and in messages.
pub fn member_label(state: &MemberState) -> &str {
    state.host.as_deref().unwrap_or(&state.endpoint)
}

/// The started members of this cluster that respond at all. Testing any other member would only time out.
pub fn responsive_members(observed: &Observed) -> impl Iterator<Item = &MemberState> {
    observed.members.iter().filter(move |state| {
        let rejects_tls = state.cause.as_ref().is_some_and(|cause| cause.kind == CauseKind::Tls);
        let responds = state.standing != MemberHealth::Unreachable || state.version.is_some() || rejects_tls;
        let is_foreign = state.cluster_id.zip(observed.cluster_id).is_some_and(|(own, cluster)| own != cluster);
        responds && !is_foreign && state.member.as_ref().is_some_and(Member::has_started)
    })
}

/// The peer URLs to test from a host. A spare host has none.
pub fn urls_to_test(cluster: &ClusterConfig, members: &[Member], host: &str) -> Vec<String> {
    let is_here = |member: &Member| cluster.host_of_member(member).map(|own| own.name == host);
    if members.iter().all(|member| is_here(member) == Some(false)) {
        return Vec::new();
    }
    let others = members.iter().filter(|member| member.has_started() && is_here(member) != Some(true));
    others.flat_map(|member| member.peer_urls.clone()).collect()
}

pub fn peer_urls(state: &MemberState) -> &[String] {
    state.member.as_ref().map_or(&[], |member| &member.peer_urls)
}

pub fn is_loopback(url: &str) -> bool {
    parse_url(url).is_some_and(|address| address.is_loopback())
}

/// The peer URL in a host's settings, unless it is a loopback URL.
pub fn configured_url(service: &ServiceState) -> Option<&str> {
    let mut urls =
        service.setting("initial-advertise-peer-urls")?.split(',').map(|url| url.trim().trim_end_matches('/'));
    urls.find(|url| parse_url(url).is_some_and(|address| !address.is_loopback()))
}

/// A connection that failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenLink {
    pub from: String,
    pub to: String,
    pub url: String,
    /// The address that `url` resolves to on the source.
    pub address: Option<IpAddr>,
    pub fault: LinkFault,
    /// The cause that a comparison of the hosts shows.
    pub measured: Option<PeerFault>,
    /// The peer TLS files of both hosts fit together.
    pub has_matching_files: bool,
}

/// The members, and the inspections of the hosts that responded.
#[derive(Clone, Copy)]
pub struct LinkTests<'a> {
    pub observed: &'a Observed,
    pub hosts: &'a [(String, ServiceState)],
}

impl<'a> LinkTests<'a> {
    pub fn service(&self, host: &str) -> Option<&'a ServiceState> {
        self.hosts.iter().find(|(name, _)| name == host).map(|(_, service)| service)
    }

    /// Whether `from` can connect to `to`. etcd tries all peer URLs of a member, so one is enough.
    pub fn check_link(&self, from: &MemberState, to: &MemberState) -> Outcome<BrokenLink> {
        let Some(host) = &from.host else {
            return Outcome::NotChecked(Gap::Unavailable(format!("{} is not in the inventory", member_label(from))));
        };
        let Some(service) = self.service(host) else {
            return Outcome::NotChecked(Gap::Failed(format!("{host} could not be checked over SSH")));
        };
        if service.process.main_pid.is_none() {
            return Outcome::NotChecked(Gap::Unavailable("etcd is not running in its service".to_owned()));
        }

        let mut result = Outcome::NotChecked(Gap::Failed("the member list changed during the check".to_owned()));
        let mut gap = None;
        for link in service.network.peer_links.iter().filter(|link| peer_urls(to).contains(&link.url)) {
            match self.evaluate_reply(host, to, link) {
                Outcome::Passed => return Outcome::Passed,
                Outcome::NotChecked(found) => gap = Some(found),
                Outcome::Failed(fault) => {
                    result = Outcome::Failed(self.explain_failure(host, member_label(to), link, fault));
                }
            }
        }
        gap.map_or(result, Outcome::NotChecked)
    }

    /// The faults that a comparison of the hosts shows.
    pub fn find_faults(&self) -> Vec<PeerFault> {
        let hosts: Vec<_> = self.hosts.iter().map(|(host, service)| (host.as_str(), service)).collect();
        find_peer_faults(self.observed, &hosts)
    }

    fn explain_failure(&self, from: &str, to: &str, link: &PeerLinkState, fault: LinkFault) -> BrokenLink {
        let files = |host: &str| Some(self.service(host)?.read_peer_files(host));
        BrokenLink {
            from: from.to_owned(),
            to: to.to_owned(),
            url: link.url.clone(),
            address: link.address,
            measured: self.find_faults().into_iter().find(|measured| measured.explains(from, to, &fault)),
            has_matching_files: files(from).zip(files(to)).is_some_and(|(one, other)| one.is_compatible_with(&other)),
            fault,
        }
    }

    fn evaluate_reply(&self, from: &str, to: &MemberState, link: &PeerLinkState) -> Outcome<LinkFault> {
        let fault = match &link.reply {
            PeerReply::Untestable(reason) => return Outcome::NotChecked(Gap::Unavailable(reason.clone())),
            PeerReply::Unknown(output) => return Outcome::NotChecked(Gap::Failed(output.clone())),
            PeerReply::Etcd(id) if self.observed.cluster_id.is_some_and(|own| own != *id) => {
                Some(LinkFault::OtherCluster)
            }
            // The test runs as root, which may read a key that etcd cannot, and it runs without a key that is missing.
            PeerReply::Etcd(_) | PeerReply::Connected
                if link.url.starts_with("https:") && self.cannot_load_key(from) =>
            {
                Some(LinkFault::ClientKey)
            }
            PeerReply::Etcd(_) | PeerReply::Connected => None,
            PeerReply::Failed(fault @ (LinkFault::Refused | LinkFault::Scheme | LinkFault::NotEtcd)) => {
                Some(self.find_listener_mismatch(to, link).unwrap_or_else(|| fault.clone()))
            }
            PeerReply::Failed(fault) => Some(fault.clone()),
        };
        self.find_misdirected_link(from, to, link).or(fault).map_or(Outcome::Passed, Outcome::Failed)
    }

    fn cannot_load_key(&self, host: &str) -> bool {
        let urls = self.observed.on_host(host).map_or_default(peer_urls);
        let has_client_key =
            self.service(host).is_some_and(|service| service.setting("peer-client-key-file").is_some());
        let mut links = self.hosts.iter().flat_map(|(_, service)| &service.network.peer_links);
        !has_client_key
            && links.any(|link| urls.contains(&link.url) && link.reply == PeerReply::Failed(LinkFault::ServerKey))
    }

    /// The fault if the destination has no listener with the scheme, address and port of its peer URL.
    fn find_listener_mismatch(&self, to: &MemberState, link: &PeerLinkState) -> Option<LinkFault> {
        // A container may publish its port under another number.
        let service = self.service(to.host.as_deref()?).filter(|service| service.config.container.is_none())?;
        let listens = service.setting(LISTEN_PEER_URLS)?;
        let wanted = parse_url(&link.url)?;

        // A router may forward an address that the host does not have.
        let dialed = link.address.or_else(|| wanted.host.parse().ok());
        let dialed = dialed.filter(|address| service.list_own_addresses().is_some_and(|own| own.contains(address)));
        let binds_other_address = |host: &str| {
            let bound = host.parse::<IpAddr>().ok().filter(|bound| !bound.is_unspecified());
            bound.zip(dialed).is_some_and(|(bound, dialed)| bound != dialed)
        };

        let mut own = listens.split(',').filter_map(parse_url);
        let serves = own
            .any(|own| (own.is_https, own.port) == (wanted.is_https, wanted.port) && !binds_other_address(&own.host));
        (!serves).then(|| LinkFault::ListensElsewhere(listens.to_owned()))
    }

    /// The fault if another member listens at the address that the URL resolves to, and the destination does not.
    fn find_misdirected_link(&self, from: &str, to: &MemberState, link: &PeerLinkState) -> Option<LinkFault> {
        let address = link.address?;
        let port = parse_url(&link.url)?.port;
        let source = self.service(from)?;
        let listens = |service: &ServiceState| {
            let same_machine = service.start_environment.addresses == source.start_environment.addresses;
            let is_local = |own: &Vec<IpAddr>| address.is_loopback() || own.contains(&address);
            let has_address = service.start_environment.addresses.as_ref().is_some_and(is_local);
            let urls = service.setting(LISTEN_PEER_URLS).unwrap_or_default().split(',').filter_map(parse_url);
            let mut own = urls.filter(|own| own.port == port).map(|own| own.host.parse::<IpAddr>().ok());
            let binds =
                own.any(|own| own.map_or(has_address, |own| own == address || own.is_unspecified() && has_address));
            service.process.main_pid.is_some() && binds && (same_machine || !address.is_loopback())
        };
        let destination =
            self.service(to.host.as_deref()?).filter(|service| service.setting(LISTEN_PEER_URLS).is_some())?;
        if listens(destination)
            || destination.start_environment.addresses.is_none()
            || destination.config.container.is_some()
        {
            return None;
        }
        let other = self.hosts.iter().find(|(_, service)| listens(service));
        other.map(|(host, _)| LinkFault::OtherMember(host.clone()))
    }
}

/// The sorted, distinct values of one field.
pub fn distinct_values<'a>(links: &[&'a BrokenLink], field: impl Fn(&'a BrokenLink) -> &'a String) -> Vec<&'a str> {
    let mut names: Vec<&str> = links.iter().copied().map(|link| field(link).as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Why connections between members fail, and the remedy.
pub struct LinkDiagnosis {
    /// The cause as a sentence. A timeout has no known cause.
    pub cause: Option<String>,
    pub hint: Hint,
}

pub fn diagnose(links: &[&BrokenLink]) -> LinkDiagnosis {
    if let Some(measured) = links.iter().find_map(|link| link.measured.as_ref()) {
        return LinkDiagnosis { cause: Some(measured.sentence()), hint: measured.hint.clone() };
    }
    let Some(first) = links.iter().min_by_key(|link| &link.fault) else {
        return LinkDiagnosis { cause: None, hint: Hint::default() };
    };
    let alike: Vec<&BrokenLink> = links.iter().copied().filter(|link| link.fault == first.fault).collect();

    let sources = distinct_values(&alike, |link| &link.from);
    let targets = distinct_values(&alike, |link| &link.to);
    let from = and_list(&sources);
    let to = and_list(&targets);
    let url = &first.url;
    let leads = first.address.map_or_else(|| url.clone(), |address| format!("{url} ({address})"));

    let name = parse_url(url).map_or_else(|| url.clone(), |url| url.host);
    let correct_name = || match name.parse::<IpAddr>() {
        Ok(_) => Hint::repair(format!("Give the address {name} back to {}.", first.to)),
        Err(_) => {
            Hint::repair(format!("On {from}, make {name} resolve to the address of {} in /etc/hosts or DNS.", first.to))
        }
    };
    let install_files = |on: &str| {
        Hint::repair(format!("On {on}, install a matching peer-cert-file and peer-key-file that etcd's user can read."))
    };

    let (cause, hint) = match &first.fault {
        LinkFault::TimedOut => return LinkDiagnosis { cause: None, hint: network_hint(links) },
        LinkFault::Refused => ("Connections are refused.".to_owned(), network_hint(links)),
        LinkFault::NoRoute => ("There is no route to the host.".to_owned(), network_hint(links)),
        LinkFault::LargePackets => {
            ("Small packets pass, but large ones are dropped, so writes do not replicate.".to_owned(), mtu_hint(&to))
        }
        LinkFault::Silent => {
            let mut hint = network_hint(links);
            if url.starts_with("https:") {
                hint = hint.line("A wrong MTU also stalls the TLS handshake.");
            }
            (format!("{url} accepts connections but does not respond."), hint)
        }
        LinkFault::OnlyForEtcd => (
            "A probe as root connects, but etcd logs that it cannot.".to_owned(),
            Hint::when("To see the error", etcdops("logs").args(&sources).args(["--grep", "peer"])),
        ),
        LinkFault::Unresolved => (format!("The name in {url} does not resolve."), correct_name()),
        LinkFault::OtherMember(other) => (format!("{leads} leads to {other}."), correct_name()),
        LinkFault::OtherCluster => (format!("{leads} leads to another etcd cluster."), correct_name()),
        LinkFault::NotEtcd => (format!("{leads} is not an etcd peer port."), correct_name()),
        LinkFault::Scheme => (
            format!("The port does not speak the protocol of {url}."),
            Hint::repair(format!("On {to}, give listen-peer-urls the scheme of the peer URL"))
                .and_run(etcdops("restart").args(&targets)),
        ),
        LinkFault::ListensElsewhere(listens) => (
            format!("{} listens at {listens}, but its peer URL is {url}.", first.to),
            Hint::repair(format!("Correct listen-peer-urls on {to}")).and_run(etcdops("restart").args(&targets)),
        ),
        LinkFault::ServerKey => (format!("etcd cannot load its peer certificate on {to}."), install_files(&to)),
        LinkFault::ClientKey => (format!("etcd cannot load its peer certificate on {from}."), install_files(&from)),
        LinkFault::Expired => (
            format!("The peer certificate of {to}, or its CA, has expired."),
            etcdops("certs renew").args(&targets).into(),
        ),
        LinkFault::NotYetValid => (
            format!("The peer certificate of {to} is not valid yet."),
            Hint::repair(format!("Set the clock of {from} to the correct time.")),
        ),
        LinkFault::WrongName => {
            (format!("The peer certificate of {} is not valid for {url}.", first.to), advise_new_name(&targets))
        }
        LinkFault::Untrusted => (
            format!("The CA file on {from} does not cover the peer certificate of {to}."),
            advise_common_ca(&to, &from),
        ),
        LinkFault::Rejected if first.has_matching_files => (
            format!("The peer certificate of {from} is rejected by {to}, although their files match."),
            advise_reload(&targets),
        ),
        LinkFault::Rejected => (
            format!("The peer certificate of {from} is rejected by {to}."),
            advise_common_ca(&from, &to).line("etcd reads its CA file only when it starts."),
        ),
        LinkFault::SourceAddress(address) => {
            (describe_close_after_handshake(&from, *address), source_address_hint(&from))
        }
    };
    LinkDiagnosis { cause: Some(cause), hint }
}

/// Explains a connection that etcd closes without a TLS alert.
pub fn describe_close_after_handshake(from: &str, address: Option<IpAddr>) -> String {
    let address = address.map_or_default(|address| format!(" {address}"));
    format!(
        "etcd closes the connection after the TLS handshake, as it does if the peer certificate of {from} does not cover the source address{address}."
    )
}

pub fn source_address_hint(from: &str) -> Hint {
    Hint::repair(format!("Add the source address to the peer certificate of {from}, or correct its routes."))
}

pub fn mtu_hint(hosts: &str) -> Hint {
    Hint::repair(format!("Correct the MTU of {hosts} and of the network path from the other members."))
}

fn network_hint(links: &[&BrokenLink]) -> Hint {
    let mut hosts = [distinct_values(links, |link| &link.from), distinct_values(links, |link| &link.to)].concat();
    hosts.sort_unstable();
    hosts.dedup();

    let mut ports: Vec<String> = links.iter().filter_map(|link| Some(parse_url(&link.url)?.port.to_string())).collect();
    ports.sort_unstable();
    ports.dedup();
    Hint::repair(format!("Allow port {} between {} in the firewalls and routes.", and_list(&ports), and_list(&hosts)))
}

fn advise_common_ca(holders: &str, verifiers: &str) -> Hint {
    Hint::repair(format!(
        "On {holders}, install a peer certificate from a CA in the peer-trusted-ca-file of {verifiers}."
    ))
}

/// The advice for members that reject a peer, although their files on disk would accept it.
pub fn advise_reload(verifiers: &[&str]) -> Hint {
    Hint::when("etcd reads its CA file only when it starts", etcdops("restart").args(verifiers)).otherwise(Hint::when(
        "If the certificate is in peer-crl-file, or peer-cert-allowed-cn excludes it",
        Hint::repair("reissue it"),
    ))
}

/// A renewal adds the names of the peer URLs.
pub fn advise_new_name(hosts: &[&str]) -> Hint {
    let by_hand = format!("On {}, install a peer certificate that has the name in the peer URL.", and_list(hosts));
    Hint::from(etcdops("certs renew").args(hosts)).otherwise(Hint::when("Without the CA key", Hint::repair(by_hand)))
}
