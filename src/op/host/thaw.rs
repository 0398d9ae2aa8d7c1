//! Thaws configuration management with the inventory's command.

use super::freeze;
use super::script::{COMMAND, Script};
use super::{HostPrompt, Op};
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct Thaw;

impl Op for Thaw {
    fn what(&self) -> String {
        "thaw configuration management".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let freeze = freeze::commands(host)?;
        Ok(Script::new(&[COMMAND, include_str!("thaw.sh")], "op_thaw")
            .with("command", &freeze.off)
            .maybe("check", freeze.check.as_ref()))
    }

    fn by_hand(&self, prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        Some(vec![freeze::commands(prompt.host).ok()?.off.clone()])
    }
}
