//! Backups that exist to undo a change: history snapshots, and copies as of an earlier revision.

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

impl Rewound {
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
