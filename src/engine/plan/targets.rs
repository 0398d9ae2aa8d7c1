//! Identifies the etcd that a plan targets on each host, and classifies the calls that change it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::types::PlannedCall;
use crate::cluster::member::MemberIds;
use crate::host::service::{ServiceState, strip_dir_prefix};

/// The etcd that was found on each changed host, by host name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Targets(pub BTreeMap<String, Target>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// `None`: the host has no readable data.
    pub ids: Option<MemberIds>,
    /// The data directory, and a separate WAL directory.
    pub directories: Vec<String>,
}

/// How deeply a call changes the etcd on its host, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeLevel {
    Nothing,
    /// It starts, stops, fences or reconfigures etcd.
    Service,
    /// It moves, edits or deletes the data of one member.
    Data,
    /// It replaces the cluster's history, as a restore does.
    History,
}

impl Target {
    pub(super) fn from_service(service: &ServiceState) -> Self {
        Self { ids: service.ids, directories: service.data_dir.iter().chain(&service.wal_dir).cloned().collect() }
    }

    /// An action that is not listed here counts as a change of the service.
    pub fn change_level(&self, call: &PlannedCall) -> ChangeLevel {
        let is_data = |parameter: &str| {
            let path = call.action.with[parameter].as_str().map(|path| path.trim_end_matches('/'));
            path.is_some_and(|path| {
                self.directories
                    .iter()
                    .any(|own| own == path || strip_dir_prefix(path, own).or(strip_dir_prefix(own, path)).is_some())
            })
        };
        match call.action.name.split_once('.').unwrap_or_default() {
            ("etcd", "swap" | "force_new_cluster") => ChangeLevel::History,
            ("file", "swap") if is_data("path") => ChangeLevel::History,
            ("etcd", "delete_data" | "raise_revision" | "revoke_leases") => ChangeLevel::Data,
            ("file", "move" | "move_aside") if is_data("from") || is_data("path") => ChangeLevel::Data,
            _ if call.takes_member_down => ChangeLevel::Service,
            (
                "" | "file" | "host" | "http" | "backup" | "config" | "clients" | "control_plane" | "member" | "leader",
                _,
            )
            | (
                "etcd",
                "restore" | "restore_for" | "send_programs" | "prove" | "alarm_disarm" | "compact" | "defragment",
            ) => ChangeLevel::Nothing,
            _ => ChangeLevel::Service,
        }
    }
}

impl Targets {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn for_call(&self, call: &PlannedCall) -> Option<&Target> {
        self.0.get(call.host.as_ref()?)
    }

    pub fn change_level(&self, call: &PlannedCall) -> ChangeLevel {
        self.for_call(call).map_or(ChangeLevel::Nothing, |target| target.change_level(call))
    }
}
