//! Remembers the manifests of a bucket, so that a listing reads only those that have changed.
//!
//! The bucket has all the facts. A cache that cannot be read or written only makes listings slower.

use std::collections::BTreeMap;
use std::path::PathBuf;

use etcetera::BaseStrategy;
use serde::{Deserialize, Serialize};

use crate::base::files::{create_private_dir, read_limited, write_cache};

const SCHEMA: &str = "etcdops/copies-cache/v1";
/// Enough for the manifests of 500,000 copies.
const MAX_SIZE: u64 = 1 << 30;

/// What was read from the directory of one copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Contents {
    /// Changes with every object in the directory.
    pub(super) fingerprint: String,
    pub(super) manifest: Option<String>,
    /// Only read if the manifest does not prove that etcdops owns the directory.
    pub(super) marker: Option<String>,
    /// Why the last attempt to read the copy failed.
    pub(super) error: Option<String>,
}

#[derive(Serialize, Deserialize)]
struct Document<D> {
    schema: String,
    directories: D,
}

/// The cache file of one cluster in one bucket.
pub(super) struct ManifestCache {
    /// `None` if the user has no home directory.
    path: Option<PathBuf>,
}

impl ManifestCache {
    pub(super) fn for_location(endpoint: Option<&str>, url: &str) -> Self {
        let location = format!("{} {url}", endpoint.unwrap_or_default());
        let name = format!("{:.32}.json", blake3::hash(location.as_bytes()).to_hex().as_str());
        let user = etcetera::choose_base_strategy().ok();
        Self { path: user.map(|user| user.cache_dir().join("etcdops/copies").join(name)) }
    }

    /// The contents of the directories, by name.
    pub(super) fn load(&self) -> BTreeMap<String, Contents> {
        let text = self.path.as_ref().and_then(|path| read_limited(path, MAX_SIZE).ok()).unwrap_or_default();
        match serde_json::from_slice(&text) {
            Ok(Document { schema, directories }) if schema == SCHEMA => directories,
            _ => BTreeMap::new(),
        }
    }

    pub(super) fn save(&self, directories: &BTreeMap<String, Contents>) {
        let Some(path) = &self.path else { return };
        let Some(parent) = path.parent() else { return };
        let text = serde_json::to_vec(&Document { schema: SCHEMA.to_owned(), directories }).unwrap_or_default();
        let _ = create_private_dir(parent).and_then(|()| write_cache(path, &text));
    }
}
