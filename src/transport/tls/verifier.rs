//! Verifies servers by the rules of etcdctl.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};

use crate::cluster::certificate::path::{self, PathError};
use crate::cluster::certificate::{Certificate, algorithms};

/// The names under which a host's certificate may cover its own loopback interface.
const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

#[derive(Clone, Debug)]
pub(super) struct Verifier {
    web: Arc<WebPkiServerVerifier>,
    pub(super) roots: Vec<CertificateDer<'static>>,
    /// The connection is tunneled to the loopback interface of a host.
    pub(super) on_loopback: bool,
    /// Replaces the name of the connection.
    pub(super) server_name: Option<ServerName<'static>>,
}

impl Verifier {
    /// Needs at least one usable certificate.
    pub(super) fn from_roots(roots: Vec<CertificateDer<'static>>) -> Option<Self> {
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(roots.iter().cloned());
        let provider = Arc::new(algorithms::provider());
        let web = WebPkiServerVerifier::builder_with_provider(Arc::new(store), provider).build().ok()?;
        Some(Self { web, roots, on_loopback: false, server_name: None })
    }

    fn check_name(&self, certificate: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
        let name = self.server_name.as_ref().unwrap_or(name);
        let is_local = || self.on_loopback && LOOPBACK_NAMES.iter().any(|local| path::is_valid_for(certificate, local));
        if path::is_valid_for(certificate, &name.to_str()) || is_local() {
            return Ok(());
        }
        let names = Certificate::from_der(certificate).map_or_default(|parsed| parsed.names);
        let presented = names.iter().map(|name| name.escape_debug().to_string()).collect();
        Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
    }
}

fn to_tls_error(error: PathError) -> Error {
    Error::InvalidCertificate(match error {
        PathError::Expired => CertificateError::Expired,
        PathError::NotValidYet => CertificateError::NotValidYet,
        PathError::UnknownIssuer => CertificateError::UnknownIssuer,
        PathError::BadSignature => CertificateError::BadSignature,
        other => CertificateError::Other(OtherError(Arc::new(other))),
    })
}

/// The error for an expired certificate, with its date.
fn expiry_error(certificate: &CertificateDer<'_>, time: UnixTime) -> Option<Error> {
    let not_after =
        UnixTime::since_unix_epoch(Certificate::from_der(certificate)?.not_after.as_duration().try_into().ok()?);
    Some(CertificateError::ExpiredContext { time, not_after }.into())
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Err(error @ PathError::UnsupportedKey(_)) = path::check_key(certificate) {
            return Err(to_tls_error(error));
        }
        let time = i64::try_from(now.as_secs()).ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok());
        let time = time.ok_or(Error::FailedToGetCurrentTime)?;
        match path::verify_server(certificate, intermediates, &self.roots, time) {
            Ok(_) => self.check_name(certificate, name).map(|()| ServerCertVerified::assertion()),
            Err(error @ PathError::Expired) => {
                Err(expiry_error(certificate, now).unwrap_or_else(|| to_tls_error(error)))
            }
            Err(error) => Err(to_tls_error(error)),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(certificate).is_ok() {
            return self.web.verify_tls12_signature(message, certificate, signed);
        }
        let mapping = algorithms::supported().mapping;
        let is_valid = mapping.iter().any(|(scheme, allowed)| {
            *scheme == signed.scheme && path::has_signed(certificate, allowed, message, signed.signature())
        });
        if is_valid { Ok(HandshakeSignatureValid::assertion()) } else { Err(CertificateError::BadSignature.into()) }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let (_, parsed) =
            x509_parser::parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &algorithms::supported())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.web.supported_verify_schemes()
    }
}
