//! Restores files that this run has replaced.

use super::Op;
use super::script::{EntryPoint, Script};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreFiles {
    pub paths: Vec<String>,
}

impl Op for RestoreFiles {
    fn description(&self) -> String {
        format!("put {} back", self.paths.join(", "))
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::RestoreFiles).with("files", self.paths.join("\n")))
    }
}
