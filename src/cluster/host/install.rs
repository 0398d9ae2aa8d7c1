//! How another version of etcd is installed on a host.

use serde::{Deserialize, Serialize, Serializer};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Install {
    /// A directory on this machine with etcd's binaries, or with a directory of them for each version. They are sent to the hosts.
    Binaries(String),
    /// A package of apt, such as `etcd-server`.
    Package(String),
    /// A shell command on the host, which finds the version in `$VERSION`.
    Command(String),
}

/// A command may contain a password, so a record only shows that there is one.
#[expect(clippy::ref_option, reason = "serde gives the field as it is")]
pub(super) fn omit_install_command<S: Serializer>(install: &Option<Install>, serializer: S) -> Result<S::Ok, S::Error> {
    match install {
        Some(Install::Command(_)) => Some(Install::Command(String::new())).serialize(serializer),
        other => other.serialize(serializer),
    }
}
