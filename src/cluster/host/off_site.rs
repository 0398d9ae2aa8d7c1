//! Off-site storage for backups.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Keep;

/// A bucket of S3-compatible storage. Its credentials are those of the AWS tools, and never here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffSite {
    /// `s3://BUCKET` or `s3://BUCKET/PREFIX`, without a slash at the end.
    pub to: String,
    /// The server's URL. Defaults to the setting of the AWS tools, and then to AWS itself.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// The profile in the files of the AWS tools.
    pub profile: Option<String>,
    /// The CAs that the server's certificate is checked against. Defaults to the system's CAs.
    pub ca: Option<PathBuf>,
    /// Defaults to the rules of the backup store.
    pub keep: Option<Keep>,
    /// The credentials are those of this machine's own role in the cloud, which its metadata service gives.
    #[serde(default)]
    pub instance_role: bool,
}

impl OffSite {
    pub fn bucket(&self) -> &str {
        self.bucket_and_prefix().0
    }

    /// Without slashes around it. Empty if the copies are at the top of the bucket.
    pub fn prefix(&self) -> &str {
        self.bucket_and_prefix().1
    }

    pub fn retention_rules<'a>(&'a self, store_rules: &'a Keep) -> &'a Keep {
        self.keep.as_ref().unwrap_or(store_rules)
    }

    fn bucket_and_prefix(&self) -> (&str, &str) {
        let path = self.to.strip_prefix("s3://").unwrap_or(&self.to);
        path.split_once('/').unwrap_or((path, ""))
    }
}
