//! The v2 store: one directory of keys, shared by all members.

use etcdops::cluster::version::Version;
use etcdops::etcd_files::v2_export::V2Summary;
use etcdops::etcd_files::wal::{V2Kind, V2Name, V2OnDisk};
use etcdops::op::v2::{KeyCounts, RestoredKeys, V2Member, V2Op, V2Report, V2Task};
use etcdops::op::{CallError, EtcdOp};
use serde_json::json;

use super::World;
use super::state::State;

const DIRECTORY: &str = "/app";
const KEYS: [&str; 3] = ["/app/_job", "/app/config", "/app/version"];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct V2State {
    pub is_enabled: bool,
    pub is_copied: bool,
    pub is_dropped: bool,
    /// The keys of a snapshot were written back.
    pub is_restored: bool,
}

impl State {
    pub(super) fn read_v2_names(&self) -> V2OnDisk {
        let names = self.v2_data.then(|| V2Name::new(V2Kind::Key, DIRECTORY));
        V2OnDisk {
            names: names.into_iter().collect(),
            hidden: Vec::new(),
            has_traces: self.v2_data || self.v2.is_dropped,
        }
    }

    pub(super) fn list_v2_keys(&self) -> String {
        let nodes = self.v2_data.then(|| json!([{"key": DIRECTORY, "dir": true}]));
        json!({"action": "get", "node": {"dir": true, "nodes": nodes}}).to_string()
    }

    fn is_configured_for_v2(&self, endpoint: &str) -> bool {
        let process = self.host_of(endpoint).and_then(|host| self.hosts[host].process.as_ref());
        process.is_some_and(|process| {
            process.version < Version::new(3, 4, 0) || process.setting("enable-v2") == Some("true")
        })
    }

    /// What a snapshot gets from these members.
    pub(super) fn export_v2_keys(&self, members: &[V2Member]) -> Option<V2Summary> {
        let is_served = self.v2_data && members.iter().any(|member| self.is_configured_for_v2(&member.endpoint));
        is_served.then(|| V2Summary { keys: KEYS.len() as u64, directories: 1, ..V2Summary::default() })
    }

    fn restore_v2_keys(&mut self, backup: &str, endpoint: &str) -> V2Report {
        assert!(self.is_configured_for_v2(endpoint), "{endpoint} does not serve the v2 API");
        let stored = self.backups.iter().find(|stored| stored.manifest.name == backup);
        let saved = stored.and_then(|stored| stored.manifest.content.v2_keys).expect("the backup has v2 keys");

        self.v2_data = true;
        self.v2.is_restored = true;
        V2Report { restored: RestoredKeys { equal: saved.keys, ..RestoredKeys::default() }, ..V2Report::default() }
    }

    pub(super) fn perform_v2(&mut self, op: &V2Op) -> Result<V2Report, CallError> {
        self.rpc(&op.endpoint, &EtcdOp::LinearizableRead)?;
        let has_backup = self.backups.iter().any(|backup| backup.manifest.v2_data);
        let needs_backup = matches!(op.task, V2Task::Copy { .. } | V2Task::Drop { .. });
        assert!(has_backup || !needs_backup, "the v2 store is changed without an offline backup");
        match &op.task {
            V2Task::Restore { backup, .. } => return Ok(self.restore_v2_keys(backup, &op.endpoint)),
            V2Task::Compare => {}
            V2Task::Copy { .. } => self.v2.is_copied = true,
            V2Task::Drop { .. } => (self.v2_data, self.v2.is_dropped) = (false, true),
        }

        let mut report = V2Report::default();
        if self.v2_data {
            let keys = KEYS.len() as u64;
            report.content.served.insert(V2Name::new(V2Kind::Key, DIRECTORY));
            report.by_top_level.insert(V2Name::new(V2Kind::Key, DIRECTORY), KeyCounts { keys, hidden: 1, expiring: 0 });
            if self.v2.is_copied {
                report.equal = keys;
            } else {
                report.missing = KEYS.into_iter().collect();
            }
        }
        Ok(report)
    }
}

impl World {
    pub fn serve_v2_data(&self) {
        self.add_v2_data();
        self.state().v2.is_enabled = true;
    }

    pub fn v2_state(&self) -> V2State {
        self.state().v2
    }
}
