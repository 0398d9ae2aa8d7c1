//! Faults that a running etcd does not notice, and that make its next start fail.

use super::World;
use super::service::ENV_FILE;
use super::state::State;
use etcdops::host::settings::next_start::needs::{DataFiles, Needs, OpenFiles, StrayFile};

/// A file of a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataFile {
    Database,
    Wal,
}

impl State {
    /// What an inspection reports about the host's data files. They are listed only after one was deleted.
    pub(super) fn inspect_data_files(&self, host: usize) -> Needs {
        let stored = self.current_data(host).and_then(|data| self.deleted.get(&data)).map(|deleted| {
            let has_db = *deleted != DataFile::Database;
            let has_wal = *deleted != DataFile::Wal;
            let stray = |is_there: bool| (!is_there).then(|| StrayFile { path: String::new(), deleted: true });
            let open = OpenFiles { db: has_db, wal: has_wal, stray_db: stray(has_db), stray_wal: stray(has_wal) };
            let wal = has_wal.then(|| format!("{0:016x}-{0:016x}.wal", 0)).into_iter().collect();
            DataFiles { has_db, wal, snapshot: None, open: self.hosts[host].process.is_some().then_some(open) }
        });
        Needs { stored, ..Needs::default() }
    }
}

impl World {
    /// Deletes a file of the member's data. A running etcd keeps it open, and cannot start again.
    pub fn delete_data_file(&self, host: &str, file: DataFile) {
        let mut state = self.state();
        let data = state.current_data(state.find(host).unwrap()).expect("the host has data");
        state.deleted.insert(data, file);
    }

    /// Changes the peer listener to https in the settings, but not in the member list.
    pub fn switch_peer_listener_to_https(&self, host: &str) {
        let text = self.read_file(host, ENV_FILE).unwrap();
        let text = text.replace("LISTEN_PEER_URLS=\"http:", "LISTEN_PEER_URLS=\"https:");
        self.write_file(host, ENV_FILE, &format!("{text}ETCD_PEER_AUTO_TLS=true\n"));
    }
}
