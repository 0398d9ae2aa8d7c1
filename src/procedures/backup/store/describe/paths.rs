//! Which files of a host belong in a backup.

use std::collections::BTreeSet;

use crate::cluster::host::{ClusterConfig, ServiceKind, is_host_location};
use crate::cluster::key_places::key_candidates;
use crate::etcd_files::host_files::HostFiles;
use crate::host::service::ServiceState;
use crate::host::settings::manifest::find_encryption_config;

/// The last one has the manifests that a run has set aside.
const KUBEADM_DIRECTORIES: [&str; 3] =
    ["/etc/kubernetes/pki", "/etc/kubernetes/manifests", "/etc/kubernetes/manifests.etcdops"];
/// Unlike the rest of its directory, it exists only on a control-plane node.
const SERVICE_ACCOUNT_KEY: &str = "/etc/kubernetes/pki/sa.key";

const RANCHER_TOKENS: [&str; 2] = ["/var/lib/rancher/k3s/server/token", "/var/lib/rancher/rke2/server/token"];
const RANCHER_ENCRYPTION_CONFIGS: [&str; 2] = [
    "/var/lib/rancher/k3s/server/cred/encryption-config.json",
    "/var/lib/rancher/rke2/server/cred/encryption-config.json",
];

/// Absolute paths with plain components, as an archive needs them.
#[derive(Default)]
pub(super) struct PathList(BTreeSet<String>);

impl PathList {
    fn add(&mut self, path: &str) {
        self.0.extend(normalize_path(path));
    }

    pub(super) fn add_all(&mut self, paths: impl IntoIterator<Item = impl AsRef<str>>) {
        for path in paths {
            self.add(path.as_ref());
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn to_vec(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }

    /// The running etcd and its next start may need different files.
    fn add_etcd_files(&mut self, service: &ServiceState) {
        let config = &service.config;
        self.add_all(config.files.iter().map(|file| &file.path));

        for (key, setting) in service.settings.iter().chain(&config.settings) {
            // The value of `config-file` may be a path in a container. Its file is among those above.
            if key.ends_with("-file") && key != "config-file" {
                self.add(&setting.value);
            }
            if key.ends_with("ca-file") {
                self.add_all(key_candidates(std::iter::once(setting.value.as_str())));
            }
            if key == "auth-token" {
                for path in list_token_keys(&setting.value) {
                    let mounted = config.mounts().and_then(|container| container.to_host_path(path));
                    self.add(mounted.as_deref().unwrap_or(path));
                }
            }
        }
    }

    fn add_kubernetes_files(&mut self, service: &ServiceState) {
        self.add_all(KUBEADM_DIRECTORIES);
        self.add_all(RANCHER_TOKENS);
        self.add_all(RANCHER_ENCRYPTION_CONFIGS);

        // kubelet may read another directory.
        if let Some((directory, _)) = service.kubernetes.api_server_manifest.rsplit_once('/') {
            self.add(directory);
        }
    }
}

/// `service` is `None` if the host could not be inspected.
pub(super) fn list_wanted(
    cluster: &ClusterConfig,
    host: &str,
    service: Option<&ServiceState>,
    has_member: bool,
) -> PathList {
    let mut paths = PathList::default();
    paths.add_all(find_ca_key_on(cluster, host));

    // Any other host may belong to another cluster, whose keys must not be in this backup.
    let Some(service) = service.filter(|service| has_member || runs_api_server_of(cluster, service)) else {
        return paths;
    };

    if has_member {
        paths.add_etcd_files(service);
    }
    // The host of a playground is this machine.
    if service.kind != ServiceKind::Process {
        paths.add_kubernetes_files(service);
    }
    paths.add_all(cluster.backups.files.iter().flat_map(|files| &files.paths));
    paths
}

fn runs_api_server_of(cluster: &ClusterConfig, service: &ServiceState) -> bool {
    service.kubernetes.api_server_endpoints.iter().any(|url| cluster.lists_url(url))
}

/// The path in the inventory's `tls.ca_key`, if that names this host.
pub(super) fn find_ca_key_on<'c>(cluster: &'c ClusterConfig, host: &str) -> Option<&'c str> {
    let location = cluster.tls.ca_key.as_deref().filter(|location| is_host_location(location))?;
    let (owner, path) = location.split_once(':')?;
    (owner == host).then_some(path)
}

fn list_token_keys(auth_token: &str) -> impl Iterator<Item = &str> {
    let options = auth_token.split(',').filter_map(|option| option.split_once('='));
    options.filter(|(name, _)| matches!(*name, "priv-key" | "pub-key")).map(|(_, path)| path)
}

/// Returns `None` for a relative path, the root directory, and a path that an archive cannot hold.
fn normalize_path(path: &str) -> Option<String> {
    if path.contains(char::is_control) {
        return None;
    }

    let mut parts = Vec::new();
    for part in path.strip_prefix('/')?.split('/') {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop();
            }
            name => parts.push(name),
        }
    }
    (!parts.is_empty()).then(|| format!("/{}", parts.join("/")))
}

/// Whether the archive of one host has this absolute path.
pub(super) fn is_saved(files: &HostFiles, path: &str) -> bool {
    normalize_path(path).is_some_and(|path| files.files().iter().any(|file| file.path == path[1..]))
}

/// The encryption configurations that the manifests in the archive of one host name.
pub(super) fn list_encryption_configs(files: &HostFiles) -> Vec<String> {
    let contents = files.files().iter().filter_map(|file| file.content.as_ref());
    let texts = contents.filter_map(|content| str::from_utf8(content.expose()).ok());
    texts.filter_map(find_encryption_config).collect()
}

pub(super) fn has_encryption_config(files: &HostFiles) -> bool {
    list_encryption_configs(files).iter().any(|path| is_saved(files, path))
        || RANCHER_ENCRYPTION_CONFIGS.iter().any(|path| is_saved(files, path))
}

pub(super) fn has_kubernetes_keys(files: &HostFiles) -> bool {
    is_saved(files, SERVICE_ACCOUNT_KEY) || RANCHER_TOKENS.iter().any(|path| is_saved(files, path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::settings::{Setting, SettingFrom};

    #[test]
    fn paths_are_made_plain_or_left_out() {
        let mut paths = PathList::default();
        paths.add_all(["/etc//a/", "/etc/x/../b/./c", "relative", "/", "/..", "/a\nb", ""]);
        assert_eq!(paths.to_vec(), ["/etc/a", "/etc/b/c"]);
    }

    #[test]
    fn a_member_gives_the_files_of_its_settings_and_the_ca_key() {
        let mut service = ServiceState { kind: ServiceKind::Process, ..ServiceState::default() };
        for (key, value) in [
            ("peer-transport-security.trusted-ca-file", "/pki/ca.crt"),
            ("auth-token", "jwt,priv-key=/jwt/key,sign-method=RS256"),
            ("data-dir", "/var/lib/etcd"),
        ] {
            service.settings.insert(key.to_owned(), Setting { value: value.to_owned(), from: SettingFrom::Flag });
        }

        let paths = list_wanted(&ClusterConfig::default(), "a", Some(&service), true);
        assert_eq!(paths.to_vec(), ["/jwt/key", "/pki/ca-key.pem", "/pki/ca.crt", "/pki/ca.key"]);
    }

    #[test]
    fn another_host_gives_kubernetes_keys_only_if_its_api_server_uses_the_cluster() {
        let mut cluster = ClusterConfig { endpoints: vec!["https://a:2379".to_owned()], ..ClusterConfig::default() };
        cluster.tls.ca_key = Some("other:/root/ca.key".to_owned());
        let list = |endpoint: &str| {
            let mut service = ServiceState::default();
            service.kubernetes.api_server_endpoints.push(endpoint.to_owned());
            list_wanted(&cluster, "other", Some(&service), false).to_vec()
        };

        assert_eq!(list("https://elsewhere:2379"), ["/root/ca.key"]);
        assert!(list("https://a:2379").contains(&"/etc/kubernetes/pki".to_owned()));
    }
}
