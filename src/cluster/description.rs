//! What etcd depends on at one host, apart from its data. A description holds no secrets, so it can be stored anywhere.

mod cluster;
mod compare;
mod difference;
mod facts;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::cluster::{CLUSTER_FORMAT, CLUSTER_SCHEMA, ClientIdentity, ClusterDescription, Preferences};
pub use self::compare::{compare_with_earlier, compare_with_hosts};
pub use self::difference::{Difference, Reference, summarize};
pub use self::facts::{Aspect, Topic, Value};
use super::certificate::identity::{CaName, KeyUsage};
use super::version::Version;

pub const SCHEMA: &str = "etcdops/host/v1";

/// Values by their names.
pub type Values = BTreeMap<String, SourcedValue>;

/// One host at one time. A part that could not be read is `None`, or has no entry in its map.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostDescription {
    pub schema: String,
    pub at: Timestamp,
    /// Of the installed binary.
    pub version: Option<Version>,
    /// By the name of their flag, whatever their source is.
    pub settings: Option<Values>,
    /// The directives of the systemd unit and its drop-ins. Of a command, only the program is kept.
    pub unit: Option<Values>,
    /// etcd's environment, without the variables that are settings.
    pub environment: Option<Values>,
    /// The data and WAL directories, by the paths that etcd is given.
    pub directories: BTreeMap<String, Directory>,
    /// Without loopback and link-local addresses.
    pub addresses: Option<BTreeSet<IpAddr>>,
    /// The address of each name in the peer URLs of the other members. `None`: the name does not resolve.
    pub peers: BTreeMap<String, Option<IpAddr>>,
    /// The certificates that etcd presents, by their settings.
    pub certificates: BTreeMap<String, OwnCertificate>,
    /// The CAs that etcd trusts, by their settings.
    pub trusted: BTreeMap<String, TrustedCas>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourcedValue {
    /// `None`: it is set, but may be a secret.
    pub value: Option<String>,
    /// The file that sets it.
    pub file: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    /// Where the path leads, if it has a symbolic link.
    pub link: Option<String>,
    pub mount: Option<Mount>,
    /// `USER:GROUP`.
    pub owner: Option<String>,
    /// In octal.
    pub mode: Option<String>,
}

/// The file system that holds a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    pub point: String,
    /// The names of devices can change with every boot, so this is not compared.
    pub source: String,
    pub file_system: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnCertificate {
    pub path: String,
    pub subject: String,
    pub issuer: CaName,
    pub names: BTreeSet<String>,
    pub usages: BTreeSet<KeyUsage>,
    /// The certificates in the file, without any key.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pem: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrustedCas {
    pub path: String,
    pub cas: BTreeSet<CaName>,
    /// Their certificates.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub pem: String,
}

impl HostDescription {
    /// A description of which nothing is known yet.
    pub fn new(at: Timestamp) -> Self {
        Self { schema: SCHEMA.to_owned(), at, ..Self::default() }
    }

    /// The path that `data-dir` or `wal-dir` names, if it is a path on the host and not only in a container.
    pub fn find_directory(&self, setting: &str) -> Option<&str> {
        let path = self.setting(setting)?.trim_end_matches('/');
        self.directories.contains_key(path).then_some(path)
    }

    /// The value of a setting, unless it is unset, unknown or hidden.
    pub fn setting(&self, name: &str) -> Option<&str> {
        self.settings.as_ref()?.get(name)?.value.as_deref()
    }

    /// A newer format may give the same keys another meaning.
    pub fn has_known_format(&self) -> bool {
        self.schema == SCHEMA
    }
}
