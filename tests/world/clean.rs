//! The data directories that runs have left on a host.

use std::collections::BTreeSet;

use etcdops::op::DataDirState;
use etcdops::op::host::{OldDataDir, OldDataDirList};

use super::World;
use super::state::State;

impl State {
    pub(super) fn list_old_data_dirs(&self, host: usize) -> OldDataDirList {
        let host = &self.hosts[host];
        let mut entries = Vec::new();
        for (path, entry) in host.files.iter().filter(|(_, entry)| entry.dir) {
            let run = path.strip_suffix(".old").and_then(|stem| stem.rsplit_once(".etcdops-")?.1.split('.').next());
            let (Some(run), Some(data)) = (run, entry.data) else { continue };

            let mut journal = host.journals.get(run).into_iter().flat_map(|lines| lines.iter());
            let location = DataDirState { data_dir: Some(path.clone()), ..DataDirState::default() };
            entries.push(OldDataDir {
                path: path.clone(),
                run: Some(run.to_owned()),
                in_use: host.marker.as_ref().is_some_and(|marker| marker.run.as_str() == run),
                is_superseded: journal.any(|line| {
                    line.contains(r#""runbook":"recover-put-back""#) || line.contains(r#""purpose":"old-history-"#)
                }),
                contents: Some(self.describe_data(data, location)),
                ..OldDataDir::default()
            });
        }
        OldDataDirList { entries }
    }
}

impl World {
    /// The writes in all data directories and archives on the hosts, and in all backups.
    pub fn list_saved_writes(&self) -> BTreeSet<u64> {
        let state = self.state();
        let on_hosts = state.hosts.iter().flat_map(|host| host.files.values()).filter_map(|entry| entry.data);
        let on_hosts = on_hosts.map(|data| state.data_dirs[data].applied.key_history());
        let in_store = state.backups.iter().filter_map(|backup| state.key_history_of(&backup.manifest));
        on_hosts.chain(in_store).flat_map(|history| history.writes).copied().collect()
    }
}
