//! Removes a temporary settings override.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct DropOverride {
    pub name: String,
}

impl Op for DropOverride {
    fn description(&self) -> String {
        format!("remove the override {}", self.name)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Script::for_override(EntryPoint::DropOverride, &self.name)
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::DropOverride { name: &self.name })
    }
}
