//! Copies a file of another host through the bastion, which keeps nothing of it. The digest is checked before the file gets its name.

use super::Op;
use super::put_file;
use super::script::Script;
use crate::cluster::host::Host;

/// The mode of files with the keys of a cluster.
const PRIVATE: &str = "600";

#[derive(Clone, Debug, PartialEq)]
pub struct Carry {
    pub from: String,
    /// Its path there.
    pub file: String,
    pub path: String,
    pub sha256: String,
}

impl Op for Carry {
    fn what(&self) -> String {
        format!("carry {} over from {}", self.file, self.from)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(put_file::finish(&self.path, &self.sha256, Some(PRIVATE), None))
    }
}
