//! Empties the data directory of a stopped and fenced member. Refuses unless its archive on another host is complete
//! and identical to a fresh archive.

use super::old_data::data_dir_script;
use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct DeleteData {
    pub data_dir: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
    pub archive_host: String,
    /// The archive, which must match `sha256` and `size`.
    pub archive_path: String,
    pub sha256: String,
    pub size: u64,
}

impl Op for DeleteData {
    fn description(&self) -> String {
        format!("delete the contents of {}", self.data_dir)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        let script = data_dir_script(EntryPoint::DeleteData, &self.data_dir, self.wal_dir.as_deref());
        Ok(script.with("sha256", &self.sha256))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let delete = std::iter::once(&self.data_dir).chain(&self.wal_dir).map(|dir| {
            let within = ["find", dir, "-xdev", "-mindepth", "1"];
            let stays = ["-not", "-path", "*.etcdops-*", "-not", "-path", "*/lost+found*"];
            join([&within[..], &stays, &["-delete"]].concat())
        });
        let first =
            format!("# only if sha256sum of {} on {} says {}:", self.archive_path, self.archive_host, self.sha256);
        Some(std::iter::once(first).chain(delete).collect())
    }
}
