//! Hosts as configured: every value resolved, without secrets (only their sources). Their cluster is in `cluster`.

mod cluster;
mod engine;
mod freeze;
mod install;
mod off_site;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

pub use cluster::{
    AuthUser, Backups, Clients, ClusterConfig, Credentials, Discovery, Encrypt, FileBackups, Keep, Route, TlsFiles,
    encode_cluster_name, is_host_location,
};
pub use engine::Engine;
pub use freeze::FreezeCommands;
pub use install::Install;
pub use off_site::OffSite;

/// How to reach the host's shell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shell {
    /// Through the user's own `ssh`.
    Ssh { destination: String, user: Option<String>, port: Option<u16>, config: Option<PathBuf> },
    /// This machine (playground).
    Local,
    /// A pod of the cluster's StatefulSet, which has no shell.
    Pod,
}

/// How commands get root privileges on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Become {
    /// The ssh user is already allowed to do everything.
    None,
    Sudo,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ServiceKind {
    /// A systemd unit.
    #[default]
    Systemd,
    /// A container of podman or docker that a systemd unit starts.
    Container,
    /// A container of docker or podman that no unit starts, as `docker compose up` creates it.
    StandaloneContainer,
    /// A pod that kubelet runs from a manifest on the host.
    StaticPod,
    /// A part of k3s or rke2, which alone may change it.
    K3s,
    /// A plain process started by `etcdops playground`: no masks, no timers, no boot.
    Process,
}

impl ServiceKind {
    /// The names in inventories.
    pub const NAMES: [(&'static str, Self); 6] = [
        ("systemd", Self::Systemd),
        ("container", Self::Container),
        ("standalone-container", Self::StandaloneContainer),
        ("static-pod", Self::StaticPod),
        ("k3s", Self::K3s),
        ("process", Self::Process),
    ];

    pub fn named(name: &str) -> Option<Self> {
        let found = Self::NAMES.iter().find(|(known, _)| *known == name);
        found.map(|(_, kind)| *kind)
    }

    pub fn name(self) -> &'static str {
        let found = Self::NAMES.iter().find(|(_, kind)| *kind == self);
        found.map_or("", |(name, _)| name)
    }
}

/// The unit, container, pod or process that runs etcd on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    pub kind: ServiceKind,
    /// The inventory does not name the kind, so it is detected on the host.
    #[serde(default, skip_serializing_if = "is_false")]
    pub assumed: bool,
    /// The unit name without `.service`, the name of a standalone container, or the name of a process in the
    /// playground's directory.
    pub unit: String,
    /// The environment file that the unit reads, if the inventory names one; otherwise found in the unit.
    pub env_file: Option<String>,
    /// Process kind only: the directory with `argv`, `pid` and `log`.
    pub process_dir: Option<PathBuf>,
    /// Standalone containers only. Defaults to the first installed engine that has the container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine: Option<Engine>,
}

impl Service {
    /// A container that no unit starts.
    pub fn of_container(name: &str, engine: Option<Engine>) -> Self {
        Self { kind: ServiceKind::StandaloneContainer, unit: name.to_owned(), engine, ..Self::default() }
    }

    /// The name of the container, if no unit starts it.
    pub fn container(&self) -> Option<&str> {
        (self.kind == ServiceKind::StandaloneContainer).then_some(self.unit.as_str())
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde gives the field as it is")]
fn is_false(flag: &bool) -> bool {
    !flag
}

/// One host of the inventory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Host {
    pub name: String,
    pub shell: Shell,
    #[serde(rename = "become")]
    pub elevate: Become,
    pub service: Service,
    pub data_dir: Option<String>,
    pub wal_dir: Option<String>,
    pub peer_url: Option<String>,
    pub client_url: Option<String>,
    pub freeze: Option<FreezeCommands>,
    /// Set if it differs from the cluster's.
    #[serde(default)]
    pub route: Option<Route>,
    /// Set if any file differs from the cluster's; then it has all files, also the equal ones.
    #[serde(default)]
    pub tls: Option<TlsFiles>,
}

impl Host {
    /// The directory of etcdops on the host.
    pub fn state_root(&self) -> String {
        match (&self.service.kind, &self.service.process_dir) {
            (ServiceKind::Process, Some(dir)) => format!("{}/state", dir.display()),
            _ => "/var/lib/etcdops".to_owned(),
        }
    }

    /// Whether this is the pod with this DNS name, such as `db-0.db.store.svc`.
    pub fn is_pod_at(&self, dns_name: &str) -> bool {
        self.shell == Shell::Pod && dns_name.split('.').next() == Some(&self.name)
    }

    /// A host of which only the name is known: reached by ssh under that name, with the unit `etcd`.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            shell: Shell::Ssh { destination: name.to_owned(), user: None, port: None, config: None },
            elevate: Become::Sudo,
            service: Service { unit: "etcd".to_owned(), ..Service::default() },
            data_dir: None,
            wal_dir: None,
            peer_url: None,
            client_url: None,
            freeze: None,
            route: None,
            tls: None,
        }
    }
}

#[cfg(test)]
mod tests;
