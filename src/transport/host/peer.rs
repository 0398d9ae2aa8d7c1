//! The values for `peer.sh`, from the host's own configuration.

use std::net::IpAddr;

use super::Values;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::config::called::FOR_PEERS;
use crate::config::next_start::{LISTENERS, excludes};
use crate::op::host::{HostOp, ServiceSeen};

/// Debian gives it to the host's own name.
const OWN_NAME: &str = "127.0.1.1";

/// The shell variables of `peer.sh`.
pub(super) fn values(op: &HostOp, seen: &ServiceSeen) -> Values {
    let settings = &seen.config.settings;
    let set = |flag: &str, key: &str| {
        let named = settings.get(flag);
        let named = named.or_else(|| settings.get(&format!("peer-transport-security.{key}")));
        named.map(|setting| setting.value.clone()).unwrap_or_default()
    };
    let tls = matches!(op, HostOp::PeerListen { tls: true, .. } | HostOp::PeerReach { tls: true, .. });
    let mut variables = vec![("user", seen.user.clone().unwrap_or_default())];
    let (cert, auto) = (set("peer-cert-file", "cert-file"), set("peer-auto-tls", "auto-tls"));
    let way = match (tls, cert.is_empty(), auto == "true") {
        (false, ..) | (true, true, true) => "plain",
        (true, false, _) => "tls",
        (true, true, false) => "none",
    };
    let file = |value: String| if way == "tls" { value } else { String::new() };
    variables.push(("way", way.to_owned()));
    variables.push(("cert", file(cert)));
    variables.push(("key", file(set("peer-key-file", "key-file"))));
    let ca = file(set("peer-trusted-ca-file", "trusted-ca-file"));
    // With an authority etcd requires a client certificate, whatever else is set.
    let asks = !ca.is_empty() || set("peer-client-cert-auth", "client-cert-auth") == "true";
    variables.push(("ca", ca));
    variables.push(("ask", if asks { "yes" } else { "no" }.to_owned()));
    variables.push(("mine", own_addresses(op, seen)));
    variables.push(("free", free_address(op, seen).unwrap_or_default()));
    variables
}

/// The addresses at which the host's own etcd answers on the port of a new peer URL: one that leads there is not that of another member.
fn own_addresses(op: &HostOp, seen: &ServiceSeen) -> String {
    let HostOp::PeerReach { port, patient: true, .. } = op else { return String::new() };
    let listeners = seen.setting(FOR_PEERS).unwrap_or_default().split(',').filter_map(|url| parse_url(url.trim()));
    let mut own = Vec::new();
    for listener in listeners.filter(|listener| listener.port == *port) {
        if listener.host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified()) {
            own.push(OWN_NAME.to_owned());
            own.extend(seen.ground.addresses.iter().flatten().map(IpAddr::to_string));
        } else {
            own.push(listener.host);
        }
    }
    own.join(" ")
}

/// The address of the host, with the port, on which a temporary listener can listen although etcd has the port on others.
fn free_address(op: &HostOp, seen: &ServiceSeen) -> Option<String> {
    let HostOp::PeerListen { address, port, .. } = op else { return None };
    let called = address.parse().ok()?;
    let wanted = Address { is_https: false, host: address.clone(), port: *port };
    let urls = LISTENERS.iter().flat_map(|(key, default)| seen.setting(key).unwrap_or(default).split(','));
    let is_taken = urls.filter_map(parse_url).any(|place| excludes(&place, &wanted));
    let is_own = seen.ground.addresses.as_ref().is_some_and(|own| own.contains(&called));
    (is_own && !is_taken).then(|| wanted.host_and_port())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::config::{ConfigSeen, Setting, SettingFrom};

    fn listen(address: &str, port: u16) -> HostOp {
        HostOp::PeerListen { address: address.to_owned(), port, connections: None, tls: true }
    }

    /// Whether the listener asks for certificates.
    fn asks(settings: &[(&str, &str)]) -> bool {
        let mut config = ConfigSeen::default();
        for (key, value) in settings {
            let setting = Setting { value: (*value).to_owned(), from: SettingFrom::Flag };
            config.settings.insert((*key).to_owned(), setting);
        }
        let seen = ServiceSeen { config: Arc::new(config), ..ServiceSeen::default() };
        let listen = listen("etcd-1", 2380);
        values(&listen, &seen).contains(&("ask", "yes".to_owned()))
    }

    #[test]
    fn client_certificates_are_required_when_etcd_requires_them() {
        let cert = ("peer-cert-file", "/pki/peer.crt");
        assert!(!asks(&[cert]));
        assert!(asks(&[cert, ("peer-client-cert-auth", "true")]));
        assert!(asks(&[cert, ("peer-trusted-ca-file", "/pki/ca.crt")]));
        assert!(asks(&[cert, ("peer-transport-security.trusted-ca-file", "/pki/ca.crt")]));
        assert!(!asks(&[("peer-auto-tls", "true")]));
    }

    #[test]
    fn the_temporary_listener_leaves_the_addresses_of_etcd_alone() {
        let setting = Setting { value: "https://10.0.0.1:2379".to_owned(), from: SettingFrom::Flag };
        let settings = [("listen-client-urls".to_owned(), setting)].into();
        let mut seen = ServiceSeen { settings, ..ServiceSeen::default() };
        seen.ground.addresses = Some(vec!["10.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]);
        let free = |address: &str| free_address(&listen(address, 2379), &seen);
        assert_eq!(free("10.0.0.2").as_deref(), Some("10.0.0.2:2379"));
        assert_eq!(free("10.0.0.1"), None, "etcd itself listens there");
        assert_eq!(free("192.0.2.1"), None, "calls to it are forwarded to the host");
        assert_eq!(free("etcd-1"), None);
    }

    #[test]
    fn a_host_knows_where_its_own_etcd_answers() {
        let own = |listens: &str, patient: bool| {
            let setting = Setting { value: listens.to_owned(), from: SettingFrom::Flag };
            let mut seen = ServiceSeen { settings: [(FOR_PEERS.to_owned(), setting)].into(), ..ServiceSeen::default() };
            seen.ground.addresses = Some(vec!["127.0.0.1".parse().unwrap(), "10.0.0.2".parse().unwrap()]);
            let address = "10.0.0.2".to_owned();
            own_addresses(&HostOp::PeerReach { address, port: 2380, tls: true, patient }, &seen)
        };
        assert_eq!(own("https://0.0.0.0:2380", true), "127.0.1.1 127.0.0.1 10.0.0.2");
        assert_eq!(own("https://10.0.0.2:2380,https://127.0.0.1:2390", true), "10.0.0.2");
        assert_eq!(own("https://0.0.0.0:2390", true), "", "another member of the same machine");
        assert_eq!(own("https://0.0.0.0:2380", false), "", "the listed URL of a member is not in question");
    }
}
