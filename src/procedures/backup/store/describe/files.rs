//! Gathers the files of the hosts and of this machine, and notes what they include.

use std::collections::BTreeMap;
use std::path::Path;
use std::slice;

use super::{Bastion, paths};
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited};
use crate::base::secret::{Secret, redact};
use crate::cluster::certificate::CertificateAuthority;
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::is_host_location;
use crate::cluster::key_places::list_local_keys;
use crate::etcd_files::host_files::{HostFiles, LocalFile};
use crate::etcd_files::manifest::attachments::SavedFiles;
use crate::op::{CallError, THIS_MACHINE};

pub(super) struct CollectedFiles {
    pub(super) files: HostFiles,
    /// Why the files of these hosts are missing.
    pub(super) unsaved: BTreeMap<String, String>,
    summary: SavedFiles,
}

impl CollectedFiles {
    /// `paths`: the inventory's `backups.files.paths`.
    pub(super) fn new(paths: Vec<String>) -> Self {
        let summary = SavedFiles { absent_paths: paths.clone(), paths, ..SavedFiles::default() };
        Self { files: HostFiles::default(), unsaved: BTreeMap::new(), summary }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.summary.hosts.is_empty() && self.files.files().is_empty()
    }

    pub(super) fn add_host(&mut self, host: &str, files: Result<HostFiles, CallError>) {
        let files = match files {
            Ok(files) => files,
            Err(error) => {
                self.note_unsaved(host, &error.message);
                return;
            }
        };

        let summary = &mut self.summary;
        summary.hosts.push(host.to_owned());
        summary.absent_paths.retain(|path| !paths::is_saved(&files, path));
        summary.has_encryption_config |= paths::has_encryption_config(&files);
        summary.has_kubernetes_keys |= paths::has_kubernetes_keys(&files);
        self.files.add_host(host, files);
    }

    /// The reason is stored unencrypted, in a manifest whose size is limited.
    fn note_unsaved(&mut self, host: &str, reason: &str) {
        const MAX_LENGTH: usize = 300;

        let mut reason = reason.to_owned();
        redact(&mut reason);
        let first_line = reason.lines().next().unwrap_or_default();
        self.unsaved.insert(host.to_owned(), first_line.chars().take(MAX_LENGTH).collect());
    }

    pub(super) fn add_local_files(&mut self, bastion: &Bastion<'_>, description: &ClusterDescription) {
        let cluster = bastion.cluster;
        for (file, path) in [
            (LocalFile::ClientCertificate, &cluster.tls.cert),
            (LocalFile::ClientKey, &cluster.tls.key),
            (LocalFile::Password, &cluster.auth.password_file),
        ] {
            if let Some(content) = path.as_deref().and_then(|path| self.read_configured_file(path)) {
                self.files.add_local(file, content);
            }
        }
        self.add_local_ca_keys(bastion, description);
    }

    fn add_local_ca_keys(&mut self, bastion: &Bastion<'_>, description: &ClusterDescription) {
        let tls = &bastion.cluster.tls;
        let mut keys = Vec::new();
        if let Some(path) = tls.ca_key.as_deref().filter(|location| !is_host_location(location)) {
            keys.extend(self.read_configured_file(Path::new(path)));
        }
        for path in list_local_keys(tls, bastion.own_ca_keys) {
            // These places are only guesses, and the summary tells whether a key is missing.
            keys.extend(read_limited(Path::new(&path), MAX_TEXT_FILE_SIZE).ok().map(Secret::new));
        }

        let cas = description.list_cas();
        let mut saved_cas = Vec::new();
        for key in keys {
            // This machine may also have the keys of other clusters.
            let Ok(ca) = CertificateAuthority::from_key(key.expose(), &cas) else { continue };
            if !saved_cas.contains(&ca.certificate) {
                self.files.add_local(LocalFile::CaKey(saved_cas.len()), key);
                saved_cas.push(ca.certificate);
            }
        }
    }

    fn read_configured_file(&mut self, path: &Path) -> Option<Secret<Vec<u8>>> {
        // A pipe has been read already, and a CA key may be on a volume that is rarely mounted.
        if !path.is_file() {
            return None;
        }
        match read_limited(path, MAX_TEXT_FILE_SIZE) {
            Ok(content) => Some(Secret::new(content)),
            Err(error) => {
                self.note_unsaved(THIS_MACHINE, &format!("{}: {error}", path.display()));
                None
            }
        }
    }

    pub(super) fn summarize(&self, description: &ClusterDescription) -> SavedFiles {
        SavedFiles { has_ca_key: self.has_keys_of_issuers(description), ..self.summary.clone() }
    }

    fn has_keys_of_issuers(&self, description: &ClusterDescription) -> bool {
        let issuers = description.list_issuers();
        // Only a cluster without TLS needs no key. Otherwise its issuers are unknown.
        if issuers.is_empty() {
            return description.list_cas().is_empty();
        }
        issuers.iter().all(|ca| !self.files.find_ca_keys(slice::from_ref(ca)).is_empty())
    }

    /// Returns the reason for each host, after the files could not be stored.
    pub(super) fn give_up(mut self, reason: &str) -> BTreeMap<String, String> {
        for host in std::mem::take(&mut self.summary.hosts) {
            self.note_unsaved(&host, reason);
        }
        if self.unsaved.is_empty() {
            self.note_unsaved(THIS_MACHINE, reason);
        }
        self.unsaved
    }
}
