//! Renames `path` to `old` and `new` to `path`. For a mount point, the contents are moved instead.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Swap {
    pub path: String,
    pub new: String,
    pub old: String,
}

impl Op for Swap {
    fn description(&self) -> String {
        format!("put {} in the place of {}", self.new, self.path)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Swap).with("path", &self.path).with("new", &self.new).with("to", &self.old))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["mv", "-n", "-T", &self.path, &self.old]), join(["mv", "-n", "-T", &self.new, &self.path])])
    }
}
