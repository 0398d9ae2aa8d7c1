//! Identifies the service that runs a host's member: from the member's ports to its process, and from there to a unit or container.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::ServiceState;
use crate::cluster::host::{ClusterConfig, Host, Route, Service, ServiceKind, Shell};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::member::Member;

/// A service that can run etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServiceName {
    /// A systemd unit, without `.service`. It may start a container.
    Unit(String),
    /// A container that no unit starts.
    Container(String),
    StaticPod,
    K3s,
}

impl ServiceName {
    /// The service that was inspected on a host. `kind` is the kind that was found there.
    pub fn of(service: &Service, kind: ServiceKind) -> Self {
        match (service.container(), kind) {
            (Some(container), _) => Self::Container(container.to_owned()),
            (None, ServiceKind::StaticPod) => Self::StaticPod,
            (None, ServiceKind::K3s) => Self::K3s,
            (None, _) => Self::Unit(service.unit.clone()),
        }
    }

    /// Whether these keys of the inventory lead to this service. Static pods and k3s are detected without any key.
    pub fn is_selected_by(&self, service: &Service) -> bool {
        *self == Self::of(service, service.kind) || service.assumed && matches!(self, Self::StaticPod | Self::K3s)
    }

    /// The key below `service:` in the inventory, and its value.
    pub fn key(&self) -> (&'static str, &str) {
        match self {
            Self::Unit(name) => ("unit", name),
            Self::Container(name) => ("container", name),
            Self::StaticPod => ("kind", ServiceKind::StaticPod.name()),
            Self::K3s => ("kind", ServiceKind::K3s.name()),
        }
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unit(name) => write!(formatter, "the unit `{name}`"),
            Self::Container(name) => write!(formatter, "the container `{name}`"),
            Self::StaticPod => formatter.write_str("a static pod"),
            Self::K3s => formatter.write_str("k3s or rke2"),
        }
    }
}

/// A process that has an etcd database open.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Server {
    pub pid: u32,
    /// The inspected service runs it.
    pub is_own: bool,
    /// Its listeners in the host's network.
    pub listens: Vec<SocketAddr>,
    /// The ports that the container engine forwards to it.
    pub published: Vec<SocketAddr>,
    /// `None`: no service that etcdops can manage runs it.
    pub service: Option<ServiceName>,
}

/// Another service on the host that would start an etcd server, and runs none now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Candidate {
    pub service: ServiceName,
    /// It starts at boot. Every container counts as enabled.
    pub enabled: bool,
}

/// What a host shows about the services that run etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub servers: Vec<Server>,
    /// Units come before containers. Searched only if the inspected service has no server.
    pub candidates: Vec<Candidate>,
    /// The units that are installed and not masked. `None`: they were not listed.
    pub units: Option<BTreeSet<String>>,
    /// All names of the inspected unit.
    pub aliases: Vec<String>,
    /// From the local record: the service in which each host's member was last seen running.
    pub last_seen: BTreeMap<String, ServiceName>,
}

impl Identity {
    /// Whether the host is known not to have this unit. A container may be created again at any time.
    pub fn lacks_service(&self, service: &ServiceName) -> bool {
        let (ServiceName::Unit(name), Some(units)) = (service, &self.units) else { return false };
        let template = name.split_once('@').map(|(template, _)| format!("{template}@"));
        !units.contains(name) && template.is_none_or(|template| !units.contains(&template))
    }

    /// The candidate that most likely belongs to a stopped member.
    pub fn best_candidate(&self) -> Option<&Candidate> {
        self.candidates.iter().find(|candidate| candidate.enabled).or(self.candidates.first())
    }

    /// The service on `host` that corresponds to `service` on `other`. Names often contain the host's name or number.
    pub fn find_counterpart(&self, service: &ServiceName, other: &str, host: &str) -> ServiceName {
        let is_candidate = |name: &ServiceName| self.candidates.iter().any(|candidate| candidate.service == *name);
        let is_installed =
            matches!(service, ServiceName::Unit(name) if self.units.iter().any(|all| all.contains(name)));
        if is_candidate(service) || is_installed {
            return service.clone();
        }
        let prefix = match service {
            ServiceName::Unit(name) => name.strip_suffix(other).filter(|prefix| prefix.ends_with(['@', '-', '_'])),
            _ => None,
        };
        let renamed = prefix.map_or_else(|| service.clone(), |prefix| ServiceName::Unit(format!("{prefix}{host}")));
        let alike = || self.candidates.iter().filter(|candidate| candidate.service.key().0 == service.key().0);
        let best = alike().find(|candidate| candidate.enabled).or_else(|| alike().next());
        best.filter(|_| !is_candidate(&renamed)).map_or(renamed, |candidate| candidate.service.clone())
    }
}

/// The addresses at which a member is reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberUrls {
    peer: Vec<Address>,
    client: Vec<Address>,
}

impl MemberUrls {
    pub fn new<'u>(peer: impl IntoIterator<Item = &'u String>, client: impl IntoIterator<Item = &'u String>) -> Self {
        Self {
            peer: peer.into_iter().filter_map(|url| parse_url(url)).collect(),
            client: client.into_iter().filter_map(|url| parse_url(url)).collect(),
        }
    }

    /// The URLs of the host's members and of its entry in the inventory. If there are none, the endpoints show the cluster's port.
    pub fn of_host(cluster: &ClusterConfig, host: &Host, members: &[&Member]) -> Self {
        // Otherwise a loopback address may be the end of a tunnel.
        let is_on_host = host.shell == Shell::Local || host.route.unwrap_or(cluster.route) == Route::Ssh;
        let counts = |url: &&String| is_on_host || parse_url(url).is_some_and(|at| !at.is_loopback());
        let urls = Self::new(
            members.iter().flat_map(|member| &member.peer_urls).chain(host.peer_url.iter().filter(counts)),
            members.iter().flat_map(|member| &member.client_urls).chain(host.client_url.iter().filter(counts)),
        );
        if urls == Self::default() { Self::new([], cluster.endpoints.iter().filter(counts)) } else { urls }
    }
}

impl ServiceState {
    /// The server that listens at these URLs, unless several match equally well.
    pub fn find_server_at(&self, urls: &MemberUrls) -> Option<&Server> {
        let servers = &self.identity.servers;
        let own = servers.iter().find(|server| server.is_own);
        let is_configured = self.advertises(urls);
        if is_configured && own.is_some() {
            return own;
        }
        // The member is stopped, and another cluster uses the same ports at another address.
        let is_neighbor =
            |server: &Server| is_configured && self.network.ports_open.is_empty() && server.published.is_empty();
        let score = |server: &Server| {
            let is_at = |at: &Address| {
                server.listens.iter().chain(&server.published).any(|open| self.can_reach_listener(at, open))
            };
            // A client URL may belong to a load balancer.
            2 * u8::from(urls.peer.iter().any(is_at)) + u8::from(urls.client.iter().any(is_at))
        };
        let possible = || servers.iter().filter(|server| !is_neighbor(server));
        let best = possible().map(score).max().filter(|best| *best > 0)?;
        let found: Vec<&Server> = possible().filter(|server| score(server) == best).collect();
        match found[..] {
            [only] => Some(only),
            _ => found.into_iter().find(|server| server.is_own),
        }
    }

    /// Whether it is a unit that does not start at boot, as a package may leave it. A stopped pod is never such a leftover.
    pub fn is_disabled_unit(&self) -> bool {
        matches!(self.kind, ServiceKind::Systemd | ServiceKind::Container) && self.unit.enabled == Some(false)
    }

    /// Whether the inspected service is `name`. `service`: its keys in the inventory.
    pub fn is_service(&self, service: &Service, name: &ServiceName) -> bool {
        *name == ServiceName::of(service, self.kind)
            || matches!(name, ServiceName::Unit(unit) if self.identity.aliases.contains(unit))
    }

    /// Whether the inspected service is the one that runs this server.
    pub fn runs_server(&self, service: &Service, server: &Server) -> bool {
        match &server.service {
            // The unit would start the container again after the engine has stopped it.
            Some(ServiceName::Unit(_)) if service.container().is_some() => false,
            Some(name) => server.is_own || self.is_service(service, name),
            None => server.is_own,
        }
    }

    /// The service that runs the member at these URLs now, if that is certain enough to remember.
    pub fn find_service_at(&self, service: &Service, urls: &MemberUrls) -> Option<ServiceName> {
        let server = self.find_server_at(urls)?;
        if self.runs_server(service, server) {
            return Some(ServiceName::of(service, self.kind));
        }
        // The container of a unit can outlive the unit for a while.
        let is_orphan = |name: &ServiceName| {
            matches!(name, ServiceName::Container(_)) && self.kind == ServiceKind::Container && !self.is_active()
        };
        server.service.clone().filter(|name| !is_orphan(name))
    }

    fn advertises(&self, urls: &MemberUrls) -> bool {
        let has = |key: &str, wanted: &[Address]| {
            let mut own = self.setting(key).unwrap_or_default().split(',').filter_map(parse_url);
            own.any(|at| !at.is_loopback() && wanted.contains(&at))
        };
        has("initial-advertise-peer-urls", &urls.peer) || has("advertise-client-urls", &urls.client)
    }

    /// Whether a connection to this address can arrive at this listener. Names and translated addresses are not resolved.
    fn can_reach_listener(&self, at: &Address, listener: &SocketAddr) -> bool {
        let is_local = |ip: &IpAddr| self.start_environment.addresses.as_ref().is_none_or(|all| all.contains(ip));
        let fits = match at.host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() || is_local(&ip) => ip == listener.ip(),
            _ => at.is_loopback() == listener.ip().is_loopback(),
        };
        at.port == listener.port() && (fits || listener.ip().is_unspecified())
    }
}
