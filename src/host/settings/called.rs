//! Whether etcd listens at the URLs at which peers and clients call it.

use std::net::IpAddr;

use super::{ConfigState, env_var_name};
use crate::cluster::inventory::address::{Address, parse_url};

/// The setting with the addresses for peers.
pub const FOR_PEERS: &str = "listen-peer-urls";
const FOR_CLIENTS: &str = "listen-client-urls";

/// A URL at which a member is called, and the setting that must listen there.
pub struct AdvertisedUrl<'a> {
    pub setting: &'static str,
    pub at: &'a str,
    /// The caller may run on the host itself, where the name in the URL may lead to a loopback address.
    may_be_local: bool,
}

impl<'a> AdvertisedUrl<'a> {
    /// The URL at which the other members call a member.
    pub fn by_peers(at: &'a str) -> Self {
        Self { setting: FOR_PEERS, at, may_be_local: false }
    }

    /// The URL at which clients call a member.
    pub fn by_clients(at: &'a str, may_be_local: bool) -> Self {
        Self { setting: FOR_CLIENTS, at, may_be_local }
    }

    /// Whether an etcd with these listen addresses responds at the URL. `None`, they are not set yet: yes.
    pub fn is_served_by(&self, listen: Option<&str>) -> bool {
        let (Some(listen), Some(called)) = (listen, parse_url(self.at)) else {
            return true;
        };
        let responses = |listener: Address| {
            let may_be_loopback = self.may_be_local && is_name(&called) && listener.is_loopback();
            let host = called.host.clone();
            hears(&listener, &called) || may_be_loopback && Address { host, ..listener } == called
        };
        listen.split(',').filter_map(parse_url).any(responses)
    }

    /// The reason why connections would fail, and the line that corrects it.
    pub fn connection_problem(&self, config: &ConfigState) -> Option<(String, String)> {
        let set = config.known(self.setting).value()?;
        if self.is_served_by(Some(set)) {
            return None;
        }
        let saw = format!("{} is {set}: a call to {} would not reach it", self.setting, self.at);
        let mut listener = parse_url(self.at)?;
        if is_name(&listener) {
            "0.0.0.0".clone_into(&mut listener.host);
        }
        Some((saw, format!("{}=\"{}\"", env_var_name(self.setting), listener.url())))
    }
}

fn is_name(place: &Address) -> bool {
    place.host.parse::<IpAddr>().is_err()
}

/// Whether a client that calls `called` reaches `listener`, judged by the addresses.
pub fn hears(listener: &Address, called: &Address) -> bool {
    listener.is_https == called.is_https && listener.port == called.port && reaches(listener, called)
}

/// Like `hears`, but compares only the hosts. A name may lead to any address, so it counts as reaching every listener except one on a
/// loopback address, which other hosts cannot reach.
pub fn reaches(listener: &Address, called: &Address) -> bool {
    match (listener.host.parse::<IpAddr>(), called.host.parse::<IpAddr>()) {
        (Ok(listener), Ok(called)) => listener.is_unspecified() || listener == called,
        _ => !listener.is_loopback() || called.is_loopback(),
    }
}
