//! Replaces etcd's binaries and settings, and restarts it. If etcd does not start, the host restores both from the run's directory.

use super::script::{EntryPoint, Script};
use super::{FileState, ManualContext, Op};
use crate::base::frame::encode_base64;
use crate::base::quote::{join, quote};
use crate::cluster::host::{Host, Install};
use crate::host::settings::ConfigState;
use crate::host::settings::writer::Edit;

/// The override that makes etcd write Raft snapshots frequently. The upgrade removes it. Without an upgrade, the next
/// restart does.
pub const SNAPSHOT_OVERRIDE: &str = "raft-snapshot";

#[derive(Clone, Debug, PartialEq)]
pub struct Upgrade {
    /// An exact version such as `3.6.16`, or a series such as `3.6`.
    pub version: String,
    /// For `Install::Binaries`, the directory on the host that contains `etcd-3.6.16` and the other binaries.
    pub from: Install,
    /// The changes of the settings that this version needs.
    pub edits: Vec<SettingsEdit>,
    /// The flags that the new binary must accept, as for `CheckFlags`.
    pub flags: Vec<String>,
}

/// The new content of one file.
#[derive(Clone, Debug, PartialEq)]
pub struct SettingsEdit {
    pub path: String,
    pub content: String,
    /// The upgrade is refused if the file no longer has this state.
    pub expected: FileState,
}

impl SettingsEdit {
    pub fn new(edit: Edit, config: &ConfigState) -> Self {
        let exists = config.files.iter().any(|file| file.target == edit.path && file.exists);
        Self {
            expected: FileState::from_content(exists.then_some(edit.before.as_str())),
            path: edit.path,
            content: edit.after,
        }
    }

    /// The line that `write_settings` reads. The colon keeps an empty content from shifting the fields.
    pub(super) fn line(&self) -> String {
        let was = match &self.expected {
            FileState::Absent => "-",
            FileState::File(sha256) => sha256,
        };
        format!("{was} :{} {}\n", encode_base64(self.content.as_bytes()), self.path)
    }
}

impl Op for Upgrade {
    fn description(&self) -> String {
        format!("install etcd {} and restart with it", self.version)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let (method, source) = match &self.from {
            Install::Binaries(dir) => ("programs", dir),
            Install::Package(name) => ("package", name),
            Install::Command(command) => ("command", command),
        };
        Ok(Script::new(EntryPoint::Upgrade)
            .with("version", &self.version)
            .with("way", method)
            .with("what", source)
            .with("flags", self.flags.join("\n"))
            .with("name", SNAPSHOT_OVERRIDE))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok((!self.edits.is_empty()).then(|| self.edits.iter().map(SettingsEdit::line).collect()))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let version = &self.version;
        let install = match &self.from {
            Install::Binaries(dir) => join(["install", &format!("{dir}/etcd-{version}"), "/usr/bin/etcd"]),
            Install::Package(name) => join(["apt-get", "install", &format!("{name}={version}*")]),
            Install::Command(command) => format!("VERSION={} sh -c {}", quote(version), quote(command)),
        };
        Some(vec![install, join(["systemctl", "restart", &prompt.host.service.unit])])
    }
}
