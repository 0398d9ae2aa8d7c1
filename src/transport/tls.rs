//! TLS as etcd's users configure it: certificate files become a configuration, or a clear message about what is wrong with them.

mod any_certificate;
mod verifier;

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::Resumption;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{AlertDescription, CertificateError, ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};

pub(super) use self::any_certificate::AnyCertificate;
use self::verifier::Verifier;
use super::target::DialError;
use crate::base::clock;
use crate::cluster::certificate::path::{self, PathError};
use crate::cluster::certificate::{self, Certificate, algorithms};
use crate::cluster::host::TlsFiles;
use crate::cluster::observed::Symptom;
use crate::cluster::tls;
use crate::op::Fault;

/// The certificate files cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error(transparent)]
    Files(#[from] tls::PemError),
    #[error("cannot use the CA bundle {}: none of its certificates is supported", path.display())]
    Ca { path: PathBuf },
    #[error("no CA certificates are installed on this machine (use --cacert)")]
    NoRoots,
}

/// A cluster's TLS identity, read once. Without a CA file the machine's own CAs are used.
#[derive(Debug)]
pub struct Tls {
    /// Without a CA file it is set on first use. `None`: the machine has no CAs.
    verifier: OnceLock<Option<Verifier>>,
    on_loopback: bool,
    accepts_any_server: bool,
    server_name: Option<String>,
    identity: Option<tls::Identity>,
    /// The certificate of the identity.
    client_certificate: Option<Arc<ClientCertificate>>,
    grpc_config: OnceLock<Arc<ClientConfig>>,
    http_config: OnceLock<Arc<ClientConfig>>,
}

/// The client certificate, with the facts that explain why a server rejects it.
#[derive(Debug)]
pub struct ClientCertificate {
    certificate: Certificate,
    /// The CAs in the local bundle that it leads to.
    cas: Vec<Certificate>,
}

impl ClientCertificate {
    fn from_identity(identity: &tls::Identity, bundle: &[CertificateDer<'static>]) -> Option<Self> {
        let first = identity.chain.first()?;
        let chain = certificate::build_chain(first, &[identity.chain.as_slice(), bundle].concat());
        let cas = chain.iter().skip(1).filter(|ca| bundle.contains(ca)).filter_map(|ca| Certificate::from_der(ca));
        Some(Self { certificate: Certificate::from_der(first)?, cas: cas.collect() })
    }

    fn expired_ca(&self) -> Option<&Certificate> {
        self.cas.iter().max_by_key(|ca| ca.not_after).filter(|ca| ca.not_after < clock::now())
    }
}

/// The protocol agreed in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Grpc,
    Http1,
}

/// Sets the cryptography of the whole process. Calling it again changes nothing.
pub fn install_provider() {
    // It fails only if it is installed already.
    let _ = algorithms::provider().install_default();
}

pub(crate) fn start_client_config() -> ConfigBuilder<ClientConfig, WantsVerifier> {
    let builder = ClientConfig::builder_with_provider(Arc::new(algorithms::provider()));
    builder.with_safe_default_protocol_versions().expect("ring supports TLS 1.2 and 1.3")
}

/// A configuration for clients that connect without TLS: without one, reqwest would read the machine's CAs.
pub(crate) fn config_for_plain_http() -> ClientConfig {
    start_client_config().with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}

impl Tls {
    pub fn load(files: &TlsFiles) -> Result<Self, TlsError> {
        install_provider();
        let material = tls::read(files)?;
        let client_certificate = material
            .identity
            .as_ref()
            .and_then(|identity| ClientCertificate::from_identity(identity, &material.cas))
            .map(Arc::new);
        let verifier = match &files.ca {
            Some(path) => OnceLock::from(Some(trust_ca_bundle(material.cas, path)?)),
            None => OnceLock::new(),
        };
        Ok(Self {
            verifier,
            on_loopback: false,
            accepts_any_server: false,
            server_name: None,
            client_certificate,
            identity: material.identity,
            grpc_config: OnceLock::new(),
            http_config: OnceLock::new(),
        })
    }

    /// For a tunnel to a host's loopback interface: a certificate for `localhost` or a loopback address is valid there.
    #[must_use]
    pub fn on_loopback(self) -> Self {
        Self { on_loopback: true, ..self }
    }

    /// For a port forward to a pod that generates its own certificate. Kubernetes has identified the pod, and nothing
    /// else could.
    #[must_use]
    pub fn accept_any_server(self) -> Self {
        Self { accepts_any_server: true, ..self }
    }

    /// Expects this name instead of the host in the URL.
    #[must_use]
    pub fn with_server_name(self, server_name: Option<String>) -> Self {
        Self { server_name, ..self }
    }

    /// The name that the certificate at `host` must have.
    pub fn server_name<'a>(&'a self, host: &'a str) -> &'a str {
        self.server_name.as_deref().unwrap_or(host)
    }

    pub fn client_certificate(&self) -> Option<Arc<ClientCertificate>> {
        self.client_certificate.clone()
    }

    /// The configuration for one protocol. It is built on first use, because reading the machine's CAs takes time.
    pub fn config(&self, protocol: Protocol) -> Result<Arc<ClientConfig>, TlsError> {
        let cached = match protocol {
            Protocol::Grpc => &self.grpc_config,
            Protocol::Http1 => &self.http_config,
        };
        if let Some(config) = cached.get() {
            return Ok(config.clone());
        }

        let mut config = self.build_config()?;
        config.alpn_protocols = match protocol {
            Protocol::Grpc => vec![b"h2".to_vec()],
            Protocol::Http1 => vec![b"http/1.1".to_vec()],
        };
        Ok(cached.get_or_init(|| Arc::new(config)).clone())
    }

    /// A resumed session says nothing about the server's current certificate.
    pub fn config_without_resumption(&self) -> Result<ClientConfig, TlsError> {
        let mut config = self.build_config()?;
        config.resumption = Resumption::disabled();
        Ok(config)
    }

    /// The first CA to expire on the verified chain of a server. The handshake does not check the dates of the root, so a root that is
    /// not valid now comes first.
    pub fn find_trusted_ca(&self, chain: &[CertificateDer<'static>]) -> Option<Certificate> {
        let (leaf, intermediates) = chain.split_first()?;
        let roots = &self.verifier()?.roots;
        let now = clock::now();

        let root = path::verify_server(leaf, intermediates, roots, now).ok()??;
        if intermediates.is_empty() || root.validity_error(now).is_some() {
            return Some(root);
        }
        // The verified path is valid now. Another one may be for later.
        certificate::find_limiting_ca(chain, roots).filter(|ca| ca.validity_error(now).is_none()).or(Some(root))
    }

    fn verifier(&self) -> Option<&Verifier> {
        self.verifier.get_or_init(|| Verifier::from_roots(rustls_native_certs::load_native_certs().certs)).as_ref()
    }

    fn build_verifier(&self) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
        if self.accepts_any_server {
            return Ok(Arc::new(AnyCertificate::default()));
        }
        let mut verifier = self.verifier().cloned().ok_or(TlsError::NoRoots)?;
        verifier.on_loopback = self.on_loopback;
        verifier.server_name = self.server_name.clone().and_then(|name| name.try_into().ok());
        Ok(Arc::new(verifier))
    }

    fn build_config(&self) -> Result<ClientConfig, TlsError> {
        let builder = start_client_config().dangerous().with_custom_certificate_verifier(self.build_verifier()?);
        Ok(match &self.identity {
            // `with_client_auth_cert` would reject X.509 version 1. The key was compared with the certificate when it was read.
            Some(identity) => {
                let key = CertifiedKey::new(identity.chain.clone(), identity.key.clone());
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key)))
            }
            None => builder.with_no_client_auth(),
        })
    }
}

fn trust_ca_bundle(cas: Vec<CertificateDer<'static>>, path: &Path) -> Result<Verifier, TlsError> {
    Verifier::from_roots(cas).ok_or_else(|| TlsError::Ca { path: path.to_owned() })
}

/// Says which check failed, and what to do about it.
pub fn explain_error(
    error: &rustls::Error,
    server_name: &str,
    client_certificate: Option<&ClientCertificate>,
) -> DialError {
    if let rustls::Error::AlertReceived(alert) = error
        && (is_client_rejection(*alert) || *alert == AlertDescription::CertificateExpired)
        && let Some(ca) = client_certificate.and_then(ClientCertificate::expired_ca)
    {
        let subject = ca.subject.escape_debug();
        let end = clock::rfc3339(ca.not_after);
        let text = format!("server rejected the client certificate, whose CA `{subject}` has expired ({end})");
        return DialError::new(Fault::Tls, text).with_symptom(Symptom::CaExpired);
    }

    let client_certificate = client_certificate.map(|client| &client.certificate);
    let text = match error {
        rustls::Error::InvalidCertificate(certificate) => describe_certificate_error(certificate, server_name),
        rustls::Error::AlertReceived(alert) => describe_alert(*alert, client_certificate),
        rustls::Error::InvalidMessage(_) | rustls::Error::InappropriateMessage { .. } => {
            "this port does not speak TLS (try http://)".to_owned()
        }
        rustls::Error::NoApplicationProtocol => "the server does not support HTTP/2, so it is not etcd".to_owned(),
        other => format!("TLS failed: {other}"),
    };
    DialError::new(Fault::Tls, text).with_symptom(classify_error(error, client_certificate))
}

fn classify_error(error: &rustls::Error, client_certificate: Option<&Certificate>) -> Option<Symptom> {
    match error {
        rustls::Error::InvalidCertificate(error) => match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => Some(Symptom::CertificateExpired),
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => Some(Symptom::ClockSkew),
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Some(Symptom::NameMismatch)
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Some(Symptom::UnknownCa),
            CertificateError::Other(other) => {
                other.0.downcast_ref::<PathError>()?.is_fault_of_chain().then_some(Symptom::ChainInvalid)
            }
            _ => None,
        },
        rustls::Error::AlertReceived(AlertDescription::CertificateExpired) => {
            let has_expired = client_certificate.is_some_and(|client| clock::now() > client.not_after);
            Some(if has_expired { Symptom::ClientCertificateExpired } else { Symptom::ClockSkew })
        }
        rustls::Error::AlertReceived(alert) if is_client_rejection(*alert) => Some(Symptom::ClientCertificateRejected),
        _ => None,
    }
}

fn describe_certificate_error(error: &CertificateError, name: &str) -> String {
    match error {
        CertificateError::UnknownIssuer => {
            "server certificate is signed by an unknown authority (check --cacert)".to_owned()
        }
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => format!(
            "server certificate is not valid for any names (reissue it with {name} among its subject alternative names)"
        ),
        CertificateError::NotValidForNameContext { presented, .. } => {
            format!("server certificate is not valid for {name}, only for {}", presented.join(", "))
        }
        CertificateError::NotValidForName => format!("server certificate is not valid for {name}"),
        CertificateError::ExpiredContext { not_after, .. } => match format_unix_time(not_after.as_secs()) {
            Some(when) => format!("server certificate has expired ({when})"),
            None => "server certificate has expired".to_owned(),
        },
        CertificateError::Expired => "server certificate has expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "server certificate is not valid yet (compare the clocks)".to_owned()
        }
        CertificateError::BadSignature => {
            "server certificate is not signed by the given CA (same name, different key)".to_owned()
        }
        CertificateError::Other(reason) => format!("server certificate is not accepted: {reason}"),
        other => format!("server certificate is invalid: {other}"),
    }
}

fn format_unix_time(seconds: u64) -> Option<String> {
    let time = jiff::Timestamp::from_second(i64::try_from(seconds).ok()?).ok()?;
    Some(clock::rfc3339(time))
}

/// Whether the alert means that the client certificate is missing or not trusted.
fn is_client_rejection(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::UnknownCA
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::AccessDenied
            | AlertDescription::CertificateRevoked
    )
}

fn describe_alert(alert: AlertDescription, client_certificate: Option<&Certificate>) -> String {
    match alert {
        _ if is_client_rejection(alert) && client_certificate.is_none() => {
            "server requires a client certificate (use --cert and --key)".to_owned()
        }
        _ if is_client_rejection(alert) => format!("server rejected the client certificate ({alert:?})"),
        // etcd says the same of a certificate that is not valid yet.
        AlertDescription::CertificateExpired => {
            match client_certificate.and_then(|client| client.validity_error(clock::now())) {
                Some(reason) => format!("server rejected the client certificate, which {reason}"),
                None => "server rejected a valid client certificate as expired or not valid yet, so its clock differs"
                    .to_owned(),
            }
        }
        AlertDescription::ProtocolVersion | AlertDescription::HandshakeFailure => {
            format!("no common TLS version or cipher ({alert:?})")
        }
        other => format!("server closed the TLS connection ({other:?})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_client_certificate_is_explained_by_its_own_dates() {
        let explained = |from: i32, until: i32| {
            let mut params = rcgen::CertificateParams::new(["me".to_owned()]).unwrap();
            params.not_before = rcgen::date_time_ymd(from, 1, 1);
            params.not_after = rcgen::date_time_ymd(until, 1, 1);
            let pem = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
            let alert = rustls::Error::AlertReceived(AlertDescription::CertificateExpired);
            let own = ClientCertificate { certificate: Certificate::first_from_pem(&pem).unwrap(), cas: Vec::new() };
            explain_error(&alert, "etcd-1", Some(&own))
        };
        let message = |from, until| explained(from, until).message;
        assert_eq!(explained(2020, 2021).symptom, Some(Symptom::ClientCertificateExpired));
        assert_eq!(explained(2090, 2091).symptom, Some(Symptom::ClockSkew));
        assert_eq!(explained(2020, 2090).symptom, Some(Symptom::ClockSkew));
        assert!(message(2020, 2021).ends_with("the client certificate, which has expired (2021-01-01T00:00:00Z)"));
        let early = message(2090, 2091);
        assert!(early.ends_with("which is valid only from 2090-01-01T00:00:00Z on: is a clock wrong?"), "{early}");
        assert!(message(2020, 2090).ends_with("its clock differs"));
    }
}
