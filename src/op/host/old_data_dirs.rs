//! Lists the old data directories that runs have left on the host, and moves them off it.

use std::collections::BTreeSet;

use super::script::{EntryPoint, Script, ScriptVariables};
use super::{HostQuery, Inspection, Op};
use crate::base::frame::Frame;
use crate::base::hint::{Command, etcdops};
use crate::base::id::RunId;
use crate::cluster::host::Host;
use crate::cluster::old_data_place::OldDataPlace;
use crate::host::service::ServiceState;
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

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ListOldDataDirs).flag("whole", self.read_contents))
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
    /// That run has not ended, or `is_needed` is set.
    pub in_use: bool,
    /// An unfinished run may still read it, so it cannot be moved either.
    pub is_needed: bool,
    /// It is a directory without any files.
    pub is_empty: bool,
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

    /// Whether it can be moved to the backup store now, whatever it contains.
    pub fn can_move(&self) -> bool {
        !self.is_binary && !self.is_needed
    }
}

/// The command that frees the disk space of all old data on these hosts, whatever it contains.
pub fn move_command<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Command {
    etcdops("clean").args(BTreeSet::from_iter(hosts)).arg("--old-data-to").arg(OldDataPlace::BackupStore)
}

/// Old data that leaves its host. Only paths that [`ListOldDataDirs`] reports can be moved.
#[derive(Clone, Debug, PartialEq)]
pub struct LeavingData {
    pub host: String,
    /// A directory or a file.
    pub path: String,
    /// The WAL directory that was moved aside with it.
    pub wal_dir: Option<String>,
    /// The run that moves it. A run may move its own old data.
    pub run: Option<RunId>,
}

impl LeavingData {
    /// The step that writes the data to its output, a directory as an archive. Empty directories give no output.
    pub fn pack_script(&self, service: &ServiceState) -> Script {
        self.build_script(EntryPoint::PackOldDataDir, service)
    }

    /// The step that deletes the data if it is empty, or if packing it again gives this digest.
    pub fn delete_script(&self, service: &ServiceState, sha256: Option<&str>) -> Script {
        self.build_script(EntryPoint::DeleteMovedData, service).with_optional("sha256", sha256)
    }

    fn build_script(&self, entry_point: EntryPoint, service: &ServiceState) -> Script {
        let mut script = Script::new(entry_point);
        script.values.extend(search_variables(service));
        script
            .with("copy", &self.path)
            .with_optional("copy_log", self.wal_dir.as_ref())
            .with_optional("mover", self.run.as_ref())
    }
}

fn parse_entry(text: &str) -> Option<OldDataDir> {
    let (head, path) = text.split_once('\n')?;
    let words: Vec<&str> = head.split(' ').collect();
    let [run, busy, size, changed, made_of, binary, dead_end, needed, empty] = words.try_into().ok()?;
    let known = |word: &str| (word != "-").then(|| word.to_owned());
    Some(OldDataDir {
        path: path.trim_end_matches('\n').to_owned(),
        run: known(run),
        in_use: busy == "yes",
        is_needed: needed == "yes",
        is_empty: empty == "yes",
        size: size.parse().ok()?,
        modified: changed.parse().ok()?,
        backup: known(made_of),
        is_binary: binary == "yes",
        is_superseded: dead_end == "yes",
        contents: None,
    })
}

/// The script variables for etcd's user and directories. Old data is searched for next to these directories.
pub(super) fn search_variables(service: &ServiceState) -> ScriptVariables {
    vec![
        ("data", service.storage.data_dir.clone().unwrap_or_default()),
        ("log", service.storage.wal_dir.clone().unwrap_or_default()),
        ("user", service.unit.user.clone().unwrap_or_default()),
    ]
}
