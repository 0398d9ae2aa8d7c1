//! Scheduled jobs: what each one records, and what `health` concludes from that. Everything here is pure.
//!
//! - Commands: `--install-timer`, `--remove-timer` and `--scheduled` of `backup`, `rehearse`, `defrag` and
//!   `converge --repair`

pub mod problems;
pub mod record;

use serde::{Deserialize, Serialize};

/// The command that a job runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Task {
    Backup,
    Rehearse,
    Repair,
    Defrag,
}

impl Task {
    /// The word in the names of its units, its record and its JSON format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Rehearse => "rehearse",
            Self::Repair => "repair",
            Self::Defrag => "defrag",
        }
    }

    pub const fn command(self) -> &'static str {
        match self {
            Self::Backup | Self::Rehearse | Self::Defrag => self.name(),
            Self::Repair => "converge --repair",
        }
    }

    pub const fn noun(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Rehearse => "rehearsal",
            Self::Repair => "repair",
            Self::Defrag => "defragmentation",
        }
    }
}
