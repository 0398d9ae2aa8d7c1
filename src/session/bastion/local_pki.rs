//! The CA and the client certificates that etcdops creates on this machine.

use std::path::{Path, PathBuf};

use super::dirs;
use crate::base::duration::Span;
use crate::base::files::{sanitize_file_name, write_private, write_public};
use crate::base::hint::Hint;
use crate::base::memory_file;
use crate::base::quote::join;
use crate::cluster::certificate::{CertificateAuthority, Issued, Terms, decode_pem, generate_ca, list_client_names};
use crate::cluster::host::{ClusterConfig, TlsFiles, is_host_location};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::session::{Context, Exit, Failure};

/// The common name of this machine's client certificate.
pub(crate) const CLIENT_NAME: &str = "etcdops";

/// How long a client certificate is valid if the command has no flag for that.
pub(crate) const CLIENT_VALIDITY: Span = Span::seconds(365 * 24 * 3600);

/// Where this machine keeps the files of a cluster.
pub(crate) struct PkiPaths {
    pub ca: PathBuf,
    pub ca_key: PathBuf,
    pub cert: PathBuf,
    pub key: PathBuf,
}

impl PkiPaths {
    /// The configured paths. The others are in the user's own directory, because an inventory may be in a repository.
    pub(crate) fn of(cluster: &ClusterConfig) -> Self {
        let tls = &cluster.tls;
        let name = sanitize_file_name(&cluster.name);
        let directory = dirs::config().join("pki").join(&name);
        let choose =
            |configured: Option<&PathBuf>, file: &str| configured.cloned().unwrap_or_else(|| directory.join(file));

        let local_key = tls.ca_key.as_ref().filter(|key| !is_host_location(key));
        Self {
            ca_key: local_key.map_or_else(|| dirs::ca_keys().join(format!("{name}.key")), PathBuf::from),
            ca: choose(tls.ca.as_ref(), "ca.crt"),
            cert: choose(tls.cert.as_ref(), "client.crt"),
            key: choose(tls.key.as_ref(), "client.key"),
        }
    }
}

/// The cluster's TLS files, including those of `certs enable` that the inventory does not name yet. Files that do not
/// exist are left out.
pub(crate) fn find_tls_files(cluster: &ClusterConfig) -> TlsFiles {
    let PkiPaths { ca, cert, key, .. } = PkiPaths::of(cluster);
    let has_pair = cert.exists() && key.exists();
    TlsFiles {
        ca: ca.exists().then_some(ca),
        cert: has_pair.then_some(cert),
        key: has_pair.then_some(key),
        ..cluster.tls.clone()
    }
}

/// Lets a run of `certs enable` continue with an inventory that still has plain URLs and no TLS files. The plan
/// chooses no local file, and can only turn TLS on.
pub(crate) fn enable_planned_tls(own: &mut ClusterConfig, planned: &ClusterConfig) {
    let found = find_tls_files(own);
    if planned.tls.ca.is_none() || found.ca.is_none() {
        return;
    }

    own.tls.ca = found.ca;
    if own.tls.cert.is_none() && planned.tls.cert.is_some() {
        own.tls.cert = found.cert;
        own.tls.key = found.key;
    }

    for url in own.client_urls_mut().filter(|url| !planned.lists_url(url)) {
        if let Some(secure) = find_secure_url(planned, url) {
            *url = secure.url();
        }
    }
}

/// The https:// URL that a plan has in place of a plain one. It may have another port.
fn find_secure_url(planned: &ClusterConfig, url: &str) -> Option<Address> {
    let plain = parse_url(url).filter(|address| !address.is_https)?;
    let urls = planned.endpoints.iter().chain(planned.hosts.iter().filter_map(|host| host.client_url.as_ref()));
    let candidates =
        urls.filter_map(|url| parse_url(url)).filter(|secure| secure.is_https && secure.host == plain.host);
    candidates.min_by_key(|secure| secure.port != plain.port)
}

/// Files that are written in order, and never replace existing ones.
#[derive(Default)]
pub(crate) struct NewFiles(Vec<NewFile>);

struct NewFile {
    path: PathBuf,
    content: String,
    is_secret: bool,
}

impl NewFiles {
    pub(crate) fn add_certificate(&mut self, path: &Path, content: String) {
        self.0.push(NewFile { path: path.to_owned(), content, is_secret: false });
    }

    pub(crate) fn add_secret(&mut self, path: &Path, content: String) {
        self.0.push(NewFile { path: path.to_owned(), content, is_secret: true });
    }

    /// The key comes first, so that a certificate never exists without it.
    pub(crate) fn add_pair(&mut self, cert: &Path, key: &Path, issued: Issued) {
        if cert == key {
            self.add_secret(key, issued.certificate + &issued.key);
            return;
        }

        self.add_secret(key, issued.key);
        self.add_certificate(cert, issued.certificate);
    }

    pub(crate) fn list_paths(&self) -> Vec<&Path> {
        self.0.iter().map(|file| file.path.as_path()).collect()
    }

    /// Lets only this process read the files at their paths, for a dry run.
    pub(crate) fn keep_in_memory(&self) {
        for file in &self.0 {
            memory_file::keep(file.path.clone(), file.content.as_bytes());
        }
    }

    /// Renames each file that is in the way to `FILE.before-DATE`, and says so.
    pub(crate) fn rename_existing(&self, context: &Context) -> Result<(), Failure> {
        let date = context.now().strftime("%Y%m%d-%H%M%S").to_string();
        for path in self.list_paths().into_iter().filter(|path| path.symlink_metadata().is_ok()) {
            let target = path.with_added_extension(format!("before-{date}"));
            if target.symlink_metadata().is_ok() {
                return Err(existing_file_error(&target));
            }

            let renamed = std::fs::rename(path, &target);
            renamed.map_err(|error| Failure::refused(format!("failed to rename {}: {error}", path.display())))?;
            context.ui.info(&format!("Renamed {} to {}.", path.display(), target.display()));
        }
        Ok(())
    }

    pub(crate) fn find_existing(&self) -> Option<&Path> {
        self.0.iter().rev().map(|file| file.path.as_path()).find(|path| path.symlink_metadata().is_ok())
    }

    pub(crate) fn write(&self) -> Result<(), Failure> {
        if let Some(path) = self.find_existing() {
            return Err(existing_file_error(path));
        }

        for NewFile { path, content, is_secret } in &self.0 {
            if let Some(directory) = path.parent() {
                let created = std::fs::create_dir_all(directory);
                created.map_err(|error| Failure::refused(format!("cannot create {}: {error}", directory.display())))?;
            }
            let write_file = if *is_secret { write_private } else { write_public };
            write_file(path, content.as_bytes()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        }
        Ok(())
    }
}

/// A CA and a client certificate that exist only in memory.
pub(crate) struct NewCa {
    /// As PEM.
    pub certificate: String,
    /// The CA is last, so its presence implies that the other files exist.
    pub files: NewFiles,
}

impl NewCa {
    pub(crate) fn generate(
        context: &Context,
        cluster: &str,
        paths: &PkiPaths,
        valid_for: Span,
    ) -> Result<Self, Failure> {
        Self::generate_with_client(context, cluster, paths, CLIENT_NAME, valid_for)
    }

    /// `client_name` is the common name of the client certificate.
    pub(crate) fn generate_with_client(
        context: &Context,
        cluster: &str,
        paths: &PkiPaths,
        client_name: &str,
        valid_for: Span,
    ) -> Result<Self, Failure> {
        let to_failure = |reason: String| Failure::new(Exit::Failed, format!("failed to create a CA: {reason}"));
        let ca = generate_ca(&format!("etcd {cluster}"), context.now()).map_err(to_failure)?;
        let issuer =
            CertificateAuthority::from_key(ca.key.as_bytes(), &decode_pem(&ca.certificate)).map_err(to_failure)?;
        let terms = Terms { names: &list_client_names(), now: context.now(), valid_for };
        let client = issuer.issue(client_name, terms).map_err(to_failure)?;

        let certificate = ca.certificate.clone();
        let mut files = NewFiles::default();
        files.add_pair(&paths.cert, &paths.key, client);
        files.add_pair(&paths.ca, &paths.ca_key, ca);
        Ok(Self { certificate, files })
    }

    /// Refuses to create a CA next to the remains of another.
    pub(crate) fn check_paths(&self) -> Result<(), Failure> {
        let Some(path) = self.files.find_existing() else { return Ok(()) };
        Err(existing_file_error(path).hint(Hint::repair(format!(
            "to keep the existing CA, restore the files `tls.ca`, `tls.cert` and `tls.key` of the inventory\n\
             to create a new CA, move the file aside and try again: {}",
            format_move_aside(path)
        ))))
    }
}

pub(crate) fn existing_file_error(path: &Path) -> Failure {
    Failure::refused(format!("{} exists already", path.display()))
        .cause("nothing was changed")
        .hint(Hint::repair(format!("move the file aside and try again: {}", format_move_aside(path))))
}

fn format_move_aside(path: &Path) -> String {
    let file = path.display().to_string();
    // `-i` protects a key that was moved aside earlier.
    join(["mv", "-i", &file, &format!("{file}.old")])
}
