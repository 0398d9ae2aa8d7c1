//! Makes systemd read its files again.

use super::script::Script;
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Reload;

impl Op for Reload {
    fn description(&self) -> String {
        "reload systemd".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(Script::for_service(host, "op_reload"))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Reload)
    }
}
