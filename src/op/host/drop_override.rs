//! Removes a temporary settings override.

use super::script::Script;
use super::{HostPrompt, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct DropOverride {
    pub name: String,
}

impl Op for DropOverride {
    fn what(&self) -> String {
        format!("remove the override {}", self.name)
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Script::of_override(host, "op_drop_override", &self.name)
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::DropOverride { name: &self.name })
    }
}
