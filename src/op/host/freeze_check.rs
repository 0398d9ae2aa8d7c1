//! Runs the inventory's check whether configuration management is frozen.

use super::freeze;
use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct FreezeCheck;

impl Op for FreezeCheck {
    fn description(&self) -> String {
        "check the freeze".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let check = freeze::commands(host)?.check.as_ref();
        let check = check.ok_or("the inventory gives no `freeze.check` command for this host")?;
        Ok(Script::new(EntryPoint::FreezeCheck).with("command", check))
    }
}

impl HostQuery for FreezeCheck {
    type Response = bool;

    fn parse_response(records: &Frame) -> Result<bool, String> {
        Ok(records.is_yes("frozen"))
    }
}
