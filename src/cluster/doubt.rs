//! Reasons from the record of a cluster to doubt that all its voters hold the same data.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// What is known to be wrong with the data of a cluster. The default is no doubt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Doubt {
    /// After a loss the majority may be the side that lost its data.
    pub loss: Option<KnownLoss>,
    pub difference: Option<Difference>,
}

impl Doubt {
    /// Whether a change that removes or copies data has to compare hashes first.
    pub fn exists(&self) -> bool {
        self.loss.is_some() || self.difference.is_some()
    }

    /// The difference, unless the operator has accepted it.
    pub fn open_difference(&self) -> Option<&Difference> {
        self.difference.as_ref().filter(|difference| !difference.accepted)
    }
}

/// A drop of the cluster's revision.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownLoss {
    pub found: Timestamp,
    /// Hosts that did not serve at that time, and may still have the old data.
    pub away: Vec<String>,
}

/// The members' hashes differed, and have not been verified to agree since.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Difference {
    pub found: Timestamp,
    /// The revision at which they differed. Agreement at a lower revision proves nothing.
    pub revision: u64,
    /// The operator ran `health --accept-state` after the last comparison.
    #[serde(default)]
    pub accepted: bool,
}
