//! Uploads a file from the bastion. The host verifies the digest before it renames the file into place.

use super::Op;
use super::script::{EntryPoint, Script};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct PutFile {
    pub local: String,
    pub path: String,
    pub sha256: String,
    pub mode: Option<String>,
    pub owner: Option<String>,
}

impl Op for PutFile {
    fn description(&self) -> String {
        format!("upload {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(finalize_script(&self.path, &self.sha256, self.mode.as_deref(), self.owner.as_deref()))
    }
}

/// The script that verifies an uploaded file and renames it into place.
pub(super) fn finalize_script(path: &str, sha256: &str, mode: Option<&str>, owner: Option<&str>) -> Script {
    Script::new(EntryPoint::PutFile)
        .with("path", path)
        .with_optional("mode", mode)
        .with_optional("owner", owner)
        .with("sha256", sha256)
}
