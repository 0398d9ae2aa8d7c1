//! What a manifest records about the verification of its backup.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::base::humanize::format_count;
use crate::base::id::RunId;
use crate::cluster::version::Version;

/// When and how a backup was verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verified {
    pub at: Timestamp,
    pub run: Option<RunId>,
    /// The digest that the whole file was compared with; `None`: SHA-256, because older versions did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<DigestAlgorithm>,
    /// The result of starting a temporary etcd from it; `None`: not requested.
    pub boot: Option<BootVerification>,
}

/// The digest of the whole file that matched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DigestAlgorithm {
    Sha256,
    Blake3,
}

impl DigestAlgorithm {
    /// The name for texts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SHA-256",
            Self::Blake3 => "BLAKE3",
        }
    }
}

/// The result of starting a temporary etcd.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BootVerification {
    /// It served the same revision and as many keys.
    Booted {
        version: Version,
        /// The number of keys of the v2 API, if the backup has such data.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        v2_keys: Option<u64>,
    },
    /// The reason why it could not be tried, which is not a failure.
    NotTried(String),
}

impl BootVerification {
    /// The end of a sentence about the verification.
    pub fn describe(&self) -> String {
        match self {
            Self::Booted { version, v2_keys: None } => format!(", etcd {version} starts from it"),
            Self::Booted { version, v2_keys: Some(keys) } => {
                format!(", etcd {version} starts from it, with {} of the v2 API", format_count(*keys, "key", "keys"))
            }
            Self::NotTried(reason) => format!(", boot test skipped: {reason}"),
        }
    }
}
