//! Removes a file. Only files in this run's directory on the host can be removed.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op, Restore};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Discard {
    pub path: String,
}

impl Op for Discard {
    fn description(&self) -> String {
        format!("remove {}", self.path)
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let stamp_path = Restore::stamp_path(&host.state_root(), &self.path);
        Ok(Script::new(EntryPoint::Discard).with("path", &self.path).with("proof", stamp_path))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["rm", &self.path])])
    }
}
