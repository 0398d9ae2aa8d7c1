//! Restores the files with which this machine connects to etcd, from a backup. No existing file is replaced.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::dirs;
use super::local_pki::{CLIENT_NAME, CLIENT_VALIDITY, NewFiles, PkiPaths};
use crate::backup_list::StoredBackup;
use crate::base::files::{MAX_TEXT_FILE_SIZE, read_limited, read_private_bytes, sanitize_file_name};
use crate::base::secret::Secret;
use crate::cluster::certificate::key::load_signing_key;
use crate::cluster::certificate::{
    Certificate, CertificateAuthority, Issued, Terms, build_chain, decode_pem, encode_pem, is_self_signed,
    list_client_names,
};
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::{ClusterConfig, TlsFiles, is_host_location};
use crate::cluster::key_places::list_local_keys;
use crate::etcd_files::host_files::{HostFiles, LocalFile};
use crate::session::{Context, Failure};

/// A backup with its attachments.
pub(crate) struct SavedCluster {
    pub backup: StoredBackup,
    pub description: ClusterDescription,
    /// `None`: the backup has no host files, or they cannot be decrypted here.
    pub files: Option<HostFiles>,
}

/// The missing ones of `tls.ca`, `tls.cert`, `tls.key` and `auth.password_file`, and the CA keys of the machine that took
/// the backup. A file that the backup cannot supply is left out. Nothing is written yet.
pub(crate) fn restore_client_files(
    context: &Context,
    cluster: &ClusterConfig,
    saved: &SavedCluster,
) -> Result<NewFiles, Failure> {
    let sources =
        Sources { cluster, description: &saved.description, files: saved.files.as_ref(), own_keys: &dirs::ca_keys() };

    sources.collect_missing_files(context.now()).map_err(|reason| {
        Failure::refused(format!("cannot issue a client certificate for backup {}", saved.backup.manifest.name))
            .cause(reason)
            .cause("nothing was changed")
    })
}

/// Whether this machine or the backup has the key of a CA that can issue client certificates.
pub(crate) fn has_client_ca_key(cluster: &ClusterConfig, saved: Option<&SavedCluster>) -> bool {
    let mut cas = saved.map_or_default(|saved| list_client_cas(&saved.description));
    if let Some(pem) = cluster.tls.ca.as_deref().and_then(read_pem) {
        cas.extend(decode_pem(&pem));
    }

    let files = saved.and_then(|saved| saved.files.as_ref());
    find_issuer(&cluster.tls, &dirs::ca_keys(), files, &cas).is_some()
}

/// The common name of this machine's client certificate. With authentication, it may be the etcd user.
pub(crate) fn find_client_name(tls: &TlsFiles, description: Option<&ClusterDescription>) -> String {
    let own = tls.cert.as_deref().and_then(read_pem).and_then(|pem| Certificate::first_from_pem(&pem));
    if let Some(certificate) = own {
        return certificate.subject;
    }

    let described = description.and_then(|description| description.client.common_name.clone());
    described.filter(|name| !name.is_empty()).unwrap_or_else(|| CLIENT_NAME.to_owned())
}

/// Whether there is no such file, on disk or in memory. An existing file is not opened, because it may be a pipe.
pub(crate) fn is_missing(path: &Path) -> bool {
    let is_absent = path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
    is_absent && read_limited(path, MAX_TEXT_FILE_SIZE).is_err()
}

/// Where the missing files can come from.
struct Sources<'a> {
    cluster: &'a ClusterConfig,
    description: &'a ClusterDescription,
    files: Option<&'a HostFiles>,
    /// The directory of this machine's CA keys.
    own_keys: &'a Path,
}

impl Sources<'_> {
    fn collect_missing_files(&self, now: Timestamp) -> Result<NewFiles, String> {
        let tls = &self.cluster.tls;
        let mut new = NewFiles::default();
        self.add_ca_keys(&mut new);

        if let Some(path) = self.cluster.auth.password_file.as_deref().filter(|path| is_missing(path))
            && let Some(password) = self.read_saved_text(LocalFile::Password)
        {
            new.add_secret(path, password);
        }

        if let (Some(cert), Some(key)) = (&tls.cert, &tls.key)
            && is_missing(cert)
            && is_missing(key)
            && let Some(pair) = self.obtain_client_pair(now)?
        {
            new.add_pair(cert, key, pair);
        }

        let cas = decode_pem(&self.description.client.ca);
        if let Some(path) = tls.ca.as_deref().filter(|path| is_missing(path))
            && !cas.is_empty()
        {
            new.add_certificate(path, encode_pem(&cas));
        }
        Ok(new)
    }

    /// Keys that were on hosts stay off this machine.
    fn add_ca_keys(&self, new: &mut NewFiles) {
        let cas = self.description.list_cas();
        let find_ca = |key: &[u8]| CertificateAuthority::from_key(key, &cas).ok().map(|ca| ca.certificate);
        let local_keys = read_local_keys(&self.cluster.tls, self.own_keys);
        let mut available: Vec<_> = local_keys.iter().filter_map(|key| find_ca(key.expose())).collect();

        let mut number = 0;
        while let Some(key) = self.read_saved_text(LocalFile::CaKey(number)) {
            number += 1;
            if let Some(ca) = find_ca(key.as_bytes()).filter(|ca| !available.contains(ca)) {
                available.push(ca);
                let path = self.choose_key_path(new);
                new.add_secret(&path, key);
            }
        }
    }

    /// A local `tls.ca_key`, or else an unused name in the directory of CA keys.
    fn choose_key_path(&self, new: &NewFiles) -> PathBuf {
        let name = sanitize_file_name(&self.cluster.name);
        let taken = new.list_paths();

        let mut path = PkiPaths::of(self.cluster).ca_key;
        let mut number = 1;
        while path.symlink_metadata().is_ok() || taken.contains(&path.as_path()) {
            number += 1;
            path = self.own_keys.join(format!("{name}-{number}.key"));
        }
        path
    }

    /// The saved certificate if it is still valid, or else a new one. `None`: that needs a CA key which is nowhere.
    fn obtain_client_pair(&self, now: Timestamp) -> Result<Option<Issued>, String> {
        if let Some(pair) = self.read_valid_pair(now) {
            return Ok(Some(pair));
        }

        let cas = list_client_cas(self.description);
        let Some(issuer) = find_issuer(&self.cluster.tls, self.own_keys, self.files, &cas) else { return Ok(None) };
        let terms = Terms { names: &list_client_names(), now, valid_for: CLIENT_VALIDITY };
        let mut pair = issuer.issue(&find_client_name(&self.cluster.tls, Some(self.description)), terms)?;

        let mut intermediates = build_chain(&issuer.certificate, &cas);
        intermediates.retain(|ca| !is_self_signed(ca));
        pair.certificate.push_str(&encode_pem(&intermediates));
        Ok(Some(pair))
    }

    fn read_valid_pair(&self, now: Timestamp) -> Option<Issued> {
        let chain = decode_pem(&self.read_saved_text(LocalFile::ClientCertificate)?);
        let key = self.read_saved_text(LocalFile::ClientKey)?;
        let leaf = chain.first()?;

        let is_valid = Certificate::from_der(leaf)?.validity_error(now).is_none();
        let parsed_key = PrivateKeyDer::from_pem_slice(key.as_bytes()).ok()?;
        let has_its_key = load_signing_key(leaf, parsed_key.secret_der()).is_ok();
        (is_valid && has_its_key).then(|| Issued { certificate: encode_pem(&chain), key })
    }

    fn read_saved_text(&self, file: LocalFile) -> Option<String> {
        let content = self.files?.read_local(file)?;
        Some(String::from_utf8_lossy(content.expose()).into_owned())
    }
}

/// The CAs whose client certificates the members accept. If no host is described, they are those of the old `tls.ca`.
fn list_client_cas(description: &ClusterDescription) -> Vec<CertificateDer<'static>> {
    let bundles = description.hosts.values().filter_map(|host| host.trusted.get("trusted-ca-file"));
    let mut trusted: Vec<_> = bundles.flat_map(|bundle| decode_pem(&bundle.pem)).collect();
    if trusted.is_empty() {
        trusted = decode_pem(&description.client.ca);
    }

    let all = description.list_cas();
    let fitting = all.iter().filter(|ca| build_chain(ca, &all).iter().any(|issuer| trusted.contains(issuer)));
    fitting.cloned().collect()
}

/// One of these CAs whose key is on this machine or in the host files.
fn find_issuer(
    tls: &TlsFiles,
    own_keys: &Path,
    files: Option<&HostFiles>,
    cas: &[CertificateDer<'static>],
) -> Option<CertificateAuthority> {
    let mut keys = read_local_keys(tls, own_keys);
    if let Some(files) = files {
        keys.extend(files.find_ca_keys(cas).into_iter().filter_map(|(file, _)| file.content.clone()));
    }
    keys.iter().find_map(|key| CertificateAuthority::from_key(key.expose(), cas).ok())
}

/// The files on this machine that may be CA keys. One that cannot be read could sign nothing, so it is left out.
fn read_local_keys(tls: &TlsFiles, own_keys: &Path) -> Vec<Secret<Vec<u8>>> {
    let configured = tls.ca_key.clone().filter(|place| !is_host_location(place));
    let places = configured.into_iter().chain(list_local_keys(tls, Some(own_keys)));
    places.filter_map(|place| read_private_bytes(Path::new(&place)).ok()).collect()
}

/// `None` also for an unreadable file, which the connection reports later.
fn read_pem(path: &Path) -> Option<String> {
    String::from_utf8(read_limited(path, MAX_TEXT_FILE_SIZE).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use jiff::SignedDuration;

    use super::*;
    use crate::base::clock::now;
    use crate::base::files::write_private;
    use crate::cluster::certificate::{generate_ca, is_issued_by};

    /// An empty bastion, and the backup of a cluster whose client was `root`.
    struct Rebuild {
        directory: tempfile::TempDir,
        cluster: ClusterConfig,
        description: ClusterDescription,
        ca: Issued,
        client: Issued,
    }

    impl Rebuild {
        fn new() -> Self {
            let directory = tempfile::tempdir().unwrap();
            let locate = |name: &str| Some(directory.path().join(name));
            let mut cluster = ClusterConfig { name: "c".to_owned(), ..ClusterConfig::default() };
            cluster.auth.password_file = locate("password");
            cluster.tls = TlsFiles {
                ca: locate("ca.crt"),
                cert: locate("client.crt"),
                key: locate("client.key"),
                ca_key: locate("signing.key").map(|path| path.display().to_string()),
                server_name: None,
            };

            let ca = generate_ca("old", now()).unwrap();
            let issuer = CertificateAuthority::from_key(ca.key.as_bytes(), &decode_pem(&ca.certificate)).unwrap();
            let client = issuer.issue("root", Terms { names: &[], now: now(), valid_for: CLIENT_VALIDITY }).unwrap();

            let mut description = ClusterDescription::default();
            description.client.ca = ca.certificate.clone();
            description.client.common_name = Some("root".to_owned());
            Self { directory, cluster, description, ca, client }
        }

        fn save_files(&self) -> HostFiles {
            let mut files = HostFiles::default();
            for (file, text) in [
                (LocalFile::ClientCertificate, self.client.certificate.as_str()),
                (LocalFile::ClientKey, self.client.key.as_str()),
                (LocalFile::CaKey(0), self.ca.key.as_str()),
                (LocalFile::Password, "secret\n"),
            ] {
                files.add_local(file, Secret::new(text.as_bytes().to_vec()));
            }
            files
        }

        /// Returns the names of the written files.
        fn restore(&self, files: Option<&HostFiles>, at: Timestamp) -> Vec<String> {
            let own_keys = &self.directory.path().join("ca-keys");
            let sources = Sources { cluster: &self.cluster, description: &self.description, files, own_keys };
            let new = sources.collect_missing_files(at).unwrap();
            new.write().unwrap();
            new.list_paths().iter().map(|path| path.file_name().unwrap().to_string_lossy().into_owned()).collect()
        }

        fn read(&self, name: &str) -> String {
            std::fs::read_to_string(self.directory.path().join(name)).unwrap()
        }
    }

    #[test]
    fn saved_files_are_restored_once() {
        let rebuild = Rebuild::new();
        let files = rebuild.save_files();

        let written = rebuild.restore(Some(&files), now());
        assert_eq!(written, ["signing.key", "password", "client.key", "client.crt", "ca.crt"]);
        assert_eq!(rebuild.read("client.key"), rebuild.client.key);
        assert!(rebuild.restore(Some(&files), now()).is_empty());
    }

    #[test]
    fn an_expired_certificate_is_issued_again_for_the_same_user() {
        let rebuild = Rebuild::new();
        rebuild.restore(Some(&rebuild.save_files()), now() + SignedDuration::from_hours(400 * 24));

        assert_ne!(rebuild.read("client.key"), rebuild.client.key);
        assert_eq!(find_client_name(&rebuild.cluster.tls, None), "root");
    }

    #[test]
    fn without_host_files_a_client_certificate_needs_a_local_ca_key() {
        let rebuild = Rebuild::new();
        assert_eq!(rebuild.restore(None, now()), ["ca.crt"]);

        write_private(&rebuild.directory.path().join("ca.key"), rebuild.ca.key.as_bytes()).unwrap();
        assert_eq!(rebuild.restore(None, now()), ["client.key", "client.crt"]);
        assert!(is_issued_by(&rebuild.read("client.crt"), &decode_pem(&rebuild.ca.certificate)[0]));
    }

    #[test]
    fn the_remaining_half_of_a_pair_is_kept() {
        let rebuild = Rebuild::new();
        write_private(&rebuild.directory.path().join("client.key"), b"mine").unwrap();

        assert_eq!(rebuild.restore(Some(&rebuild.save_files()), now()), ["signing.key", "password", "ca.crt"]);
        assert_eq!(rebuild.read("client.key"), "mine");
    }
}
