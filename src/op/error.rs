//! Failed calls.

use serde::Deserialize;

use crate::base::files::is_disk_full;
use crate::cluster::observed::{Cause, CauseKind, Symptom};

/// The kind of failure; it decides the hint, and whether a change may have happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The name does not resolve.
    Name,
    /// Connection refused, no route, reset before anything was sent.
    Connect,
    /// The connection attempt timed out.
    Timeout,
    /// The connection was accepted, but the request timed out. The member is waiting for quorum or hangs.
    Silent,
    /// The connection was lost during the call: a change may have happened.
    Lost,
    /// A TLS check failed; the message says which.
    Tls,
    /// etcd or ssh refuses our credentials.
    Auth,
    /// ssh does not know the host's key, or it has changed.
    HostKey,
    /// sudo refused or wants a password.
    Sudo,
    /// The host has no space left.
    DiskFull,
    /// The program ran and reported an error.
    Refused,
    /// The requested item does not exist there (RPC, path, unit, program).
    Missing,
    /// The unit is masked: it cannot be started, and its content cannot be read.
    Masked,
    /// The response is malformed or uses another protocol.
    Garbage,
    /// Not possible with this transport, service kind or version.
    Unsupported,
}

impl Fault {
    /// The fault for an error of this machine's disk.
    pub fn of_disk(error: &std::io::Error) -> Self {
        if is_disk_full(error) { Self::DiskFull } else { Self::Refused }
    }
}

/// The `target` of an error on the machine that runs etcdops.
pub const THIS_MACHINE: &str = "this machine";

/// The hint for an unreachable target.
pub const FIND_OUT: &str = "test the connections: etcdops config check";

/// The advice if sshd does not forward connections to etcd.
pub const ALLOW_FORWARDING: &str =
    "set `AllowTcpForwarding local` in sshd_config on the etcd hosts, or open etcd's client port and use `api: direct`";

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what} on {place}: {message}")]
pub struct CallError {
    pub fault: Fault,
    pub symptom: Option<Symptom>,
    /// What was tried: `stop unit etcd`.
    pub what: String,
    /// The host or endpoint.
    pub place: String,
    /// The cause of the failure.
    pub message: String,
    /// A change may have been applied even though no valid response arrived.
    pub maybe_done: bool,
}

/// For callers that pass on only the text.
impl From<&CallError> for String {
    fn from(error: &CallError) -> Self {
        error.to_string()
    }
}

impl CallError {
    pub fn new(fault: Fault, what: impl Into<String>, place: impl Into<String>, message: impl Into<String>) -> Self {
        let maybe_done = matches!(fault, Fault::Timeout | Fault::Silent | Fault::Lost | Fault::Garbage);
        let symptom = (fault == Fault::Silent).then_some(Symptom::Silent);
        Self { fault, symptom, what: what.into(), place: place.into(), message: message.into(), maybe_done }
    }

    /// Sets the symptom. `None` keeps the present one.
    #[must_use]
    pub fn with_symptom(self, symptom: impl Into<Option<Symptom>>) -> Self {
        Self { symptom: symptom.into().or(self.symptom), ..self }
    }

    /// Whether the host is up, and the query failed for a reason that the operator can fix. Such a host cannot be
    /// declared dead.
    pub fn is_removable_obstacle(&self) -> bool {
        matches!(self.fault, Fault::Auth | Fault::HostKey | Fault::Sudo | Fault::Missing | Fault::Masked)
            || self.is_ssh_limit()
    }

    /// The host's sshd responded, and its configuration refused the request.
    pub fn is_ssh_limit(&self) -> bool {
        matches!(self.symptom, Some(Symptom::SshRestricted | Symptom::ForwardingDisabled))
    }

    /// Whether the failure is on the machine that runs etcdops, so that another host would not help.
    pub fn is_local(&self) -> bool {
        self.place == THIS_MACHINE
    }

    /// The connection could not be made, or was lost: the same call may succeed later.
    pub fn is_connection_fault(&self) -> bool {
        matches!(self.fault, Fault::Connect | Fault::Timeout | Fault::Lost)
    }

    /// Whether the other side could not be reached at all.
    pub fn is_unreachable(&self) -> bool {
        !self.is_ssh_limit() && (self.is_connection_fault() || matches!(self.fault, Fault::Name | Fault::Silent))
    }

    /// What the operator can do about it.
    pub fn next_step(&self) -> Option<String> {
        if self.is_unreachable() { Some(FIND_OUT.to_owned()) } else { self.remedy() }
    }

    /// The fix, if the fault itself implies one.
    pub fn remedy(&self) -> Option<String> {
        let place = &self.place;
        Some(match self.fault {
            _ if self.symptom == Some(Symptom::ForwardingDisabled) => ALLOW_FORWARDING.to_owned(),
            Fault::Tls => "check --cacert, --cert and --key, or `tls:` in the inventory".to_owned(),
            Fault::Auth if self.symptom != Some(Symptom::SshDenied) => "check --user and --password-file".to_owned(),
            Fault::Sudo => "grant the SSH user sudo, or use -K to enter the password\n\
                if the user does not need sudo, set `ssh: {become: none}` in the inventory"
                .to_owned(),
            Fault::DiskFull => format!("free up disk space on {place}"),
            // `Auth` is from ssh here, whose message already ends with advice.
            Fault::Auth
            | Fault::Name
            | Fault::Connect
            | Fault::Timeout
            | Fault::Silent
            | Fault::Lost
            | Fault::HostKey
            | Fault::Refused
            | Fault::Missing
            | Fault::Masked
            | Fault::Garbage
            | Fault::Unsupported => return None,
        })
    }

    pub fn cause(&self) -> Cause {
        let kind = match self.fault {
            _ if self.is_ssh_limit() => CauseKind::Shell,
            Fault::Name => CauseKind::Dns,
            Fault::Connect | Fault::Lost => CauseKind::Connect,
            Fault::Timeout | Fault::Silent => CauseKind::Timeout,
            Fault::Tls => CauseKind::Tls,
            Fault::Auth => CauseKind::Auth,
            Fault::HostKey | Fault::Sudo => CauseKind::Shell,
            Fault::DiskFull | Fault::Refused | Fault::Missing | Fault::Masked | Fault::Garbage | Fault::Unsupported => {
                CauseKind::Etcd
            }
        };
        Cause { kind, symptom: self.symptom, message: self.message.clone() }
    }
}
