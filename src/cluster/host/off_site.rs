//! Off-site storage for backups.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::Keep;

/// A bucket of S3-compatible storage. Its credentials are those of the AWS tools, and never here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffSite {
    /// `s3://BUCKET` or `s3://BUCKET/PREFIX`, without a slash at the end.
    pub to: String,
    /// The server's URL; `None`: as the AWS tools have it, which is AWS itself by default.
    pub endpoint: Option<String>,
    pub region: Option<String>,
    /// The profile in the files of the AWS tools.
    pub profile: Option<String>,
    /// The CAs that the server's certificate is checked against; `None`: those of this machine.
    pub ca: Option<PathBuf>,
    /// `None`: the rules of the backup store.
    pub keep: Option<Keep>,
    /// The credentials are those of this machine's own role in the cloud, which its metadata service gives.
    #[serde(default)]
    pub instance_role: bool,
}

impl OffSite {
    pub fn bucket(&self) -> &str {
        self.parts().0
    }

    /// Without slashes around it. Empty if the copies are at the top of the bucket.
    pub fn prefix(&self) -> &str {
        self.parts().1
    }

    /// The retention rules for the copies. `own` are those of the backup store.
    pub fn rules<'a>(&'a self, own: &'a Keep) -> &'a Keep {
        self.keep.as_ref().unwrap_or(own)
    }

    fn parts(&self) -> (&str, &str) {
        let path = self.to.strip_prefix("s3://").unwrap_or(&self.to);
        path.split_once('/').unwrap_or((path, ""))
    }
}
