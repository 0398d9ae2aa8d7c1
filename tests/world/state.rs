//! The state of the simulated world.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use etcdops::backup_list::StoredBackup;
use etcdops::backup_list::off_site::OffSiteRecord;
use etcdops::cluster::host::ServiceKind;
use etcdops::cluster::member::Member;
use etcdops::cluster::version::Version;
use etcdops::host::settings::Setting;
use etcdops::op::host::{CertificateState, DetachedState, Marker};

use super::data::{MemberData, Snapshot};
use super::fault::{InjectedFault, When};
use super::fault_schedule::FaultSchedule;
use super::files::Files;
use super::shared::Shared;

/// The Unix time at which every world starts.
pub(super) const START_TIME: i64 = 1_795_176_000;

/// Times are milliseconds since the world started. A host is identified by its index in `hosts`.
#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) now: u64,
    pub(super) cluster: String,
    pub(super) hosts: Vec<SimHost>,
    /// The contents of all data directories. Like inodes, they keep their index when a path is renamed. None is ever
    /// removed.
    pub(super) data_dirs: Vec<MemberData>,
    pub(super) timing: Timing,
    /// Pairs of hosts that cannot reach each other, with the lower index first.
    pub(super) cuts: BTreeSet<(usize, usize)>,
    /// A host that cannot reach any peer, even after `heal_all`.
    pub(super) isolated_host: Option<usize>,
    /// Pairs (source, destination) of hosts between which a firewall drops only new peer connections.
    pub(super) blocked: BTreeSet<(usize, usize)>,
    /// Pairs (source, destination) of hosts between which only etcd's own connections fail. A probe from a shell works.
    pub(super) failing_dials: BTreeSet<(usize, usize)>,
    /// Hosts that are unreachable from the bastion.
    pub(super) bastion_cuts: BTreeSet<usize>,
    pub(super) uplink: super::Uplink,
    pub(super) schedule: Vec<(u64, ScheduledEvent)>,
    /// The time of the last event or change.
    pub(super) last_event_time: u64,
    /// The number of each acknowledged write, with the ID of the cluster that acknowledged it.
    pub(super) acknowledged: Shared<Vec<(u64, u64)>>,
    pub(super) next_write: u64,
    /// The last write that [`super::World::state_summary`] includes.
    pub(super) last_tracked_write: Option<u64>,
    /// A client writes before each change, and whenever time passes.
    pub(super) has_writer: bool,
    /// The target version of a downgrade in progress.
    pub(super) downgrade: Option<Version>,
    pub(super) clients_stopped: bool,
    pub(super) local: super::local::LocalCommands,
    pub(super) violations: Vec<String>,
    /// Hosts that the operator has declared dead. etcdops cannot stop what runs on them.
    pub(super) declared_dead: BTreeSet<usize>,
    /// Declared-dead hosts have formed a majority, and served next to another cluster.
    pub(super) have_dead_hosts_served: bool,
    pub(super) quorum_loss_allowed: bool,
    /// The number of changes that have cost the quorum.
    pub(super) outages: usize,
    /// The data directories whose committed entries a leader has contradicted.
    pub(super) overruled: BTreeSet<usize>,
    pub(super) injected_faults: Vec<(usize, When, InjectedFault)>,
    pub(super) fault_schedule: Option<FaultSchedule>,
    pub(super) change_count: usize,
    /// The numbers of the changes that are not markers or copies of the journal.
    pub(super) step_changes: Vec<usize>,
    /// A voter has died since the last query to etcd.
    pub(super) has_unnoticed_failure: bool,
    pub(super) killed: bool,
    /// Pauses are extended towards the next event.
    pub(super) skips_idle_time: bool,
    /// One line for each call, if tracing is enabled.
    pub(super) trace: Option<Vec<String>>,
    /// The duration of each detached change, in milliseconds.
    pub(super) slow_changes: Option<u64>,
    pub(super) next_pid: u32,
    pub(super) alarms: BTreeSet<(u64, String)>,
    /// The backup store, oldest first.
    pub(super) backups: Shared<Vec<StoredBackup>>,
    pub(super) attached: std::sync::Arc<super::described::Attached>,
    /// In bytes.
    pub(super) backup_store_free_space: u64,
    /// The record of off-site copies.
    pub(super) upload_record: OffSiteRecord,
    /// The revision up to which every store and every backup is compacted.
    pub(super) compacted: u64,
    /// Bytes of old revisions in every store.
    pub(super) history_bytes: u64,
    /// Bytes of free pages in the database of each data directory.
    pub(super) free_pages: BTreeMap<usize, u64>,
    /// Every data directory holds keys of the v2 API.
    pub(super) v2_data: bool,
    pub(super) v2: super::v2::V2State,
    /// Every database holds keys under `/registry/`.
    pub(super) kubernetes: bool,
    /// The leased keys in every database.
    pub(super) leased: etcdops::etcd_files::leased::Leased,
    /// The content of each snapshot file, by its digest.
    pub(super) snapshots: Shared<BTreeMap<String, Snapshot>>,
    /// The content of each archive of a data directory in the backup store, by its digest.
    pub(super) archives: Shared<BTreeMap<String, usize>>,
    /// Data directories that were unpacked from such an archive. Forcing a new cluster from one abandons all later
    /// writes.
    pub(super) unpacked: BTreeSet<usize>,
    /// Data directories with a damaged WAL, from which etcd cannot start.
    pub(super) damaged: BTreeSet<usize>,
    /// Data directories from which a file was deleted.
    pub(super) deleted: BTreeMap<usize, super::next_start::DataFile>,
    pub(super) latent: super::latent::Latent,
    /// The content of each archive that a host has made for another one, by its digest.
    pub(super) packed: Shared<BTreeMap<String, MemberData>>,
}

/// Durations, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    /// From the start of a process to its first contact with its peers.
    pub(super) contact: u64,
    /// For a new member to receive the whole database.
    pub(super) catch_up: u64,
    /// For a returning member to receive the entries that it missed.
    pub(super) resync: u64,
    /// From the loss of a leader to the next election.
    pub(super) election: u64,
}

/// A scheduled event. The `usize` is the index of its host.
#[derive(Clone, Debug)]
pub(super) enum ScheduledEvent {
    HostReturns(usize),
    Heal(usize),
    /// The detached change with this key finishes.
    JobEnds(usize, String),
    RevertTimer(usize, String),
    AgentRun(usize),
    SpaceReturns(usize),
    SudoReturns(usize),
    /// The timer that restarts etcd after a temporary stop.
    RestartTimer(usize),
    OtherOperatorLeaves(usize),
    /// Kubelet restarts an etcd that has exited.
    KubeletRestart(usize),
    /// The watchdog of a stopped control plane checks the run.
    ControlPlaneWatch(usize),
}

#[derive(Clone, Debug)]
pub(super) struct SimHost {
    pub(super) name: String,
    pub(super) up: bool,
    /// How often it has booted.
    pub(super) boots: u32,
    /// The host never boots again.
    pub(super) is_destroyed: bool,
    pub(super) ssh: bool,
    pub(super) sudo: bool,
    pub(super) version: Version,
    /// etcd's tools are not installed.
    pub(super) tools_removed: bool,
    /// The host's clock minus the true time, in milliseconds.
    pub(super) skew: i64,
    /// The certificates that etcd is configured to use. Empty without TLS.
    pub(super) certificates: Vec<CertificateState>,
    /// The CAs that etcd loaded when it started. `None` without TLS.
    pub(super) trusted: Option<Vec<String>>,
    pub(super) files: Files,
    pub(super) mounts: BTreeSet<String>,
    pub(super) disk_total: u64,
    pub(super) disk_free: u64,
    /// The free bytes of each directory that has its own disk.
    pub(super) disks: BTreeMap<String, u64>,
    /// The sizes of the temporary files that failed defragmentations have left, by path.
    pub(super) defrag_leftovers: BTreeMap<String, u64>,
    pub(super) unit: Unit,
    pub(super) process: Option<Process>,
    pub(super) control_plane: Option<super::control_plane::ControlPlane>,
    /// The host has a configuration management agent, and the inventory says how to freeze it.
    pub(super) agent: bool,
    pub(super) frozen: bool,
    /// The marker of the run that has locked this etcd, under any cluster name.
    pub(super) marker: Option<Marker>,
    /// The lines of each run's journal, by run ID.
    pub(super) journals: BTreeMap<String, Shared<Vec<Arc<str>>>>,
    pub(super) summaries: BTreeMap<etcdops::base::id::RunId, Arc<etcdops::cluster::runs::summary::RunSummary>>,
    pub(super) jobs: Shared<BTreeMap<String, Job>>,
    /// The time at which each timer fires, by name.
    pub(super) revert_timers: BTreeMap<String, u64>,
    pub(super) overrides: BTreeMap<String, BTreeMap<String, String>>,
    pub(super) log: Shared<Vec<(u64, String)>>,
    /// Messages that etcd logs several times a second.
    pub(super) repeated_log_lines: Vec<String>,
    /// The time at which the host automatically starts etcd again.
    pub(super) start_again: Option<u64>,
    /// A member list that the member keeps reporting until this time, regardless of later changes.
    pub(super) stale_member_list: Option<(u64, Vec<Member>)>,
}

#[derive(Clone, Debug)]
pub(super) struct Unit {
    pub(super) kind: ServiceKind,
    pub(super) name: String,
    pub(super) exists: bool,
    pub(super) masked: bool,
    pub(super) file: String,
    pub(super) enabled: bool,
    pub(super) fenced: bool,
    /// The unit files have changed since systemd loaded them.
    pub(super) stale: bool,
    pub(super) failed: bool,
    /// The time of the last exit.
    pub(super) exited: u64,
    pub(super) exit_status: Option<i32>,
    pub(super) invocation: Option<String>,
    pub(super) started: Option<u64>,
    pub(super) starts: u32,
    /// The running units that require this one.
    pub(super) dependents: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) started: u64,
    pub(super) version: Version,
    /// The settings at the start of the process.
    pub(super) settings: Shared<BTreeMap<String, Setting>>,
    /// Its listen addresses, from its settings.
    pub(super) peer_urls: Vec<String>,
    pub(super) client_urls: Vec<String>,
    pub(super) data: usize,
    pub(super) member: u64,
    pub(super) cluster: u64,
    /// It has had a leader since it started, so its client port responds.
    pub(super) joined: bool,
    pub(super) leader: Option<u64>,
    pub(super) leads: bool,
    pub(super) leaderless_since: u64,
    /// The time at which each peer connected, by host.
    pub(super) links: BTreeMap<usize, u64>,
    /// While it catches up: the first missing log index, the start time and the end time.
    pub(super) sync: Option<(usize, u64, u64)>,
    pub(super) in_sync: bool,
    pub(super) debug: bool,
    /// It runs but never serves, for example because another process has locked its data directory.
    pub(super) stuck: bool,
}

#[derive(Clone, Debug)]
pub(super) struct FileEntry {
    pub(super) dir: bool,
    pub(super) content: String,
    pub(super) mode: String,
    pub(super) owner: String,
    /// For a data directory, its index in [`State::data_dirs`].
    pub(super) data: Option<usize>,
    /// For an offline copy, its creation time.
    pub(super) modified: Option<i64>,
}

/// A change that runs detached.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) state: DetachedState,
    pub(super) began: u64,
    pub(super) op: Option<Box<etcdops::op::host::HostOp>>,
}

impl FileEntry {
    pub(super) fn dir(owner: &str) -> Self {
        Self {
            dir: true,
            content: String::new(),
            mode: "700".to_owned(),
            owner: owner.to_owned(),
            data: None,
            modified: None,
        }
    }

    pub(super) fn file(content: &str, owner: &str) -> Self {
        Self {
            dir: false,
            content: content.to_owned(),
            mode: "644".to_owned(),
            owner: owner.to_owned(),
            data: None,
            modified: None,
        }
    }
}

impl Process {
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        self.settings.get(name).map(|setting| setting.value.as_str())
    }

    pub(super) fn serves_peers(&self, url: &str) -> bool {
        self.peer_urls.iter().any(|own| own == url)
    }

    pub(super) fn serves_clients(&self, url: &str) -> bool {
        self.client_urls.iter().any(|own| own == url)
    }
}

impl State {
    pub(super) fn find(&self, name: &str) -> Option<usize> {
        self.hosts.iter().position(|host| host.name == name)
    }

    pub(super) fn bastion_time(&self) -> jiff::Timestamp {
        time_at(self.now, 0)
    }

    pub(super) fn host_time(&self, host: usize) -> jiff::Timestamp {
        time_at(self.now, self.hosts[host].skew)
    }

    pub(super) fn log_line(&mut self, host: usize, line: impl Into<String>) {
        let now = self.now;
        self.hosts[host].log.push((now, line.into()));
    }
}

pub(super) fn time_at(now: u64, skew: i64) -> jiff::Timestamp {
    let milliseconds = START_TIME * 1000 + i64::try_from(now).unwrap_or(0) + skew;
    jiff::Timestamp::from_millisecond(milliseconds).unwrap_or_default()
}
