//! Installs other programs of etcd and restarts it. If etcd does not start, the host reinstalls and starts the old ones, which it keeps in the
//! run's folder.

use super::script::{FILE, Script};
use super::{HostPrompt, Op};
use super::{inspect_service, read_copy};
use crate::base::quote::{join, quote};
use crate::cluster::host::{Host, Install};
use crate::service::manager;

pub const FUNCTIONS: &str = include_str!("upgrade.sh");

/// The name of the override that makes etcd write raft snapshots often. The upgrade removes it, or the next restart if there is none.
pub const OFTEN: &str = "raft-snapshot";

#[derive(Clone, Debug, PartialEq)]
pub struct Upgrade {
    /// `3.6.16`, or `3.6` for any of these.
    pub version: String,
    /// `Install::Binaries` names the folder on the host that contains `etcd-3.6.16` and the other programs.
    pub from: Install,
}

impl Op for Upgrade {
    fn what(&self) -> String {
        format!("install etcd {} and restart with it", self.version)
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let functions = [manager(host).script(), FILE, inspect_service::FUNCTIONS, read_copy::FUNCTIONS, FUNCTIONS];
        let (way, what) = match &self.from {
            Install::Binaries(folder) => ("programs", folder),
            Install::Package(name) => ("package", name),
            Install::Command(command) => ("command", command),
        };
        Ok(Script::new(&functions, "op_upgrade")
            .with("version", &self.version)
            .with("way", way)
            .with("what", what)
            .with("name", OFTEN))
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        let version = &self.version;
        let install = match &self.from {
            Install::Binaries(folder) => join(["install", &format!("{folder}/etcd-{version}"), "/usr/bin/etcd"]),
            Install::Package(name) => join(["apt-get", "install", &format!("{name}={version}*")]),
            Install::Command(command) => format!("VERSION={} sh -c {}", quote(version), quote(command)),
        };
        Some(vec![install, join(["systemctl", "restart", &prompt.host.service.unit])])
    }
}
