//! A cluster whose members are the pods of a Kubernetes StatefulSet. Each pod counts as a host without a shell.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::base::hint::{Command, Hint};
use crate::base::quote::join;

/// The manual page, relative to the repository or to /usr/share/doc/etcdops.
pub const MANUAL: &str = "docs/platforms/statefulsets.md";

/// The commands that work on hosts. Some inspect the hosts before the planner can refuse their steps.
const HOST_COMMANDS: [&str; 19] = [
    "add-member",
    "certs renew",
    "certs replace-ca",
    "certs retire-ca",
    "clean",
    "converge",
    "create-cluster",
    "debug-log",
    "downgrade",
    "migrate-v2",
    "reboot",
    "recover",
    "replace-member",
    "restart",
    "settings",
    "start",
    "stop",
    "update-member",
    "upgrade",
];

/// Whether the command with this name, such as `certs renew`, cannot work on a StatefulSet.
pub fn needs_hosts(command: &str) -> bool {
    HOST_COMMANDS.iter().any(|name| *name == command || command.split(' ').next() == Some(name))
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatefulSet {
    /// The kubectl context. The current context is never used.
    pub context: String,
    /// The files that define the context. Empty: kubectl's default.
    pub kubeconfig: Vec<PathBuf>,
    pub namespace: String,
    pub name: String,
    /// The container that runs etcd. It is detected if the inventory does not name it.
    pub container: Option<String>,
}

impl fmt::Display for StatefulSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl StatefulSet {
    /// A kubectl command for the operator to run.
    pub fn format_kubectl(&self, arguments: &str) -> String {
        format!("{} {arguments}", join(["kubectl", "--context", &self.context, "-n", &self.namespace]))
    }

    /// Why something that needs a host is refused, and the hint.
    pub fn explain_refusal(&self) -> (String, String) {
        (
            format!("it needs a host, and etcd runs in the StatefulSet {self}"),
            format!("to restart, replace or restore pods by hand, see {MANUAL}"),
        )
    }
}

/// Whether a StatefulSet refuses the command, or one of its flags.
pub fn refuses(command: &Command) -> bool {
    let words = command.name_and_args();
    let is_offline_backup = command.starts_with(&["backup"]) && words.contains(&"--offline");
    is_offline_backup || needs_hosts(&words[..words.len().min(2)].join(" "))
}

pub fn manual_hint() -> Hint {
    Hint::text(format!("To restart, replace or restore pods, see {MANUAL}."))
}

/// Checks the name of a Kubernetes object. A valid name cannot be taken for a flag of kubectl.
pub fn check_object_name(text: &str) -> Result<(), String> {
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    if text.starts_with(is_plain) && text.chars().all(|letter| is_plain(letter) || matches!(letter, '-' | '.')) {
        return Ok(());
    }
    Err(format!("`{}` is not a valid Kubernetes name", text.escape_debug()))
}

/// One key of a Secret in the namespace of the StatefulSet. It is written as `secret:NAME/KEY` in place of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretKey {
    pub name: String,
    pub key: String,
}

impl SecretKey {
    /// Returns `None` for the path of a file.
    pub fn from_path(path: &Path) -> Option<Result<Self, String>> {
        let parts = path.to_str()?.strip_prefix("secret:")?.split_once('/');
        Some(match parts.filter(|(_, key)| !key.is_empty() && !key.contains('/')) {
            Some((name, key)) => check_object_name(name).map(|()| Self { name: name.to_owned(), key: key.to_owned() }),
            None => Err("a reference to a Secret must have the form secret:NAME/KEY".to_owned()),
        })
    }

    pub fn to_path(&self) -> PathBuf {
        format!("secret:{}/{}", self.name, self.key).into()
    }
}
