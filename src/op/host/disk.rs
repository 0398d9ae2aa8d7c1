//! Reads the free and total bytes of the file system that holds a path, or its nearest existing parent.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::base::frame::Frame;
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::host::service::DiskState;

#[derive(Clone, Debug, PartialEq)]
pub struct Disk {
    pub path: String,
}

impl Op for Disk {
    fn description(&self) -> String {
        format!("check the disk space for {}", self.path)
    }

    fn is_brief(&self) -> bool {
        true
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::Disk).with("path", &self.path))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["df", "-h", &self.path])])
    }
}

impl HostQuery for Disk {
    type Response = DiskState;

    fn parse_response(records: &Frame) -> Result<DiskState, String> {
        let text = records.text("disk").unwrap_or_default();
        let last = text.lines().last().unwrap_or_default();
        let fields: Vec<&str> = last.split_ascii_whitespace().collect();
        let number = |from_end: usize| -> Option<u64> { fields.get(fields.len().checked_sub(from_end)?)?.parse().ok() };
        // Device, total, used, available, share, mount point.
        let (Some(free), Some(total)) = (number(3), number(5)) else {
            return Err(format!("unexpected output from `df`: {text}"));
        };
        let device = records.text("device").map(|device| device.trim().to_owned());
        Ok(DiskState { free, total, device: device.filter(|device| !device.is_empty()) })
    }
}
