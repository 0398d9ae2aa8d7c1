//! Connects to another host's peer port in the same way as this host's etcd.

use std::net::IpAddr;

use super::peer;
use super::script::{EntryPoint, Script, ScriptVariables};
use super::{HostQuery, Inspection, Op, PeerState};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::parse_url;
use crate::host::service::ServiceState;
use crate::host::settings::called::LISTEN_PEER_URLS;

/// The address to which Debian resolves the host's own name.
const HOSTNAME_LOOPBACK: &str = "127.0.1.1";

#[derive(Clone, Debug, PartialEq)]
pub struct PeerReach {
    pub address: String,
    pub port: u16,
    pub tls: bool,
    /// The other host may not listen yet: retry for a while after a refusal.
    pub retry_refused: bool,
}

impl Op for PeerReach {
    fn description(&self) -> String {
        format!("reach the peer port {}:{}", self.address, self.port)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::PeerReach)
            .with("address", &self.address)
            .with("port", self.port)
            .flag("patient", self.retry_refused))
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Simultaneous)
    }

    fn script_variables(&self, _host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        let mut values = peer::script_variables(service, self.tls, peer::ConnectionSide::Client);
        values.push(("mine", own_addresses(self, service)));
        Ok(values)
    }
}

impl HostQuery for PeerReach {
    type Response = PeerState;

    fn parse_response(records: &Frame) -> Result<PeerState, String> {
        Ok(peer::parse_response(records))
    }
}

/// The addresses on which this host's etcd listens on the tested port. A new peer URL that resolves to one of them
/// would not reach the other member.
fn own_addresses(op: &PeerReach, service: &ServiceState) -> String {
    let PeerReach { port, retry_refused: true, .. } = op else { return String::new() };
    let listeners =
        service.setting(LISTEN_PEER_URLS).unwrap_or_default().split(',').filter_map(|url| parse_url(url.trim()));
    let mut own = Vec::new();
    for listener in listeners.filter(|listener| listener.port == *port) {
        if listener.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
            own.push(HOSTNAME_LOOPBACK.to_owned());
            own.extend(service.start_environment.addresses.iter().flatten().map(IpAddr::to_string));
        } else {
            own.push(listener.host);
        }
    }
    own.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    #[test]
    fn own_addresses_follow_the_listen_urls() {
        let own = |listens: &str, retry_refused: bool| {
            let setting = Setting { value: listens.to_owned(), from: SettingFrom::Flag };
            let mut service =
                ServiceState { settings: [(LISTEN_PEER_URLS.to_owned(), setting)].into(), ..ServiceState::default() };
            service.start_environment.addresses = Some(vec!["127.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]);
            let address = "10.0.0.2".to_owned();
            own_addresses(&PeerReach { address, port: 2380, tls: true, retry_refused }, &service)
        };
        assert_eq!(own("https://0.0.0.0:2380", true), "127.0.1.1 127.0.0.1 10.0.0.2");
        assert_eq!(own("https://10.0.0.2:2380,https://127.0.0.1:2390", true), "10.0.0.2");
        assert_eq!(own("https://0.0.0.0:2390", true), "", "another member of the same machine");
        assert_eq!(own("https://0.0.0.0:2380", false), "", "the listed URL of a member is not in question");
    }
}
