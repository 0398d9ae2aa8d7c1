//! Restarts etcd with `--no-block` and a /run drop-in that removes the start limit.

use super::script::Script;
use super::{HostPrompt, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Restart;

impl Op for Restart {
    fn what(&self) -> String {
        "restart etcd".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(Script::of_service(host, "op_restart"))
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Restart)
    }
}
