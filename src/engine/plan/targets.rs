//! Identifies the etcd that a plan targets on each host.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::types::PlannedCall;
use crate::cluster::member::MemberIds;
use crate::host::service::ServiceState;
use crate::step::effects::ChangeLevel;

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

impl Target {
    pub(super) fn from_service(service: &ServiceState) -> Self {
        Self {
            ids: service.storage.ids,
            directories: service.storage.data_dir.iter().chain(&service.storage.wal_dir).cloned().collect(),
        }
    }

    pub fn change_level(&self, call: &PlannedCall) -> ChangeLevel {
        call.effects().change_level(&self.directories)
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
