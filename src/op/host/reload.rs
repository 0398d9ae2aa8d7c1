//! Makes systemd read its files again.

use super::script::Script;
use super::{HostPrompt, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Reload;

impl Op for Reload {
    fn what(&self) -> String {
        "reload systemd".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(Script::of_service(host, "op_reload"))
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Reload)
    }
}
