//! The files that a backup has next to its data: the description of its cluster, and the encrypted host files.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Their names are fixed, so a manifest cannot direct a read, a write or a deletion to another file.
pub const DESCRIPTION_FILE: &str = "cluster.json";
pub const HOST_FILES_FILE: &str = "files.tar.age";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Attachments {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<Attachment>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files: Option<SavedFiles>,
    /// Why the files of these hosts were not saved, although the inventory asked for them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unsaved: BTreeMap<String, String>,
}

/// A file as it is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attachment {
    /// Bytes.
    pub size: u64,
    /// Hex.
    pub sha256: String,
}

/// What is known of the host files without their private key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedFiles {
    #[serde(flatten)]
    pub attachment: Attachment,
    /// The public keys to which they are encrypted.
    pub to: Vec<String>,
    /// The hosts whose files were saved.
    pub hosts: Vec<String>,
    /// The inventory's `backups.files.paths` at that time.
    pub paths: Vec<String>,
    /// Those of them that no host had.
    pub absent_paths: Vec<String>,
    /// They include the key of every CA that has issued a certificate of a member.
    pub has_ca_key: bool,
    /// They include the `EncryptionConfiguration` of a Kubernetes API server.
    pub has_encryption_config: bool,
    /// They include `/etc/kubernetes/pki`, or the token of k3s or rke2.
    pub has_kubernetes_keys: bool,
}

impl Attachments {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Each attached file with its name in the backup's directory.
    pub fn list(&self) -> Vec<(&'static str, &Attachment)> {
        let mut all = Vec::new();
        if let Some(description) = &self.description {
            all.push((DESCRIPTION_FILE, description));
        }
        if let Some(files) = &self.files {
            all.push((HOST_FILES_FILE, &files.attachment));
        }
        all
    }
}
