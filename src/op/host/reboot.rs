//! Reboots the host, unless its boot ID has already changed.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::cluster::host::Host;

/// The kernel's file with the ID of the present boot.
pub const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

#[derive(Clone, Debug, PartialEq)]
pub struct Reboot {
    /// The content of [`BOOT_ID`].
    pub boot_id: String,
}

impl Op for Reboot {
    fn description(&self) -> String {
        "reboot the host".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Reboot).with("boot", &self.boot_id))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec!["systemctl reboot".to_owned()])
    }
}
