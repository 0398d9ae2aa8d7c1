//! Whether the other members can still reach this one. Its host may have a new address, name or port.

use std::net::IpAddr;

use super::DataDirState;
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::service::ServiceState;

/// A peer URL in the data that the settings or the inventory contradict.
pub struct DoubtedPeerUrl {
    pub url: String,
    /// The URL is still valid if one of these host names resolves to the host.
    pub names: Vec<String>,
}

impl DataDirState {
    /// Without a contradiction the URL is trusted, because a host behind a router does not know the address that others
    /// use.
    pub fn find_doubted_peer_url(&self, host: &Host, service: &ServiceState) -> Option<DoubtedPeerUrl> {
        let own = self.own_member()?;
        let registered: Vec<Address> = own.peer_urls.iter().filter_map(|url| parse_url(url)).collect();

        let mut configured = parse_urls(service.setting("initial-advertise-peer-urls").unwrap_or_default());
        configured.extend(host.peer_url.as_deref().and_then(parse_url));
        if registered.is_empty() || configured.iter().all(|url| registered.contains(url)) {
            return None;
        }

        let listeners = parse_urls(service.setting("listen-peer-urls").unwrap_or("http://localhost:2380"));
        let has_listener =
            |url: &Address| listeners.iter().any(|at| (at.is_https, at.port) == (url.is_https, url.port));
        let names = registered.into_iter().filter(has_listener).map(|url| url.host).collect();
        Some(DoubtedPeerUrl { url: own.peer_urls.first()?.clone(), names })
    }
}

/// Reads the records of `op_addresses`.
pub fn resolves_to_host(records: &Frame) -> bool {
    let parse_addresses = |key: &str| -> Vec<IpAddr> {
        let text = records.text(key).unwrap_or_default();
        text.split_whitespace().filter_map(|word| word.parse().ok()).collect()
    };

    let own = parse_addresses("own");
    parse_addresses("named").iter().any(|address| address.is_loopback() || own.contains(address))
}

fn parse_urls(text: &str) -> Vec<Address> {
    text.split(',').filter_map(parse_url).collect()
}
