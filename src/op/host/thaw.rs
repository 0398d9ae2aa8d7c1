//! Thaws configuration management with the inventory's command.

use super::freeze;
use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Thaw;

impl Op for Thaw {
    fn description(&self) -> String {
        "thaw configuration management".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let freeze = freeze::commands(host)?;
        Ok(Script::new(EntryPoint::Thaw).with("command", &freeze.off).with_optional("check", freeze.check.as_ref()))
    }

    fn manual_commands(&self, prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let off = freeze::commands(prompt.host).ok()?.off.clone();
        Some(vec!["# Skip this if configuration management was frozen before you began.".to_owned(), off])
    }
}
