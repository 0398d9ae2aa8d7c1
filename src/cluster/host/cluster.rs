//! The configuration of a cluster: connection, backups and hosts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize, Serializer};

use super::install::omit_install_command;
use super::{FreezeCommands, Host, Install, OffSite};
use crate::base::duration::Span;
use crate::base::secret::Secret;
use crate::cluster::hooks::HookPoint;
use crate::cluster::inventory::address::to_https_at;
use crate::cluster::member::Member;
use crate::cluster::model::quorum_size;
use crate::cluster::statefulset::StatefulSet;

/// How to reach etcd's ports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Route {
    #[default]
    Direct,
    /// Through the host's ssh; TLS names are kept.
    Ssh,
    /// Direct, and through ssh if direct is refused or times out.
    Auto,
}

/// Files with certificates, never their content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TlsFiles {
    pub ca: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// Replaces the host of a configured endpoint in SNI and in the verification of its certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// The CA's private key, as an absolute local path or `HOST:FILE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_key: Option<String>,
}

impl TlsFiles {
    /// Whether URLs without a scheme mean https.
    pub fn is_used(&self) -> bool {
        self.ca.is_some() || self.cert.is_some() || self.server_name.is_some()
    }
}

/// Whether the location of a key has the form `HOST:FILE`.
pub fn is_host_location(location: &str) -> bool {
    location.split_once(':').is_some_and(|(host, path)| !host.contains('/') && path.starts_with('/'))
}

/// The etcd user to log in as. The password itself is in `Credentials`, outside plans and journals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthUser {
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
}

/// The etcd user with the password. It is never serialized or printed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credentials {
    pub user: String,
    pub password: Secret<String>,
}

/// Commands run around a restore, as the inventory gives them. Records do not hold them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clients {
    #[serde(serialize_with = "omit_command")]
    pub stop: String,
    #[serde(serialize_with = "omit_command")]
    pub start: String,
    /// Exit status 0 while they are stopped.
    #[serde(serialize_with = "omit_optional_command")]
    pub check: Option<String>,
}

/// A command may contain a password, so records and their copies on hosts only show that there is one.
pub(super) fn omit_command<S: Serializer>(_command: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str("")
}

#[expect(clippy::ref_option, reason = "serde gives the field as it is")]
pub(super) fn omit_optional_command<S: Serializer>(command: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
    command.as_ref().map(|_| "").serialize(serializer)
}

/// The number of backups to keep, each rule counted separately.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    pub last: Option<u32>,
    pub hourly: Option<u32>,
    pub daily: Option<u32>,
    pub weekly: Option<u32>,
    pub monthly: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backups {
    pub store: Option<PathBuf>,
    /// The name or number of the Unix group that shares the store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    pub keep: Keep,
    #[serde(default)]
    pub encrypt: Encrypt,
    /// Set if backups include the files of the hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub files: Option<FileBackups>,
    /// The off-site targets that get a copy of each backup.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<OffSite>,
}

impl Backups {
    /// Whether the store or an off-site target has retention rules.
    pub fn has_any_retention(&self) -> bool {
        let off_site = self.copies.iter().filter_map(|target| target.keep.as_ref());
        off_site.chain([&self.keep]).any(|keep| *keep != Keep::default())
    }
}

/// The recipients who can read the backups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encrypt {
    /// Public keys, and files that list some. Without any, backups are not encrypted.
    #[serde(default)]
    pub to: Vec<String>,
    /// The file of a private key that decrypts them.
    #[serde(default)]
    pub identity: Option<PathBuf>,
}

/// `backups.files`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FileBackups {
    /// What is not set here is taken from `backups.encrypt`.
    pub encrypt: Encrypt,
    /// Further absolute paths of files and directories on the hosts.
    pub paths: Vec<String>,
}

/// A domain whose SRV records name the endpoints.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Discovery {
    pub domain: String,
    /// The name of the cluster within the domain, as in etcdctl's `--discovery-srv-name`.
    pub name: Option<String>,
}

impl Discovery {
    /// `_etcd-SERVICE-ssl-NAME._tcp.DOMAIN`, as etcdctl and etcd query it.
    pub fn record_name(&self, service: &str, is_ssl: bool) -> String {
        let ssl = if is_ssl { "-ssl" } else { "" };
        let name = self.name.as_ref().map_or_else(String::new, |name| format!("-{name}"));
        format!("_etcd-{service}{ssl}{name}._tcp.{}", self.domain.trim_end_matches('.'))
    }
}

/// One cluster of the inventory, resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterConfig {
    pub name: String,
    /// Client URLs, without trailing slash.
    pub endpoints: Vec<String>,
    pub route: Route,
    pub tls: TlsFiles,
    pub auth: AuthUser,
    pub clients: Option<Clients>,
    pub backups: Backups,
    pub hosts: Vec<Host>,
    /// The DNS source of the endpoints, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discovery: Option<Discovery>,
    /// If set, the hosts are its pods, and all connections go through kubectl.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statefulset: Option<StatefulSet>,
    /// The directory of etcd's binaries on this machine; default: they are on `$PATH`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tools: Option<PathBuf>,
    /// How another version of etcd gets onto the hosts.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "omit_install_command")]
    pub install: Option<Install>,
    /// The names of the runbooks that are attached to each point, in order. No list is empty.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hooks: BTreeMap<HookPoint, Vec<String>>,
    /// The timeout of each etcd call.
    pub call_timeout: Span,
}

impl ClusterConfig {
    /// The points to which the inventory attaches this runbook.
    pub fn hook_points(&self, runbook: &str) -> Vec<HookPoint> {
        let attached = self.hooks.iter().filter(|(_, names)| names.iter().any(|name| name == runbook));
        attached.map(|(point, _)| *point).collect()
    }

    /// All commands that the inventory gives.
    pub fn commands(&self) -> Vec<&str> {
        let mut found: Vec<&String> = Vec::new();
        if let Some(Clients { stop, start, check }) = &self.clients {
            found.extend([stop, start].into_iter().chain(check));
        }
        for FreezeCommands { on, off, check, busy } in self.hosts.iter().filter_map(|host| host.freeze.as_ref()) {
            found.extend([on, off].into_iter().chain(check).chain(busy));
        }
        if let Some(Install::Command(command)) = &self.install {
            found.push(command);
        }
        found.into_iter().map(String::as_str).collect()
    }

    /// Fills in the commands that a record omits, from the current inventory.
    ///
    /// # Errors
    /// The inventory no longer has them.
    pub fn restore_omitted_commands(&mut self, inventory: &Self) -> Result<(), String> {
        let mut missing = None;
        // These run on this machine, so they are replaced even if the record has some.
        if self.clients.is_some() {
            self.clients = inventory.clients.clone().filter(|clients| !clients.stop.is_empty());
            if self.clients.is_none() {
                missing = Some(format!("the inventory has no `clients` commands for {} any more", self.name));
            }
        }

        for host in &mut self.hosts {
            let is_omitted = host.freeze.as_ref().is_some_and(|freeze| freeze.on.is_empty());
            if !is_omitted {
                continue;
            }
            let freeze = inventory.host(&host.name).and_then(|current| current.freeze.clone());
            host.freeze = freeze.filter(|freeze| !freeze.on.is_empty());
            if host.freeze.is_none() {
                missing = Some(format!("the inventory has no `freeze` commands for {} any more", host.name));
            }
        }

        if self.install == Some(Install::Command(String::new())) {
            self.install.clone_from(&inventory.install);
            if inventory.install.is_none() {
                missing = Some(format!("the inventory has no `install` for {} any more", self.name));
            }
        }

        missing.map_or(Ok(()), Err)
    }

    pub fn host(&self, name: &str) -> Option<&Host> {
        self.hosts.iter().find(|host| host.name == name)
    }

    /// The directory of this cluster's backups on this machine, if a backup store is configured.
    pub fn backup_store_dir(&self) -> Option<PathBuf> {
        let store = self.backups.store.as_ref()?;
        Some(store.join(crate::base::files::sanitize_file_name(&self.name)))
    }

    /// The connection to this host's etcd.
    pub fn route_to(&self, host: &Host) -> Route {
        host.route.unwrap_or(self.route)
    }

    /// The certificate files for this host's etcd.
    pub fn tls_for<'a>(&'a self, host: &'a Host) -> &'a TlsFiles {
        host.tls.as_ref().unwrap_or(&self.tls)
    }

    /// The host that has this client or peer URL in the inventory.
    pub fn host_of_url(&self, url: &str) -> Option<&Host> {
        let url = url.trim_end_matches('/');
        self.hosts.iter().find(|host| {
            [&host.client_url, &host.peer_url].into_iter().flatten().any(|known| known.trim_end_matches('/') == url)
        })
    }

    /// Whether the operator has configured this URL, and therefore expects it to be reachable.
    pub fn lists_url(&self, url: &str) -> bool {
        self.endpoints.iter().any(|endpoint| endpoint == url) || self.host_of_url(url).is_some()
    }

    /// The endpoints, and the client URLs of the hosts.
    pub fn client_urls_mut(&mut self) -> impl Iterator<Item = &mut String> {
        self.endpoints.iter_mut().chain(self.hosts.iter_mut().filter_map(|host| host.client_url.as_mut()))
    }

    /// The same cluster with TLS at all client URLs. `port` replaces that of the plain ones.
    #[must_use]
    pub fn with_https(&self, port: Option<u16>) -> Self {
        let mut secure = self.clone();
        for url in secure.client_urls_mut() {
            *url = to_https_at(url, port);
        }
        secure
    }

    /// Whether the voters on these hosts alone are a quorum.
    pub fn has_quorum_on<'m>(&self, voters: impl Iterator<Item = &'m Member>, hosts: &[String]) -> bool {
        let mut total = 0;
        let mut on_hosts = 0;
        for voter in voters {
            total += 1;
            if self.host_of_member(voter).is_some_and(|host| hosts.contains(&host.name)) {
                on_hosts += 1;
            }
        }
        total > 0 && on_hosts >= quorum_size(total)
    }
}

/// Encodes the name for use in the names of files and units. The result is unique, because clusters may share a host.
pub fn encode_cluster_name(cluster: &str) -> String {
    let encode = |byte: u8| {
        let is_plain = byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if is_plain { char::from(byte).to_string() } else { format!(":{byte:02x}") }
    };
    cluster.bytes().map(encode).collect()
}
