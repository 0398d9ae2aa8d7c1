//! The inspected state of the etcd service on a host.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::signs::START_TIMED_OUT;
use super::{
    ActiveState, ChangesState, HostClock, KubernetesState, LogExcerpts, NetworkState, OwnCertificate, ProcessState,
    Repair, SoftwareState, StorageState, UnitState,
};
use crate::cluster::host::ServiceKind;
use crate::findings::Check;
use crate::findings::problem::Code;
use crate::host::settings::next_start::{
    self, KnownCluster, NextStart, Start, StartEnvironment, StartFault, StartOutcome,
};
use crate::host::settings::understood::Known;
use crate::host::settings::{ConfigState, Setting};

/// The result of inspecting a host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceState {
    pub kind: ServiceKind,
    pub unit: UnitState,
    pub process: ProcessState,
    pub storage: StorageState,
    pub network: NetworkState,
    pub software: SoftwareState,
    pub changes: ChangesState,
    pub logs: LogExcerpts,
    pub kubernetes: KubernetesState,

    /// The effective settings by flag name (`data-dir`), with systemd's quoting and precedence applied. They come from
    /// the running process, or from the unit if etcd is not running.
    pub settings: BTreeMap<String, Setting>,
    /// The configuration for the next start.
    pub config: Arc<ConfigState>,
    /// The host state, apart from the configuration, that the next start depends on.
    pub start_environment: StartEnvironment,
    /// Problems that would appear after a reboot.
    pub boot_faults: Vec<super::boot::BootFault>,
    /// Settings whose configuration has changed since the start, with their new value; `None`: no longer set.
    pub at_next_start: BTreeMap<String, Option<String>>,
    /// The parts that could not be read reliably. Changes that need them are refused with this text.
    pub unreadable: Option<String>,
    /// The etcd servers on the host, and the services that run them.
    pub identity: super::identity::Identity,
    /// What installers have left on the host.
    pub traces: super::Traces,
    /// `None`: the host's `date` showed no time.
    pub clock: Option<HostClock>,
    pub own_certificates: Vec<OwnCertificate>,
}

/// The host does not have the unit that the inventory names.
pub const NO_UNIT: &str =
    "the host has no such unit: install etcd there, or name the unit that it has in the inventory (service: {unit: …})";

impl ServiceState {
    /// The effective value of a setting.
    pub fn setting(&self, key: &str) -> Option<&str> {
        Some(self.settings.get(key)?.value.as_str())
    }

    /// The command that runs one of etcd's tools.
    pub fn tool_command<'a>(&'a self, tool: &'a str) -> &'a str {
        self.software.tool_paths.get(tool).map_or(tool, String::as_str)
    }

    /// Like `setting`, but distinguishes an unset value from one that could not be determined.
    pub fn known_setting(&self, key: &str) -> Known<'_> {
        // Without a container, the main process may be the script and not etcd.
        let is_of_etcd =
            self.process.main_pid.is_some() && self.process.read_error.is_none() && self.config.container.is_some();
        match self.config.known(key) {
            doubt @ Known::NotUnderstood(_) if !is_of_etcd => doubt,
            _ => Known::of(self.setting(key)),
        }
    }

    pub fn is_active(&self) -> bool {
        self.unit.is_active()
    }

    pub fn is_restarting(&self) -> bool {
        self.unit.is_restarting()
    }

    /// Whether etcd's last start timed out and systemd is retrying. A start never completes without a quorum.
    pub fn start_timed_out(&self) -> bool {
        let is_retrying = matches!(self.unit.active, ActiveState::Activating | ActiveState::Deactivating);
        is_retrying && self.logs.last.iter().chain(&self.logs.previous).any(|line| line.contains(START_TIMED_OUT))
    }

    /// systemd has restarted etcd seconds ago, so the new start may fail like the one before.
    pub fn has_just_crashed(&self) -> bool {
        !self.logs.previous.is_empty() && self.process.age.is_none_or(|age| age < 10)
    }

    /// The expected result of etcd's next start on this host.
    pub fn next_start(&self, cluster: &KnownCluster) -> NextStart {
        let running = (self.process.main_pid.is_some() && self.process.read_error.is_none()).then_some(&self.settings);
        let overridden = !self.changes.overrides.is_empty();
        let mut next = next_start::predict_next_start(&Start {
            config: &self.config,
            environment: &self.start_environment,
            cluster,
            running,
            overridden,
        });

        if let Some(volume) = self.find_full_volume() {
            let remedy = format!("free disk space (the disk has {})", volume.describe());
            next.outcome = StartOutcome::Fails;
            next.faults
                .push(StartFault::fatal(None, Repair::Disk(volume).cause(), remedy).with_check(Check::DiskSpace));
        }
        next
    }

    /// Why etcd would fail to start on this host, whatever the rest of the cluster does.
    pub fn start_error(&self) -> Option<String> {
        if let Some(unit) = &self.unit.masked {
            return Some(format!("the unit {unit} is masked"));
        }
        if self.config.blocked.is_some() {
            return None;
        }

        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        faults.find(|fault| fault.outcome == StartOutcome::Fails).map(|fault| fault.message)
    }

    /// Returns a message if the running etcd could not restart with its data from the files on disk.
    pub fn describe_lost_files(&self) -> Option<String> {
        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        faults.find(|fault| fault.code == Code::DataFilesLost).map(|fault| fault.message)
    }

    /// The fault that `check` reports for a file that etcd cannot open or use, if it can be fixed on the host.
    pub fn find_unusable_file(&self, check: Check) -> Option<StartFault> {
        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        faults.find(|fault| fault.check == check && fault.code == Code::NextStartUnsafe)
    }

    /// Describes what the data directory lacks, such as `no data`. Returns `None` if it has a database and a WAL.
    pub fn describe_missing_data(&self) -> Option<&'static str> {
        if self.storage.data_dir_empty || !self.storage.data_dir_exists {
            return Some("no data");
        }
        let files = self.start_environment.needs.stored.as_ref()?;
        // A starting etcd may not have created them yet.
        files.describe_missing().filter(|_| self.process.main_pid.is_none() || files.open.is_some())
    }

    /// Whether a restart may change this setting. A different config file can change any setting. Returns `None` if the
    /// process cannot be read.
    pub fn is_outdated(&self, setting: &str) -> Option<bool> {
        let changes = |key: &str| self.at_next_start.contains_key(key);
        let known = self.process.main_pid.is_none() || self.process.read_error.is_none();
        known.then(|| changes(setting) || changes("config-file"))
    }

    /// Whether the timer exists and the host has not abandoned it.
    pub fn is_revert_timer_armed(&self, name: &str) -> bool {
        self.changes.revert_timers.contains_key(name) && !self.changes.abandoned_revert_timers.contains_key(name)
    }

    /// The WAL directory relative to the data directory, if it is a non-default subdirectory.
    pub fn nested_wal_dir(&self) -> Option<&str> {
        strip_dir_prefix(self.storage.wal_dir.as_deref()?, self.storage.data_dir.as_deref()?)
    }

    /// The program that the unit starts instead of etcd: for example a script that starts etcd itself.
    pub fn wrapper(&self) -> Option<&str> {
        let program = self.unit.exec_start.first()?.as_str();
        (program.rsplit('/').next() != Some("etcd")).then_some(program)
    }

    /// Returns a message with the remedy if the unit is masked.
    pub fn masked_unit_error(&self) -> Option<String> {
        let unit = self.unit.masked.as_ref()?;
        Some(format!("its unit is masked, so that nothing can start it: systemctl unmask {unit}"))
    }

    /// The reason why there is no unit to start or stop.
    pub fn missing_unit_error(&self) -> Option<String> {
        if let Some(masked) = self.masked_unit_error() {
            return Some(masked);
        }
        if self.unit.exists {
            return None;
        }

        if self.kind == ServiceKind::StandaloneContainer
            && let Some(reason) = self.config.missing_container_error()
        {
            return Some(format!("{}: {}", reason.message, reason.remedy));
        }
        Some(NO_UNIT.to_owned())
    }

    /// One of etcd's ports is open, although a search of all processes has found no etcd server.
    pub fn has_foreign_listener(&self) -> bool {
        let has_no_server =
            self.identity.units.is_some() && self.identity.servers.is_empty() && self.storage.holders.is_empty();
        let is_down = self.process.main_pid.is_none() && (!self.is_active() || self.is_restarting());
        self.kind == ServiceKind::Systemd && is_down && has_no_server && !self.network.ports_open.is_empty()
    }

    /// Whether the unit is inactive, no process has the directories open, and no etcd listens on the ports.
    pub fn is_verified_stopped(&self) -> bool {
        let has_no_etcd_listener = self.network.ports_open.is_empty() || self.has_foreign_listener();
        !self.is_active() && self.process.main_pid.is_none() && self.storage.holders.is_empty() && has_no_etcd_listener
    }

    /// Describes the evidence that etcd may still be running. Returns `None` if it is verified to be stopped.
    pub fn not_stopped_reason(&self) -> Option<String> {
        if self.is_active() {
            return Some(format!("unit is {} ({})", self.unit.active, self.unit.sub));
        }
        if self.is_verified_stopped() {
            return None;
        }

        let mut found = Vec::new();
        if let Some(pid) = self.process.main_pid {
            found.push(format!("process {pid} still runs"));
        }
        if !self.storage.holders.is_empty() {
            found.push(format!("data directory held by {}", self.storage.holders.join(", ")));
        }
        if !self.network.ports_open.is_empty() {
            let ports: Vec<String> = self.network.ports_open.iter().map(u16::to_string).collect();
            found.push(format!("port {} is still open", ports.join(", ")));
        }
        Some(format!("unit is {}, but {}", self.unit.active, found.join("; ")))
    }
}

/// Returns a message if an active override would take precedence over the new override `name`. Overrides apply in file
/// name order.
pub fn find_override_conflict(active: &BTreeMap<String, BTreeMap<String, String>>, name: &str) -> Option<String> {
    let file = |name: &str| format!("{name}.conf");
    let later = active.keys().find(|other| file(other) > file(name))?;
    Some(format!("the override `{later}` is in place and is read after `{name}`; take it away first"))
}

/// Returns `path` relative to `dir`, if it is inside `dir`.
pub fn strip_dir_prefix<'a>(path: &'a str, dir: &str) -> Option<&'a str> {
    path.strip_prefix(dir)?.strip_prefix('/')
}
