//! Stops etcd.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::duration::Span;
use crate::cluster::host::Host;
use crate::host::service::Intent;

#[derive(Clone, Debug, PartialEq)]
pub struct Stop {
    pub disable: bool,
    /// A timer on the host starts etcd again after this time, even if the bastion is lost. The next start disarms it.
    pub start_again: Option<Span>,
}

impl Op for Stop {
    fn description(&self) -> String {
        "stop etcd".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let again = self.start_again.map_or(0, |after| after.0.as_secs().max(1));
        Ok(Script::new(EntryPoint::Stop).flag("disable", self.disable).with("again", again))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        prompt.service_commands(Intent::Stop { disable: self.disable })
    }
}
