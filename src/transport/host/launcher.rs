//! Starts a command line on a host, in an SSH session or on this machine.

use std::sync::Arc;

use super::local;
use super::login::{LoginError, Need};
use super::ssh::{Master, Server, SshTarget};
use super::wire::{Pipes, Tty};

#[derive(Clone)]
pub(super) enum Launcher {
    Local,
    Ssh { server: Arc<Server>, master: Arc<Master> },
}

#[derive(Clone, Debug)]
pub(super) enum StartError {
    /// sshd has refused this session, but allows some.
    SessionRefused,
    /// All connections have as many sessions as sshd allows.
    SessionsInUse,
    NoSessionAllowed,
    ConnectionLost(String),
    Failed(LoginError),
}

impl From<LoginError> for StartError {
    fn from(error: LoginError) -> Self {
        Self::Failed(error)
    }
}

impl Launcher {
    pub(super) async fn start(&self, command_line: &str, tty: Tty) -> Result<Pipes, StartError> {
        match self {
            Self::Local => Ok(local::spawn_shell(command_line)?),
            Self::Ssh { server, master } => server.start_session(master, command_line, tty).await,
        }
    }

    /// An empty target stands for this machine.
    pub(super) fn target(&self) -> SshTarget {
        match self {
            Self::Local => SshTarget::default(),
            Self::Ssh { server, .. } => server.target.clone(),
        }
    }

    pub(super) fn need(&self) -> Need {
        match self {
            Self::Local => Need::Required,
            Self::Ssh { server, .. } => server.need(),
        }
    }

    pub(super) fn forwards_agent(&self) -> bool {
        matches!(self, Self::Ssh { master, .. } if master.forwards_agent)
    }

    pub(super) fn can_provide_tty(&self) -> bool {
        matches!(self, Self::Ssh { .. })
    }
}
