//! Renames a path, by rename(2) only.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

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
