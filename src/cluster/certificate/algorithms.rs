//! The signature algorithms of all TLS connections: those of ring, and the ECDSA variants that it lacks (P-521 and SHA-512).

use std::sync::{Arc, LazyLock};

use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::ecdsa::signature::{Error as SignatureError, Signer as _};
use ring::digest;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{NamedGroup, SignatureAlgorithm, SignatureScheme};

use crate::base::sort::StableSort;

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// TLS 1.3 uses only the first algorithm of a scheme. In TLS 1.2 the scheme does not fix the curve.
const WITH_SHA512: [Algorithm; 3] = [
    &Ecdsa { curve: Curve::P521, hash: Hash::Sha512 },
    &Ecdsa { curve: Curve::P384, hash: Hash::Sha512 },
    &Ecdsa { curve: Curve::P256, hash: Hash::Sha512 },
];

/// A P-521 key may sign certificates and TLS 1.2 handshakes with any hash.
const P521_SHA256: Algorithm = &Ecdsa { curve: Curve::P521, hash: Hash::Sha256 };
const P521_SHA384: Algorithm = &Ecdsa { curve: Curve::P521, hash: Hash::Sha384 };

/// Every algorithm whose signatures can be verified.
pub fn supported() -> WebPkiSupportedAlgorithms {
    fn ring_algorithms() -> WebPkiSupportedAlgorithms {
        ring_provider().signature_verification_algorithms
    }
    static ALL: LazyLock<Vec<Algorithm>> =
        LazyLock::new(|| [ring_algorithms().all, &WITH_SHA512, &[P521_SHA256, P521_SHA384]].concat());
    static MAPPING: LazyLock<Vec<(SignatureScheme, &[Algorithm])>> = LazyLock::new(|| {
        let mut mapping = ring_algorithms().mapping.to_vec();
        for (scheme, algorithms) in &mut mapping {
            let added = match scheme {
                SignatureScheme::ECDSA_NISTP256_SHA256 => P521_SHA256,
                SignatureScheme::ECDSA_NISTP384_SHA384 => P521_SHA384,
                _ => continue,
            };
            *algorithms = [*algorithms, &[added]].concat().leak();
        }
        mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &WITH_SHA512));
        mapping
    });
    WebPkiSupportedAlgorithms { all: &ALL, mapping: &MAPPING }
}

/// ring's cryptography with these algorithms.
pub fn provider() -> CryptoProvider {
    let mut provider = CryptoProvider { signature_verification_algorithms: supported(), ..ring_provider() };
    // The first group is the one that is used. rustls puts P-384 there, which costs both ends ten times as much.
    provider.kx_groups.stable_sort_by_key(|group| group.name() != NamedGroup::X25519);
    provider
}

#[expect(deprecated, reason = "ring lacks post-quantum key exchange, which no release of etcd requires")]
fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

#[derive(Clone, Copy, Debug)]
enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Clone, Copy, Debug)]
enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug)]
struct Ecdsa {
    curve: Curve,
    hash: Hash,
}

impl Ecdsa {
    fn verify(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), SignatureError> {
        let hash = match self.hash {
            Hash::Sha256 => &digest::SHA256,
            Hash::Sha384 => &digest::SHA384,
            Hash::Sha512 => &digest::SHA512,
        };
        let digest = digest::digest(hash, message);
        match self.curve {
            Curve::P256 => p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest.as_ref(), &p256::ecdsa::Signature::from_der(signature)?),
            Curve::P384 => p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest.as_ref(), &p384::ecdsa::Signature::from_der(signature)?),
            Curve::P521 => p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?
                .verify_prehash(digest.as_ref(), &p521::ecdsa::Signature::from_der(signature)?),
        }
    }
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        self.verify(key, message, signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            Curve::P256 => alg_id::ECDSA_P256,
            Curve::P384 => alg_id::ECDSA_P384,
            Curve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self.hash {
            Hash::Sha256 => alg_id::ECDSA_SHA256,
            Hash::Sha384 => alg_id::ECDSA_SHA384,
            Hash::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// Loads a P-521 key in PKCS #8 or SEC 1 form.
pub(super) fn load_p521_key(der: &[u8]) -> Option<Arc<dyn SigningKey>> {
    Some(Arc::new(P521Key(p521::SecretKey::from_der(der).ok()?.into())))
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        if offered.contains(&self.scheme()) { Some(Box::new(self.clone())) } else { None }
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signature: p521::ecdsa::DerSignature =
            self.0.try_sign(message).map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(signature.as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cheapest_key_exchange_comes_first_and_none_is_lost() {
        let names: Vec<NamedGroup> = provider().kx_groups.iter().map(|group| group.name()).collect();
        assert_eq!(names, [NamedGroup::X25519, NamedGroup::secp384r1, NamedGroup::secp256r1]);
    }
}
