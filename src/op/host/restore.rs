//! The restore of a data directory, and the proof that it is complete.

use crate::base::hash::sha256_hex;

/// A data directory to be made from a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// `etcdutl` or `etcdctl`; `tar` if the file is an archive of a data directory, which is unpacked.
    pub tool: String,
    /// The snapshot on the host.
    pub file: String,
    /// The digest of the whole file, 64 hex digits. It is checked if the file lacks etcd's own digest.
    pub sha256: String,
    /// The new directory, next to the old one on the same file system; or the archive.
    pub into: String,
    /// The log's directory, if separate.
    pub wal_into: Option<String>,
    /// The old data directory and the unit's user, which determine owner and mode.
    pub data_dir: String,
    pub user: Option<String>,
    pub name: String,
    /// `name=peer-url,…`, the same on every host.
    pub initial_cluster: String,
    /// Comma-separated, as in `initial_cluster`.
    pub peer_urls: String,
    pub token: String,
    /// Raise the revision by this number.
    pub bump: u64,
    /// Pack the result into an archive, for a host that lacks the tool.
    pub pack: bool,
    /// The folder with the data inside an archive.
    pub inside: Option<String>,
}

impl Restore {
    /// The file that proves a complete restore, under the host's state root, where only root can write.
    pub fn proof(root: &str, into: &str) -> String {
        format!("{root}/restored/{}", &sha256_hex(into.as_bytes())[..32])
    }

    /// The proof file of version 1, next to `into`. It proves nothing, because etcd's account could have written it.
    pub fn old_proof(into: &str) -> String {
        format!("{into}.restored")
    }

    /// The new name of a directory that has only the old proof.
    pub fn unproved(into: &str) -> String {
        format!("{into}.unproved")
    }

    /// The content of the proof: everything that determines the result.
    pub fn stamp(&self) -> String {
        format!("{} {} {} {} {}", self.sha256, self.token, self.name, self.initial_cluster, self.bump)
    }
}
