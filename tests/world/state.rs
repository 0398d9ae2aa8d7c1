//! The parts of the world.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use etcdops::cluster::host::ServiceKind;
use etcdops::cluster::member::Member;
use etcdops::cluster::version::Version;
use etcdops::etcd_files::StoredBackup;
use etcdops::etcd_files::off_site::Sent;
use etcdops::host::settings::Setting;
use etcdops::op::host::{CertificateState, DetachedState, Marker};

use super::data::{MemberData, Snapshot};
use super::fault::{Mishap, When};
use super::fault_schedule::News;
use super::files::Files;
use super::shared::Shared;

/// Seconds since the epoch at which every world begins.
pub(super) const BEGIN: i64 = 1_795_176_000;

/// Everything. Times are milliseconds since the world began; hosts are named by their place in `hosts`.
#[derive(Clone, Debug)]
pub(super) struct State {
    pub(super) now: u64,
    pub(super) cluster: String,
    pub(super) hosts: Vec<SimHost>,
    /// Contents of data directories, like inodes: never removed, wherever a path moves.
    pub(super) data_dirs: Vec<MemberData>,
    pub(super) pace: Pace,
    /// Pairs (lower, higher) of hosts that do not reach each other.
    pub(super) cuts: BTreeSet<(usize, usize)>,
    /// A host that reaches no peer, whatever is healed.
    pub(super) walled: Option<usize>,
    /// Pairs (source, destination) of hosts between which a firewall drops only new peer connections.
    pub(super) blocked: BTreeSet<(usize, usize)>,
    /// Pairs (source, destination) of hosts between which only etcd's own connections fail. A probe from a shell works.
    pub(super) failing_dials: BTreeSet<(usize, usize)>,
    /// Hosts that the bastion does not reach.
    pub(super) bastion_cuts: BTreeSet<usize>,
    pub(super) schedule: Vec<(u64, Later)>,
    /// When something has happened or was changed last.
    pub(super) stirred: u64,
    /// Each write with the cluster that acknowledged it.
    pub(super) acknowledged: Shared<Vec<(u64, u64)>>,
    pub(super) next_write: u64,
    /// Writes up to this one distinguish the content of two worlds.
    pub(super) told_until: Option<u64>,
    /// A client writes at each call and each passing of time.
    pub(super) writer: bool,
    /// The version to which the members are being brought back.
    pub(super) downgrade: Option<Version>,
    pub(super) clients_stopped: bool,
    pub(super) violations: Vec<String>,
    /// Hosts that the operator took for dead. Nothing can stop what runs on them but themselves.
    pub(super) declared_dead: BTreeSet<usize>,
    /// A majority of those that were declared dead has served in parallel to another one.
    pub(super) dead_served: bool,
    pub(super) quorum_loss_allowed: bool,
    pub(super) mishaps: Vec<(usize, When, Mishap)>,
    pub(super) news: Option<News>,
    pub(super) changes: usize,
    /// The numbers of the changes that are not markers or copies of the journal.
    pub(super) changes_of_steps: Vec<usize>,
    /// A voter has died since the members were asked last.
    pub(super) unnoticed: bool,
    pub(super) killed: bool,
    /// Waits continue until the next event.
    pub(super) leaps: bool,
    /// Calls carried out, one line each; only when asked for.
    pub(super) trace: Option<Vec<String>>,
    /// The duration of each detached change, in milliseconds.
    pub(super) slow_changes: Option<u64>,
    pub(super) next_pid: u32,
    pub(super) alarms: BTreeSet<(u64, String)>,
    /// The backup store, the oldest first.
    pub(super) backups: Shared<Vec<StoredBackup>>,
    /// Bytes that are free for them.
    pub(super) backup_store_free_space: u64,
    /// What is known of their copies elsewhere.
    pub(super) sent: Sent,
    /// The revision up to which every store and every backup is compacted.
    pub(super) compacted: u64,
    /// Bytes of old revisions in every store.
    pub(super) history: u64,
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
    /// Data directories out of such an archive: who starts one as a cluster of its own gives up what was written after it.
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
pub(super) struct Pace {
    /// From start of a process to its first contact with its peers.
    pub(super) contact: u64,
    /// A new member takes the whole database.
    pub(super) catch_up: u64,
    /// A member that was away takes the rest.
    pub(super) resync: u64,
    /// From loss of a leader to the next election.
    pub(super) election: u64,
}

#[derive(Clone, Debug)]
pub(super) enum Later {
    HostReturns(usize),
    Heal(usize),
    /// A detached change ends; host and key.
    JobEnds(usize, String),
    RevertTimer(usize, String),
    Agent(usize),
    SpaceReturns(usize),
    SudoReturns(usize),
    /// The timer that was armed before a stop.
    StartAgain(usize),
    /// The other operator ends.
    OtherLeaves(usize),
    /// Kubelet starts what has ended.
    Kubelet(usize),
    /// The watchdog of a stopped control plane checks the run.
    ControlPlaneWatch(usize),
}

#[derive(Clone, Debug)]
pub(super) struct SimHost {
    pub(super) name: String,
    pub(super) up: bool,
    /// How often it has booted.
    pub(super) boots: u32,
    /// Never comes back.
    pub(super) scrapped: bool,
    pub(super) ssh: bool,
    pub(super) sudo: bool,
    pub(super) version: Version,
    /// etcd's tools are not installed.
    pub(super) bare: bool,
    /// The host's clock minus the true time, in milliseconds.
    pub(super) skew: i64,
    /// Those that its etcd is set to use; none: it speaks no TLS.
    pub(super) certificates: Vec<CertificateState>,
    /// The CAs that its etcd has trusted since its start; `None`: it speaks no TLS.
    pub(super) trusted: Option<Vec<String>>,
    pub(super) files: Files,
    pub(super) mounts: BTreeSet<String>,
    pub(super) disk_total: u64,
    pub(super) disk_free: u64,
    /// Directories with disks of their own, and the bytes that are free there.
    pub(super) disks: BTreeMap<String, u64>,
    /// What failed defragmentations have left, with its size.
    pub(super) defrag_left: BTreeMap<String, u64>,
    pub(super) unit: Unit,
    pub(super) process: Option<Process>,
    pub(super) control_plane: Option<super::control_plane::ControlPlane>,
    /// There is a configuration management agent, and how to freeze it is configured.
    pub(super) agent: bool,
    pub(super) frozen: bool,
    /// Of the run that has the host's etcd, whatever it calls the cluster.
    pub(super) marker: Option<Marker>,
    /// Run → the records of its journal, one line each.
    pub(super) journals: BTreeMap<String, Shared<Vec<Arc<str>>>>,
    pub(super) summaries: BTreeMap<etcdops::base::id::RunId, Arc<etcdops::cluster::runs::summary::RunSummary>>,
    pub(super) jobs: Shared<BTreeMap<String, Job>>,
    /// Name → the time at which it ends.
    pub(super) revert_timers: BTreeMap<String, u64>,
    pub(super) overrides: BTreeMap<String, BTreeMap<String, String>>,
    pub(super) log: Shared<Vec<(u64, String)>>,
    /// Messages that etcd logs several times a second.
    pub(super) repeats: Vec<String>,
    /// The time at which the host automatically starts etcd again.
    pub(super) start_again: Option<u64>,
    /// The time until which its member reports this list, regardless of later changes.
    pub(super) old_list: Option<(u64, Vec<Member>)>,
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
    /// Its files changed since systemd read them.
    pub(super) stale: bool,
    pub(super) failed: bool,
    pub(super) exit_status: Option<i32>,
    pub(super) invocation: Option<String>,
    pub(super) started: Option<u64>,
    pub(super) starts: u32,
}

#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) pid: u32,
    pub(super) started: u64,
    pub(super) version: Version,
    /// As they were when it started.
    pub(super) settings: Shared<BTreeMap<String, Setting>>,
    /// Its listen addresses, from its settings.
    pub(super) peer_urls: Vec<String>,
    pub(super) client_urls: Vec<String>,
    pub(super) data: usize,
    pub(super) member: u64,
    pub(super) cluster: u64,
    /// It has had a leader since its start: its client port responds.
    pub(super) joined: bool,
    pub(super) leader: Option<u64>,
    pub(super) leads: bool,
    pub(super) leaderless_since: u64,
    /// Host → since when its process is connected.
    pub(super) links: BTreeMap<usize, u64>,
    /// Receives what it lacks: from index, since, until.
    pub(super) sync: Option<(usize, u64, u64)>,
    pub(super) in_sync: bool,
    pub(super) debug: bool,
    /// It cannot get its data directory's lock, or belongs to another cluster than its peers.
    pub(super) stuck: bool,
}

#[derive(Clone, Debug)]
pub(super) struct FileEntry {
    pub(super) dir: bool,
    pub(super) content: String,
    pub(super) mode: String,
    pub(super) owner: String,
    /// Of a data directory: its content.
    pub(super) data: Option<usize>,
    /// Of a cold copy: when it was made.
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

    pub(super) fn say(&mut self, host: usize, line: impl Into<String>) {
        let now = self.now;
        self.hosts[host].log.push((now, line.into()));
    }
}

pub(super) fn time_at(now: u64, skew: i64) -> jiff::Timestamp {
    let milliseconds = BEGIN * 1000 + i64::try_from(now).unwrap_or(0) + skew;
    jiff::Timestamp::from_millisecond(milliseconds).unwrap_or_default()
}
