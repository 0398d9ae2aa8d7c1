//! The `backups` section of a lost cluster. Its places and its recipients come only from the operator.

use std::path::PathBuf;

use serde_json::Value;

use super::{Keys, Omissions, insert, insert_mapping, is_host_path};
use crate::cluster::host::{Backups, FileBackups, Keep, OffSite};
use crate::procedures::backup::store::place::Root;

/// The values under `backups` that no backup may choose.
#[derive(Debug, Default)]
pub(crate) struct BackupKeys {
    /// `None`: the backup is not in a store.
    pub(crate) root: Option<Root>,
    pub(crate) identity: Option<PathBuf>,
    /// The operator's public keys for the data. Without any, backups are not encrypted.
    pub(crate) to: Vec<String>,
    /// The operator's public keys for the host files. Without any, host files are not saved.
    pub(crate) files_to: Vec<String>,
}

impl BackupKeys {
    pub(super) fn format_section(&self, old: &Backups, omissions: &mut Omissions) -> Keys {
        let mut keys = Keys::new();
        if let Some(Root::Store(store)) = &self.root {
            insert(&mut keys, "store", Some(store.display().to_string()));
        }
        if old.group.is_some() {
            omissions.left_out.insert("backups.group");
        }
        insert_mapping(&mut keys, "keep", format_keep(&old.keep));
        insert_mapping(&mut keys, "encrypt", self.format_encryption(&self.to));

        if let Some(files) = &old.files {
            insert(&mut keys, "files", self.format_files(files, omissions));
        }

        let bucket = match &self.root {
            Some(Root::Bucket(bucket)) => Some(bucket),
            _ => None,
        };
        if let Some(bucket) = bucket {
            let described = old.copies.iter().find(|copy| copy.to == bucket.to);
            insert_mapping(&mut keys, "copies", format_bucket(bucket, described, omissions));
        }
        if old.copies.iter().any(|copy| bucket.is_none_or(|bucket| bucket.to != copy.to)) {
            omissions.left_out.insert("backups.copies");
        }
        keys
    }

    fn format_encryption(&self, to: &[String]) -> Keys {
        let mut keys = Keys::new();
        match to {
            [] => return keys,
            [only] => insert(&mut keys, "to", Some(only.as_str())),
            several => insert(&mut keys, "to", Some(several.to_vec())),
        }
        insert(&mut keys, "identity", self.identity.as_ref().map(|path| path.display().to_string()));
        keys
    }

    fn format_files(&self, old: &FileBackups, omissions: &mut Omissions) -> Option<Value> {
        if self.files_to.is_empty() {
            omissions.left_out.insert("backups.files");
            return None;
        }

        let mut keys = if self.files_to == self.to { Keys::new() } else { self.format_encryption(&self.files_to) };
        let paths =
            old.paths.iter().filter_map(|path| omissions.check("backups.files.paths", Some(path), is_host_path));
        let paths: Vec<String> = paths.collect();
        if !paths.is_empty() {
            insert(&mut keys, "paths", Some(paths));
        }
        Some(if keys.is_empty() { Value::Bool(true) } else { Value::Object(keys) })
    }
}

fn format_bucket(bucket: &OffSite, described: Option<&OffSite>, omissions: &mut Omissions) -> Keys {
    let mut keys = Keys::new();
    insert(&mut keys, "to", Some(bucket.to.as_str()));
    insert(&mut keys, "endpoint", bucket.endpoint.as_deref());
    let Some(described) = described else { return keys };

    // Empty rules keep every copy, whereas missing rules mean those of the store.
    insert(&mut keys, "keep", described.keep.as_ref().map(format_keep));

    for (key, is_left_out) in [
        ("backups.copies.ca", described.ca.is_some()),
        ("backups.copies.endpoint", described.endpoint.is_some() && bucket.endpoint.is_none()),
        ("backups.copies.instance_role", described.instance_role),
        ("backups.copies.profile", described.profile.is_some()),
        ("backups.copies.region", described.region.is_some()),
    ] {
        if is_left_out {
            omissions.left_out.insert(key);
        }
    }
    keys
}

fn format_keep(keep: &Keep) -> Keys {
    let mut keys = Keys::new();
    insert(&mut keys, "last", keep.last);
    insert(&mut keys, "hourly", keep.hourly);
    insert(&mut keys, "daily", keep.daily);
    insert(&mut keys, "weekly", keep.weekly);
    insert(&mut keys, "monthly", keep.monthly);
    keys
}

/// Compares public keys without the comment that an SSH key may have.
pub(crate) fn is_same_key(one: &str, other: &str) -> bool {
    one.split_whitespace().take(2).eq(other.split_whitespace().take(2))
}
