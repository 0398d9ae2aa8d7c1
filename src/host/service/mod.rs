//! The service managers that run etcd: a systemd unit, a container with or without a unit, a static pod, k3s or rke2,
//! or a plain process.
//!
//! Each has a Rust module and a shell script next to it. `manager_for_kind` selects one.

mod active_state;
pub mod boot;
mod clock;
pub mod cold_copy;
mod data_dir;
mod description;
mod detected;
mod directories;
mod facts;
mod files;
pub mod identity;
mod k3s;
pub mod kubelet;
mod leftovers;
pub mod log_level;
mod moved;
mod peer_link;
mod process;
mod repair;
pub mod requirements;
pub mod signs;
mod standalone;
mod state;
pub mod static_pod;
mod subjects;
mod systemd;
mod traces;
mod unit_start;
mod unit_status;
mod volume;

use std::collections::BTreeMap;

use crate::base::frame::Frame;
use crate::base::hint::Hint;
use crate::base::quote::quote;
use crate::cluster::host::{Engine, Host, ServiceKind};
use crate::host::settings::ConfigState;
use crate::host::settings::overriding::OverridePath;

pub use active_state::ActiveState;
pub use clock::{ClockState, HostClock, WrongClock};
pub use directories::{Directories, DirectoryObstacle, NewDirectory};
pub use facts::{RevertTimers, list_titled_records, parse_revert_timers};
pub use files::Files;
pub use leftovers::LeftoversState;
pub use moved::AddressChange;
pub use peer_link::{LinkFault, PeerLinkState, PeerReply};
pub use repair::{OwnCertificate, Repair, RepairAdvice, suggest_deleting_leftovers};
pub use state::{NO_UNIT, ServiceState, find_override_conflict, strip_dir_prefix};
pub use subjects::{
    ChangesState, Dependents, DiskState, KubernetesState, LogExcerpts, NetworkState, ProcessState, SoftwareState,
    StorageState, UnitState,
};
pub use traces::{Absence, Agent, ClientCertificate, Traces};
pub use unit_start::SetupFailure;
pub use unit_status::UnitStatus;
pub use volume::{DiskUsage, Inodes, Volume};

/// A service operation that an operator can perform by hand. The commands depend on the service manager.
#[derive(Clone, Copy, Debug)]
pub enum Intent<'a> {
    Inspect,
    ReadConfig,
    Log { lines: u32 },
    Start { enable: bool, unfence: bool },
    Stop { disable: bool },
    Restart,
    Reload,
    Fence,
    Override { name: &'a str, settings: &'a BTreeMap<String, String> },
    DropOverride { name: &'a str },
}

/// How an operator edits etcd's settings by hand.
pub struct SettingsHint {
    pub location: &'static str,
    pub command_afterwards: Option<&'static str>,
}

/// Controls one kind of etcd service on a host.
///
/// Its script defines the following shell functions. Arguments are global variables, and results are records of `put`.
/// A function or variable that does not apply to a manager is ignored, or fails as `unsupported`.
/// `tests/repo/host_scripts.rs` checks every manager against this table. It also lists the few calls of other
/// functions of a manager, which are guarded or refused by the planner.
///
/// | Function | Contract |
/// |---|---|
/// | `facts` | Reports the state of the service. Sets `$pid`, `$text` to its settings, and `$binary` if etcd is a binary of the host. |
/// | `find_program` | After `facts`, corrects `$binary` if a shell or a script starts etcd. |
/// | `sources` | After `facts`, reports each file with settings through `source_file`. |
/// | `settings_files` | Prints the files that decide how etcd starts, without overrides. |
/// | `override_counts` | Fails if the stored override `$1` is known to have no effect. |
/// | `fenced` | Succeeds if the fence is in place. |
/// | `is_down` | Succeeds if etcd is not running. |
/// | `run_state` | Prints a text that begins with `active` while etcd runs, and with `unknown` if the query fails. |
/// | `last_end` | Reports when etcd last exited, and the log line that says why. |
/// | `op_start` | Starts etcd without waiting for quorum. Honors `$enable` and `$unfence`, and disarms the restart timer. |
/// | `op_stop` | Stops etcd. Honors `$disable`. First arms a timer that starts it after `$again` seconds, unless that is 0. |
/// | `op_restart` | Restarts etcd. A fenced etcd does not start, which systemd does not report as an error. |
/// | `op_reload` | Makes the service manager read its files again. |
/// | `op_fence` | Stops etcd, and keeps etcdops and a reboot from starting it. With `$last`, it lets the other members go first. |
/// | `op_override` | Writes the override `$name`, which applies from the next start on. |
/// | `op_drop_override` | Removes the override `$name`, if it exists. |
/// | `op_arm_lease` | Arms the revert timer `$name`, which runs `$lease_script` after `$after` seconds. |
/// | `op_disarm_lease` | Disarms that timer. |
/// | `again_armed` | Succeeds while the restart timer of `op_stop` is armed. |
/// | `renew_again` | Starts the delay of that timer again. |
/// | `end_patience` | Restores the time limit for a start, if `op_start` has lifted it. |
/// | `op_log` | Passes each log source through `searched`. Honors `$lines`, `$since` and `$contains`. |
/// | `op_leftovers` | Reports the fence, overrides and revert timers. |
pub trait ServiceManager: Sync {
    /// The shell functions that implement this manager on the host.
    fn script(&self) -> &'static str;

    /// Whether the host runs systemd. If so, jobs that must outlive the connection run as systemd units.
    fn has_systemd(&self) -> bool {
        true
    }

    /// Parses the output of `facts` and `sources`. Stores the current state in `service`, and returns the configuration
    /// for the next start.
    fn read_service(&self, host: &Host, records: &Frame, service: &mut ServiceState) -> ConfigState;

    /// The commands that an operator would run on the host for `intent`, if any. `fence` is the path of the file that
    /// prevents etcd from starting.
    fn manual_commands(
        &self,
        host: &Host,
        fence: &str,
        intent: Intent<'_>,
        service: Option<&ServiceState>,
    ) -> Option<Vec<String>>;

    fn settings_hint(&self) -> SettingsHint;

    /// The commands that show why etcd exited and start it again. The default assumes a systemd unit.
    fn start_hint(&self, host: &Host) -> Hint {
        let unit = &host.service.unit;
        Hint::repair(format!("on {}: journalctl -u {unit}, then systemctl start {unit}", host.name))
    }

    /// The command that prints the log between two times, given as `2026-11-20 11:50:00 UTC`. The default assumes a
    /// systemd unit.
    fn log_command(&self, host: &Host, since: &str, until: &str) -> String {
        format!("journalctl -u {} --since '{since}' --until '{until}'", quote(&host.service.unit))
    }

    /// Returns the reason if this manager does not support the action. Plans with such an action are refused.
    fn unsupported_reason(&self, _action: &str, _service: &ServiceState) -> Option<String> {
        None
    }
}

/// The manager of the service on this host.
pub fn manager_for_host(host: &Host) -> &'static dyn ServiceManager {
    match host.service.engine {
        Some(Engine::Docker) => &standalone::Standalone(Some(Engine::Docker)),
        Some(Engine::Podman) => &standalone::Standalone(Some(Engine::Podman)),
        None if host.service.assumed => &detected::Detected,
        None => manager_for_kind(host.service.kind),
    }
}

pub fn manager_for_kind(kind: ServiceKind) -> &'static dyn ServiceManager {
    match kind {
        ServiceKind::Systemd => &systemd::Systemd { in_container: false },
        ServiceKind::Container => &systemd::Systemd { in_container: true },
        ServiceKind::StandaloneContainer => &standalone::Standalone(None),
        ServiceKind::StaticPod => &static_pod::StaticPod,
        ServiceKind::K3s => &k3s::K3s,
        ServiceKind::Process => &process::Process,
    }
}

/// The path of an override on this host.
pub fn override_target<'a>(host: &'a Host, name: &'a str) -> OverridePath<'a> {
    OverridePath {
        unit: host.service.unit.trim_end_matches(".service"),
        name,
        is_plain_process: !manager_for_host(host).has_systemd(),
    }
}
