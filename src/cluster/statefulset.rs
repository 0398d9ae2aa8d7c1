//! A cluster whose members are the pods of a Kubernetes StatefulSet. Each pod counts as a host without a shell.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::hint::{Command, Hint};
use crate::base::quote::{join, quote};
use crate::base::sort::CollectMap;

/// The manual page, relative to the repository or to /usr/share/doc/etcdops.
pub const MANUAL: &str = "docs/platforms/statefulsets.md";

/// The check that `--accept` overrides to remove a member whose pod still runs.
pub const RUNNING_POD: &str = "running_pod";
pub const POD_IS_DOWN: &str = "the member to remove from a StatefulSet is down";

/// The commands that work on hosts. Some inspect the hosts before the planner can refuse their steps.
const HOST_COMMANDS: [&str; 19] = [
    "add-member",
    "certs enable",
    "certs issue",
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
    /// etcd generates its own certificate, which no CA can verify. This is read from the pod template.
    #[serde(skip)]
    pub uses_auto_tls: bool,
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

    /// Like `format_kubectl`, for a destructive command. Another kubeconfig may have a context of the same name.
    pub fn format_pinned_kubectl(&self, arguments: &str) -> String {
        let command = self.format_kubectl(arguments);
        if self.kubeconfig.is_empty() {
            return command;
        }
        let files: Vec<_> = self.kubeconfig.iter().map(|file| file.to_string_lossy()).collect();
        format!("KUBECONFIG={} {command}", quote(&files.join(":")))
    }

    pub fn explain_refusal(&self) -> HostRefusal {
        HostRefusal {
            reason: format!("it needs a host, and etcd runs in the StatefulSet {self}"),
            hint: format!("to restart, replace or restore pods by hand, see {MANUAL}").into(),
        }
    }
}

/// The refusal of something that needs a host.
pub struct HostRefusal {
    pub reason: String,
    pub hint: Hint,
}

/// The command, with `--manual` if a StatefulSet prints a procedure for it instead of running it.
pub fn prefer_manual(command: &Command) -> Command {
    let has_procedure = match command.name_and_args().as_slice() {
        ["recover"] | ["recover", "--from-backup"] => true,
        ["recover", "--from-backup", name] | ["replace-member", name] => !name.starts_with('-'),
        _ => false,
    };
    if has_procedure { command.with_flag("--manual") } else { command.clone() }
}

/// Whether a StatefulSet refuses the command, or one of its flags.
pub fn refuses_command(command: &Command) -> bool {
    let words = command.name_and_args();
    match words.as_slice() {
        ["backup", flags @ ..] => flags.contains(&"--offline"),
        ["recover" | "replace-member", flags @ ..] => !flags.contains(&"--manual"),
        _ => needs_hosts(&words[..words.len().min(2)].join(" ")),
    }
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

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObjectKind {
    Secret,
    ConfigMap,
}

impl ObjectKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Secret => "Secret",
            Self::ConfigMap => "ConfigMap",
        }
    }

    /// The name for kubectl, which is also the prefix of a reference.
    pub fn resource(self) -> &'static str {
        match self {
            Self::Secret => "secret",
            Self::ConfigMap => "configmap",
        }
    }

    /// The content of each key in an object as the Kubernetes API returns it.
    pub fn decode_data(self, object: &Value) -> BTreeMap<String, Vec<u8>> {
        let decode = |text: &str| match self {
            Self::Secret => STANDARD.decode(text).ok(),
            Self::ConfigMap => Some(text.as_bytes().to_vec()),
        };
        let entries = object["data"].as_object().into_iter().flatten();
        entries.filter_map(|(key, value)| Some((key.clone(), decode(value.as_str()?)?))).collect_map()
    }
}

/// A Secret or a ConfigMap in the namespace of the StatefulSet.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectName {
    pub kind: ObjectKind,
    pub name: String,
}

impl ObjectName {
    pub fn new(kind: ObjectKind, name: &str) -> Self {
        Self { kind, name: name.to_owned() }
    }

    pub fn key(&self, key: &str) -> ObjectKey {
        ObjectKey { object: self.clone(), key: key.to_owned() }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind.name(), self.name)
    }
}

/// One key of such an object. It is written as `secret:NAME/KEY` or `configmap:NAME/KEY` in place of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKey {
    pub object: ObjectName,
    pub key: String,
}

impl ObjectKey {
    /// Returns `None` for the path of a file.
    pub fn from_path(path: &Path) -> Option<Result<Self, String>> {
        let (prefix, rest) = path.to_str()?.split_once(':')?;
        let kind = [ObjectKind::Secret, ObjectKind::ConfigMap].into_iter().find(|kind| kind.resource() == prefix)?;

        Some(match rest.split_once('/').filter(|(_, key)| !key.is_empty() && !key.contains('/')) {
            Some((name, key)) => check_object_name(name).map(|()| ObjectName::new(kind, name).key(key)),
            None => Err(format!("a reference to a {} must have the form {prefix}:NAME/KEY", kind.name())),
        })
    }

    pub fn to_path(&self) -> PathBuf {
        self.to_string().into()
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}/{}", self.object.kind.resource(), self.object.name, self.key)
    }
}
