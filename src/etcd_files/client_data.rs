//! What the data of a backup means to the clients of etcd when it is restored.

use std::collections::{BTreeMap, HashMap};

use memchr::memmem;
use serde::{Deserialize, Serialize};

use super::key_value::KeyValue;
use super::kubernetes::Encryption;
use super::manifest::Manifest;
use super::summary::KUBERNETES;
use crate::base::hash::sha256_hex;

/// The largest number of encryption keys that are tracked. Real clusters have two or three.
const MAX_ENCRYPTION_KEYS: usize = 32;

/// The ConfigMap into which Kubernetes copies the file of its CA certificate.
const ROOT_CA: &[u8] = b"/registry/configmaps/kube-system/kube-root-ca.crt";

/// The summary that a manifest carries. It never contains a secret, because manifests are not encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClientData {
    /// There are keys under `/registry/`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub kubernetes: bool,
    /// The SHA-256 of Kubernetes' CA certificate file, unless ConfigMaps are encrypted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes_ca: Option<String>,
    /// The keys that kube-apiserver needs to decrypt the current values.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub encryption_keys: Vec<Encryption>,
    /// A key had a lease at some revision, or may be Patroni's. `BackupStoreOp::LeasedKeys` reads the names, which
    /// may be confidential.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leased: bool,
}

impl Manifest {
    /// The summary of the backup. Use a manifest from `BackupStoreOp::Check`, because those of older versions lack it otherwise.
    pub fn client_data(&self) -> ClientData {
        self.content.clients.clone().unwrap_or_else(|| {
            let kubernetes = self.encrypted.as_ref().is_some_and(|encrypted| encrypted.kubernetes);
            ClientData { kubernetes, ..ClientData::default() }
        })
    }
}

/// Builds a [`ClientData`] from the entries of the bucket `key`, in the order of their revisions.
#[derive(Default)]
pub(super) struct ClientDataReader {
    kubernetes: bool,
    kubernetes_ca: Option<String>,
    leased: bool,
    /// Each encryption key with the number under which `encrypted` refers to it.
    encryption_keys: BTreeMap<Encryption, usize>,
    /// The encryption key of each encrypted value that is current, by the hash of its etcd key.
    encrypted: HashMap<u64, usize>,
}

impl ClientDataReader {
    /// The entry of a deletion has no value.
    pub(super) fn add(&mut self, key_hash: u64, entry: &KeyValue<'_>) {
        self.kubernetes |= entry.key.starts_with(KUBERNETES);
        if entry.key == ROOT_CA {
            self.kubernetes_ca = find_pem_certificates(entry.value).map(sha256_hex);
        }
        self.leased |= entry.lease != 0 || entry.key.ends_with(b"/initialize");
        match Encryption::of(entry.value).and_then(|key| self.register_encryption_key(key)) {
            Some(number) => self.encrypted.insert(key_hash, number),
            None => self.encrypted.remove(&key_hash),
        };
    }

    fn register_encryption_key(&mut self, key: Encryption) -> Option<usize> {
        let next = self.encryption_keys.len();
        if next == MAX_ENCRYPTION_KEYS {
            return self.encryption_keys.get(&key).copied();
        }
        Some(*self.encryption_keys.entry(key).or_insert(next))
    }

    pub(super) fn finish(self) -> ClientData {
        let is_used = |number: &usize| self.encrypted.values().any(|used| used == number);
        let used = self.encryption_keys.iter().filter(|(_, number)| is_used(number));
        ClientData {
            kubernetes: self.kubernetes,
            kubernetes_ca: self.kubernetes_ca.clone(),
            leased: self.leased,
            encryption_keys: used.map(|(key, _)| key.clone()).collect(),
        }
    }
}

fn find_pem_certificates(object: &[u8]) -> Option<&[u8]> {
    const END: &[u8] = b"-----END CERTIFICATE-----\n";
    object.get(memmem::find(object, b"-----BEGIN CERTIFICATE-----")?..memmem::rfind(object, END)? + END.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(entries: &[(u64, &str, &str)]) -> ClientData {
        let mut reader = ClientDataReader::default();
        for (hash, key, value) in entries {
            reader.add(*hash, &KeyValue { key: key.as_bytes(), value: value.as_bytes(), ..KeyValue::default() });
        }
        reader.finish()
    }

    #[test]
    fn only_the_encryption_keys_of_current_values_are_listed() {
        let found = summary(&[
            (1, "/registry/secrets/a/rotated", "k8s:enc:aescbc:v1:old:..."),
            (2, "/registry/secrets/a/deleted", "k8s:enc:aesgcm:v1:gone:..."),
            (1, "/registry/secrets/a/rotated", "k8s:enc:aescbc:v1:new:..."),
            (2, "/registry/secrets/a/deleted", ""),
        ]);
        let keys: Vec<String> = found.encryption_keys.iter().map(ToString::to_string).collect();
        assert!(found.kubernetes);
        assert_eq!(keys, ["aescbc key new"]);
    }

    #[test]
    fn other_data_has_an_empty_summary() {
        assert_eq!(summary(&[(1, "/registry", "x"), (2, "/app/registry/a", "y")]), ClientData::default());
    }
}
