//! Finds a CA and client certificates on a host, starting from etcd's own configuration.

use std::path::Path;

use jiff::Timestamp;
use rustls::pki_types::CertificateDer;

use crate::base::sort::StableSort;
use crate::cluster::certificate::path::allows_clients;
use crate::cluster::certificate::{Certificate, chains_to, decode_pem, encode_pem};
use crate::host::service::ServiceState;
use crate::host::settings::tls::{TlsSide, find_tls_file, is_tls_option_on};

/// The most that is read of a file. A system's CA bundle is smaller.
pub(crate) const LARGEST: u64 = 1024 * 1024;

/// Client certificates, without the extension and relative to the CA's directory: two of kubeadm, then that of k3s and rke2.
const CLIENT_CERTIFICATES: [&str; 3] = ["healthcheck-client", "/etc/kubernetes/pki/apiserver-etcd-client", "client"];

/// Where a CA may be that etcd's configuration does not name, relative to the directory of the server certificate.
const OTHER_CAS: [&str; 7] = [
    "ca.crt",
    "ca.pem",
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/puppetlabs/puppet/ssl/certs/ca.pem",
    "/var/lib/puppet/ssl/certs/ca.pem",
];

/// The certificates of a file on the host. A private key in the same file is dropped.
#[derive(Clone, Debug)]
pub(crate) struct CertificateFile {
    pub(crate) path: String,
    pub(crate) certificates: Vec<CertificateDer<'static>>,
}

/// What verifies the server.
pub(crate) struct Trust {
    pub(crate) file: CertificateFile,
    /// No CA was found, and this is the server certificate itself.
    pub(crate) is_server: bool,
}

/// Who normally uses a certificate. A member's key can do more than a client's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    Client,
    Server,
    Peer,
}

/// The paths of a certificate and its key, as etcd sees them.
pub(crate) struct Pair {
    pub(crate) owner: Owner,
    certificate: String,
    key: String,
}

/// The TLS files of one host.
pub(crate) struct Search<'a, R> {
    pub(crate) service: &'a ServiceState,
    /// Reads the start of a file, up to the given length.
    pub(crate) read: R,
}

impl<R: AsyncFn(&str, u64) -> Option<Vec<u8>>> Search<'_, R> {
    fn setting(&self, side: TlsSide, name: &str) -> Option<String> {
        find_tls_file(&self.service.settings, side, name).map(str::to_owned)
    }

    /// etcdctl has one name for API 3 and one for API 2.
    fn variable(&self, names: [&str; 2]) -> Option<String> {
        names.iter().filter_map(|name| self.service.config.variables.get(*name)).find(|path| !path.is_empty()).cloned()
    }

    /// The paths under which the host may have a file that etcd calls `path`.
    fn places(&self, path: &str) -> Vec<String> {
        let is_absolute = path.starts_with('/');

        let mut places = Vec::new();
        if is_absolute {
            places.push(path.to_owned());
        }
        if let Some(mounted) = self.service.config.mounts().and_then(|container| container.to_host_path(path)) {
            places.push(mounted);
        }
        if let Some(pid) = self.service.process.main_pid
            && !path.starts_with("/proc/")
        {
            places.push(if is_absolute {
                format!("/proc/{pid}/root{path}")
            } else {
                format!("/proc/{pid}/cwd/{path}")
            });
        }

        places.dedup();
        places
    }

    async fn find(&self, path: &str, length: u64) -> Option<(String, Vec<u8>)> {
        for place in self.places(path) {
            if let Some(content) = (self.read)(&place, length).await {
                return Some((place, content));
            }
        }
        None
    }

    async fn certificates(&self, path: &str) -> Option<CertificateFile> {
        let (path, content) = self.find(path, LARGEST).await?;
        let lines: Vec<String> = String::from_utf8_lossy(&content).lines().map(|line| line.trim().to_owned()).collect();
        let certificates = decode_pem(&lines.join("\n"));
        (!certificates.is_empty()).then_some(CertificateFile { path, certificates })
    }

    fn client_ca(&self) -> Option<String> {
        self.setting(TlsSide::Client, "trusted-ca-file").or_else(|| self.setting(TlsSide::Client, "ca-file"))
    }

    /// etcd asks for a client certificate as soon as it has a trusted CA, even without `client-cert-auth`.
    pub(crate) fn requires_certificate(&self) -> bool {
        self.client_ca().is_some() || is_tls_option_on(&self.service.settings, TlsSide::Client, "client-cert-auth")
    }

    async fn server_certificate(&self) -> Option<CertificateFile> {
        let generated = || {
            let directory = self.service.storage.data_dir.as_ref()?;
            is_tls_option_on(&self.service.settings, TlsSide::Client, "auto-tls")
                .then(|| format!("{directory}/fixtures/client/cert.pem"))
        };
        self.certificates(&self.setting(TlsSide::Client, "cert-file").or_else(generated)?).await
    }

    /// The CA of the server certificate, which need not be the CA that etcd trusts for clients.
    ///
    /// The CA is the first of these that has signed the server certificate: ETCDCTL_CACERT, trusted-ca-file, peer-
    /// trusted-ca-file, a ca.crt or ca.pem next to the certificate, the host's trust store.
    pub(crate) async fn trust(&self) -> Option<Trust> {
        let server = self.server_certificate().await;
        let configured = [
            self.variable(["ETCDCTL_CACERT", "ETCDCTL_CA_FILE"]),
            self.client_ca(),
            self.setting(TlsSide::Peer, "trusted-ca-file"),
            self.setting(TlsSide::Peer, "ca-file"),
        ];
        for path in configured.into_iter().flatten() {
            if let Some(file) = self.certificates(&path).await
                && server.as_ref().is_none_or(|server| is_trusted(server, &file.certificates))
            {
                return Some(Trust { file, is_server: false });
            }
        }

        let server = server?;
        // Of a file that is not etcd's own, only the server's CA is trusted.
        let issuers = |mut file: CertificateFile| {
            file.certificates
                .retain(|ca| is_trusted(&server, std::slice::from_ref(ca)) && server.certificates[0] != *ca);
            (!file.certificates.is_empty()).then_some(Trust { file, is_server: false })
        };
        for path in OTHER_CAS {
            if let Some(trust) = self.certificates(&beside(&server.path, path)).await.and_then(issuers) {
                return Some(trust);
            }
        }

        let own = CertificateFile { path: server.path.clone(), certificates: server.certificates[..1].to_vec() };
        issuers(server.clone()).or(Some(Trust { file: own, is_server: true }))
    }

    /// The certificates that might identify a client, the least powerful first, and the CAs that etcd trusts for clients.
    ///
    /// In order: ETCDCTL_CERT, the client certificate of kubeadm, k3s or rke2 or client-cert-file, then the server and
    /// the peer certificate, whose keys can impersonate the member.
    pub(crate) async fn candidates(&self) -> (Vec<Pair>, Option<CertificateFile>) {
        let trusted = match self.client_ca() {
            Some(path) => self.certificates(&path).await,
            None => None,
        };

        let pair =
            |owner, paths: Option<(String, String)>| paths.map(|(certificate, key)| Pair { owner, certificate, key });
        let of_etcdctl = self
            .variable(["ETCDCTL_CERT", "ETCDCTL_CERT_FILE"])
            .zip(self.variable(["ETCDCTL_KEY", "ETCDCTL_KEY_FILE"]));
        let usual = CLIENT_CERTIFICATES.map(|stem| {
            let stem = beside(&trusted.as_ref()?.path, stem);
            pair(Owner::Client, Some((format!("{stem}.crt"), format!("{stem}.key"))))
        });
        let of_etcd = [
            (Owner::Client, TlsSide::Client, "client-"),
            (Owner::Server, TlsSide::Client, ""),
            (Owner::Peer, TlsSide::Peer, "client-"),
            (Owner::Peer, TlsSide::Peer, ""),
        ];
        let of_etcd = of_etcd.map(|(owner, side, part)| {
            pair(
                owner,
                self.setting(side, &format!("{part}cert-file")).zip(self.setting(side, &format!("{part}key-file"))),
            )
        });

        let mut pairs: Vec<Pair> = Vec::new();
        for mut next in [pair(Owner::Client, of_etcdctl)].into_iter().chain(usual).chain(of_etcd).flatten() {
            // Installers also point etcdctl at the member's own certificate.
            for (owner, side) in [(Owner::Server, TlsSide::Client), (Owner::Peer, TlsSide::Peer)] {
                if self.setting(side, "key-file").as_ref() == Some(&next.key) {
                    next.owner = owner;
                }
            }
            if pairs.iter().all(|known| known.certificate != next.certificate) {
                pairs.push(next);
            }
        }

        pairs.stable_sort_by_key(|pair| pair.owner as u8);
        (pairs, trusted)
    }

    /// The certificate and the path of its key, if etcd should accept it from a client. The key is not read yet.
    pub(crate) async fn usable(
        &self,
        pair: &Pair,
        trusted: Option<&CertificateFile>,
        now: Timestamp,
    ) -> Option<(CertificateFile, String)> {
        let file = self.certificates(&pair.certificate).await?;
        let leaf = file.certificates.first()?;
        let is_usable = allows_clients(leaf)
            && Certificate::from_der(leaf)?.validity_error(now).is_none()
            && trusted.is_none_or(|trusted| is_trusted(&file, &trusted.certificates));
        if !is_usable {
            return None;
        }
        let (key, _) = self.find(&pair.key, 1).await?;
        Some((file, key))
    }
}

fn is_trusted(file: &CertificateFile, cas: &[CertificateDer<'static>]) -> bool {
    let chain = encode_pem(&file.certificates);
    cas.iter().any(|ca| file.certificates.first() == Some(ca) || chains_to(&chain, ca, &[]))
}

/// The path `name`, relative to the directory of `file` unless it is absolute.
fn beside(file: &str, name: &str) -> String {
    Path::new(file).parent().unwrap_or(Path::new("/")).join(name).display().to_string()
}

#[cfg(test)]
mod tests;
