//! Renews a certificate for the same key. Apart from added names and usages, all its extensions are kept byte for byte.

use std::net::IpAddr;

use jiff::{SignedDuration, Timestamp};
use rcgen::{KeyPair, PublicKeyData, SigningKey};
use ring::rand::{SecureRandom, SystemRandom};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use super::der::{
    BIT_STRING, Element, INTEGER, OBJECT_IDENTIFIER, OCTET_STRING, SEQUENCE, encode_element, parse_elements,
    parse_sequence,
};
use super::identity::KeyUsage;
use super::{Certificate, is_signed_by};
use crate::base::duration::Span;

/// Certificates are backdated by this much, because clocks differ.
const BACKDATED: SignedDuration = SignedDuration::from_hours(1);

const RSA_OID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const EC_OID: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const SUBJECT_ALT_NAME_OID: &[u8] = b"\x55\x1d\x11";
const EXTENDED_KEY_USAGE_OID: &[u8] = b"\x55\x1d\x25";
const AUTHORITY_KEY_ID_OID: &[u8] = b"\x55\x1d\x23";

// The context-specific tags of X.509 and SEC 1.
const VERSION_TAG: u8 = 0xa0;
const EXTENSIONS_TAG: u8 = 0xa3;
const KEY_ID_TAG: u8 = 0x80;
const DNS_NAME_TAG: u8 = 0x82;
const IP_ADDRESS_TAG: u8 = 0x87;
const CURVE_TAG: u8 = 0xa0;

/// A certificate authority with its private key.
pub struct CertificateAuthority {
    /// Its own certificate.
    pub certificate: CertificateDer<'static>,
    key: KeyPair,
}

/// What is new in a renewed certificate.
#[derive(Clone, Copy, Debug)]
pub struct Terms<'a> {
    /// DNS names and addresses that it must have, in addition to those of the old certificate.
    pub names: &'a [String],
    pub now: Timestamp,
    pub valid_for: Span,
}

impl CertificateAuthority {
    /// Finds the CA among `candidates` to which the key belongs. Errors never contain any part of the key.
    pub fn from_key(key: &[u8], candidates: &[CertificateDer<'static>]) -> Result<Self, String> {
        let key = parse_key_pair(key)?;
        let public = key.subject_public_key_info();
        let is_ca_of_key = |certificate: &&CertificateDer<'static>| {
            let parsed = x509_parser::parse_x509_certificate(certificate);
            parsed.is_ok_and(|(_, parsed)| parsed.is_ca() && is_same_key(parsed.public_key().raw, &public))
        };

        // A renewed CA may be next to its predecessor, with the same key.
        let expiry = |certificate: &&CertificateDer<'static>| Certificate::from_der(certificate).map(|ca| ca.not_after);
        if let Some(certificate) = candidates.iter().filter(is_ca_of_key).max_by_key(expiry) {
            return Ok(Self { certificate: certificate.clone(), key });
        }

        Err(match candidates {
            [only] => {
                let name = Certificate::from_der(only).map_or_default(|ca| ca.subject);
                format!("it is not the key of {name}")
            }
            _ => "it belongs to none of the trusted CAs".to_owned(),
        })
    }

    pub fn renew(&self, old: &[u8], terms: Terms<'_>) -> Result<CertificateDer<'static>, String> {
        self.renew_with_usages(old, terms, &[])
    }

    /// Also adds key usages that the old certificate lacks.
    pub fn renew_with_usages(
        &self,
        old: &[u8],
        terms: Terms<'_>,
        usages: &[KeyUsage],
    ) -> Result<CertificateDer<'static>, String> {
        let (_, ca) = x509_parser::parse_x509_certificate(&self.certificate).map_err(|error| error.to_string())?;
        let malformed = || "the old certificate is damaged".to_owned();

        let fields = parse_signed_fields(old).ok_or_else(malformed)?;
        let [_serial, _algorithm, _issuer, _validity, subject, key, rest @ ..] = fields.as_slice() else {
            return Err(malformed());
        };
        let old_extensions = match rest.iter().find(|field| field.tag == EXTENSIONS_TAG) {
            Some(field) => parse_sequence(field.content).ok_or_else(malformed)?,
            None => Vec::new(),
        };

        let old_names = Certificate::from_der(old).ok_or_else(malformed)?.names;
        let added_names: Vec<&String> = terms.names.iter().filter(|name| !old_names.contains(name)).collect();
        let extensions = renew_extensions(&old_extensions, &added_names, usages, &ca).ok_or_else(malformed)?;

        let algorithm = self.encode_signature_algorithm()?;
        let version_3: &[u8] = b"\xa0\x03\x02\x01\x02";
        let signed_part = encode_element(
            SEQUENCE,
            &[
                version_3,
                &encode_element(INTEGER, &[&generate_serial()?]),
                algorithm,
                ca.subject().as_raw(),
                &encode_validity(&ca, terms)?,
                subject.encoded,
                key.encoded,
                &encode_element(EXTENSIONS_TAG, &[&encode_element(SEQUENCE, &[&extensions])]),
            ],
        );

        let signature = self.key.sign(&signed_part).map_err(|error| error.to_string())?;
        let signature = encode_element(BIT_STRING, &[&[0], &signature]);
        let renewed = encode_element(SEQUENCE, &[&signed_part, algorithm, &signature]);
        if !is_signed_by(&renewed, &self.certificate) {
            return Err("the CA key does not match the CA certificate".to_owned());
        }
        Ok(renewed.into())
    }

    fn encode_signature_algorithm(&self) -> Result<&'static [u8], String> {
        let own = self.key.algorithm();
        let known: [(_, &[u8]); 4] = [
            (&rcgen::PKCS_ECDSA_P256_SHA256, b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02"),
            (&rcgen::PKCS_ECDSA_P384_SHA384, b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x03"),
            (&rcgen::PKCS_RSA_SHA256, b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b\x05\x00"),
            (&rcgen::PKCS_ED25519, b"\x30\x05\x06\x03\x2b\x65\x70"),
        ];
        let found = known.into_iter().find(|(algorithm, _)| *algorithm == own);
        found.map(|(_, encoded)| encoded).ok_or_else(|| "keys of its kind are not supported".to_owned())
    }
}

/// The fields of a certificate, from the serial number on.
fn parse_signed_fields(certificate: &[u8]) -> Option<Vec<Element<'_>>> {
    let signed_part = parse_sequence(certificate)?.first()?.content;
    let mut fields = parse_elements(signed_part)?;
    // Certificates of version 1 have no field for the version.
    if fields.first()?.tag == VERSION_TAG {
        fields.remove(0);
    }
    Some(fields)
}

/// Encodes the old extensions with the added names and usages, and with the identifier of the CA's key.
fn renew_extensions(
    old: &[Element<'_>],
    added_names: &[&String],
    added_usages: &[KeyUsage],
    ca: &X509Certificate<'_>,
) -> Option<Vec<u8>> {
    let mut encoded = Vec::new();
    let mut has_names = false;
    for extension in old {
        let parts = parse_elements(extension.content)?;
        let id = parts.first()?.content;
        let value = parts.last()?;
        let critical: Vec<u8> = parts.get(1..parts.len() - 1)?.iter().flat_map(|part| part.encoded).copied().collect();
        if id == SUBJECT_ALT_NAME_OID {
            has_names = true;
            let names = parse_elements(value.content)?;
            encoded.extend(encode_subject_alt_names(names.first()?.content, added_names, &critical));
        } else if id == EXTENDED_KEY_USAGE_OID && !added_usages.is_empty() {
            let old_usages = parse_elements(value.content)?.first()?.content;
            let added = added_usages.iter().flat_map(|usage| encode_element(OBJECT_IDENTIFIER, &[usage.oid()]));
            let usages = encode_element(SEQUENCE, &[old_usages, &added.collect::<Vec<u8>>()]);
            encoded.extend(encode_extension(id, &critical, &usages));
        } else if id != AUTHORITY_KEY_ID_OID {
            encoded.extend(extension.encoded);
        }
    }

    if !has_names && !added_names.is_empty() {
        encoded.extend(encode_subject_alt_names(&[], added_names, &[]));
    }

    let key_id = ca.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(key_id) => Some(key_id.0),
        _ => None,
    });
    if let Some(key_id) = key_id {
        let value = encode_element(SEQUENCE, &[&encode_element(KEY_ID_TAG, &[key_id])]);
        encoded.extend(encode_extension(AUTHORITY_KEY_ID_OID, &[], &value));
    }
    Some(encoded)
}

fn encode_subject_alt_names(old_names: &[u8], added_names: &[&String], critical_flag: &[u8]) -> Vec<u8> {
    let encode_name = |name: &&String| match name.parse::<IpAddr>() {
        Ok(IpAddr::V4(address)) => encode_element(IP_ADDRESS_TAG, &[&address.octets()]),
        Ok(IpAddr::V6(address)) => encode_element(IP_ADDRESS_TAG, &[&address.octets()]),
        Err(_) => encode_element(DNS_NAME_TAG, &[name.as_bytes()]),
    };
    let added: Vec<u8> = added_names.iter().flat_map(encode_name).collect();
    encode_extension(SUBJECT_ALT_NAME_OID, critical_flag, &encode_element(SEQUENCE, &[old_names, &added]))
}

/// `critical_flag` is empty or already encoded.
fn encode_extension(oid: &[u8], critical_flag: &[u8], value: &[u8]) -> Vec<u8> {
    let oid = encode_element(OBJECT_IDENTIFIER, &[oid]);
    encode_element(SEQUENCE, &[&oid, critical_flag, &encode_element(OCTET_STRING, &[value])])
}

/// The validity is limited to that of the CA, because nothing accepts the certificate outside of it.
fn encode_validity(ca: &X509Certificate<'_>, terms: Terms<'_>) -> Result<Vec<u8>, String> {
    let length = SignedDuration::try_from(terms.valid_for.0).map_err(|error| error.to_string())?;
    let from = terms.now.saturating_sub(BACKDATED);
    let until = terms.now.saturating_add(length);
    let (Ok(from), Ok(until)) = (from, until) else {
        return Err("the time is out of range".to_owned());
    };

    let to_timestamp = |seconds| Timestamp::from_second(seconds).map_err(|error| error.to_string());
    let from = from.max(to_timestamp(ca.validity().not_before.timestamp())?);
    let until = until.min(to_timestamp(ca.validity().not_after.timestamp())?);
    if until <= terms.now {
        return Err("the CA has expired".to_owned());
    }
    Ok(encode_element(SEQUENCE, &[&encode_time(from), &encode_time(until)]))
}

fn encode_time(time: Timestamp) -> Vec<u8> {
    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;

    // X.509 writes years up to 2049 with two digits.
    let (tag, format) = if time.strftime("%Y").to_string().as_str() < "2050" {
        (UTC_TIME, "%y%m%d%H%M%SZ")
    } else {
        (GENERALIZED_TIME, "%Y%m%d%H%M%SZ")
    };
    encode_element(tag, &[time.strftime(format).to_string().as_bytes()])
}

/// A positive number that no other certificate has.
fn generate_serial() -> Result<[u8; 16], String> {
    let mut bytes = [0; 16];
    SystemRandom::new().fill(&mut bytes).map_err(|_| "this machine gives no random numbers".to_owned())?;
    bytes[0] = bytes[0] & 0x3f | 0x40;
    Ok(bytes)
}

/// Compares only the point or modulus, because programs name the algorithm differently.
fn is_same_key(one: &[u8], other: &[u8]) -> bool {
    let bits = |key: &[u8]| Some(parse_sequence(key)?.last()?.content.to_vec());
    bits(one).is_some() && bits(one) == bits(other)
}

/// Parses a private key in any of the three forms that `openssl` writes.
fn parse_key_pair(text: &[u8]) -> Result<KeyPair, String> {
    if String::from_utf8_lossy(text).contains("ENCRYPTED") {
        return Err(
            "it is protected by a passphrase; write it without: `openssl pkey -in KEY -out PLAIN.pem` with umask 077"
                .to_owned(),
        );
    }
    let key = PrivateKeyDer::from_pem_slice(text).map_err(|_| "it holds no private key".to_owned())?;

    let version: &[u8] = b"\x02\x01\x00";
    let to_pkcs8 = |algorithm: &[u8], inner: &[u8]| {
        encode_element(SEQUENCE, &[version, algorithm, &encode_element(OCTET_STRING, &[inner])])
    };
    let pkcs8 = match &key {
        PrivateKeyDer::Pkcs1(key) => {
            let algorithm = encode_element(SEQUENCE, &[&encode_element(OBJECT_IDENTIFIER, &[RSA_OID]), b"\x05\x00"]);
            to_pkcs8(&algorithm, key.secret_pkcs1_der())
        }
        PrivateKeyDer::Sec1(key) => {
            let inner = key.secret_sec1_der();
            let curve = find_curve(inner).ok_or("it does not name its curve")?;
            to_pkcs8(&encode_element(SEQUENCE, &[&encode_element(OBJECT_IDENTIFIER, &[EC_OID]), curve]), inner)
        }
        other => other.secret_der().to_vec(),
    };

    KeyPair::try_from(&PrivatePkcs8KeyDer::from(pkcs8)).map_err(|_| {
        "keys of its kind are not supported: only RSA of 2048 to 4096 bits, P-256, P-384 and Ed25519".to_owned()
    })
}

fn find_curve(sec1_key: &[u8]) -> Option<&[u8]> {
    let fields = parse_sequence(sec1_key)?;
    fields.iter().find(|field| field.tag == CURVE_TAG).map(|field| field.content)
}
