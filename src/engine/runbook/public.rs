//! Reads `public.yaml`, the only list of the names that stay compatible between releases.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

pub static PUBLIC: LazyLock<PublicNames> =
    LazyLock::new(|| serde_yaml::from_str(include_str!("public.yaml")).expect("public.yaml is valid"));

/// The sections of `public.yaml`, whose comments describe them.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PublicNames {
    pub actions: Section,
    pub outputs: Section,
    pub conditions: Section,
    pub fields: Section,
    pub runbooks: Section,
    pub includes: Section,
}

impl PublicNames {
    /// Whether a built-in runbook or part is public.
    pub fn has_runbook(&self, name: &str) -> bool {
        self.runbooks.has(name) || self.includes.has(name)
    }

    pub fn has_runbook_parameter(&self, name: &str, parameter: &str) -> bool {
        self.runbooks.has_key(name, parameter) || self.includes.has_key(name, parameter)
    }
}

/// Public names, each with its public keys. A key is a parameter or a field.
#[derive(Debug, Deserialize)]
#[serde(transparent)]
pub struct Section(BTreeMap<String, Vec<String>>);

impl Section {
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn has_key(&self, name: &str, key: &str) -> bool {
        self.0.get(name).is_some_and(|keys| keys.iter().any(|known| known == key))
    }

    pub fn entries(&self) -> &BTreeMap<String, Vec<String>> {
        &self.0
    }
}
