//! Starts etcd with `--no-block` and a /run drop-in that removes the start limit. Returns once the job is queued.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Start {
    pub enable: bool,
    /// Lift our fence first.
    pub unfence: bool,
}

impl Op for Start {
    fn description(&self) -> String {
        if self.unfence { "lift the fence and start etcd" } else { "start etcd" }.to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Start).flag("enable", self.enable).flag("unfence", self.unfence))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Start { enable: self.enable, unfence: self.unfence })
    }
}
