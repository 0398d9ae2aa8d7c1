//! Measures the data that is to leave the host, or finds the reason why it must stay.

use super::inspect_service;
use super::script::{DATA, FILE, Script};
use super::{HostPrompt, Op, Query};
use crate::base::frame::Frame;
use crate::base::quote::join;
use crate::cluster::host::Host;
use crate::host::service::manager;

#[derive(Clone, Debug, PartialEq)]
pub struct OldData {
    pub data_dir: String,
    /// The log directory, if separate.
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

impl Query for OldData {
    type Answer = OldDataSeen;

    fn read(records: &Frame) -> Result<OldDataSeen, String> {
        Ok(OldDataSeen {
            holds: records.yes("holds"),
            packed: records.number("packed").unwrap_or(0),
            data_used: records.number("data_used").unwrap_or(0),
            log_used: records.number("log_used").unwrap_or(0),
            refused: records.filled("refused"),
        })
    }
}

/// The data, including its log, that is to leave the host. Files of etcdops stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldDataSeen {
    /// There is any data.
    pub holds: bool,
    /// The size of its archive in bytes.
    pub packed: u64,
    /// Bytes that become free on the file systems of the data, and of a separate log.
    pub data_used: u64,
    pub log_used: u64,
    /// Why it must stay.
    pub refused: Option<String>,
}

/// A script with these functions and this call, which works on a data directory and its separate log.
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
