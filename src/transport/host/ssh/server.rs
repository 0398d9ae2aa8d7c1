//! The connections to one account on one sshd. All transports of a command share them.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::OnceCell;

use super::connect::Connector;
use super::effective::SshSettings;
use super::login::{Failure, Login};
use super::master::Master;
use super::messages::is_session_refused;
use super::sessions::{Refusal, Sessions};
use super::{PROXIED_LOGIN_TIMEOUT, SshTarget};
use crate::transport::host::MAX_CONCURRENT_CALLS;
use crate::transport::host::launcher::StartError;
use crate::transport::host::login::{LoginError, Logins, Need, Retry};
use crate::transport::host::shells::Shells;
use crate::transport::host::wire::{Pipes, Tty};
use crate::transport::lock;

pub(in crate::transport::host) struct Server {
    /// What questions and errors call it.
    pub(super) name: String,
    pub(crate) target: SshTarget,
    pub(crate) root_shells: Arc<Shells>,
    pub(crate) user_shells: Arc<Shells>,
    settings: OnceCell<Option<SshSettings>>,
    /// `None`: no cluster has used it yet.
    need: Mutex<Option<Need>>,
    login: Mutex<Option<Login<Master>>>,
    /// The login for one more connection, while the others have no free session.
    extra_login: Mutex<Option<Login<Master>>>,
    sessions: Mutex<Sessions<Master>>,
}

impl Server {
    pub(crate) fn new(name: &str, target: SshTarget) -> Self {
        Self {
            name: name.to_owned(),
            target,
            root_shells: Arc::default(),
            user_shells: Arc::default(),
            settings: OnceCell::new(),
            need: Mutex::default(),
            login: Mutex::default(),
            extra_login: Mutex::default(),
            sessions: Mutex::default(),
        }
    }

    pub(crate) fn need(&self) -> Need {
        lock(&self.need).unwrap_or(Need::Required)
    }

    /// Has no effect once the server is required, as it is if it also has a member or is a jump host.
    pub(crate) fn make_optional(&self) {
        lock(&self.need).get_or_insert(Need::Optional);
    }

    /// Lets further logins prompt, and forgets those that have failed because they could not.
    pub(crate) fn require(&self) {
        *lock(&self.need) = Some(Need::Required);
        lock(&self.login).take_if(|login| login.error().is_some_and(LoginError::is_not_needed));
        self.root_shells.forget_unneeded_login();
    }

    /// The settings of ssh for this host, if `ssh -G` reports them.
    pub(super) async fn settings(&self) -> Option<&SshSettings> {
        let read = async || {
            self.target.validate().ok()?;
            SshSettings::query(&self.target.arguments()).await
        };
        self.settings.get_or_init(read).await.as_ref()
    }

    /// Whether starting over could ask the operator again, or repeat a rejected credential.
    pub(crate) fn is_worth_keeping(&self) -> bool {
        let Some(login) = self.last_login() else { return false };

        login.error().is_some_and(|error| error.retry != Retry::Allowed)
            || login.connection().is_some_and(|master| master.needs_person)
            || self.root_shells.is_worth_keeping()
    }

    pub(super) fn last_login(&self) -> Option<Login<Master>> {
        lock(&self.login).clone()
    }

    /// Starts a login unless the last one still applies.
    pub(super) fn current_login(
        self: &Arc<Self>,
        logins: &Logins,
        hosts_behind: Vec<SshTarget>,
        timeout: Duration,
    ) -> Login<Master> {
        let mut last = lock(&self.login);
        // A quiet login may have given up where this one can prompt.
        if logins.limit_need(self.need()) == Need::Required {
            last.take_if(|login| login.error().is_some_and(LoginError::is_not_needed));
        }

        let login = Login::reuse_or_start(last.take(), logins, |progress| {
            Connector { server: self.clone(), logins: logins.clone(), hosts_behind, timeout, progress }.connect()
        });
        last.insert(login).clone()
    }

    pub(super) async fn connect(
        self: &Arc<Self>,
        logins: &Logins,
        hosts_behind: &[SshTarget],
        timeout: Duration,
    ) -> Result<Arc<Master>, LoginError> {
        loop {
            match self.current_login(logins, hosts_behind.to_vec(), timeout).wait().await {
                Ok(master) => return Ok(master),
                Err(Failure::Error(error)) => return Err(error),
                Err(Failure::Abandoned) => {}
            }
        }
    }

    /// The future is boxed, because a jump host can have a jump host.
    pub(super) fn connect_as_jump_host<'a>(
        self: &'a Arc<Self>,
        logins: &'a Logins,
        hosts_behind: Vec<SshTarget>,
        timeout: Duration,
    ) -> BoxFuture<'a, Result<Arc<Master>, LoginError>> {
        Box::pin(async move {
            self.forget_if_exited().await;
            loop {
                // A login that is already running may be an optional one.
                self.require();
                match self.connect(logins, &hosts_behind, timeout).await {
                    Err(error) if error.is_not_needed() && logins.limit_need(self.need()) == Need::Required => {}
                    result => return result,
                }
            }
        })
    }

    pub(super) async fn forget_if_exited(&self) {
        if let Some(master) = self.last_login().and_then(|login| login.connection())
            && !master.is_running().await
        {
            self.forget_connection(&master);
        }
    }

    fn forget_connection(&self, lost: &Arc<Master>) {
        let is_lost = |login: &mut Login<Master>| login.connection().is_some_and(|master| Arc::ptr_eq(&master, lost));
        lock(&self.login).take_if(is_lost);
        lock(&self.sessions).remove(lost);
    }

    /// Lets the next call try again at once. A rejection is never forgotten.
    pub(super) fn forget_network_failure(&self) {
        lock(&self.login).take_if(|login| login.error().is_some_and(|error| error.retry == Retry::Allowed));
    }

    /// Starts the command line in a session of `first`, or of a further connection if that is full.
    pub(crate) async fn start_session(
        &self,
        first: &Arc<Master>,
        command_line: &str,
        tty: Tty,
    ) -> Result<Pipes, StartError> {
        let slot = {
            let mut sessions = lock(&self.sessions);
            sessions.add(first);
            sessions.take_free_slot().ok_or(StartError::SessionsInUse)?
        };

        let pipes = match slot.connection.start_session(command_line, tty).await {
            Ok(pipes) => pipes,
            Err(error) if is_session_refused(&error.to_string()) => {
                let refusal = lock(&self.sessions).record_refusal(&slot);
                // A session has tested the operator's connection.
                let allows_some = refusal == Refusal::LimitReached || first.is_borrowed();
                return Err(if allows_some { StartError::SessionRefused } else { StartError::NoSessionAllowed });
            }
            Err(error) => {
                self.forget_connection(&slot.connection);
                return Err(StartError::ConnectionLost(error.to_string()));
            }
        };

        lock(&self.sessions).record_opened();
        let exit_code = Box::pin(async move {
            let code = pipes.exit_code.await;
            drop(slot);
            code
        });
        Ok(Pipes { exit_code, ..pipes })
    }

    /// Logs in once more in the background, and adds the connection of the last such login if it is ready.
    pub(crate) fn add_connection(self: &Arc<Self>, logins: &Logins) {
        let mut sessions = lock(&self.sessions);
        let mut login = lock(&self.extra_login);
        if let Some(connection) = login.as_ref().and_then(Login::connection) {
            sessions.add(&connection);
            *login = None;
        } else if sessions.connection_count() < MAX_CONCURRENT_CALLS {
            *login = Some(Login::reuse_or_start(login.take(), logins, |progress| {
                let server = self.clone();
                Connector {
                    server,
                    logins: logins.clone(),
                    hosts_behind: Vec::new(),
                    timeout: PROXIED_LOGIN_TIMEOUT,
                    progress,
                }
                .log_in()
            }));
        }
    }

    pub(crate) async fn close(&self) {
        self.root_shells.close().await;
        self.user_shells.close().await;

        if let Some(master) = self.last_login().and_then(|login| login.connection())
            && master.is_borrowed()
        {
            master.cancel_forwards().await;
        }
    }
}
