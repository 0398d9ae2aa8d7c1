//! Tells encrypted values, objects and other values apart.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::object::Object;

/// Encrypted values start with `k8s:enc:PROVIDER:VERSION:KEY_NAME:`.
const ENCRYPTED_PREFIX: &[u8] = b"k8s:enc:";
/// The number of bytes in which the rest of that prefix must end.
const MAX_PREFIX: usize = 512;
/// k3s and rke2 end the names of rotated keys with a time, which has colons. `0` stands for any digit.
const TIME_ENDINGS: [&[u8]; 3] = [b"T00:00:00Z:", b"T00:00:00+00:00:", b"T00:00:00-00:00:"];

/// A value in etcd, as kube-apiserver would read it.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Encrypted { provider: String, key_name: String },
    Object(Object),
    Other,
}

impl Value {
    pub fn parse(value: &[u8]) -> Self {
        match Encryption::of(value) {
            Some(Encryption { provider, key_name }) => Self::Encrypted { provider, key_name },
            None => Object::parse(value).map_or(Self::Other, Self::Object),
        }
    }
}

/// The entry of kube-apiserver's EncryptionConfiguration that decrypts a value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Encryption {
    /// `aescbc`, `aesgcm`, `secretbox`, `kms` or `kmsv2`.
    pub provider: String,
    /// The name of the key, or of the KMS plugin.
    pub key_name: String,
}

impl Encryption {
    /// Reads only the prefix of an encrypted value.
    pub fn of(value: &[u8]) -> Option<Self> {
        let rest = value.strip_prefix(ENCRYPTED_PREFIX)?;
        let mut parts = rest[..rest.len().min(MAX_PREFIX)].splitn(3, |byte| *byte == b':');
        let provider = parts.next()?;
        let version = parts.next()?;
        let rest = parts.next()?;
        let provider = if version == b"v1" { provider.to_vec() } else { [provider, version].concat() };
        Some(Self {
            provider: String::from_utf8_lossy(&provider).into_owned(),
            key_name: String::from_utf8_lossy(find_key_name(rest)?).into_owned(),
        })
    }
}

/// `aescbc key key1`
impl fmt::Display for Encryption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} key {}", self.provider.escape_debug(), self.key_name.escape_debug())
    }
}

/// The name before the ciphertext.
fn find_key_name(rest: &[u8]) -> Option<&[u8]> {
    let colon = rest.iter().position(|byte| *byte == b':')?;
    let time = colon.saturating_sub("T00".len());
    let shape: Vec<u8> =
        rest[time..].iter().take(16).map(|byte| if byte.is_ascii_digit() { b'0' } else { *byte }).collect();
    let ending = TIME_ENDINGS.iter().find(|ending| shape.starts_with(ending));
    rest.get(..ending.map_or(colon, |ending| time + ending.len() - 1))
}
