//! Archives a stopped member's data directory and WAL on its host.

use super::script::{EntryPoint, Script};
use super::{ManualContext, Op};
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq)]
pub struct ArchiveDataDir {
    pub data_dir: String,
    /// The WAL directory, if separate.
    pub wal_dir: Option<String>,
    pub to: String,
    /// The command for etcdctl, if the output of `etcdctl backup` is to be included for v2 data.
    pub v2: Option<String>,
}

impl Op for ArchiveDataDir {
    fn description(&self) -> String {
        format!("copy {}", self.data_dir)
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::ArchiveDataDir)
            .with("data", &self.data_dir)
            .with_optional("log", self.wal_dir.as_ref())
            .with("to", &self.to)
            .with_optional("etcdctl", self.v2.as_ref()))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        let data = join(["tar", "-C", &self.data_dir, "-cf", &self.to, "./member"]);
        let log = |log: &String| join(["tar", "-C", log, "--transform=s,^[.],./member/wal,", "-rf", &self.to, "."]);
        Some(std::iter::once(data).chain(self.wal_dir.iter().map(log)).collect())
    }
}
