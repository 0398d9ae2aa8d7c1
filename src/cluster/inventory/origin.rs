//! The origin of each value.

use std::collections::BTreeMap;
use std::fmt;

use serde::ser::{Serialize, Serializer};

/// The origin of a value.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub enum Origin {
    /// A flag, such as `--endpoints`.
    Flag(&'static str),
    /// An environment variable.
    Environment(String),
    /// A line of the inventory.
    File { file: String, line: usize },
    /// Contains the source, such as `SRV records of example.org`.
    Discovered(String),
    /// The default: it was not set.
    #[default]
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Flag(flag) => out.write_str(flag),
            Self::Environment(variable) => write!(out, "${variable}"),
            Self::File { file, line } => write!(out, "{file}:{line}"),
            Self::Discovered(how) => write!(out, "discovered: {how}"),
            Self::Default => out.write_str("default"),
        }
    }
}

impl Serialize for Origin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// The origin of each value that was set, by dotted path (`tls.ca`, `hosts.etcd-1.data_dir`).
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Origins(BTreeMap<String, Origin>);

impl Origins {
    pub fn set(&mut self, path: impl Into<String>, origin: Origin) {
        self.0.insert(path.into(), origin);
    }

    pub(super) fn copy_subtree(&mut self, from: &str, to: &str) {
        let below = self.0.iter().filter_map(|(path, origin)| Some((path.strip_prefix(from)?, origin)));
        let copies: Vec<(String, Origin)> = below.map(|(key, origin)| (format!("{to}{key}"), origin.clone())).collect();
        self.0.extend(copies);
    }

    /// Paths whose values came from the environment, with the variable.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|(path, origin)| match origin {
            Origin::Environment(variable) => Some((path.as_str(), variable.as_str())),
            _ => None,
        })
    }

    pub fn of(&self, path: &str) -> Origin {
        self.0.get(path).cloned().unwrap_or_default()
    }
}
