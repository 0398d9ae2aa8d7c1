//! Certificates for this machine, from a host of the cluster that has some for clients, as kubeadm makes them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::draft::ClusterDraft;
use super::{InitArgs, Secrets, hosts};
use crate::base::files::{create_private_dir, safe_name, write_private};
use crate::cluster::certificate::{all, chains_to};
use crate::cluster::host::TlsFiles;
use crate::host::settings::Setting;
use crate::host::settings::tls::tls_file;
use crate::observe::see;
use crate::op::host::FilePart;
use crate::op::look::HOST_LOOK_BOUND;
use crate::op::{self, Look};
use crate::session::confirm::confirm_yes_no;
use crate::session::{Context, Exit, Failure, folders};

/// The most that is read of a file; a certificate is smaller.
const LARGEST: u64 = 256 * 1024;

const CA: &str = "ca.crt";
const CERTIFICATE: &str = "client.crt";
const KEY: &str = "client.key";

/// Client certificates, without the extension and relative to the CA's directory: two of kubeadm, then that of k3s and rke2.
const CLIENT_CERTIFICATES: [&str; 3] = ["healthcheck-client", "/etc/kubernetes/pki/apiserver-etcd-client", "client"];

/// Copies an authority, and if etcd wants one a client certificate with its key, after a question. `false`: the host has none.
pub(super) async fn certificates(
    context: &Context,
    args: &InitArgs,
    draft: &mut ClusterDraft,
    secrets: &Secrets,
    host: &str,
) -> Result<bool, Failure> {
    let names = [host.to_owned()];
    let Some(Ok(service)) = hosts::services(draft, secrets, &names).await?.pop() else {
        return Ok(false);
    };
    let cluster = hosts::with_hosts(draft, &names)?;
    let transport = secrets.connect(&cluster)?;
    let read = async |path: &str| {
        let op = op::ReadPart { path: path.to_owned(), offset: 0, length: LARGEST };
        let seen = see(&Look::on_host(host, op), &cluster, &transport, HOST_LOOK_BOUND).await;
        seen.read::<FilePart>().ok().map(|part| part.bytes.clone()).filter(|bytes| !bytes.is_empty())
    };
    let Some(files) = client_files(&service.settings, &service.config.variables, read).await else {
        return Ok(false);
    };
    let folder = free_directory(&folders::config().join("pki"), &safe_name(&draft.name), &files);
    let what: Vec<String> = files.iter().map(|file| format!("{host}:{}", file.source)).collect();
    context.ui.status(None);
    context.ui.talk(&format!("Found TLS files for etcd clients:\n  {}", what.join("\n  ")));
    let question = format!("Copy them to {}?", folder.display());
    confirm_yes_no(context, question, Vec::new(), args.yes, "nothing was written").await?;
    let failed = |error| Failure::of(Exit::Refused, &error);
    create_private_dir(&folder).map_err(failed)?;
    for file in &files {
        write_private(&folder.join(file.name), &file.content).map_err(failed)?;
    }
    let copied = |name: &str| files.iter().any(|file| file.name == name).then(|| folder.join(name));
    draft.tls = TlsFiles { ca: copied(CA), cert: copied(CERTIFICATE), key: copied(KEY) };
    Ok(true)
}

/// A file of the host that this machine needs.
struct ClientFile {
    /// The name of the copy.
    name: &'static str,
    /// The path on the host.
    source: String,
    content: Vec<u8>,
}

/// Reads the CA, and a client certificate with its key. `None` if a file that etcd requires is not found.
///
/// `variables` is the environment of etcd's unit, in which kubespray also configures etcdctl.
async fn client_files(
    settings: &BTreeMap<String, Setting>,
    variables: &BTreeMap<String, String>,
    read: impl AsyncFn(&str) -> Option<Vec<u8>>,
) -> Option<Vec<ClientFile>> {
    let file = async |name, source: String| Some(ClientFile { name, content: read(&source).await?, source });
    let variable = |names: [&str; 2]| {
        names.iter().filter_map(|name| variables.get(*name)).find(|path| path.starts_with('/')).cloned()
    };
    let of_clients = tls_file(settings, "", "trusted-ca-file").or_else(|| tls_file(settings, "", "ca-file"));
    let mut authorities = Vec::new();
    for path in variable(["ETCDCTL_CACERT", "ETCDCTL_CA_FILE"]).into_iter().chain(of_clients.map(str::to_owned)) {
        authorities.extend(file(CA, path).await);
    }
    // etcdctl's CA verifies the server, and etcd's own CA verifies the clients.
    let trusted = all(&String::from_utf8_lossy(&authorities.last()?.content));
    let directory = Path::new(&authorities.last()?.source).parent()?.to_owned();
    let ca = authorities.into_iter().next()?;
    let is_trusted = |certificate: &ClientFile| {
        let chain = String::from_utf8_lossy(&certificate.content);
        trusted.iter().any(|authority| chains_to(&chain, authority, &[]))
    };
    // etcd asks for a client certificate as soon as it has a trusted CA, even without `client-cert-auth`.
    let of_etcdctl = variable(["ETCDCTL_CERT", "ETCDCTL_CERT_FILE"]).zip(variable(["ETCDCTL_KEY", "ETCDCTL_KEY_FILE"]));
    let stems = CLIENT_CERTIFICATES.map(|stem| directory.join(stem).display().to_string());
    let usual = stems.map(|stem| (format!("{stem}.crt"), format!("{stem}.key")));
    for (certificate, key) in of_etcdctl.into_iter().chain(usual) {
        if let Some(certificate) = file(CERTIFICATE, certificate).await.filter(is_trusted)
            && let Some(key) = file(KEY, key).await
        {
            return Some(vec![ca, certificate, key]);
        }
    }
    (tls_file(settings, "", "client-cert-auth") != Some("true")).then(|| vec![ca])
}

/// `NAME`, `NAME-2`, and so on: the first directory in which no file would be replaced with different content.
fn free_directory(parent: &Path, name: &str, files: &[ClientFile]) -> PathBuf {
    let differs = |directory: &Path, file: &ClientFile| {
        let path = directory.join(file.name);
        path.symlink_metadata().is_ok() && !std::fs::read(&path).is_ok_and(|content| content == file.content)
    };
    let (mut directory, mut number) = (parent.join(name), 1);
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
    use crate::base::duration::Span;
    use crate::cluster::certificate::{Authority, Terms, new_authority};
    use crate::host::settings::SettingFrom;

    /// A CA certificate, and a client certificate that it issued.
    fn ca_and_client() -> (String, String) {
        let ca = new_authority("ca", now()).unwrap();
        let signer = Authority::of(ca.key.as_bytes(), &all(&ca.certificate)).unwrap();
        let client = signer.issue("client", Terms { names: &[], now: now(), valid_for: Span::seconds(3600) });
        (ca.certificate, client.unwrap().certificate)
    }

    /// The paths that are copied from a host with these settings or variables, and these files.
    async fn copied(settings: &[(&str, &str)], files: &[(&str, &str)]) -> Option<Vec<String>> {
        let setting = |(key, value): &(&str, &str)| {
            ((*key).to_owned(), Setting { value: (*value).to_owned(), from: SettingFrom::Flag })
        };
        let read = async |path: &str| {
            files.iter().find(|(known, _)| *known == path).map(|(_, content)| content.as_bytes().to_vec())
        };
        let variables = settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let found = client_files(&settings.iter().map(setting).collect(), &variables, read).await?;
        Some(found.into_iter().map(|file| file.source).collect())
    }

    #[tokio::test]
    async fn certificates_are_found_through_a_yaml_configuration_as_k3s_writes_it() {
        let (ca, client) = ca_and_client();
        let settings = [
            ("client-transport-security.trusted-ca-file", "/tls/server-ca.crt"),
            ("client-transport-security.client-cert-auth", "true"),
        ];
        let files =
            [("/tls/server-ca.crt", ca.as_str()), ("/tls/client.crt", client.as_str()), ("/tls/client.key", "key")];
        assert_eq!(copied(&settings, &files).await.unwrap(), files.map(|(path, _)| path));
        assert_eq!(copied(&settings, &files[..2]).await, None);
    }

    #[tokio::test]
    async fn the_files_of_etcdctl_are_found_in_the_environment_as_kubespray_writes_it() {
        let (ca, client) = ca_and_client();
        let settings = [
            ("trusted-ca-file", "/ssl/ca.pem"),
            ("client-cert-auth", "true"),
            ("ETCDCTL_CACERT", "/ssl/ca.pem"),
            ("ETCDCTL_CERT", "/ssl/admin-etcd1.pem"),
            ("ETCDCTL_KEY", "/ssl/admin-etcd1-key.pem"),
        ];
        let files = [
            ("/ssl/ca.pem", ca.as_str()),
            ("/ssl/admin-etcd1.pem", client.as_str()),
            ("/ssl/admin-etcd1-key.pem", "key"),
        ];
        assert_eq!(copied(&settings, &files).await.unwrap(), files.map(|(path, _)| path));
        assert_eq!(copied(&settings[2..], &files).await.unwrap(), files.map(|(path, _)| path));
        assert_eq!(copied(&settings[..2], &files).await, None);
    }

    #[tokio::test]
    async fn a_client_certificate_of_another_ca_is_not_copied() {
        let ((ca, _), (_, foreign)) = (ca_and_client(), ca_and_client());
        let files = [("/tls/ca.crt", ca.as_str()), ("/tls/client.crt", foreign.as_str()), ("/tls/client.key", "key")];
        assert_eq!(copied(&[("trusted-ca-file", "/tls/ca.crt")], &files).await.unwrap(), ["/tls/ca.crt"]);
    }

    #[test]
    fn the_certificates_of_another_cluster_are_not_overwritten() {
        let pki = tempfile::tempdir().unwrap();
        let directory_for = |content: &str| {
            let file = ClientFile { name: CA, source: String::new(), content: content.into() };
            let directory = free_directory(pki.path(), "host", &[file]);
            create_private_dir(&directory).unwrap();
            write_private(&directory.join(CA), content.as_bytes()).unwrap();
            directory.strip_prefix(pki.path()).unwrap().display().to_string()
        };
        assert_eq!(["one", "two", "one", "three"].map(directory_for), ["host", "host-2", "host", "host-3"]);
    }
}
