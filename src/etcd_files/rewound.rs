//! History snapshots, and copies of a backup as of another revision.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::keys::REVIVED_LEASE_TTL;
use super::manifest::{BackupMethod, Manifest};

/// The origin of a copy as of an earlier revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rewound {
    pub revision: u64,
    /// The last revision of the backup that it was made from.
    pub source_revision: u64,
}

/// The origin of a copy that has revisions from the chain of its source.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replayed {
    /// When its last revision was stored. Unknown in the preview of a revision inside the chain.
    pub last_write: Option<Timestamp>,
    /// Why the later changes that were stored cannot be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_early: Option<String>,
}

/// The chain of a backup has given other keys than a later backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainMismatch {
    /// The later backup.
    pub backup: String,
    pub revision: u64,
    /// The number of keys that differ.
    pub keys: u64,
}

impl Rewound {
    /// The origin of a copy as of `revision`, of a backup whose own file has seen `base_revision` and whose chain ends
    /// at `chain_end`. `None` for the end of the chain, because that copy leaves nothing out.
    pub fn of(base_revision: u64, chain_end: u64, revision: u64) -> Option<Self> {
        let is_end_of_chain = revision > base_revision && revision == chain_end;
        let source_revision = if revision > base_revision { chain_end } else { base_revision };
        (!is_end_of_chain).then_some(Self { revision, source_revision })
    }

    /// Describes the parts that are not as of the revision.
    pub(super) fn describe(self) -> String {
        format!(
            "its keys are those of revision {}, but its users, roles and leases are those of revision {}. Leases that ended in between \
             expire after {REVIVED_LEASE_TTL}s",
            self.revision, self.source_revision
        )
    }
}

impl Manifest {
    pub fn rewound(&self) -> Option<Rewound> {
        self.extracted.as_ref()?.rewound
    }

    pub fn replayed(&self) -> Option<&Replayed> {
        self.extracted.as_ref()?.replayed.as_ref()
    }

    /// Whether a command may choose it by default. A history snapshot has the state after an accident, and a rewound copy is older than its date.
    pub fn is_regular(&self) -> bool {
        self.how != BackupMethod::History && self.rewound().is_none()
    }

    /// Whether it can replace an older backup.
    pub fn is_original(&self) -> bool {
        self.is_regular() && !self.is_altered()
    }

    /// The highest revision that the cluster is known to have reached.
    pub fn highest_seen_revision(&self) -> u64 {
        self.content.store_revision().max(self.rewound().map_or(0, |rewound| rewound.source_revision))
    }
}
