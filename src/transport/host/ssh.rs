//! One ssh connection per host, through the user's own `ssh`, so that ssh_config, agent, jump hosts and known_hosts hold.

mod cipher;
mod control;
mod effective;
mod forwards;
mod master;
mod messages;
mod port_probe;
mod session_cache;

use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};

use openssh::{Session, Stdio};
use tokio::sync::Mutex;

pub(super) use self::control::ControlFolder;
use self::forwards::Forwards;
use self::messages::{chain, classify, shortened};
use self::session_cache::{Availability, CachedSession, FRESH};
use super::wire::Pipes;
use crate::base::quote;
use crate::op::{CallError, Fault};
use crate::transport::dial::silent::Silent;
use crate::transport::lock;

/// The longest time to wait for a host that does not answer.
const CONTACT: Duration = Duration::from_secs(10);
/// How often a caller that waits for a host checks whether the host is completely silent.
const GLANCE: Duration = Duration::from_millis(100);
/// The interval of ssh's keep-alive messages: after three without an answer it gives the connection up.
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
        let mut words = Vec::new();
        let config = self.config.as_ref().map(|config| config.to_string_lossy().into_owned());
        let port = self.port.map(|port| port.to_string());
        for (flag, value) in [("-F", config), ("-l", self.user.clone()), ("-p", port)] {
            words.extend(value.into_iter().flat_map(|value| [flag.to_owned(), value]));
        }
        words.extend(["--".to_owned(), self.destination.clone()]);
        words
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
    control: Arc<ControlFolder>,
    etcd: Option<EtcdPort>,
    cached: Mutex<CachedSession>,
    forwards: Mutex<Forwards<Session>>,
    availability: std::sync::Mutex<Availability>,
    /// The address of the ssh port, once ssh has shown it.
    ssh_port: Mutex<Option<port_probe::SshPort>>,
}

impl Connection {
    pub(super) fn new(place: &str, target: SshTarget, control: Arc<ControlFolder>, etcd: Option<EtcdPort>) -> Self {
        Self {
            place: place.to_owned(),
            target,
            control,
            etcd,
            cached: Mutex::default(),
            forwards: Mutex::default(),
            availability: std::sync::Mutex::default(),
            ssh_port: Mutex::default(),
        }
    }

    /// Starts the command line on the host. If the connection turns out to be dead, it is replaced once.
    pub(super) async fn open(&self, what: &str, command_line: &str, bound: Duration) -> Result<Pipes, CallError> {
        let session = self.session(what, bound).await?;
        if let Ok(pipes) = start(session.clone(), command_line).await {
            return Ok(pipes);
        }
        self.forget(&session).await;
        let session = self.session(what, bound).await?;
        let started = start(session, command_line).await;
        started.map_err(|error| self.failed(what, &chain(&error)))
    }

    /// Ends the connection.
    pub(super) async fn close(&self) {
        if let Some(session) = self.cached.lock().await.session.take()
            && let Ok(session) = Arc::try_unwrap(session)
        {
            let _ = session.close().await;
        }
    }

    /// For how long etcd's port on the host has not answered.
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
        let ended = self.session("reach it", CONTACT).await;
        if ended.is_err() && begun.elapsed() < FRESH {
            let mut cached = self.cached.lock().await;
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
        }
    }

    /// The connection. The time limit for making it depends on how the host answered before.
    async fn session(&self, what: &str, bound: Duration) -> Result<Arc<Session>, CallError> {
        let going_on = self.cached.try_lock().is_err();
        let patience = self.availability().patience(bound.min(CONTACT), going_on);
        let ended = tokio::select! {
            biased;
            ended = tokio::time::timeout(patience, self.connected(what, patience)) => ended.ok(),
            () = self.found_unreachable() => None,
        };
        if let Some(ended) = ended {
            return ended;
        }
        self.availability().attempt_failed();
        // No duration: the limit depends on earlier attempts, and one dead host must always read the same.
        Err(self.failed(what, "Connection timed out"))
    }

    /// Returns when neither ssh nor etcd of the host answers: such a host is given up sooner than one whose login is slow.
    async fn found_unreachable(&self) {
        while !self.is_unreachable() {
            if self.probe_time().is_some() {
                // One probe is enough for all callers that wait.
                let mut ssh_port = self.ssh_port.lock().await;
                if ssh_port.is_none() {
                    *ssh_port = Some(port_probe::ssh_port(&self.target).await);
                }
                if let (Some(ssh_port), Some(within)) = (ssh_port.as_ref(), self.probe_time()) {
                    let answered = port_probe::is_answered(ssh_port, within).await;
                    self.availability().probed(answered);
                }
            } else {
                tokio::time::sleep(GLANCE).await;
            }
        }
    }

    async fn connected(&self, what: &str, patience: Duration) -> Result<Arc<Session>, CallError> {
        let asked = Instant::now();
        let mut cached = self.cached.lock().await;
        if let Some(session) = &cached.session {
            return Ok(session.clone());
        }
        if let Some(said) = cached.just_failed(asked) {
            return Err(self.failed(what, said));
        }
        self.target.checked().map_err(|why| not_sent_error(Fault::Unsupported, what, &self.place, why))?;
        let control = self.control.path().map_err(|error| self.failed(what, &error.to_string()))?;
        let begun = Instant::now();
        self.availability().attempt_started();
        match master::start(&self.target, &control, patience).await {
            Ok(session) => {
                self.availability().answered();
                let session = Arc::new(session);
                *cached = CachedSession { session: Some(session.clone()), failed: None };
                Ok(session)
            }
            Err(said) => {
                let failed = self.failed(what, &said);
                cached.failed = Some((Instant::now(), said));
                // A quick refusal is an answer, too.
                if begun.elapsed() < FRESH {
                    self.availability().answered();
                } else {
                    self.availability().attempt_failed();
                }
                Err(failed)
            }
        }
    }

    fn failed(&self, what: &str, said: &str) -> CallError {
        let (fault, hint) = classify(said);
        let arguments = self.target.arguments().into_iter().filter(|word| word != "--");
        let hint = hint.replace("{}", &quote::join(arguments));
        not_sent_error(fault, what, &self.place, format!("ssh: {}{hint}", shortened(said)))
            .with_symptom(messages::symptom(fault, said))
    }
}

/// An error of a call that was never sent: the change cannot have happened.
pub(super) fn not_sent_error(fault: Fault, what: &str, place: &str, message: impl Into<String>) -> CallError {
    CallError { maybe_done: false, ..CallError::new(fault, what, place, message) }
}

/// The size of the pipe to ssh: it holds data while the next portion of a file is read. A lower limit for unprivileged users does no
/// harm.
const PIPE_SIZE: usize = 1024 * 1024;

async fn start(session: Arc<Session>, command_line: &str) -> Result<Pipes, openssh::Error> {
    let mut child = session
        .arc_raw_command(command_line)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .await?;
    let (Some(stdin), Some(stdout), Some(stderr)) =
        (child.stdin().take(), child.stdout().take(), child.stderr().take())
    else {
        return Err(openssh::Error::Disconnected);
    };
    let _ = rustix::pipe::fcntl_setpipe_size(&stdin, PIPE_SIZE);
    Ok(Pipes {
        first: None,
        stdin: Box::new(stdin),
        stdout: Box::new(stdout),
        stderr: Box::new(stderr),
        _guard: Box::new(child),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_ssh_are_classified() {
        for (said, fault) in [
            ("Host key verification failed.", Fault::HostKey),
            ("REMOTE HOST IDENTIFICATION HAS CHANGED!; Host key verification failed.", Fault::HostKey),
            ("ops@h: Permission denied (publickey).", Fault::Auth),
            ("Could not resolve hostname nope: Name or service not known", Fault::Name),
            ("connect to host 10.0.0.1 port 22: Connection timed out", Fault::Timeout),
            ("connect to host h port 22: Connection refused", Fault::Connect),
            ("connect to host h port 22: No route to host", Fault::Connect),
        ] {
            assert_eq!(classify(said).0, fault, "{said}");
        }
    }

    #[test]
    fn the_warning_about_a_changed_key_is_shortened_to_both_keys() {
        let said = "@@@@@; @ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @; @@@@@; IT IS POSSIBLE THAT SOMEONE IS DOING SOMETHING NASTY!; \
                    The fingerprint for the ED25519 key sent by the remote host is; SHA256:v5kd.; Offending ED25519 key in /s/known_hosts:2; \
                    Host key verification failed.";
        assert_eq!(
            shortened(said),
            "Host key verification failed: the host sent the key SHA256:v5kd, not the known ED25519 key in /s/known_hosts:2"
        );
        assert_eq!(classify(said).0, Fault::HostKey);
        assert_eq!(shortened("Connection refused"), "Connection refused");
        assert_eq!(shortened("No key is known.; Verification failed."), "No key is known. Verification failed");
    }

    #[tokio::test]
    async fn a_name_that_is_an_option_is_refused() {
        let target =
            SshTarget { destination: "-oProxyCommand=touch /tmp/x".to_owned(), user: None, port: None, config: None };
        let connection = Connection::new("x", target, Arc::new(ControlFolder::default()), None);
        let error = connection.open("look", "true", Duration::from_secs(5)).await.err().unwrap();
        assert_eq!((error.fault, error.maybe_done), (Fault::Unsupported, false));
        assert!(error.message.contains("not a host name"), "{error}");
    }
}
