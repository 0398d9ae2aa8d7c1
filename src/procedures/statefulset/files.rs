//! The content of Secrets and ConfigMaps, and the certificates and passwords in it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;

use crate::base::join::join_all;
use crate::base::sort::StableSort;
use crate::cluster::certificate::key::load_signing_key;
use crate::cluster::certificate::path::allows_clients;
use crate::cluster::certificate::{Certificate, decode_pem};
use crate::cluster::statefulset::{ObjectKey, ObjectKind, ObjectName};
use crate::op::CallError;
use crate::transport::kubernetes::Kubectl;

#[derive(Default)]
pub(super) struct Files {
    content: BTreeMap<ObjectKey, String>,
    pub(super) unreadable: BTreeSet<ObjectName>,
}

/// A certificate for clients, with its private key.
pub(super) struct KeyPair {
    pub(super) cert: ObjectKey,
    pub(super) key: ObjectKey,
    /// The common name, which etcd takes as the user.
    pub(super) user: String,
}

impl Files {
    pub(super) async fn read(kubectl: &Kubectl, names: BTreeSet<ObjectName>, timeout: Duration) -> Self {
        let requests =
            names.iter().map(|name| kubectl.run_with_timeout(timeout, kubectl.get(name.kind.resource(), &name.name)));
        let responses = join_all(requests).await;

        let mut files = Self::default();
        for (name, response) in names.into_iter().zip(responses) {
            match response {
                Ok(Some(object)) => files.add(&name, &object),
                Ok(None) => {}
                Err(_) => drop(files.unreadable.insert(name)),
            }
        }
        files
    }

    /// Reads the Secrets of the whole namespace.
    pub(super) async fn read_namespace(kubectl: &Kubectl, timeout: Duration) -> Result<Self, CallError> {
        let mut files = Self::default();
        for secret in kubectl.run_with_timeout(timeout, kubectl.list_secrets()).await? {
            let name = secret["metadata"]["name"].as_str().unwrap_or_default();
            files.add(&ObjectName::new(ObjectKind::Secret, name), &secret);
        }
        Ok(files)
    }

    fn add(&mut self, name: &ObjectName, object: &Value) {
        for (key, content) in name.kind.decode_data(object) {
            self.content.insert(name.key(&key), String::from_utf8_lossy(&content).into_owned());
        }
    }

    pub(super) fn get(&self, key: &ObjectKey) -> Option<&str> {
        self.content.get(key).map(String::as_str)
    }

    /// The first of these keys that exists. Failing that, the first that may exist in an unreadable object.
    pub(super) fn select(&self, keys: &[ObjectKey]) -> Option<ObjectKey> {
        let existing = keys.iter().find(|key| self.content.contains_key(key));
        existing.or_else(|| keys.iter().find(|key| self.unreadable.contains(&key.object))).cloned()
    }

    /// The files that start with a CA certificate, without duplicates.
    pub(super) fn list_cas(&self) -> Vec<ObjectKey> {
        let mut seen = BTreeSet::new();
        let cas = self.content.iter().filter(|(_, pem)| Certificate::first_from_pem(pem).is_some_and(|ca| ca.is_ca));
        cas.filter(|(_, pem)| seen.insert(*pem)).map(|(key, _)| key.clone()).collect()
    }

    /// The client certificates whose private key is in the same object, with that of the user root first.
    pub(super) fn list_key_pairs(&self) -> Vec<KeyPair> {
        let mut pairs: Vec<KeyPair> = self.content.keys().filter_map(|cert| self.find_key_pair(cert)).collect();
        pairs.stable_sort_by_key(|pair| pair.user != "root");
        pairs
    }

    fn find_key_pair(&self, cert: &ObjectKey) -> Option<KeyPair> {
        let leaf = decode_pem(self.get(cert)?).into_iter().next()?;
        let certificate = Certificate::from_der(&leaf).filter(|found| !found.is_ca && allows_clients(&leaf))?;

        let mut neighbors = self.content.iter().filter(|(key, _)| key.object == cert.object);
        let (key, _) = neighbors.find(|(_, pem)| {
            PrivateKeyDer::from_pem_slice(pem.as_bytes())
                .is_ok_and(|key| load_signing_key(&leaf, key.secret_der()).is_ok())
        })?;
        Some(KeyPair { cert: cert.clone(), key: key.clone(), user: certificate.subject })
    }

    /// The keys of Secrets that are named like a password.
    pub(super) fn list_passwords(&self) -> impl Iterator<Item = &ObjectKey> {
        let secrets = self.content.keys().filter(|key| key.object.kind == ObjectKind::Secret);
        secrets.filter(|key| key.key.to_ascii_lowercase().contains("password"))
    }
}
