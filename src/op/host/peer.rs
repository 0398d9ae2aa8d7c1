//! Code shared by the listening and connecting sides of a peer port test.

use super::peer_probe::Probe;
use super::script::ScriptVariables;
use crate::base::frame::Frame;
use crate::host::service::{LinkFault, PeerReply, ServiceState};
use crate::host::settings::tls::{TlsSide, find_tls_file, is_tls_option_on};

/// The level to which a peer connection was verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerVerification {
    /// The host's tools can detect only a refused connection.
    #[default]
    None,
    Tcp,
    /// Verified with the certificates, CAs and names that etcd uses.
    Tls,
    /// Something listens on the port already.
    AlreadyListening,
    /// An etcd in a restart loop has the port at times.
    Intermittent,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerState {
    pub verification: PeerVerification,
    /// Why the connection failed.
    pub fault: Option<LinkFault>,
    /// Why the host could not listen or connect at all, or the output of a failure that is not recognized.
    pub error: Option<String>,
}

impl PeerState {
    /// Packets arrive, but nothing listens.
    pub fn is_refused(&self) -> bool {
        self.fault == Some(LinkFault::Refused)
    }

    /// Applies the result of a probe at the level of `self.verification`.
    fn with_reply(self, reply: PeerReply) -> Self {
        match reply {
            // A test listener responds too, and is not etcd.
            PeerReply::Etcd(_) | PeerReply::Failed(LinkFault::NotEtcd) => self,
            PeerReply::Failed(LinkFault::Scheme | LinkFault::Silent) if self.verification == PeerVerification::Tcp => {
                self
            }
            PeerReply::Connected => Self { verification: PeerVerification::Tcp, ..self },
            PeerReply::Failed(fault) => Self { fault: Some(fault), ..self },
            PeerReply::Untestable(reason) | PeerReply::Unknown(reason) => Self { error: Some(reason), ..self },
        }
    }
}

/// A host's end of the connection. etcd can have a separate certificate for each.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionSide {
    Client,
    Server,
}

pub(super) fn parse_response(records: &Frame) -> PeerState {
    let verification = match records.text("proof").as_deref() {
        Some("tls") => PeerVerification::Tls,
        Some("tcp") => PeerVerification::Tcp,
        Some("there") => PeerVerification::AlreadyListening,
        Some("intermittent") => PeerVerification::Intermittent,
        _ => PeerVerification::None,
    };
    let fault = records.is_yes("leads_here").then(|| LinkFault::OtherMember("this host".to_owned()));
    let state = PeerState { verification, fault, error: records.text("trouble") };
    match records.text("probe").as_deref().and_then(Probe::parse) {
        Some(probe) => state.with_reply(probe.reply(verification == PeerVerification::Tls)),
        None => state,
    }
}

/// The script variables for testing a connection with the same user and TLS settings as the host's etcd.
pub(super) fn script_variables(service: &ServiceState, tls: bool, end: ConnectionSide) -> ScriptVariables {
    let settings = &service.config.settings;
    let set = |name: &str| find_tls_file(settings, TlsSide::Peer, name).unwrap_or_default().to_owned();
    let prefix = if end == ConnectionSide::Client && !set("client-cert-file").is_empty() { "client-" } else { "" };
    let mut variables = vec![("user", service.unit.user.clone().unwrap_or_default())];
    let cert = set(&format!("{prefix}cert-file"));
    let mode = match (tls, cert.is_empty(), is_tls_option_on(settings, TlsSide::Peer, "auto-tls")) {
        (false, ..) | (true, true, true) => "plain",
        (true, false, _) => "tls",
        (true, true, false) => "none",
    };
    let file = |value: String| if mode == "tls" { value } else { String::new() };
    variables.push(("way", mode.to_owned()));
    variables.push(("cert", file(cert)));
    variables.push(("key", file(set(&format!("{prefix}key-file")))));
    let ca = file(set("trusted-ca-file"));
    // If a CA is set, etcd always requires a client certificate.
    let asks = !ca.is_empty() || is_tls_option_on(settings, TlsSide::Peer, "client-cert-auth");
    variables.push(("ca", ca));
    variables.push(("ask", if asks { "yes" } else { "no" }.to_owned()));
    variables
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::host::settings::{ConfigState, Setting, SettingFrom};

    fn variables(settings: &[(&str, &str)], end: ConnectionSide) -> ScriptVariables {
        let mut config = ConfigState::default();
        for (key, value) in settings {
            let setting = Setting { value: (*value).to_owned(), from: SettingFrom::Flag };
            config.settings.insert((*key).to_owned(), setting);
        }
        let service = ServiceState { config: Arc::new(config), ..ServiceState::default() };
        script_variables(&service, true, end)
    }

    /// Whether the listener asks for certificates.
    fn requires_client_certificate(settings: &[(&str, &str)]) -> bool {
        variables(settings, ConnectionSide::Server).contains(&("ask", "yes".to_owned()))
    }

    #[test]
    fn a_separate_client_certificate_is_used_only_to_connect() {
        let settings = [("peer-cert-file", "/server.crt"), ("peer-client-cert-file", "/client.crt")];
        let uses = |settings, end, path: &str| variables(settings, end).contains(&("cert", path.to_owned()));
        assert!(uses(&settings, ConnectionSide::Client, "/client.crt"));
        assert!(uses(&settings, ConnectionSide::Server, "/server.crt"));
        assert!(uses(&settings[..1], ConnectionSide::Client, "/server.crt"));
    }

    #[test]
    fn client_certificates_are_required_when_etcd_requires_them() {
        let cert = ("peer-cert-file", "/pki/peer.crt");
        assert!(!requires_client_certificate(&[cert]));
        assert!(requires_client_certificate(&[cert, ("peer-client-cert-auth", "true")]));
        assert!(requires_client_certificate(&[cert, ("peer-trusted-ca-file", "/pki/ca.crt")]));
        assert!(requires_client_certificate(&[cert, ("peer-transport-security.trusted-ca-file", "/pki/ca.crt")]));
        assert!(!requires_client_certificate(&[("peer-auto-tls", "true")]));
    }
}
