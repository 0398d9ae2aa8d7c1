//! The state of the playground: each host's process, and its member's response.

use std::fmt;
use std::path::Path;

use serde::Serialize;

use super::PlaygroundError;
use super::layout::{host_dir, log_path};
use super::power::is_powered_off;
use super::process::read_pid_file;
use super::state::{PlayHost, PlaygroundState};

/// A host's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProcessStatus {
    Running,
    /// It ended without being stopped by a command.
    Dead,
    /// Never started, or stopped by a command.
    Stopped,
}

impl fmt::Display for ProcessStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct HostStatus {
    pub host: String,
    pub process: ProcessStatus,
    pub pid: Option<u32>,
    pub client_url: String,
    pub spare: bool,
    pub is_powered_off: bool,
}

/// The playground's files and processes. Use `query_members` for the state of its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    pub state: PlaygroundState,
    pub hosts: Vec<HostStatus>,
}

/// `None`: there is no playground.
pub fn status(root: &Path) -> Result<Option<Status>, PlaygroundError> {
    let Some(state) = PlaygroundState::load(root)? else {
        return Ok(None);
    };
    let hosts = state.hosts.iter().map(|host| of_host(root, host)).collect();
    Ok(Some(Status { state, hosts }))
}

/// Whether the host is a spare that is powered on and has never had a member.
pub fn is_untouched_spare(root: &Path, host: &PlayHost) -> bool {
    host.spare && !is_powered_off(root, &host.name) && !log_path(root, &host.name).exists()
}

fn of_host(root: &Path, host: &PlayHost) -> HostStatus {
    let known = read_pid_file(&host_dir(root, &host.name));
    let process = match known {
        Some(process) if process.alive() => ProcessStatus::Running,
        Some(_) => ProcessStatus::Dead,
        None => ProcessStatus::Stopped,
    };
    HostStatus {
        host: host.name.clone(),
        process,
        pid: known.filter(|_| process == ProcessStatus::Running).map(|process| process.pid),
        client_url: host.client_url(),
        spare: host.spare,
        is_powered_off: is_powered_off(root, &host.name),
    }
}
