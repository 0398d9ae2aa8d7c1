//! Verifies a server certificate by the rules of Go's `crypto/x509`, which etcdctl uses.
//!
//! These rules allow some certificates that the web's PKI does not: a server certificate that is itself in the CA bundle or
//! has `CA:TRUE`, the extended key usage `any`, critical certificate policies, and wildcards such as `*.internal`. They are
//! stricter about issuers, and they also apply to the trusted CA. Only name and policy constraints are left to webpki.

use std::cell::Cell;
use std::cmp::Reverse;
use std::net::IpAddr;
use std::time::Duration;

use jiff::Timestamp;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime, alg_id};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

use super::Certificate;
use super::der::elements;
use crate::base::sort::StableSort;

/// The most signatures that are verified for one server. It limits the search among cross-signed CAs.
const MAX_SIGNATURES: u32 = 100;

/// The encoding of an RSA public key of 2048 bits is longer than this.
const SHORTEST_RSA_KEY: usize = 264;

/// Why a server certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    #[error("it cannot be parsed")]
    Damaged,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    NotValidYet,
    #[error("no trusted CA has signed it")]
    UnknownIssuer,
    #[error("its signature is wrong")]
    BadSignature,
    #[error("its CA has name or policy constraints")]
    Constrained,
    #[error("{0} has an unsupported key (use RSA with 2048 bits or more, ECDSA P-256, P-384 or P-521, or Ed25519)")]
    UnsupportedKey(String),
    #[error("{0} has an unsupported signature, such as SHA-1 (reissue it with SHA-256)")]
    UnsupportedSignature(String),
    #[error("{0} has a critical extension that is not supported")]
    CriticalExtension(String),
    #[error("the extended key usage of {0} does not include serverAuth")]
    WrongPurpose(String),
    #[error("{0} is not allowed to sign it")]
    NotAnIssuer(String),
    #[error("its CA {0} has expired or is not valid yet")]
    IssuerNotValid(String),
}

impl PathError {
    /// Whether every Go client with this CA rejects the chain. Other errors can be due to this machine or to etcdops.
    pub const fn is_fault_of_chain(&self) -> bool {
        matches!(
            self,
            Self::CriticalExtension(_) | Self::WrongPurpose(_) | Self::NotAnIssuer(_) | Self::IssuerNotValid(_)
        )
    }
}

type Algorithms<'a> = &'a [&'a dyn SignatureVerificationAlgorithm];

fn algorithms() -> Algorithms<'static> {
    super::algorithms::supported().all
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
    rest.is_empty().then_some(parsed)
}

/// The subject for a message. The server chooses this text.
fn label(certificate: &X509Certificate<'_>) -> String {
    format!("`{}`", super::display_name(certificate.subject()).escape_debug())
}

/// Verifies that `leaf` is one of `roots` or leads to one, and that it is valid for a server at this time. Returns
/// that root, or `None` if `leaf` itself is trusted.
///
/// Unlike Go, this accepts a root outside its validity period if no other path exists, so that etcdops can replace an
/// expired CA. `health` checks the dates of the returned root.
pub fn verify_server(
    leaf: &[u8],
    intermediates: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: Timestamp,
) -> Result<Option<Certificate>, PathError> {
    let parsed = parse(leaf).ok_or(PathError::Damaged)?;
    check_dates(&parsed, now)?;
    check_extensions(&parsed)?;
    if roots.iter().any(|root| root.as_ref() == leaf) {
        return Ok(None);
    }
    let mut issuers: Vec<_> = roots.iter().filter_map(|der| Some((parse(der)?, true))).collect();
    issuers.stable_sort_by_key(|(root, _)| Reverse(root.validity().not_after.timestamp()));
    issuers.extend(intermediates.iter().filter_map(|der| Some((parse(der)?, false))));
    let search = |checks_root_dates| {
        Search { leaf: &parsed, issuers: &issuers, now, checks_root_dates, budget: Cell::new(MAX_SIGNATURES) }
            .extend(&[])
    };
    search(true).or_else(|_| search(false)).map(Some)
}

struct Search<'a> {
    leaf: &'a X509Certificate<'a>,
    /// Each possible issuer, and whether it is trusted.
    issuers: &'a [(X509Certificate<'a>, bool)],
    now: Timestamp,
    checks_root_dates: bool,
    budget: Cell<u32>,
}

impl<'a> Search<'a> {
    /// Extends a path of intermediate CAs, which starts with the leaf's issuer, to a root.
    fn extend(&self, path: &[&'a X509Certificate<'a>]) -> Result<Certificate, PathError> {
        let child = path.last().copied().unwrap_or(self.leaf);
        let mut error = PathError::UnknownIssuer;
        for (issuer, is_root) in self.issuers {
            let is_used = path.iter().chain([&self.leaf]).any(|used| used.as_raw() == issuer.as_raw());
            if issuer.subject().as_raw() != child.issuer().as_raw() || is_used {
                continue;
            }
            let Some(left) = self.budget.get().checked_sub(1) else { break };
            self.budget.set(left);
            match check_signature(child, issuer).and_then(|()| self.extend_through(path, issuer, *is_root)) {
                Ok(root) => return Ok(root),
                Err(PathError::UnknownIssuer) => {}
                // Another CA with the same name explains less than the real issuer.
                Err(PathError::BadSignature) if error != PathError::UnknownIssuer => {}
                Err(other) => error = other,
            }
        }
        Err(error)
    }

    fn extend_through(
        &self,
        path: &[&'a X509Certificate<'a>],
        issuer: &'a X509Certificate<'a>,
        is_root: bool,
    ) -> Result<Certificate, PathError> {
        if !is_root || self.checks_root_dates {
            check_dates(issuer, self.now).map_err(|_| PathError::IssuerNotValid(label(issuer)))?;
        }
        check_issuer(issuer, is_root, path.len())?;
        if !is_root {
            return self.extend(&[path, &[issuer]].concat());
        }
        if path.iter().copied().chain([issuer]).any(has_constraints) {
            self.check_constraints(path, issuer).ok_or(PathError::Constrained)?;
        }
        Certificate::from_der(issuer.as_raw()).ok_or(PathError::Damaged)
    }

    /// webpki gets only this path. Otherwise it could find one that meets the constraints but breaks another rule.
    fn check_constraints(&self, path: &[&X509Certificate<'_>], root: &X509Certificate<'_>) -> Option<()> {
        let mut store = RootCertStore::empty();
        store.add(root.as_raw().into()).ok()?;
        let path: Vec<CertificateDer<'_>> = path.iter().map(|ca| ca.as_raw().into()).collect();
        let leaf = CertificateDer::from(self.leaf.as_raw());
        let leaf = ParsedCertificate::try_from(&leaf).ok()?;
        let now = UnixTime::since_unix_epoch(Duration::try_from(self.now.as_duration()).ok()?);
        verify_server_cert_signed_by_trust_anchor(&leaf, &store, &path, now, algorithms()).ok()
    }
}

fn has_constraints(ca: &X509Certificate<'_>) -> bool {
    !matches!((ca.name_constraints(), ca.policy_constraints()), (Ok(None), Ok(None)))
}

fn check_dates(certificate: &X509Certificate<'_>, now: Timestamp) -> Result<(), PathError> {
    let validity = certificate.validity();
    if now.as_second() > validity.not_after.timestamp() {
        return Err(PathError::Expired);
    }
    if now.as_second() < validity.not_before.timestamp() {
        return Err(PathError::NotValidYet);
    }
    Ok(())
}

/// The rules for every certificate of a path.
fn check_extensions(certificate: &X509Certificate<'_>) -> Result<(), PathError> {
    if certificate.extensions().iter().any(|extension| extension.critical && !is_understood(extension)) {
        return Err(PathError::CriticalExtension(label(certificate)));
    }
    let usage = certificate.extended_key_usage().map_err(|_| PathError::Damaged)?;
    if usage.is_some_and(|usage| !usage.value.any && !usage.value.server_auth) {
        return Err(PathError::WrongPurpose(label(certificate)));
    }
    Ok(())
}

fn is_understood(extension: &X509Extension<'_>) -> bool {
    matches!(
        extension.parsed_extension(),
        ParsedExtension::BasicConstraints(_)
            | ParsedExtension::KeyUsage(_)
            | ParsedExtension::ExtendedKeyUsage(_)
            | ParsedExtension::SubjectAlternativeName(_)
            | ParsedExtension::CertificatePolicies(_)
            | ParsedExtension::CRLDistributionPoints(_)
            | ParsedExtension::NameConstraints(_)
            | ParsedExtension::PolicyConstraints(_)
            | ParsedExtension::PolicyMappings(_)
            | ParsedExtension::InhibitAnyPolicy(_)
    )
}

/// `below`: the number of intermediate CAs between the leaf and the issuer.
fn check_issuer(issuer: &X509Certificate<'_>, is_root: bool, below: usize) -> Result<(), PathError> {
    check_extensions(issuer)?;
    let is_ca = match issuer.basic_constraints().map_err(|_| PathError::Damaged)? {
        Some(basic) => {
            basic.value.ca && basic.value.path_len_constraint.is_none_or(|longest| below <= longest as usize)
        }
        // Version 1 has no extensions. Such a certificate is a CA only if the operator trusts it as one.
        None => is_root && issuer.version() == X509Version::V1,
    };
    let usage = issuer.key_usage().map_err(|_| PathError::Damaged)?;
    if !is_ca || usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err(PathError::NotAnIssuer(label(issuer)));
    }
    Ok(())
}

/// A public key as a certificate encodes it.
pub(super) struct PublicKey<'a> {
    algorithm: &'a [u8],
    pub(super) bits: &'a [u8],
}

impl<'a> PublicKey<'a> {
    /// Parses a `SubjectPublicKeyInfo`.
    pub(super) fn read(info: &'a [u8]) -> Option<Self> {
        let parts = elements(elements(info)?.first()?.content)?;
        let [algorithm, bits] = parts.as_slice() else { return None };
        Some(Self { algorithm: algorithm.content, bits: bits.content.strip_prefix(&[0])? })
    }

    fn fits(&self, algorithm: &dyn SignatureVerificationAlgorithm) -> bool {
        algorithm.public_key_alg_id().as_ref() == self.algorithm
    }

    fn is_supported(&self) -> bool {
        let is_weak = self.algorithm == alg_id::RSA_ENCRYPTION.as_ref() && self.bits.len() < SHORTEST_RSA_KEY;
        !is_weak && algorithms().iter().any(|algorithm| self.fits(*algorithm))
    }
}

fn supported_key<'a>(certificate: &'a X509Certificate<'_>) -> Result<PublicKey<'a>, PathError> {
    let key = PublicKey::read(certificate.public_key().raw).ok_or(PathError::Damaged)?;
    if key.is_supported() { Ok(key) } else { Err(PathError::UnsupportedKey(label(certificate))) }
}

pub(super) fn check_signature(child: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> Result<(), PathError> {
    let key = supported_key(issuer)?;
    let parts = elements(child.as_raw()).and_then(|whole| elements(whole.first()?.content));
    let Some([signed, named, signature]) = parts.as_deref() else { return Err(PathError::Damaged) };
    let signature = signature.content.strip_prefix(&[0]).ok_or(PathError::Damaged)?;
    if child.signature_algorithm != child.tbs_certificate.signature {
        return Err(PathError::Damaged);
    }
    let mut known = algorithms().iter().filter(|one| one.signature_alg_id().as_ref() == named.content).peekable();
    if known.peek().is_none() {
        return Err(PathError::UnsupportedSignature(label(child)));
    }
    let is_right = known.any(|one| key.fits(*one) && one.verify_signature(key.bits, signed.encoded, signature).is_ok());
    if is_right { Ok(()) } else { Err(PathError::BadSignature) }
}

/// Fails if the certificate has a kind of key whose signatures cannot be verified.
pub fn check_key(certificate: &[u8]) -> Result<(), PathError> {
    supported_key(&parse(certificate).ok_or(PathError::Damaged)?).map(|_| ())
}

/// Whether the key of the certificate has signed `message` with one of these algorithms.
pub fn has_signed(certificate: &[u8], allowed: Algorithms<'_>, message: &[u8], signature: &[u8]) -> bool {
    let Some(parsed) = parse(certificate) else { return false };
    let Ok(key) = supported_key(&parsed) else { return false };
    allowed.iter().any(|one| key.fits(*one) && one.verify_signature(key.bits, message, signature).is_ok())
}

/// Whether a subject alternative name matches this DNS name or IP address. The common name does not count.
pub fn is_valid_for(certificate: &[u8], host: &str) -> bool {
    let Some(parsed) = parse(certificate) else { return false };
    let Ok(Some(names)) = parsed.subject_alternative_name() else { return false };
    let address = host.parse::<IpAddr>().ok().map(|address| address.to_canonical());
    names.value.general_names.iter().any(|name| match (name, address) {
        (GeneralName::IPAddress(bytes), Some(_)) => {
            super::parse_ip_address(bytes).map(|own| own.to_canonical()) == address
        }
        (GeneralName::DNSName(pattern), None) => matches_name(pattern, host),
        _ => false,
    })
}

/// A wildcard stands for exactly one label, the first.
fn matches_name(pattern: &str, host: &str) -> bool {
    let host = host.strip_suffix('.').unwrap_or(host);
    match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((first, rest))) => !first.is_empty() && domain.eq_ignore_ascii_case(rest),
        _ => pattern.eq_ignore_ascii_case(host),
    }
}

/// Whether the extended key usage allows client authentication. A certificate without one allows every use.
pub fn allows_clients(certificate: &[u8]) -> bool {
    parse(certificate).is_some_and(|parsed| {
        parsed.extended_key_usage().is_ok_and(|usage| usage.is_none_or(|one| one.value.any || one.value.client_auth))
    })
}

#[cfg(test)]
mod tests;
