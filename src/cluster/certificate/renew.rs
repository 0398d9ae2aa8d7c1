//! A certificate issued again for the same key: its subject, key, usage and all other extensions are those of the old one, byte for byte.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use super::der::{BITS, BYTES, Element, INTEGER, SEQUENCE, element, elements};
use super::{Certificate, is_signed_by};
use crate::base::duration::Span;

/// Certificates are backdated by this much, because clocks differ.
const BACKDATED: SignedDuration = SignedDuration::from_hours(1);
const RSA: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const EC: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const SUBJECT_NAMES: &[u8] = b"\x55\x1d\x11";
const AUTHORITY_KEY: &[u8] = b"\x55\x1d\x23";

/// A certificate authority with its private key.
pub struct CertificateAuthority {
    /// Its own certificate.
    pub certificate: CertificateDer<'static>,
    key: KeyPair,
}

/// What is new in a renewed certificate.
#[derive(Clone, Copy, Debug)]
pub struct Terms<'a> {
    /// DNS names and addresses that it must have; those of the old one stay.
    pub names: &'a [String],
    pub now: Timestamp,
    pub valid_for: Span,
}

impl CertificateAuthority {
    /// The CA among these certificates to which the key belongs. Errors never contain anything of the key.
    pub fn of(key: &[u8], among: &[CertificateDer<'static>]) -> Result<Self, String> {
        let key = key_pair(key)?;
        let public = key.subject_public_key_info();
        let belongs = |certificate: &&CertificateDer<'static>| {
            let parsed = x509_parser::parse_x509_certificate(certificate);
            parsed.is_ok_and(|(_, parsed)| parsed.is_ca() && same_key(parsed.public_key().raw, &public))
        };
        // A renewed CA may be next to its predecessor, with the same key.
        let until =
            |certificate: &&CertificateDer<'static>| Certificate::from_der(certificate).map(|read| read.not_after);
        let certificate = among.iter().filter(belongs).max_by_key(until);
        let certificate = certificate.cloned().ok_or_else(|| match among {
            [one] => {
                let name = Certificate::from_der(one).map(|read| read.subject).unwrap_or_default();
                format!("it is not the key of {name}")
            }
            _ => "it belongs to none of the trusted CAs".to_owned(),
        })?;
        Ok(Self { certificate, key })
    }

    /// The certificate, issued again.
    pub fn renew(&self, old: &[u8], terms: Terms<'_>) -> Result<CertificateDer<'static>, String> {
        let own = x509_parser::parse_x509_certificate(&self.certificate).map_err(|error| error.to_string())?.1;
        let damaged = || "the old certificate is damaged".to_owned();
        let fields = fields(old).ok_or_else(damaged)?;
        let names = Certificate::from_der(old).ok_or_else(damaged)?.names;
        let missing: Vec<&String> = terms.names.iter().filter(|name| !names.contains(name)).collect();
        let [_serial, _algorithm, _issuer, _validity, subject, key, rest @ ..] = fields.as_slice() else {
            return Err(damaged());
        };

        let extensions = rest.iter().find(|field| field.tag == 0xa3);
        let extensions =
            extensions.map_or_else(|| Some(Vec::new()), |field| elements(elements(field.content)?.first()?.content));
        let extensions = renewed_extensions(&extensions.ok_or_else(damaged)?, &missing, &own).ok_or_else(damaged)?;

        let algorithm = self.algorithm()?;
        let signed_part = element(
            SEQUENCE,
            &[
                b"\xa0\x03\x02\x01\x02",
                &element(INTEGER, &[&serial()?]),
                algorithm,
                own.subject().as_raw(),
                &validity(&own, terms)?,
                subject.encoded,
                key.encoded,
                &element(0xa3, &[&element(SEQUENCE, &[&extensions])]),
            ],
        );

        let signature = self.key.sign(&signed_part).map_err(|error| error.to_string())?;
        let renewed = element(SEQUENCE, &[&signed_part, algorithm, &element(BITS, &[&[0], &signature])]);
        if !is_signed_by(&renewed, &self.certificate) {
            return Err("the CA key does not match the CA certificate".to_owned());
        }
        Ok(renewed.into())
    }

    /// The algorithm of its signatures, as an element.
    fn algorithm(&self) -> Result<&'static [u8], String> {
        let own = self.key.algorithm();
        let known: [(_, &[u8]); 4] = [
            (&rcgen::PKCS_ECDSA_P256_SHA256, b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"),
            (&rcgen::PKCS_ECDSA_P384_SHA384, b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"),
            (&rcgen::PKCS_RSA_SHA256, b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\x00"),
            (&rcgen::PKCS_ED25519, b"\x30\x05\x06\x03\x2b\x65\x70"),
        ];
        let found = known.into_iter().find(|(algorithm, _)| *algorithm == own);
        found.map(|(_, text)| text).ok_or_else(|| "keys of its kind are not supported".to_owned())
    }
}

/// The fields of a certificate, from the serial number on.
fn fields(certificate: &[u8]) -> Option<Vec<Element<'_>>> {
    let whole = elements(certificate)?;
    let signed_part = elements(whole.first()?.content)?;
    let mut fields = elements(signed_part.first()?.content)?;
    // Certificates of version 1 have no field for the version.
    if fields.first()?.tag == 0xa0 {
        fields.remove(0);
    }
    Some(fields)
}

/// The old extensions with the additional names, and with the identifier of the CA's key.
fn renewed_extensions(old: &[Element<'_>], missing: &[&String], ca: &X509Certificate<'_>) -> Option<Vec<u8>> {
    let mut made = Vec::new();
    let mut has_names = false;
    for extension in old {
        let parts = elements(extension.content)?;
        let id = parts.first()?.content;
        let value = parts.last()?;
        if id == SUBJECT_NAMES {
            has_names = true;
            let names = elements(value.content)?;
            let critical: Vec<u8> = parts[1..parts.len() - 1].iter().flat_map(|part| part.encoded).copied().collect();
            made.extend(subject_names(names.first()?.content, missing, &critical));
        } else if id != AUTHORITY_KEY {
            made.extend(extension.encoded);
        }
    }

    if !has_names && !missing.is_empty() {
        made.extend(subject_names(&[], missing, &[]));
    }

    let key = ca.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(key) => Some(key.0),
        _ => None,
    });
    if let Some(key) = key {
        let value = element(BYTES, &[&element(SEQUENCE, &[&element(0x80, &[key])])]);
        made.extend(element(SEQUENCE, &[&element(0x06, &[AUTHORITY_KEY]), &value]));
    }
    Some(made)
}

fn subject_names(old: &[u8], missing: &[&String], critical: &[u8]) -> Vec<u8> {
    let name = |name: &&String| match name.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => element(0x87, &[&address.octets()]),
        Ok(IpAddr::V6(address)) => element(0x87, &[&address.octets()]),
        Err(_) => element(0x82, &[name.as_bytes()]),
    };
    let new: Vec<u8> = missing.iter().flat_map(name).collect();
    let value = element(BYTES, &[&element(SEQUENCE, &[old, &new])]);
    element(SEQUENCE, &[&element(0x06, &[SUBJECT_NAMES]), critical, &value])
}

/// Limited to the validity of the CA: nothing accepts the certificate outside of it.
fn validity(ca: &X509Certificate<'_>, terms: Terms<'_>) -> Result<Vec<u8>, String> {
    let moment = |seconds| Timestamp::from_second(seconds).map_err(|error| error.to_string());
    let length = SignedDuration::try_from(terms.valid_for.0).map_err(|error| error.to_string())?;
    let from = terms.now.saturating_sub(BACKDATED);
    let until = terms.now.saturating_add(length);
    let (Ok(from), Ok(until)) = (from, until) else {
        return Err("the time is out of range".to_owned());
    };
    let from = from.max(moment(ca.validity().not_before.timestamp())?);
    let until = until.min(moment(ca.validity().not_after.timestamp())?);
    if until <= terms.now {
        return Err("the CA has expired".to_owned());
    }
    Ok(element(SEQUENCE, &[&time(from), &time(until)]))
}

fn time(moment: Timestamp) -> Vec<u8> {
    // X.509 writes years up to 2049 with two digits.
    let (tag, form) = if moment.strftime("%Y").to_string().as_str() < "2050" {
        (0x17, "%y%m%d%H%M%SZ")
    } else {
        (0x18, "%Y%m%d%H%M%SZ")
    };
    element(tag, &[moment.strftime(form).to_string().as_bytes()])
}

/// A positive number that no other certificate has.
fn serial() -> Result<[u8; 16], String> {
    let mut bytes = [0; 16];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "this machine gives no random numbers".to_owned())?;
    bytes[0] = bytes[0] & 0x3f | 0x40;
    Ok(bytes)
}

/// Compares only the point or modulus, because programs name the algorithm differently.
fn same_key(one: &[u8], other: &[u8]) -> bool {
    let bits = |key: &[u8]| Some(elements(elements(key)?.first()?.content)?.last()?.content.to_vec());
    bits(one).is_some() && bits(one) == bits(other)
}

/// A private key in any of the three forms that `openssl` writes.
fn key_pair(text: &[u8]) -> Result<KeyPair, String> {
    if String::from_utf8_lossy(text).contains("ENCRYPTED") {
        return Err(
            "it is protected by a passphrase; write it without: `openssl pkey -in KEY -out PLAIN.pem` with umask 077"
                .to_owned(),
        );
    }
    let key = PrivateKeyDer::from_pem_slice(text).map_err(|_| "it holds no private key".to_owned())?;

    let version: &[u8] = b"\x02\x01\x00";
    let wrapped = |algorithm: &[u8], inner: &[u8]| element(SEQUENCE, &[version, algorithm, &element(BYTES, &[inner])]);
    let pkcs8 = match &key {
        PrivateKeyDer::Pkcs1(key) => {
            let algorithm = element(SEQUENCE, &[&element(0x06, &[RSA]), b"\x05\x00"]);
            wrapped(&algorithm, key.secret_pkcs1_der())
        }
        PrivateKeyDer::Sec1(key) => {
            let inner = key.secret_sec1_der();
            let curve = curve(inner).ok_or("it does not name its curve")?;
            wrapped(&element(SEQUENCE, &[&element(0x06, &[EC]), curve]), inner)
        }
        other => other.secret_der().to_vec(),
    };

    KeyPair::try_from(&PrivatePkcs8KeyDer::from(pkcs8)).map_err(|_| {
        "keys of its kind are not supported: only RSA of 2048 to 4096 bits, P-256, P-384 and Ed25519".to_owned()
    })
}

/// The curve's name in a key of the form SEC 1.
fn curve(key: &[u8]) -> Option<&[u8]> {
    let fields = elements(elements(key)?.first()?.content)?;
    fields.iter().find(|field| field.tag == 0xa0).map(|field| field.content)
}
