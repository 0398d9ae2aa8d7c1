//! Hosts that no longer exist, and that the inventory lacks. A command has them only to verify that nothing responds there.

use super::load_inventory;
use crate::cluster::host::{ClusterConfig, Host, Shell};
use crate::cluster::inventory::address::{Address, check_name, parse_address};
use crate::cluster::url_policy::UrlPolicy;
use crate::session::{Context, Failure};

/// What a backup or a journal says about a lost host. None of it is trusted.
pub(crate) struct LostHost<'a> {
    pub name: &'a str,
    pub peer_urls: &'a [String],
    pub client_urls: &'a [String],
}

impl LostHost<'_> {
    /// Everything but the addresses comes from the inventory. `None`: the name is invalid, or no peer URL is valid.
    pub(crate) fn to_host(&self, template: &Host, cluster: &ClusterConfig) -> Option<Host> {
        check_name("host", self.name).ok()?;
        let peer = parse_valid_urls(self.peer_urls).min_by_key(Address::is_local)?;
        let client = parse_valid_urls(self.client_urls).find(|address| may_become_client_url(address, cluster));

        let mut host = template.clone();
        host.name = self.name.to_owned();
        host.peer_url = Some(peer.url());
        host.client_url = client.as_ref().map(Address::url);
        if let Shell::Ssh { destination, .. } = &mut host.shell {
            *destination = if peer.is_local() { self.name.to_owned() } else { peer.host };
        }
        Some(host)
    }
}

fn parse_valid_urls(urls: &[String]) -> impl Iterator<Item = Address> {
    urls.iter().filter_map(|url| parse_address(url, false).ok())
}

/// A host's client URL counts as configured. A forged one must neither change the scheme of the cluster, nor get the
/// password from an unverified server.
fn may_become_client_url(address: &Address, cluster: &ClusterConfig) -> bool {
    let has_usual_scheme = address.is_https == UrlPolicy::of(cluster).expects_tls();
    let exposes_password = !address.is_https && cluster.auth.user.is_some();
    has_usual_scheme && !exposes_password && !address.is_local()
}

impl Context {
    /// The settings that the inventory gives to a host which it does not list.
    pub(crate) fn load_host_template(&self, cluster: &str) -> Result<Host, Failure> {
        let loaded = load_inventory(&self.global, &self.process_env())?;
        Ok(loaded.inventory.cluster(cluster).map_or_else(|| Host::named(""), |entry| entry.template.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(cluster: &ClusterConfig, name: &str, peer: &str, client: &str) -> Option<Host> {
        let lost = LostHost { name, peer_urls: &[peer.to_owned()], client_urls: &[client.to_owned()] };
        lost.to_host(&Host::named(""), cluster)
    }

    fn cluster_at(endpoint: &str) -> ClusterConfig {
        ClusterConfig { endpoints: vec![endpoint.to_owned()], ..ClusterConfig::default() }
    }

    #[test]
    fn a_lost_host_is_reached_at_its_peer_address() {
        let host = convert(&cluster_at("https://new:2379"), "old", "https://10.0.0.1:2380", "https://10.0.0.1:2379");
        let expected = Host {
            name: "old".to_owned(),
            peer_url: Some("https://10.0.0.1:2380".to_owned()),
            client_url: Some("https://10.0.0.1:2379".to_owned()),
            ..Host::named("10.0.0.1")
        };
        assert_eq!(host, Some(expected));
    }

    #[test]
    fn invalid_names_and_addresses_give_no_host() {
        let cluster = cluster_at("http://new:2379");
        assert_eq!(convert(&cluster, "a;b", "http://old:2380", ""), None);
        assert_eq!(convert(&cluster, "old", "http://-v:2380", ""), None);
    }

    #[test]
    fn a_plain_client_url_is_dropped_if_it_could_get_the_password() {
        let client_url =
            |cluster: &ClusterConfig| convert(cluster, "old", "http://old:2380", "http://old:2379").unwrap().client_url;
        assert_eq!(client_url(&cluster_at("https://new:2379")), None);

        let mut plain = cluster_at("http://new:2379");
        assert_eq!(client_url(&plain).as_deref(), Some("http://old:2379"));
        plain.auth.user = Some("root".to_owned());
        assert_eq!(client_url(&plain), None);
    }
}
