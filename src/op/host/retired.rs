//! The operations that only the actions in `src/retired` call.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op, put_file};
use crate::base::quote::join;
use crate::cluster::host::Host;

/// A relayed file contains the cluster's data, so only its owner may read it.
const PRIVATE_MODE: &str = "600";

/// Streams a file from another host through the bastion, without storing it there. The digest is verified before the
/// file is renamed into place.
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

/// Renames a path, by rename(2) only.
#[derive(Clone, Debug, PartialEq)]
pub struct Rename {
    pub from: String,
    pub to: String,
}

impl Op for Rename {
    fn description(&self) -> String {
        format!("rename {} to {}", self.from, self.to)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Rename).with("from", &self.from).with("to", &self.to))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["mv", "-n", "-T", &self.from, &self.to])])
    }
}

/// Sets the owner of a path and of everything in it, and the mode of the path itself.
#[derive(Clone, Debug, PartialEq)]
pub struct SetOwner {
    pub path: String,
    pub owner: String,
    pub mode: Option<String>,
}

impl Op for SetOwner {
    fn description(&self) -> String {
        format!("set the owner of {}", self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::SetOwner)
            .with("path", &self.path)
            .with_optional("mode", self.mode.as_ref())
            .with("owner", &self.owner))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let mut lines = vec![join(["chown", "-R", &self.owner, &self.path])];
        lines.extend(self.mode.iter().map(|mode| join(["chmod", mode, &self.path])));
        Some(lines)
    }
}
