//! TLS files that are copied from a host. They stay in memory until the inventory is written.

use std::cell::OnceCell;
use std::path::{Path, PathBuf};

use rustls::pki_types::CertificateDer;

use super::draft::ClusterDraft;
use super::tls_search::{CertificateFile, Trust};
use super::{Connect, DiscoveryError, hosts};
use crate::base::files::{create_private_dir, sanitize_file_name, write_private};
use crate::base::memory_file::MemoryFile;
use crate::cluster::certificate::encode_pem;
use crate::cluster::host::TlsFiles;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{self, CallError, Fault};
use crate::transport::tls::Tls;
use crate::transport::{Transport, query_host};

const CA: &str = "ca.crt";
const CERTIFICATE: &str = "client.crt";
const KEY: &str = "client.key";

/// Reads the files of one host.
pub(crate) struct HostFiles {
    host: String,
    transport: Box<dyn Transport>,
    /// The first failure of the connection. Files may exist although they were not found.
    failure: OnceCell<CallError>,
}

impl HostFiles {
    pub(crate) fn of(draft: &ClusterDraft, connector: &dyn Connect, host: &str) -> Result<Self, DiscoveryError> {
        let transport = connector.connect(&hosts::with_hosts(draft, &[host.to_owned()])?)?;
        Ok(Self { host: host.to_owned(), transport, failure: OnceCell::new() })
    }

    /// `None` if the file is missing or empty, or if the host does not respond.
    pub(crate) async fn read(&self, path: &str, length: u64) -> Option<Vec<u8>> {
        if self.failure.get().is_some() {
            return None;
        }
        let part = op::ReadPart { path: path.to_owned(), offset: 0, length };
        match query_host(&self.host, part, &*self.transport, HOST_QUERY_TIMEOUT).await {
            Ok(part) => Some(part.bytes).filter(|bytes| !bytes.is_empty()),
            Err(error) => {
                if matches!(error.fault, Fault::Connect | Fault::Timeout | Fault::NoResponse | Fault::ConnectionLost) {
                    self.failure.get_or_init(|| error);
                }
                None
            }
        }
    }

    /// Fails if a read has failed because of the connection.
    pub(crate) fn finish(self) -> Result<(), DiscoveryError> {
        self.failure.into_inner().map_or(Ok(()), |error| Err(DiscoveryError::Host(error)))
    }
}

struct CopiedFile {
    /// The name of the copy on disk.
    name: &'static str,
    /// `HOST:PATH` of each file that it comes from.
    sources: Vec<String>,
    memory: MemoryFile,
}

impl CopiedFile {
    fn new(name: &'static str, sources: Vec<String>, content: Vec<u8>) -> Self {
        Self { name, sources, memory: MemoryFile::new(name, content) }
    }

    fn path(&self) -> PathBuf {
        self.memory.path().to_owned()
    }
}

/// The files that were copied so far.
#[derive(Default)]
pub(crate) struct Borrowed {
    /// The first host that provided a file. The directory is named after it.
    host: String,
    cas: Vec<CertificateDer<'static>>,
    /// A server certificate stands in for a CA that was not found.
    pins_server: bool,
    files: Vec<CopiedFile>,
    /// Where the files will be written.
    directory: PathBuf,
}

impl Borrowed {
    /// Keeps the file in place of an earlier one with its name, and returns its path.
    fn keep(&mut self, host: &str, file: CopiedFile) -> PathBuf {
        if self.host.is_empty() {
            host.clone_into(&mut self.host);
        }
        let path = file.path();
        self.files.retain(|known| known.name != file.name);
        self.files.push(file);
        path
    }

    /// Whether the draft's CA bundle comes from a host.
    pub(crate) fn has_ca(&self, draft: &ClusterDraft) -> bool {
        self.files.iter().any(|file| Some(file.path()) == draft.tls.ca)
    }

    /// Adds a host's CA to the draft's bundle. Members with self-signed certificates each add their own.
    pub(crate) fn add_ca(&mut self, draft: &mut ClusterDraft, host: &str, trust: Trust) {
        let new: Vec<_> = trust.file.certificates.into_iter().filter(|one| !self.cas.contains(one)).collect();
        if new.is_empty() {
            return;
        }
        self.cas.extend(new);
        self.pins_server |= trust.is_server;
        let earlier = self.files.iter().filter(|file| file.name == CA).flat_map(|file| file.sources.clone());
        let sources = earlier.chain([format!("{host}:{}", trust.file.path)]).collect();
        let bundle = CopiedFile::new(CA, sources, encode_pem(&self.cas).into_bytes());
        draft.tls.ca = Some(self.keep(host, bundle));
    }

    /// Gives the draft this client certificate. `false`: the key is encrypted, unsupported or of another certificate.
    pub(crate) fn set_client(
        &mut self,
        draft: &mut ClusterDraft,
        host: &str,
        certificate: &CertificateFile,
        key_path: &str,
        key: Vec<u8>,
    ) -> bool {
        let chain = encode_pem(&certificate.certificates).into_bytes();
        let certificate = CopiedFile::new(CERTIFICATE, vec![format!("{host}:{}", certificate.path)], chain);
        let key = CopiedFile::new(KEY, vec![format!("{host}:{key_path}")], key);

        let files = TlsFiles { ca: None, cert: Some(certificate.path()), key: Some(key.path()), ..TlsFiles::default() };
        if Tls::load(&files).is_err() {
            return false;
        }

        draft.tls.cert = Some(self.keep(host, certificate));
        draft.tls.key = Some(self.keep(host, key));
        true
    }

    /// Puts the future paths on disk into the draft, which cannot connect any more until `write` is called. The files go into a
    /// directory in `parent`.
    pub(crate) fn settle(&mut self, draft: &mut ClusterDraft, parent: &Path) {
        if self.pins_server && self.has_ca(draft) {
            let comment = "No CA was found, so tls.ca lists the server certificates. Update it when they change.";
            draft.comments.push(comment.to_owned());
        }
        let TlsFiles { ca, cert, key, .. } = &mut draft.tls;
        let paths: Vec<&mut PathBuf> = [ca, cert, key].into_iter().flatten().collect();
        // The operator may have entered other files.
        self.files.retain(|file| paths.iter().any(|path| **path == file.path()));
        self.directory = free_directory(parent, &sanitize_file_name(&self.host), &self.files);
        for path in paths {
            if let Some(file) = self.files.iter().find(|file| file.path() == *path) {
                *path = self.directory.join(file.name);
            }
        }
    }

    /// The origin of each file that will be written.
    pub(crate) fn summary(&self) -> Option<String> {
        let line = |file: &CopiedFile| -> String {
            file.sources.iter().map(|source| format!("\n  {:<10}  from {source}", file.name)).collect()
        };
        let lines: String = self.files.iter().map(line).collect();
        (!lines.is_empty()).then(|| format!("Files to copy to {}:{lines}", self.directory.display()))
    }

    pub(crate) fn write(&self) -> Result<(), DiscoveryError> {
        for file in &self.files {
            create_private_dir(&self.directory).map_err(DiscoveryError::File)?;
            write_private(&self.directory.join(file.name), file.memory.content()).map_err(DiscoveryError::File)?;
        }
        Ok(())
    }
}

/// `NAME`, `NAME-2`, and so on: the first directory in which no file would be replaced with different content.
fn free_directory(parent: &Path, name: &str, files: &[CopiedFile]) -> PathBuf {
    let differs = |directory: &Path, file: &CopiedFile| {
        let path = directory.join(file.name);
        path.symlink_metadata().is_ok() && !std::fs::read(&path).is_ok_and(|content| content == file.memory.content())
    };
    let mut directory = parent.join(name);
    let mut number = 1;
    while files.iter().any(|file| differs(&directory, file)) {
        number += 1;
        directory = parent.join(format!("{name}-{number}"));
    }
    directory
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock::now;
    use crate::cluster::certificate::{decode_pem, generate_ca};

    #[test]
    fn the_certificates_of_another_cluster_are_not_overwritten() {
        let pki = tempfile::tempdir().unwrap();
        let directory_for = |content: &str| {
            let file = CopiedFile::new(CA, Vec::new(), content.into());
            let directory = free_directory(pki.path(), "host", &[file]);
            create_private_dir(&directory).unwrap();
            write_private(&directory.join(CA), content.as_bytes()).unwrap();
            directory.strip_prefix(pki.path()).unwrap().display().to_string()
        };
        assert_eq!(["one", "two", "one", "three"].map(directory_for), ["host", "host-2", "host", "host-3"]);
    }

    #[test]
    fn only_the_files_that_the_inventory_uses_are_kept() {
        let [one, two] = ["one", "two"].map(|name| generate_ca(name, now()).unwrap());
        let file = |text: &str| CertificateFile { path: "/tls/server.crt".to_owned(), certificates: decode_pem(text) };
        let (mut borrowed, mut draft) = (Borrowed::default(), ClusterDraft::default());
        for (host, own) in [("a", &one), ("b", &two), ("c", &two)] {
            borrowed.add_ca(&mut draft, host, Trust { file: file(&own.certificate), is_server: true });
        }
        let certificate = file(&one.certificate);
        assert!(!borrowed.set_client(&mut draft, "a", &certificate, "/key", two.key.as_bytes().to_vec()));
        assert!(borrowed.set_client(&mut draft, "a", &certificate, "/key", one.key.as_bytes().to_vec()));
        assert_eq!(crate::cluster::tls::read(&draft.tls).unwrap().cas.len(), 2);

        (draft.tls.cert, draft.tls.key) = (Some("/own.crt".into()), Some("/own.key".into()));
        borrowed.settle(&mut draft, tempfile::tempdir().unwrap().path());
        assert_eq!(draft.tls.ca, Some(borrowed.directory.join(CA)));
        let summary = borrowed.summary().unwrap();
        assert!(summary.contains("b:/tls/server.crt") && !summary.contains(KEY), "{summary}");
        assert_eq!(draft.comments.len(), 1);
    }
}
