//! The inventory: `etcdops.yaml` with the clusters, every value resolved and with its origin.
//!
//! A file is read whole: all problems are reported together, each with its line.

use std::path::PathBuf;

use serde_json::Value;

use crate::base::duration::Span;
use crate::base::suggest::closest_match;
use crate::base::yaml::{self, Diagnostic, Positions, SourceFile};
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::upgrade::WantedVersion;

pub mod address;
mod backups;
mod cluster_keys;
mod copies;
pub mod edit;
mod example;
mod host_keys;
mod keep;
mod keys;
mod kubernetes;
mod origin;
mod reader;
mod resolve;

pub use super::host::Discovery;
pub use keys::json_schema;
pub use origin::{Origin, Origins};

use reader::{InventoryReader, Node};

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
    /// The type of a host that is known only by its endpoint.
    pub template: Host,
    /// The hosts that the file lists; others are made of the endpoints.
    pub listed: Vec<String>,
    /// The number of finished runs that are kept.
    pub keep_runs: u32,
    /// The codes of problems that raise no alert.
    pub ignored: Vec<super::problem_code::Code>,
    /// The number of members that the cluster shall have.
    pub want_members: Option<u32>,
    /// The version that its members shall have.
    pub want_version: Option<WantedVersion>,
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
            keep_runs: DEFAULT_KEEP_RUNS,
            ignored: Vec::new(),
            want_members: None,
            want_version: None,
            origins: Origins::default(),
        }
    }

    /// Replaces the endpoints; hosts that were made of the old ones are made again.
    pub fn set_endpoints(&mut self, endpoints: Vec<String>, origin: Origin) {
        self.config.endpoints = endpoints;
        self.discovery = None;
        self.origins.set("endpoints", origin);
        self.place_endpoints();
    }
}

/// All clusters of a file, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    pub clusters: Vec<ClusterEntry>,
}

impl Inventory {
    /// Reads a file. Paths with `~/` are those of `home`.
    pub fn load_with_home(source: &SourceFile, home: Option<PathBuf>) -> Result<Self, Vec<Diagnostic>> {
        let positions = Positions::parse(source).map_err(|problem| vec![*problem])?;
        // Duplicate keys do not end the reading: the reader reports them together with all other problems.
        let Some(value) = yaml::parse_unchecked::<Value>(source) else {
            return Err(yaml::parse::<Value>(source).err().unwrap_or_default());
        };
        let reader = InventoryReader::new(source, positions, home);
        let root = Node::root(&value);
        let mut found = Self::default();
        let fields = reader.fields(&root, keys::FILE);
        let defaults = reader.section(&fields, "defaults", &keys::DEFAULTS.concat());
        match fields.get("clusters") {
            None if value.is_object() => {
                let hint = "write `clusters:` and below it the name of a cluster";
                reader.refuse(&root, "the key `clusters` is missing", Some(hint.into()));
            }
            None => {}
            Some(node) => {
                let entries = reader.entries(node);
                if entries.is_empty() && node.value.is_object() {
                    reader.refuse_key(node, "no cluster is listed", None);
                }
                for (name, node) in entries.into_iter().take_while(|_| !reader.has_enough()) {
                    if let Err(error) = address::name("cluster", &name) {
                        reader.refuse_key(&node, error.message, error.hint);
                    }
                    found.clusters.push(resolve::cluster(&reader, source, &name, &node, &defaults));
                }
            }
        }
        let problems = reader.finish();
        if problems.is_empty() { Ok(found) } else { Err(problems) }
    }

    /// Reads a file, with the home directory of the environment.
    pub fn load(source: &SourceFile) -> Result<Self, Vec<Diagnostic>> {
        Self::load_with_home(source, std::env::var_os("HOME").map(PathBuf::from))
    }

    pub fn cluster(&self, name: &str) -> Option<&ClusterEntry> {
        self.clusters.iter().find(|entry| entry.config.name == name)
    }

    pub fn names(&self) -> Vec<&str> {
        self.clusters.iter().map(|entry| entry.config.name.as_str()).collect()
    }

    /// The name that was probably meant.
    pub fn nearest(&self, name: &str) -> Option<&str> {
        closest_match(name, self.names())
    }
}

#[cfg(test)]
mod tests;
