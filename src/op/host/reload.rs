//! Makes systemd read its files again.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Reload;

impl Op for Reload {
    fn description(&self) -> String {
        "reload systemd".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Reload))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Reload)
    }
}
