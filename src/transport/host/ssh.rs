//! The ssh connections to a host, through the user's own `ssh`, so that ssh_config, agent, jump hosts and known_hosts hold.

mod aliases;
mod askpass;
mod attempt;
mod availability;
mod cipher;
mod connect;
mod control;
mod effective;
mod forwards;
mod login;
mod master;
mod messages;
mod port_probe;
mod process;
mod questions;
mod server;
mod sessions;
mod target;
mod transcript;

use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use tokio::sync::Mutex;

pub use self::aliases::SshAliases;
pub use self::askpass::run_as_askpass;
use self::availability::{Availability, RESULT_LIFETIME};
pub(super) use self::control::ControlDir;
use self::effective::SshSettings;
pub use self::forwards::Forward;
use self::login::Failure;
pub(super) use self::master::Master;
use self::port_probe::SshPort;
pub(super) use self::server::Server;
pub(super) use self::target::SshTarget;
pub(super) use self::transcript::is_instruction;
use super::login::{LoginError, Logins, Retry};
use crate::base::timeouts::{self, Instant};
use crate::op::{CallError, Fault};
use crate::transport::AwaitedLogin;
use crate::transport::dial::silent::SilentPorts;
use crate::transport::lock;

/// The time to wait for a host that does not respond, unless the operator has set a longer timeout.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);
/// The least time that a login through a jump host or a proxy command may take. A caller with a longer limit gets up to three times as much.
const PROXIED_LOGIN_TIMEOUT: Duration = Duration::from_secs(20);
/// How often a caller that waits for a host checks whether the host is completely silent.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The port of etcd on the same host.
pub(super) struct EtcdPort {
    /// `name:port`.
    pub(super) authority: String,
    pub(super) silent: Arc<SilentPorts>,
}

/// Decides how long the calls of one cluster wait for the connection to a host. The connection is made on first use,
/// and again if it was lost.
pub(super) struct Connection {
    pub(super) server: Arc<Server>,
    logins: Logins,
    etcd: Option<EtcdPort>,
    pub(super) login_timeout: Duration,
    availability: std::sync::Mutex<Availability>,
    /// Held while the ssh port is probed.
    probing: Mutex<()>,
}

impl Connection {
    pub(super) fn new(
        name: &str,
        target: SshTarget,
        logins: &Logins,
        etcd: Option<EtcdPort>,
        call_timeout: Duration,
    ) -> Self {
        Self {
            server: logins.find_or_add_server(name, target),
            logins: logins.clone(),
            etcd,
            login_timeout: LOGIN_TIMEOUT.max(call_timeout),
            availability: std::sync::Mutex::default(),
            probing: Mutex::default(),
        }
    }

    pub(super) async fn connect(&self, timeout: Duration) -> Result<Arc<Master>, LoginError> {
        self.server.target.validate().map_err(|reason| LoginError::new(Fault::Unsupported, reason))?;

        if self.is_proxied().await {
            self.connect_through_proxy(timeout).await
        } else {
            self.connect_directly(timeout).await
        }
    }

    /// A socket that leads to `host:port` as the far host sees it.
    pub(super) async fn forward(&self, host: &str, port: u16, timeout: Duration) -> Result<Forward, LoginError> {
        self.server.forget_if_exited().await;
        let master = self.connect(timeout).await?;
        master.forward(host, port).await.map_err(|error| LoginError::new(Fault::Connect, format!("ssh: {error}")))
    }

    /// Whether ssh connects through a proxy. If ssh does not show it, the longer time limits of that case are the safe choice.
    async fn is_proxied(&self) -> bool {
        self.server.settings().await.is_none_or(SshSettings::is_proxied)
    }

    /// Waits for a login through a proxy.
    pub(super) async fn await_proxied_login(&self, timeout: Duration) -> AwaitedLogin {
        if !self.is_proxied().await {
            return AwaitedLogin::Direct;
        }
        let _reported_by_the_call = self.connect(timeout).await;
        AwaitedLogin::Proxied
    }

    async fn connect_through_proxy(&self, timeout: Duration) -> Result<Arc<Master>, LoginError> {
        let limit = timeout.clamp(PROXIED_LOGIN_TIMEOUT, self.login_timeout.max(PROXIED_LOGIN_TIMEOUT * 3));
        let login = self.server.current_login(&self.logins, Vec::new(), limit);

        // This error is more helpful than the caller's own timeout, so it comes a moment earlier.
        match login.wait_for_proxy(timeout.saturating_sub(POLL_INTERVAL)).await {
            Some(Ok(master)) => Ok(master),
            Some(Err(Failure::Error(error))) => Err(error),
            Some(Err(Failure::Abandoned)) | None => {
                let message = "ssh: Connection timed out during the login. If the jump host is slow, raise --timeout";
                Err(self.find_obstacle().unwrap_or_else(|| LoginError::new(Fault::Timeout, message)))
            }
        }
    }

    /// The timeout depends on how the host responded before.
    async fn connect_directly(&self, timeout: Duration) -> Result<Arc<Master>, LoginError> {
        let last = self.server.last_login();
        let is_awaited = last.as_ref().is_some_and(login::Login::is_awaited);
        let mut timeout = timeout.min(self.login_timeout);
        // An attempt that is still running may be about to succeed, so earlier failures do not shorten the wait for it.
        if !is_awaited {
            timeout = self.availability().shorten_if_silent(timeout);
        }
        let is_repeated_error = last.is_some_and(|login| login.has_just_failed());

        let started = Instant::now();
        self.availability().record_attempt();
        let login = self.server.connect(&self.logins, &[], self.login_timeout);
        let result = tokio::select! {
            biased;
            result = timeouts::timeout(timeout, login) => result.ok(),
            () = self.wait_until_unreachable() => None,
        };

        // A quick refusal is a response, too.
        let is_quick = started.elapsed() < RESULT_LIFETIME && !is_awaited && !is_repeated_error;
        match &result {
            Some(Ok(_)) => self.availability().record_response(),
            Some(Err(error)) if is_quick || error.symptom.is_some() || error.retry != Retry::Allowed => {
                self.availability().record_response();
            }
            _ => self.availability().record_failure(),
        }

        // No duration: the limit depends on earlier attempts, and one dead host must always read the same.
        let timed_out = || LoginError::new(Fault::Timeout, messages::TIMED_OUT);
        result.unwrap_or_else(|| Err(self.find_obstacle().unwrap_or_else(timed_out)))
    }

    /// What a running login waits for, if that is not the host or its network.
    pub(super) fn find_obstacle(&self) -> Option<LoginError> {
        self.server.last_login().filter(login::Login::is_running)?.obstacle()
    }

    /// For how long etcd's port on the host has not responded.
    fn etcd_silence(&self) -> Duration {
        self.etcd.as_ref().map_or(Duration::ZERO, |port| port.silent.silent_for(&port.authority))
    }

    fn is_unreachable(&self) -> bool {
        self.availability().is_unreachable(self.etcd_silence())
    }

    fn needed_probe_time(&self) -> Option<Duration> {
        self.availability().needed_probe_time(self.etcd_silence())
    }

    /// Gives the next login its whole timeout.
    pub(super) fn forget_failed_logins(&self) {
        self.availability().record_response();
        self.server.forget_network_failure();
    }

    fn availability(&self) -> MutexGuard<'_, Availability> {
        lock(&self.availability)
    }

    /// A host on which neither ssh nor etcd responds is abandoned sooner than one whose login is slow.
    async fn wait_until_unreachable(&self) {
        while !self.is_unreachable() {
            if self.needed_probe_time().is_some() {
                // One probe is enough for all callers that wait.
                let _probing = self.probing.lock().await;
                let ssh_port = SshPort::from_settings(self.server.settings().await);
                if let Some(timeout) = self.needed_probe_time() {
                    let has_responded = port_probe::may_be_reachable(&ssh_port, timeout).await;
                    self.availability().record_probe(has_responded);
                }
            } else {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

/// An error of a call that was never sent: the change cannot have happened.
pub(super) fn not_sent_error(fault: Fault, what: &str, place: &str, message: impl Into<String>) -> CallError {
    CallError { maybe_done: false, ..CallError::new(fault, what, place, message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_that_is_an_option_is_refused() {
        let target = SshTarget { destination: "-oProxyCommand=touch /tmp/x".to_owned(), ..SshTarget::default() };
        let connection = Connection::new("x", target, &Logins::default(), None, LOGIN_TIMEOUT);
        let error = connection.connect(Duration::from_secs(5)).await.err().unwrap();
        assert_eq!(error.fault, Fault::Unsupported);
        assert!(error.message.contains("not a host name"), "{error:?}");
    }
}
