//! The `defaults:` of the inventory that a new entry is added to.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::base::yaml::{self, SourceFile};

#[derive(Clone, Debug, Default)]
pub(crate) struct Defaults {
    /// Relative paths in the defaults start at the directory of this file.
    file: String,
    values: Value,
    /// The defaults that do not apply to the new entry.
    removed: BTreeSet<&'static str>,
}

impl Defaults {
    /// The source must be a valid inventory.
    pub(crate) fn of(source: &SourceFile) -> Self {
        let values = yaml::parse_unchecked::<Value>(source).and_then(|root| root.get("defaults").cloned());
        Self { file: source.name.clone(), values: values.unwrap_or_default(), removed: BTreeSet::new() }
    }

    /// The inherited value, or null.
    pub(crate) fn get(&self, key: &str) -> &Value {
        if self.is_removed(key) { &Value::Null } else { &self.values[key] }
    }

    pub(crate) fn has(&self, key: &str) -> bool {
        !self.get(key).is_null()
    }

    /// Keeps the new entry from inheriting this key.
    pub(crate) fn remove(&mut self, key: &'static str) {
        if self.has(key) {
            self.removed.insert(key);
        }
    }

    pub(super) fn is_removed(&self, key: &str) -> bool {
        self.removed.contains(key)
    }

    /// The keys in a removed section. A section with values of its own must set the others to `null`.
    pub(super) fn list_removed_keys(&self, section: &str) -> impl Iterator<Item = &str> {
        let keys = self.values[section].as_object().filter(|_| self.is_removed(section));
        keys.into_iter().flatten().map(|(key, _)| key.as_str())
    }

    /// An inventory with these defaults and one entry.
    pub(super) fn inventory_with(&self, entry: &str) -> SourceFile {
        if self.values.is_null() {
            return SourceFile::new("inventory", format!("clusters:\n{entry}"));
        }
        SourceFile::new(&self.file, format!("defaults: {}\nclusters:\n{entry}", self.values))
    }
}
