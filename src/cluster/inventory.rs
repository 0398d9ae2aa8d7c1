//! The inventory: `etcdops.yaml` with the clusters, every value resolved and with its origin.
//!
//! All problems of a file are reported together, each with its line.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::base::duration::Span;
use crate::base::suggest::closest_match;
use crate::base::yaml::{Diagnostic, SourceFile};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::upgrade::WantedVersion;

pub mod address;
mod backups;
mod cluster_keys;
mod copies;
pub mod edit;
mod example;
mod hooks;
mod host_keys;
mod keep;
mod keys;
mod kubernetes;
mod load;
mod origin;
mod reader;
mod resolve;
mod size;

pub use super::host::Discovery;
pub use copies::parse_bucket_url;
pub use keys::json_schema;
pub use origin::{Origin, Origins};

/// The default time limit of each etcd call.
pub const DEFAULT_CALL_TIMEOUT: Span = Span::seconds(5);

/// The default number of kept runs of a cluster.
pub const DEFAULT_KEEP_RUNS: u32 = 1000;

/// A cluster of the inventory, with what the configuration itself does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEntry {
    /// The file that contains it.
    pub file: String,
    pub config: ClusterConfig,
    /// The DNS domain that must be queried for the endpoints.
    pub discovery: Option<Discovery>,
    /// The settings of a host that is known only by its endpoint.
    pub template: Host,
    /// The hosts that the file lists. The others are derived from the endpoints.
    pub listed: Vec<String>,
    /// The directory with the team's runbooks. It is not part of `config`, so that no stored plan can name it.
    pub runbooks: Option<PathBuf>,
    /// The errors under `hooks:`. They leave the entry usable, because a hook must not block a recovery.
    pub hook_problems: Vec<Diagnostic>,
    /// The number of finished runs that are kept.
    pub keep_runs: u32,
    /// The codes of problems that raise no alert.
    pub ignored: Vec<super::problem_code::Code>,
    /// The number of members that the cluster shall have.
    pub want_members: Option<u32>,
    /// The version that its members shall have.
    pub want_version: Option<WantedVersion>,
    /// What is valid, but probably not intended.
    pub warnings: Vec<String>,
    pub origins: Origins,
}

impl ClusterEntry {
    /// A cluster of which nothing is configured.
    pub fn empty(name: &str) -> Self {
        Self {
            file: String::new(),
            config: ClusterConfig {
                name: name.to_owned(),
                call_timeout: DEFAULT_CALL_TIMEOUT,
                ..ClusterConfig::default()
            },
            discovery: None,
            template: Host::named(""),
            listed: Vec::new(),
            runbooks: None,
            hook_problems: Vec::new(),
            keep_runs: DEFAULT_KEEP_RUNS,
            ignored: Vec::new(),
            want_members: None,
            want_version: None,
            warnings: Vec::new(),
            origins: Origins::default(),
        }
    }

    /// Replaces the endpoints, and derives the unlisted hosts from them again.
    pub fn set_endpoints(&mut self, endpoints: Vec<String>, origin: Origin) {
        self.config.endpoints = endpoints;
        self.discovery = None;
        self.origins.set("endpoints", origin);
        self.assign_endpoints_to_hosts();
    }
}

/// All clusters of a file, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    pub clusters: Vec<ClusterEntry>,
    /// The entries that cannot be used, with their problems.
    pub invalid: BTreeMap<String, Vec<Diagnostic>>,
}

impl Inventory {
    pub fn of_cluster(entry: ClusterEntry) -> Self {
        Self { clusters: vec![entry], invalid: BTreeMap::new() }
    }

    /// Reads a file that must be entirely valid. Paths with `~/` are those of `home`.
    pub fn load_with_home(source: &SourceFile, home: Option<PathBuf>) -> Result<Self, Vec<Diagnostic>> {
        let inventory = Self::load_valid_entries(source, home)?;
        if inventory.invalid.is_empty() { Ok(inventory) } else { Err(inventory.list_problems()) }
    }

    /// Reads a file, with the home directory of the environment.
    pub fn load(source: &SourceFile) -> Result<Self, Vec<Diagnostic>> {
        Self::load_with_home(source, std::env::var_os("HOME").map(PathBuf::from))
    }

    pub fn cluster(&self, name: &str) -> Option<&ClusterEntry> {
        self.clusters.iter().find(|entry| entry.config.name == name)
    }

    /// The names of all entries, including the invalid ones.
    pub fn names(&self) -> Vec<&str> {
        let valid = self.clusters.iter().map(|entry| entry.config.name.as_str());
        valid.chain(self.invalid.keys().map(String::as_str)).collect()
    }

    /// The name that was probably meant.
    pub fn closest_name(&self, name: &str) -> Option<&str> {
        closest_match(name, self.names())
    }
}

#[cfg(test)]
mod tests;
