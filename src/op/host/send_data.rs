//! Streams an archive of a stopped and fenced member's data directory to another host, without storing it on the
//! bastion. The archive is renamed into place once its digest is verified.

use super::Op;
use super::old_data::data_dir_script;
use super::script::{EntryPoint, Script};

#[derive(Clone, Debug, PartialEq)]
pub struct SendData {
    pub data_dir: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
    /// The destination host.
    pub to: String,
    /// The archive's path on the destination host.
    pub path: String,
}

impl Op for SendData {
    fn description(&self) -> String {
        format!("send {} to {}:{}", self.data_dir, self.to, self.path)
    }
}

impl SendData {
    /// The step that writes the archive to its output.
    pub fn pack_script(&self) -> Script {
        data_dir_script(EntryPoint::PackData, &self.data_dir, self.wal_dir.as_deref())
    }

    /// A script for the destination host, which stages the archive next to its final path.
    pub fn receive_script(&self, entry_point: EntryPoint) -> Script {
        Script::new(entry_point).with("path", &self.path)
    }
}
