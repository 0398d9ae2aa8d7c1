//! Where a password may be sent without TLS: to URLs that the operator has configured. URLs that members advertise or that DNS returns
//! are not the operator's choice.

use std::collections::BTreeSet;

use super::target_of;
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::Address;

/// The ports, as `name:port`, that may be sent a password in clear text.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ClearText {
    /// The whole cluster was configured without TLS.
    Everywhere,
    Only(BTreeSet<String>),
}

impl ClearText {
    pub(super) fn of(cluster: &ClusterConfig) -> Self {
        let discovered = |url: &&String| cluster.discovery.is_some() && cluster.endpoints.contains(url);
        let hosts = cluster.hosts.iter().filter_map(|host| host.client_url.as_ref());
        let configured = cluster.endpoints.iter().chain(hosts).filter(|url| !discovered(url));
        let configured: Vec<Address> = configured.filter_map(|url| target_of(url).ok()).collect();
        let is_whole = cluster.discovery.is_none() && !configured.is_empty();
        if is_whole && configured.iter().all(|target| !target.is_https) {
            return Self::Everywhere;
        }
        let plain = configured.iter().filter(|target| !target.is_https);
        Self::Only(plain.map(Address::host_and_port).collect())
    }

    pub(super) fn is_chosen(&self, authority: &str) -> bool {
        match self {
            Self::Everywhere => true,
            Self::Only(chosen) => chosen.contains(authority),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::{Discovery, Host};
    use crate::cluster::inventory::ClusterEntry;

    fn cluster(endpoints: &[&str]) -> ClusterConfig {
        let mut cluster = ClusterEntry::empty("c").config;
        cluster.endpoints = endpoints.iter().map(ToString::to_string).collect();
        cluster
    }

    fn may(cluster: &ClusterConfig, authority: &str) -> bool {
        ClearText::of(cluster).is_chosen(authority)
    }

    #[test]
    fn a_password_is_sent_without_tls_only_to_configured_urls() {
        let secure = cluster(&["https://a:2379"]);
        assert!(!may(&secure, "a:2379") && !may(&secure, "b:2378"));
        let mixed = cluster(&["https://a:2379", "http://b:2379"]);
        assert!(may(&mixed, "b:2379") && !may(&mixed, "a:2378"));
        let plain = cluster(&["http://a:2379"]);
        assert!(may(&plain, "a:2379") && may(&plain, "b:2379"), "other members of a cluster without TLS");
    }

    #[test]
    fn urls_from_dns_get_no_password_without_tls() {
        let mut found = cluster(&["http://a:2379"]);
        found.hosts = vec![Host { client_url: Some("http://a:2379".to_owned()), ..Host::named("a") }];
        found.discovery = Some(Discovery { domain: "example.org".to_owned(), name: None });
        assert!(!may(&found, "a:2379"));
        found.hosts[0].client_url = Some("http://a:12379".to_owned());
        assert!(may(&found, "a:12379"));
    }
}
