//! Loads the private key of a client certificate, in every form that etcdctl reads.

use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use super::algorithms::load_p521_key;
use super::der::{BIT_STRING, INTEGER, OCTET_STRING, SEQUENCE, encode_element, parse_sequence};
use super::path::PublicKey;

/// Why a key cannot be used with a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The key is corrupt, or its algorithm or size is not supported.
    Unsupported,
    /// The key belongs to another certificate.
    Mismatch,
}

/// Loads a PKCS #1, PKCS #8 or SEC 1 key, whatever its PEM label says. The certificate may be of any X.509 version.
pub fn load_signing_key(certificate: &[u8], key: &[u8]) -> Result<Arc<dyn SigningKey>, KeyError> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).map_err(|_| KeyError::Mismatch)?;
    let public = PublicKey::parse(parsed.public_key().raw).ok_or(KeyError::Mismatch)?;

    let load = |der: &[u8]| any_supported_type(&PrivateKeyDer::try_from(der).ok()?).ok();
    let signer = load(key).or_else(|| load(&with_public_point(key, public.bits)?));
    let signer = signer.or_else(|| load_p521_key(key)).ok_or(KeyError::Unsupported)?;

    let is_other_key = |info: &[u8]| PublicKey::parse(info).is_some_and(|own| own.bits != public.bits);
    if signer.public_key().is_some_and(|info| is_other_key(&info)) { Err(KeyError::Mismatch) } else { Ok(signer) }
}

/// An EC key in SEC 1 form with this public point. Java omits the point, but ring requires it and checks it against the key.
fn with_public_point(key: &[u8], point: &[u8]) -> Option<Vec<u8>> {
    /// The tag of the field `publicKey` in SEC 1.
    const PUBLIC_KEY_TAG: u8 = 0xa1;

    let mut fields = parse_sequence(key)?;
    // PKCS #8 has the algorithm in second place, and the SEC 1 key in third.
    if fields.get(1)?.tag == SEQUENCE {
        fields = parse_sequence(fields.get(2)?.content)?;
    }

    let scalar = fields.get(1).filter(|field| field.tag == OCTET_STRING)?.content;
    // Old versions of OpenSSL dropped leading zeros.
    let padding = vec![0; (point.len() / 2).checked_sub(scalar.len())?];

    let version = encode_element(INTEGER, &[&[1]]);
    let private = encode_element(OCTET_STRING, &[&padding, scalar]);
    let public = encode_element(PUBLIC_KEY_TAG, &[&encode_element(BIT_STRING, &[&[0], point])]);
    Some(encode_element(SEQUENCE, &[&version, &private, &public]))
}
