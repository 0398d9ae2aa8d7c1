//! Starts shells on a host, each in an ssh session of its own.

use std::time::Duration;

use openssh::{Session, Stdio};

use super::login::Login;
use super::messages::{chain, is_session_refused};
use super::sessions::Slot;
use super::{Connection, GLANCE, PROXIED_CONTACT, not_sent_error};
use crate::cluster::observed::Symptom;
use crate::op::{CallError, Fault};
use crate::transport::host::MAX_CONCURRENT_CALLS;
use crate::transport::host::wire::Pipes;
use crate::transport::lock;

/// The size of the pipe to ssh: it holds data while the next portion of a file is read. A lower limit for unprivileged users does no
/// harm.
#[cfg(target_os = "linux")]
const PIPE_SIZE: usize = 1024 * 1024;

impl Connection {
    /// Starts the command line on the host. If the connection turns out to be dead, it is replaced once. `None`: sshd allows no further
    /// session yet, and the caller should try again, first with a shell that has become idle.
    pub(in crate::transport::host) async fn open(
        &self,
        what: &str,
        command_line: &str,
        timeout: Duration,
    ) -> Result<Option<Pipes>, CallError> {
        let mut is_replaced = false;
        loop {
            let first = self.session(what, timeout).await?;
            let slot = {
                let mut sessions = lock(&self.sessions);
                sessions.add(&first);
                sessions.take()
            };
            let Some(slot) = slot else {
                self.add_connection().await;
                return self.pause_for_a_session(what, timeout).await;
            };

            match start(slot, command_line).await {
                Ok(pipes) => {
                    lock(&self.sessions).opened();
                    return Ok(Some(pipes));
                }
                Err((error, slot)) if is_session_refused(&chain(&error)) => {
                    let allows_some = lock(&self.sessions).refused(&slot);
                    drop(slot);
                    return self.pause_for_a_session(what, if allows_some { timeout } else { Duration::ZERO }).await;
                }
                Err((error, _)) if is_replaced => return Err(self.failed(what, &chain(&error))),
                Err(_) => self.forget(&first).await,
            }
            is_replaced = true;
        }
    }

    /// Logs in once more in the background, and adds the connection of the last such login if it is ready.
    async fn add_connection(&self) {
        let settings = self.settings().await;
        let mut sessions = lock(&self.sessions);
        let mut login = lock(&self.further_login);
        if let Some(connection) = login.as_ref().and_then(Login::connection) {
            sessions.add(&connection);
            *login = None;
        } else if sessions.connections() < MAX_CONCURRENT_CALLS {
            *login = Some(Login::current(login.take(), || self.log_in(settings, PROXIED_CONTACT)));
        }
    }

    /// Fails just before the caller's time limit, so that the error names the limit of sshd and not a timeout.
    async fn pause_for_a_session(&self, what: &str, left: Duration) -> Result<Option<Pipes>, CallError> {
        if left < GLANCE * 3 {
            let reason =
                "ssh: the host responds, but its sshd refuses another session. Raise MaxSessions in its sshd_config";
            return Err(not_sent_error(Fault::Connect, what, &self.place, reason).with_symptom(Symptom::SshRestricted));
        }
        tokio::time::sleep(GLANCE / 2).await;
        Ok(None)
    }
}

async fn start(slot: Slot<Session>, command_line: &str) -> Result<Pipes, (openssh::Error, Slot<Session>)> {
    let mut command = slot.connection.clone().arc_raw_command(command_line);
    let started = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().await;
    let mut child = match started {
        Ok(child) => child,
        Err(error) => return Err((error, slot)),
    };

    let (Some(stdin), Some(stdout), Some(stderr)) =
        (child.stdin().take(), child.stdout().take(), child.stderr().take())
    else {
        return Err((openssh::Error::Disconnected, slot));
    };
    #[cfg(target_os = "linux")]
    let _ = rustix::pipe::fcntl_setpipe_size(&stdin, PIPE_SIZE);

    Ok(Pipes {
        first: None,
        stdin: Box::new(stdin),
        stdout: Box::new(stdout),
        stderr: Box::new(stderr),
        exit_code: Box::pin(async move {
            let status = child.wait().await;
            drop(slot);
            status.ok()?.code()
        }),
    })
}
