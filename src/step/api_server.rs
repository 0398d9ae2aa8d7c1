//! Which members an API server in a static pod uses, according to its `--etcd-servers`.

pub mod endpoints;

use std::net::IpAddr;

use super::briefing::NextStep;
use crate::base::humanize::and_list;
use crate::base::quote::join;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::service::ServiceState;
use crate::op::{Observations, Query};

/// The port of etcd's client URLs if nothing names another.
const CLIENT_PORT: u16 = 2379;

/// An API server that stores its data in this cluster.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ApiServer {
    /// The host that it runs on.
    pub host: String,
    /// For each of its endpoints, the host of that member. `None`: the host is unknown, as behind a load balancer.
    backends: Vec<Option<String>>,
}

impl ApiServer {
    /// The API server on this host. `None`: there is none, it uses another etcd cluster, or the host was not inspected.
    pub fn find_on_host(cluster: &ClusterConfig, name: &str, observations: &Observations) -> Option<Self> {
        let own = cluster.host(name)?;
        let urls = &peek_service(observations, own)?.kubernetes.api_server_endpoints;
        let addresses: Vec<Address> = urls.iter().filter_map(|url| parse_url(url)).collect();
        let backends: Vec<Option<String>> =
            addresses.iter().map(|address| find_backend(cluster, own, address, observations)).collect();
        let mut endpoints = cluster.endpoints.iter().filter_map(|url| parse_url(url));
        let is_listed = endpoints.any(|endpoint| {
            addresses
                .iter()
                .any(|address| !address.is_loopback() && address.host_and_port() == endpoint.host_and_port())
        });
        (is_listed || backends.iter().any(Option::is_some)).then(|| Self { host: own.name.clone(), backends })
    }

    /// Whether it can work with the members on these hosts.
    pub fn is_served_by(&self, members: &[String]) -> bool {
        let is_member = |host: &String| members.contains(host);
        self.backends.iter().flatten().any(is_member) || self.backends.iter().all(Option::is_none)
    }
}

/// The next steps that replace control plane nodes whose members are gone.
pub fn list_node_replacement_steps(departed: &[String]) -> Vec<NextStep> {
    let mut steps = Vec::new();
    if !departed.is_empty() {
        let text = format!("Delete {} from Kubernetes", and_list(departed));
        steps.push(NextStep::new(text, format!("kubectl delete node {}", join(departed))));
    }
    steps.push(NextStep::new("Add each new control plane node, on that node", "kubeadm join --control-plane ..."));
    steps
}

fn peek_service<'a>(observations: &'a Observations, host: &Host) -> Option<&'a ServiceState> {
    observations.peek(&Query::service(&host.name))
}

/// The host whose etcd a client on `own` reaches at this address.
fn find_backend(cluster: &ClusterConfig, own: &Host, address: &Address, observations: &Observations) -> Option<String> {
    let mut candidates = cluster.hosts.iter().filter(|host| !address.is_loopback() || host.name == own.name);
    let backend = candidates.find(|host| serves_address(host, peek_service(observations, host), address));
    backend.map(|host| host.name.clone())
}

fn serves_address(host: &Host, service: Option<&ServiceState>, address: &Address) -> bool {
    let known = client_addresses(host, service);
    let has_port =
        known.iter().any(|known| known.port == address.port) || known.is_empty() && address.port == CLIENT_PORT;
    if !has_port {
        return false;
    }
    if address.is_loopback() || address.host == host.name || known.iter().any(|known| known.host == address.host) {
        return true;
    }

    // If etcd listens on single addresses, another address of the host may belong to a load balancer.
    let is_wildcard = |known: &Address| known.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    let own_addresses = service.and_then(|service| service.start_environment.addresses.as_ref());
    known.iter().any(is_wildcard) && own_addresses.into_iter().flatten().any(|ip| ip.to_string() == address.host)
}

/// The addresses at which clients reach etcd on this host.
fn client_addresses(host: &Host, service: Option<&ServiceState>) -> Vec<Address> {
    let settings = ["listen-client-urls", "advertise-client-urls"].into_iter().filter_map(|key| service?.setting(key));
    settings.flat_map(|urls| urls.split(',')).chain(host.client_url.as_deref()).filter_map(parse_url).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::KubernetesState;
    use crate::op::Observation;

    /// For an API server on `a`: whether `b` can serve it.
    fn classify(endpoints: &str) -> Option<bool> {
        let host = |name: &str| Host { client_url: Some(format!("https://{name}.example:2379")), ..Host::named(name) };
        let cluster = ClusterConfig {
            endpoints: vec!["https://balancer:2379".to_owned()],
            hosts: vec![host("a"), host("b")],
            ..ClusterConfig::default()
        };
        let api_server_endpoints = endpoints.split(',').map(str::to_owned).collect();
        let service = ServiceState {
            kubernetes: KubernetesState { api_server_endpoints, ..KubernetesState::default() },
            ..ServiceState::default()
        };
        let observations: Observations =
            [(Query::service("a"), Observation::Host(service.into()))].into_iter().collect();
        let found = ApiServer::find_on_host(&cluster, "a", &observations)?;
        Some(found.is_served_by(&["b".to_owned()]))
    }

    #[test]
    fn an_api_server_belongs_to_the_cluster_that_its_endpoints_name() {
        assert_eq!(classify("https://127.0.0.1:2379"), Some(false));
        assert_eq!(classify("https://a.example:2379"), Some(false));
        assert_eq!(classify("https://a.example:2379,https://b.example:2379"), Some(true));
        assert_eq!(classify("https://balancer:2379"), Some(true));
        assert_eq!(classify("https://127.0.0.1:4001"), None, "another etcd on the same host");
        assert_eq!(classify("https://elsewhere:2379"), None);
        assert_eq!(classify(""), None);
    }
}
