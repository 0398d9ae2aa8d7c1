//! The data directories that runs have left on a host.

use std::collections::BTreeSet;

use etcdops::backup_list::StoredBackup;
use etcdops::etcd_files::{Agreement, BackupSource, Form};
use etcdops::op::backup_store::Fetch;
use etcdops::op::host::old_data_dirs::LeavingData;
use etcdops::op::host::{OldDataDir, OldDataDirList};
use etcdops::op::{BackupStoreOp, CallError, DataDirState, Fault};

use super::World;
use super::machine::refused;
use super::old_data::ARCHIVE_SIZE;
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
                size: ARCHIVE_SIZE,
                contents: Some(self.describe_data(data, location)),
                ..OldDataDir::default()
            });
        }
        OldDataDirList { entries }
    }

    pub(super) fn move_old_data(&mut self, leaving: &LeavingData, name: &str) -> Result<StoredBackup, CallError> {
        let LeavingData { host: host_name, path, run, .. } = leaving;
        let what = format!("download {path}");
        let host = self.find(host_name).ok_or_else(|| refused(Fault::Dns, &what, host_name, "no such host"))?;
        if let Some(error) = self.shell_error(host, &what) {
            return Err(error);
        }
        let listed = self.list_old_data_dirs(host).entries.into_iter().find(|entry| entry.path == *path);
        let Some(data) = listed.and_then(|_| self.hosts[host].files[path].data) else {
            return Err(refused(Fault::Missing, &what, host_name, "it is not old data of a run"));
        };

        self.fetch_backup(&Fetch {
            name: name.to_owned(),
            host: host_name.clone(),
            path: path.clone(),
            sha256: etcdops::base::hash::sha256_hex(format!("old data {data}").as_bytes()),
            form: Form::DataDir,
            keep_damaged: true,
            hosts: None,
            taken: None,
            source: BackupSource {
                host: Some(host_name.clone()),
                agreement: Some(Agreement::Unknown),
                ..BackupSource::default()
            },
            run: run.clone(),
            step: None,
        })?;
        self.backup_store(&BackupStoreOp::Verify { name: name.to_owned(), boot: false, run: run.clone() })?;

        self.hosts[host].files.remove(path);
        for (_, free) in self.hosts[host].disks.iter_mut().filter(|(dir, _)| path.starts_with(dir.as_str())) {
            *free += ARCHIVE_SIZE;
        }

        let backup = self.backups.last_mut().expect("it was just fetched");
        backup.manifest.moved_from = Some(format!("{host_name}:{path}"));
        Ok(backup.clone())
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
