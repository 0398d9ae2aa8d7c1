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
use super::der::parse_sequence;
use crate::base::sort::StableSort;

/// The most signatures that are verified for one server. It limits the search among cross-signed CAs.
const MAX_SIGNATURES: u32 = 100;

/// The encoding of an RSA public key of 2048 bits is longer than this.
const SHORTEST_RSA_KEY: usize = 264;

/// Why a server certificate is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    #[error("it cannot be parsed")]
    Malformed,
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

fn supported_algorithms() -> Algorithms<'static> {
    super::algorithms::supported().all
}

fn parse_certificate(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (rest, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
    rest.is_empty().then_some(parsed)
}

/// The subject for a message. The server chooses this text.
fn quote_subject(certificate: &X509Certificate<'_>) -> String {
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
    let parsed = parse_certificate(leaf).ok_or(PathError::Malformed)?;
    check_dates(&parsed, now)?;
    check_extensions(&parsed)?;
    if roots.iter().any(|root| root.as_ref() == leaf) {
        return Ok(None);
    }

    let mut issuers: Vec<_> = roots.iter().filter_map(|der| Issuer::parse(der, Trust::Root)).collect();
    issuers.stable_sort_by_key(|root| Reverse(root.certificate.validity().not_after.timestamp()));
    issuers.extend(intermediates.iter().filter_map(|der| Issuer::parse(der, Trust::Intermediate)));

    let find_root = |root_dates| {
        let signature_budget = Cell::new(MAX_SIGNATURES);
        PathSearch { leaf: &parsed, issuers: &issuers, now, root_dates, signature_budget }.extend(&[])
    };
    find_root(RootDates::Checked).or_else(|_| find_root(RootDates::Ignored)).map(Some)
}

/// A certificate that may be on the path.
struct Issuer<'a> {
    certificate: X509Certificate<'a>,
    trust: Trust,
}

impl<'a> Issuer<'a> {
    fn parse(der: &'a [u8], trust: Trust) -> Option<Self> {
        Some(Self { certificate: parse_certificate(der)?, trust })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// The operator trusts it.
    Root,
    /// The server has sent it.
    Intermediate,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum RootDates {
    Checked,
    Ignored,
}

struct PathSearch<'a> {
    leaf: &'a X509Certificate<'a>,
    issuers: &'a [Issuer<'a>],
    now: Timestamp,
    root_dates: RootDates,
    signature_budget: Cell<u32>,
}

impl<'a> PathSearch<'a> {
    /// Extends a path of intermediate CAs, which starts with the leaf's issuer, to a root.
    fn extend(&self, path: &[&'a X509Certificate<'a>]) -> Result<Certificate, PathError> {
        let child = path.last().copied().unwrap_or(self.leaf);
        let mut error = PathError::UnknownIssuer;
        for Issuer { certificate: issuer, trust } in self.issuers {
            let is_used = path.iter().chain([&self.leaf]).any(|used| used.as_raw() == issuer.as_raw());
            if issuer.subject().as_raw() != child.issuer().as_raw() || is_used {
                continue;
            }

            let Some(left) = self.signature_budget.get().checked_sub(1) else { break };
            self.signature_budget.set(left);

            match check_signature(child, issuer).and_then(|()| self.extend_through(path, issuer, *trust)) {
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
        trust: Trust,
    ) -> Result<Certificate, PathError> {
        if trust == Trust::Intermediate || self.root_dates == RootDates::Checked {
            check_dates(issuer, self.now).map_err(|_| PathError::IssuerNotValid(quote_subject(issuer)))?;
        }
        check_issuer(issuer, trust, path.len())?;

        if trust == Trust::Intermediate {
            return self.extend(&[path, &[issuer]].concat());
        }
        if path.iter().copied().chain([issuer]).any(has_constraints) {
            self.check_constraints(path, issuer).ok_or(PathError::Constrained)?;
        }
        Certificate::from_der(issuer.as_raw()).ok_or(PathError::Malformed)
    }

    /// webpki gets only this path. Otherwise it could find one that meets the constraints but breaks another rule.
    fn check_constraints(&self, path: &[&X509Certificate<'_>], root: &X509Certificate<'_>) -> Option<()> {
        let mut store = RootCertStore::empty();
        store.add(root.as_raw().into()).ok()?;
        let path: Vec<CertificateDer<'_>> = path.iter().map(|ca| ca.as_raw().into()).collect();
        let leaf = CertificateDer::from(self.leaf.as_raw());
        let leaf = ParsedCertificate::try_from(&leaf).ok()?;
        let now = UnixTime::since_unix_epoch(Duration::try_from(self.now.as_duration()).ok()?);
        verify_server_cert_signed_by_trust_anchor(&leaf, &store, &path, now, supported_algorithms()).ok()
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
        return Err(PathError::CriticalExtension(quote_subject(certificate)));
    }
    let usage = certificate.extended_key_usage().map_err(|_| PathError::Malformed)?;
    if usage.is_some_and(|usage| !usage.value.any && !usage.value.server_auth) {
        return Err(PathError::WrongPurpose(quote_subject(certificate)));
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

/// Every issuer, including the trusted one, must be a CA whose key usage, extended key usage and path length allow the
/// chain. A trusted server certificate that is no CA vouches only for itself.
fn check_issuer(issuer: &X509Certificate<'_>, trust: Trust, intermediates_below: usize) -> Result<(), PathError> {
    check_extensions(issuer)?;
    let is_ca = match issuer.basic_constraints().map_err(|_| PathError::Malformed)? {
        Some(basic) => {
            basic.value.ca && basic.value.path_len_constraint.is_none_or(|limit| intermediates_below <= limit as usize)
        }
        // Version 1 has no extensions. Such a certificate is a CA only if the operator trusts it as one.
        None => trust == Trust::Root && issuer.version() == X509Version::V1,
    };
    let usage = issuer.key_usage().map_err(|_| PathError::Malformed)?;
    if !is_ca || usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err(PathError::NotAnIssuer(quote_subject(issuer)));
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
    pub(super) fn parse(info: &'a [u8]) -> Option<Self> {
        let parts = parse_sequence(info)?;
        let [algorithm, bits] = parts.as_slice() else { return None };
        Some(Self { algorithm: algorithm.content, bits: bits.content.strip_prefix(&[0])? })
    }

    fn matches_algorithm(&self, algorithm: &dyn SignatureVerificationAlgorithm) -> bool {
        algorithm.public_key_alg_id().as_ref() == self.algorithm
    }

    fn has_signed(&self, algorithm: &dyn SignatureVerificationAlgorithm, message: &[u8], signature: &[u8]) -> bool {
        self.matches_algorithm(algorithm) && algorithm.verify_signature(self.bits, message, signature).is_ok()
    }

    fn is_supported(&self) -> bool {
        let is_weak = self.algorithm == alg_id::RSA_ENCRYPTION.as_ref() && self.bits.len() < SHORTEST_RSA_KEY;
        !is_weak && supported_algorithms().iter().any(|algorithm| self.matches_algorithm(*algorithm))
    }
}

fn parse_supported_key<'a>(certificate: &'a X509Certificate<'_>) -> Result<PublicKey<'a>, PathError> {
    let key = PublicKey::parse(certificate.public_key().raw).ok_or(PathError::Malformed)?;
    if key.is_supported() { Ok(key) } else { Err(PathError::UnsupportedKey(quote_subject(certificate))) }
}

pub(super) fn check_signature(child: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> Result<(), PathError> {
    let key = parse_supported_key(issuer)?;

    let parts = parse_sequence(child.as_raw());
    let Some([signed, algorithm_id, signature]) = parts.as_deref() else { return Err(PathError::Malformed) };
    let signature = signature.content.strip_prefix(&[0]).ok_or(PathError::Malformed)?;
    if child.signature_algorithm != child.tbs_certificate.signature {
        return Err(PathError::Malformed);
    }

    let algorithms = supported_algorithms().iter();
    let mut candidates =
        algorithms.filter(|algorithm| algorithm.signature_alg_id().as_ref() == algorithm_id.content).peekable();
    if candidates.peek().is_none() {
        return Err(PathError::UnsupportedSignature(quote_subject(child)));
    }

    let is_valid = candidates.any(|algorithm| key.has_signed(*algorithm, signed.encoded, signature));
    if is_valid { Ok(()) } else { Err(PathError::BadSignature) }
}

/// Fails if the certificate has a kind of key whose signatures cannot be verified.
pub fn check_key(certificate: &[u8]) -> Result<(), PathError> {
    parse_supported_key(&parse_certificate(certificate).ok_or(PathError::Malformed)?).map(|_| ())
}

/// Whether the key of the certificate has signed `message` with one of these algorithms.
pub fn has_signed(certificate: &[u8], allowed: Algorithms<'_>, message: &[u8], signature: &[u8]) -> bool {
    let Some(parsed) = parse_certificate(certificate) else { return false };
    let Ok(key) = parse_supported_key(&parsed) else { return false };
    allowed.iter().any(|algorithm| key.has_signed(*algorithm, message, signature))
}

/// Whether a subject alternative name matches this DNS name or IP address. The common name does not count.
pub fn is_valid_for(certificate: &[u8], host: &str) -> bool {
    let Some(parsed) = parse_certificate(certificate) else { return false };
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
    let Some(parsed) = parse_certificate(certificate) else { return false };
    let Ok(usage) = parsed.extended_key_usage() else { return false };
    usage.is_none_or(|usage| usage.value.any || usage.value.client_auth)
}

#[cfg(test)]
mod tests;
