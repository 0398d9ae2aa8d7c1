//! Compares the `--etcd-servers` of an API server with the members. kube-apiserver never updates that list itself.

use indexmap::IndexMap;

use super::{find_backend, peek_service};
use crate::base::hint::Hint;
use crate::base::humanize::and_list;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::model::{Model, ModelMember};
use crate::op::host::PortReply;
use crate::op::{self, Observations};

/// The name for `--accept`.
pub const API_SERVERS: &str = "api_servers";
pub const KEEPS_A_MEMBER: &str = "Each Kubernetes API server keeps a running member in its --etcd-servers.";

/// The `--etcd-servers` of the API server on one host.
#[derive(Clone, Debug)]
pub struct EndpointList {
    pub host: String,
    manifest: String,
    endpoints: Vec<Endpoint>,
    /// At least one endpoint is a member, a host or an endpoint of this cluster.
    pub is_of_cluster: bool,
}

#[derive(Clone, Debug)]
struct Endpoint {
    address: Address,
    /// The host of the inventory that it leads to.
    backend: Option<String>,
    /// The result of a connection from the API server's host. `None`: it is a member, and was not tested.
    reply: Option<PortReply>,
}

impl EndpointList {
    /// Returns `None` if the host was not inspected or has no API server. Requests a test of each endpoint that is not
    /// a member of `now`, because it may be a former member, an alias or a load balancer.
    pub fn read(cluster: &ClusterConfig, host: &Host, now: &Model, observations: &Observations) -> Option<Self> {
        let kubernetes = &peek_service(observations, host)?.kubernetes;
        let addresses = kubernetes.api_server_endpoints.iter().filter_map(|url| parse_url(url));
        let endpoints: Vec<Endpoint> =
            addresses.map(|address| Endpoint::identify(address, cluster, host, now, observations)).collect();
        if endpoints.is_empty() {
            return None;
        }

        Some(Self {
            host: host.name.clone(),
            manifest: kubernetes.api_server_manifest.clone(),
            is_of_cluster: endpoints.iter().any(|endpoint| endpoint.is_of_cluster(cluster, now)),
            endpoints,
        })
    }

    /// The listed members that serve clients in this model. A learner refuses their requests.
    pub fn serving_members<'m>(&self, model: &'m Model) -> Vec<&'m ModelMember> {
        let mut serving = self.listed_members(model);
        serving.retain(|member| !member.learner && !model.is_down(member));
        serving
    }

    pub fn listed_members<'m>(&self, model: &'m Model) -> Vec<&'m ModelMember> {
        let is_listed = |member: &&ModelMember| self.endpoints.iter().any(|endpoint| endpoint.leads_to(member));
        model.members.iter().filter(is_listed).collect()
    }

    /// The endpoints that are no members and accept no connection.
    pub fn stale_urls(&self) -> Vec<String> {
        self.urls_with(PortReply::Closed)
    }

    /// The endpoints that are no members but accept connections, such as load balancers.
    pub fn indirect_urls(&self) -> Vec<String> {
        self.urls_with(PortReply::Open)
    }

    /// The endpoints that are no members and could not be tested.
    pub fn untested_urls(&self) -> Vec<String> {
        self.urls_with(PortReply::Unknown)
    }

    fn urls_with(&self, reply: PortReply) -> Vec<String> {
        let matching = self.endpoints.iter().filter(|endpoint| endpoint.reply == Some(reply));
        matching.map(|endpoint| endpoint.address.url()).collect()
    }

    pub fn is_wholly_stale(&self) -> bool {
        self.stale_urls().len() == self.endpoints.len()
    }

    /// Whether it has only the member on its own host, as with kubeadm.
    pub fn is_local_only(&self) -> bool {
        self.endpoints.iter().all(|endpoint| endpoint.backend.as_ref() == Some(&self.host))
    }

    /// The flag with the endpoints that still work, and these members. It keeps the scheme, because the API server may
    /// have no client certificate.
    fn format_flag(&self, cluster: &ClusterConfig, members: &[&ModelMember]) -> String {
        let is_https = self.endpoints.iter().any(|endpoint| endpoint.address.is_https);
        let mut urls = self.indirect_urls();
        for member in members {
            let in_inventory = member.host.as_ref().and_then(|host| cluster.host(host)?.client_url.as_ref());
            let known = member.client_urls.iter().chain(in_inventory).filter_map(|url| parse_url(url));
            let best = known.min_by_key(|address| (address.is_local(), address.is_https != is_https));
            urls.extend(best.map(|address| address.url()));
        }

        urls.sort();
        urls.dedup();
        format!("--etcd-servers={}", urls.join(","))
    }
}

/// A change of `--etcd-servers` that the operator has to make.
#[derive(Clone, Debug)]
pub struct FlagEdit {
    hosts: Vec<String>,
    manifest: String,
    pub flag: String,
}

impl FlagEdit {
    /// The words before the flag.
    pub fn describe(&self) -> String {
        // kubelet restarts an API server as soon as its manifest changes.
        let pace = if self.hosts.len() > 1 { ", one at a time," } else { "," };
        format!("On {}{pace} set this flag in {}", and_list(&self.hosts), self.manifest)
    }
}

/// The edits that point these API servers at these members. Hosts that need the same edit share one.
pub fn list_edits(lists: &[&EndpointList], cluster: &ClusterConfig, members: &[&ModelMember]) -> Vec<FlagEdit> {
    let mut edits: IndexMap<(String, String), Vec<String>> = IndexMap::new();
    for list in lists {
        let flag = list.format_flag(cluster, members);
        edits.entry((list.manifest.clone(), flag)).or_default().push(list.host.clone());
    }
    edits.into_iter().map(|((manifest, flag), hosts)| FlagEdit { hosts, manifest, flag }).collect()
}

/// Like [`list_edits`], as a hint.
pub fn suggest_flags(lists: &[&EndpointList], cluster: &ClusterConfig, members: &[&ModelMember]) -> Hint {
    let mut hint = Hint::default();
    for edit in list_edits(lists, cluster, members) {
        hint = hint.line(Hint::repair(format!("{}:\n{}", edit.describe(), edit.flag)));
    }
    hint
}

/// `API server on a`, or `API servers on a and b`.
pub fn name_api_servers(lists: &[&EndpointList]) -> String {
    let hosts: Vec<String> = lists.iter().map(|list| list.host.clone()).collect();
    let plural = if hosts.len() == 1 { "" } else { "s" };
    format!("API server{plural} on {}", and_list(&hosts))
}

impl Endpoint {
    fn identify(
        address: Address,
        cluster: &ClusterConfig,
        own: &Host,
        now: &Model,
        observations: &Observations,
    ) -> Self {
        let backend = find_backend(cluster, own, &address, observations);
        let mut endpoint = Self { address, backend, reply: None };
        if endpoint.is_member(now) {
            return endpoint;
        }

        let probe = op::ProbePort { address: endpoint.address.host.clone(), port: endpoint.address.port };
        let Ok(port) = observations.query_host(&own.name, probe) else {
            return Self { reply: Some(PortReply::Unknown), ..endpoint };
        };

        let mut aliases = port.resolved.iter().map(|ip| Address { host: ip.to_string(), ..endpoint.address });
        let backend = aliases.find_map(|alias| find_backend(cluster, own, &alias, observations));
        // A name with several addresses does not depend on one member.
        if port.resolved.len() == 1 && endpoint.backend.is_none() {
            endpoint.backend = backend;
        }
        if !endpoint.is_member(now) {
            endpoint.reply = Some(port.reply);
        }
        endpoint
    }

    fn is_member(&self, model: &Model) -> bool {
        model.members.iter().any(|member| self.leads_to(member))
    }

    fn leads_to(&self, member: &ModelMember) -> bool {
        self.backend.is_some() && self.backend == member.host || self.is_among(&member.client_urls)
    }

    fn is_of_cluster(&self, cluster: &ClusterConfig, now: &Model) -> bool {
        self.backend.is_some() || self.is_member(now) || self.is_among(&cluster.endpoints)
    }

    /// A loopback address is among no URLs, because it means another machine in each place.
    fn is_among(&self, urls: &[String]) -> bool {
        let mut addresses = urls.iter().filter_map(|url| parse_url(url));
        !self.address.is_loopback() && addresses.any(|other| other.host_and_port() == self.address.host_and_port())
    }
}
