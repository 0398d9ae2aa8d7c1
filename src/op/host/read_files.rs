//! Reads files and directories for a backup. They include private keys, so they exist only in memory on their way.

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::base::size::format_bytes;
use crate::cluster::host::Host;
use crate::etcd_files::host_files::{HostFiles, MAX_HOST_SIZE};

#[derive(Clone, Debug, PartialEq)]
pub struct ReadFiles {
    /// Absolute, and with plain components. Those that do not exist are skipped.
    pub paths: Vec<String>,
}

impl Op for ReadFiles {
    fn description(&self) -> String {
        "read the files for the backup".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ReadFiles).with("paths", self.paths.join("\n")).with("limit", MAX_HOST_SIZE + 1))
    }
}

impl HostQuery for ReadFiles {
    /// Its paths are relative to the host's root directory.
    type Response = HostFiles;

    fn parse_response(records: &Frame) -> Result<HostFiles, String> {
        let archive = records.bytes("archive").ok_or("the host sent no archive")?;
        // This comes first, because tar fails once its output is cut off.
        if archive.len() as u64 > MAX_HOST_SIZE {
            return Err(format!("they exceed the limit of {} for one host", format_bytes(MAX_HOST_SIZE)));
        }
        if let Some(error) = records.text("tar_error") {
            return Err(error);
        }
        HostFiles::parse(archive)
    }
}
