//! Backs up files to the run's directory on the host, before a command replaces them.

use super::Op;
use super::script::{EntryPoint, Script};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct KeepFiles {
    pub paths: Vec<String>,
}

impl Op for KeepFiles {
    fn description(&self) -> String {
        format!("keep copies of {}", self.paths.join(", "))
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::KeepFiles).with("files", self.paths.join("\n")))
    }
}
