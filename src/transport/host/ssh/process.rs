//! The ssh process that holds a connection of this command. It has no terminal, and ends with etcdops.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use tokio::net::unix::pipe;
use tokio::sync::Notify;

use super::askpass::{Askpass, has_own_askpass};
use super::effective::SshSettings;
use super::transcript::Transcript;
use super::{SshTarget, cipher};
use crate::base::quote::quote;
use crate::transport::lock;
use crate::transport::process::Tethered;

/// The name of the control socket in the connection's directory.
pub(super) const SOCKET: &str = "master";

/// After three keep-alive messages without a response, ssh ends the connection, and also a login.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KeepAlive {
    Normal,
    /// For a host that is silent until the operator approves the login on another device.
    Slow,
}

pub(super) struct SshCommand<'a> {
    pub(super) target: &'a SshTarget,
    pub(super) settings: Option<&'a SshSettings>,
    /// The control socket of the connection to the jump host.
    pub(super) jump_socket: Option<&'a Path>,
    pub(super) keep_alive: KeepAlive,
    pub(super) is_attended: bool,
    pub(super) is_optional: bool,
    pub(super) uses_operator_sessions: bool,
}

impl SshCommand<'_> {
    /// Returns no `Askpass` if ssh does not ask through etcdops.
    pub(super) async fn spawn(&self, dir: &Path) -> io::Result<(SshProcess, Option<Askpass>)> {
        let mut options = self.list_options().await;
        let mut askpass = None;
        if !has_own_askpass() {
            // Without `/proc`, the path of this binary is unknown. Logins without questions still work then.
            askpass = Askpass::listen(dir).ok();
            if askpass.is_none() || self.may_ask_needlessly() {
                options.push("BatchMode=yes".to_owned());
            }
        }

        let socket = dir.join(SOCKET).to_string_lossy().into_owned();
        let mut argv = vec!["ssh", "-S", &socket, "-M", "-N"];
        for option in &options {
            argv.extend(["-o", option]);
        }
        let target = match self.jump_socket {
            Some(_) => SshTarget { jump_hosts: None, ..self.target.clone() }.arguments(),
            None => self.target.arguments(),
        };
        argv.extend(target.iter().map(String::as_str));

        let environment = askpass.as_ref().map_or_default(Askpass::environment);
        let mut process = Tethered::spawn_without_terminal(&argv, &environment).await?;
        let stderr = process.child.stderr.take().ok_or(io::ErrorKind::BrokenPipe)?;
        Ok((SshProcess { process, output: Output::follow(stderr)? }, askpass))
    }

    /// With a custom order of methods, a question that nobody can answer may come before a key that works.
    fn may_ask_needlessly(&self) -> bool {
        let Some(methods) = self.setting("preferredauthentications") else { return false };
        !self.is_attended && methods.contains(",publickey")
    }

    fn setting(&self, key: &str) -> Option<&str> {
        self.settings?.get(key)
    }

    async fn list_options(&self) -> Vec<String> {
        let keep_alive = match self.keep_alive {
            KeepAlive::Normal => "ServerAliveInterval=5",
            KeepAlive::Slow => "ServerAliveInterval=45",
        };
        let fixed = [
            // ssh would otherwise go to the background, and discard the output of a proxy.
            "ControlPersist=no",
            // A session of the operator may already use the configured forwards.
            "ClearAllForwardings=yes",
            "LogLevel=DEBUG1",
            // etcdops times the login itself, because ssh would count the time that a proxy waits for the operator.
            "ConnectTimeout=3600",
            keep_alive,
        ];
        let mut options = fixed.map(str::to_owned).to_vec();

        // Versions before 8.7 reject this option.
        if self.setting("forkafterauthentication").is_some() {
            options.push("ForkAfterAuthentication=no".to_owned());
        }
        // PAM can count a question that gets no answer as a failed attempt, and lock the account after a few commands.
        if self.is_optional {
            options.extend(["KbdInteractiveAuthentication=no", "PasswordAuthentication=no"].map(str::to_owned));
        }
        // The ssh config may name the operator's agent. An agent that a unit has set for its job stays usable.
        if !self.uses_operator_sessions {
            options.push("IdentityAgent=SSH_AUTH_SOCK".to_owned());
        }
        if let Some(ciphers) = cipher::choose_ciphers(self.settings).await {
            options.push(format!("Ciphers={ciphers}"));
        }
        if let Some(socket) = self.jump_socket {
            // Both ssh processes expand `%`. If the socket is gone, the inner one must not connect on its own.
            let socket = socket.to_string_lossy().replace('%', "%%%%");
            let socket = quote(&socket);
            options.push(format!("ProxyCommand=ssh -F /dev/null -S {socket} -o ProxyCommand=false -W '[%h]:%p' jump"));
        }
        options
    }
}

pub(super) struct SshProcess {
    pub(super) process: Tethered,
    pub(super) output: Arc<Output>,
}

/// The stderr of ssh. It is read in the background, because ssh would block on a full pipe.
pub(super) struct Output {
    pipe: pipe::Receiver,
    transcript: Mutex<Transcript>,
    pub(super) arrived: Notify,
}

impl Output {
    fn follow(stderr: tokio::process::ChildStderr) -> io::Result<Arc<Self>> {
        let pipe = pipe::Receiver::from_owned_fd(stderr.into_owned_fd()?)?;
        let output = Arc::new(Self { pipe, transcript: Mutex::default(), arrived: Notify::new() });

        let followed = output.clone();
        tokio::spawn(async move {
            while followed.pipe.readable().await.is_ok() {
                let result = followed.pipe.try_io(|| followed.read_to_end(&mut lock(&followed.transcript)));
                if !result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
                    return;
                }
            }
        });
        Ok(output)
    }

    /// Includes everything that ssh has written until now.
    pub(super) fn transcript(&self) -> MutexGuard<'_, Transcript> {
        let mut transcript = lock(&self.transcript);
        let _would_block = self.read_to_end(&mut transcript);
        transcript
    }

    fn read_to_end(&self, transcript: &mut Transcript) -> io::Result<()> {
        let mut buffer = [0; 4096];
        loop {
            let count = rustix::io::read(&self.pipe, &mut buffer)?;
            if count == 0 {
                return Ok(());
            }
            transcript.append(&buffer[..count]);
            self.arrived.notify_one();
        }
    }
}
