//! Measures a data directory before it is moved off the host, and checks that it can be moved.

use super::inspect_service;
use super::script::{DATA, FILE, Script};
use super::{HostPrompt, HostQuery, Op};
use crate::base::frame::Frame;
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::host::service::manager;

#[derive(Clone, Debug, PartialEq)]
pub struct OldData {
    pub data_dir: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
}

impl Op for OldData {
    fn what(&self) -> String {
        format!("check the contents of {}", self.data_dir)
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(on_data(host, (include_str!("old_data.sh"), "op_old_data"), &self.data_dir, self.wal_dir.as_deref()))
    }

    fn by_hand(&self, _prompt: &HostPrompt<'_>) -> Option<Vec<String>> {
        Some(vec![join(["du", "-sh", &self.data_dir])])
    }
}

impl HostQuery for OldData {
    type Response = OldDataState;

    fn read(records: &Frame) -> Result<OldDataState, String> {
        Ok(OldDataState {
            holds: records.is_yes("holds"),
            packed: records.number("packed").unwrap_or(0),
            data_used: records.number("data_used").unwrap_or(0),
            log_used: records.number("log_used").unwrap_or(0),
            refused: records.non_empty_text("refused"),
        })
    }
}

/// The size of the data and WAL to move off the host, excluding etcdops' own files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldDataState {
    pub holds: bool,
    /// The size of its archive in bytes.
    pub packed: u64,
    /// The bytes that would be freed on the data file system. `wal_used` is the equivalent for a separate WAL.
    pub data_used: u64,
    pub log_used: u64,
    /// Why the data cannot be moved.
    pub refused: Option<String>,
}

/// Builds a script that operates on a data directory and its separate WAL.
pub(super) fn on_data(
    host: &Host,
    (functions, call): (&'static str, &'static str),
    data: &str,
    log: Option<&str>,
) -> Script {
    Script::new(&[FILE, manager(host).script(), inspect_service::FUNCTIONS, DATA, functions], call)
        .with("data", data.trim_end_matches('/'))
        .maybe("log", log.map(|log| log.trim_end_matches('/')))
}
