//! Removes the revert timer of an override.

use super::Op;
use super::script::{EntryPoint, Script};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct DisarmRevertTimer {
    pub name: String,
}

impl Op for DisarmRevertTimer {
    fn description(&self) -> String {
        format!("disarm the timer for {}", self.name)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Script::for_override(EntryPoint::DisarmRevertTimer, &self.name)
    }
}
