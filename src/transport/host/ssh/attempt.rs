//! Follows one ssh process until it has logged in, and answers its questions.
//!
//! The times here are real, because this login may itself have stopped the clock of timeouts.

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tokio::net::UnixStream;

use super::askpass::{Askpass, AskpassRequest, Purpose};
use super::login::Progress;
use super::process::SshProcess;
use super::questions::parse_question;
use super::transcript::Stage;
use crate::transport::host::login::{Conversation, Credential, PERSON_TIMEOUT, Question, QuestionKind, Unanswered};

const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A step that may need a person stops the timeouts after this time, which is less than the shortest wait for a host.
const STOP_CLOCK_AFTER: Duration = Duration::from_millis(400);
const ANNOUNCE_WAIT_AFTER: Duration = Duration::from_millis(1500);

pub(super) enum AttemptError {
    /// ssh has exited or was ended, and its transcript has the cause.
    Failed,
    TimedOut,
    /// The host has not responded, and no call waits for it any longer.
    Abandoned,
    Unanswered(Question, Unanswered),
}

pub(super) struct Attempt<'a, 'c> {
    pub(super) ssh: &'a mut SshProcess,
    pub(super) askpass: Option<Askpass>,
    /// ssh creates it after the login.
    pub(super) socket: PathBuf,
    pub(super) conversation: &'a mut Conversation<'c>,
    pub(super) progress: &'a Progress,
    pub(super) password: &'a Credential,
    pub(super) timeout: Duration,
}

struct Timers {
    deadline: Instant,
    last_output: Instant,
    /// When the login began to wait for a person.
    waiting_since: Option<Instant>,
    has_announced_wait: bool,
}

impl Timers {
    fn start(timeout: Duration) -> Self {
        let now = Instant::now();
        Self { deadline: now + timeout, last_output: now, waiting_since: None, has_announced_wait: false }
    }
}

impl Attempt<'_, '_> {
    pub(super) async fn run(mut self) -> Result<(), AttemptError> {
        let mut timers = Timers::start(self.timeout);
        let mut passed_steps = 0;
        let mut locked_key_error = None;

        loop {
            let mut question = None;
            let mut has_exited = false;
            tokio::select! {
                biased;
                _ = self.ssh.process.child.wait() => has_exited = true,
                Ok(stream) = accept_question(self.askpass.as_ref()) => question = Some(stream),
                () = self.ssh.output.arrived.notified() => timers.last_output = Instant::now(),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }

            // In this order, the output is complete if the socket exists.
            let is_logged_in = self.socket.exists();
            if has_exited || timers.last_output.elapsed() >= STOP_CLOCK_AFTER {
                self.ssh.output.transcript().end_line();
            }
            self.read_output(&mut passed_steps, question.is_some())?;

            if has_exited {
                return Err(locked_key_error.unwrap_or(AttemptError::Failed));
            }
            if is_logged_in {
                self.conversation.accept_answers();
                return Ok(());
            }

            match question {
                Some(stream) => {
                    self.answer(stream, &mut locked_key_error).await?;
                    timers = Timers::start(self.timeout);
                }
                None => self.check_timers(&mut timers)?,
            }
        }
    }

    fn read_output(&mut self, passed_steps: &mut u32, has_question: bool) -> Result<(), AttemptError> {
        let transcript = self.ssh.output.transcript();
        self.conversation.show_output(&transcript.proxy_output);
        self.progress.update(&transcript);

        // With `StrictHostKeyChecking no`, ssh would only warn.
        if transcript.has_changed_host_key && transcript.messages.iter().any(|line| line.starts_with("Offending")) {
            return Err(AttemptError::Failed);
        }
        // Another question would look like a rejection.
        if transcript.is_rebooting && has_question {
            return Err(AttemptError::Failed);
        }

        if transcript.passed_steps > *passed_steps {
            *passed_steps = transcript.passed_steps;
            self.conversation.accept_answers();
        }
        Ok(())
    }

    /// A passphrase that is not given sets `locked_key_error`, which is reported only if no other key works.
    async fn answer(
        &mut self,
        stream: UnixStream,
        locked_key_error: &mut Option<AttemptError>,
    ) -> Result<(), AttemptError> {
        // ssh ends the program that shows a notice as soon as the key is touched.
        let Ok(request) = AskpassRequest::read(stream).await else { return Ok(()) };
        if request.purpose == Purpose::Notice {
            self.conversation.show(&request.text);
            self.conversation.note_approval();
            request.reply_with_nothing().await;
            return Ok(());
        }

        let stage = self.ssh.output.transcript().stage;
        let context = std::mem::take(&mut self.ssh.output.transcript().context);
        let question = parse_question(request.purpose, &request.text, stage, self.password);

        match self.conversation.answer(&question, &context).await {
            Ok(answer) => request.reply(&answer).await,
            Err(reason) if matches!(question.kind, QuestionKind::Reusable(Credential::Passphrase { .. })) => {
                *locked_key_error = Some(AttemptError::Unanswered(question, reason));
                request.reply_with_nothing().await;
            }
            Err(reason) => return Err(locked_key_error.take().unwrap_or(AttemptError::Unanswered(question, reason))),
        }
        Ok(())
    }

    fn check_timers(&mut self, timers: &mut Timers) -> Result<(), AttemptError> {
        let is_waiting =
            timers.last_output.elapsed() >= STOP_CLOCK_AFTER && self.ssh.output.transcript().may_wait_for_person();
        if is_waiting && !self.conversation.is_quiet() {
            self.wait_for_person(timers);
        }

        if self.progress.is_abandoned() {
            return Err(AttemptError::Abandoned);
        }
        if Instant::now() >= timers.deadline {
            return Err(AttemptError::TimedOut);
        }
        Ok(())
    }

    fn wait_for_person(&mut self, timers: &mut Timers) {
        let mut transcript = self.ssh.output.transcript();
        if transcript.has_instruction {
            self.conversation.show_output(&transcript.context);
        }
        if !self.conversation.is_attended() {
            return;
        }

        self.conversation.wait_for_person();
        let since = *timers.waiting_since.get_or_insert_with(Instant::now);
        timers.deadline = timers.deadline.max(since + PERSON_TIMEOUT);

        // PAM also delays the rejection of an answer.
        let is_long = timers.last_output.elapsed() >= ANNOUNCE_WAIT_AFTER && !self.conversation.has_pending_answers();
        if is_long && !timers.has_announced_wait {
            timers.has_announced_wait = true;
            self.conversation.note_approval();
            if transcript.stage == Stage::Signing {
                self.conversation.show("Waiting for the login. Touch or confirm your key if it asks.");
            } else {
                self.conversation.show_output(&std::mem::take(&mut transcript.context));
                self.conversation.show("Waiting for the login.");
            }
        }
    }
}

async fn accept_question(askpass: Option<&Askpass>) -> io::Result<UnixStream> {
    match askpass {
        Some(askpass) => askpass.accept().await,
        None => std::future::pending().await,
    }
}
