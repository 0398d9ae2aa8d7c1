//! Verifies a server certificate by the rules of Go's `crypto/x509`, which etcdctl uses.
//!
//! These rules allow some certificates that the web's PKI does not: a server certificate that is itself in the CA bundle or
//! has `CA:TRUE`, the extended key usage `any`, critical certificate policies, and wildcards such as `*.internal`. A path with
//! name or policy constraints is never accepted here.

use std::cell::Cell;
use std::net::IpAddr;

use jiff::Timestamp;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, alg_id};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension, X509Extension};
use x509_parser::x509::X509Version;

use super::der::elements;

/// The most signatures that are verified for one server. It also ends the search in a cycle of CAs.
const MOST_SIGNATURES: u32 = 100;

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
    format!("`{}`", super::name(certificate.subject()).escape_debug())
}

/// Verifies that `leaf` is one of `roots` or leads to one, and that it is valid for a server at this time.
pub fn verify_server(
    leaf: &[u8],
    intermediates: &[CertificateDer<'_>],
    roots: &[CertificateDer<'_>],
    now: Timestamp,
) -> Result<(), PathError> {
    let parsed = parse(leaf).ok_or(PathError::Damaged)?;
    check_own_fields(&parsed, now)?;
    if roots.iter().any(|root| root.as_ref() == leaf) {
        return Ok(());
    }
    let roots = roots.iter().filter_map(|der| Some((parse(der)?, true)));
    let intermediates = intermediates.iter().filter_map(|der| Some((parse(der)?, false)));
    let search = Search { issuers: roots.chain(intermediates).collect(), now, budget: Cell::new(MOST_SIGNATURES) };
    search.lead_to_root(&parsed, 0)
}

struct Search<'a> {
    /// Each possible issuer, and whether it is trusted.
    issuers: Vec<(X509Certificate<'a>, bool)>,
    now: Timestamp,
    budget: Cell<u32>,
}

impl Search<'_> {
    /// `below`: the number of intermediate CAs between the leaf and the issuer of `child`.
    fn lead_to_root(&self, child: &X509Certificate<'_>, below: u32) -> Result<(), PathError> {
        let mut error = PathError::UnknownIssuer;
        for (issuer, is_root) in &self.issuers {
            if issuer.subject().as_raw() != child.issuer().as_raw() || issuer.as_raw() == child.as_raw() {
                continue;
            }
            let Some(left) = self.budget.get().checked_sub(1) else { break };
            self.budget.set(left);
            let result = check_signature(child, issuer)
                .and_then(|()| check_issuer(issuer, *is_root, below, self.now))
                .and_then(|()| if *is_root { Ok(()) } else { self.lead_to_root(issuer, below + 1) });
            match result {
                Ok(()) => return Ok(()),
                Err(PathError::UnknownIssuer) => {}
                Err(other) => error = other,
            }
        }
        Err(error)
    }
}

/// The rules for every certificate of a path.
fn check_own_fields(certificate: &X509Certificate<'_>, now: Timestamp) -> Result<(), PathError> {
    let validity = certificate.validity();
    if now.as_second() > validity.not_after.timestamp() {
        return Err(PathError::Expired);
    }
    if now.as_second() < validity.not_before.timestamp() {
        return Err(PathError::NotValidYet);
    }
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
    )
}

fn check_issuer(issuer: &X509Certificate<'_>, is_root: bool, below: u32, now: Timestamp) -> Result<(), PathError> {
    check_own_fields(issuer, now).map_err(|error| match error {
        PathError::Expired | PathError::NotValidYet => PathError::IssuerNotValid(label(issuer)),
        other => other,
    })?;
    let is_ca = match issuer.basic_constraints().map_err(|_| PathError::Damaged)? {
        Some(basic) => basic.value.ca && basic.value.path_len_constraint.is_none_or(|longest| below <= longest),
        // Version 1 has no extensions. Such a certificate is a CA only if the operator trusts it as one.
        None => is_root && issuer.version() == X509Version::V1,
    };
    let usage = issuer.key_usage().map_err(|_| PathError::Damaged)?;
    if !is_ca || usage.is_some_and(|usage| !usage.value.key_cert_sign()) {
        return Err(PathError::NotAnIssuer(label(issuer)));
    }
    let is_free = matches!((issuer.name_constraints(), issuer.policy_constraints()), (Ok(None), Ok(None)));
    if is_free { Ok(()) } else { Err(PathError::Constrained) }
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
    let is_right = known.any(|one| key.fits(*one) && one.verify_signature(key.bits, signed.whole, signature).is_ok());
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
        (GeneralName::IPAddress(bytes), Some(_)) => super::address(bytes).map(|own| own.to_canonical()) == address,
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
mod tests {
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
        KeyPair, KeyUsagePurpose, NameConstraints,
    };

    use super::*;

    type Signer = CertifiedIssuer<'static, KeyPair>;

    /// A certificate with `CA:TRUE` after `change`. Without an issuer it is self-signed.
    fn issue(name: &str, issuer: Option<&Signer>, change: impl Fn(&mut CertificateParams)) -> Signer {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        match issuer {
            Some(issuer) => CertifiedIssuer::signed_by(params, key, issuer).unwrap(),
            None => CertifiedIssuer::self_signed(params, key).unwrap(),
        }
    }

    /// The result for a server whose root and intermediate CA have these changes.
    fn with_cas(
        of_root: impl Fn(&mut CertificateParams),
        of_middle: impl Fn(&mut CertificateParams),
    ) -> Result<(), PathError> {
        let root = issue("root", None, of_root);
        let middle = issue("middle", Some(&root), of_middle);
        let leaf = issue("leaf", Some(&middle), |_| {});
        let sent = [middle.der().clone(), root.der().clone()];
        verify_server(leaf.der(), &sent, &sent[1..], crate::base::clock::now())
    }

    #[test]
    fn every_issuer_must_be_allowed_to_sign() {
        let refused = |name: &str| Err(PathError::NotAnIssuer(format!("`{name}`")));
        assert_eq!(with_cas(|_| {}, |_| {}), Ok(()));
        assert_eq!(with_cas(|_| {}, |ca| ca.is_ca = IsCa::ExplicitNoCa), refused("middle"));
        assert_eq!(with_cas(|_| {}, |ca| ca.is_ca = IsCa::NoCa), refused("middle"));
        assert_eq!(with_cas(|_| {}, |ca| ca.key_usages = vec![KeyUsagePurpose::CrlSign]), refused("middle"));
        assert_eq!(with_cas(|ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)), |_| {}), refused("root"));
        assert_eq!(with_cas(|ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(1)), |_| {}), Ok(()));
    }

    #[test]
    fn the_limits_of_an_issuer_apply_to_the_server() {
        let expired = with_cas(|_| {}, |ca| ca.not_after = rcgen::date_time_ymd(2020, 1, 1));
        assert_eq!(expired, Err(PathError::IssuerNotValid("`middle`".to_owned())));
        let for_clients = with_cas(|_| {}, |ca| ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]);
        assert_eq!(for_clients, Err(PathError::WrongPurpose("`middle`".to_owned())));
        let limit = |ca: &mut CertificateParams| {
            let permitted_subtrees = vec![GeneralSubtree::DnsName("other".to_owned())];
            ca.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        };
        assert_eq!(with_cas(limit, |_| {}), Err(PathError::Constrained));
    }

    #[test]
    fn a_ca_that_only_the_server_sends_is_not_trusted() {
        let (trusted, forged) = (issue("root", None, |_| {}), issue("root", None, |_| {}));
        let leaf = issue("leaf", Some(&forged), |_| {});
        let sent = vec![forged.der().clone(); 200];
        let verify = |roots: &[CertificateDer<'_>]| verify_server(leaf.der(), &sent, roots, crate::base::clock::now());
        assert_eq!(verify(std::slice::from_ref(trusted.der())), Err(PathError::BadSignature));
        assert_eq!(verify(&[]), Err(PathError::UnknownIssuer));
        assert_eq!(verify(std::slice::from_ref(leaf.der())), Ok(()));
    }

    #[test]
    fn a_wildcard_matches_exactly_one_label() {
        for (pattern, host, expected) in [
            ("*.internal", "etcd_1.Internal.", true),
            ("*.internal", "internal", false),
            ("*.internal", "a.b.internal", false),
            ("e*.internal", "etcd.internal", false),
            ("a.*.internal", "a.b.internal", false),
            ("*", "etcd", false),
        ] {
            assert_eq!(matches_name(pattern, host), expected, "{pattern} {host}");
        }
        assert!(!is_valid_for(issue("*.0.0.1", None, |_| {}).der(), "127.0.0.1"));
    }
}
