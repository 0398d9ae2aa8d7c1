//! The properties of a certificate that stay the same when it is renewed: its CA and its key usages.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::ParsedExtension;

use super::display_name;
use crate::base::hash::sha256_hex;

/// The hex digits of a key ID that tell CAs with one name apart.
const KEY_ID_DIGITS: usize = 8;

/// An extended key usage that etcd needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KeyUsage {
    ServerAuth,
    ClientAuth,
}

impl KeyUsage {
    /// The usages that a certificate allows. One without the extension allows all. `None`: it is malformed.
    pub fn list_allowed(certificate: &[u8]) -> Option<BTreeSet<Self>> {
        let parsed = parse(certificate)?;
        let Some(extension) = parsed.extended_key_usage().ok()? else {
            return Some([Self::ServerAuth, Self::ClientAuth].into());
        };

        let usage = extension.value;
        let mut allowed = BTreeSet::new();
        if usage.any || usage.server_auth {
            allowed.insert(Self::ServerAuth);
        }
        if usage.any || usage.client_auth {
            allowed.insert(Self::ClientAuth);
        }
        Some(allowed)
    }

    pub(super) fn oid(self) -> &'static [u8] {
        match self {
            Self::ServerAuth => b"\x2b\x06\x01\x05\x05\x07\x03\x01",
            Self::ClientAuth => b"\x2b\x06\x01\x05\x05\x07\x03\x02",
        }
    }
}

impl fmt::Display for KeyUsage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(out)
    }
}

/// A CA, identified by its key too, because installers give every CA the same name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CaName {
    pub name: String,
    /// The beginning of its key identifier in hex. Not every certificate names the key of its issuer.
    pub key_id: Option<String>,
}

impl CaName {
    pub fn of_ca(certificate: &[u8]) -> Option<Self> {
        let parsed = parse(certificate)?;
        let declared = parsed.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(key_id) => Some(format!("{key_id:x}")),
            _ => None,
        });
        let key_id = declared.unwrap_or_else(|| sha256_hex(parsed.public_key().raw));
        Some(Self { name: display_name(parsed.subject()), key_id: Some(shorten(&key_id)) })
    }

    pub fn of_issuer(certificate: &[u8]) -> Option<Self> {
        let parsed = parse(certificate)?;
        let key_id = parsed.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(issuer) => Some(format!("{:x}", issuer.key_identifier.as_ref()?)),
            _ => None,
        });
        Some(Self { name: display_name(parsed.issuer()), key_id: key_id.as_deref().map(shorten) })
    }

    /// Whether nothing shows that the two are different CAs.
    pub fn may_be(&self, other: &Self) -> bool {
        let key_ids = self.key_id.as_ref().zip(other.key_id.as_ref());
        self.name == other.name && key_ids.is_none_or(|(own, other)| own == other)
    }
}

impl fmt::Display for CaName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "`{}`", self.name.escape_debug())?;
        match &self.key_id {
            Some(key_id) => write!(out, " (key ID {key_id})"),
            None => Ok(()),
        }
    }
}

fn parse(certificate: &[u8]) -> Option<X509Certificate<'_>> {
    Some(x509_parser::parse_x509_certificate(certificate).ok()?.1)
}

fn shorten(key_id: &str) -> String {
    key_id.chars().filter(char::is_ascii_hexdigit).take(KEY_ID_DIGITS).collect()
}
