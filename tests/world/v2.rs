//! The v2 store: one directory of keys, shared by all members.

use etcdops::etcd_files::wal::{V2Kind, V2Name, V2OnDisk};
use etcdops::op::v2::{KeyCounts, V2Op, V2Report, V2Task};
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

    pub(super) fn perform_v2(&mut self, op: &V2Op) -> Result<V2Report, CallError> {
        self.rpc(&op.endpoint, &EtcdOp::LinearizableRead)?;
        let has_backup = self.backups.iter().any(|backup| backup.manifest.v2_data);
        assert!(has_backup || op.task == V2Task::Compare, "the v2 store is changed without an offline backup");
        match op.task {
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
