//! Obtains a connection: the operator's own if there is one, and otherwise a new one, after that to the jump host.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::attempt::{Attempt, AttemptError};
use super::availability::RESULT_LIFETIME;
use super::effective::SshSettings;
use super::login::{Failure, Progress};
use super::master::{HostRole, Master};
use super::port_probe::{SshPort, accepts_connection};
use super::process::{KeepAlive, SOCKET, SshCommand};
use super::transcript::{Stage, Transcript};
use super::{Server, SshTarget, messages};
use crate::cluster::observed::Symptom;
use crate::op::Fault;
use crate::transport::host::login::{Conversation, Credential, LoginError, LoginStage, Logins, Retry};
use crate::transport::trace::TracedRequest;

/// The pause before another attempt, if sshd has dropped the connection.
const RETRY_AFTER: Duration = Duration::from_millis(200);

pub(super) struct Connector {
    pub(super) server: Arc<Server>,
    pub(super) logins: Logins,
    /// The hosts that wait for this one as their jump host.
    pub(super) hosts_behind: Vec<SshTarget>,
    pub(super) timeout: Duration,
    pub(super) progress: Arc<Progress>,
}

struct JumpHost {
    server: Arc<Server>,
    master: Arc<Master>,
}

struct FailedAttempt {
    error: AttemptError,
    transcript: Transcript,
}

impl Connector {
    pub(super) async fn connect(self) -> Result<Master, Failure> {
        let role = if self.hosts_behind.is_empty() { HostRole::Destination } else { HostRole::JumpHost };
        if self.logins.uses_operator_sessions()
            && let Some(settings) = self.server.settings().await
            && let Some(socket) = settings.control_path()
            && let Some(master) = Master::borrow(socket, self.create_dir()?, settings, role).await
        {
            return Ok(master);
        }
        self.log_in().await
    }

    pub(super) async fn log_in(self) -> Result<Master, Failure> {
        let jump = self.connect_to_jump_host().await?;
        let refusals_before = jump.as_ref().map_or(0, |jump| jump.master.count_forward_failures());

        let _traced = TracedRequest::start("ssh", &self.server.target.destination, "log in");
        let mut conversation = self.logins.start_conversation(
            &self.server.name,
            self.server.target.clone(),
            LoginStage::Ssh,
            self.server.need(),
        );
        let started = Instant::now();
        let mut keep_alive = KeepAlive::Normal;
        let mut is_restarted = false;

        let failed = loop {
            let failed = match self.try_login(jump.as_ref(), keep_alive, &mut conversation).await? {
                Ok(master) => return Ok(master),
                Err(failed) => failed,
            };

            if !is_restarted && has_expired_while_waiting(&failed, &conversation) {
                conversation.discard_answers();
                conversation.show("The connection ended during the login. Logging in again.");
                is_restarted = true;
                if messages::is_timeout(&messages::join_lines(&failed.transcript.messages)) {
                    keep_alive = KeepAlive::Slow;
                }
            } else if !is_restarted && is_closed_during_login(&failed) && !conversation.has_pending_answers() {
                is_restarted = true;
                tokio::time::sleep(RESULT_LIFETIME).await;
            } else if self.may_be_throttled(&failed) && started.elapsed() + RETRY_AFTER < RESULT_LIFETIME {
                tokio::time::sleep(RETRY_AFTER).await;
            } else {
                break failed;
            }
        };

        if let Some(jump) = &jump
            && messages::is_session_refused(&messages::join_lines(&failed.transcript.messages))
        {
            let reasons = jump.master.forward_failures_since(refusals_before).unwrap_or_default();
            return Err(messages::explain_jump_refusal(&jump.server.name, &reasons).into());
        }
        Err(self.conclude_failure(failed, &mut conversation).await)
    }

    /// All hosts share one connection to their jump host, so that it asks once, and sees a rejected key once.
    async fn connect_to_jump_host(&self) -> Result<Option<JumpHost>, LoginError> {
        let own = &self.server.target;
        let route = self.server.settings().await.and_then(SshSettings::jump_hosts);
        let Some(target) = route.and_then(|route| own.parse_last_jump_host(route)) else { return Ok(None) };

        let hosts_behind = [&self.hosts_behind[..], std::slice::from_ref(own)].concat();
        if hosts_behind.contains(&target) {
            let message = format!("ssh: the ProxyJump settings of {} form a loop", target.destination);
            return Err(LoginError::new(Fault::Connect, message).with_symptom(Symptom::ProxyFailed));
        }

        let server = self.logins.find_or_add_server(&target.destination, target.clone());
        let timeout = LoginError::new(Fault::Timeout, messages::TIMED_OUT);
        self.progress.set_obstacle(Some(messages::blame_jump_host(&server.name, timeout)));

        let master = server.connect_as_jump_host(&self.logins, hosts_behind, self.timeout).await;
        let master = match master {
            Ok(master) => master,
            // The jump host has not failed, and a later login may prompt for it.
            Err(error) if error.is_not_needed() => return Err(error),
            Err(error) => return Err(messages::blame_jump_host(&server.name, error)),
        };
        self.progress.set_obstacle(None);
        Ok(Some(JumpHost { server, master }))
    }

    /// The outer error is a local one, which another attempt would not fix.
    async fn try_login(
        &self,
        jump: Option<&JumpHost>,
        keep_alive: KeepAlive,
        conversation: &mut Conversation<'_>,
    ) -> Result<Result<Master, FailedAttempt>, LoginError> {
        let settings = self.server.settings().await;
        let dir = self.create_dir()?;
        let command = SshCommand {
            target: &self.server.target,
            settings,
            jump_socket: jump.map(|jump| jump.master.socket()),
            keep_alive,
            is_attended: conversation.is_attended(),
            is_optional: conversation.is_optional(),
            uses_operator_sessions: self.logins.uses_operator_sessions(),
        };
        let (mut ssh, askpass) = command.spawn(dir.path()).await.map_err(|error| explain_local_error(&error))?;

        let attempt = Attempt {
            ssh: &mut ssh,
            askpass,
            socket: dir.path().join(SOCKET),
            conversation,
            progress: &self.progress,
            password: &self.password_credential(settings),
            timeout: self.timeout,
        };
        if let Err(error) = attempt.run().await {
            return Ok(Err(FailedAttempt { error, transcript: std::mem::take(&mut ssh.output.transcript()) }));
        }

        if !settings.is_some_and(SshSettings::is_quiet) {
            let mut warnings = ssh.output.transcript().messages.clone();
            warnings.retain(|line| line.starts_with("Warning: "));
            conversation.show_output(&warnings);
        }
        let jump_host = jump.map(|jump| jump.server.clone());
        Ok(Ok(Master::from_process(ssh, dir, settings, jump_host, conversation.needs_person())))
    }

    fn create_dir(&self) -> Result<tempfile::TempDir, LoginError> {
        let parent = self.logins.control_dir().get_or_create();
        let dir = parent.and_then(|parent| tempfile::Builder::new().prefix("").tempdir_in(parent));
        dir.map_err(|error| explain_local_error(&error))
    }

    fn password_credential(&self, settings: Option<&SshSettings>) -> Credential {
        let user = settings.and_then(|settings| settings.get("user")).unwrap_or_default();
        if self.hosts_behind.is_empty() {
            self.logins.ssh_credential(user)
        } else {
            Credential::JumpPassword { account: format!("{user}@{}", self.server.target.destination) }
        }
    }

    /// Beyond its `MaxStartups`, sshd drops new connections at random, before it has seen a credential.
    fn may_be_throttled(&self, failed: &FailedAttempt) -> bool {
        let FailedAttempt { error, transcript } = failed;
        let message = messages::join_lines(&transcript.messages);

        matches!(error, AttemptError::Failed)
            && transcript.stage == Stage::Connecting
            && messages::is_dropped(&message)
            && !messages::is_session_refused(&message)
            && messages::explain_failure(transcript, &self.server.target).retry == Retry::Allowed
    }

    /// Explains the failure, decides whether the login may be repeated, and records rejected answers.
    async fn conclude_failure(&self, failed: FailedAttempt, conversation: &mut Conversation<'_>) -> Failure {
        let is_refused_account = is_closed_during_login(&failed);
        let has_exited = matches!(failed.error, AttemptError::Failed);
        let FailedAttempt { error, transcript } = failed;
        let target = &self.server.target;

        let mut error = match error {
            AttemptError::Abandoned => return Failure::Abandoned,
            AttemptError::Unanswered(question, reason) => messages::explain_unanswered(&question, reason, target),
            AttemptError::TimedOut if conversation.is_quiet() && transcript.may_wait_for_person() => {
                LoginError::not_needed()
            }
            AttemptError::TimedOut => messages::explain_wait(&transcript)
                .unwrap_or_else(|| LoginError::new(Fault::Timeout, messages::TIMED_OUT)),
            AttemptError::Failed if conversation.is_optional() && messages::offers_prompts(&transcript) => {
                LoginError::not_needed()
            }
            AttemptError::Failed => messages::explain_failure(&transcript, target),
        };

        if transcript.is_rebooting {
            return error.into();
        }

        // Each further attempt would interrupt the operator again, or count as another failure.
        if conversation.has_pending_answers() {
            error.retry = Retry::Never;
        } else if error.retry == Retry::Allowed && (conversation.needs_person() || is_refused_account) {
            error.retry = Retry::WhileWatching;
        }
        if has_exited && error.fault == Fault::Auth {
            conversation.reject_answers();
        }

        let is_unexplained = error.fault == Fault::Connect && error.symptom.is_none();
        if is_unexplained
            && messages::is_unrecognized(&error.message)
            && accepts_connection(&SshPort::from_settings(self.server.settings().await), self.timeout / 2).await
        {
            error.message.push_str("; the SSH port is open");
            error.symptom = Some(Symptom::SshRestricted);
        }
        error.into()
    }
}

/// sshd's `LoginGraceTime` and ssh's keep-alive also run while the operator is busy with another host.
fn has_expired_while_waiting(failed: &FailedAttempt, conversation: &Conversation<'_>) -> bool {
    let message = messages::join_lines(&failed.transcript.messages);
    let is_cut_off =
        messages::is_dropped(&message) || messages::is_timeout(&message) || message.contains("Broken pipe");

    matches!(failed.error, AttemptError::Failed)
        && failed.transcript.stage != Stage::Connecting
        && is_cut_off
        && !failed.transcript.is_rebooting
        && conversation.is_attended()
        && (conversation.has_had_question() || failed.transcript.stage == Stage::Interactive)
}

/// Once, this can be a restart of sshd. If it happens again, PAM refuses the account.
fn is_closed_during_login(failed: &FailedAttempt) -> bool {
    let FailedAttempt { error, transcript } = failed;

    matches!(error, AttemptError::Failed)
        && transcript.stage != Stage::Connecting
        && !transcript.is_rebooting
        && messages::is_dropped(&messages::join_lines(&transcript.messages))
}

fn explain_local_error(error: &io::Error) -> LoginError {
    LoginError::new(Fault::Connect, format!("ssh: failed to start ssh: {error}"))
}
