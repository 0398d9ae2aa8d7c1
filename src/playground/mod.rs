//! Throw-away local clusters: real etcd processes on loopback, without root.
//!
//! Each user has one playground, in the user's data directory. The rest of etcdops treats it as an ordinary cluster,
//! with an inventory entry, hosts reached through the local shell, and services of the kind `process`.

pub mod accident;
pub mod binary;
mod certificates;
pub(crate) mod down;
pub mod drill;
mod health;
pub mod keys;
pub mod layout;
mod lock;
mod log;
pub mod ports;
pub mod power;
mod process;
pub mod state;
pub(crate) mod status;
pub mod up;

use std::io;
use std::path::{Path, PathBuf};

pub use down::{Down, down, kill_members};
pub use health::{MemberResponse, connect, member_responses, query_members};
pub use status::{HostStatus, ProcessStatus, Status, is_untouched_spare, status};
pub use up::{Options, Up, UpKind, up};

use crate::base::duration::Span;
use crate::base::files::FileError;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::version::Version;
use crate::op::CallError;

#[derive(Debug, thiserror::Error)]
pub enum PlaygroundError {
    #[error("cannot start the playground: etcd not found on PATH")]
    NoEtcd,
    #[error("{} is not executable", path.display())]
    NotExecutable { path: PathBuf },
    #[error("{} is not etcd: --version printed `{printed}`", path.display())]
    NotEtcd { path: PathBuf, printed: String },
    #[error("{} is etcd {version}; the playground needs {} or newer", path.display(), binary::OLDEST)]
    TooOld { path: PathBuf, version: Version },
    #[error(transparent)]
    File(#[from] FileError),
    #[error("{} cannot be read: {reason}", path.display())]
    BrokenState { path: PathBuf, reason: String },
    #[error("cannot use {}: it contains files that are not from a playground, such as `{example}`", path.display())]
    ForeignFiles { path: PathBuf, example: String },
    #[error("another `etcdops playground` is running in {}", path.display())]
    Busy { path: PathBuf },
    #[error("cannot create a playground with {asked}: one with {there} already exists")]
    ConfigMismatch { there: String, asked: String },
    #[error("a playground has 1 to 9 members, not {asked}")]
    InvalidMemberCount { asked: usize },
    #[error("no {count} free ports on 127.0.0.1 could be found")]
    NoPorts { count: usize },
    #[error("no certificates could be made: {reason}")]
    Certificates { reason: String },
    #[error("{host} cannot be started: port {port} on 127.0.0.1 is taken by another program")]
    PortTaken { host: String, port: u16 },
    #[error("{host} cannot be started: process {pid} already works in {}", path.display())]
    DirInUse { host: String, pid: u32, path: PathBuf },
    #[error("{host} cannot be started: {source}")]
    Start { host: String, source: CallError },
    #[error("etcd on {host} exited during startup{}", format_log_tail(log))]
    Died { host: String, log: Vec<String> },
    #[error("the playground is not healthy after {}: {status}", Span(*waited))]
    NotHealthy { waited: std::time::Duration, status: String },
    #[error("{host} does not end: process {pid} still runs; nothing was removed")]
    StopFailed { host: String, pid: u32 },
    #[error("process {pid}, which is none of the recorded ones, still works in {}; nothing was removed", path.display())]
    DirStillInUse { pid: u32, path: PathBuf },
    #[error("no playground found")]
    NotFound,
    #[error("the playground has no host `{host}`")]
    UnknownHost { host: String },
    #[error("{host} is already powered off")]
    AlreadyOff { host: String },
    #[error("no member of the playground is running")]
    NoMemberRuns,
    #[error("the playground has no quorum")]
    NoQuorum,
    #[error("this accident needs a playground whose members are all healthy voters")]
    Degraded,
    #[error("no reachable host of the playground has data")]
    NoData,
    #[error("the playground has no keys")]
    NoKeys,
    #[error("{host} is powered off, but its ports still refuse connections")]
    PortsNotHeld { host: String, source: io::Error },
    #[error("etcd accepted more data than its quota allows")]
    QuotaNotReached,
    #[error(transparent)]
    Request(CallError),
    #[error("etcd sent an unexpected response")]
    UnexpectedResponse,
}

impl PlaygroundError {
    /// Suggests what to run next.
    pub fn hint(&self) -> Option<Hint> {
        let status = etcdops("playground status");
        let up = etcdops("playground up");
        let down = etcdops("playground down");

        let hint = match self {
            Self::NoEtcd => Hint::repair("install etcd 3.3 or newer: sudo apt-get install etcd-server")
                .or(Hint::when("use another binary", up.arg("--etcd").placeholder("/path/to/etcd"))),
            Self::NotExecutable { .. } | Self::NotEtcd { .. } | Self::TooOld { .. } => {
                Hint::text("give --etcd the etcd binary or its directory, or omit it to use etcd from PATH")
            }
            Self::BrokenState { path, .. } => {
                let dir = path.parent().unwrap_or(path).display();
                Hint::text(format!("check that no etcd is running in {dir}, then remove that directory"))
            }
            Self::ConfigMismatch { .. } => Hint::when("delete the existing playground first", down),
            Self::PortTaken { .. } => {
                Hint::repair("free the port, or type `")
                    + down
                    + "` and `"
                    + up
                    + "`: a new playground takes other ports"
            }
            Self::Busy { .. } => Hint::text("wait for it to finish").and_run(status),
            Self::Start { .. } | Self::Died { .. } | Self::NotHealthy { .. } => {
                Hint::when("to inspect it", status).otherwise(Hint::when("to delete it", down))
            }
            Self::DirInUse { pid, .. } | Self::DirStillInUse { pid, .. } | Self::StopFailed { pid, .. } => {
                Hint::text(format!("check it with `ps -fp {pid}`, stop it, and try again"))
            }
            Self::ForeignFiles { path, .. } => Hint::repair(format!("move {} away and try again", path.display())),
            Self::NotFound | Self::NoKeys => up.arg("--sample").into(),
            Self::UnknownHost { .. } | Self::QuotaNotReached | Self::Request(_) => status.into(),
            Self::AlreadyOff { .. } | Self::PortsNotHeld { .. } => Hint::when("to power it on", up),
            Self::NoMemberRuns | Self::NoQuorum | Self::Degraded | Self::NoData => {
                Hint::when("to inspect it", status).otherwise(Hint::when("to start over", down))
            }
            Self::InvalidMemberCount { .. }
            | Self::NoPorts { .. }
            | Self::Certificates { .. }
            | Self::File(_)
            | Self::UnexpectedResponse => return None,
        };
        Some(hint)
    }

    /// Whether the playground had been changed before this error.
    pub fn has_made_changes(&self) -> bool {
        matches!(
            self,
            Self::Start { .. }
                | Self::Died { .. }
                | Self::NotHealthy { .. }
                | Self::StopFailed { .. }
                | Self::DirStillInUse { .. }
                | Self::PortsNotHeld { .. }
                | Self::QuotaNotReached
                | Self::Request(_)
        )
    }
}

/// Returns a `map_err` closure that adds the action and path to an I/O error.
fn map_io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> PlaygroundError {
    let path = path.to_owned();
    move |source| PlaygroundError::File(FileError::Io { action, path, source })
}

fn format_log_tail(log: &[String]) -> String {
    if log.is_empty() {
        return String::new();
    }
    format!("; its log ends with:\n  {}", log.join("\n  "))
}

/// The playground's directory below the user's data directory.
pub fn root_in(data_dir: &Path) -> PathBuf {
    data_dir.join("etcdops").join("playground")
}

/// The current user's playground directory, under `$XDG_DATA_HOME` or `~/.local/share`. Returns `None` if neither is
/// known.
pub fn default_root() -> Option<PathBuf> {
    use etcetera::base_strategy::{BaseStrategy, Xdg};
    Some(root_in(&Xdg::new().ok()?.data_dir()))
}
