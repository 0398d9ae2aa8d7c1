//! The ssh process that holds the connection to a host. Like all our processes, it is started without our passwords, and so is what it
//! starts itself (`ProxyCommand`).

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use openssh::Session;
use tempfile::TempDir;

use super::effective::SshSettings;
use super::messages::{PORT_IS_OPEN, is_dropped_before_login, is_unrecognized};
use super::port_probe::{accepts_connection, ssh_port};
use super::session_cache::FRESH;
use super::{ALIVE, IDLE, SshTarget};
use crate::transport::process;

/// The file in which ssh reports errors, next to its control socket.
pub(super) const LOG: &str = "log";

/// The pause before another attempt, if sshd has dropped the connection.
const RETRY_AFTER: Duration = Duration::from_millis(200);

/// Logs in and leaves ssh in the background; the error is the message of ssh. `timeout`: the time limit, which ssh counts in whole
/// seconds.
///
/// Beyond its `MaxStartups`, sshd drops new connections at random. Such a connection is tried again.
pub(super) async fn start(
    target: &SshTarget,
    settings: Option<&SshSettings>,
    control: &Path,
    timeout: Duration,
) -> Result<Session, String> {
    let ciphers = super::cipher::preferred(settings).await;
    let started = Instant::now();
    loop {
        match attempt(target, ciphers.as_deref(), control, timeout).await {
            Err(message)
                if is_dropped_before_login(&message) && started.elapsed() + RETRY_AFTER < FRESH.min(timeout / 2) =>
            {
                tokio::time::sleep(RETRY_AFTER).await;
            }
            Err(message) if is_unrecognized(&message) && accepts_connection(&ssh_port(settings), timeout / 2).await => {
                return Err(format!("{message}; {PORT_IS_OPEN}"));
            }
            ended => return ended,
        }
    }
}

async fn attempt(
    target: &SshTarget,
    ciphers: Option<&str>,
    control: &Path,
    timeout: Duration,
) -> Result<Session, String> {
    let failed = |error: io::Error| format!("failed to start ssh: {error}");
    // The `openssh` crate expects the socket `master` in this directory, and removes the directory when the session ends.
    let dir = tempfile::Builder::new().prefix("").tempdir_in(control).map_err(failed)?;
    let [socket, log] = ["master", LOG].map(|name| dir.path().join(name).to_string_lossy().into_owned());

    let mut argv: Vec<String> = ["ssh", "-E", &log, "-S", &socket, "-M", "-f", "-N"].map(str::to_owned).to_vec();
    let options = [
        format!("ControlPersist={IDLE}s"),
        "BatchMode=yes".to_owned(),
        "StrictHostKeyChecking=yes".to_owned(),
        // Forwards in the user's configuration may be in use by a session of the user's own, and ssh could end for that.
        "ClearAllForwardings=yes".to_owned(),
        // Its messages distinguish a host that refuses a login from a dead one. `LogLevel QUIET` would hide them.
        "LogLevel=INFO".to_owned(),
        format!("ConnectTimeout={}", timeout.as_secs().max(1)),
        format!("ServerAliveInterval={}", ALIVE.as_secs()),
    ];
    for option in options.into_iter().chain(ciphers.map(|list| format!("Ciphers={list}"))) {
        argv.extend(["-o".to_owned(), option]);
    }
    argv.extend(target.arguments());

    let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
    let status = process::launch(&argv).await.map_err(failed)?;
    if status.success() {
        return Ok(Session::new_native_mux(dir));
    }
    Err(read_log(&dir).unwrap_or_else(|| format!("failed without a message ({status})")))
}

/// The content of ssh's log, on one line.
fn read_log(dir: &TempDir) -> Option<String> {
    let bytes = std::fs::read(dir.path().join(LOG)).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let text = lines.collect::<Vec<_>>().join("; ");
    let text = text.strip_prefix("ssh: ").unwrap_or(&text);
    (!text.is_empty()).then(|| text.to_owned())
}
