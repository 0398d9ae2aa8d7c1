//! The container engines that can run a standalone container.

use serde::{Deserialize, Serialize};

/// A container engine with docker's command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    Docker,
    Podman,
}

impl Engine {
    /// The names in inventories, which are also the names of the binaries.
    pub const NAMES: [(&'static str, Self); 2] = [("docker", Self::Docker), ("podman", Self::Podman)];

    pub fn named(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(known, _)| *known == name).map(|(_, engine)| *engine)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Docker => "docker",
            Self::Podman => "podman",
        }
    }
}
