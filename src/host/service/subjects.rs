//! The parts of a `ServiceState`, one for each subject of the inspection.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::requirements::UnmetRequirement;
use super::{ActiveState, Directories, DiskUsage, LeftoversState, PeerLinkState};
use crate::cluster::description::Directory;
use crate::cluster::member::MemberIds;
use crate::cluster::metrics::OpenFiles;
use crate::cluster::version::Version;

/// What the service manager reports about the unit. Containers, pods and plain processes are mapped to the same terms.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct UnitState {
    /// The unit was found, and is not masked.
    pub exists: bool,
    /// The unit's name, if the unit is masked: it cannot be started. The settings are those of the unit file behind
    /// the mask.
    pub masked: Option<String>,
    pub active: ActiveState,
    /// systemd's SubState, such as `running` or `auto-restart`.
    pub sub: String,
    pub enabled: Option<bool>,
    /// How often systemd has restarted etcd since it was last told to start it.
    pub restarts: u32,
    /// systemd has a queued or running job for the unit.
    pub has_job: bool,
    /// An ID that changes with each start: the InvocationID; process kind: pid and start time.
    pub invocation: Option<String>,
    pub file: Option<String>,
    pub drop_ins: Vec<String>,
    pub user: Option<String>,
    pub exec_start: Vec<String>,
    pub dependents: Dependents,
}

/// The other units on the host that depend on etcd's unit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Dependents {
    pub running: Vec<String>,
    /// Those of `running` that systemd stops whenever etcd stops, because of `BindsTo=`.
    pub bound: Vec<String>,
    /// The units that ran when etcdops stopped etcd, and are not active now. The next start of etcd starts them.
    pub waiting: Vec<String>,
}

/// The main process of the unit.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ProcessState {
    pub main_pid: Option<u32>,
    /// Seconds since the epoch of the last start, by the host's clock.
    pub started_at: Option<u64>,
    /// The age of the process in seconds.
    pub age: Option<u64>,
    pub open_files: Option<OpenFiles>,
    /// Why the running process's settings cannot be read. `ServiceState::settings` are then those of the unit,
    /// and may differ from those of the process.
    pub read_error: Option<String>,
    /// The exit status of the last process, if none is running.
    pub exit_status: Option<i32>,
    /// The seconds since a systemd unit has failed, by the host's monotonic clock.
    pub failed_for: Option<u64>,
}

/// The member's data and WAL directories.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StorageState {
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
    pub data_usage: DiskUsage,
    /// The WAL directory, unless it is the default one.
    pub wal_dir: Option<String>,
    pub wal_dir_is_mount: bool,
    /// The file system of a separate WAL directory.
    pub wal_disk: Option<DiskState>,
    pub wal_usage: DiskUsage,
    /// The files of failed defragmentations next to the database, with their sizes in bytes. No process has them open.
    pub defrag_leftovers: BTreeMap<String, u64>,
    /// The same for snapshots from the leader that were received in part, or never applied.
    pub snapshot_leftovers: BTreeMap<String, u64>,
    /// Why the unit prevents etcd's user from creating new data.
    pub create_data_error: Option<String>,
    /// The directories to create before the next start.
    pub directories: Directories,
    /// The processes that have the data or WAL directory open (pid and command).
    pub holders: Vec<String>,
    /// The IDs in the WAL that etcd has open, or else in the one on disk.
    pub ids: Option<MemberIds>,
    /// The index of the last log entry in the newest raft snapshot.
    pub raft_snapshot: Option<u64>,
    /// The newest Raft snapshot or the end of the WAL mentions v2 client data. Only checked for `health` and upgrades.
    pub has_v2_traces: bool,
    /// The mount and the owner of each inspected directory, by its real path.
    pub origins: BTreeMap<String, Directory>,
}

/// The host's side of etcd's connections.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct NetworkState {
    /// The client and peer ports that accept connections on the host itself.
    pub ports_open: Vec<u16>,
    /// New connections from this host to other members. Only `InspectWithLinks` tests them.
    pub peer_links: Vec<PeerLinkState>,
}

/// The binaries that are installed on the host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SoftwareState {
    pub version: Option<Version>,
    /// `etcdutl` and `etcdctl` as found next to etcd's binary, or else on PATH.
    pub tools: BTreeMap<String, Version>,
    /// The paths of the tools that are not taken from PATH.
    pub tool_paths: BTreeMap<String, String>,
    /// The installed binaries of etcd and its tools, with their sizes in bytes.
    pub installed: BTreeMap<String, u64>,
    /// Uploaded binaries cannot run, because the state directory is mounted `noexec` or the platform differs.
    pub cannot_run_uploads: bool,
    /// Which of `curl`, `openssl` and `bash` are on PATH.
    pub utilities: Vec<String>,
    pub unmet_requirements: Vec<UnmetRequirement>,
}

/// The changes of etcdops that are in place on the host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ChangesState {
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
    /// What runs have left on the host, or why that cannot be read. Only `InspectWithLinks` reads it, on request.
    pub leftovers: Option<Result<Arc<LeftoversState>, String>>,
}

/// The log lines that may explain why etcd is not running.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct LogExcerpts {
    /// Recognized messages since the last start, and the tail of the log, newest last. Empty if the unit is running
    /// normally.
    pub last: Vec<String>,
    /// Like `last`, for the previous start. Set if systemd has restarted etcd automatically and the new start has
    /// not finished.
    pub previous: Vec<String>,
}

/// What the Kubernetes components on the host say about etcd.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KubernetesState {
    /// The last error of kubelet about etcd's static pod, if that pod has no process.
    pub kubelet_reason: Option<String>,
    /// kubelet's `podLogsDir`, if etcd is a static pod.
    pub pod_logs_dir: Option<String>,
    /// The `--etcd-servers` of a Kubernetes API server that is a static pod on this host.
    pub api_server_endpoints: Vec<String>,
    /// The path of that pod's manifest.
    pub api_server_manifest: String,
}

/// The space on a file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskState {
    pub free: u64,
    pub total: u64,
    /// The ID of the file system: paths with the same one share its space.
    pub device: Option<String>,
}
