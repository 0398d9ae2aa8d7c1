//! Lists the old data directories that runs have left on the host.

use super::inspect_service;
use super::script::{FILE, OLD_DATA_DIRS, OWNER, Script, ScriptVariables};
use super::{HostQuery, Inspection, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::{ServiceState, manager};
use crate::op::DataDirState;

#[derive(Clone, Debug, PartialEq)]
pub struct ListOldDataDirs {
    /// Also read the state of each data directory.
    pub read_contents: bool,
}

impl Op for ListOldDataDirs {
    fn description(&self) -> String {
        "list old data directories".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        Ok(old_data_script(host, include_str!("old_copies.sh"), "op_old_copies").flag("whole", self.read_contents))
    }

    fn inspection(&self) -> Option<Inspection> {
        Some(Inspection::Recent)
    }

    fn script_variables(&self, _host: &Host, service: &ServiceState) -> Result<ScriptVariables, String> {
        Ok(search_variables(service))
    }
}

impl HostQuery for ListOldDataDirs {
    type Response = OldDataDirList;

    fn parse_response(records: &Frame) -> Result<OldDataDirList, String> {
        let data_dirs = records.all_texts("copy").iter().map(|text| parse_entry(text)).collect::<Option<_>>();
        Ok(OldDataDirList { entries: data_dirs.ok_or("the host returned an invalid list of old data directories")? })
    }
}

/// The old data and etcd binaries that runs have left on a host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OldDataDirList {
    pub entries: Vec<OldDataDir>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct OldDataDir {
    /// A data directory, a WAL directory or a file.
    pub path: String,
    /// The run that left it.
    pub run: Option<String>,
    /// That run has not ended.
    pub in_use: bool,
    /// Bytes on the disk.
    pub size: u64,
    /// The last change of its data: seconds since the epoch, by the host's clock.
    pub modified: i64,
    /// The SHA-256 of the backup file, or of the backup that this data was restored from.
    pub backup: Option<String>,
    /// The entry holds etcd binaries that were uploaded, or replaced by an upgrade.
    pub is_binary: bool,
    /// The cluster continued from other data, so no member shares this history.
    pub is_superseded: bool,
    /// Its content, if requested and if it has a database.
    pub contents: Option<DataDirState>,
}

impl OldDataDir {
    /// Whether this is an archive of another host's data, rather than a file in a run's directory.
    pub fn is_archive(&self) -> bool {
        let is_tar = std::path::Path::new(&self.path).extension() == Some("tar".as_ref());
        is_tar && !self.path.contains("/files/")
    }
}

fn parse_entry(text: &str) -> Option<OldDataDir> {
    let (head, path) = text.split_once('\n')?;
    let [run, busy, size, changed, made_of, binary, dead_end] = head.split(' ').collect::<Vec<_>>().try_into().ok()?;
    let known = |word: &str| (word != "-").then(|| word.to_owned());
    Some(OldDataDir {
        path: path.trim_end_matches('\n').to_owned(),
        run: known(run),
        in_use: busy == "yes",
        size: size.parse().ok()?,
        modified: changed.parse().ok()?,
        backup: known(made_of),
        is_binary: binary == "yes",
        is_superseded: dead_end == "yes",
        contents: None,
    })
}

/// Builds a script that visits every old data directory.
pub(super) fn old_data_script(host: &Host, functions: &'static str, call: &'static str) -> Script {
    Script::new(&[FILE, manager(host).script(), inspect_service::FUNCTIONS, OWNER, OLD_DATA_DIRS, functions], call)
}

/// The script variables for etcd's user and directories. Old data is searched for next to these directories.
pub(super) fn search_variables(service: &ServiceState) -> ScriptVariables {
    vec![
        ("data", service.storage.data_dir.clone().unwrap_or_default()),
        ("log", service.storage.wal_dir.clone().unwrap_or_default()),
        ("user", service.unit.user.clone().unwrap_or_default()),
    ]
}
