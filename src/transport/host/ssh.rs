//! The ssh connections to a host, through the user's own `ssh`, so that ssh_config, agent, jump hosts and known_hosts hold.

mod aliases;
mod cipher;
mod control;
mod effective;
mod forwards;
mod login;
mod master;
mod messages;
mod port_probe;
mod session_cache;
mod sessions;
mod shells;

use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use openssh::Session;
use tokio::sync::{Mutex, OnceCell};

pub use self::aliases::SshAliases;
pub(super) use self::control::ControlDir;
use self::effective::SshSettings;
pub use self::forwards::Forward;
use self::forwards::Forwards;
use self::login::Login;
use self::messages::{classify, shortened};
use self::session_cache::{Availability, CachedSession, FRESH};
use self::sessions::Sessions;
use crate::base::quote;
use crate::op::{CallError, Fault};
use crate::transport::dial::silent::Silent;
use crate::transport::lock;
use crate::transport::trace::TracedRequest;

/// The time to wait for a host that does not respond, unless the operator has set a longer timeout.
const CONTACT: Duration = Duration::from_secs(10);
/// The least time that a login through a jump host or a proxy command may take. A caller with a longer limit gets up to three times as much.
const PROXIED_CONTACT: Duration = Duration::from_secs(20);
/// How often a caller that waits for a host checks whether the host is completely silent.
const GLANCE: Duration = Duration::from_millis(100);
/// The interval of ssh's keep-alive messages: after three without a response it gives the connection up.
const ALIVE: Duration = Duration::from_secs(5);
/// The ssh master of a killed etcdops ends after this many seconds without use.
const IDLE: u32 = 60;

/// What ssh connects to.
#[derive(Clone, Debug)]
pub(super) struct SshTarget {
    pub(super) destination: String,
    pub(super) user: Option<String>,
    pub(super) port: Option<u16>,
    pub(super) config: Option<PathBuf>,
}

impl SshTarget {
    /// Refuses values that ssh would read as an option.
    fn checked(&self) -> Result<(), String> {
        let destination = &self.destination;
        let odd = |c: char| c.is_whitespace() || c.is_control();
        if destination.is_empty() || destination.starts_with('-') || destination.contains(odd) {
            return Err(format!("`{destination}` is not a host name"));
        }
        match &self.user {
            Some(user) if user.starts_with('-') || user.contains(odd) => {
                Err("the ssh user is not a user name".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// The arguments with which `ssh` connects there.
    fn arguments(&self) -> Vec<String> {
        let mut argv = Vec::new();
        let config = self.config.as_ref().map(|config| config.to_string_lossy().into_owned());
        let port = self.port.map(|port| port.to_string());
        for (flag, value) in [("-F", config), ("-l", self.user.clone()), ("-p", port)] {
            argv.extend(value.into_iter().flat_map(|value| [flag.to_owned(), value]));
        }
        argv.extend(["--".to_owned(), self.destination.clone()]);
        argv
    }
}

/// The port of etcd on the same host.
pub(super) struct EtcdPort {
    /// `name:port`.
    pub(super) authority: String,
    pub(super) silent: Arc<Silent>,
}

/// The ssh connection to one host. It is made on first use, and again if it was lost.
pub(super) struct Connection {
    place: String,
    target: SshTarget,
    control: Arc<ControlDir>,
    etcd: Option<EtcdPort>,
    login_timeout: Duration,
    cached: Mutex<CachedSession>,
    forwards: Mutex<Forwards<Session>>,
    availability: std::sync::Mutex<Availability>,
    sessions: std::sync::Mutex<Sessions<Session>>,
    /// The last login, if ssh connects through a proxy.
    proxied_login: std::sync::Mutex<Option<Login<Session>>>,
    /// The login for one more connection, while the others have no free session.
    further_login: std::sync::Mutex<Option<Login<Session>>>,
    settings: OnceCell<Option<SshSettings>>,
    /// Held while the ssh port is probed.
    probing: Mutex<()>,
}

impl Connection {
    pub(super) fn new(
        place: &str,
        target: SshTarget,
        control: Arc<ControlDir>,
        etcd: Option<EtcdPort>,
        call_timeout: Duration,
    ) -> Self {
        Self {
            place: place.to_owned(),
            target,
            control,
            etcd,
            login_timeout: CONTACT.max(call_timeout),
            cached: Mutex::default(),
            forwards: Mutex::default(),
            availability: std::sync::Mutex::default(),
            sessions: std::sync::Mutex::default(),
            proxied_login: std::sync::Mutex::default(),
            further_login: std::sync::Mutex::default(),
            settings: OnceCell::new(),
            probing: Mutex::default(),
        }
    }

    /// Ends the connections.
    pub(super) async fn close(&self) {
        let first = self.cached.lock().await.session.take();
        let logins = [&self.proxied_login, &self.further_login].map(|login| lock(login).take()?.connection());
        let others = lock(&self.sessions).clear();
        for session in first.into_iter().chain(logins.into_iter().flatten()).chain(others) {
            if let Some(session) = Arc::into_inner(session) {
                let _ = session.close().await;
            }
        }
    }

    /// The settings of ssh for this host. `None`: ssh does not show them.
    async fn settings(&self) -> Option<&SshSettings> {
        let read = async || {
            self.target.checked().ok()?;
            SshSettings::of(&self.target.arguments()).await
        };
        self.settings.get_or_init(read).await.as_ref()
    }

    /// Whether ssh connects through a proxy. If ssh does not show it, the longer time limits of that case are the safe choice.
    async fn is_proxied(&self) -> bool {
        self.settings().await.is_none_or(SshSettings::is_proxied)
    }

    /// Waits for a login through a proxy. Returns whether the host is behind one.
    pub(super) async fn await_proxied_login(&self, timeout: Duration) -> bool {
        if !self.is_proxied().await {
            return false;
        }
        let _reported_by_the_call = self.proxied_session("reach it", timeout).await;
        true
    }

    /// Nothing tells a slow proxy from a dead host behind it, so the login gets its whole time limit and continues if the caller gives up.
    async fn proxied_session(&self, what: &str, timeout: Duration) -> Result<Arc<Session>, CallError> {
        let settings = self.settings().await;
        let login = {
            let mut last = lock(&self.proxied_login);
            let limit = timeout.clamp(PROXIED_CONTACT, self.login_timeout.max(PROXIED_CONTACT * 3));
            let login = Login::current(last.take(), || self.log_in(settings, limit));
            last.insert(login).clone()
        };
        // This error is more helpful than the caller's own timeout, so it comes a moment earlier.
        let outcome = login.wait(timeout.saturating_sub(GLANCE)).await;
        let late = "Connection timed out during the login. If the jump host is slow, raise --timeout";
        outcome.unwrap_or_else(|| Err(late.to_owned())).map_err(|message| self.failed(what, &message))
    }

    /// A login that does not borrow the connection, and can therefore run in the background.
    fn log_in(
        &self,
        settings: Option<&SshSettings>,
        limit: Duration,
    ) -> impl Future<Output = Result<Session, String>> + use<> {
        let target = self.target.clone();
        let control = self.control.clone();
        let settings = settings.cloned();
        async move {
            let _traced = TracedRequest::start("ssh", &target.destination, "log in");
            let dir = control.path().map_err(|error| error.to_string())?;
            let login = tokio::time::timeout(limit, master::start(&target, settings.as_ref(), &dir, limit));
            login.await.unwrap_or_else(|_| Err("Connection timed out".to_owned()))
        }
    }

    /// For how long etcd's port on the host has not responded.
    fn etcd_silence(&self) -> Duration {
        self.etcd.as_ref().map_or(Duration::ZERO, |port| port.silent.silent_for(&port.authority))
    }

    fn is_unreachable(&self) -> bool {
        self.availability().is_unreachable(self.etcd_silence())
    }

    fn probe_time(&self) -> Option<Duration> {
        self.availability().probe_time(self.etcd_silence())
    }

    /// Connects, if there is no connection. A quick failure is not remembered, so that the next call tries again.
    pub(super) async fn connect(&self) {
        let begun = Instant::now();
        let ended = self.session("reach it", self.login_timeout).await;
        if ended.is_err() && begun.elapsed() < FRESH {
            let mut cached = self.cached.lock().await;
            cached.failed = None;
        }
    }

    /// Gives the next login its whole timeout.
    pub(super) fn forget_failed_logins(&self) {
        self.availability().record_response();
        if let Ok(mut cached) = self.cached.try_lock() {
            cached.failed = None;
        }
    }

    fn availability(&self) -> MutexGuard<'_, Availability> {
        lock(&self.availability)
    }

    async fn forget(&self, dead: &Arc<Session>) {
        let mut cached = self.cached.lock().await;
        if cached.session.as_ref().is_some_and(|session| Arc::ptr_eq(session, dead)) {
            cached.session = None;
            lock(&self.sessions).clear();
        }
        let is_dead =
            |login: &mut Login<Session>| login.connection().is_some_and(|session| Arc::ptr_eq(&session, dead));
        if lock(&self.proxied_login).take_if(is_dead).is_some() {
            lock(&self.sessions).clear();
        }
    }

    /// The connection. The time limit for making it depends on how the host responded before.
    async fn session(&self, what: &str, time_limit: Duration) -> Result<Arc<Session>, CallError> {
        self.target.checked().map_err(|reason| not_sent_error(Fault::Unsupported, what, &self.place, reason))?;
        if self.is_proxied().await {
            return self.proxied_session(what, time_limit).await;
        }
        let going_on = self.cached.try_lock().is_err();
        let timeout = self.availability().timeout(time_limit.min(self.login_timeout), going_on);
        let ended = tokio::select! {
            biased;
            ended = tokio::time::timeout(timeout, self.connected(what, timeout)) => ended.ok(),
            () = self.found_unreachable() => None,
        };
        if let Some(ended) = ended {
            return ended;
        }
        self.availability().attempt_failed();
        // No duration: the limit depends on earlier attempts, and one dead host must always read the same.
        Err(self.failed(what, "Connection timed out"))
    }

    /// Returns when neither ssh nor etcd of the host responds: such a host is given up sooner than one whose login is slow.
    async fn found_unreachable(&self) {
        while !self.is_unreachable() {
            if self.probe_time().is_some() {
                // One probe is enough for all callers that wait.
                let _probing = self.probing.lock().await;
                let ssh_port = port_probe::ssh_port(self.settings().await);
                if let Some(within) = self.probe_time() {
                    let answered = port_probe::responds(&ssh_port, within).await;
                    self.availability().probed(answered);
                }
            } else {
                tokio::time::sleep(GLANCE).await;
            }
        }
    }

    async fn connected(&self, what: &str, timeout: Duration) -> Result<Arc<Session>, CallError> {
        let asked = Instant::now();
        let mut cached = self.cached.lock().await;
        if let Some(session) = &cached.session {
            return Ok(session.clone());
        }
        if let Some(message) = cached.just_failed(asked) {
            return Err(self.failed(what, message));
        }

        let settings = self.settings().await;
        let begun = Instant::now();
        self.availability().attempt_started();
        match self.log_in(settings, timeout).await {
            Ok(session) => {
                self.availability().record_response();
                let session = Arc::new(session);
                *cached = CachedSession { session: Some(session.clone()), failed: None };
                Ok(session)
            }
            Err(message) => {
                let failed = self.failed(what, &message);
                cached.failed = Some((Instant::now(), message));
                // A quick refusal is a response, too.
                if begun.elapsed() < FRESH {
                    self.availability().record_response();
                } else {
                    self.availability().attempt_failed();
                }
                Err(failed)
            }
        }
    }

    fn failed(&self, what: &str, message: &str) -> CallError {
        let (fault, hint) = classify(message);
        let arguments = self.target.arguments().into_iter().filter(|word| word != "--");
        let hint = hint.replace("{}", &quote::join(arguments));
        not_sent_error(fault, what, &self.place, format!("ssh: {}{hint}", shortened(message)))
            .with_symptom(messages::symptom(fault, message))
    }
}

/// An error of a call that was never sent: the change cannot have happened.
pub(super) fn not_sent_error(fault: Fault, what: &str, place: &str, message: impl Into<String>) -> CallError {
    CallError { maybe_done: false, ..CallError::new(fault, what, place, message) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_ssh_are_classified() {
        for (message, fault) in [
            ("Host key verification failed.", Fault::HostKey),
            ("REMOTE HOST IDENTIFICATION HAS CHANGED!; Host key verification failed.", Fault::HostKey),
            ("ops@h: Permission denied (publickey).", Fault::Auth),
            ("Could not resolve hostname nope: Name or service not known", Fault::Dns),
            ("connect to host 10.0.0.1 port 22: Connection timed out", Fault::Timeout),
            ("connect to host h port 22: Connection refused", Fault::Connect),
            ("connect to host h port 22: No route to host", Fault::Connect),
        ] {
            assert_eq!(classify(message).0, fault, "{message}");
        }
    }

    #[test]
    fn the_warning_about_a_changed_key_is_shortened_to_both_keys() {
        let message = "@@@@@; @ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @; @@@@@; IT IS POSSIBLE THAT SOMEONE IS DOING SOMETHING NASTY!; \
                    The fingerprint for the ED25519 key sent by the remote host is; SHA256:v5kd.; Offending ED25519 key in /s/known_hosts:2; \
                    Host key verification failed.";
        assert_eq!(
            shortened(message),
            "Host key verification failed: the host sent the key SHA256:v5kd, not the known ED25519 key in /s/known_hosts:2"
        );
        assert_eq!(classify(message).0, Fault::HostKey);
        assert_eq!(shortened("Connection refused"), "Connection refused");
        assert_eq!(shortened("No key is known.; Verification failed."), "No key is known. Verification failed");
    }

    #[tokio::test]
    async fn a_name_that_is_an_option_is_refused() {
        let target =
            SshTarget { destination: "-oProxyCommand=touch /tmp/x".to_owned(), user: None, port: None, config: None };
        let connection = Connection::new("x", target, Arc::new(ControlDir::default()), None, CONTACT);
        let error = connection.open("look", "true", Duration::from_secs(5)).await.err().unwrap();
        assert_eq!((error.fault, error.maybe_done), (Fault::Unsupported, false));
        assert!(error.message.contains("not a host name"), "{error}");
    }
}
