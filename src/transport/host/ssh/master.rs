//! A connection that is logged in. Sessions and forwards are requested through its control socket.

use std::borrow::Cow;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use openssh_mux_client::{Connection, Error, EstablishedSession, NonZeroByteVec, Session, SessionStatus};
use tempfile::TempDir;
use tokio::net::unix::pipe::pipe;

use super::Server;
use super::effective::SshSettings;
use super::forwards::Forwards;
use super::messages::is_session_refused;
use super::process::{SOCKET, SshProcess};
use crate::transport::host::wire::{Pipes, Tty};

/// The operator's connection may have outlived its network, as after a change of VPN.
const BORROW_TIMEOUT: Duration = Duration::from_secs(3);

/// The size of the pipe to ssh: it holds data while the next portion of a file is read. A lower limit for unprivileged users does no
/// harm.
#[cfg(target_os = "linux")]
const PIPE_SIZE: usize = 1024 * 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HostRole {
    Destination,
    JumpHost,
}

pub(in crate::transport::host) struct Master {
    socket: PathBuf,
    /// `None` for the operator's connection, which therefore cannot be closed.
    ssh: Option<SshProcess>,
    /// Holds the sockets of the forwards.
    pub(super) dir: TempDir,
    pub(super) forwards: Forwards,
    pub(crate) forwards_agent: bool,
    /// Another login to this host may need the operator.
    pub(crate) needs_person: bool,
    /// Keeps the connection to the jump host open.
    _jump_host: Option<Arc<Server>>,
}

impl Master {
    fn new(socket: PathBuf, dir: TempDir, settings: Option<&SshSettings>) -> Self {
        Self {
            socket,
            ssh: None,
            dir,
            forwards: Forwards::default(),
            forwards_agent: settings.is_some_and(SshSettings::forwards_agent),
            needs_person: true,
            _jump_host: None,
        }
    }

    pub(super) fn from_process(
        ssh: SshProcess,
        dir: TempDir,
        settings: Option<&SshSettings>,
        jump_host: Option<Arc<Server>>,
        needs_person: bool,
    ) -> Self {
        Self {
            ssh: Some(ssh),
            needs_person,
            _jump_host: jump_host,
            ..Self::new(dir.path().join(SOCKET), dir, settings)
        }
    }

    /// Returns the operator's connection if the host responds on it. A jump host need not allow a session, whereas
    /// another host must have one left.
    pub(super) async fn borrow(socket: &Path, dir: TempDir, settings: &SshSettings, role: HostRole) -> Option<Self> {
        let master = Self::new(socket.to_owned(), dir, Some(settings));
        let session = tokio::time::timeout(BORROW_TIMEOUT, master.start_session("true", Tty::No)).await.ok()?;

        let is_usable =
            session.err().is_none_or(|error| role == HostRole::JumpHost && is_session_refused(&error.to_string()));
        is_usable.then_some(master)
    }

    pub(super) fn socket(&self) -> &Path {
        &self.socket
    }

    pub(super) fn is_borrowed(&self) -> bool {
        self.ssh.is_none()
    }

    pub(super) async fn is_running(&self) -> bool {
        let Ok(mut connection) = Connection::connect(&self.socket).await else { return false };
        connection.send_alive_check().await.is_ok()
    }

    pub(super) fn count_forward_failures(&self) -> usize {
        self.ssh.as_ref().map_or(0, |ssh| ssh.output.transcript().forward_failure_count)
    }

    /// Returns `None` for the operator's connection, whose messages go elsewhere.
    pub(super) fn forward_failures_since(&self, count: usize) -> Option<Vec<String>> {
        Some(self.ssh.as_ref()?.output.transcript().forward_failures_since(count))
    }

    pub(super) async fn start_session(&self, command_line: &str, tty: Tty) -> Result<Pipes, Error> {
        let (stdin, ssh_stdin) = pipe()?;
        let (ssh_stdout, stdout) = pipe()?;
        let (ssh_stderr, stderr) = pipe()?;
        let ssh_ends = [ssh_stdin.into_blocking_fd()?, ssh_stdout.into_blocking_fd()?, ssh_stderr.into_blocking_fd()?];
        #[cfg(target_os = "linux")]
        let _ = rustix::pipe::fcntl_setpipe_size(&stdin, PIPE_SIZE);

        let command = Cow::Owned(NonZeroByteVec::from_bytes_remove_nul(command_line.into()));
        let request = Session::builder().cmd(command).agent(self.forwards_agent).tty(tty == Tty::Yes).build();
        let connection = Connection::connect(&self.socket).await?;
        let session = connection.open_new_session(&request, &ssh_ends.each_ref().map(AsRawFd::as_raw_fd)).await?;

        Ok(Pipes {
            stdin: Box::new(stdin),
            stdout: Box::new(stdout),
            stderr: Box::new(stderr),
            exit_code: Box::pin(wait_for_exit(session)),
        })
    }
}

async fn wait_for_exit(session: EstablishedSession) -> Option<i32> {
    match session.wait().await.ok()? {
        SessionStatus::Exited { exit_value } => exit_value?.try_into().ok(),
        SessionStatus::TtyAllocFail(_) => None,
    }
}
