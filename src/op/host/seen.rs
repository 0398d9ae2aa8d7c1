//! The answers of looks at a host.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{Marker, RunOutput};
use crate::cluster::host::ServiceKind;
use crate::cluster::version::Version;
use crate::config::next_start::{self, Around, Ground, NextStart};
use crate::config::{ConfigSeen, Setting};
use crate::op::Fault;
use crate::op::copy::CopySeen;

/// The space on a file system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskSeen {
    pub free: u64,
    pub total: u64,
    /// The ID of the file system: paths with the same one share its space.
    pub device: Option<String>,
}

/// A host's clock.
#[derive(Clone, Debug, PartialEq)]
pub struct ClockSeen {
    pub round_trip_ms: f64,
    /// How far it is ahead of the bastion's clock, corrected by half the round trip.
    pub offset_ms: f64,
}

/// The logs of a host: the journal, and the files of the unit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogSeen {
    /// Each with its time in RFC 3339 if it has one, the newest last.
    pub lines: Vec<String>,
    /// The time of the earliest searched line; `None`: the log is empty.
    pub from: Option<jiff::Timestamp>,
    /// Earlier lines were left out.
    pub cut: bool,
    /// The service kind on the host, if the inventory does not name it.
    pub found: Option<ServiceKind>,
}

/// The state of the unit and its process.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ServiceSeen {
    /// The service kind.
    pub kind: ServiceKind,
    /// The unit was found, and is not masked.
    pub exists: bool,
    /// The unit's name, if the unit is masked: it can neither be started nor read.
    pub masked: Option<String>,
    /// systemd's ActiveState; process kind: `active` or `inactive`.
    pub active: String,
    pub sub: String,
    pub enabled: Option<bool>,
    /// An ID that changes with each start: the InvocationID; process kind: pid and start time.
    pub invocation: Option<String>,
    pub main_pid: Option<u32>,
    /// Seconds since the epoch of the last start, by the host's clock.
    pub started_at: Option<u64>,
    /// The age of the process in seconds.
    pub age: Option<u64>,
    pub unit_file: Option<String>,
    pub drop_ins: Vec<String>,
    pub user: Option<String>,
    pub exec_start: Vec<String>,
    /// The settings in force for etcd by their flags' names (`data-dir`), with systemd's quoting and precedence applied. They are those of the
    /// running process, or of the unit if there is none.
    pub settings: BTreeMap<String, Setting>,
    /// The configuration for the next start.
    pub config: Arc<ConfigSeen>,
    /// The other conditions on the host for the next start.
    pub ground: Ground,
    /// Settings whose configuration has changed since the start, with their new value; `None`: no longer set.
    pub at_next_start: BTreeMap<String, Option<String>>,
    /// Why the running process's settings cannot be read. `settings` are then those of the unit, and may differ from those of the process.
    pub process_unread: Option<String>,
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
    /// The size of the member's files in bytes, including its log.
    pub data_size: Option<u64>,
    /// The file system of the data directory.
    pub data_disk: Option<DiskSeen>,
    /// The files of failed defragmentations next to the database, with their sizes in bytes. No process has them open.
    pub defrag_left: BTreeMap<String, u64>,
    /// The log's directory, if it is not the default one in the data directory.
    pub wal_dir: Option<String>,
    pub wal_dir_is_mount: bool,
    /// Why etcd's user cannot create new data there, as far as the unit decides this.
    pub cannot_begin: Option<String>,
    /// The index of the last log entry in the newest raft snapshot.
    pub raft_snapshot: Option<u64>,
    /// The processes that have the data or WAL directory open (pid and command).
    pub holders: Vec<String>,
    /// The client and peer ports that accept connections on the host itself.
    pub ports_open: Vec<u16>,
    pub version: Option<Version>,
    /// `etcdutl` and `etcdctl` as found on PATH.
    pub tools: BTreeMap<String, Version>,
    /// The files of etcd and its tools there, with their sizes in bytes.
    pub installed: BTreeMap<String, u64>,
    /// Those of `curl`, `openssl` and `bash` that are on PATH.
    pub programs: Vec<String>,
    /// The fence is in place and prevents a start.
    pub fenced: bool,
    /// Active overrides of etcdops: name → settings.
    pub overrides: BTreeMap<String, BTreeMap<String, String>>,
    /// Leases of etcdops: name → expiry, RFC 3339.
    pub leases: BTreeMap<String, String>,
    /// Leases that the host gave up after trying to end them for a long time: name → time, RFC 3339.
    pub leases_given_up: BTreeMap<String, String>,
    /// The timer of a temporary stop will start etcd again.
    pub starts_again: bool,
    /// The last lines of the log, newest last, unless the unit is running normally.
    pub last_log: Vec<String>,
    /// The exit status of the last process, if none is running.
    pub exit_status: Option<i32>,
}

/// The reason why a new override would have no effect: a later override already in place takes precedence. They apply in the order of
/// their files' names.
pub fn override_conflict(in_place: &BTreeMap<String, BTreeMap<String, String>>, name: &str) -> Option<String> {
    let file = |name: &str| format!("{name}.conf");
    let later = in_place.keys().find(|other| file(other) > file(name))?;
    Some(format!("the override `{later}` is in place and is read after `{name}`; take it away first"))
}

/// The host does not have the unit that the inventory names.
pub const NO_UNIT: &str =
    "the host has no such unit: install etcd there, or name the unit that it has in the inventory (service: {unit: …})";

impl ServiceSeen {
    /// The value of a setting in force.
    pub fn setting(&self, key: &str) -> Option<&str> {
        Some(self.settings.get(key)?.value.as_str())
    }

    pub fn is_active(&self) -> bool {
        matches!(self.active.as_str(), "active" | "activating" | "reloading")
    }

    /// etcd has exited, and systemd is about to restart it (`Restart=`). The unit still counts as active.
    pub fn is_restarting(&self) -> bool {
        self.active == "activating" && self.sub.starts_with("auto-restart")
    }

    /// systemd has ended etcd's last start because it took too long, and tries again. Without a quorum no start ever ends.
    pub fn start_timed_out(&self) -> bool {
        let tries = matches!(self.active.as_str(), "activating" | "deactivating");
        tries && self.last_log.iter().any(|line| line.contains("start operation timed out"))
    }

    /// The expected result of etcd's next start on this host.
    pub fn next_start(&self, around: &Around) -> NextStart {
        next_start::judge(&self.config, &self.ground, around)
    }

    /// Whether the running process may have another value of this setting than a new one would get. Another config file can change any
    /// setting. `None`: the process cannot be read.
    pub fn outdated(&self, setting: &str) -> Option<bool> {
        let changes = |key: &str| self.at_next_start.contains_key(key);
        let known = self.main_pid.is_none() || self.process_unread.is_none();
        known.then(|| changes(setting) || changes("config-file"))
    }

    /// The lease exists, and the host has not given it up.
    pub fn lease_is_armed(&self, name: &str) -> bool {
        self.leases.contains_key(name) && !self.leases_given_up.contains_key(name)
    }

    /// The log's path relative to the data directory, if it is inside but not in the default place.
    pub fn log_inside(&self) -> Option<&str> {
        inside(self.wal_dir.as_deref()?, self.data_dir.as_deref()?)
    }

    /// The program that the unit starts instead of etcd: for example a script that starts etcd itself.
    pub fn wrapper(&self) -> Option<&str> {
        let program = self.exec_start.first()?.as_str();
        (program.rsplit('/').next() != Some("etcd")).then_some(program)
    }

    /// If the unit is masked: a message with the remedy.
    pub fn why_masked(&self) -> Option<String> {
        let unit = self.masked.as_ref()?;
        Some(format!("its unit is masked, so that nothing can start it: systemctl unmask {unit}"))
    }

    /// The reason why there is no unit to start or stop.
    pub fn lacks_unit(&self) -> Option<String> {
        let missing = || (!self.exists).then(|| NO_UNIT.to_owned());
        self.why_masked().or_else(missing)
    }

    /// The reason why it is unknown whether the host has data.
    pub fn why_data_unknown(&self) -> Option<(Fault, String)> {
        let known = self.data_dir.as_deref().is_some_and(|path| path.starts_with('/'));
        if known && (self.data_dir_empty || !self.data_dir_exists) {
            return None;
        }
        let why = "etcd's data directory is unknown: name it with `data_dir:` in the inventory";
        let unknown = || (self.exists && !known).then(|| (Fault::Missing, why.to_owned()));
        self.why_masked().map(|why| (Fault::Masked, why)).or_else(unknown)
    }

    /// Inactive, no process uses the directories, both ports closed.
    pub fn proved_stopped(&self) -> bool {
        !self.is_active() && self.main_pid.is_none() && self.holders.is_empty() && self.ports_open.is_empty()
    }
}

/// The path relative to a folder that contains it.
pub fn inside<'a>(path: &'a str, folder: &str) -> Option<&'a str> {
    path.strip_prefix(folder)?.strip_prefix('/')
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatSeen {
    /// `file`, `dir`, `link`, `other`; `None`: not there.
    pub kind: Option<String>,
    /// Bytes; of a directory: the sum of its files.
    pub size: u64,
    pub mode: String,
    pub owner: String,
    pub is_mount: bool,
    pub empty: bool,
    /// The last change of a file, in seconds since the epoch by the host's clock.
    pub modified: Option<i64>,
    pub sha256: Option<String>,
    /// Small regular files only (at most 64 KiB).
    pub content: Option<String>,
}

/// The state of a detached change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DetachedState {
    /// Never started here.
    Absent,
    Running {
        seconds: u64,
    },
    Ended(RunOutput),
    /// Started, no longer running, and without an exit status: the host was rebooted meanwhile.
    Vanished,
}

/// How far a connection between two peers was proved.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerProof {
    /// The host has no tool that can prove more than a refusal.
    #[default]
    None,
    Tcp,
    /// With the certificates, authorities and names that etcd uses.
    Tls,
    /// Something listens on the port already.
    There,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerSeen {
    pub proof: PeerProof,
    /// The connection was refused: packets arrive, but nothing listens.
    pub refused: bool,
    /// Why the connection does not work.
    pub trouble: Option<String>,
}

/// Files of etcdops on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftoversSeen {
    pub fenced: bool,
    /// It is fenced and disabled, like a host that was removed from the cluster: nothing is left to do.
    pub departed: bool,
    pub frozen: Option<bool>,
    /// Lease name → expiry, RFC 3339.
    pub leases: BTreeMap<String, String>,
    /// Leases that the host gave up: name → time, RFC 3339.
    pub leases_given_up: BTreeMap<String, String>,
    pub overrides: Vec<String>,
    /// The drop-in is in place that lets systemd wait for etcd's start without limit.
    pub no_start_limit: bool,
    pub marker: Option<Marker>,
}

/// The data, including its log, that is to leave the host. Files of etcdops stay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OldDataSeen {
    /// There is any data.
    pub holds: bool,
    /// The size of its archive in bytes.
    pub packed: u64,
    /// Bytes that become free on the file systems of the data, and of a separate log.
    pub data_used: u64,
    pub log_used: u64,
    /// Why it must stay.
    pub refused: Option<String>,
}

/// Copies of etcd's data, and programs, that runs left on a host.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OldCopiesSeen {
    pub copies: Vec<OldCopy>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct OldCopy {
    /// A data directory, a log directory or a file.
    pub path: String,
    /// The run that left it.
    pub run: Option<String>,
    /// That run has not ended.
    pub in_use: bool,
    /// Bytes on the disk.
    pub size: u64,
    /// The last change of its data: seconds since the epoch, by the host's clock.
    pub changed: i64,
    /// SHA-256 of the backup that it is or was restored from.
    pub backup: Option<String>,
    /// It has programs instead of data: sent ones, or a folder of those that an upgrade replaced.
    pub program: bool,
    /// Its run has put older data back in its place: no member continued from this one.
    pub dead_end: bool,
    /// Its content, if requested and if it has a database.
    pub holds: Option<CopySeen>,
}

impl OldCopy {
    /// An archive with the data of another host, as opposed to one in a run's own folder.
    pub fn is_archive(&self) -> bool {
        let is_tar = std::path::Path::new(&self.path).extension() == Some("tar".as_ref());
        is_tar && !self.path.contains("/files/")
    }
}
