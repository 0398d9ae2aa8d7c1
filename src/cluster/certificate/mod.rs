//! Parses, issues and renews X.509 certificates. Does no I/O.

pub mod algorithms;
mod der;
pub mod identity;
mod issue;
pub mod key;
pub mod path;
pub mod peers;
mod renew;

use std::net::IpAddr;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;

use crate::base::clock::rfc3339;
use crate::base::hash::sha256_hex;
use crate::base::sort::StableSort;

pub use issue::{Issued, draft_client_certificate, generate_ca, list_client_names};
pub use renew::{CertificateAuthority, Terms};

/// The fields of a certificate that determine whether a peer accepts it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// The common name, or the whole name if it has none.
    pub subject: String,
    /// The issuer's common name, or its whole name.
    pub issuer: String,
    /// DNS names and addresses.
    pub names: Vec<String>,
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    /// Whether this is a CA certificate.
    #[serde(rename = "authority")]
    pub is_ca: bool,
    /// SHA-256 of the certificate, 64 hex digits.
    pub fingerprint: String,
}

impl Certificate {
    /// Returns `None` if the certificate is malformed.
    pub fn from_der(der: &[u8]) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let to_timestamp = |seconds| Timestamp::from_second(seconds).ok();
        Some(Self {
            subject: display_name(parsed.subject()),
            issuer: display_name(parsed.issuer()),
            names: subject_alt_names(&parsed),
            not_before: to_timestamp(parsed.validity().not_before.timestamp())?,
            not_after: to_timestamp(parsed.validity().not_after.timestamp())?,
            is_ca: parsed.is_ca(),
            fingerprint: sha256_hex(der),
        })
    }

    /// Whether it is valid for this DNS name or address, also through a wildcard.
    pub fn has_name(&self, name: &str) -> bool {
        let wildcard = name.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        self.names.iter().any(|own| own.eq_ignore_ascii_case(name) || Some(own) == wildcard.as_ref())
    }

    /// Returns a message if `now` is outside the validity period.
    pub fn validity_error(&self, now: Timestamp) -> Option<String> {
        if now < self.not_before {
            return Some(format!("is valid only from {} on: is a clock wrong?", rfc3339(self.not_before)));
        }
        (now > self.not_after).then(|| format!("has expired ({})", rfc3339(self.not_after)))
    }

    /// The certificates of a PEM text, in order. Malformed ones are skipped.
    pub fn all_from_pem(pem: &str) -> Vec<Self> {
        decode_pem(pem).iter().filter_map(|der| Self::from_der(der)).collect()
    }

    /// Parses the first certificate, which is the leaf of a server's chain.
    pub fn first_from_pem(pem: &str) -> Option<Self> {
        Self::from_der(decode_pem(pem).first()?)
    }
}

/// Decodes the certificates in `pem`, skipping malformed sections.
pub fn decode_pem(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

/// Encodes certificates as PEM.
pub fn encode_pem(certificates: &[CertificateDer<'_>]) -> String {
    use base64::Engine as _;
    let encode = |certificate: &CertificateDer<'_>| {
        let text = base64::engine::general_purpose::STANDARD.encode(certificate);
        let lines: Vec<&str> = text.as_bytes().chunks(64).filter_map(|line| str::from_utf8(line).ok()).collect();
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
    };
    certificates.iter().map(encode).collect()
}

/// Whether this CA signed the first certificate in `pem`.
pub fn is_issued_by(pem: &str, ca: &CertificateDer<'_>) -> bool {
    let first = decode_pem(pem).into_iter().next();
    first.is_some_and(|certificate| is_signed_by(&certificate, ca))
}

/// Whether the first certificate of a PEM text leads to this CA, directly or through intermediate CAs.
///
/// The intermediates may follow it in the text, or be among `known`.
pub fn chains_to(pem: &str, ca: &CertificateDer<'_>, known: &[CertificateDer<'static>]) -> bool {
    let mut candidates = decode_pem(pem);
    let Some(first) = candidates.first().cloned() else { return false };
    candidates.extend_from_slice(known);
    build_chain(&first, &candidates).iter().any(|certificate| is_signed_by(certificate, ca))
}

/// Returns `first`, followed by its direct and indirect issuers among `candidates`, nearest first.
pub fn build_chain(
    first: &CertificateDer<'static>,
    candidates: &[CertificateDer<'static>],
) -> Vec<CertificateDer<'static>> {
    let is_ca = |der: &&CertificateDer<'static>| Certificate::from_der(der).is_some_and(|parsed| parsed.is_ca);
    let cas: Vec<_> = candidates.iter().filter(is_ca).collect();

    let mut found = vec![first.clone()];
    let mut next = 0;
    while let Some(certificate) = found.get(next).cloned() {
        for &ca in &cas {
            if !found.contains(ca) && is_signed_by(&certificate, ca) {
                found.push(ca.clone());
            }
        }
        next += 1;
    }
    found
}

/// Finds the CA that limits how long a certificate is trusted: the first to expire on the longest-lived path.
///
/// `presented` is the leaf followed by its intermediates. If it does not chain to a CA in `trusted`, the path ends at
/// the last intermediate.
pub fn find_limiting_ca(
    presented: &[CertificateDer<'static>],
    trusted: &[CertificateDer<'static>],
) -> Option<Certificate> {
    /// Limits the number of signatures that a server can make etcdops verify.
    const MAX_CHAIN_LENGTH: usize = 10;

    let leaf = presented.first().filter(|leaf| !trusted.contains(leaf))?;
    let candidates = [&presented[..presented.len().min(MAX_CHAIN_LENGTH)], trusted].concat();
    let mut cas = build_chain(leaf, &candidates).split_off(1);

    let top = Certificate::from_der(cas.last()?)?;
    let has_trusted = cas.iter().any(|ca| trusted.contains(ca));
    let ends_path = |ca: &CertificateDer<'static>| {
        if has_trusted {
            trusted.contains(ca)
        } else {
            Certificate::from_der(ca).is_some_and(|ca| ca.subject == top.subject)
        }
    };

    // Add the CAs from the last to expire to the first. The CA that completes a path is the limiting one.
    cas.stable_sort_by_key(|ca| std::cmp::Reverse(Certificate::from_der(ca).map(|ca| ca.not_after)));
    let has_path = |count: &usize| build_chain(leaf, &cas[..*count]).iter().skip(1).any(ends_path);
    let needed = (1..cas.len()).find(has_path).unwrap_or(cas.len());
    Certificate::from_der(&cas[needed - 1])
}

pub fn is_self_signed(certificate: &CertificateDer<'_>) -> bool {
    is_signed_by(certificate, certificate)
}

fn is_signed_by(certificate: &[u8], ca: &[u8]) -> bool {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    let (Ok((_, certificate)), Ok((_, ca))) = (parsed, x509_parser::parse_x509_certificate(ca)) else {
        return false;
    };
    // Only x509-parser verifies SHA-1, with which old roots are signed.
    certificate.issuer().as_raw() == ca.subject().as_raw()
        && (path::check_signature(&certificate, &ca).is_ok()
            || certificate.verify_signature(Some(ca.public_key())).is_ok())
}

fn display_name(name: &x509_parser::x509::X509Name<'_>) -> String {
    let common = name.iter_common_name().next().and_then(|common| common.as_str().ok());
    common.map_or_else(|| name.to_string(), str::to_owned)
}

fn subject_alt_names(certificate: &X509Certificate<'_>) -> Vec<String> {
    let Ok(Some(alternatives)) = certificate.subject_alternative_name() else {
        return Vec::new();
    };
    let name = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => parse_ip_address(bytes).map(|address| address.to_string()),
        _ => None,
    };
    alternatives.value.general_names.iter().filter_map(name).collect()
}

fn parse_ip_address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        _ => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
    }
}

#[cfg(test)]
mod tests;
