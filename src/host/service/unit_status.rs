//! The part of a service's state that its service manager reports by itself.

use super::{ActiveState, ServiceState, UnitState};
use crate::cluster::host::ServiceKind;

/// Enough to follow a start or a restart. It cannot show that etcd is stopped, because it says nothing about the data
/// directory, the ports or other processes. That takes a [`ServiceState`].
#[derive(Clone, Debug, PartialEq)]
pub struct UnitStatus {
    pub kind: ServiceKind,
    pub unit: UnitState,
    pub main_pid: Option<u32>,
    pub fenced: bool,
    /// A prepared manifest of a static pod is not in its place yet.
    pub has_pending_manifest: bool,
    /// The state of a static pod in words.
    pub pod_state: Option<String>,
}

impl ServiceState {
    pub fn unit_status(&self) -> UnitStatus {
        UnitStatus {
            kind: self.kind,
            unit: self.unit.clone(),
            main_pid: self.process.main_pid,
            fenced: self.changes.fenced,
            has_pending_manifest: self.config.pending_manifest.as_ref().is_some_and(|manifest| manifest.exists),
            pod_state: self.describe_pod_state(),
        }
    }
}

impl UnitState {
    pub fn is_active(&self) -> bool {
        matches!(self.active, ActiveState::Active | ActiveState::Activating | ActiveState::Reloading)
    }

    /// etcd has exited, and systemd is about to restart it (`Restart=`). The unit still counts as active.
    pub fn is_restarting(&self) -> bool {
        self.active == ActiveState::Activating && self.sub.starts_with("auto-restart")
    }
}

impl UnitStatus {
    /// Whether the unit is active and has a process.
    pub fn is_running(&self) -> bool {
        self.unit.is_active() && self.main_pid.is_some()
    }

    /// The old process is exiting, or the new one is about to start.
    pub fn is_between_processes(&self) -> bool {
        let unit = &self.unit;
        let is_starting = unit.active == ActiveState::Activating && !unit.is_restarting() && self.main_pid.is_none();
        // Between the stop and the start of a restart, the unit is inactive or failed for a moment.
        let is_queued = unit.has_job && !unit.is_active();
        unit.active == ActiveState::Deactivating || is_starting || is_queued
    }

    /// systemd waits for etcd to report that it is ready.
    pub fn awaits_readiness(&self) -> bool {
        let is_unit_of_etcd = matches!(self.kind, ServiceKind::Systemd | ServiceKind::Container);
        is_unit_of_etcd && self.unit.active == ActiveState::Activating && self.unit.sub == "start"
    }
}
