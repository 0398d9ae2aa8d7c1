//! Finds addresses that etcd cannot listen on.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr};

use super::{StartEnvironment, StartFault, name_in_source};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::settings::ConfigState;

/// A setting with URLs at which etcd listens.
#[derive(Clone, Copy, Debug)]
pub struct Listener {
    pub key: &'static str,
    /// etcd's own default.
    pub default: &'static str,
}

pub const LISTENERS: [Listener; 3] = [
    Listener { key: "listen-peer-urls", default: "http://localhost:2380" },
    Listener { key: "listen-client-urls", default: "http://localhost:2379" },
    Listener { key: "listen-metrics-urls", default: "" },
];

/// A port that etcd would have to open twice: it does not start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SharedPort {
    port: u16,
    /// The two settings that name it.
    settings: [&'static str; 2],
}

impl SharedPort {
    /// Finds the first conflict among the listen URLs.
    pub fn find<'s>(setting_value: impl Fn(&str) -> Option<&'s str>) -> Option<Self> {
        // etcd may open a port more than once then.
        if setting_value("socket-reuse-port").is_some_and(|set| set != "false") {
            return None;
        }
        let mut known: Vec<(&'static str, Address)> = Vec::new();
        for Listener { key: setting, default } in LISTENERS {
            let addresses: Vec<Address> =
                setting_value(setting).unwrap_or(default).split(',').filter_map(parse_url).collect();
            for address in &addresses {
                if let Some((other, _)) = known.iter().find(|(_, other)| listeners_conflict(other, address)) {
                    return Some(Self { port: address.port, settings: [*other, setting] });
                }
            }
            known.extend(addresses.into_iter().map(|address| (setting, address)));
        }
        None
    }
}

impl fmt::Display for SharedPort {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [one, other] = self.settings;
        write!(out, "{one} and {other} both need port {}", self.port)
    }
}

/// Whether only one of the two can be open. A listener on all addresses of a port excludes every other one.
pub fn listeners_conflict(one: &Address, other: &Address) -> bool {
    let parse_ip = |address: &Address| match address.host.as_str() {
        "localhost" => Some(IpAddr::from(Ipv4Addr::LOCALHOST)),
        host => host.parse().ok(),
    };
    let overlap = match (parse_ip(one), parse_ip(other)) {
        (Some(first), Some(second)) => first == second || first.is_unspecified() || second.is_unspecified(),
        _ => one.host == other.host,
    };
    // With port 0 the system chooses one.
    overlap && one.port == other.port && one.port != 0
}

pub(super) fn find_faults(config: &ConfigState, ground: &StartEnvironment) -> Vec<StartFault> {
    let mut found = Vec::new();
    for Listener { key, .. } in LISTENERS {
        for url in config.value(key).unwrap_or_default().split(',') {
            let Some(reason) = find_listen_error(url.trim(), ground.addresses.as_deref()) else {
                continue;
            };
            let message = format!("{}={url}, and {reason}: etcd does not start", name_in_source(config, key));
            let remedy = "name an address of the host there, or 0.0.0.0 for all";
            found.push(StartFault::fatal(config.locate_setting(key), message, remedy));
        }
    }
    if let Some(shared) = SharedPort::find(|key| config.value(key)) {
        // etcd's defaults do not exclude each other, so one of them is set.
        let is_set = |key: &&str| config.value(key).is_some();
        let key = shared.settings.into_iter().find(is_set).unwrap_or(shared.settings[0]);
        let urls = config.value(key).unwrap_or_default();
        let message = format!("{}={urls}, but {shared}: etcd does not start", name_in_source(config, key));
        found.push(StartFault::fatal(config.locate_setting(key), message, "give each of them a port of its own"));
    }
    found
}

fn find_listen_error(url: &str, addresses: Option<&[IpAddr]>) -> Option<String> {
    let addresses = addresses?;
    let url = url::Url::parse(url).ok()?;
    let address = match url.host()? {
        url::Host::Ipv4(address) => IpAddr::from(address),
        url::Host::Ipv6(address) => IpAddr::from(address),
        url::Host::Domain("localhost") => return None,
        url::Host::Domain(name) => return Some(format!("etcd listens on addresses, not on names such as {name}")),
    };
    let is_local = address.is_unspecified() || address.is_loopback() || addresses.contains(&address);
    (!is_local).then(|| format!("the host does not have the address {address}"))
}
