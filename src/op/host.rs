//! Looks and changes on a host. `transport/host/op` turns each into shell text, both for ssh and for `--manual`.

mod answer;
mod certificates;
mod command;
mod marker;
mod restore;
mod seen;
mod what;

use std::collections::BTreeMap;

use crate::base::duration::Span;
use crate::base::files::safe_name;
use crate::base::hash::sha256_hex;
use crate::base::id::RunId;
use crate::cluster::host::Install;

pub use crate::config::{Setting, SettingFrom};
pub use answer::HostAnswer;
pub use certificates::{
    AuthorityKey, AuthoritySeen, CertificateSeen, CertificatesSeen, Issue, Issuer, Making, Renewal, Renewed, ShownSeen,
    certificate_mismatch,
};
pub use command::{Command, RunOutput};
pub use marker::{Life, Marker};
pub use restore::Restore;
pub use seen::{
    ClockSeen, DetachedState, DiskSeen, LeftoversSeen, LogSeen, NO_UNIT, OldCopiesSeen, OldCopy, OldDataSeen,
    PeerProof, PeerSeen, ServiceSeen, StatSeen, inside, override_conflict,
};

/// Names a change so that it can be found again after a crash: `/var/lib/etcdops/<run>/<key>/`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Tag {
    pub run: RunId,
    /// Step path and attempt, made safe for a file name.
    pub key: String,
}

impl Tag {
    /// The tag of a step's call. Every process of a run gets the same tag for the same attempt.
    pub fn of(run: &RunId, step: &str, host: Option<&str>, attempt: u32) -> Self {
        let path = host.map_or_else(|| step.to_owned(), |host| format!("{step}@{host}"));
        Self { run: run.clone(), key: format!("{}.{attempt}", safe_name(&path)) }
    }
}

/// The kernel's file with the ID of the present boot.
pub const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

#[derive(Clone, Debug, PartialEq)]
pub enum HostOp {
    // ---- looks ----
    /// The unit, its settings, process and data directory, the proof that it is stopped, fence and overrides.
    InspectService,
    /// The settings for etcd's next start, and their files.
    ReadConfig,
    /// A path: kind, size, mode, owner; the content of a small file.
    Stat {
        path: String,
    },
    /// Free and total bytes of the file system that holds `path` (or its nearest existing parent).
    Disk {
        path: String,
    },
    /// The host's clock.
    Clock,
    /// The certificates that etcd will use from its next start on, and the host's time, which decides whether they are valid.
    Certificates,
    /// The certificates that etcd's ports present to new connections.
    ShownCertificates,
    /// The certificate authority to which a key belongs.
    FindAuthority(AuthorityKey),
    /// A renewed certificate, signed with the key of an authority. Nothing changes on the host.
    IssueCertificate(Box<Issue>),
    /// `host:port` of each SRV record of a name, from the host's own resolver.
    ServiceRecords {
        name: String,
    },
    /// The run marker of the cluster on this host.
    ReadMarker,
    /// Lines of the unit's log, in order, each with its time in RFC 3339 if it has one.
    Log {
        since: Option<Span>,
        lines: u32,
        contains: Option<String>,
    },
    /// Whether a detached change is still running, or how it ended.
    Detached {
        tag: Tag,
    },
    /// A temporary listener on the peer port, with the host's own peer certificate if peers use TLS. It ends automatically: after this many
    /// connections, after some seconds, or with our connection.
    PeerListen {
        /// The host in the peer URL.
        address: String,
        port: u16,
        connections: Option<u32>,
        tls: bool,
    },
    /// Connects to another host's peer port in the same way as this host's etcd.
    PeerReach {
        address: String,
        port: u16,
        tls: bool,
        /// The other host may not listen yet: retry for a while after a refusal.
        patient: bool,
    },
    /// Runs the inventory's freeze check.
    FreezeCheck,
    /// Leftovers of etcdops on the host: leases, fences, freezes.
    Leftovers,
    /// The size of the data that is to leave the host, or the reason why it must stay.
    OldData {
        data_dir: String,
        /// The log directory, if separate.
        wal_dir: Option<String>,
    },

    /// Copies of data that runs left on the host. `whole`: with the content of each.
    OldCopies {
        whole: bool,
    },

    // ---- changes ----
    /// `start` with `--no-block` and a /run drop-in that removes the start limit, after lifting our fence if requested. Returns once the job
    /// is queued.
    Start {
        enable: bool,
        unfence: bool,
    },
    Stop {
        disable: bool,
        /// A timer on the host starts etcd again after this time, even if the bastion is lost. The next start disarms it.
        start_again: Option<Span>,
    },
    /// Copies the data directory of a stopped member, with its log, into an archive on the host.
    ColdCopy {
        data_dir: String,
        /// The log directory, if separate.
        wal_dir: Option<String>,
        to: String,
        /// Include the output of `etcdctl backup`, for v2 data.
        v2: bool,
    },
    /// `restart --no-block`, with the same drop-in.
    Restart,
    /// The same, after taking away the override of this name, if there is one.
    RestartWithout {
        name: String,
    },
    /// Reboots the host, unless it has rebooted since the look.
    Reboot {
        /// The content of [`BOOT_ID`].
        boot: String,
    },
    /// Installs other programs of etcd and restarts it. If etcd does not start, the host reinstalls and starts the old ones.
    Upgrade {
        /// `3.6.16`, or `3.6` for any of these.
        version: String,
        /// `Install::Binaries` names the folder on the host that contains `etcd-3.6.16` and the other programs.
        from: Install,
    },
    /// Makes systemd read its files again.
    Reload,
    /// Fences etcd with a drop-in and a marker file. A failing start proves the fence.
    Fence {
        /// Stop etcd only when no other member is connected to its peer port, or after 3 s.
        last: bool,
    },
    /// Settings for etcd, in force until `DropOverride`. They are written under /run, in the form in which the host sets them.
    Override {
        name: String,
        settings: BTreeMap<String, String>,
    },
    DropOverride {
        name: String,
    },
    /// A timer on the host that drops the override, and restarts etcd if that is safe, in case the bastion does not.
    ArmLease {
        name: String,
        after: Span,
        /// The start of this host's turn within each round. Hosts take turns by the clock, so that they never restart etcd together.
        turn: Span,
        round: Span,
    },
    DisarmLease {
        name: String,
    },
    /// Freezes configuration management. After `at_most`, a timer on the host reports the freeze, but never ends it: a fenced etcd could start.
    Freeze {
        at_most: Option<Span>,
    },
    Thaw,
    /// Replaces a whole file atomically. The old one is kept under the run's folder on the host.
    WriteFile {
        path: String,
        content: String,
        mode: Option<String>,
        owner: Option<String>,
        /// The expected present file: the write is refused if another one is there by now.
        was: Option<FileState>,
    },
    /// Streams a file of the bastion to the host, which checks the digest before the file gets its name.
    PutFile {
        local: String,
        path: String,
        sha256: String,
        mode: Option<String>,
        owner: Option<String>,
        /// A file of the host with similar content: only the differences are sent.
        like: Option<String>,
    },
    /// Copies a file of another host through the bastion, which keeps nothing of it. The digest is checked before the file gets its name.
    Carry {
        from: String,
        /// Its path there.
        file: String,
        path: String,
        sha256: String,
    },
    /// Sends the data directory of a stopped and fenced member to another host as one archive, through the bastion, which keeps nothing of it.
    /// The archive gets its name when its digest equals that of the sent data.
    SendData {
        data_dir: String,
        wal_dir: Option<String>,
        /// The other host.
        to: String,
        /// The archive there.
        path: String,
    },
    /// Deletes the content of a stopped and fenced member's data directory, but only if the archive on another host is complete, and equal
    /// byte for byte to a new one.
    DeleteData {
        data_dir: String,
        wal_dir: Option<String>,
        /// The other host.
        kept_on: String,
        /// The archive there, its SHA-256 (64 hex digits) and its size in bytes.
        kept: String,
        sha256: String,
        size: u64,
    },
    /// Deletes copies that `OldCopies` reported, and nothing else.
    RemoveCopies {
        paths: Vec<String>,
    },
    /// Renews certificates. If new connections do not prove them, the old ones are restored.
    RenewCertificates(Box<Renewal>),
    /// Creates a private key and a certificate for an etcd that has none.
    MakeCertificates(Box<Making>),
    /// Copies files that a command is about to replace.
    KeepFiles {
        paths: Vec<String>,
    },
    /// Restores files that this run has replaced.
    PutBack {
        paths: Vec<String>,
    },
    /// Removes a file from this run's own folder on the host, and nothing else.
    Discard {
        path: String,
    },
    /// rename(2) only.
    Rename {
        from: String,
        to: String,
    },
    /// Renames a path. The contents of a mount point are moved to a folder inside it instead.
    MoveAside {
        path: String,
        to: String,
    },
    Own {
        path: String,
        owner: String,
        mode: Option<String>,
    },
    /// Restores a data directory from a snapshot with etcd's own tool. It gets its name only when it is complete.
    Restore(Box<Restore>),
    /// Renames `path` to `old` and `new` to `path`. For a mount point, the contents are moved instead.
    Swap {
        path: String,
        new: String,
        old: String,
    },
    /// Runs the runbook author's own command.
    Run {
        command: Command,
        become_root: bool,
        look: bool,
    },
    /// `adopt`: may replace the marker of another process of the same run.
    WriteMarker {
        marker: Marker,
        adopt: bool,
    },
    /// If `life` names a process, only its marker is removed: another process may have resumed the run.
    ClearMarker {
        run: RunId,
        life: Option<Life>,
    },
    /// A copy of the journal, without secrets, for `resume --from`. Refused if the marker is not this process's.
    AppendJournal {
        run: RunId,
        life: Option<Life>,
        /// A change follows, so that the marker must still exist. The marker of another process always causes a refusal.
        held: bool,
        from_seq: u64,
        text: String,
    },
    ReadJournal {
        run: RunId,
    },
    /// Reads the log, the raft snapshots and some pages of the database, even while etcd is running.
    ReadCopy,
    /// A part of a file, which may be shorter than `length` at the end of the file.
    ReadPart {
        path: String,
        offset: u64,
        /// Bytes, at most 32 MiB.
        length: u64,
    },
}

impl HostOp {
    /// Changes run detached and are recorded in the journal. Markers and copies of the journal are written directly.
    pub fn is_change(&self) -> bool {
        !matches!(
            self,
            Self::InspectService
                | Self::ReadConfig
                | Self::PeerListen { .. }
                | Self::PeerReach { .. }
                | Self::Stat { .. }
                | Self::Disk { .. }
                | Self::Clock
                | Self::Certificates
                | Self::ShownCertificates
                | Self::FindAuthority(_)
                | Self::IssueCertificate(_)
                | Self::ServiceRecords { .. }
                | Self::ReadMarker
                | Self::Log { .. }
                | Self::Detached { .. }
                | Self::FreezeCheck
                | Self::Leftovers
                | Self::OldData { .. }
                | Self::OldCopies { .. }
                | Self::ReadJournal { .. }
                | Self::ReadCopy
                | Self::ReadPart { .. }
                | Self::Run { look: true, .. }
        )
    }
}

/// The state of a path at the time of a look.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileState {
    Nothing,
    /// A file with this SHA-256, 64 hex digits.
    File(String),
}

impl FileState {
    /// The state for a file with this text; `None`: there was no file.
    pub fn of(text: Option<&str>) -> Self {
        text.map_or(Self::Nothing, |text| Self::File(sha256_hex(text.as_bytes())))
    }
}
