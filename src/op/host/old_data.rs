//! Measures a data directory before it is moved off the host, and checks that it can be moved.

use super::script::{EntryPoint, Script};
use super::{HostQuery, ManualContext, Op};
use crate::base::frame::Frame;
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct OldData {
    pub data_dir: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
}

impl Op for OldData {
    fn description(&self) -> String {
        format!("check the contents of {}", self.data_dir)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(data_dir_script(EntryPoint::OldData, &self.data_dir, self.wal_dir.as_deref()))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(vec![join(["du", "-sh", &self.data_dir])])
    }
}

impl HostQuery for OldData {
    type Response = OldDataState;

    fn parse_response(records: &Frame) -> Result<OldDataState, String> {
        Ok(OldDataState {
            has_data: records.is_yes("holds"),
            archive_size: records.number("packed").unwrap_or(0),
            data_used: records.number("data_used").unwrap_or(0),
            wal_used: records.number("log_used").unwrap_or(0),
            refusal: records.non_empty_text("refused"),
        })
    }
}

/// The size of the data and WAL to move off the host, excluding etcdops' own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldDataState {
    pub has_data: bool,
    /// The size of its archive in bytes.
    pub archive_size: u64,
    /// The bytes that would be freed on the data file system. `wal_used` is the equivalent for a separate WAL.
    pub data_used: u64,
    pub wal_used: u64,
    /// Why the data cannot be moved.
    pub refusal: Option<String>,
}

/// Builds a script that operates on a data directory and its separate WAL.
pub(super) fn data_dir_script(entry_point: EntryPoint, data: &str, log: Option<&str>) -> Script {
    Script::new(entry_point)
        .with("data", data.trim_end_matches('/'))
        .with_optional("log", log.map(|log| log.trim_end_matches('/')))
}
