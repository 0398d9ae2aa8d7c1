//! The shells of one account on a host. A shell that has replied waits for another script, which then needs neither a
//! session nor sudo.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use tokio::sync::Notify;

use super::HostCall;
use super::launcher::{Launcher, StartError};
use super::login::{LoginError, LoginStage, Logins, Need, Retry};
use super::multiplexer::Multiplexer;
use super::sudo::{self, Elevation, SudoMode};
use super::wire::{RunningShell, Tty, bootstrap_command};
use crate::base::timeouts;
use crate::cluster::host::Become;
use crate::cluster::observed::Symptom;
use crate::op::{CallError, Fault};
use crate::transport::lock;

/// The pause before another request for a session, while sshd has none to give.
const SESSION_RETRY_DELAY: Duration = Duration::from_millis(50);
/// A call without a session fails this long before its timeout, so that the error names the limit of sshd.
const SESSION_MARGIN: Duration = Duration::from_millis(300);

type SudoLogin = Shared<BoxFuture<'static, SudoCompletion>>;

#[derive(Clone)]
struct SudoCompletion {
    result: Result<(), StartError>,
    at: Instant,
}

#[derive(Default)]
pub(super) struct Shells {
    state: Mutex<State>,
    became_idle: Notify,
}

#[derive(Default)]
struct State {
    idle: Vec<RunningShell>,
    multiplexer: Option<Multiplexer>,
    /// Another shell would need the operator, so the next idle one becomes a multiplexer.
    needs_multiplexer: bool,
    mode: SudoMode,
    /// Only one runs at a time, so that parallel calls cannot multiply a failed attempt.
    login: Option<SudoLogin>,
}

impl Shells {
    /// The shell that was used last. It may have ended since, which the next script reveals.
    fn take_idle(&self) -> Option<RunningShell> {
        let mut state = lock(&self.state);
        if state.multiplexer.take_if(|multiplexer| !multiplexer.is_running()).is_some() {
            state.idle.clear();
        }
        if state.needs_multiplexer && state.multiplexer.is_none() {
            state.multiplexer = state.idle.pop().map(Multiplexer::start);
        }

        state.idle.pop().or_else(|| state.multiplexer.as_ref().map(Multiplexer::open_shell))
    }

    pub(super) fn keep(&self, shell: RunningShell) {
        lock(&self.state).idle.push(shell);
        self.became_idle.notify_waiters();
    }

    /// Makes the next shell find out again whether sudo asks questions.
    pub(super) fn forget_sudo_mode(&self) {
        let mut state = lock(&self.state);
        if state.mode == SudoMode::Silent {
            state.mode = SudoMode::Unknown;
        }
    }

    pub(super) fn forget_unneeded_login(&self) {
        lock(&self.state).login.take_if(|login| {
            let result = login.peek().map(|completion| &completion.result);
            matches!(result, Some(Err(StartError::Failed(error))) if error.is_not_needed())
        });
    }

    /// Whether starting over could ask the operator again, or repeat a rejected password.
    pub(super) fn is_worth_keeping(&self) -> bool {
        let state = lock(&self.state);
        let result = state.login.as_ref().and_then(Shared::peek).map(|completion| &completion.result);
        state.needs_multiplexer
            || matches!(result, Some(Err(StartError::Failed(error))) if error.retry != Retry::Allowed)
    }

    /// Waits for a sudo that may be at its prompt, because PAM would count the end of its input as a failure.
    pub(super) async fn close(&self) {
        let login = {
            let state = lock(&self.state);
            state.login.clone().filter(|_| matches!(state.mode, SudoMode::Asking(_)) || timeouts::is_stopped())
        };
        if let Some(login) = login {
            let _nobody_waits = login.await;
        }

        let mut state = lock(&self.state);
        state.idle.clear();
        state.multiplexer = None;
    }

    /// Returns the running login, a rejection that still applies, or else a new login. It runs in the background, so
    /// that a canceled call does not leave a question unanswered.
    fn log_in(self: &Arc<Self>, launcher: &Launcher, logins: &Logins, host: &str) -> SudoLogin {
        // A quiet login may have given up where this one can prompt.
        if logins.limit_need(launcher.need()) == Need::Required {
            self.forget_unneeded_login();
        }

        let mut state = lock(&self.state);
        if let Some(login) = &state.login {
            match login.peek() {
                None => return login.clone(),
                Some(SudoCompletion { result: Err(StartError::Failed(error)), at })
                    if !logins.may_retry(error, *at) =>
                {
                    return login.clone();
                }
                // It has ended just after the caller looked for a shell.
                Some(SudoCompletion { result: Ok(()), .. }) if state.multiplexer.is_some() => return login.clone(),
                Some(_) => {}
            }
        }

        let result = self.clone().add_root_shell(launcher.clone(), logins.clone(), host.to_owned());
        let login = result.map(|result| SudoCompletion { result, at: Instant::now() }).boxed().shared();
        tokio::spawn(login.clone().map(drop));
        state.login.insert(login).clone()
    }

    async fn add_root_shell(
        self: Arc<Self>,
        launcher: Launcher,
        logins: Logins,
        host: String,
    ) -> Result<(), StartError> {
        let mut conversation = logins.start_conversation(&host, launcher.target(), LoginStage::Sudo, launcher.need());
        let (shell, mode) = loop {
            let mode = lock(&self.state).mode;
            match sudo::elevate(&launcher, mode, &mut conversation).await? {
                Elevation::Started { shell, mode } => break (shell, mode),
                Elevation::Needs(next) => lock(&self.state).mode = next,
            }
        };

        let mut state = lock(&self.state);
        state.mode = mode;

        // A terminal has neither a separate stderr nor an end of input, and the multiplexer provides both.
        if conversation.needs_person() || mode == SudoMode::Asking(Tty::Yes) {
            state.needs_multiplexer = true;
            state.multiplexer = Some(Multiplexer::start(shell));
        } else {
            state.idle.push(shell);
        }
        Ok(())
    }
}

impl HostCall<'_> {
    /// Returns an idle shell, or starts one. A connection that turns out to be lost is replaced once.
    pub(super) async fn acquire_shell(&self) -> Result<RunningShell, CallError> {
        let shells = &self.state.shells;
        let mut has_reconnected = false;

        loop {
            if let Some(shell) = shells.take_idle() {
                return Ok(shell);
            }

            let launcher = self.connect().await?;
            let error = match self.start_shell(&launcher).await {
                Ok(Some(shell)) => return Ok(shell),
                Ok(None) => continue,
                Err(error) => error,
            };

            match error {
                StartError::Failed(error) => return Err(self.login_error(error)),
                StartError::ConnectionLost(_) if !has_reconnected => has_reconnected = true,
                StartError::ConnectionLost(reason) => {
                    return Err(self.not_sent_error(Fault::Connect, format!("ssh: {reason}")));
                }
                StartError::NoSessionAllowed => return Err(self.session_limit_error()),
                StartError::SessionRefused => self.wait_for_session().await?,
                StartError::SessionsInUse => {
                    self.add_capacity(&launcher);
                    self.wait_for_session().await?;
                }
            }
        }
    }

    /// Connects, and starts the first root shell.
    pub(super) async fn log_in(&self) {
        let Ok(launcher) = self.connect().await else { return };

        let shells = &self.state.shells;
        let is_first = lock(&shells.state).login.is_none();
        if is_first && self.state.host.elevate == Become::Sudo {
            let _reported_by_the_next_call = shells.log_in(&launcher, self.logins, &self.state.host.name).await;
        }
    }

    async fn connect(&self) -> Result<Launcher, CallError> {
        let Some(ssh) = &self.state.ssh else { return Ok(Launcher::Local) };
        let master = ssh.connect(self.remaining_time()).await.map_err(|error| self.login_error(error))?;
        Ok(Launcher::Ssh { server: ssh.server.clone(), master })
    }

    /// Returns `None` if a shell may have become idle instead.
    async fn start_shell(&self, launcher: &Launcher) -> Result<Option<RunningShell>, StartError> {
        let shells = &self.state.shells;
        let became_idle = shells.became_idle.notified();
        if let Some(shell) = shells.take_idle() {
            return Ok(Some(shell));
        }

        let mode = lock(&shells.state).mode;
        let nonce = super::request::generate_nonce();
        let command_line = match (self.state.host.elevate, mode) {
            (Become::None, _) => bootstrap_command(&nonce),
            (Become::Sudo, SudoMode::Silent) => sudo::silent_command(&nonce),
            (Become::Sudo, SudoMode::Unknown | SudoMode::Asking(_)) => {
                let login = shells.log_in(launcher, self.logins, &self.state.host.name);
                return tokio::select! {
                    completion = login => completion.result.map(|()| None),
                    () = became_idle => Ok(None),
                };
            }
        };

        let pipes = launcher.start(&command_line, Tty::No).await?;
        Ok(Some(RunningShell { pipes, nonce, responded_at: None }))
    }

    fn add_capacity(&self, launcher: &Launcher) {
        let Launcher::Ssh { server, master } = launcher else { return };

        if master.needs_person {
            lock(&self.state.shells.state).needs_multiplexer = true;
        } else {
            server.add_connection(self.logins);
        }
    }

    async fn wait_for_session(&self) -> Result<(), CallError> {
        if self.remaining_time() < SESSION_MARGIN {
            return Err(self.session_limit_error());
        }
        timeouts::sleep(SESSION_RETRY_DELAY).await;
        Ok(())
    }

    fn session_limit_error(&self) -> CallError {
        let reason =
            "ssh: the host responds, but its sshd refuses another session. Raise MaxSessions in its sshd_config";
        self.not_sent_error(Fault::Connect, reason).with_symptom(Symptom::SshRestricted)
    }

    pub(super) fn login_error(&self, error: LoginError) -> CallError {
        error.into_call_error(&self.description, &self.state.host.name)
    }
}
