//! The inspected state of the etcd service on a host.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::signs::START_TIMED_OUT;
use crate::cluster::host::ServiceKind;
use crate::cluster::member::MemberIds;
use crate::cluster::metrics::OpenFiles;
use crate::cluster::version::Version;
use crate::findings::Check;
use crate::findings::problem::Code;
use crate::host::settings::next_start::{self, Ground, KnownCluster, NextStart, Start, StartFault, StartOutcome};
use crate::host::settings::understood::Known;
use crate::host::settings::{ConfigState, Setting};

/// The state of the unit and its process.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceState {
    pub kind: ServiceKind,
    /// The unit was found, and is not masked.
    pub exists: bool,
    /// The unit's name, if the unit is masked: it cannot be started. The settings are those of the unit file behind the mask.
    pub masked: Option<String>,
    /// systemd's ActiveState; process kind: `active` or `inactive`.
    pub active: String,
    pub sub: String,
    pub enabled: Option<bool>,
    /// How often systemd has restarted etcd since it was last told to start it.
    pub restarts: u32,
    /// systemd has a queued or running job for the unit.
    pub has_job: bool,
    /// An ID that changes with each start: the InvocationID; process kind: pid and start time.
    pub invocation: Option<String>,
    pub main_pid: Option<u32>,
    /// Seconds since the epoch of the last start, by the host's clock.
    pub started_at: Option<u64>,
    /// The age of the process in seconds.
    pub age: Option<u64>,
    pub open_files: Option<OpenFiles>,
    pub unit_file: Option<String>,
    pub drop_ins: Vec<String>,
    pub user: Option<String>,
    pub exec_start: Vec<String>,
    /// The effective settings by flag name (`data-dir`), with systemd's quoting and precedence applied. They come from
    /// the running process, or from the unit if etcd is not running.
    pub settings: BTreeMap<String, Setting>,
    /// The configuration for the next start.
    pub config: Arc<ConfigState>,
    /// The host state, apart from the configuration, that the next start depends on.
    pub start_environment: Ground,
    /// Problems that would appear after a reboot.
    pub boot_faults: Vec<super::boot::BootFault>,
    /// Settings whose configuration has changed since the start, with their new value; `None`: no longer set.
    pub at_next_start: BTreeMap<String, Option<String>>,
    /// Why the running process's settings cannot be read. `settings` are then those of the unit, and may differ from those of the process.
    pub process_read_error: Option<String>,
    /// The parts that could not be read reliably. Changes that need them are refused with this text.
    pub unreadable: Option<String>,
    /// The data directory's real path.
    pub data_dir: Option<String>,
    /// The path that etcd is given, if it is a link.
    pub data_dir_link: Option<String>,
    pub data_dir_exists: bool,
    /// The directory exists and is empty.
    pub data_dir_empty: bool,
    pub data_dir_is_mount: bool,
    /// The size of the member's files in bytes, including the WAL.
    pub data_size: Option<u64>,
    /// The file system of the data directory.
    pub data_disk: Option<DiskState>,
    /// The file system of a separate WAL directory.
    pub wal_disk: Option<DiskState>,
    /// The files of failed defragmentations next to the database, with their sizes in bytes. No process has them open.
    pub defrag_leftovers: BTreeMap<String, u64>,
    /// The WAL directory, unless it is the default one.
    pub wal_dir: Option<String>,
    pub wal_dir_is_mount: bool,
    /// Why the unit prevents etcd's user from creating new data.
    pub create_data_error: Option<String>,
    /// The directories to create before the next start.
    pub directories: super::Directories,
    /// The index of the last log entry in the newest raft snapshot.
    pub raft_snapshot: Option<u64>,
    /// The newest Raft snapshot or the end of the WAL mentions v2 client data. Only checked for `health` and upgrades.
    pub has_v2_traces: bool,
    /// The processes that have the data or WAL directory open (pid and command).
    pub holders: Vec<String>,
    /// The client and peer ports that accept connections on the host itself.
    pub ports_open: Vec<u16>,
    pub version: Option<Version>,
    /// `etcdutl` and `etcdctl` as found next to etcd's binary, or else on PATH.
    pub tools: BTreeMap<String, Version>,
    /// The paths of the tools that are not taken from PATH.
    pub tool_paths: BTreeMap<String, String>,
    /// Uploaded binaries cannot run, because the state directory is mounted `noexec` or the platform differs.
    pub cannot_run_uploads: bool,
    /// The installed binaries of etcd and its tools, with their sizes in bytes.
    pub installed: BTreeMap<String, u64>,
    /// Which of `curl`, `openssl` and `bash` are on PATH.
    pub utilities: Vec<String>,
    pub unmet_requirements: Vec<super::requirements::UnmetRequirement>,
    /// The fence is in place and prevents a start.
    pub fenced: bool,
    /// Active overrides of etcdops: name → settings.
    pub overrides: BTreeMap<String, BTreeMap<String, String>>,
    /// The expiry time (RFC 3339) of each revert timer, by name.
    pub revert_timers: BTreeMap<String, String>,
    /// Timers whose revert kept failing, by name, with the time (RFC 3339) at which the host stopped retrying.
    pub abandoned_revert_timers: BTreeMap<String, String>,
    /// The timer of a temporary stop will start etcd again.
    pub restart_timer_armed: bool,
    /// Recognized messages since the last start, and the tail of the log, newest last. Empty if the unit is running
    /// normally.
    pub last_log: Vec<String>,
    /// Like `last_log`, for the previous start. Set if systemd has restarted etcd automatically and the new start has
    /// not finished.
    pub previous_log: Vec<String>,
    /// The exit status of the last process, if none is running.
    pub exit_status: Option<i32>,
    /// The etcd servers on the host, and the services that run them.
    pub identity: super::identity::Identity,
    /// The IDs in the WAL that etcd has open, or else in the one on disk.
    pub ids: Option<MemberIds>,
    /// What installers have left on the host.
    pub traces: super::Traces,
    /// The last error of kubelet about etcd's static pod, if that pod has no process.
    pub kubelet_reason: Option<String>,
    /// kubelet's `podLogsDir`, if etcd is a static pod.
    pub pod_logs_dir: Option<String>,
    /// The `--etcd-servers` of a Kubernetes API server that is a static pod on this host.
    pub api_server_endpoints: Vec<String>,
    /// New connections from this host to other members. Only `InspectWithLinks` tests them.
    pub peer_links: Vec<super::PeerLinkState>,
    /// What runs have left on the host, or why that cannot be read. Only `InspectWithLinks` reads it, on request.
    pub leftovers: Option<Result<Arc<super::LeftoversState>, String>>,
}

/// The space on a file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskState {
    pub free: u64,
    pub total: u64,
    /// The ID of the file system: paths with the same one share its space.
    pub device: Option<String>,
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
        self.tool_paths.get(tool).map_or(tool, String::as_str)
    }

    /// Like `setting`, but distinguishes an unset value from one that could not be determined.
    pub fn known_setting(&self, key: &str) -> Known<'_> {
        // Without a container, the main process may be the script and not etcd.
        let is_of_etcd =
            self.main_pid.is_some() && self.process_read_error.is_none() && self.config.container.is_some();
        match self.config.known(key) {
            doubt @ Known::NotUnderstood(_) if !is_of_etcd => doubt,
            _ => Known::of(self.setting(key)),
        }
    }

    pub fn is_active(&self) -> bool {
        matches!(self.active.as_str(), "active" | "activating" | "reloading")
    }

    /// etcd has exited, and systemd is about to restart it (`Restart=`). The unit still counts as active.
    pub fn is_restarting(&self) -> bool {
        self.active == "activating" && self.sub.starts_with("auto-restart")
    }

    /// Whether etcd's last start timed out and systemd is retrying. A start never completes without a quorum.
    pub fn start_timed_out(&self) -> bool {
        let is_retrying = matches!(self.active.as_str(), "activating" | "deactivating");
        is_retrying && self.last_log.iter().chain(&self.previous_log).any(|line| line.contains(START_TIMED_OUT))
    }

    /// systemd has restarted etcd seconds ago, so the new start may fail like the one before.
    pub fn has_just_crashed(&self) -> bool {
        !self.previous_log.is_empty() && self.age.is_none_or(|age| age < 10)
    }

    /// The expected result of etcd's next start on this host.
    pub fn next_start(&self, cluster: &KnownCluster) -> NextStart {
        let running = (self.main_pid.is_some() && self.process_read_error.is_none()).then_some(&self.settings);
        let overridden = !self.overrides.is_empty();
        next_start::judge_start(&Start {
            config: &self.config,
            ground: &self.start_environment,
            around: cluster,
            running,
            overridden,
        })
    }

    /// Why etcd would fail to start on this host, whatever the rest of the cluster does.
    pub fn start_error(&self) -> Option<String> {
        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        let fatal = faults.find(|fault| fault.outcome == StartOutcome::Fails && self.config.blocked.is_none());
        self.masked.as_ref().map(|unit| format!("the unit {unit} is masked")).or(fatal.map(|fault| fault.message))
    }

    /// Returns a message if the running etcd could not restart with its data from the files on disk.
    pub fn lost_files(&self) -> Option<String> {
        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        faults.find(|fault| fault.code == Code::DataFilesLost).map(|fault| fault.message)
    }

    /// The fault that `check` reports for a file that etcd cannot open or use, if it can be fixed on the host.
    pub fn unusable_file(&self, check: Check) -> Option<StartFault> {
        let mut faults = self.next_start(&KnownCluster::default()).faults.into_iter();
        faults.find(|fault| fault.check == check && fault.code == Code::NextStartUnsafe)
    }

    /// Describes what the data directory lacks, such as `no data`. Returns `None` if it has a database and a WAL.
    pub fn missing_data(&self) -> Option<&'static str> {
        if self.data_dir_empty || !self.data_dir_exists {
            return Some("no data");
        }
        let files = self.start_environment.needs.stored.as_ref()?;
        // A starting etcd may not have created them yet.
        files.missing().filter(|_| self.main_pid.is_none() || files.open.is_some())
    }

    /// Whether a restart may change this setting. A different config file can change any setting. Returns `None` if the
    /// process cannot be read.
    pub fn is_outdated(&self, setting: &str) -> Option<bool> {
        let changes = |key: &str| self.at_next_start.contains_key(key);
        let known = self.main_pid.is_none() || self.process_read_error.is_none();
        known.then(|| changes(setting) || changes("config-file"))
    }

    /// Whether the timer exists and the host has not abandoned it.
    pub fn is_revert_timer_armed(&self, name: &str) -> bool {
        self.revert_timers.contains_key(name) && !self.abandoned_revert_timers.contains_key(name)
    }

    /// The WAL directory relative to the data directory, if it is a non-default subdirectory.
    pub fn nested_wal_dir(&self) -> Option<&str> {
        strip_dir_prefix(self.wal_dir.as_deref()?, self.data_dir.as_deref()?)
    }

    /// The program that the unit starts instead of etcd: for example a script that starts etcd itself.
    pub fn wrapper(&self) -> Option<&str> {
        let program = self.exec_start.first()?.as_str();
        (program.rsplit('/').next() != Some("etcd")).then_some(program)
    }

    /// Returns a message with the remedy if the unit is masked.
    pub fn masked_unit_error(&self) -> Option<String> {
        let unit = self.masked.as_ref()?;
        Some(format!("its unit is masked, so that nothing can start it: systemctl unmask {unit}"))
    }

    /// The reason why there is no unit to start or stop.
    pub fn missing_unit_error(&self) -> Option<String> {
        let missing = || {
            let no_container =
                self.config.missing_container_error().filter(|_| self.kind == ServiceKind::StandaloneContainer);
            (!self.exists).then(|| {
                no_container
                    .map_or_else(|| NO_UNIT.to_owned(), |reason| format!("{}: {}", reason.message, reason.remedy))
            })
        };
        self.masked_unit_error().or_else(missing)
    }

    /// One of etcd's ports is open, although a search of all processes has found no etcd server.
    pub fn has_foreign_listener(&self) -> bool {
        let has_no_server =
            self.identity.units.is_some() && self.identity.servers.is_empty() && self.holders.is_empty();
        let is_down = self.main_pid.is_none() && (!self.is_active() || self.is_restarting());
        self.kind == ServiceKind::Systemd && is_down && has_no_server && !self.ports_open.is_empty()
    }

    /// Whether the unit is inactive, no process has the directories open, and no etcd listens on the ports.
    pub fn is_verified_stopped(&self) -> bool {
        let has_no_etcd_listener = self.ports_open.is_empty() || self.has_foreign_listener();
        !self.is_active() && self.main_pid.is_none() && self.holders.is_empty() && has_no_etcd_listener
    }

    /// Describes the evidence that etcd may still be running. Returns `None` if it is verified to be stopped.
    pub fn not_stopped_reason(&self) -> Option<String> {
        if self.is_active() {
            return Some(format!("unit is {} ({})", self.active, self.sub));
        }
        let mut found = Vec::new();
        if let Some(pid) = self.main_pid {
            found.push(format!("process {pid} still runs"));
        }
        if !self.holders.is_empty() {
            found.push(format!("data directory held by {}", self.holders.join(", ")));
        }
        if !self.ports_open.is_empty() {
            let ports: Vec<String> = self.ports_open.iter().map(u16::to_string).collect();
            found.push(format!("port {} is still open", ports.join(", ")));
        }
        (!self.is_verified_stopped()).then(|| format!("unit is {}, but {}", self.active, found.join("; ")))
    }
}

/// Returns a message if an active override would take precedence over the new override `name`. Overrides apply in file
/// name order.
pub fn override_conflict(active: &BTreeMap<String, BTreeMap<String, String>>, name: &str) -> Option<String> {
    let file = |name: &str| format!("{name}.conf");
    let later = active.keys().find(|other| file(other) > file(name))?;
    Some(format!("the override `{later}` is in place and is read after `{name}`; take it away first"))
}

/// Returns `path` relative to `dir`, if it is inside `dir`.
pub fn strip_dir_prefix<'a>(path: &'a str, dir: &str) -> Option<&'a str> {
    path.strip_prefix(dir)?.strip_prefix('/')
}
