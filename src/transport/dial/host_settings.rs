//! Hosts whose certificates or route differ from their cluster's.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Dialer;
use crate::cluster::host::{ClusterConfig, Host, Route};
use crate::cluster::inventory::address::Address;
use crate::transport::host::Hosts;
use crate::transport::kubernetes::Forwards;
use crate::transport::target::parse_target;
use crate::transport::tls::{Tls, TlsError};

/// The settings of a host that differ from its cluster's.
pub(super) struct HostSettings {
    tls: Option<Arc<Tls>>,
    route: Option<Route>,
}

impl Dialer {
    /// A dialer for a cluster and the hosts in its inventory. Reads the certificate files.
    pub fn of_cluster(cluster: &ClusterConfig, hosts: Option<Arc<Hosts>>) -> Result<Self, TlsError> {
        let mut dialer = Self::new(Tls::load(&cluster.tls)?, cluster.route, hosts);
        dialer.forwards = Forwards::of_cluster(cluster);
        dialer.dial_timeout = dialer.dial_timeout.max(cluster.call_timeout.0);

        let host_urls = cluster.hosts.iter().flat_map(|host| [&host.client_url, &host.peer_url]).flatten();
        for url in cluster.endpoints.iter().chain(host_urls).collect::<BTreeSet<_>>() {
            let Ok(target) = parse_target(url) else { continue };
            let host = cluster.host_of_url(url);
            let tls = dialer.load_host_tls(cluster, host, url, &target)?;
            let route = host.and_then(|host| host.route);
            dialer.host_settings.insert(target.host_and_port(), HostSettings { tls, route });
        }
        Ok(dialer)
    }

    /// Loads the TLS settings for one URL, unless those of the cluster apply to it.
    fn load_host_tls(
        &self,
        cluster: &ClusterConfig,
        host: Option<&Host>,
        url: &str,
        target: &Address,
    ) -> Result<Option<Arc<Tls>>, TlsError> {
        let files = host.map_or(&cluster.tls, |host| cluster.tls_for(host));

        // The URLs that members advertise have their own names.
        let has_own_name = files.server_name != cluster.tls.server_name
            && host.is_some_and(|host| host.client_url.as_deref() == Some(url));
        let is_endpoint = cluster.endpoints.iter().any(|endpoint| endpoint == url);
        let server_name = files.server_name.clone().filter(|_| has_own_name || is_endpoint);

        let is_on_loopback = self.forwards.is_some()
            || host.is_some_and(|host| target.is_host_loopback() && cluster.route_to(host) == Route::Ssh);
        let has_own_files = host.is_some_and(|host| host.tls.is_some());
        if !is_on_loopback && server_name.is_none() && !has_own_files {
            return Ok(None);
        }

        let mut tls = Tls::load(files)?.with_server_name(server_name);
        // A configured CA always applies, so that an edit of the StatefulSet cannot turn verification off.
        if files.ca.is_none() && cluster.statefulset.as_ref().is_some_and(|set| set.uses_auto_tls) {
            tls = tls.accept_any_server();
        }
        if is_on_loopback {
            tls = tls.on_loopback();
        }
        Ok(Some(Arc::new(tls)))
    }

    pub(super) fn tls_for(&self, target: &Address) -> &Tls {
        let settings = self.host_settings.get(&target.host_and_port());
        settings.and_then(|settings| settings.tls.as_deref()).unwrap_or(&self.tls)
    }

    /// Without a host that serves the port, ssh cannot lead there: the error of the direct connection then counts.
    pub(super) fn route_to(&self, target: &Address) -> Route {
        let settings = self.host_settings.get(&target.host_and_port());
        match settings.and_then(|settings| settings.route).unwrap_or(self.route) {
            Route::Auto if !self.hosts.as_ref().is_some_and(|hosts| hosts.serves(target)) => Route::Direct,
            route => route,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::TlsFiles;
    use crate::cluster::inventory::ClusterEntry;

    #[test]
    fn a_host_may_have_its_own_route_and_certificates() {
        let mut cluster = ClusterEntry::empty("c").config;
        cluster.hosts = vec![Host {
            client_url: Some("https://[::1]:2379".into()),
            route: Some(Route::Ssh),
            tls: Some(TlsFiles::default()),
            ..Host::named("a")
        }];
        let dialer = Dialer::of_cluster(&cluster, None).unwrap();
        let target = |url: &str| parse_target(url).unwrap();
        assert_eq!(dialer.route_to(&target("https://[::1]:2379")), Route::Ssh);
        assert_eq!(dialer.route_to(&target("https://[::1]:2380")), Route::Direct);
        assert!(!std::ptr::eq(dialer.tls_for(&target("https://[::1]:2379")), &raw const dialer.tls));
        assert!(std::ptr::eq(dialer.tls_for(&target("https://b:2379")), &raw const dialer.tls));
    }

    #[test]
    fn ssh_is_tried_after_a_direct_connection_only_if_it_leads_there() {
        let mut cluster = ClusterEntry::empty("c").config;
        cluster.route = Route::Auto;
        cluster.hosts = vec![Host::named("a")];
        let hosts = Hosts::new(Arc::new(cluster.clone()), &crate::transport::host::login::Logins::default());
        let dialer = Dialer::of_cluster(&cluster, Some(Arc::new(hosts))).unwrap();
        for (url, route) in [("https://a:2379", Route::Auto), ("https://hooks.example.org", Route::Direct)] {
            assert_eq!(dialer.route_to(&parse_target(url).unwrap()), route, "{url}");
        }
    }
}
