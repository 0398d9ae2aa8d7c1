//! The TCP listeners of a host, and which of etcd's ports they occupy.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::ServiceState;

/// Where etcd is configured to listen.
struct ListenAddress {
    /// Unset for a host name, and for the address that means all.
    ip: Option<IpAddr>,
    port: u16,
}

impl ListenAddress {
    fn parse(url: &str) -> Option<Self> {
        let url = url::Url::parse(url.trim()).ok()?;
        let ip = match url.host()? {
            url::Host::Ipv4(address) => Some(IpAddr::from(address)),
            url::Host::Ipv6(address) => Some(IpAddr::from(address)),
            url::Host::Domain(_) => None,
        };
        Some(Self { ip: ip.filter(|ip| !ip.is_unspecified()), port: url.port_or_known_default()? })
    }

    /// A proxy may use the same port at another address.
    fn is_occupied_by(&self, listener: &SocketAddr) -> bool {
        let is_same_ip = listener.ip().is_unspecified() || self.ip.is_none_or(|ip| ip == listener.ip());
        listener.port() == self.port && is_same_ip
    }
}

/// The client and peer ports with a listener at etcd's own addresses.
pub(super) fn list_open_ports(host: &Host, service: &ServiceState, frame: &Frame) -> Vec<u16> {
    let listeners = frame.text("listen").unwrap_or_default();
    let listeners: Vec<SocketAddr> = listeners.lines().filter_map(parse_proc_address).collect();

    let mut ports = BTreeSet::new();
    for (key, inventory_url, default_port) in
        [("listen-client-urls", &host.client_url, 2379), ("listen-peer-urls", &host.peer_url, 2380)]
    {
        let urls = service.setting(key).or(inventory_url.as_deref()).unwrap_or_default();
        let mut addresses: Vec<ListenAddress> = urls.split(',').filter_map(ListenAddress::parse).collect();
        if addresses.is_empty() {
            addresses.push(ListenAddress { ip: None, port: default_port });
        }

        for address in addresses {
            if listeners.iter().any(|listener| address.is_occupied_by(listener)) {
                ports.insert(address.port);
            }
        }
    }
    ports.into_iter().collect()
}

/// In /proc/net/tcp, each group of four bytes is one number in the processor's byte order.
pub(super) fn parse_proc_address(text: &str) -> Option<SocketAddr> {
    let (address, port) = text.trim().split_once(':')?;
    let word = |at: usize| Some(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_le_bytes());
    let bytes = (0..address.len()).step_by(8).map(word).collect::<Option<Vec<_>>>()?.concat();
    let address = match <[u8; 4]>::try_from(bytes.as_slice()) {
        Ok(four) => IpAddr::from(four),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some(SocketAddr::new(address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_port_of_a_proxy_at_another_address_is_not_etcds() {
        let open = |urls: &str| {
            // 127.0.0.1:2379, 10.0.0.1:2380, [::]:2381
            let listen = "0100007F:094B\n0100000A:094C\n00000000000000000000000000000000:094D";
            let records = format!("listen:{}\n{listen}\nend x 0\n", listen.len());
            let frame = Frame::parse(records.as_bytes(), "x").unwrap();
            let host =
                Host { client_url: Some(urls.to_owned()), peer_url: Some("http://e:1".to_owned()), ..Host::named("h") };
            list_open_ports(&host, &ServiceState::default(), &frame)
        };
        for (urls, ports) in [
            ("http://10.0.0.1:2379", &[][..]),
            ("http://127.0.0.1:2379", &[2379][..]),
            ("http://0.0.0.0:2379,http://etcd-1:2380", &[2379, 2380][..]),
            ("http://10.0.0.1:2381", &[2381][..]),
        ] {
            assert_eq!(open(urls), ports, "{urls}");
        }
    }
}
