//! Streams a file from another host through the bastion, without storing it there. The digest is verified before the
//! file is renamed into place.

use super::Op;
use super::put_file;
use super::script::Script;
use crate::cluster::host::Host;

/// The file contains the cluster's data, so only its owner may read it.
const PRIVATE_MODE: &str = "600";

#[derive(Clone, Debug, PartialEq)]
pub struct RelayFile {
    pub from: String,
    /// The path on the source host.
    pub file: String,
    pub path: String,
    pub sha256: String,
}

impl Op for RelayFile {
    fn description(&self) -> String {
        format!("copy {} from {}", self.file, self.from)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(put_file::finalize_script(&self.path, &self.sha256, Some(PRIVATE_MODE), None))
    }
}
