//! Finds out whether a backup has objects of Kubernetes, whose components watch etcd and must notice a restore.

use std::path::Path;

use crate::etcd_files::damage::Damage;
use crate::etcd_files::keys::{DatabasePart, for_each_entry};
use crate::etcd_files::summary::KUBERNETES;

/// Reads until the first such key is found. A file that cannot be read counts as having none.
pub fn has_kubernetes(path: &Path) -> bool {
    let mut found = false;
    let _ended = DatabasePart::open(path).and_then(|source| {
        for_each_entry(&source, |entry| {
            found = entry.stored.key.starts_with(KUBERNETES);
            // An error ends the reading.
            if found { Err(Damage::file("found")) } else { Ok(()) }
        })
    });
    found
}
