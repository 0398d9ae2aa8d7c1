//! New CAs, and certificates for new keys.

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair,
    KeyUsagePurpose,
};

use super::{CertificateAuthority, Terms, encode_pem};

/// The number of years for which a new CA is valid.
const VALID_YEARS: i32 = 10;

/// The only address in a client's certificate. etcd's peer port rejects a certificate whose addresses do not include
/// the source of the connection, and accepts one that has none. The client port ignores them.
const NO_SOURCE_ADDRESS: &str = "0.0.0.0";

/// A certificate with its private key, both as PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

fn make_params(names: &[String], common_name: &str) -> Result<CertificateParams, rcgen::Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    Ok(params)
}

pub fn generate_ca(name: &str, now: jiff::Timestamp) -> Result<Issued, String> {
    let make = || {
        let mut params = make_params(&[], name)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let year = i32::from(now.to_zoned_datetime(jiff::tz::TimeZone::UTC).year());
        // Backdated, because clocks differ.
        params.not_before = rcgen::date_time_ymd(year - 1, 12, 31);
        params.not_after = rcgen::date_time_ymd(year + VALID_YEARS, 12, 31);
        let key = KeyPair::generate()?;
        let certificate = params.self_signed(&key)?;
        Ok(Issued { certificate: certificate.pem(), key: key.serialize_pem() })
    };
    make().map_err(|error: rcgen::Error| error.to_string())
}

/// The names that keep a client's certificate from passing as a peer.
pub fn list_client_names() -> Vec<String> {
    vec![NO_SOURCE_ADDRESS.to_owned()]
}

/// A new key with a self-signed certificate for a client, which a CA then signs as a renewal.
pub fn draft_client_certificate(common_name: Option<&str>) -> Result<Issued, String> {
    let make = || {
        let mut params = make_params(&list_client_names(), common_name.unwrap_or_default())?;
        if common_name.is_none() {
            params.distinguished_name = DistinguishedName::new();
            params.distinguished_name.push(DnType::OrganizationalUnitName, "etcd client");
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let key = KeyPair::generate()?;
        Ok(Issued { certificate: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
    };
    make().map_err(|error: rcgen::Error| error.to_string())
}

impl CertificateAuthority {
    /// A certificate for a new key, for both servers and clients.
    pub fn issue(&self, name: &str, terms: Terms<'_>) -> Result<Issued, String> {
        let draft = || {
            let mut params = make_params(terms.names, name)?;
            params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
            let key = KeyPair::generate()?;
            Ok((params.self_signed(&key)?, key))
        };
        let (draft, key) = draft().map_err(|error: rcgen::Error| error.to_string())?;
        Ok(Issued { certificate: encode_pem(&[self.renew(draft.der(), terms)?]), key: key.serialize_pem() })
    }
}
