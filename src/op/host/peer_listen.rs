//! Listens briefly on the peer port, with the host's peer certificate if peers use TLS. The listener exits after the
//! expected number of connections, after a few seconds, or when etcdops disconnects.

use super::script::{EntryPoint, Script, ScriptVariables};
use super::{HostQuery, Inspection, Op, PeerState, peer};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::service::ServiceState;
use crate::host::settings::next_start::{LISTENERS, listeners_conflict};

#[derive(Clone, Debug, PartialEq)]
pub struct PeerListen {
    /// The host in the peer URL.
    pub address: String,
    pub port: u16,
    pub connections: Option<u32>,
    pub tls: bool,
}

impl Op for PeerListen {
    fn description(&self) -> String {
        format!("listen on the peer port {}", self.port)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::PeerListen).with("port", self.port).with_optional("count", self.connections))
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Simultaneous)
    }

    fn script_variables(&self, _host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        let mut values = peer::script_variables(service, self.tls, peer::ConnectionSide::Server);
        values.push(("free", free_address(self, service).unwrap_or_default()));
        Ok(values)
    }
}

impl HostQuery for PeerListen {
    type Response = PeerState;

    fn parse_response(records: &Frame) -> Result<PeerState, String> {
        Ok(peer::parse_response(records))
    }
}

/// The address and port for the test listener, if the host has that address and etcd does not listen on it.
fn free_address(PeerListen { address, port, .. }: &PeerListen, service: &ServiceState) -> Option<String> {
    let ip = address.parse().ok()?;
    let wanted = Address { is_https: false, host: address.clone(), port: *port };
    let urls =
        LISTENERS.iter().flat_map(|listener| service.setting(listener.key).unwrap_or(listener.default).split(','));
    let is_taken = urls.filter_map(parse_url).any(|place| listeners_conflict(&place, &wanted));
    let is_own = service.start_environment.addresses.as_ref().is_some_and(|own| own.contains(&ip));
    (is_own && !is_taken).then(|| wanted.host_and_port())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    fn listen(address: &str, port: u16) -> PeerListen {
        PeerListen { address: address.to_owned(), port, connections: None, tls: true }
    }

    #[test]
    fn the_temporary_listener_leaves_the_addresses_of_etcd_alone() {
        let setting = Setting { value: "https://10.0.0.1:2379".to_owned(), from: SettingFrom::Flag };
        let settings = [("listen-client-urls".to_owned(), setting)].into();
        let mut service = ServiceState { settings, ..ServiceState::default() };
        service.start_environment.addresses = Some(vec!["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]);
        let free = |address: &str| free_address(&listen(address, 2379), &service);
        assert_eq!(free("10.0.0.2").as_deref(), Some("10.0.0.2:2379"));
        assert_eq!(free("10.0.0.1"), None, "etcd itself listens there");
        assert_eq!(free("192.0.2.1"), None, "calls to it are forwarded to the host");
        assert_eq!(free("etcd-1"), None);
    }
}
