//! Checks that etcd listens at the URLs that peers and clients connect to.

use std::net::IpAddr;

use super::{ConfigState, env_var_name};
use crate::cluster::inventory::address::{Address, parse_url};

/// The setting with the addresses for peers.
pub const LISTEN_PEER_URLS: &str = "listen-peer-urls";
pub const LISTEN_CLIENT_URLS: &str = "listen-client-urls";

/// A URL at which a member is called, and the setting that must listen there.
pub struct AdvertisedUrl<'a> {
    pub setting: &'static str,
    pub at: &'a str,
    /// The caller may run on the host itself, where the name in the URL may lead to a loopback address.
    may_be_local: bool,
}

/// Why connections to an advertised URL would fail.
pub struct ConnectionProblem {
    pub reason: String,
    /// The line of an environment file that corrects it.
    pub correction: String,
}

impl<'a> AdvertisedUrl<'a> {
    /// The URL at which the other members call a member.
    pub fn by_peers(at: &'a str) -> Self {
        Self { setting: LISTEN_PEER_URLS, at, may_be_local: false }
    }

    /// The URL at which clients call a member.
    pub fn by_clients(at: &'a str, may_be_local: bool) -> Self {
        Self { setting: LISTEN_CLIENT_URLS, at, may_be_local }
    }

    /// Whether an etcd with these listen addresses responds at the URL. Addresses that are not set yet pass.
    pub fn is_served_by(&self, listen: Option<&str>) -> bool {
        let (Some(listen), Some(called)) = (listen, parse_url(self.at)) else {
            return true;
        };
        let serves = |listener: Address| {
            let may_be_loopback = self.may_be_local && is_name(&called) && listener.is_loopback();
            let host = called.host.clone();
            accepts_connections_to(&listener, &called) || may_be_loopback && Address { host, ..listener } == called
        };
        listen.split(',').filter_map(parse_url).any(serves)
    }

    pub fn find_connection_problem(&self, config: &ConfigState) -> Option<ConnectionProblem> {
        let listen = config.known(self.setting).value()?;
        if self.is_served_by(Some(listen)) {
            return None;
        }

        let reason = format!("{} is {listen}: a call to {} would not reach it", self.setting, self.at);
        let mut listener = parse_url(self.at)?;
        if is_name(&listener) {
            "0.0.0.0".clone_into(&mut listener.host);
        }
        let correction = format!("{}=\"{}\"", env_var_name(self.setting), listener.url());
        Some(ConnectionProblem { reason, correction })
    }
}

fn is_name(address: &Address) -> bool {
    address.host.parse::<IpAddr>().is_err()
}

/// Whether a client that calls `called` reaches `listener`, judged by the addresses.
pub fn accepts_connections_to(listener: &Address, called: &Address) -> bool {
    listener.is_https == called.is_https && listener.port == called.port && matches_host(listener, called)
}

/// Ignores schemes and ports. A name may resolve to any address, so it matches every listener except one on a loopback
/// address, which other hosts cannot reach.
pub fn matches_host(listener: &Address, called: &Address) -> bool {
    match (listener.host.parse::<IpAddr>(), called.host.parse::<IpAddr>()) {
        (Ok(listener), Ok(called)) => listener.is_unspecified() || listener == called,
        _ => !listener.is_loopback() || called.is_loopback(),
    }
}
