//! Freezes configuration management with the inventory's command.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::duration::Span;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Freeze {
    /// After this time, a timer on the host reports the freeze. It never thaws the host, because a fenced etcd could
    /// then start.
    pub warn_after: Option<Span>,
}

impl Op for Freeze {
    fn description(&self) -> String {
        "freeze configuration management".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let freeze = commands(host)?;
        Ok(Script::new(EntryPoint::Freeze)
            .with_optional("after", self.warn_after.map(|span| span.0.as_secs().max(1)))
            .with("command", &freeze.on)
            .with_optional("check", freeze.earlier_freeze_check().as_ref()))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let on = commands(prompt.host).ok()?.on.clone();
        Some(vec!["# Skip this if configuration management is already frozen.".to_owned(), on])
    }
}

pub(super) fn commands(host: &Host) -> Result<&crate::cluster::host::FreezeCommands, String> {
    host.freeze.as_ref().ok_or_else(|| "the inventory gives no `freeze` commands for this host".to_owned())
}
