//! Removes the named override, if it exists, and restarts etcd.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct RestartWithout {
    pub name: String,
}

impl Op for RestartWithout {
    fn description(&self) -> String {
        "restart etcd".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Script::for_override(EntryPoint::RestartWithout, &self.name)
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(
            [
                prompt.service_commands(Intent::DropOverride { name: &self.name })?,
                prompt.service_commands(Intent::Restart)?,
            ]
            .concat(),
        )
    }
}
