//! Failed calls.

use serde::Deserialize;

use crate::base::files::is_disk_full;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::observed::{Cause, CauseKind, FailedQuery, Symptom};
use crate::cluster::statefulset::MANUAL;
use crate::findings::login::MissingGrant;

/// The kind of failure; it decides the hint, and whether a change may have happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// The name does not resolve.
    #[serde(rename = "name")]
    Dns,
    /// Connection refused, no route, reset before anything was sent.
    Connect,
    /// The connection attempt timed out.
    Timeout,
    /// The connection was accepted, but the request timed out. The member is waiting for quorum or hangs.
    #[serde(rename = "silent")]
    NoResponse,
    /// The connection was lost during the call: a change may have happened.
    #[serde(rename = "lost")]
    ConnectionLost,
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
    #[serde(rename = "garbage")]
    InvalidResponse,
    /// Not possible with this transport, service kind or version.
    Unsupported,
}

impl Fault {
    /// The fault for an error of this machine's disk.
    pub fn from_disk_error(error: &std::io::Error) -> Self {
        if is_disk_full(error) { Self::DiskFull } else { Self::Refused }
    }
}

/// Why etcd or systemd rejected a request, as `transport::rejection` reads it from the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rejection {
    /// A learner serves only a few kinds of requests.
    UnsupportedForLearner,
    /// The requested revision has been compacted. Before 3.4.27 and 3.5.10, etcd also says so about the hash of exactly
    /// the revision up to which it has compacted. That hash can then only be queried as the latest one (revision 0).
    Compacted,
    /// The common name of the client certificate is no etcd user.
    UnknownUser,
    /// The etcd user lacks a permission or the root role.
    PermissionDenied,
    /// A member has not been connected to enough voters for 5 s.
    UnhealthyCluster,
    /// There is no leader, or it has changed.
    Election,
    Overloaded,
    RequestTooLarge,
    NoSpace,
    LeaseNotFound,
    MemberNotFound,
    /// The ID or the peer URL belongs to a member.
    MemberExists,
    LearnerNotReady,
    NotLearner,
    DowngradeInProgress,
    /// The host is already shutting down.
    ShutdownInProgress,
}

/// The `target` of an error on the machine that runs etcdops.
pub const THIS_MACHINE: &str = "this machine";

/// The hint for an unreachable target.
pub fn check_connections_hint() -> Hint {
    Hint::when("test the connections", etcdops("config check"))
}

/// The advice if sshd does not forward connections to etcd.
pub const ALLOW_FORWARDING_HINT: &str =
    "set `AllowTcpForwarding local` in sshd_config on the etcd hosts, or open etcd's client port and use `api: direct`";

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{operation} on {target}: {message}")]
pub struct CallError {
    pub fault: Fault,
    pub symptom: Option<Symptom>,
    pub rejection: Option<Rejection>,
    /// What was tried: `stop unit etcd`.
    pub operation: String,
    /// The host or endpoint.
    pub target: String,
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

impl From<&CallError> for FailedQuery {
    fn from(error: &CallError) -> Self {
        Self { operation: error.operation.clone(), target: error.target.clone(), message: error.message.clone() }
    }
}

impl CallError {
    pub fn new(
        fault: Fault,
        operation: impl Into<String>,
        target: impl Into<String>,
        message: impl Into<String>,
    ) -> Self {
        let maybe_done =
            matches!(fault, Fault::Timeout | Fault::NoResponse | Fault::ConnectionLost | Fault::InvalidResponse);
        let symptom = (fault == Fault::NoResponse).then_some(Symptom::Silent);
        Self {
            fault,
            symptom,
            rejection: None,
            operation: operation.into(),
            target: target.into(),
            message: message.into(),
            maybe_done,
        }
    }

    /// The error of a change that was not sent. It can be repeated after its guards.
    pub fn checks_outdated(operation: &str, target: &str) -> Self {
        let message = "a login has delayed the change, so its checks are outdated";
        Self::new(Fault::Refused, operation, target, message).with_symptom(Symptom::ChecksOutdated)
    }

    /// Sets the symptom. `None` keeps the present one.
    #[must_use]
    pub fn with_symptom(self, symptom: impl Into<Option<Symptom>>) -> Self {
        Self { symptom: symptom.into().or(self.symptom), ..self }
    }

    pub fn is(&self, rejection: Rejection) -> bool {
        self.rejection == Some(rejection)
    }

    /// Whether the query failed for a reason that the operator can fix. That is no reason to declare the host dead.
    pub fn is_removable_obstacle(&self) -> bool {
        matches!(self.fault, Fault::Auth | Fault::HostKey | Fault::Sudo | Fault::Missing | Fault::Masked)
            || self.is_ssh_obstacle()
    }

    /// The host's sshd responded, and its configuration refused the request.
    pub fn is_ssh_limit(&self) -> bool {
        matches!(self.symptom, Some(Symptom::SshRestricted | Symptom::ForwardingDisabled))
    }

    /// SSH has failed for a reason other than the host's power or network.
    fn is_ssh_obstacle(&self) -> bool {
        self.is_ssh_limit() || self.symptom.is_some_and(Symptom::is_failed_login)
    }

    /// The command does not repeat such a login, so waiting cannot help.
    pub fn is_final_login_failure(&self) -> bool {
        self.fault == Fault::HostKey || matches!(self.symptom, Some(Symptom::SshDenied | Symptom::SudoDenied))
    }

    /// Whether this account cannot use kubectl, whatever the state of the pods.
    pub fn is_kubectl_access(&self) -> bool {
        matches!(self.symptom, Some(Symptom::KubectlMissing | Symptom::KubectlLoginFailed | Symptom::KubectlDenied))
    }

    /// Whether the failure is on the machine that runs etcdops, so that another host would not help.
    pub fn is_local(&self) -> bool {
        self.target == THIS_MACHINE
    }

    /// The connection could not be made, or was lost: the same call may succeed later.
    pub fn is_connection_fault(&self) -> bool {
        matches!(self.fault, Fault::Connect | Fault::Timeout | Fault::ConnectionLost)
    }

    /// Whether the other side could not be reached at all.
    pub fn is_unreachable(&self) -> bool {
        !self.is_ssh_obstacle()
            && !self.is_kubectl_access()
            && (self.is_connection_fault() || matches!(self.fault, Fault::Dns | Fault::NoResponse))
    }

    /// What the operator can do about it.
    pub fn next_step(&self) -> Option<Hint> {
        if self.is_unreachable() || self.fault == Fault::Sudo { Some(check_connections_hint()) } else { self.remedy() }
    }

    /// What etcd's denial says about the user. `None`: it does not show that the client has a user.
    pub fn missing_grant(&self) -> Option<MissingGrant> {
        match self.rejection? {
            Rejection::UnknownUser => Some(MissingGrant::User),
            Rejection::PermissionDenied => Some(MissingGrant::Role),
            _ => None,
        }
    }

    /// The fix, if the fault itself implies one.
    pub fn remedy(&self) -> Option<Hint> {
        let target = &self.target;
        Some(match self.fault {
            _ if self.symptom == Some(Symptom::ForwardingDisabled) => Hint::repair(ALLOW_FORWARDING_HINT),
            _ if self.symptom == Some(Symptom::KubectlMissing) => Hint::repair("install kubectl, or add it to $PATH"),
            _ if self.symptom == Some(Symptom::KubectlLoginFailed) => {
                Hint::repair("log in to Kubernetes again, or run kubectl once if its login needs a terminal")
            }
            _ if self.symptom == Some(Symptom::KubectlDenied) => Hint::repair(format!("ask for the Role in {MANUAL}")),
            Fault::Tls => Hint::text("check --cacert, --cert and --key, or `tls:` in the inventory"),
            Fault::Auth if self.symptom != Some(Symptom::SshDenied) => Hint::text("check --user and --password-file"),
            Fault::DiskFull => Hint::repair(format!("free disk space on {target}")),
            // The messages of ssh and sudo already end with advice.
            Fault::Auth
            | Fault::Sudo
            | Fault::Dns
            | Fault::Connect
            | Fault::Timeout
            | Fault::NoResponse
            | Fault::ConnectionLost
            | Fault::HostKey
            | Fault::Refused
            | Fault::Missing
            | Fault::Masked
            | Fault::InvalidResponse
            | Fault::Unsupported => return None,
        })
    }

    pub fn cause(&self) -> Cause {
        let kind = match self.fault {
            _ if self.is_ssh_obstacle() => CauseKind::Shell,
            Fault::Dns => CauseKind::Dns,
            Fault::Connect | Fault::ConnectionLost => CauseKind::Connect,
            Fault::Timeout | Fault::NoResponse => CauseKind::Timeout,
            Fault::Tls => CauseKind::Tls,
            Fault::Auth => CauseKind::Auth,
            Fault::HostKey | Fault::Sudo => CauseKind::Shell,
            Fault::DiskFull
            | Fault::Refused
            | Fault::Missing
            | Fault::Masked
            | Fault::InvalidResponse
            | Fault::Unsupported => CauseKind::Etcd,
        };
        Cause { kind, symptom: self.symptom, message: self.message.clone() }
    }
}
