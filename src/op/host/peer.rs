//! What both sides of the proof of a connection between members have in common.

use super::peer_probe::Probe;
use super::script::Values;
use crate::base::frame::Frame;
use crate::host::service::{LinkFault, PeerReply, ServiceSeen};
use crate::host::settings::tls::tls_switch;

/// How far a connection between two peers was proved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerProof {
    /// The host has no tool that can prove more than a refusal.
    #[default]
    None,
    Tcp,
    /// With the certificates, authorities and names that etcd uses.
    Tls,
    /// Something listens on the port already.
    There,
    /// An etcd in a restart loop has the port at times.
    Intermittent,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerSeen {
    pub proof: PeerProof,
    /// The connection was refused: packets arrive, but nothing listens.
    pub refused: bool,
    /// Why the connection does not work.
    pub trouble: Option<String>,
    /// A running etcd completed the TLS handshake, and then failed the request in this way.
    pub after_handshake: Option<LinkFault>,
}

pub(super) fn read(records: &Frame) -> PeerSeen {
    let proof = match records.text("proof").as_deref() {
        Some("tls") => PeerProof::Tls,
        Some("tcp") => PeerProof::Tcp,
        Some("there") => PeerProof::There,
        Some("intermittent") => PeerProof::Intermittent,
        _ => PeerProof::None,
    };
    let after_handshake = match records.text("request").and_then(|text| Some(Probe::parse(&text)?.reply(true))) {
        Some(PeerReply::Failed(fault @ (LinkFault::SourceAddress(_) | LinkFault::Rejected))) => Some(fault),
        _ => None,
    };
    PeerSeen { proof, refused: records.yes("refused"), trouble: records.text("trouble"), after_handshake }
}

/// The shell variables with which a script proves a connection as the host's etcd would make it.
pub(super) fn values(seen: &ServiceSeen, tls: bool) -> Values {
    let settings = &seen.config.settings;
    let set = |flag: &str, key: &str| {
        let named = settings.get(flag);
        let named = named.or_else(|| settings.get(&format!("peer-transport-security.{key}")));
        named.map(|setting| setting.value.clone()).unwrap_or_default()
    };
    let mut variables = vec![("user", seen.user.clone().unwrap_or_default())];
    let cert = set("peer-cert-file", "cert-file");
    let way = match (tls, cert.is_empty(), tls_switch(settings, "peer-", "auto-tls")) {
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
    let asks = !ca.is_empty() || tls_switch(settings, "peer-", "client-cert-auth");
    variables.push(("ca", ca));
    variables.push(("ask", if asks { "yes" } else { "no" }.to_owned()));
    variables
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::host::settings::{ConfigSeen, Setting, SettingFrom};

    /// Whether the listener asks for certificates.
    fn asks(settings: &[(&str, &str)]) -> bool {
        let mut config = ConfigSeen::default();
        for (key, value) in settings {
            let setting = Setting { value: (*value).to_owned(), from: SettingFrom::Flag };
            config.settings.insert((*key).to_owned(), setting);
        }
        let seen = ServiceSeen { config: Arc::new(config), ..ServiceSeen::default() };
        values(&seen, true).contains(&("ask", "yes".to_owned()))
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
}
